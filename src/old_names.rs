//! Modules that the first release exported. New code does not use them. Those of [`crate::run`] are in `run/released/old_names.rs`.

#![doc(hidden)]

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use rafture_checker::history::{Format, History, ParsedHistory, Reader};
use rafture_checker::{ModelKind, Verdict};
use serde_json::Value;
use tokio::sync::watch::Receiver;

use crate::commands::check::budget::{Abandoned, Budget};
use crate::error::Error;
use crate::{batch, commands, history_reader};

/// A module with a subcommand and the type of its arguments.
macro_rules! subcommand {
    ($($module:ident)::+ => $name:ident($arguments:ident as $given:ty $(, $stop:ident)?)) => {
        #[deprecated(note = "start the program, or call `rafture::cli::main`")]
        pub mod $name {
            use super::*;
            pub type $arguments = $($module)::+::$arguments;
            pub fn $name(given: $given $(, $stop: impl FnOnce() -> Result<Receiver<bool>, Error>)?) -> Result<Verdict, Error> {
                $($module)::+::$name(given $(, $stop)?)
            }
        }
    };
}

subcommand!(commands::bench => bench(BenchArguments as &BenchArguments));
subcommand!(commands::check => check(CheckArguments as &CheckArguments));
subcommand!(batch::defects => defects(DefectsArguments as &DefectsArguments, stop));
subcommand!(commands::history => history(HistoryArguments as &HistoryArguments));
subcommand!(commands::report => report(ReportArguments as &ReportArguments));
subcommand!(commands::serve => serve(ServeArguments as ServeArguments));
subcommand!(commands::shrink => shrink(ShrinkArguments as &ShrinkArguments, stop));
subcommand!(commands::sim => sim(SimArguments as &SimArguments));

#[deprecated(note = "use `rafture_workloads::systems::all`")]
pub mod lists {
    pub fn systems() {
        crate::commands::machine::systems();
    }
}

#[deprecated(note = "use `rafture_checker::history::Reader`")]
pub mod history_file {
    use super::*;

    pub fn read(file: &Path, format: Option<Format>) -> Result<ParsedHistory, Error> {
        history_reader::read(file, format, Reader::new)
    }

    pub fn read_tape(file: &Path) -> Result<ParsedHistory, Error> {
        history_reader::read(file, None, Reader::keeping_events)
    }
}

#[deprecated(note = "use `rafture check --witness` and `rafture history verify`")]
pub mod witness_file {
    use super::*;
    use commands::history::witness_file;

    pub type Witness = witness_file::Witness;

    pub fn read(path: &Path, history: &History) -> Result<Witness, Error> {
        witness_file::read(path, history)
    }

    pub fn write(
        path: &Path,
        history: &History,
        of: (ModelKind, &Value),
        orders: &[Vec<u32>],
    ) -> Result<(), Error> {
        witness_file::write(path, history, &of.0.to_string(), of.1, orders)
    }
}

#[deprecated(note = "use `rafture_checker::check::Limits`")]
pub mod budget {
    pub type Budget = super::Budget;
    pub type Left = super::Abandoned;
}

#[deprecated(note = "use `rafture_checker::check::Limits`")]
impl Budget {
    pub fn put_right(&self, reason: &str) -> String {
        self.correct_reason(reason)
    }

    pub fn spend<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Budget) -> T + Send + 'static,
    ) -> Result<T, Abandoned> {
        self.run(&mut None, work)
    }
}

#[deprecated(note = "use the variant for the cause, such as `Error::Argument` or `Error::Cluster`")]
impl Error {
    pub fn input(error: impl Display) -> Error {
        Error::Argument(error.to_string())
    }

    pub fn harness(error: impl Display) -> Error {
        Error::Cluster(error.to_string())
    }
}
