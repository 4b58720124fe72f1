//! Everything that clients do: which operations they choose, how they reach a system, and the history that they leave.
//!
//! In reading order:
//!
//! | module | what it is |
//! |---|---|
//! | [`operation`] | one operation, from its invocation to its completion, and its events in a history |
//! | `footprint` | whether an operation writes, and its keys |
//! | [`workload`] | which operations clients choose, one file for each workload |
//! | [`systems`] | how a system under test is started and used, one file for each system |
//! | [`recorder`] | the history while it grows |
//! | `service` | which kinds of operations get service on which keys |
//! | [`history_writer`] | its file, and the check of it while it grows |
//! | [`load`] | many clients at once |
//! | [`operation_timeout`] | how long they wait for an answer |
//! | [`observer`] | asks each node for its state during a run |
//! | [`mod@bench`] | load without a history: throughput and latency |
//! | `endpoint` | connections, with or without TLS |
//! | [`resp`] | the protocol of Redis, which the built-in node speaks |
//! | [`node_commands`] | operations as commands of the built-in node; the simulator uses them too |
//!
//! Nothing here knows which faults are active.

/// Declares one module for each name, a function `all` that lists what their functions `new` return, and a function `find`.
/// So a new system or workload takes one file and its name in one list.
///
/// `cargo fmt` does not see modules that a macro declares: format such a file with `rustfmt FILE`.
macro_rules! registry {
    ($interface:ident, $kind:literal: $($module:ident),+ $(,)?) => {
        $(mod $module;)+

        /// All of them, in the order in which they are listed.
        pub fn all() -> Vec<Box<dyn $interface>> {
            vec![$(Box::new($module::new())),+]
        }

        /// The one with this name.
        ///
        /// # Errors
        /// A message that lists all of them.
        pub fn find(name: &str) -> Result<Box<dyn $interface>, String> {
            all().into_iter().find(|known| known.name() == name).ok_or_else(|| {
                let names: Vec<String> = all().iter().map(|known| known.name().to_owned()).collect();
                format!("unknown {} `{name}` (hint: one of {})", $kind, names.join(", "))
            })
        }
    };
}

pub mod bench;
mod decimal;
mod endpoint;
mod etcd_method;
mod footprint;
pub mod history_writer;
pub mod load;
pub mod node_commands;
pub mod observer;
pub mod operation;
pub mod operation_timeout;
pub mod recorder;
pub mod resp;
mod response_limits;
pub mod service;
pub mod systems;
pub mod workload;
