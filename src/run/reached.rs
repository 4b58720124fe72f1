//! The crash points and situations that a run has reached, in its results.

use rafture_nemesis::disk::CrashPoint;
use rafture_nemesis::injector::Visit;
use rafture_reports::counted;
use rafture_reports::results::{CRASH_POINTS, SITUATIONS};

use super::verdict::Check;

/// Adds the list to the result of the checker `faults`, with a sentence for the summary.
pub(super) fn add_crash_points(points: &[CrashPoint], faults: &mut Check) {
    let hits = || points.iter().map(|point| point.hit_before + point.hit_after);
    let remark = format!(
        "{} of {} were hit, with {} in all",
        hits().filter(|&hits| hits > 0).count(),
        counted(points.len() as u64, "crash point"),
        counted(hits().sum(), "kill")
    );
    faults.set(CRASH_POINTS, points);
    faults.remarks.push(remark);
}

/// The same for the attempts to reach a situation.
pub(super) fn add_situations(visits: &[Visit], faults: &mut Check) {
    let Some(last) = visits.last() else { return };
    let remark = format!(
        "the run reached its situation in {} of {}; the last one was `{}`, from {:.1} s on",
        visits.iter().filter(|visit| visit.proved.unwrap_or(visit.reached)).count(),
        counted(visits.len() as u64, "attempt"),
        last.name,
        last.time_ns as f64 / 1e9
    );
    faults.set(SITUATIONS, visits);
    faults.remarks.push(remark);
}
