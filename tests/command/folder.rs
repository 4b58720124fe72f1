//! A temporary folder for the files of a test, in which it can start commands.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::{Ended, end, in_repository, rafture};

pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new() -> Folder {
        Folder(tempfile::tempdir().expect("a folder"))
    }

    /// Each file has a name and a text.
    pub(crate) fn with(files: &[(&str, &str)]) -> Folder {
        let folder = Folder::new();
        files.iter().for_each(|(name, text)| drop(folder.write(name, text)));
        folder
    }

    /// The files of these folders below `tests`. Those of a later one replace those of an earlier one.
    pub(crate) fn copy_of(sources: &[&str]) -> Folder {
        let folder = Folder::new();
        for source in sources.iter().map(|source| in_repository(&format!("tests/{source}/."))) {
            assert!(
                Command::new("cp").arg("-R").args([&source, folder.path()]).status().expect("cp").success()
            );
        }
        folder
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: impl AsRef<Path>) -> PathBuf {
        self.path().join(name)
    }

    /// Returns the path of the file.
    pub(crate) fn write(&self, name: &str, text: impl AsRef<[u8]>) -> PathBuf {
        let file = self.join(name);
        fs::create_dir_all(file.parent().expect("a folder"))
            .and_then(|()| fs::write(&file, text))
            .expect(name);
        file
    }

    /// Replaces a text that the file must have.
    #[track_caller]
    pub(crate) fn edit(&self, name: &str, old: &str, new: &str) {
        assert!(self.read(name).contains(old), "{name} lacks {old}");
        self.write(name, self.read(name).replace(old, new));
    }

    #[track_caller]
    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.join(name)).expect(name)
    }

    #[track_caller]
    pub(crate) fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).expect(name)
    }

    /// `rafture` with these arguments, started in this folder.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = rafture(arguments);
        command.current_dir(self);
        command
    }

    pub(crate) fn end(&self, arguments: &str) -> Ended {
        end(&mut self.command(arguments))
    }
}

impl AsRef<Path> for Folder {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}
