//! Which case comes next, and what has been found.
//!
//! A shallow bug would end most runs and hide the deep ones. So runs go on after a known violation that has harmed no client yet. For
//! each other known violation, many runs lack something that all its cases have.
//!
//! A stuck cluster costs many times as much as a healthy one. If such runs take much of the time, further runs are hasty: they wait for only a
//! part of each limit. A hasty run proves nothing, so it is made again in full if it may show something new.
//!
//! Each case is new. Coverage-guided mutation of earlier cases found no more bugs here.
//!
//! A warning ends no run of a search. It is kept apart from a violation with the same signature, so it cannot hide that violation.

use std::collections::{BTreeMap, BTreeSet};

use rafture_adaptor::Value;

use crate::case::Case;
use crate::excerpt::is_stuck;
use crate::generate::{Generator, Need};
use crate::known::{Known, need};
use crate::play::Outcome;
use crate::random::Random;
use crate::subject::{Settings, Subject};
use crate::switch::{Group, Switch};
use crate::violation::Violation;

/// So many runs of each signature are kept, because they may have different causes.
const SPARES_MAX: usize = 200;
/// Runs are hasty while those that ended stuck have taken more than this share of all steps.
const STUCK_PERCENT_MAX: u64 = 25;

/// A violation, and the smallest known case that ends with it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Finding {
    /// What is wrong.
    pub violation: Violation,
    /// The case.
    pub case: Case,
    /// The number of runs with this signature.
    pub runs: u64,
    /// This many of a thousand runs avoid it. That grows when it ends a run, and fades otherwise.
    avoidance: u64,
    /// What all its cases have in common.
    needs: Vec<Need>,
    /// The settings that all its runs had, other than first values.
    settings: Settings,
}

/// The sums over all runs.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Totals {
    /// The runs.
    pub runs: u64,
    /// The inputs that the nodes got.
    pub steps: u64,
    /// The requests that were done.
    pub acknowledged: u64,
}

/// The state of a search. It runs nothing itself, so several threads can take cases from it.
#[derive(Debug)]
pub struct Search {
    subject: Subject,
    random: Random,
    known: Known,
    findings: BTreeMap<String, Finding>,
    warnings: BTreeMap<String, Finding>,
    /// By signature: runs that are not accepted and not shrunk, each with its ingredients.
    spares: BTreeMap<String, Vec<(BTreeSet<String>, Finding)>>,
    totals: Totals,
    kinds: Vec<String>,
    /// The steps of the runs that have waited for a whole limit in vain.
    stuck_steps: u64,
    may_hasten: bool,
    /// Cases that come next: without haste, or without passing a violation that is known only after others.
    again: Vec<Case>,
}

impl Finding {
    /// The finding of the violation that has ended a run.
    pub(crate) fn of(case: Case, outcome: &Outcome) -> Option<Finding> {
        Some(Finding::at(case, outcome.violation.as_ref()?, outcome.ended_in, outcome))
    }

    /// The case ends with the step in which the violation happened. It passes only the violations that it has met until then.
    fn at(
        mut case: Case,
        violation: &Violation,
        (last, has_acted): (usize, bool),
        outcome: &Outcome,
    ) -> Finding {
        case.steps.truncate(last + 1);
        if let Some(step) = case.steps.last_mut().filter(|_| !has_acted) {
            step.action = crate::case::Action::Wait;
        }
        let before = outcome.passed.iter().filter(|passed| passed.time <= violation.time);
        case.passes = before.map(|passed| passed.signature().to_owned()).collect();
        let (needs, settings) = (Vec::new(), Settings::new());
        Finding { violation: violation.clone(), case, runs: 1, avoidance: 0, needs, settings }
    }

    /// Whether it is only a warning: its rule is stricter than safety, and the search is not strict.
    pub fn is_warning(&self) -> bool {
        self.violation.variant.is_some() && self.case.warnings.is_some()
    }

    /// The settings that all its runs had, other than first values. Each is `NAME=VALUE`, as a line of [`Known`] has it.
    pub fn shared_settings(&self) -> Vec<String> {
        let is_kept = |(name, value): &(&String, &Value)| self.case.settings.get(*name) == Some(value);
        self.settings.iter().filter(is_kept).map(|(name, value)| need(name, value)).collect()
    }

    fn avoid_more(&mut self) {
        self.avoidance += (1000 - self.avoidance) / 3;
    }

    fn share_settings(&mut self, case: &Case) {
        self.settings.retain(|name, value| case.settings.get(name) == Some(value));
    }

    /// Whether another violation comes before it in its case.
    pub fn may_be_consequence(&self) -> bool {
        !self.case.passes.is_empty()
    }

    /// A case that needs no other violation is better than any that does. Then comes one that no legal variant explains.
    pub(crate) fn weight(&self) -> (usize, bool, usize, usize) {
        (self.case.passes.len(), self.violation.variant.is_some(), self.case.size(), self.case.nodes)
    }

