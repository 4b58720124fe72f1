//! `rafture init`: writes a description of a program, a client or an adaptor, to be filled in.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_workloads::systems::described::kits::{DESCRIPTION, KITS, OWN_WORKLOAD};
use rafture_workloads::systems::described::{EXAMPLE, SHIPPED, Shipped};

use crate::adaptor::template::{self, Language};
use crate::bundle;
use crate::command_line::{as_started, quoted};
use crate::error::Error;

/// The built-in node, described from outside.
const OWN_NODE: &str = include_str!("../../examples/rafture.toml");

/// Write a description of your server for `rafture run --system`, a client for it, an adaptor for `rafture sim`, or the examples
#[derive(Debug, Args)]
pub(crate) struct InitArguments {
    /// The new file, such as `my-store.toml`, or the folder of an adaptor or a client [default: NAME.toml with --like, `adaptor` with --adaptor, `client` with --client, `examples` with --examples]
    #[arg(value_name = "FILE", required_unless_present_any = ["like", "adaptor", "client", "examples"])]
    file: Option<PathBuf>,
    #[arg(long, value_name = "NAME", help = like_help())]
    like: Option<String>,
    /// Write a working adaptor in this language, as a template for your library
    #[arg(long, value_name = "LANGUAGE", conflicts_with = "like")]
    adaptor: Option<Language>,
    /// Write a working client process in this language and its description, as a template for your driver
    #[arg(long, value_name = "LANGUAGE", conflicts_with_all = ["like", "adaptor"], value_parser = KITS.map(|kit| kit.language))]
    client: Option<String>,
    /// Write the folder `examples`, which has the files of the tutorial and the manual
    #[arg(long, conflicts_with_all = ["like", "adaptor", "client"])]
    examples: bool,
}

fn like_help() -> String {
    let names = Vec::from_iter(SHIPPED.iter().map(|shipped| shipped.name)).join(", ");
    format!("Copy the description of a real server: {names}, or rafture for the built-in node")
}

pub(crate) fn init(
    InitArguments { file, like, adaptor, client, examples }: InitArguments,
) -> Result<Verdict, Error> {
    if examples {
        let folder = file.unwrap_or("examples".into());
        bundle::write_folder(&folder, bundle::below("examples/"))?;
        println!("{}: the files of the tutorial and the manual", folder.display());
        return Ok(Verdict::Valid);
    }
    if let Some(language) = adaptor {
        return template::write(language, &file.unwrap_or("adaptor".into()));
    }
    if let Some(kit) = KITS.iter().find(|kit| client.as_deref() == Some(kit.language)) {
        let folder = file.unwrap_or("client".into());
        bundle::write_folder(&folder, kit.files())?;
        let [source, description, own] = [kit.source.0, DESCRIPTION, OWN_WORKLOAD]
            .map(|name| quoted(&folder.join(name).to_string_lossy()));
        let build = kit
            .build
            .map(|build| format!("(cd {} && {build}) && ", quoted(&folder.to_string_lossy())))
            .unwrap_or_default();
        println!("{source}: a client of the built-in node; put your driver into its first part");
        println!("{description}: put the command of your server there");
        println!("{own}: the same with a workload of its own, if your API is no key-value store");
        println!("next: {build}{}", as_started(&format!("rafture doctor {description}")));
        return Ok(Verdict::Valid);
    }
    let (text, scripts) = match like.as_deref() {
        None => (EXAMPLE, Vec::new()),
        Some("rafture") => (OWN_NODE, Vec::new()),
        Some(name) => Shipped::named(name)
            .map(|shipped| (shipped.text, Vec::from_iter(shipped.script.iter().chain(shipped.sources))))
            .ok_or_else(|| {
                let names: Vec<&str> = SHIPPED.iter().map(|shipped| shipped.name).collect();
                Error::Argument(format!(
                    "no description is named `{name}` (hint: one of {}, rafture)",
                    names.join(", ")
                ))
            })?,
    };
    let file = file.or(like.map(PathBuf::from)).expect("one of them is required");
    let file = if file.extension().is_none() { file.with_extension("toml") } else { file };
    create(&file, text)?;
    for &(name, text) in scripts {
        let script = file.with_file_name(name);
        // Another copy of the description may use the same script.
        if !fs::read_to_string(&script).is_ok_and(|existing| existing == text) {
            create(&script, text).inspect_err(|_| drop(fs::remove_file(&file)))?;
        }
        println!("{}: the description runs it", script.display());
    }
    println!("{}: describe your program there, then: rafture doctor {0}", file.display());
    Ok(Verdict::Valid)
}

fn create(file: &Path, text: &str) -> Result<(), Error> {
    let created = File::create_new(file).and_then(|mut created| created.write_all(text.as_bytes()));
    created.map_err(|source| match source.kind() {
        ErrorKind::AlreadyExists => {
            Error::Argument(format!("`{}` exists already (hint: another name)", file.display()))
        }
        _ => Error::UnwritableFile(file.to_owned(), source),
    })
}
