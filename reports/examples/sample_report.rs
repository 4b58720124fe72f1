//! Writes the reports of an artificial run, to look at them and to measure their cost.
//!
//! `cargo run --release -p rafture-reports --example sample_report -- FOLDER [VERDICT [OPERATIONS]]`
//!
//! The verdict is `valid` (the default) or `invalid`. The program fails if the reports take more than 5 s or if
//! `report.html` has more than 2 MB, even for a million operations. No figure is a measurement of a real system.

#[expect(dead_code, reason = "the unit tests use the other parts")]
#[path = "../src/sample.rs"]
mod sample;

use std::error::Error;
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::history::{Event, EventKind, History};
// `sample` finds the four modules under these names.
use rafture_reports::{RunView, Store, fault, measure, migrate, results, write_reports, write_results};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const USAGE: &str = "usage: sample_report FOLDER [valid|invalid [OPERATIONS]]";
const RUN_NS: u64 = 30_000_000_000;
const CLIENTS: u64 = 10;
const PAGE_BYTES_MAX: u64 = 2_000_000;
const DURATION_MAX: Duration = Duration::from_secs(5);

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let folder = arguments.first().ok_or(USAGE)?;
    let mut results = match arguments.get(1).map(String::as_str) {
        None | Some("valid") => sample::results(),
        Some("invalid") => sample::invalid_results(),
        Some(_) => return Err(USAGE.into()),
    };
    let events = operations(arguments.get(2).map_or(Ok(20_000), |count| count.parse())?);
    let checked = History::of(&events)?;
    let (faults, leaders) = (&sample::faults(), &sample::leaders());
    let run = Store::open(folder)?.create_run("sample", results.seed, SystemTime::now())?;

    let start = Instant::now();
    let history = &measure::RunHistory::of(&events);
    let measures = measure::measure(history, faults, leaders);
    results.operations = measures.operations;
    results.latency = measures.latency;
    results.throughput = measures.throughput;
    write_results(&run, &results)?;
    write_reports(&run, &RunView { results: &results, history, checked: Some(&checked), faults, leaders })?;
    let duration = start.elapsed();

    let bytes = std::fs::metadata(run.path().join("report.html"))?.len();
    println!("wrote {} in {duration:?}, report.html has {bytes} bytes", run.path().display());
    match bytes <= PAGE_BYTES_MAX && duration <= DURATION_MAX {
        true => Ok(()),
        false => Err(format!("the limits are {PAGE_BYTES_MAX} bytes and {DURATION_MAX:?}").into()),
    }
}

/// Kinds, outcomes and latencies are random, because a page merges operations that look the same and would be too small.
fn operations(count: u64) -> Vec<Event> {
    let mut random = ChaCha8Rng::seed_from_u64(7);
    let mut events = Vec::new();
    for number in 0..count {
        let pace_ns = RUN_NS / count;
        let invoked_ns = number * pace_ns;
        // The clients take turns, so each operation must end before the next one of its client.
        let completed_ns = invoked_ns + random.random_range(1..CLIENTS * pace_ns);
        let f = ["read", "write", "cas"][random.random_range(0..3)];
        let outcome = if random.random_bool(0.1) { EventKind::Fail } else { EventKind::Ok };
        let node = Some(format!("n{}", random.random_range(1..=5)).into());
        events.push(sample::event(invoked_ns, number % CLIENTS, EventKind::Invoke, f));
        events.push(Event { node, ..sample::event(completed_ns, number % CLIENTS, outcome, f) });
    }
    events.sort_by_key(|event| event.time);
    events
}
