//! The checker `operations`: whether each kind of operation has succeeded often enough to be tested.

use rafture_checker::statistics::{self, Counts};
use rafture_checker::summary::{Reason, ReasonKind};
use rafture_reports::measure::operation_counts;
use rafture_workloads::operation::{Completion, DECLINED, Unexpected};

use super::{Check, Evidence, load, rounded};
use crate::run::plan::Item;

pub(super) fn judge(evidence: &Evidence) -> Check {
    let mut counts = operation_counts(&evidence.record.history);
    // To refuse a lock that another client holds is right, however often that happens.
    if let (Some(acquires), Completion::Fail(held)) = (counts.get_mut("acquire"), Unexpected.into()) {
        acquires.invoked =
            acquires.invoked.saturating_sub(evidence.record.history.error_count("acquire", &held));
    }
    let kinds = Vec::from_iter(evidence.workloads.iter().flat_map(|one| one.operations()));
    for &f in &kinds {
        let own = counts.entry(f.into()).or_default();
        let declined = evidence.record.history.labelled_errors(f, DECLINED).map_or(0, |errors| errors.count);
        own.invoked = own.invoked.saturating_sub(declined).max(own.ok);
    }
    let mut check = Check::passed(counts.values().map(|counts| counts.ok).sum(), load::seen(evidence));
    kinds.iter().for_each(|&f| check.tested(Item::Operation(f.into()), counts[f].ok, None));
    let untested = statistics::untested(&counts, &kinds);
    for &(f, Counts { ok, invoked, .. }) in &untested {
        let reason = evidence.record.history.usual_error(f).map(|error| format!(" (usual reason: {error})"));
        let reason = reason.unwrap_or_default();
        let sentence = match ok {
            0 => format!("no `{f}` operation succeeded{reason}"),
            _ => format!("only {ok} of {invoked} `{f}` operations succeeded{reason}"),
        };
        check.tested(Item::Operation(f.into()), 0, Some(sentence));
    }
    // A kind that never works is the better reason.
    let late = evidence.record.waited_in_vain.filter(|_| untested.is_empty()).map(|waited| {
        let hint =
            "hint: a step in `start.after-cluster` can wait for the cluster, or a higher `start.timeout`";
        let seconds = waited.as_secs_f64();
        let reason =
            format!("no write succeeded in the first {seconds:.0} s, so the schedule did not begin ({hint})");
        Reason::new(ReasonKind::TooLittle, reason)
    });
    check.figures.work = Some(rounded(load::work(evidence)));
    check.figures.began_ms = Some(evidence.began_ns() / 1_000_000);
    check.hindered(late)
}
