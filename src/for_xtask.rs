//! What `cargo xtask` uses of this crate, so that it has no copies of it. No release promises any of these items.

pub use crate::adaptor::findings::Line;
pub use crate::adaptor::pattern;
pub use crate::adaptor::scenarios::{Played, ScenarioResults, list as list_scenarios};
pub use crate::batch::ATTEMPTS;
pub use crate::batch::campaign::runs_of_nights;
pub use crate::batch::hunt::Search;
pub use crate::batch::journal::{BUILD, Journal, Layout, check_build, unwritable, write};
pub use crate::batch::runner::{Done, Runner, Shard, child};
pub use crate::batch::triage::Triaged;
pub use crate::bundle::locate;
pub use crate::command_line::{as_started, quoted};
pub use crate::console::write as print;
pub use crate::error::require;
pub use crate::interrupt::watch as watch_interrupt;
pub use crate::output_file::OutputKind;
pub use crate::run::packages::install;
pub use crate::run::process::RunProcess;
pub use crate::run::read_text;
pub use crate::workers::{NO_PANIC, for_each, processors};
