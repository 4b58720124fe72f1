//! Delta debugging: looks for a smaller schedule that still makes a run fail, by removing faults and shortening the run.

use super::window::windows;
use super::{Anchor, Schedule};

/// The run continues for so long after the last fault.
const TAIL_MS: u64 = 1000;
/// Time before the first fault.
const LEAD_MS: u64 = 500;

/// Returns the smallest schedule found that still fails, starting with one that does. Every schedule that it keeps has failed.
///
/// `fails` runs a candidate. It returns `None` when its budget is used up, which ends the search:
///
/// ```
/// # use rafture_nemesis::schedule::{Schedule, reduce::reduce};
/// # let (schedule, fails) = (Schedule::default(), |_: &Schedule| true);
/// let mut runs_left = 100_u32;
/// let smaller = reduce(&schedule, |candidate| {
///     runs_left = runs_left.checked_sub(1)?;
///     Some(fails(candidate))
/// });
/// ```
pub fn reduce(schedule: &Schedule, mut fails: impl FnMut(&Schedule) -> Option<bool>) -> Schedule {
    let mut best = schedule.clone();
    // The same candidate can come up more than once.
    let mut passed: Vec<Schedule> = Vec::new();
    let mut test = |candidate: Schedule, best: &mut Schedule| {
        if passed.contains(&candidate) {
            return Some(false);
        }
        let has_failed = fails(&candidate)?;
        if has_failed {
            *best = candidate;
        } else {
            passed.push(candidate);
        }
        Some(has_failed)
    };
    // If the run was already as short as its faults allow, keep it so.
    let is_short = cut_short(schedule) == *schedule;
    let mut piece = best.faults.len().div_ceil(2).max(1);
    loop {
        let (mut start, mut helped) = (0, false);
        while start < best.faults.len() {
            let removed = start as u64..(start + piece) as u64;
            let candidate = best.without(|planned| removed.contains(&planned.id));
            match test(if is_short { cut_short(&candidate) } else { candidate }, &mut best) {
                None => return best,
                Some(true) => helped = true,
                Some(false) => start += piece,
            }
        }
        if piece == 1 && !helped {
            break;
        }
        piece = (piece / 2).max(1);
    }
    for shorten in [start_early, cut_short] {
        let candidate = shorten(&best);
        if candidate != best && test(candidate, &mut best).is_none() {
            break;
        }
    }
    best
}

/// The schedule with its end soon after the last fault, unless it already ends earlier.
pub fn cut_short(schedule: &Schedule) -> Schedule {
    let windows = windows(&schedule.faults);
    let last = schedule.faults.iter().zip(&windows).max_by_key(|(_, window)| window.ends_ms.1);
    let ends_ms = last.map_or(0, |(_, window)| window.ends_ms.1);
    // If the time of the last fault depends on an event, so does the end of the run.
    let waits = last.map(|(planned, _)| planned).filter(|last| last.after.is_some() || last.when.is_some());
    let end = match waits {
        Some(last) => Anchor { at_ms: TAIL_MS, after: Some(last.id) },
        None => Anchor { at_ms: ends_ms + TAIL_MS, after: None },
    };
    let is_earlier = |known: &Anchor| known.after.is_none() && known.at_ms <= ends_ms + TAIL_MS;
    Schedule { end: Some(schedule.end.filter(is_earlier).unwrap_or(end)), ..schedule.clone() }
}

/// The schedule with all times moved so that the first fault comes soon.
fn start_early(schedule: &Schedule) -> Schedule {
    let mut early = schedule.clone();
    let fixed = schedule.faults.iter().filter(|planned| planned.after.is_none());
    let by_ms = fixed.map(|planned| planned.at_ms).min().unwrap_or(0).saturating_sub(LEAD_MS);
    for planned in &mut early.faults {
        if planned.after.is_none() {
            planned.at_ms -= by_ms;
        }
        planned.until_ms = planned.until_ms.map(|until_ms| until_ms.saturating_sub(by_ms));
    }
    if let Some(end) = early.end.as_mut().filter(|end| end.after.is_none()) {
        end.at_ms = end.at_ms.saturating_sub(by_ms);
    }
    early
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn schedule() -> Schedule {
        let specs = crate::fault::parse("kill,pause,partition").expect("faults");
        let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(30));
        let chosen = Schedule::random(3, &specs, interval, limit, 5).expect("a schedule");
        Schedule { end: Some(Anchor { at_ms: 30_000, after: None }), ..chosen }
    }

    fn count(schedule: &Schedule, kind: &str) -> usize {
        schedule.faults.iter().filter(|planned| planned.fault.kind.name == kind).count()
    }

    #[test]
    fn only_the_faults_that_are_needed_are_left() {
        let (whole, mut runs) = (schedule(), 0);
        // This failure needs two kills and the last partition.
        let last = whole.faults.iter().rev().find(|planned| planned.fault.kind.name == "partition");
        let seed = last.expect("a partition").seed;
        let small = reduce(&whole, |candidate| {
            runs += 1;
            let has_last = candidate.faults.iter().any(|planned| planned.seed == seed);
            Some(has_last && count(candidate, "kill") >= 2)
        });
        assert_eq!((small.faults.len(), count(&small, "kill")), (3, 2), "{small:?}");
        assert!(runs < 50, "{runs} runs for {} faults", whole.faults.len());
        assert_eq!(small.faults[0].at_ms, LEAD_MS);
        let ends_ms = windows(&small.faults).iter().map(|window| window.ends_ms.1).max().expect("faults");
        assert!(small.end.is_some_and(|end| (ends_ms..=ends_ms + TAIL_MS).contains(&end.at_ms)), "{small:?}");
    }

    #[test]
    fn a_run_that_always_fails_is_left_with_no_faults() {
        let small = reduce(&schedule(), |_| Some(true));
        assert_eq!((small.faults.len(), small.end), (0, Some(Anchor { at_ms: TAIL_MS, after: None })));
    }

    #[test]
    fn no_schedule_is_tried_twice() {
        let mut tried: Vec<Schedule> = Vec::new();
        let whole = cut_short(&schedule());
        let small = reduce(&whole, |candidate| {
            assert!(!tried.contains(candidate), "{candidate:?}");
            tried.push(candidate.clone());
            Some(count(candidate, "kill") > 0)
        });
        assert_eq!(small.faults.len(), 1);
    }

    #[test]
    fn without_budget_the_best_schedule_so_far_is_returned() {
        let (whole, mut runs) = (schedule(), 0);
        let small = reduce(&whole, |_| {
            runs += 1;
            (runs <= 1).then_some(true)
        });
        assert!(runs == 2 && small.faults.len() < whole.faults.len() && !small.faults.is_empty());
        assert_eq!(reduce(&whole, |_| Some(false)).faults, whole.faults, "only schedules that fail are kept");
    }

    #[test]
    fn the_end_follows_a_fault_that_waits_for_an_event() {
        let text = r#"
            [[phase]]
            lasts = "4s"
            [[phase]]
            sequence = [{ fault = "kill@there", when = "leader-elected", for = "1s" }]
            [[phase]]
            lasts = "30s"
        "#;
        let settings = crate::schedule::file::Settings::new(5, 1, Duration::from_secs(1));
        let script = crate::schedule::file::read(text, settings).expect("a schedule");
        let short = cut_short(&start_early(&script.schedule));
        assert_eq!(short.faults[0].at_ms, LEAD_MS);
        assert_eq!(short.end, Some(Anchor { at_ms: TAIL_MS, after: Some(0) }));
    }
}
