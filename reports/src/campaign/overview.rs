//! What a reader of a night wants to know first: what has failed, what could not be tested, and what to do now.

use rafture_checker::verdict::Verdict;

use super::failures::Status;
use super::{Night, Untested, brief};
use crate::wording::{capitalized, counted};

pub(super) const UNTESTED: &str = "What could not be tested";
pub(super) const CONSEQUENCES: &str = "These came only with it, and may follow from it:";
pub(super) const LINES: &str = "Known failures";
pub(super) const ADVICE: &str = "What to do now";
/// The most causes of inconclusive runs that the overview names.
const CAUSES_MAX: usize = 2;

impl Night {
    /// What the verdict means, for a reader who sees it for the first time.
    pub(super) fn headline(&self) -> &'static str {
        match self.verdict {
            Verdict::Invalid => "the system has failed",
            Verdict::Valid if self.failures.is_empty() => "no run has found a violation",
            Verdict::Valid => "all failures are known and accepted",
            Verdict::Harness => "the test did not work, so a failure may be hidden",
            Verdict::Unknown => "the night or a checker was stopped before its end",
            Verdict::Vacuous => "this night proves nothing",
        }
    }

    /// What the night could not test. If a broken set-up has spoiled most runs, the lesser points follow from that,
    /// and their advice would mislead.
    fn open_gaps(&self) -> impl Iterator<Item = &Untested> {
        let is_cause = |one: &Untested| one.verdict == Verdict::Harness;
        let valid = self.entries.iter().filter(|run| run.verdict == Verdict::Valid).count();
        let is_broken = self.verdict == Verdict::Harness
            && 2 * valid < self.entries.len()
            && self.untested.iter().any(is_cause);
        self.untested.iter().filter(move |one| !is_broken || is_cause(one))
    }

    /// One sentence for each thing that the night could not test. With `shows_groups`, the reader has just seen each group of runs.
    pub(super) fn about_untested(&self, shows_groups: bool) -> Vec<String> {
        let missed = self.canaries.iter().filter(|canary| !canary.is_found).map(super::text::canary_sentence);
        let mut all = Vec::from_iter(missed.chain(self.open_gaps().map(|one| one.sentence.clone())));
        all.extend(self.setup.is_unfinished.then(|| "The night has not made all of its runs.".into()));
        let mut groups = self.groups();
        // Several points can rest on one group of runs. Only the first place has its reason.
        groups.retain(|group| {
            let (reason, mut is_said) = (brief(group.sentence), shows_groups);
            for point in all.iter_mut().filter(|_| !group.is_failure) {
                if let Some(rest) = point.strip_suffix(&reason).filter(|rest| !rest.is_empty()) {
                    let length = if is_said { rest.trim_end().len() } else { point.len() };
                    point.truncate(length);
                    is_said = true;
                }
            }
            !group.is_failure && !is_said
        });
        all.extend(groups.iter().take(CAUSES_MAX).map(|group| {
            let runs = counted(group.entries.len() as u64, "run");
            let example = if group.entries.len() > 1 { " The first:" } else { "" };
            format!("{runs} proved nothing.{example} {}", brief(group.sentence))
        }));
        let others: u64 = groups.iter().skip(CAUSES_MAX).map(|group| group.entries.len() as u64).sum();
        all.extend(
            (others > 0)
                .then(|| format!("{} proved nothing for other reasons.", counted(others, "more run"))),
        );
        all
    }

    /// One sentence for each thing that has changed about the lines of the known failures.
    pub(super) fn about_lines(&self) -> Vec<String> {
        let open = self.failures.iter().filter(|failure| failure.status != Status::Accepted);
        let corrections = open.filter_map(|failure| failure.warning.as_deref().map(capitalized));
        let heads = Vec::from_iter(self.unmatched.iter().map(|line| format!("`{}`", line.head())));
        let unmatched = (!heads.is_empty()).then(|| {
            format!(
                "{} of the known failures matched nothing: {}.",
                counted(heads.len() as u64, "line"),
                heads.join(", ")
            )
        });
        corrections.chain(unmatched).collect()
    }

    /// How the night was made.
    pub(super) fn notes(&self) -> Vec<String> {
        let canaries =
            self.canaries.iter().filter(|canary| canary.is_found).map(super::text::canary_sentence);
        let coverage = self.setup.is_exploring.then(|| self.coverage.sentence());
        canaries.chain(self.setup.notes.clone()).chain(coverage).collect()
    }

    /// What the user should do, the most urgent first. Each sentence comes with a command, which may be empty.
    pub(super) fn advice(&self) -> Vec<(&str, &str)> {
        let has_failed =
            self.groups().iter().any(|group| group.is_failure && group.status != Some(Status::Accepted));
        let (mut all, verdict) = (Vec::new(), self.verdict);
        if has_failed {
            all.push(
                "Open the report of each failure, and repeat it. Then fix it, or accept it with a reason.",
            );
        }
        if self.canaries.iter().any(|canary| !canary.is_found) {
            all.push("Repeat the canary's run. Check that the server keeps its data in `{folder}`, and that the clients read it.");
        }
        if self.setup.is_unfinished {
            all.push("If the night no longer runs, the same command continues it. In CI, keep `--time-budget` below the limit of the job.");
        } else if !matches!(verdict, Verdict::Valid | Verdict::Invalid)
            && self.untested.iter().all(|one| one.verdict != verdict)
        {
            all.push(match self.groups().iter().all(|group| group.is_failure) {
                true => "If the night was too short for its runs, give it a longer `--time-budget`.",
                false if verdict == Verdict::Harness => "Repeat the first run that proved nothing, and read its logs. For a description, `rafture doctor` shows which part does not work.",
                false => "Read the reports of the runs that proved nothing. The first of each cause has kept its logs.",
            });
        }
        let of_untested =
            self.open_gaps().filter(|one| !one.advice.is_empty()).map(|one| (&*one.advice, &*one.command));
        all.into_iter().map(|advice| (advice, "")).chain(of_untested).collect()
    }
}
