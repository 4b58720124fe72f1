//! All trials as CSV and as JSON lines. There may be a million of them, so times are written as integers in microseconds with a decimal point,
//! which is much faster than formatting floats.

use std::io::{self, Write};

use super::{Source, Timing, Trial};

/// The first line of a CSV file. All times are in milliseconds, those of the trial since the failure. A time is empty if the event did not
/// happen before the trial was stopped.
pub(super) const HEADER: &str = "setting,heartbeat_ms,timeout_low_ms,timeout_high_ms,source,failure,number,\
    detected_ms,new_leader_heard_ms,write_succeeded_ms,elections,split_votes\n";

/// Writes the trials of one source as CSV. [`Trial::setting`] is an index in `timings`.
pub fn csv(out: &mut impl Write, timings: &[Timing], trials: &[Trial], source: Source) -> io::Result<()> {
    out.write_all(HEADER.as_bytes())?;
    let columns = |&Timing { heartbeat_ms, election_timeout_ms: [low_ms, high_ms] }| {
        format!("{heartbeat_ms:.3},{low_ms:.3},{high_ms:.3}")
    };
    let timings: Vec<String> = timings.iter().map(columns).collect();
    for trial in trials.iter().filter(|trial| trial.source == source) {
        row(out, trial, &timings[trial.setting])?;
    }
    Ok(())
}

fn row(out: &mut impl Write, trial: &Trial, timing: &str) -> io::Result<()> {
    let (source, failure) = (trial.source.name(), trial.failure.name());
    write!(out, "{},{timing},{source},{failure},{}", trial.setting, trial.number)?;
    for ms in [trial.detected_ms, trial.heartbeat_ms, trial.write_ms] {
        out.write_all(b",")?;
        if let Some(ms) = ms {
            milliseconds(out, ms)?;
        }
    }
    writeln!(out, ",{},{}", trial.elections, trial.split_votes)
}

/// Writes a time with three decimals.
fn milliseconds(out: &mut impl Write, ms: f64) -> io::Result<()> {
    let us = (ms * 1e3).round();
    if !(0.0..1e15).contains(&us) {
        return write!(out, "{ms:.3}");
    }
    let us = us as u64;
    write!(out, "{}.{:03}", us / 1_000, us % 1_000)
}

pub(super) fn json_lines(out: &mut impl Write, trials: &[Trial], source: Source) -> io::Result<()> {
    for trial in trials.iter().filter(|trial| trial.source == source) {
        writeln!(out, "{}", serde_json::json!(trial))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::sample;
    use super::*;

    #[test]
    fn a_time_that_was_not_observed_is_empty() {
        let tuning = sample::tuning(1);
        let seen = Trial { setting: 0, ..sample::trials(&tuning, Source::Real)[0] };
        let trial =
            Trial { detected_ms: Some(0.000_4), heartbeat_ms: Some(153.062_7), write_ms: None, ..seen };
        let mut text = Vec::new();
        csv(&mut text, &[tuning.settings[0].timing], &[trial], Source::Real).expect("written");
        let text = String::from_utf8(text).expect("text");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 2, "{text}");
        assert_eq!(lines[1], "0,50.000,150.000,300.000,real,kill,0,0.000,153.063,,1,0");
        let columns = |line: &str| line.split(',').count();
        assert!(lines.iter().all(|line| columns(line) == columns(HEADER)), "{text}");
    }

    #[test]
    fn lines_of_json_are_the_trials_again() {
        let tuning = sample::tuning(1);
        let trials = sample::trials(&tuning, Source::Real);
        let mut text = Vec::new();
        json_lines(&mut text, &trials, Source::Real).expect("written");
        let lines = text.split(|&byte| byte == b'\n').filter(|line| !line.is_empty());
        let read: Vec<Trial> = lines.map(|line| serde_json::from_slice(line).expect("a trial")).collect();
        assert_eq!(read, trials);
    }
}
