//! Properties of [`CheckSummary::verdict`] and of the verdict of a night, on runs that a seed draws.

use rafture_checker::summary::{CheckResult, CheckSummary, Reason, ReasonKind, WORK_MIN};
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Canary, Entry, Features, Night, PlannedCanary, Setup};
use rafture_reports::results::RECOVERY;
use rafture_reports::results::violations::{Kind, Violation};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::tests::{frame, stored};
use super::{Frame, untested};
use crate::batch::triage::{Triaged, set_violations};

const SEEDS: u64 = 1500;
const CHECKS: [&str; 4] = ["crashes", "faults", "linearizability", RECOVERY];
const NAMES: [&str; 3] = ["a", "b", "c"];
const REASON_KINDS: [ReasonKind; 4] =
    [ReasonKind::Violation, ReasonKind::TooLittle, ReasonKind::GaveUp, ReasonKind::Harness];

#[derive(Debug, Clone)]
struct Run {
    findings: Vec<(&'static str, CheckResult<Violation>)>,
    work: f64,
}

fn obstacle(random: &mut ChaCha8Rng) -> Reason {
    Reason::new(*REASON_KINDS.choose(random).expect("a kind"), "the reason")
}

fn violated(name: &str, rest: Option<Reason>) -> CheckResult<Violation> {
    CheckResult::Failed { violations: vec![Violation::new(Kind::Crash, name, "the evidence")], rest }
}

fn accepting(names: &[&str]) -> Vec<Accepted> {
    let line = |name| Accepted {
        signature: format!("crash/{name}"),
        with: Features::default(),
        reason: "why".into(),
    };
    names.iter().map(line).collect()
}

impl Run {
    fn proved() -> Run {
        Run { findings: CHECKS.map(|name| (name, CheckResult::Passed)).into(), work: 1.0 }
    }

    fn drawn(random: &mut ChaCha8Rng) -> Run {
        let mut run =
            Run { work: *[0.0, 0.05, 0.5, 1.0, 1.0].choose(random).expect("a share"), ..Run::proved() };
        let trouble = *[0.0, 0.2, 0.5, 1.0].choose(random).expect("a share");
        for (_, finding) in &mut run.findings {
            if random.random_bool(trouble) {
                let (name, rest) = (NAMES.choose(random).expect("a name"), obstacle(random));
                *finding = match random.random_range(0..4) {
                    0 => CheckResult::Inconclusive(rest),
                    1 => violated(name, Some(rest)),
                    _ => violated(name, None),
                };
            }
        }
        run
    }

    fn with(mut self, name: &'static str, finding: CheckResult<Violation>) -> Run {
        self.findings.retain(|(other, _)| *other != name);
        self.findings.push((name, finding));
        self
    }

    fn stored(&self, cell: usize) -> Entry {
        let mut run = Entry::broken(cell, format!("run {cell}"), "", "the run".into(), String::new(), 1.0);
        run.facts.proof =
            Some(CheckSummary::new(self.findings.iter().map(|(name, one)| (*name, one)), Some(self.work)));
        (run.facts.planned_s, run.facts.is_drawn) = (10.0, true);
        let found = self.findings.iter().flat_map(|(_, one)| one.violations().to_vec());
        set_violations(&mut run, Violation::distinct(found.collect()));
        run
    }

    fn verdict(&self, accepted: &[&str]) -> Verdict {
        Triaged::alone(&self.stored(0), &accepting(accepted)).verdict()
    }

    fn has_other_than(&self, accepted: &[&str]) -> bool {
        self.findings.iter().flat_map(|(_, one)| one.violations()).any(|one| !accepted.contains(&&*one.name))
    }

