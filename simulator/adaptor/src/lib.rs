//! The interface between a consensus library and the simulator of rafture.
//!
//! Implement [`Adaptor`]. Then there are two ways to run it:
//!
//! - `rafture_adaptor::serve(MyAdaptor)` in `main` makes a program for `rafture sim --adaptor PROGRAM`.
//! - `rafture_simulator::test(MyAdaptor, 1000)` searches in a test of your own project.
//!
//! The simulator owns time, randomness, the network and the disks. The state machine is always the same: a list to which each command,
//! a number, is appended.
//!
//! | module | content |
//! |---|---|
//! | `description` | what an adaptor says about its library |
//! | `input` | what happens to a node |
//! | `step`, `status` | what a node does then, and its state |
//! | [`host`] | the same interface without types, for the simulator |
//! | [`protocol`], `serve` | the same interface as lines of JSON |

#![warn(missing_docs)]

mod description;
pub mod host;
mod input;
mod panics;
pub mod protocol;
mod serve;
mod status;
mod step;

use std::fmt::Debug;

pub use description::{Description, Exception, Network};
pub use input::{Change, Crash, Input, Start};
pub use panics::catch;
pub use serde_json::Value;
pub use serve::serve;
pub use status::{Progress, Role, Status};
pub use step::{Answer, Step};

/// The name and the text of each file in `src`. `rafture init` writes them into a new adaptor, which then needs no checkout of rafture.
pub const SOURCES: &[(&str, &str)] = &[
    ("description.rs", include_str!("description.rs")),
    ("host.rs", include_str!("host.rs")),
    ("input.rs", include_str!("input.rs")),
    ("lib.rs", include_str!("lib.rs")),
    ("panics.rs", include_str!("panics.rs")),
    ("protocol.rs", include_str!("protocol.rs")),
    ("serve.rs", include_str!("serve.rs")),
    ("status.rs", include_str!("status.rs")),
    ("step.rs", include_str!("step.rs")),
];

/// The number of a node, from 1 to 9.
pub type NodeId = u64;

/// A time or a duration in microseconds.
pub type Micros = u64;

/// An error that the library must never return to a correct caller. It is a finding, as a panic is.
pub type Failure = Box<dyn std::error::Error>;

/// Runs the nodes of one library. It must use no clock, thread, socket or random source of its own.
pub trait Adaptor: Sized {
    /// All that a running node has in memory. A crash drops it.
    type Node;
    /// What nodes send to each other. Reports show its `Debug` text.
    type Message: Clone + Debug + 'static;
    /// What a node writes to its disk.
    type Write: Clone + 'static;

    /// What the library needs, can do and promises.
    fn describe(&self) -> Description;

    /// A new run begins. Only an adaptor that keeps something outside of its nodes needs this.
    fn reset(&mut self) {}

    /// Starts a node. `saved` are its writes that have reached the disk, in order.
    ///
    /// # Errors
    /// If the library does not start.
    fn start(
        &mut self,
        start: &Start,
        saved: Vec<Self::Write>,
        step: &mut Step<'_, Self>,
    ) -> Result<Self::Node, Failure>;

    /// Gives one input to a node, and reports to `step` what the node does.
    ///
    /// # Errors
    /// If a call of the library fails that must not fail. A refused request is an [`Answer`], not an error.
    fn step(
        &mut self,
        node: &mut Self::Node,
        input: Input<Self::Message>,
        step: &mut Step<'_, Self>,
    ) -> Result<(), Failure>;

    /// A node crashes. Only an adaptor that keeps files of its own needs this.
    fn crash(&mut self, _node: Self::Node, _crash: Crash) {}

    /// The kind of a message, such as `append`, and its term. Faults aim at kinds, and signatures name them.
    fn label(_message: &Self::Message) -> (&'static str, Option<u64>) {
        ("message", None)
    }
}
