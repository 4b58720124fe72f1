//! `rafture init`: writes a description of a program or an adaptor, to be filled in.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_workloads::systems::described::{EXAMPLE, SHIPPED, Shipped};

use crate::adaptor::template::{self, Language};
use crate::error::Error;

/// The built-in node, described from outside.
const OWN_NODE: &str = include_str!("../../examples/rafture.toml");

/// Write a commented description of a program of your own for `rafture run --system`, or an adaptor for `rafture sim`
#[derive(Debug, Args)]
pub(crate) struct InitArguments {
    /// The new file, such as `my-store.toml`, or the folder of an adaptor [default: NAME.toml with --like, `adaptor` with --adaptor]
    #[arg(value_name = "FILE", required_unless_present_any = ["like", "adaptor"])]
    file: Option<PathBuf>,
    /// Copy the description of a real server: consul, nomad, dqlite, ovsdb, mongodb, vault, kafka, or rafture for the built-in node
    #[arg(long, value_name = "NAME")]
    like: Option<String>,
    /// Write a small adaptor in this language that works, to put your library into
    #[arg(long, value_name = "LANGUAGE", conflicts_with = "like")]
    adaptor: Option<Language>,
}

pub(crate) fn init(InitArguments { file, like, adaptor }: InitArguments) -> Result<Verdict, Error> {
    if let Some(language) = adaptor {
        return template::write(language, &file.unwrap_or("adaptor".into()));
    }
    let (text, script) = match like.as_deref() {
        None => (EXAMPLE, None),
        Some("rafture") => (OWN_NODE, None),
        Some(name) => {
            Shipped::named(name).map(|shipped| (shipped.text, shipped.script)).ok_or_else(|| {
                let names: Vec<&str> = SHIPPED.iter().map(|shipped| shipped.name).collect();
                Error::Argument(format!(
                    "no description is named `{name}` (hint: one of {}, rafture)",
                    names.join(", ")
                ))
            })?
        }
    };
    let file = file.or(like.map(PathBuf::from)).expect("one of them is required");
    let file = if file.extension().is_none() { file.with_extension("toml") } else { file };
    create(&file, text)?;
    if let Some((name, text)) = script {
        let script = file.with_file_name(name);
        // Another copy of the description may use the same script.
        if !fs::read_to_string(&script).is_ok_and(|existing| existing == text) {
            create(&script, text).inspect_err(|_| drop(fs::remove_file(&file)))?;
        }
        println!("{}: its client process", script.display());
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
