//! Why an emulated machine cannot be used.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why an emulated machine cannot be used. Each message is one line.
#[derive(Debug, Error)]
pub enum MachineError {
    /// Something is not installed.
    #[error("exact runs need {what} (hint: {hint})")]
    Missing {
        /// What is not installed.
        what: String,
        /// How to get it.
        hint: String,
    },
    /// A file cannot be packed into the machine.
    #[error("cannot pack `{path}` into the machine: {1}", path = .0.display())]
    Unpackable(PathBuf, #[source] io::Error),
    /// A library of a program is not installed.
    #[error("`{path}` needs `{library}`, which is not installed", path = .program.display())]
    MissingLibrary {
        /// The program.
        program: PathBuf,
        /// The library, as the program names it.
        library: String,
    },
    /// QEMU refused a command, or ended too early.
    #[error("the emulated machine failed: {0}")]
    Emulator(String),
    /// The machine did not answer in time.
    #[error(
        "the emulated machine hangs after {seconds:.0} s of its own time; its console ends with: {console}"
    )]
    Hanging {
        /// Its own time since it booted.
        seconds: f64,
        /// Its last messages.
        console: String,
    },
    /// The user does not want to wait for it.
    #[error("the emulated machine was stopped")]
    Stopped,
    /// A file on the host cannot be read or written.
    #[error("cannot use `{path}`: {1}", path = .0.display())]
    File(PathBuf, #[source] io::Error),
}

/// Adds the path to an error of the file system.
pub(crate) fn at(path: &std::path::Path) -> impl FnOnce(io::Error) -> MachineError + use<'_> {
    |source| MachineError::File(path.to_owned(), source)
}