    /// What tells its case from those of other bugs: settings, requests and calls. Most faults can stand for each other, so few of them count.
    pub fn ingredients(&self, subject: &Subject) -> BTreeSet<String> {
        let is_distinct = |name: &&str| {
            Switch::named(name).is_none_or(|one| {
                one.group() != Group::Fault || matches!(one, Switch::Kill | Switch::Duplicate)
            })
        };
        let names = self.case.steps.iter().filter_map(|step| step.action.name()).filter(is_distinct);
        names
            .map(str::to_owned)
            .chain(self.case.unusual_settings(subject).map(|(name, value)| need(name, value)))
            .collect()
    }

    fn needs_of_case(&self, subject: &Subject) -> Vec<Need> {
        let names = self.case.steps.iter().filter_map(|step| step.action.name());
        let settings = self.case.unusual_settings(subject).map(|(name, _)| Need::Setting(name.clone()));
        let nodes = (self.case.nodes != subject.description.nodes[0]).then_some(Need::Nodes);
        names.map(|name| Need::Named(name.to_owned())).chain(settings).chain(nodes).collect()
    }
}

impl Search {
    /// A search that the seed decides.
    pub fn new(subject: &Subject, seed: u64) -> Search {
        Search {
            subject: subject.clone(),
            random: Random::new(seed, 0),
            known: Known::default(),
            findings: BTreeMap::new(),
            warnings: BTreeMap::new(),
            spares: BTreeMap::new(),
            totals: Totals::default(),
            kinds: Vec::new(),
            stuck_steps: 0,
            may_hasten: false,
            again: Vec::new(),
        }
    }

    /// The same search, but for each signature it goes on looking for a case that is not accepted.
    #[must_use]
    pub fn accepting(self, known: &Known) -> Search {
        Search { known: known.clone(), ..self }
    }

    /// The same search, but with hasty runs. The caller must report only what the search keeps, and never the outcome of a run.
    #[must_use]
    pub fn hasty(self) -> Search {
        Search { may_hasten: true, ..self }
    }

    /// Whether the lines that were given to [`Search::accepting`] accept a finding.
    pub fn accepts(&self, found: &Finding) -> bool {
        self.known.accepts(found.violation.signature(), self.subject.name(), &found.case)
    }

    /// The case of the next run.
    pub fn next_case(&mut self) -> Case {
        if let Some(case) = self.again.pop() {
            return case;
        }
        let mut avoided = Vec::new();
        for finding in self.findings.values_mut() {
            finding.avoidance -= finding.avoidance.div_ceil(200);
            if self.random.below(1000) < finding.avoidance {
                let needs = &finding.needs;
                if !needs.is_empty() && !needs.iter().any(|one| avoided.contains(one)) {
                    avoided.push(self.random.pick(needs).clone());
                }
            }
        }
        // One number is skipped, so that each seed gives the cases with which the published figures were measured.
        self.random.next();
        let Search { subject, random, kinds, .. } = self;
        let mut case = Generator { subject, random, kinds, avoided: &avoided }.new_case();
        // An accepted finding says nothing about a case that lacks its needs, so that case must end with the violation.
        let passable = self.findings.iter().filter(|(signature, finding)| {
            finding.violation.check.is_passable()
                && (!self.accepts(finding) || self.known.accepts(signature, self.subject.name(), &case))
        });
        case.passes = passable.map(|(signature, _)| signature.clone()).collect();
        case.is_hasty = self.may_hasten && 100 * self.stuck_steps > STUCK_PERCENT_MAX * self.totals.steps;
        case
    }

    /// Notes the outcome of a run. Returns its finding if the signature is new, or if all its cases so far were accepted and this one
    /// is not. [`Search::improve`] takes it back when it is smaller.
    pub fn add(&mut self, case: Case, outcome: &Outcome) -> Option<Finding> {
        self.totals.runs += 1;
        self.totals.steps += outcome.steps;
        self.totals.acknowledged += outcome.acknowledged;
        for kind in &outcome.kinds {
            if let Err(place) = self.kinds.binary_search(kind) {
                self.kinds.insert(place, kind.clone());
            }
        }
        for passed in &outcome.passed {
            if let Some(finding) = self.findings.get_mut(passed.signature()) {
                finding.runs += 1;
                finding.share_settings(&case);
            }
        }
        let first = outcome.passed.first().and_then(|first| self.findings.get(first.signature()));
        if first.is_some_and(Finding::may_be_consequence) {
            self.again.push(Case { passes: Vec::new(), is_hasty: false, ..case.clone() });
        }
        let warning = |(warning, &place): (&Violation, _)| {
            let own = Case { warnings: Some(vec![warning.signature().to_owned()]), ..case.clone() };
            Finding::at(own, warning, place, outcome)
        };
        let warnings = Vec::from_iter(outcome.warnings.iter().zip(&outcome.warned_in).map(warning));
        if case.is_hasty {
            self.add_hasty(case, outcome, &warnings);
            return None;
        }
        warnings.into_iter().for_each(|warning| _ = self.note(warning));
        let found = Finding::of(case, outcome)?;
        self.stuck_steps += if is_stuck(&found.violation) { outcome.steps } else { 0 };
        self.keep_spare(&found);
        self.note(found)
    }

