//! The progress of a phase that takes minutes. On a terminal it is a bar. Otherwise there is a line at the start and then one now and then, as
//! suits a log.

use std::io::IsTerminal;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

/// How often the elapsed time on a terminal changes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// How often a line is printed without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Disappears from the terminal when it is dropped.
pub struct Progress {
    phase: &'static str,
    began: Instant,
    /// `None` without a terminal.
    bar: Option<ProgressBar>,
    last_line: Mutex<Option<Instant>>,
}

impl Progress {
    /// Shows that a phase with this name has begun.
    pub fn start(phase: &'static str) -> Progress {
        let bar = std::io::stderr().is_terminal().then(|| bar(phase));
        let progress = Progress { phase, began: Instant::now(), bar, last_line: Mutex::new(None) };
        progress.show(0, 1);
        progress
    }

    /// Shows that `done` of `total` steps are finished.
    pub fn show(&self, done: u64, total: u64) {
        match &self.bar {
            Some(bar) => {
                bar.set_length(total);
                bar.set_position(done);
            }
            None => {
                let line = self.line(100 * done / total.max(1), Instant::now());
                line.into_iter().for_each(|line| tracing::info!("{line}"));
            }
        }
    }

    /// The next line of a log; `None` if the last one is recent.
    fn line(&self, percent: u64, now: Instant) -> Option<String> {
        let mut last = self.last_line.lock().expect("no thread panics while it holds the lock");
        if last.is_some_and(|last| now < last + LINE_INTERVAL) {
            return None;
        }
        *last = Some(now);
        Some(format!("{}: {percent} % after {} s", self.phase, (now - self.began).as_secs()))
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
    }
}

fn bar(phase: &str) -> ProgressBar {
    let template = format!("{phase}: {{bar:30}} {{percent:>3}} %, {{elapsed}} elapsed, {{eta}} left");
    let style = ProgressStyle::with_template(&template).expect("the template is valid");
    let bar = ProgressBar::new(1).with_style(style.progress_chars("=> "));
    // The time goes on even if a step takes long.
    bar.enable_steady_tick(REFRESH_INTERVAL);
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_gets_a_line_at_the_start_and_then_one_now_and_then() {
        let began = Instant::now();
        let progress = Progress { phase: "simulation", began, bar: None, last_line: Mutex::new(None) };
        let line = |percent: u64, seconds: u64| progress.line(percent, began + Duration::from_secs(seconds));
        assert_eq!(line(0, 0).as_deref(), Some("simulation: 0 % after 0 s"));
        assert_eq!((line(3, 1), line(20, 9)), (None, None));
        assert_eq!(line(25, 12).as_deref(), Some("simulation: 25 % after 12 s"));
        assert_eq!(line(40, 21), None);
        assert_eq!(line(50, 22).as_deref(), Some("simulation: 50 % after 22 s"));
    }
}
