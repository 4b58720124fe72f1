//! Runs the nodes of a cluster, and injects faults into it.
//!
//! In reading order. A module imports only from its own row and the rows below, and never in a circle.
//!
//! | module | what it has |
//! |---|---|
//! | [`injector`] | carries out a schedule: choose, record, apply, prove, undo, heal |
//! | `action` | does to a cluster what a fault says |
//! | `preflight`, [`doctor`] | what a schedule needs; what this machine allows |
//! | [`schedule`], [`trigger`] | which fault is injected when; events that a planned fault waits for |
//! | [`cluster`] | the nodes: start, kill, pause |
//! | [`ledger`], [`clean`] | the record of all faults, `faults.jsonl`; the cleanup after a killed controller |
//! | [`fault`] | all faults as data, one file for each family; start here to add one |
//! | [`process`], [`quota`], [`machine`] | the processes of a node, their processor time, and what else may end them |
//! | [`hosts`], [`disk`], [`clocks`] | a network, a file system and clocks that can be wrong |
//! | `family`, `logs`, `short_path` | which processes belong to a node; what its logs say about a crash; a short name for its folder |
//! | [`fixed_path`] | one path for the folders of a cluster and of its forks |
//! | `counters` | when a collector of line coverage may save the counters of a node |
//! | [`admin`] | what faults ask the system under test |
//! | `topology`, `node_spec`, `controller`, [`error`] | what all of them name: nodes, links, programs, the controller, errors |
//! | [`clock`], [`duration`], [`toml_file`] | the time axis of a run; durations as text; TOML with positions in errors |

mod action;
pub mod admin;
pub mod clean;
pub mod clock;
pub mod clocks;
pub mod cluster;
mod controller;
pub mod core_dumps;
pub mod counters;
pub mod disk;
pub mod doctor;
pub mod duration;
pub mod error;
mod family;
pub mod fault;
pub mod fixed_path;
pub mod hosts;
pub mod injector;
pub mod ledger;
pub mod logs;
pub mod machine;
mod node_spec;
mod preflight;
pub mod process;
pub mod quota;
pub mod schedule;
pub mod short_path;
pub mod toml_file;
mod topology;
pub mod trigger;

pub use fault::grudge;
