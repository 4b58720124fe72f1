//! Nights whose runs are written as a few words each.

use rafture_reports::campaign::failures::Status;
use rafture_reports::campaign::{Features, POWER_LOSS, Untested};
use rafture_reports::results::OutageQuantiles;
use rafture_reports::results::violations::Kind;
use serde_json::json;

use super::*;

pub(super) fn frame() -> Frame {
    Frame { name: "nightly".into(), night: "20261126T020000".into(), cells: 8, share: 8, ..Frame::default() }
}

/// The night as a reader of its summary gets it.
pub(super) fn stored(frame: Frame, entries: Vec<Entry>, before: Option<&Night>) -> Night {
    serde_json::from_str(&json!(of(frame, entries, before)).to_string()).expect("a night")
}

/// The summary for the terminal, without the breaks inside of its sentences.
pub(super) fn unbroken(night: &Night) -> String {
    night.terminal().lines().map(str::trim).collect::<Vec<_>>().join(" ")
}

/// A run without violations, as a search has it.
fn entry(cell: usize, verdict: Verdict, label: &str) -> Entry {
    let run = Entry::broken(
        cell,
        format!("register · run {}", cell + 1),
        "rafture",
        "It".into(),
        "rafture run".into(),
        5.5,
    );
    let recovery = OutageQuantiles { p50_ms: Some(252.0), ..OutageQuantiles::default() };
    Entry { verdict, label: label.into(), seed: Some(7), driven_s: 4.0, throughput: 469.0, recovery, ..run }
}

fn failing() -> Vec<Entry> {
    vec![
        entry(0, Verdict::Valid, ""),
        entry(1, Verdict::Invalid, "stale read"),
        entry(2, Verdict::Invalid, "lost update"),
        entry(3, Verdict::Invalid, "stale read"),
        entry(4, Verdict::Vacuous, "faults"),
    ]
}

/// Each run is its verdict or the names of its crashes with `+` between them, and then its features. `<` adds the last line of the log.
/// `?` marks a starved violation, `!` one whose run has passed alone, and `^` one that follows the first of its run. `@` adds a line.
fn night(runs: &[&str], setup: Setup, before: Option<&Night>) -> Night {
    let run = |(cell, text): (usize, &&str)| {
        let (names, features) = text.split_once(' ').unwrap_or((text, ""));
        let verdict = serde_json::from_value(names.into()).unwrap_or(Verdict::Invalid);
        let violation = |text: &str| {
            let name = text.trim_matches(['^', '?', '!']).trim_start_matches("crash/");
            let (name, logged) = name.split_once('<').unwrap_or((name, ""));
            let (name, line) =
                name.split_once('@').map_or((name, None), |(name, line)| (name, Some(line.into())));
            Violation {
                distinction: line,
                excuse: text.ends_with(['?', '!']).then(|| "an overload".into()),
                follows: text.starts_with('^').then(|| names.split('+').take(1).collect()),
                could_lead: text.starts_with("^^"),
                ..Violation::new(
                    Kind::Crash,
                    name,
                    format!("n1 exited unexpectedly with exit code 1: {logged}"),
                )
            }
        };
        let mut run = entry(cell, verdict, "");
        if verdict == Verdict::Invalid {
            run.facts.violations = names.split('+').map(violation).collect();
            run.facts.proof =
                serde_json::from_value(json!({"checks": {"recovery": "proved"}})).expect("checks");
        }
        run.facts.is_refuted = names.ends_with('!');
        (run.facts.example.features, run.facts.is_drawn) =
            (features.split_whitespace().collect(), setup.is_exploring);
        run
    };
    let entries = runs.iter().enumerate().map(run).collect();
    stored(Frame { setup, ..frame() }, entries, before)
}

/// For each entry on the page: how many failures stand below it.
fn consequences(night: &Night) -> Vec<usize> {
    let below =
        |cause: &str| night.failures.iter().filter(|one| one.follows.as_deref() == Some(cause)).count();
    let entries = Vec::from_iter(
        night.failures.iter().filter(|one| one.follows.is_none()).map(|one| below(&one.signature)),
    );
    assert_eq!(night.html(&str::to_owned).matches("<article").count(), entries.len());
    entries
}

