//! Why a command failed, with an exit code for each cause. A verdict is not an error.

use std::io;
use std::path::PathBuf;

use rafture_checker::verdict::Verdict;
use rafture_exact::MachineError;
use rafture_nemesis::error::ClusterError;
use rafture_nemesis::injector::InjectorError;
use rafture_reports::ReportError;
use rafture_reports::store::StoreError;
use rafture_reports::web::ServeError;
use thiserror::Error;

/// Exit code for bad arguments and bad input files.
const BAD_INPUT: u8 = 254;

/// Why a command failed. Each message is one line.
#[derive(Debug, Error)]
pub enum Error {
    /// An argument is wrong, or does not fit the others.
    #[error("{0}")]
    Argument(String),
    /// An input file has an error, whose message begins with `line:column: `.
    #[error("{path}:{1}", path = shown(.0))]
    InvalidFile(PathBuf, #[source] Box<dyn std::error::Error + Send + Sync>),
    /// An input file cannot be read. The text is ` (hint: …)`, or nothing.
    #[error("cannot read `{path}`: {1}{2}", path = shown(.0))]
    UnreadableFile(PathBuf, #[source] io::Error, &'static str),
    /// The store, or a run in it, cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The web server cannot start.
    #[error(transparent)]
    Serve(#[from] ServeError),

    /// This machine does not have what a system or a fault needs.
    #[error("{0}")]
    MissingRequirement(String),
    /// The emulated machine for an exact run cannot be used.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The cluster did not start, or stopped working for a reason that is not a fault.
    #[error("{0}")]
    Cluster(String),
    /// Something cannot be done to a node process, its disk or the network of the cluster.
    #[error(transparent)]
    Nodes(#[from] ClusterError),
    /// A fault cannot be recorded or healed.
    #[error(transparent)]
    Fault(#[from] InjectorError),
    /// What an earlier run left behind cannot be removed.
    #[error("cannot clean up after an earlier run: {0}")]
    CleanUp(#[source] io::Error),
    /// An output file cannot be written.
    #[error("cannot write `{path}`: {1} (hint: check the free space and the permissions)", path = .0.display())]
    UnwritableFile(PathBuf, #[source] io::Error),
    /// The reports of a run cannot be made.
    #[error(transparent)]
    Report(#[from] ReportError),
    /// Ctrl-C or SIGTERM ended the command before it had a result.
    #[error("interrupted before there was a result")]
    Interrupted,
    /// The operating system refused something basic, such as a thread.
    #[error("a system call failed: {0}")]
    System(#[from] io::Error),
}

impl Error {
    /// The exit code of the process.
    pub fn exit_code(&self) -> u8 {
        let is_bad_input = match self {
            Error::Argument(_) | Error::InvalidFile { .. } | Error::UnreadableFile { .. } => true,
            Error::Store(error) => !matches!(error, StoreError::Write { .. }),
            Error::Serve(error) => !matches!(error, ServeError::Index(_) | ServeError::Io(_)),
            _ => false,
        };
        if is_bad_input { BAD_INPUT } else { Verdict::Harness.exit_code() }
    }

    /// A JSON file that rafture wrote itself and cannot understand.
    pub fn invalid_json(path: PathBuf, error: &serde_json::Error) -> Error {
        let message = format!(
            "{}:{}: {error} (hint: another version may have written it)",
            error.line(),
            error.column()
        );
        Error::InvalidFile(path, message.into())
    }
}

impl From<crate::launcher::StartFailure> for Error {
    fn from(failure: crate::launcher::StartFailure) -> Error {
        Error::Cluster(failure.0)
    }
}

/// `Ok` if the condition holds, or else an [`Error::Argument`] with this message.
pub fn require(condition: bool, message: &str) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(Error::Argument(message.into())) }
}

/// The name of a file for a terminal: its control characters are visible.
pub fn shown(path: &std::path::Path) -> String {
    let name = path.to_string_lossy();
    if !name.contains(char::is_control) {
        return name.into_owned();
    }
    let visible = |letter: char| {
        if letter.is_control() { letter.escape_default().to_string() } else { letter.to_string() }
    };
    name.chars().map(visible).collect()
}
