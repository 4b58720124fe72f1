//! The templates that `rafture init --adaptor` writes: a small adaptor that works, and the script that starts it.

use std::path::Path;

use clap::ValueEnum;
use rafture_checker::verdict::Verdict;

use crate::bundle::{self, INTERFACE, write_folder};
use crate::command_line::{as_started, quoted};
use crate::error::Error;

/// The script that `--adaptor` takes.
const RUN: &str = "run";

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
    let mut all = Vec::from_iter(own.into_iter().map(|(name, text)| (name.to_owned(), text)));
    match language {
        Language::Python => {}
        Language::Go => {
            let package = bundle::below("adaptors/go/").filter(|(path, _)| !path.ends_with("_test.go"));
            all.extend(package.map(|(path, text)| (format!("rafture/{path}"), text.to_owned())));
        }
        Language::Rust => all.extend(bundle::interface(INTERFACE)),
    }
    all
}

fn building(build: &str, program: &str) -> String {
    let waiting = "# rafture waits for a build as long as something is written to standard error.\n\
                   (while sleep 5; do echo building >&2; done) >/dev/null &\ntrap \"kill $!\" EXIT";
    format!("(\n{waiting}\n{build} >&2\n)\nexec {program}")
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
