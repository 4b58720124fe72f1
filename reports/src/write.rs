//! Writes all reports of a run.
//!
//! Everything is rendered before the first file is written, and each file is replaced atomically. `report.html` comes last:
//! if it exists, the other files exist as well.

use rafture_checker::history::History;
use rafture_checker::verdict::Verdict;

use crate::fault::{FaultSpan, LeaderChange};
use crate::junit;
use crate::measure::RunHistory;
use crate::messages;
use crate::node_log::{self, NodeLog};
use crate::page::{self, CounterexamplePage, ReportPage};
use crate::plot::{self, RenderError};
use crate::results::Results;
use crate::store::{RunFolder, StoreError};
use crate::violation::{self, ViolationSpan};

/// The data that reports show.
#[derive(Debug, Clone, Copy)]
pub struct RunView<'a> {
    /// The verdict and the figures.
    pub results: &'a Results,
    /// What the clients did.
    pub history: &'a RunHistory,
    /// The same with all values, as the checker saw it. Only needed if there is a violation.
    pub checked: Option<&'a History>,
    /// The faults of the ledger.
    pub faults: &'a [FaultSpan],
    /// The leader changes, in order of time.
    pub leaders: &'a [LeaderChange],
}

/// A report could not be written. This never changes a verdict.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// A file could not be written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A plot could not be drawn.
    #[error(transparent)]
    Render(#[from] RenderError),
}

/// Writes `results.json`.
pub fn write_results(folder: &RunFolder, results: &Results) -> Result<(), StoreError> {
    let mut json = serde_json::to_vec_pretty(results).expect("results are plain data with text keys");
    json.push(b'\n');
    folder.write_atomic("results.json", &json)
}

/// Writes all reports except `results.json`: plots, `summary.md`, `junit.xml`, `report.html`, and `counterexample.html` if a
/// client history has a violation.
///
/// The history may be empty, as it is after a cluster did not start.
pub fn write_reports(folder: &RunFolder, run: &RunView<'_>) -> Result<(), ReportError> {
    let plots = plot::draw(run)?;
    let counterexample = counterexample(run);
    let summary = page::summary_markdown(run.results);
    let violation = violation::span(run.results);
    let report = page::report_html(&ReportPage {
        run,
        plots: &plots,
        violation,
        logs: &logs(folder, run.results, violation),
        messages: &violation
            .map(|span| messages::explaining(folder.path(), run.results, span))
            .unwrap_or_default(),
        terms: &node_log::terms(folder.path(), run.results),
    });
    plot::write(folder, &plots, &plot::NAMES)?;
    match counterexample {
        Some(page) => folder.write_atomic(COUNTEREXAMPLE, page.as_bytes())?,
        None => folder.remove(COUNTEREXAMPLE)?,
    }
    folder.write_atomic("summary.md", summary.as_bytes())?;
    folder.write_atomic("junit.xml", junit::run(run.results).as_bytes())?;
    folder.write_atomic("report.html", report.as_bytes())?;
    Ok(())
}

/// The lines of the nodes that help with this verdict: around a violation, or the last ones before a crash.
fn logs(folder: &RunFolder, results: &Results, violation: Option<ViolationSpan>) -> Vec<NodeLog> {
    if let Some(span) = violation {
        return node_log::around(folder.path(), results, span.moment_ns);
    }
    let crashed = violation::crashed_nodes(results);
    let is_harness = results.verdict == Verdict::Harness;
    node_log::last_lines(folder.path(), |node| is_harness || crashed.contains(node))
}

/// The page for a violation in a client history. Other runs do not have it.
pub(crate) const COUNTEREXAMPLE: &str = "counterexample.html";

