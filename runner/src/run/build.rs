//! Which build of a server a run tests: its description, and the code that the commands of its nodes name.
//!
//! Only the content of the files counts, because each machine has its own paths. Interpreters from `PATH` and installed versions
//! differ between machines without being another server, so they are left out. So are other files, which the server may write.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::{self, find_program};

use crate::error::Error;
use crate::launcher;
use crate::run::{self, Arguments, program};

/// Their names may end with a version, as in `python3.12`.
const INTERPRETERS: [&str; 8] = ["bash", "env", "java", "node", "perl", "python", "ruby", "sh"];
/// The endings of code that need not be executable.
const SCRIPTS: [&str; 10] = ["cjs", "exs", "js", "lua", "mjs", "php", "pl", "py", "rb", "sh"];
const LIBRARIES: [&str; 5] = ["dll", "jar", "pyz", "so", "wasm"];

#[derive(Debug, Default)]
pub struct Build {
    descriptions: BTreeSet<String>,
    files: BTreeSet<PathBuf>,
}

impl Build {
    /// Adds the server of a run. `rafture` is the program of the built-in node, or empty if that does not count.
    pub fn add_run(&mut self, run: &Arguments, rafture: &Path) -> Result<(), Error> {
        let (system, packages) = (run.configured_system()?, run.packages()?);
        let nowhere = ([127, 0, 0, 1], 1).into();
        let layout =
            launcher::layout(run.nodes, Path::new("/"), |_| (nowhere, nowhere, vec![nowhere; run.nodes]));
        let timeout = (run.election_timeout.low, run.election_timeout.high);
        let settings = launcher::settings(rafture, timeout, run.heartbeat.0, 1);
        let tested = Outline::of(&*system, run.nodes).tested;
        let replacement = run.program.as_deref().map(|path| systems::absolute(path).unwrap_or(path.into()));
        for node in 0..run.nodes {
            let mut spec = launcher::node_spec(&*system, node, &layout, &settings);
            if let Some(replacement) = replacement.as_ref().filter(|_| tested.contains(&node)) {
                program::replace(&mut spec, replacement, false);
            }
            let name = spec.program.to_string_lossy();
            let is_interpreter = INTERPRETERS.contains(&name.trim_end_matches(|c: char| !c.is_alphabetic()));
            let program =
                (!is_interpreter).then(|| find_program(&spec.program).unwrap_or(spec.program.clone()));
            // An argument can be a class path, or a line for a shell.
            let words = Vec::from_iter(spec.arguments.iter().map(|word| word.to_string_lossy()));
            let parts = words.iter().flat_map(|word| paths_in(word).chain([&**word])).map(PathBuf::from);
            let named = program.into_iter().chain(parts).filter(|path| path.is_absolute());
            named
                .filter(|path| packages.iter().all(|package| package.program() != *path))
                .for_each(|path| self.add_file(&path));
        }
        replacement.iter().chain(&run.upgrade_to).for_each(|path| self.add_file(path));
        self.descriptions.extend(run::description(run));
        Ok(())
    }

    /// Adds a file if it is code. A script brings the code that it names, such as the modules beside it.
    pub fn add_file(&mut self, path: &Path) {
        let ending = path.extension().and_then(|ending| ending.to_str()).unwrap_or_default();
        let has_ending = SCRIPTS.contains(&ending) || LIBRARIES.contains(&ending);
        let is_code =
            |file: fs::Metadata| file.is_file() && (has_ending || file.permissions().mode() & 0o111 != 0);
        let Some(path) = path.canonicalize().ok().filter(|path| path.metadata().is_ok_and(is_code)) else {
            return;
        };
        if !self.files.insert(path.clone()) {
            return;
        }
        let text = File::open(&path).and_then(|file| io::read_to_string(io::Read::take(file, 1 << 20)));
        let (text, folder) = (text.unwrap_or_default(), path.parent().unwrap_or(&path));
        let lines = text.lines().filter(|line| !line.starts_with("#!"));
        for word in BTreeSet::from_iter(lines.flat_map(paths_in)) {
            if !ending.is_empty() {
                let module = word.replace('.', "/");
                self.add_file(&folder.join(format!("{}.{ending}", module.trim_start_matches('/'))));
            }
            if word.contains('/') {
                // The second form finds `"$(dirname "$0")/server"`.
                [word, word.trim_start_matches('/')]
                    .iter()
                    .for_each(|word| self.add_file(&folder.join(word)));
            }
        }
    }

    pub fn checksum(&self) -> String {
        let files = BTreeSet::from_iter(self.files.iter().filter_map(|path| checksum(path)));
        let mut all = flate2::Crc::new();
        self.descriptions.iter().chain(&files).for_each(|text| all.update(text.as_bytes()));
        format!("{:08x}", all.sum())
    }

    /// When the latest of its files was written.
    pub fn modified(&self) -> Option<SystemTime> {
        self.files.iter().filter_map(|path| path.metadata().ok()?.modified().ok()).max()
    }
}

/// The checksum of the content of a file, if it is readable.
pub fn checksum(path: &Path) -> Option<String> {
    let mut file = flate2::CrcReader::new(File::open(path).ok()?);
    io::copy(&mut file, &mut io::sink()).ok()?;
    Some(format!("{:08x}", file.crc().sum()))
}

/// The words of a text that may be paths.
fn paths_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && !"/._-+@".contains(c)).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checksum of a server in a folder of its own. The `changed` file has a further line.
    fn checksum_with(command: &str, changed: &str) -> String {
        let folder = tempfile::tempdir().expect("a folder");
        let description = format!("client = 'resp'\nnode.command = [{command}, '{{client}}']\n");
        for (name, text, mode) in [
            ("mine.toml", &*description, 0o644),
            ("server.py", "import store\nopen('./log')\n", 0o644),
            ("store.py", "import server\n", 0o644),
            ("other.py", "", 0o644),
            ("start", "#!/bin/sh\nexec \"$(dirname \"$0\")/server\"\n", 0o755),
            ("server", "", 0o755),
            ("log", "", 0o644),
        ] {
            let (path, more) = (folder.path().join(name), if name == changed { "# changed\n" } else { "" });
            fs::write(&path, format!("{text}{more}")).expect("a file");
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("a file");
        }
        let system = folder.path().join("mine.toml").display().to_string();
        let (run, mut build) = (
            Arguments { system: system.as_str().into(), nodes: 1, ..Arguments::default() },
            Build::default(),
        );
        build.add_run(&run, Path::new("")).expect("a system");
        build.checksum()
    }

    #[test]
    fn a_build_is_the_description_and_the_code_that_its_command_names_in_any_folder() {
        for (command, expected) in [
            ("'python3', 'server.py', './log'", "mine.toml server.py store.py"),
            ("'./server'", "mine.toml server"),
            ("'./start'", "mine.toml start server"),
        ] {
            let usual = checksum_with(command, "");
            let all = "mine.toml server.py store.py other.py start server log".split(' ');
            let counted = Vec::from_iter(all.filter(|file| checksum_with(command, file) != usual));
            assert_eq!(counted.join(" "), expected, "{command}");
        }
    }
}
