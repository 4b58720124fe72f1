//! `junit.xml`: the result of a run, or of many runs, for a CI server.
//!
//! JUnit has four results for a test. Only `valid` passes. `invalid` is a *failure* of the system under test. `unknown` and
//! `harness` are an *error* of the test. `vacuous` is *skipped*, because such a run proves nothing.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};
use rafture_checker::verdict::Verdict;

use crate::results::{Results, StoredCheck};
use crate::wording::{self, visible};

/// One test case, as a CI server lists it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Case {
    /// The name. It is the same every night, so that a CI server can compare nights.
    pub(crate) name: String,
    /// The seed differs from night to night, so it is a property and not a part of the name.
    pub(crate) seed: Option<u64>,
    pub(crate) seconds: f64,
    pub(crate) verdict: Verdict,
    /// Why the verdict is not `valid`, one sentence each. Lists show only the first one.
    pub(crate) reasons: Vec<String>,
    /// The command that repeats the run. Empty if there is none.
    pub(crate) command: String,
}

/// The file of one run: a test case for its verdict, and one for each checker.
pub(crate) fn run(results: &Results) -> String {
    let checkers = results.checkers.iter().map(|(name, checker)| checker_case(results, name, checker));
    let checkers: Vec<Case> = checkers.collect();
    let cases: Vec<Case> = std::iter::once(verdict_case(results, &checkers)).chain(checkers).collect();
    xml(&results.name, &cases)
}

/// A file with one test suite that has these cases, in this order.
pub(crate) fn xml(suite: &str, cases: &[Case]) -> String {
    let suite_name = visible(suite);
    let mut tests = TestSuite::new(&*suite_name);
    for case in cases {
        let mut test = TestCase::new(&*visible(&case.name), status(case));
        test.set_classname(&*suite_name).set_time(duration(case.seconds));
        test.add_property(Property::new("verdict", case.verdict.to_string()));
        test.add_properties(case.seed.map(|seed| Property::new("seed", seed.to_string())));
        if !case.command.is_empty() {
            test.add_property(Property::new("command", &*visible(&case.command)));
        }
        tests.add_test_case(test);
    }
    // CI servers show the sum, even for cases that ran at the same time.
    let time = duration(cases.iter().map(|case| duration(case.seconds).as_secs_f64()).sum());
    tests.set_time(time);
    let mut report = Report::new("rafture");
    report.set_time(time).add_test_suite(tests);
    report.to_string().expect("text can be written to memory")
}

/// The verdict as a test case. Its time is that of the run without the checkers, which have test cases of their own.
fn verdict_case(results: &Results, checkers: &[Case]) -> Case {
    let sentence = wording::verdict_sentence(results);
    let further = wording::further_reasons(results).into_iter().map(str::to_owned);
    let reasons = match results.verdict {
        Verdict::Valid => Vec::new(),
        _ => std::iter::once(sentence).chain(further).collect(),
    };
    Case {
        name: "verdict".to_owned(),
        seed: Some(results.seed),
        seconds: (results.seconds - checkers.iter().map(|case| case.seconds).sum::<f64>()).max(0.0),
        verdict: results.verdict,
        reasons,
        command: results.command.clone(),
    }
}

fn checker_case(results: &Results, name: &str, checker: &StoredCheck) -> Case {
    let failure =
        checker.counterexample.as_ref().map(|failure| format!("{}: {}", failure.anomaly, failure.sentence));
    Case {
        name: name.to_owned(),
        seed: Some(results.seed),
        seconds: checker.figures.seconds.unwrap_or(0.0),
        verdict: checker.verdict,
        reasons: failure.into_iter().chain(checker.sentences()).collect(),
        command: results.command.clone(),
    }
}

fn status(case: &Case) -> TestCaseStatus {
    let mut status = match case.verdict {
        Verdict::Valid => return TestCaseStatus::success(),
        Verdict::Vacuous => TestCaseStatus::skipped(),
        Verdict::Unknown | Verdict::Harness => TestCaseStatus::non_success(NonSuccessKind::Error),
        Verdict::Invalid => TestCaseStatus::non_success(NonSuccessKind::Failure),
    };
    let first = case.reasons.first().map_or("no reason was recorded", String::as_str);
    let mut description = case.reasons.join("\n");
    if !case.command.is_empty() {
        description.push_str(&format!("\n\nrepeat it with:\n{}", case.command));
    }
    status.set_type(case.verdict.to_string());
    status.set_message(&*visible(first)).set_description(&*visible(&description));
    status
}

fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::results::INTERRUPTION;
    use crate::sample;

    fn case_of(verdict: Verdict, reason: &str) -> Case {
        Case {
            name: format!("{verdict} run"),
            seed: Some(7),
            seconds: 1.5,
            verdict,
            reasons: vec![reason.to_owned()],
            command: "rafture run --seed 7".to_owned(),
        }
    }

    #[test]
    fn only_valid_passes() {
        let verdicts =
            [Verdict::Valid, Verdict::Vacuous, Verdict::Unknown, Verdict::Harness, Verdict::Invalid];
        let xml = xml("nightly", &verdicts.map(|verdict| case_of(verdict, "because")));
        assert!(xml.contains(r#"tests="5" skipped="1" errors="2" failures="1""#), "{xml}");
        for element in [
            r#"<skipped message="because" type="vacuous">"#,
            r#"<error message="because" type="unknown">"#,
            r#"<error message="because" type="harness">"#,
            r#"<failure message="because" type="invalid">"#,
        ] {
            assert!(xml.contains(element), "{element} is not in {xml}");
        }
        assert!(xml.contains("repeat it with:\nrafture run --seed 7"), "{xml}");
    }

    #[test]
    fn a_run_has_a_case_for_its_verdict_and_one_for_each_checker() {
        let xml = run(&sample::invalid_results());
        assert!(xml.contains(r#"<testsuite name="register" tests="3""#), "{xml}");
        assert!(xml.contains(r#"<testcase name="verdict" classname="register" time="5.500">"#), "{xml}");
        assert!(xml.contains(r#"<testcase name="linearizability""#), "{xml}");
        assert!(xml.contains("stale read: client 4 read x = 3"), "{xml}");
    }

    /// A CI server compares tests with those of the night before by their names.
    #[test]
    fn two_runs_with_other_seeds_differ_in_properties_only() {
        let first = sample::results();
        let second = Results { seed: 4_711, run: "20260725T091502-4711".into(), ..first.clone() };
        let names = |results: &Results| -> Vec<String> {
            let xml = run(results);
            assert!(xml.contains(&format!(r#"<property name="seed" value="{}"/>"#, results.seed)), "{xml}");
            xml.lines().filter(|line| line.contains("<test")).map(str::to_owned).collect()
        };
        assert_eq!(names(&first), names(&second));
    }

    #[test]
    fn the_time_of_a_suite_is_the_sum_of_its_cases() {
        let case = |seconds| Case { seconds, ..case_of(Verdict::Valid, "") };
        let xml = xml("nightly", &[case(1.5), case(2.25)]);
        let suite = xml.lines().find(|line| line.contains("<testsuite ")).expect("a suite");
        assert!(suite.contains(r#"time="3.750""#), "{suite}");
        let mut results = sample::results();
        let checker = results.checkers.get_mut("linearizability").expect("a checker");
        checker.figures.seconds = Some(1.25);
        let xml = run(&results);
        let times: Vec<&str> = xml.split(r#"time=""#).skip(1).map(|rest| &rest[..5]).collect();
        assert_eq!(times, ["5.500", "5.500", "4.250", "1.250", "0.000"], "{xml}");
    }

    #[test]
    fn a_stopped_run_says_so() {
        let checker = json!({"verdict": "unknown", "reason": "stopped after 8.0 s of 60.0 s"});
        let mut results = Results { verdict: Verdict::Unknown, ..sample::results() };
        results.reasons = vec!["a checker ran out of time".into(), "stopped after 8.0 s of 60.0 s".into()];
        results.checkers.insert(INTERRUPTION.into(), serde_json::from_value(checker).expect("a checker"));
        let xml = run(&results);
        assert!(xml.contains(r#"<error message="Stopped after 8.0 s of 60.0 s" type="unknown">"#), "{xml}");
        // Whatever the verdict is.
        results.verdict = Verdict::Harness;
        assert!(run(&results).contains("stopped after 8.0 s of 60.0 s"));
    }

    /// XML 1.0 forbids most control characters. One of them would make the whole file invalid.
    #[test]
    fn no_text_can_make_the_file_invalid() {
        let hostile = "</testcase>\0\u{1b}[31m & \"]]>\u{202e}\u{ffff}\n../..";
        let mut case = case_of(Verdict::Invalid, hostile);
        case.name = hostile.to_owned();
        case.command = hostile.to_owned();
        let xml = xml(hostile, &[case]);
        assert_eq!(xml.matches("</testcase>").count(), 1, "{xml}");
        let is_forbidden = |character: char| character < ' ' && character != '\n' && character != '\t';
        assert!(!xml.contains(is_forbidden) && !xml.contains(['\u{ffff}', '\u{202e}']), "{xml}");
        assert!(xml.contains(r"&lt;/testcase&gt;\u0000\u001b[31m &amp; &quot;]]&gt;\u202e\uffff"), "{xml}");
    }

    #[test]
    fn an_invalid_duration_becomes_zero() {
        let case = Case { seconds: f64::NAN, ..case_of(Verdict::Valid, "") };
        assert!(xml("nightly", &[case]).contains(r#"time="0.000""#));
    }
}
