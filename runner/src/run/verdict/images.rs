//! The checker `crash-images`, and what is different in the verdict of a fork.

use rafture_checker::summary::{CheckResult, ReasonKind};
use rafture_reports::results::StoredChecks;
use rafture_reports::results::violations::{Kind, Violation};

use super::{CRASHES, Check, Checks, FAULTS, LOAD};
use crate::run::images::{Start, Tested};
use crate::run::process;

pub const IMAGES: &str = "crash-images";

/// Adds the checker to those of a run.
pub(in crate::run) fn add(Tested { figures, found, trouble }: Tested, checks: &mut StoredChecks) {
    let tests = figures.quick_tests + figures.forks + found.len() as u64;
    let failed = figures.failed.iter().map(|image| {
        let replay = image.replay.as_ref().map(|command| format!(" (repeat: {command})"));
        format!("{}{}", image.sentence(), replay.unwrap_or_default())
    });
    let why_not = figures.obstacle.clone().or(trouble).unwrap_or_else(|| match figures.taken {
        0 => "no node has changed its data folder while the faults allowed an image".into(),
        _ => "no test had a result in time (hint: a longer time after `--crash-images`)".into(),
    });
    let why_not = format!("no crash image was tried: {why_not}");
    let mut check = match figures.obstacle.is_some() && found.is_empty() || tests == 0 {
        // Nobody has asked for the images of a run that a night has drawn, and all else that it has tested still counts.
        true if process::is_drawn() => {
            checks.entry(CRASHES.into()).and_modify(|check| {
                check.remarks.push(why_not);
                check.figures.images = Some(figures);
            });
            return;
        }
        true => Check::inconclusive(ReasonKind::TooLittle, why_not),
        false => Check::passed(tests, figures.summary()).unless(found).remarking(failed),
    };
    check.figures.images = Some(figures);
    checks.insert(IMAGES.into(), check.stored());
}

/// Leaves out what the run before the crash has judged: its faults, its load, and its time limits. Only that run has measured its machine.
pub(super) fn only_after(start: &Start, checks: &mut Checks) {
    checks.retain(|name, _| ![FAULTS, LOAD].contains(&&**name));
    let is_earlier =
        |one: &Violation| one.kind == Kind::Liveness && one.time_ns.is_some_and(|ns| ns <= start.time_ns);
    for Check { result, .. } in checks.values_mut() {
        let later = result.violations().iter().filter(|one| !is_earlier(one)).cloned().collect();
        *result = CheckResult::new(later, result.reason().cloned());
    }
}
