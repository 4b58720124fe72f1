//! The progress of a run for its user: successful operations per second, active faults, the leader.
//!
//! On a terminal it is one line that changes. Otherwise a line is printed every few seconds, as suits a log.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use rafture_workloads::recorder::{Counts, Recorder};

/// How often the line on a terminal changes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// How often a line is printed without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) phase: Cell<&'static str>,
    pub(super) leader: RefCell<Option<String>>,
    /// Descriptions of the active faults, by their number.
    pub(super) faults: RefCell<BTreeMap<u64, String>>,
}

impl Progress {
    fn describe(&self) -> String {
        let (leader, faults) = (self.leader.borrow(), self.faults.borrow());
        let faults: Vec<&str> = faults.values().map(String::as_str).collect();
        let faults = if faults.is_empty() { "no fault".into() } else { faults.join(", ") };
        format!("{}  leader: {}  {faults}", self.phase.get(), leader.as_deref().unwrap_or("none"))
    }
}

/// Shows the progress of a run that should take `duration`. Never ends.
pub(super) async fn show(progress: &Progress, recorder: &Recorder, duration: Duration) {
    let start = Instant::now();
    let is_terminal = std::io::stderr().is_terminal();
    let bar = if is_terminal { ProgressBar::new(duration.as_secs()) } else { ProgressBar::hidden() };
    let style = ProgressStyle::with_template("{bar:24} {pos:>3}/{len} s  {msg}");
    bar.set_style(style.expect("the template is constant").progress_chars("=> "));
    let mut last_line = Instant::now();
    let mut last = (Instant::now(), recorder.counts());
    let mut rate = 0.0;
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
        let now = (Instant::now(), recorder.counts());
        if now.0 - last.0 >= Duration::from_secs(1) {
            rate = (now.1.ok - last.1.ok) as f64 / (now.0 - last.0).as_secs_f64();
            last = now;
        }
        let Counts { ok, fail, info } = now.1;
        let message = format!("{rate:>6.0} ok/s  {ok} ok {fail} fail {info} info  {}", progress.describe());
        if is_terminal {
            bar.set_position(start.elapsed().as_secs());
            bar.set_message(message);
        } else if last_line.elapsed() >= LINE_INTERVAL {
            tracing::info!("{:>4} s  {message}", start.elapsed().as_secs());
            last_line = Instant::now();
        }
    }
}