#[test]
fn a_line_that_fits_two_causes_in_different_runs_accepts_neither() {
    let status = |line: &str, runs: &[&str]| {
        Vec::from_iter(
            night(runs, accepting(line), None).failures.iter().map(|one| (one.signature.clone(), one.status)),
        )
    };
    assert_eq!(status("crash/step", &["crash/step@120"; 2]), [("crash/step".into(), Status::Accepted)]);
    assert_eq!(status("crash/step-120", &["crash/step@120"]), [("crash/step".into(), Status::Accepted)]);
    let both = ["crash/step@120", "crash/step@480"];
    assert_eq!(
        status("crash/step", &both),
        [("crash/step-120".into(), Status::New), ("crash/step-480".into(), Status::New)]
    );
    assert_eq!(
        status("crash/step-120", &both),
        [("crash/step-480".into(), Status::New), ("crash/step-120".into(), Status::Accepted)]
    );
}

#[test]
fn an_accepted_failure_is_green_only_with_its_features() {
    let line = Accepted {
        signature: "crash/lost".into(),
        with: Features::from_iter([POWER_LOSS]),
        reason: "no sync".into(),
    };
    let setup = || Setup { accepted: vec![line.clone()], ..Setup::default() };
    let result = |night: &Night| (night.verdict, Vec::from_iter(night.failures.iter().map(|one| one.status)));
    let first = night(&["crash/lost kill power-loss", "crash/lost power-loss pause"], Setup::default(), None);
    assert_eq!(result(&first), (Verdict::Invalid, vec![Status::New]));
    assert!(first.terminal().contains("accept crash/lost --reason"), "no trial has shown a need");
    let second = night(&["crash/lost kill power-loss"], setup(), Some(&first));
    assert_eq!(result(&second), (Verdict::Valid, vec![Status::Accepted]));
    assert!(!second.junit().contains("<failure"));
    let junit = night(&["crash/lost power-loss"], Setup { is_exploring: true, ..setup() }, None).junit();
    assert!(junit.contains(r#"name="crash/lost (accepted)""#) && !junit.contains("<failure"), "{junit}");
    let third = night(&["crash/lost kill power-loss", "crash/lost kill"], setup(), Some(&second));
    assert_eq!(result(&third), (Verdict::Invalid, vec![Status::New, Status::Accepted]));
    assert_eq!(
        result(&night(&["crash/lost kill"], setup(), Some(&third))),
        (Verdict::Invalid, vec![Status::Seen])
    );
}

fn accepting(signature: &str) -> Setup {
    let line = Accepted { signature: signature.into(), with: Features::default(), reason: "why".into() };
    Setup { accepted: vec![line], is_exploring: true, ..Setup::default() }
}

#[test]
fn a_line_accepts_only_its_own_violation_and_a_doubt_is_not_green() {
    for (run, expected) in [
        ("crash/known", Verdict::Valid),
        ("crash/known+crash/two-leaders", Verdict::Invalid),
        ("crash/known+crash/outage?", Verdict::Harness),
        ("crash/known+crash/outage!", Verdict::Valid),
    ] {
        assert_eq!(
            night(&["valid", "valid", run], accepting("crash/known"), None).verdict,
            expected,
            "{run}"
        );
    }
}

#[test]
fn a_consequence_stands_below_its_cause_unless_it_comes_alone_or_the_cause_is_accepted() {
    let runs = ["crash/dead+^crash/outage kill", "crash/dead+^crash/outage pause"];
    let led = night(&runs, Setup::default(), None);
    assert_eq!((consequences(&led), led.failures.len()), (vec![1], 2));
    for text in [led.terminal(), led.markdown(), led.html(&str::to_owned)] {
        assert!(text.contains("came only with it") && text.contains("accept crash/outage"), "{text}");
    }
    assert_eq!(consequences(&night(&[runs[0], "crash/outage kill"], Setup::default(), None)), [0, 0]);
    let accepted = night(&runs, accepting("crash/dead"), None);
    assert_eq!((consequences(&accepted), accepted.verdict), (vec![0, 0], Verdict::Invalid));
}

#[test]
fn a_full_screen_never_announces_consequences_without_naming_one() {
    let mut led = night(&["crash/dead+^crash/outage kill"; 2], Setup::default(), None);
    let mut seen = Vec::new();
    for rows in 1..30 {
        led.failures.iter_mut().for_each(|failure| failure.command = "x".repeat(100 * rows));
        let text = led.terminal();
        assert_eq!(text.contains("came only with it"), text.contains("2 × crash/outage"), "{text}");
        seen.push(text.contains("came only with it"));
    }
    seen.dedup();
    assert_eq!(seen, [true, false]);
}

#[test]
fn two_violations_that_come_together_in_either_order_are_one_entry() {
    let entries = |runs: &[&str]| consequences(&night(runs, Setup::default(), None));
    assert_eq!(
        entries(&["crash/rule", "crash/rule+^^crash/lost", "crash/lost+^^crash/rule+^crash/outage"]),
        [2]
    );
    assert_eq!(
        entries(&["crash/rule", "crash/rule", "crash/lost+^^crash/rule", "crash/lost"]),
        [0, 0],
        "it has come alone"
    );
    assert_eq!(
        entries(&["crash/outage", "crash/outage", "crash/dead+^crash/outage"]),
        [0, 0],
        "an outage kills no thread"
    );
}

#[test]
fn a_doubt_after_a_failure_needs_a_second_try_only_if_that_failure_is_accepted() {
    let is_asked_for =
        |setup| night(&["crash/dead+^crash/outage?"], setup, None).terminal().contains("quiet machine");
    assert!(!is_asked_for(Setup::default()) && is_asked_for(accepting("crash/dead")));
}

#[test]
fn a_failure_that_the_migration_renames_is_still_known_and_accepted() {
    let before = night(&["crash/old"], Setup::default(), None);
    let today = night(&["crash/new<old"], Setup::default(), Some(&before));
    assert_eq!((today.failures[0].status, today.remembered.len()), (Status::Seen, 1));
    let today = night(&["crash/new<old"], accepting("crash/old"), Some(&before));
    assert!(today.verdict == Verdict::Valid && today.terminal().contains("write `crash/new  # why`"));
}

#[test]
fn a_line_that_matches_nothing_is_named() {
    let mut setup = accepting("crash/gone");
    setup.accepted.extend([accepting("crash/known").accepted, accepting("crash/known").accepted].concat());
    setup.accepted.push(Accepted { with: Features::from_iter(["pause"]), ..setup.accepted[1].clone() });
    let today = night(&["crash/known kill"], setup, None);
    assert_eq!(
        Vec::from_iter(today.unmatched.iter().map(Accepted::head)),
        ["crash/gone", "crash/known with pause"]
    );
    for text in [today.terminal(), today.markdown(), today.html(&str::to_owned)] {
        assert!(text.contains("matched nothing") && text.contains("crash/gone"), "{text}");
    }
    assert!(!night(&["crash/known"], accepting("crash/known"), None).terminal().contains("matched nothing"));
}

#[test]
fn a_line_that_fits_two_failures_gets_the_lines_to_add() {
    for (runs, added) in [
        (["crash/step@120", "crash/step@480"], "crash/step-120"),
        (["crash/one<step", "crash/other<step"], "crash/one"),
    ] {
        let today = night(&runs, accepting("crash/step"), None);
        let text = today.terminal();
        assert_eq!(today.verdict, Verdict::Invalid);
        assert!(
            text.contains("`crash/step` no longer accepts")
                && text.contains(&format!("add `{added}  # why`")),
            "{text}"
        );
        for other in [accepting("crash/else"), accepting(added)] {
            assert!(!night(&runs, other, None).terminal().contains("no longer"));
        }
    }
}

#[test]
fn a_fault_whose_runs_all_fail_is_named_and_not_green() {
    let mut setup = accepting("crash/known");
    setup.possible.faults.insert("membership".into(), BTreeMap::new());
    let mut runs = [&["valid kill"; 9][..], &["harness membership kill"; 2]].concat();
    let broken = night(&runs, setup.clone(), None);
    assert!(
        broken.verdict == Verdict::Harness && broken.terminal().contains("No run has tested `membership`")
    );
    runs.push("valid membership");
    assert_eq!(night(&runs, setup, None).verdict, Verdict::Valid);
}

#[test]
fn a_failure_is_no_longer_seen_only_after_enough_passed_runs() {
    let first = night(
        &[&["crash/lost kill", "crash/once delay"][..], &["crash/stale pause"; 6]].concat(),
        Setup::default(),
        None,
    );
    let second = night(&["valid pause", "vacuous kill", "valid delay"], Setup::default(), Some(&first));
    let third = night(&["valid pause"; 4], Setup::default(), Some(&second));
    for (night, expected) in [
        (&second, "not tried: crash/lost"),
        (&second, "1 run passed, but no run has ever repeated it"),
        (&second, "5 of 5 runs before, and in 0 of 1 run since. 4 more runs must pass"),
        (&third, "no longer seen: crash/stale"),
    ] {
        assert!(unbroken(night).contains(expected), "{}", night.terminal());
    }
    assert!(!second.terminal().contains("no longer seen"));
}

#[test]
fn a_night_of_drawn_runs_needs_most_of_them_to_be_conclusive() {
    let verdict = |runs: &[&str]| night(runs, Setup { is_exploring: true, ..Setup::default() }, None).verdict;
    assert_eq!(verdict(&["valid", "valid", "valid", "harness"]), Verdict::Valid);
    assert_eq!(verdict(&["valid", "harness"]), Verdict::Harness);
    assert_eq!(verdict(&[]), Verdict::Vacuous);
}

#[test]
fn the_summary_of_a_night_with_one_failure_is_this() {
    let setup = Setup { is_exploring: true, ..Setup::default() };
    let night = night(&["valid", "crash/no-term<ENOSPC", "valid", "vacuous", "valid"], setup, None);
    let expected = "\
nightly 20261126T020000: invalid
  8 runs: 1 invalid, 1 vacuous, 3 valid.
  No night has made a run yet.

  1 × crash/no-term (rafture), new
    n1 exited unexpectedly with exit code 1: ENOSPC.
    repeat: rafture run
    To accept it: `rafture campaign accept crash/no-term --reason TEXT`

  what could not be tested
    1 run proved nothing. It.

  what to do now
    Open the report of each failure, and repeat it. Then fix it, or accept it with a reason.
";
    assert_eq!(night.terminal(), expected);
}

#[test]
fn a_summary_fits_one_screen_however_much_the_night_has_to_say() {
    let long = "This sentence has many words, and does not end soon. ".repeat(9);
    let points =
        (0..6).map(|number| Untested::new("point", Verdict::Valid, format!("{number} {long}"), "Try again."));
    let setup = Setup {
        is_exploring: true,
        notes: vec![long.clone(); 4],
        untested: points.collect(),
        ..Setup::default()
    };
    let text = night(&["valid", &format!("crash/a<{}", long.replace(' ', "_"))], setup, None).terminal();
    assert!(text.lines().count() < 30 && text.ends_with("The page has more.\n"), "{text}");
    for needed in ["1 × crash/a", "repeat: rafture run", "what could not be tested", "what to do now"] {
        assert!(text.contains(needed), "{needed}: {text}");
    }
}

#[test]
fn a_night_whose_runs_mostly_work_shows_all_that_it_could_not_test() {
    let shows_more = |runs: &[&str]| {
        let mut setup = Setup { is_exploring: true, ..Setup::default() };
        setup.untested.push(Untested::new("more", Verdict::Valid, "More is open.".into(), "Wait longer."));
        setup.possible.faults.insert("pause".into(), Default::default());
        let night = night(runs, setup, None);
        assert_eq!(night.verdict, Verdict::Harness, "{runs:?}");
        night.terminal().contains("More is open.")
    };
    assert!(shows_more(&["valid pause", "valid", "crash/late?"]));
    assert!(shows_more(&["valid", "valid", "valid", "harness pause", "harness pause"]));
    assert!(!shows_more(&["valid", "harness pause", "harness pause"]));
}

#[test]
fn a_night_that_did_not_work_has_its_reason_once_and_its_page_begins_with_what_to_do() {
    let mut setup = Setup { is_exploring: true, ..Setup::default() };
    setup.untested.push(Untested::new("more", Verdict::Valid, "More is open.".into(), "Wait longer."));
    setup.possible.faults.extend(["kill", "pause"].map(|kind| (kind.to_owned(), Default::default())));
    let mut entries = Vec::from_iter((0..4).map(|cell| entry(cell, Verdict::Harness, "port")));
    for (run, fault) in entries.iter_mut().zip(["kill", "kill", "pause", "pause"]) {
        (run.sentence, run.facts.example.features) =
            ("The port is in use".into(), [fault].into_iter().collect());
    }
    let night = stored(Frame { setup, ..frame() }, entries, None);
    let (text, page) = (night.terminal(), night.html(&str::to_owned));
    assert!(
        text.contains("No run has tested `pause`") && text.matches("port is in use").count() == 1,
        "{text}"
    );
    let places =
        ["What to do now", "What failed", "port is in use"].map(|words| page.find(words).expect(words));
    assert!(places.is_sorted() && !page.contains("Wait longer"), "{page}");
}

#[test]
fn runs_with_one_label_are_one_group_and_the_worst_group_comes_first() {
    let night = stored(frame(), failing(), None);
    let text = night.terminal();
    assert_eq!(
        Vec::from_iter(text.lines().filter(|line| line.contains('×')).map(str::trim)),
        ["2 × stale read (rafture)", "1 × lost update (rafture)", "1 × faults (rafture)"]
    );
    assert_eq!(night.verdict, Verdict::Invalid);
}

#[test]
fn a_night_shows_new_and_fixed_causes_and_changed_figures() {
    let before = stored(Frame { night: "20261125T020000".into(), ..frame() }, failing(), None);
    assert!(!before.markdown().contains("**new**"), "without a previous night, nothing is new or known");
    let slower = OutageQuantiles { p50_ms: Some(504.0), ..OutageQuantiles::default() };
    let entries = vec![
        Entry { recovery: slower, ..entry(0, Verdict::Valid, "") },
        entry(1, Verdict::Invalid, "stale read"),
        entry(2, Verdict::Invalid, "dirty read"),
    ];
    let text = stored(frame(), entries, Some(&before)).markdown();
    for expected in [
        "| dirty read (rafture) | 1 | **new** |",
        "| stale read (rafture) | 1 | known |",
        "outage +100 %",
        "not seen since 20261125T020000: lost update (rafture)",
        "not seen since 20261125T020000: faults (rafture)",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn a_night_pools_its_recovery_times_and_compares_them_only_with_recovery_times() {
    let night = |times: serde_json::Value, before: Option<&Night>| {
        let facts: Facts = serde_json::from_value(json!({ "recovery_times": times })).expect("facts");
        let entries = (0..10).map(|cell| Entry { facts: facts.clone(), ..entry(cell, Verdict::Valid, "") });
        stored(frame(), entries.collect(), before)
    };
    let times = json!([{ "ms": 251.0, "at_least": false }]);
    let first = night(times.clone(), Some(&night(json!(null), None)));
    let text = first.markdown();
    assert!(text.contains("| rafture | 10 | 10 | 251 ms | 251 ms | 251 ms | 469 | ok/s +0 % |"), "{text}");
    assert!(night(times, Some(&first)).terminal().contains("median recovery +0 %"));
}

#[test]
fn failed_runs_and_runs_on_an_overloaded_machine_do_not_count_for_figures() {
    let mut entries = failing();
    entries.push(Entry { is_overloaded: true, ..entry(5, Verdict::Valid, "") });
    let text = stored(frame(), entries, None).markdown();
    assert!(text.contains("| rafture | 1 |"), "{text}");
    assert!(text.contains("1 of 6 comparable runs do not count for recovery and throughput"), "{text}");
}

#[test]
fn a_night_without_runs_or_with_a_missed_canary_is_vacuous() {
    let calm = |canaries| stored(Frame { canaries, ..frame() }, vec![entry(0, Verdict::Valid, "")], None);
    assert_eq!(calm(Vec::new()).verdict, Verdict::Valid);
    for (defect, said) in [
        ("read-local", "3 runs did not find the planted bug `read-local`"),
        ("amnesia@all", "did not find the fault `amnesia@all`"),
    ] {
        let blind = calm(vec![Canary { defect: defect.into(), tries: 3, ..Canary::default() }]);
        assert!(blind.verdict == Verdict::Vacuous && blind.markdown().contains(said), "{}", blind.markdown());
    }
    assert_eq!(stored(frame(), Vec::new(), None).verdict, Verdict::Vacuous);
}

#[test]
fn a_stopped_night_says_so_and_its_tests_have_the_names_of_other_nights() {
    let complete = stored(frame(), failing(), None);
    let stopped = stored(
        Frame { stopped: Some("The time budget of 8h is used up".into()), ..frame() },
        failing().into_iter().map(|entry| Entry { seed: Some(99), ..entry }).collect(),
        None,
    );
    let said = "Stopped after 5 of 8 runs: 3 invalid, 1 vacuous, 1 valid. The time budget of 8h is used up.";
    for text in [stopped.terminal(), stopped.markdown(), stopped.junit(), stopped.html(&str::to_owned)] {
        assert!(text.contains(said), "{text}");
    }
    let names = |night: &Night| -> Vec<String> {
        let xml = night.junit();
        let names = xml.split(r#"<testcase name=""#).skip(1).filter_map(|rest| rest.split('"').next());
        names.map(str::to_owned).collect()
    };
    assert_eq!(names(&stopped), names(&complete));
    assert_eq!(names(&stopped)[..2], ["all runs were made", "register · run 1"]);
    assert!(stopped.junit().contains(r#"<property name="seed" value="99"/>"#));
}

#[test]
fn a_long_night_with_one_vacuous_run_names_no_failure() {
    let vacuous = entry(0, Verdict::Vacuous, "faults");
    let entries = (1..1200).map(|cell| entry(cell, Verdict::Valid, "")).chain([vacuous]).collect();
    let setup = Setup { is_exploring: true, ..Setup::default() };
    let stored = stored(Frame { cells: 1200, share: 1200, setup, ..frame() }, entries, None);
    assert!(stored.markdown().contains("### Runs that prove nothing\n\n| cause |"));
    let page = stored.html(&str::to_owned);
    assert!(page.contains("1,200 runs: 1 vacuous, 1,199 valid."));
    assert!(page.contains("1 run proved nothing") && !page.contains("Each failure"));
}

#[test]
fn texts_of_systems_cannot_become_markup() {
    let hostile = "<img src=x onerror=alert(1)> | `x`\n# heading\u{1b}[2J";
    let message = Entry::broken(0, hostile.into(), "etcd", hostile.into(), hostile.into(), 1.0);
    let night = stored(frame(), vec![message], None);
    let text = night.markdown();
    for bad in ["\n# heading", "\u{1b}"] {
        assert!(!text.contains(bad) && !night.terminal().contains(bad), "{bad:?} in {text}");
    }
    let page = night.html(&|run| format!("../{run}/"));
    assert!(!page.contains("<img") && !page.contains('\u{1b}'), "{page}");
    // Inside code, nothing is markup.
    let outside_of = |text: String, fence| text.split(fence).step_by(2).collect::<String>();
    let outside = ["```", "``", "`"].into_iter().fold(text.clone(), outside_of);
    assert!(!outside.contains("<img"), "{outside}");
    let fences = text.lines().filter(|line| line.trim_start().starts_with("```")).count();
    assert_eq!(fences, 2, "{text}");
}
