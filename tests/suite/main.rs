//! The `rafture` command as its users run it. All tests are one program, so that they are built and run quickly.

mod adaptors;
mod bad_input;
mod bench_and_sim;
mod campaign;
mod check;
#[path = "../command/mod.rs"]
mod command;
mod descriptions;
mod documents;
mod exact;
mod fault_cases;
mod faults;
mod hosts;
mod maelstrom;
mod node;
mod observer;
mod old_names;
mod open_questions;
mod outcomes;
mod own_model;
mod own_system;
mod packages;
mod record;
mod recovery_times;
mod releases;
mod runs;
mod samplers;
mod schedules;
mod slurm;
mod store;
mod systems;
mod traces;
mod tune;
mod tune_own;
mod tutorial;
mod verdicts;
