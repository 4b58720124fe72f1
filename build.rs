//! Lists the files that the program carries with it, for `src/bundle.rs`.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use walkdir::WalkDir;

const ADAPTORS: &str = "adaptors";
const EXAMPLES: &str = "examples/.bundled";
/// What builds and runs leave among the adaptors.
const LEFT_OUT: [&str; 3] = ["target", "runs", "__pycache__"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={ADAPTORS}\ncargo::rerun-if-changed={EXAMPLES}");
    let mut list = String::new();
    add(Path::new(ADAPTORS), &mut list)?;
    for name in fs::read_to_string(EXAMPLES)?.lines().filter(|line| !line.starts_with('#')) {
        let path = Path::new(EXAMPLES).with_file_name(name);
        println!("cargo::rerun-if-changed={}", path.display());
        let _ = writeln!(list, "({path:?}, {:?}),", fs::read_to_string(&path)?);
    }
    let output = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    fs::write(output.join("bundle.rs"), format!("&[\n{list}]"))
}

fn add(folder: &Path, list: &mut String) -> io::Result<()> {
    let is_wanted = |name: &str| !name.starts_with('.') && !LEFT_OUT.contains(&name);
    let entries = WalkDir::new(folder).sort_by_file_name().into_iter();
    for entry in entries.filter_entry(|entry| entry.file_name().to_str().is_some_and(is_wanted)) {
        let entry = entry?;
        if entry.file_type().is_file()
            // Anything else is a compiled program that somebody has left there.
            && let Ok(text) = String::from_utf8(fs::read(entry.path())?)
        {
            let _ = writeln!(list, "({:?}, {text:?}),", entry.path());
        }
    }
    Ok(())
}
