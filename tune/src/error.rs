//! Why a measurement failed, in the terms of all commands.

pub use rafture_runner::error::Error;
pub(crate) use rafture_runner::error::require;

/// The error of a file that an operator has given.
pub(crate) fn of_measured(error: rafture_measured::Error) -> Error {
    match error {
        rafture_measured::Error::Argument(why) => Error::Argument(why),
        rafture_measured::Error::InvalidFile(file, why) => Error::InvalidFile(file, why.into()),
        rafture_measured::Error::UnreadableFile(file, why) => Error::UnreadableFile(file, why, ""),
    }
}

/// The error of work that was asked to end.
pub(crate) fn stopped() -> Error {
    Error::Cluster("stopped before it was finished".into())
}