    fn add_hasty(&mut self, case: Case, outcome: &Outcome, warnings: &[Finding]) {
        let found = Finding::of(case.clone(), outcome);
        // A violation of safety may have a new cause under a known signature, and its run is short.
        if found.iter().any(|found| !is_stuck(&found.violation))
            || found.iter().chain(warnings).any(|one| self.is_news(one))
        {
            self.again.push(Case { is_hasty: false, ..case });
        } else if let Some(kept) = found.and_then(|found| self.findings.get_mut(found.violation.signature()))
        {
            kept.avoid_more();
        }
    }

    /// Whether its signature is new, or was accepted in all cases but this one.
    fn is_news(&self, found: &Finding) -> bool {
        let all = if found.is_warning() { &self.warnings } else { &self.findings };
        all.get(found.violation.signature()).is_none_or(|kept| self.accepts(kept) && !self.accepts(found))
    }

    /// When there are too many, the most typical runs go. So a frequent cause does not push a rare one out.
    fn keep_spare(&mut self, found: &Finding) {
        if found.may_be_consequence() || self.accepts(found) {
            return;
        }
        let spares = self.spares.entry(found.violation.signature().to_owned()).or_default();
        spares.push((found.ingredients(&self.subject), found.clone()));
        if spares.len() == SPARES_MAX {
            let mut counts = BTreeMap::<String, usize>::new();
            spares
                .iter()
                .flat_map(|(own, _)| own)
                .for_each(|one| *counts.entry(one.clone()).or_default() += 1);
            spares.sort_by_cached_key(|(own, _)| own.iter().map(|one| counts[one].pow(4)).sum::<usize>());
            spares.truncate(SPARES_MAX * 3 / 4);
        }
    }

    /// Takes a run with the signature of these shrunk findings that lacks an ingredient of each. It may show another bug.
    pub fn take_unexplained(&mut self, causes: &[Finding]) -> Option<Finding> {
        let needs = Vec::from_iter(causes.iter().map(|cause| cause.ingredients(&self.subject)));
        let spares = self.spares.get_mut(causes.first()?.violation.signature())?;
        // A setting often stays in a shrunk case only for the timing, so a missing step counts more.
        let distance = |own: &BTreeSet<String>| {
            let weight = |need: &String| if need.contains('=') { 1 } else { 3 };
            needs.iter().map(|needs| needs.difference(own).map(weight).sum::<usize>()).product::<usize>()
        };
        spares.retain(|(own, _)| distance(own) > 0);
        spares.sort_by_cached_key(|(own, found)| (distance(own), std::cmp::Reverse(found.weight())));
        spares.pop().map(|(_, found)| found)
    }

    /// The findings or the warnings, whichever this one belongs to.
    fn kept_with(&mut self, found: &Finding) -> &mut BTreeMap<String, Finding> {
        if found.is_warning() { &mut self.warnings } else { &mut self.findings }
    }

    /// Notes the finding of one run, and returns it if it is news.
    fn note(&mut self, found: Finding) -> Option<Finding> {
        let signature = found.violation.signature();
        if self.is_news(&found) {
            let settings = found.case.unusual_settings(&self.subject);
            let settings = settings.map(|(name, value)| (name.clone(), value.clone())).collect();
            let found = Finding { settings, needs: found.needs_of_case(&self.subject), ..found.clone() };
            self.kept_with(&found).insert(signature.to_owned(), found.clone());
            return Some(found);
        }
        let kept = self.kept_with(&found).get_mut(signature)?;
        kept.runs += 1;
        kept.avoid_more();
        self.improve(found);
        None
    }

    /// Keeps this case for its signature, unless a smaller one is known. An accepted case never replaces one that is not accepted.
    pub fn improve(&mut self, found: Finding) {
        let (needs, is_accepted) = (found.needs_of_case(&self.subject), self.accepts(&found));
        let all = if found.is_warning() { &mut self.warnings } else { &mut self.findings };
        let Some(kept) = all.get_mut(found.violation.signature()) else { return };
        let was_accepted = self.known.accepts(found.violation.signature(), self.subject.name(), &kept.case);
        // With nothing in common, several faults lead to it. Then those of the last case are avoided.
        kept.needs.retain(|need| needs.contains(need));
        if kept.needs.is_empty() {
            kept.needs = needs;
        }
        kept.share_settings(&found.case);
        if (is_accepted, found.weight()) <= (was_accepted, kept.weight()) {
            (kept.violation, kept.case) = (found.violation, found.case);
        }
    }

    /// One finding for each signature, in the order of the signatures.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.values()
    }

    /// The same for the warnings. A signature that also has a finding is left out, unless that finding is accepted.
    pub fn warnings(&self) -> impl Iterator<Item = &Finding> {
        let is_alone =
            |signature: &String| self.findings.get(signature).is_none_or(|found| self.accepts(found));
        self.warnings.iter().filter(move |(signature, _)| is_alone(signature)).map(|(_, warning)| warning)
    }

    /// The sums over all runs so far.
    pub fn totals(&self) -> Totals {
        self.totals
    }
}
