//! Rust, C and C++: the counters are a mapped file, so no kill loses them. `llvm-profdata` and `llvm-cov` read that file.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::gaps::names_consensus;
use crate::profile::FileProfile;
use crate::program::Program;
use crate::setup::{Setup, in_registry};
use crate::tool::{entries, output};

pub(crate) const BUILD_RUST: &str =
    "RUSTFLAGS='-C instrument-coverage -C llvm-args=-runtime-counter-relocation' cargo build";
pub(crate) const BUILD_C: &str =
    "clang -fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation";
pub(crate) const ENDING: &str = ".profraw";
const PROFDATA: &str = "llvm-profdata";
const HINT: &str = "it must have the compiler's version of LLVM: `rustup component add llvm-tools`, or `apt-get install llvm`";
/// Other people's code is in these folders. `CARGO_HOME` and `RUSTUP_HOME` can have any name, so the folders inside them decide.
const FOREIGN: [&str; 6] =
    ["/rustc/", "/rustlib/", "/git/checkouts/", "/usr/include/", "/usr/local/include/", "/usr/lib/"];

/// `%c` maps the file. With `%m` each program has its own, and a restart adds to it.
pub(crate) fn variable(folder: &Path, node: &str) -> (OsString, OsString) {
    ("LLVM_PROFILE_FILE".into(), folder.join(format!("{node}-%m%c{ENDING}")).into())
}

/// Each `llvm-profdata` of this machine, with its `llvm-cov`.
fn tools() -> Vec<[PathBuf; 2]> {
    let of_rust = output(Command::new("rustc").args(["--print", "target-libdir"]), HINT);
    let of_rust = of_rust.map(|folder| Path::new(folder.trim()).with_file_name("bin"));
    let path = env::var_os("PATH").unwrap_or_default();
    let programs = of_rust.into_iter().chain(env::split_paths(&path)).flat_map(|folder| entries(&folder));
    let pair = |(name, file): (String, PathBuf)| {
        let other = file.with_file_name(format!("llvm-cov{}", name.strip_prefix(PROFDATA)?));
        other.is_file().then_some([file, other])
    };
    programs.filter_map(pair).collect()
}

fn missing() -> String {
    format!("there is no `{PROFDATA}` with an `llvm-cov` (hint: {HINT})")
}

/// Where the first tools are.
pub(crate) fn version() -> Result<String, String> {
    tools().first().map(|[profdata, _]| profdata.display().to_string()).ok_or_else(missing)
}

/// Reads the counters in `place`, which these `programs` have left.
pub(crate) fn read(place: &Path, programs: &[&Program], setup: &Setup) -> Result<Vec<FileProfile>, String> {
    let files = entries(place).into_iter().filter(|(name, _)| name.ends_with(ENDING));
    let (files, merged) = (Vec::from_iter(files.map(|(_, file)| file)), place.join("llvm.profdata"));
    let export = |[profdata, cov]: &[PathBuf; 2]| {
        // A node that was killed in its first moment leaves an incomplete file.
        output(
            Command::new(profdata)
                .args(["merge", "-sparse", "-failure-mode=all", "-o"])
                .arg(&merged)
                .args(&files),
            HINT,
        )?;
        let mut cov = Command::new(cov);
        cov.args(["export", "-format=lcov", "-skip-expansions", "-num-threads=1", "-instr-profile"])
            .arg(&merged);
        for (number, program) in programs.iter().enumerate() {
            cov.args((number > 0).then_some("-object")).arg(&program.path);
        }
        output(&mut cov, HINT)
    };
    // The format of the counters changes with the version of LLVM, and only a try shows which tools can read them.
    let mut first_error = None;
    for tools in tools() {
        match export(&tools) {
            Ok(text) => return Ok(parse(&text, setup)),
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    Err(first_error.unwrap_or_else(missing))
}

fn parse(lcov: &str, setup: &Setup) -> Vec<FileProfile> {
    let mut files = Vec::new();
    for record in lcov.split("end_of_record") {
        let Some(path) = record.lines().find_map(|line| line.strip_prefix("SF:")) else { continue };
        let foreign = FOREIGN.iter().find_map(|folder| Some(path.split_once(folder)?.1));
        if foreign.or_else(|| in_registry(path)).is_some_and(|rest| !names_consensus(rest)) {
            continue;
        }
        let (name, path) = setup.locate(Path::new(path));
        let mut file = FileProfile::new(name, path);
        for (kind, rest) in record.lines().filter_map(|line| line.split_once(':')) {
            let Some((Ok(line), value)) = rest.split_once(',').map(|(line, value)| (line.parse(), value))
            else {
                continue;
            };
            match kind {
                // LLVM computes some counts as differences. After a kill, one can be negative, which shows as a huge number.
                "DA" => drop(file.lines.insert(line, value.parse::<i64>().is_ok_and(|count| count > 0))),
                "FN" => file.anchors.push((line, 1)),
                _ => {}
            }
        }
        files.push(file);
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_other_peoples_code_only_a_consensus_library_counts() {
        let record =
            |path| format!("SF:{path}\nFN:1,f\nDA:1,2\nDA:2,0\nDA:3,18446744073709551615\nend_of_record\n");
        let paths = [
            "/own/a.rs",
            "/rustc/1/b.rs",
            "/h/.cargo/registry/src/x-0123456789abcdef/tokio-1/c.rs",
            "/usr/local/cargo/registry/src/x-0123456789abcdef/tokio-1/c.rs",
            "/raft/cargo/git/checkouts/tokio-1/2/c.rs",
            "/usr/local/rustup/toolchains/1/lib/rustlib/src/e.rs",
            "/usr/local/include/f.h",
            "/own/registry/src/store/g.rs",
            "/h/.cargo/registry/src/x-0123456789abcdef/openraft-1/d.rs",
        ];
        let files = parse(&paths.map(record).concat(), &Setup::default());
        assert_eq!(
            Vec::from_iter(files.iter().map(|file| &*file.name)),
            ["/own/a.rs", "/own/registry/src/store/g.rs", "openraft-1/d.rs"]
        );
        assert_eq!(Vec::from_iter(files[0].lines.clone()), [(1, true), (2, false), (3, false)]);
    }
}
