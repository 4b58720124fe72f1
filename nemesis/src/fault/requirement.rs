//! What faults need, as data. The module `preflight` checks it.

use crate::admin::AdminCommand;
use crate::hosts::Hosts;

/// Something that a fault needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// Our file system (FUSE) under the data folder of each node.
    Fuse,
    /// A network namespace for each node.
    Namespaces,
    /// Permission to cut links between nodes.
    Filter,
    /// Permission to trace processes and change their memory.
    Ptrace,
    /// Another build of the system under test.
    OtherProgram,
    /// A cluster that executes all of these commands.
    Commands(&'static [AdminCommand]),
}

/// What is available, as far as it is known at one of two times.
pub enum Available<'a> {
    /// When the plan is made, perhaps on another machine.
    Plan {
        /// The name of the system under test.
        system: &'a str,
        /// Whether its clusters execute a command.
        executes: &'a dyn Fn(AdminCommand) -> bool,
        /// Whether `--upgrade-to` names a program.
        has_other_program: bool,
    },
    /// When the run starts, on the machine that it uses.
    Machine(&'a Hosts),
}