fn counterexample(run: &RunView<'_>) -> Option<String> {
    let results = run.results;
    let failures = results.failures();
    let (checker, failure) = failures.first()?;
    let history = run.checked?;
    let facts = [
        ("system", results.system.clone()),
        ("workload", results.workload.clone()),
        ("found by", results.finder(checker).to_owned()),
        ("operations", history.operations.len().to_string()),
        ("seed", results.seed.to_string()),
    ];
    let html =
        if results.is_own(checker) { page::own_counterexample_html } else { page::counterexample_html };
    Some(html(&CounterexamplePage {
        title: &format!("{} · {}", results.name, results.run),
        verdict: results.verdict,
        facts: &facts,
        reason: None,
        consistency: results.consistency(),
        failure: Some(failure),
        answer: results.answer.as_deref(),
        history,
        faults: run.faults,
        command: Some(&results.command),
        has_report: true,
    }))
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::EventKind;

    use super::*;
    use crate::sample;

    fn written(results: &Results) -> (tempfile::TempDir, RunFolder) {
        let store = tempfile::tempdir().expect("a temp folder");
        write_results(&in_folder(&store), results).expect("results");
        let folder = RunFolder::open(store.path()).expect("results make a run");
        rewrite(&folder, results);
        (store, folder)
    }

    fn in_folder(folder: &tempfile::TempDir) -> RunFolder {
        std::fs::write(folder.path().join("plan.json"), "{}").expect("a plan");
        RunFolder::open(folder.path()).expect("a plan makes a run")
    }

    fn rewrite(folder: &RunFolder, results: &Results) {
        let view = RunView {
            results,
            history: &RunHistory::of(&sample::history()),
            checked: Some(&History::of(&sample::history()).expect("a history")),
            faults: &sample::faults(),
            leaders: &sample::leaders(),
        };
        write_reports(folder, &view).expect("reports");
    }

    #[test]
    fn stored_results_are_equal_to_the_written_ones() {
        let results = sample::invalid_results();
        let (_store, folder) = written(&results);
        assert_eq!(folder.results().expect("stored results"), results);
    }

    /// The only `http://` is the name of the SVG namespace.
    #[test]
    fn the_page_refers_to_nothing_outside_itself() {
        let (_store, folder) = written(&sample::invalid_results());
        let page = folder.read("report.html").expect("a page");
        let page = page.replace(r#"xmlns="http://www.w3.org/2000/svg""#, "");
        // Links within the page: times on the axis, and parts of its drawings.
        let page = page.replace(r##"href="#t="##, "").replace("url(#fade)", "").replace("url(#arrow)", "");
        let page = page.replace(r#"href="counterexample.html""#, "").replace(r#"href="nodes/"#, "");
        for outside in ["http://", "https://", "src=", "href=", "url(", "@import", "<link"] {
            assert!(!page.contains(outside), "the page contains `{outside}`");
        }
    }

    #[test]
    fn the_page_shows_first_the_verdict_then_the_violation_then_the_time_axis() {
        let answer = Some("n3 answered; n4 was leader of term 7".into());
        let (_store, folder) = written(&Results { answer, ..sample::invalid_results() });
        let page = folder.read("report.html").expect("a page");
        assert_eq!(page.matches("</header>").count(), 1);
        let header = page.split("</header>").next().unwrap_or_default();
        assert_eq!(header.matches("had been written").count(), 1, "the sentence is there once: {header}");
        let positions: Vec<usize> = [
            "<h1>Invalid",
            "Stale read: client 4 read x = 3 after 4 had been written",
            "n3 answered; n4 was leader of term 7.",
            "behaves like a single server",
            "The violation",
            "A client is one connection",
            "no order explains this",
            "--seed 7",
            "<h2>Recovery time",
            "The run on a time axis",
            "Latency and throughput over time",
            "All faults",
            "the pid is gone",
            "The slowest operations",
        ]
        .into_iter()
        .map(|text| page.find(text).unwrap_or_else(|| panic!("`{text}` is missing in the page")))
        .collect();
        assert!(positions.is_sorted(), "{positions:?}");
    }

    /// People attach them to issues and mails, and a store has thousands of them.
    #[test]
    fn the_reports_of_twenty_thousand_operations_are_small() {
        let (_store, folder) = written(&sample::results());
        let mut history = Vec::new();
        for number in 0..20_000u64 {
            let (f, latency_us) =
                (if number % 3 == 0 { "write" } else { "read" }, 300 + number * 7_919 % 20_000);
            let invoked_ns = number * 400_000;
            history.push(sample::event(invoked_ns, number % 40, EventKind::Invoke, f));
            history.push(sample::event(invoked_ns + latency_us * 1_000, number % 40, EventKind::Ok, f));
        }
        history.sort_by_key(|event| event.time);
        let results = sample::results();
        let view = RunView {
            results: &results,
            history: &RunHistory::of(&history),
            checked: None,
            faults: &sample::faults(),
            leaders: &sample::leaders(),
        };
        write_reports(&folder, &view).expect("reports");
        let length = |file: std::path::PathBuf| file.metadata().map_or(0, |metadata| metadata.len());
        let plots = std::fs::read_dir(folder.path().join("plots")).expect("plots").flatten();
        let plots: u64 = plots.map(|entry| length(entry.path())).sum();
        let all =
            plots + length(folder.path().join("report.html")) + length(folder.path().join("summary.md"));
        assert!(all < 800_000, "{all} bytes, {plots} of them plots");
    }

    #[test]
    fn a_violation_of_an_earlier_report_is_removed() {
        let (_store, folder) = written(&sample::invalid_results());
        for file in ["plots/violation.svg", "counterexample.html"] {
            folder.read(file).expect("a violation is drawn");
        }
        rewrite(&folder, &sample::results());
        for file in ["plots/violation.svg", "counterexample.html"] {
            folder.read(file).expect_err("a valid run has none");
        }
    }
}
