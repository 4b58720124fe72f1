//! The templates that `rafture init --adaptor` writes: a small adaptor that works, and the script that starts it.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use clap::ValueEnum;
use rafture_adaptor::SOURCES;
use rafture_checker::verdict::Verdict;

use super::go_sources;
use crate::command_line::{as_started, quoted};
use crate::error::Error;

/// The script that `--adaptor` takes.
const RUN: &str = "run";
/// The crate that an adaptor in Rust depends on, and the folder of its copy.
const INTERFACE: &str = "rafture-adaptor";

/// The language of an adaptor.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Language {
    Rust,
    Python,
    Go,
}

/// The name and the text of each file.
fn files(language: Language) -> Vec<(String, String)> {
    let run = |command: &str| {
        (
            RUN,
            format!(
                "#!/bin/sh\n# rafture sim --adaptor THIS-FILE\nset -e\ncd \"$(dirname \"$0\")\"\n{command}\n"
            ),
        )
    };
    let own = match language {
        Language::Python => vec![
            run("exec python3 adaptor.py"),
            ("adaptor.py", include_str!("../../adaptors/lab/adaptor.py").into()),
            ("rafture_adaptor.py", include_str!("../../adaptors/python/rafture_adaptor.py").into()),
        ],
        Language::Go => vec![
            run("exec sh rafture/run"),
            (
                "go.mod",
                "module adaptor\n\ngo 1.25\n\nrequire rafture v0.0.0\n\nreplace rafture => ./rafture\n"
                    .into(),
            ),
            ("main.go", include_str!("template/main.go").into()),
        ],
        Language::Rust => vec![
            run(&building("cargo build --release --quiet --target-dir target", "target/release/adaptor")),
            ("Cargo.toml", manifest()),
            ("src/main.rs", include_str!("template/main.rs").into()),
        ],
    };
    let own = own.into_iter().map(|(name, text)| (name.to_owned(), text));
    let package = if matches!(language, Language::Go) { go_sources::PACKAGE } else { &[] };
    let own =
        own.chain(package.iter().map(|&(path, text)| (path.replacen("go/", "rafture/", 1), text.to_owned())));
    own.chain(matches!(language, Language::Rust).then(interface).into_iter().flatten()).collect()
}

fn building(build: &str, program: &str) -> String {
    let waiting = "# rafture waits for a build as long as something is written to standard error.\n\
                   (while sleep 5; do echo building >&2; done) >/dev/null &\ntrap \"kill $!\" EXIT";
    format!("(\n{waiting}\n{build} >&2\n)\nexec {program}")
}

/// A copy of the crate `rafture-adaptor`. It fits this program for certain, and builds wherever the folder is moved.
fn interface() -> impl Iterator<Item = (String, String)> {
    let manifest = format!(
        "# A copy that `rafture init --adaptor rust` has written.\n[package]\nname = \"{INTERFACE}\"\nversion = \"{}\"\n\
         edition = \"2024\"\nlicense = \"{}\"\npublish = false\n\n[lib]\ndoctest = false\n\n\
         [dependencies]\nserde = {{ version = \"1\", features = [\"derive\"] }}\n\
         serde_json = {{ version = \"1\", features = [\"raw_value\"] }}\n",
        env!("CARGO_PKG_VERSION"),
        env!("CARGO_PKG_LICENSE"),
    );
    let sources = SOURCES.iter().map(|&(name, text)| (format!("{INTERFACE}/src/{name}"), text.to_owned()));
    sources.chain([(format!("{INTERFACE}/Cargo.toml"), manifest)])
}

fn manifest() -> String {
    format!(
        "[package]\nname = \"adaptor\"\nedition = \"2024\"\n\n[dependencies]\n{INTERFACE} = {{ path = \"{INTERFACE}\" }}\n\n\
         # The assertions of a library find bugs too.\n[profile.release]\ndebug-assertions = true\noverflow-checks = true\n\n[workspace]\n"
    )
}

/// Writes an adaptor into a new folder.
pub(crate) fn write(language: Language, folder: &Path) -> Result<Verdict, Error> {
    write_folder(folder, files(language))?;
    let doctor =
        as_started(&format!("rafture doctor --adaptor {}", quoted(&folder.join(RUN).to_string_lossy())));
    println!("{}: a small adaptor that works; put your library into it, then: {doctor}", folder.display());
    Ok(Verdict::Valid)
}

/// Makes a folder with these names and texts, or leaves nothing.
pub(crate) fn write_folder(folder: &Path, files: Vec<(String, String)>) -> Result<(), Error> {
    fs::create_dir(folder).map_err(|source| match source.kind() {
        ErrorKind::AlreadyExists => {
            Error::Argument(format!("`{}` exists already (hint: another name)", folder.display()))
        }
        _ => Error::UnwritableFile(folder.to_owned(), source),
    })?;
    for (name, text) in files {
        let (path, mode) = (folder.join(&name), if name == RUN { 0o777 } else { 0o666 });
        let file = fs::create_dir_all(path.parent().unwrap_or(folder));
        let file = file.and_then(|()| File::options().write(true).create_new(true).mode(mode).open(&path));
        if let Err(source) = file.and_then(|mut file| file.write_all(text.as_bytes())) {
            let _ = fs::remove_dir_all(folder);
            return Err(Error::UnwritableFile(path, source));
        }
    }
    Ok(())
}
