//! The `rafture` command as its users run it. All tests are one program, so that they are built and run quickly.

mod adaptors;
mod architecture;
mod bad_input;
mod bench_and_sim;
mod brokers;
mod campaign;
mod check;
mod ci;
mod client_kits;
mod clusters;
#[path = "../command/mod.rs"]
mod command;
mod compare;
mod coverage;
mod descriptions;
mod documents;
mod etcd;
mod exact;
mod explanations;
mod fault_cases;
mod faults;
mod go;
mod hosts;
mod images;
mod installation;
mod libraries;
mod links;
mod maelstrom;
mod misbehaviour;
mod night_cases;
mod nights;
mod node;
mod observer;
mod open_questions;
mod outcomes;
mod own_model;
mod own_system;
mod own_workloads;
mod packages;
mod programs;
mod protocols;
mod recovery_times;
mod releases;
mod reproducers;
mod runs;
mod samplers;
mod schedules;
mod shipped_clusters;
mod situations;
mod slurm;
mod store;
mod systems;
mod traces;
mod tune;
mod tune_own;
mod tutorial;
mod verdicts;
#[path = "../../reports/tests/suite/webdriver.rs"]
#[allow(dead_code, reason = "the tests of the reports use the rest")]
mod webdriver;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rafture");
const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
