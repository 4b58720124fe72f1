//! Measures the steps a second of a search through the trait, in one thread. Run it with `cargo bench`.

use std::error::Error;
use std::time::Instant;

use raft_rs_adaptor::RaftRs;
use rafture_adaptor::host::Host;
use rafture_simulator::{Search, Subject, play};

const RUNS: u64 = 3000;

fn main() -> Result<(), Box<dyn Error>> {
    let mut host = Host::new(RaftRs);
    let subject = Subject::of(&mut host)?;
    let mut search = Search::new(&subject, 1);
    let (began, used) = (Instant::now(), processor_seconds());
    // Findings are not made smaller, because the steps of that are not counted.
    for _ in 0..RUNS {
        let case = search.next_case();
        let outcome = play(&mut host, &subject, &case, false)?;
        search.add(case, &outcome);
    }
    let (seconds, clock) = match processor_seconds().zip(used).filter(|(after, before)| after > before) {
        Some((after, before)) => (after - before, "processor time"),
        None => (began.elapsed().as_secs_f64(), "real time"),
    };
    let steps = search.totals().steps;
    println!(
        "{RUNS} runs, {steps} steps in {seconds:.2} s of {clock}: {:.0} a second",
        steps as f64 / seconds
    );
    Ok(())
}

/// How long this thread has run. Other work on the machine does not count. Only Linux has this file.
fn processor_seconds() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanoseconds: f64 = text.split(' ').next()?.parse().ok()?;
    Some(nanoseconds / 1e9)
}
