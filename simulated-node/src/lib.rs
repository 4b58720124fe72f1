//! The built-in node in one thread, on virtual time.
//!
//! The nodes run the same core, state machine and storage as real ones. Only their surroundings are simulated. All random
//! numbers come from one seed, so a run can be repeated to the byte. `xtask/world` puts the same nodes into a world of their own.
//!
//! In reading order:
//!
//! | module | what it is |
//! |---|---|
//! | [`adaptor`] | the node in the simulator for any library |
//! | [`node`], [`disk`], [`clock`] | one node, its files and its clocks |
//! | [`messages`] | what a node receives |
//! | [`elections`] | a smaller world for hundreds of thousands of elections, for `rafture tune`. `libraries` in it has the elections of etcd, Consul and Nomad |

pub mod adaptor;
pub mod clock;
pub mod disk;
pub mod elections;
pub mod messages;
pub mod node;