    /// The verdict of its worst obstacle that no violation explains.
    fn floor(&self) -> Verdict {
        let kinds = self.findings.iter().filter_map(|(_, one)| Some(one.reason()?.kind));
        Verdict::worst(kinds.filter(|kind| *kind != ReasonKind::Violation).map(ReasonKind::verdict))
    }
}

fn night_of(entries: &[Entry], canaries: Vec<Canary>, setup: Setup) -> Night {
    stored(Frame { canaries, setup, ..frame() }, entries.to_vec(), None)
}

fn night(runs: &[Run], accepted: &[&str], is_exploring: bool) -> Night {
    let entries = Vec::from_iter(runs.iter().enumerate().map(|(cell, run)| run.stored(cell)));
    night_of(&entries, Vec::new(), Setup { accepted: accepting(accepted), is_exploring, ..Setup::default() })
}

/// Calls `check` with a generator and the accepted names of each seed.
fn for_each_seed(seeds: u64, mut check: impl FnMut(&mut ChaCha8Rng, &[&str])) {
    for seed in 0..seeds {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let accepted = Vec::from_iter(NAMES.into_iter().filter(|_| random.random_bool(0.7)));
        check(random, &accepted);
    }
}

#[test]
fn accepting_hides_no_obstacle_and_no_other_violation() {
    let mut seen = std::collections::BTreeSet::new();
    for_each_seed(SEEDS, |random, accepted| {
        let run = Run::drawn(random);
        let verdict = run.verdict(accepted);
        assert_eq!(verdict == Verdict::Invalid, run.has_other_than(accepted), "{accepted:?} {run:?}");
        assert!(run.floor() <= verdict && verdict <= run.verdict(&[]), "{accepted:?} {run:?}");
        seen.insert(verdict);
    });
    assert_eq!(seen.len(), 5, "the seeds reach each verdict");
}

#[test]
fn a_further_violation_or_obstacle_never_improves_a_run() {
    for_each_seed(SEEDS, |random, accepted| {
        let (run, obstacle) = (Run::drawn(random), obstacle(random));
        let with = |finding| run.clone().with("further", finding).verdict(accepted);
        assert_eq!(with(violated("new", None)), Verdict::Invalid, "{run:?}");
        assert!(with(CheckResult::Inconclusive(obstacle)) >= run.verdict(accepted), "{accepted:?} {run:?}");
        // An accepted violation explains only what a violation has hindered.
        assert!(
            with(violated(accepted.first().unwrap_or(&"new"), None)) >= run.floor(),
            "{accepted:?} {run:?}"
        );
    });
}

#[test]
fn no_run_is_valid_without_a_proved_check() {
    for_each_seed(SEEDS, |random, _| {
        let mut run = Run::drawn(random);
        run.findings.retain(|(_, finding)| !matches!(finding, CheckResult::Passed));
        assert_ne!(run.verdict(&NAMES), Verdict::Valid, "{run:?}");
    });
}

#[test]
fn only_a_run_that_has_proved_the_same_property_refutes() {
    let refutes = |run: &Run| run.stored(0).facts.proof.is_some_and(|proof| proof.refutes(RECOVERY));
    assert!(refutes(&Run::proved()));
    for_each_seed(SEEDS, |random, _| {
        let run = Run::drawn(random);
        let has_proved = run.findings.contains(&(RECOVERY, CheckResult::Passed));
        assert!(!refutes(&run) || has_proved && run.floor() == Verdict::Valid, "{run:?}");
    });
}

#[test]
fn a_run_that_proves_nothing_behind_an_accepted_violation_is_no_passed_repeat_and_tests_no_fault() {
    let known = Run::proved().with("crashes", violated("a", None));
    let broken =
        known.clone().with("faults", CheckResult::Inconclusive(Reason::new(ReasonKind::Harness, "no kill")));
    let before = night(&[Run::proved().with("crashes", violated("b", None))], &[], true);
    for (run, said, verdict) in
        [(known, "2 runs passed", Verdict::Valid), (broken, "not tried", Verdict::Harness)]
    {
        let mut entries = [run.stored(0), run.stored(1)];
        entries.iter_mut().for_each(|run| run.facts.example.features = Features::from_iter(["kill"]));
        let mut setup = Setup { accepted: accepting(&["a"]), is_exploring: true, ..Setup::default() };
        setup.possible.faults.insert("kill".into(), [].into());
        let stored = stored(Frame { setup, ..frame() }, entries.to_vec(), Some(&before));
        let text = stored.terminal();
        assert!(stored.verdict == verdict && text.contains(said), "{text}");
        assert_eq!(text.contains("No run has tested `kill`"), verdict == Verdict::Harness, "{text}");
    }
}

#[test]
fn a_night_is_valid_only_with_evidence_and_no_further_trouble_improves_it() {
    let mut valid = 0;
    for_each_seed(SEEDS / 3, |random, accepted| {
        let mut runs = Vec::from_iter((0..random.random_range(1..5)).map(|_| Run::drawn(random)));
        let is_exploring = random.random();
        let verdict = night(&runs, accepted, is_exploring).verdict;
        let about = format!("{is_exploring} {accepted:?} {runs:?}");
        assert_eq!(
            verdict == Verdict::Invalid,
            runs.iter().any(|run| run.has_other_than(accepted)),
            "{about}"
        );
        if verdict == Verdict::Valid {
            valid += 1;
            let passed = runs.iter().filter(|run| run.verdict(accepted) == Verdict::Valid).count();
            let is_emptied = |run: &&Run| {
                run.verdict(&[]) == Verdict::Invalid && run.verdict(accepted) == Verdict::Vacuous
            };
            let others = runs.len() - runs.iter().filter(is_emptied).count();
            assert!(
                passed == runs.len() || is_exploring && passed > 0 && 3 * passed >= 2 * others,
                "{about}"
            );
            assert!(runs.iter().map(|run| run.work).sum::<f64>() >= WORK_MIN * runs.len() as f64, "{about}");
        }
        for further in [CheckResult::Inconclusive(obstacle(random)), violated("new", None)] {
            runs[0] = runs[0].clone().with("further", further);
            assert!(night(&runs, accepted, is_exploring).verdict >= verdict, "{about}");
        }
    });
    assert!(valid > 20, "only {valid} nights were valid");
}

#[test]
fn what_an_accepted_violation_had_outranked_shows_in_each_summary() {
    for (kind, is_exploring) in
        [(ReasonKind::Harness, false), (ReasonKind::GaveUp, true), (ReasonKind::TooLittle, true)]
    {
        let known = Run::proved().with("crashes", violated("a", None));
        let hindered =
            known.clone().with("faults", CheckResult::Inconclusive(Reason::new(kind, "no fault worked")));
        let stored = night(&[hindered, known.clone(), known], &["a"], is_exploring);
        assert_eq!(stored.verdict, if is_exploring { Verdict::Valid } else { kind.verdict() });
        for text in
            [super::tests::unbroken(&stored), stored.markdown(), stored.junit(), stored.html(&str::to_owned)]
        {
            assert!(text.contains("No fault worked") && text.contains(&kind.verdict().to_string()), "{text}");
        }
    }
}

#[test]
fn a_night_needs_a_tenth_of_its_planned_work_and_one_run_that_has_reached_its_end() {
    let verdict = |works: [(f64, f64); 2]| {
        let entries = works.map(|(work, planned_s)| {
            let mut run = Run { work, ..Run::proved() }.stored(planned_s as usize);
            run.facts.planned_s = planned_s;
            run
        });
        night_of(&entries, Vec::new(), Setup::default()).verdict
    };
    assert_eq!(verdict([(1.0, 2.0), (0.05, 60.0)]), Verdict::Vacuous);
    assert_eq!(verdict([(1.0, 60.0), (0.05, 2.0)]), Verdict::Valid);
    let ended = CheckResult::Inconclusive(Reason::new(ReasonKind::Violation, "the node is down"));
    let crashed = Run::proved().with("crashes", violated("a", None)).with(RECOVERY, ended);
    for is_exploring in [false, true] {
        assert_eq!(
            night(&[crashed.clone(), crashed.clone()], &["a"], is_exploring).verdict,
            Verdict::Vacuous
        );
        assert_eq!(night(&[crashed.clone(), Run::proved()], &["a"], is_exploring).verdict, Verdict::Valid);
    }
}

#[test]
fn a_planned_canary_must_give_an_answer_in_each_shard() {
    let found = || vec![Canary { defect: "b".into(), is_found: true, ..Canary::default() }];
    let planned =
        |names: &[&str]| Setup { planned_canaries: vec![PlannedCanary::new(names)], ..Setup::default() };
    let lacking = Setup { shards_without_canary: vec!["2/2".into()], ..planned(&["b"]) };
    let off = Setup { untested: vec![untested::without_canary("it is off")], ..Setup::default() };
    for (canaries, setup, verdict, said) in [
        (found(), planned(&["a", "b"]), Verdict::Valid, "was found"),
        (found(), planned(&["a"]), Verdict::Vacuous, "gave no answer"),
        (Vec::new(), planned(&["a"]), Verdict::Vacuous, "gave no answer"),
        (found(), lacking, Verdict::Vacuous, "2/2"),
        (Vec::new(), off, Verdict::Valid, "It is off"),
    ] {
        let stored = night_of(&[Run::proved().stored(0)], canaries, setup);
        assert!(stored.verdict == verdict && stored.terminal().contains(said), "{}", stored.terminal());
    }
}

#[test]
fn a_signature_that_the_night_has_without_the_canary_is_not_its_find() {
    let (own, lost) = ("history/old-token", "history/lost-write");
    for (signatures, seen, feature, verdict, said) in [
        (&[own][..], lost, "kill", Verdict::Valid, "was found"),
        (&[own], own, "power-loss", Verdict::Vacuous, "without it too"),
        (&[own, lost], own, "kill", Verdict::Valid, "was found"),
        (&[lost], lost, "kill", Verdict::Valid, "without it too"),
        (&[lost], lost, "power-loss", Verdict::Valid, "was found"),
    ] {
        let mut run = Run::proved().stored(0);
        run.facts.violations = vec![Violation::new(Kind::History, seen.trim_start_matches("history/"), "")];
        run.facts.example.features.insert(feature.into());
        let setup = Setup {
            accepted: vec![Accepted { signature: seen.into(), with: <_>::default(), reason: "known".into() }],
            planned_canaries: vec![PlannedCanary::new(&["rollback@all"])],
            ..Setup::default()
        };
        let (defect, signatures) =
            ("rollback@all:store".into(), signatures.iter().map(|&one| one.into()).collect());
        let stored =
            night_of(&[run], vec![Canary { defect, is_found: true, signatures, ..Canary::default() }], setup);
        let text = stored.terminal();
        assert!(stored.verdict == verdict && text.contains(said), "{text}");
        assert_eq!(text.contains("was found"), said == "was found", "{text}");
    }
}
