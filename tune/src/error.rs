//! Why a measurement failed. Each variant becomes the one of the same name in `rafture::error`, which has the exit codes.

use std::io;
use std::path::PathBuf;

use rafture_nemesis::error::ClusterError;
use rafture_runner::StartFailure;

/// Why a measurement failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An argument is wrong, or does not fit the others.
    #[error("{0}")]
    Argument(String),
    /// An input file has an error, whose message begins with `line:column: `.
    #[error("{0}:{1}")]
    InvalidFile(PathBuf, String),
    /// An input file cannot be read.
    #[error("cannot read `{0}`: {1}")]
    UnreadableFile(PathBuf, io::Error),
    /// A cluster did not start, or stopped working.
    #[error("{0}")]
    Cluster(String),
    /// Something cannot be done to a node process, its disk or the network.
    #[error(transparent)]
    Nodes(#[from] ClusterError),
    /// The operating system refused something basic, such as a thread.
    #[error(transparent)]
    System(#[from] io::Error),
}

impl From<rafture_measured::Error> for Error {
    fn from(error: rafture_measured::Error) -> Error {
        match error {
            rafture_measured::Error::Argument(why) => Error::Argument(why),
            rafture_measured::Error::InvalidFile(file, why) => Error::InvalidFile(file, why),
            rafture_measured::Error::UnreadableFile(file, why) => Error::UnreadableFile(file, why),
        }
    }
}

impl From<StartFailure> for Error {
    fn from(failure: StartFailure) -> Error {
        Error::Cluster(failure.0)
    }
}

/// `Ok` if the condition holds, or else an [`Error::Argument`] with this message.
pub(crate) fn require(condition: bool, message: &str) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(Error::Argument(message.into())) }
}

/// The error of work that was asked to end.
pub(crate) fn stopped() -> Error {
    Error::Cluster("stopped before it was finished".into())
}
