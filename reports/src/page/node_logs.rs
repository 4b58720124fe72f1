//! Lines of the nodes' logs and traces: around a violation, or the last ones before a node stopped.

use maud::{Markup, html};
use rafture_checker::verdict::Verdict;

use super::report::ReportPage;
use crate::node_log::{LOGS, Line, NodeLog};
use crate::wording;

/// With more lines in total, the lists are closed at first.
const OPEN_LINES_MAX: usize = 60;

/// The section. Empty if there are no lines to show.
pub(super) fn section(page: &ReportPage<'_>) -> Markup {
    let lines: usize = page.logs.iter().map(|log| log.lines.len()).sum();
    let sentence = wording::verdict_sentence(page.run.results);
    let is_open = |log: &NodeLog| lines <= OPEN_LINES_MAX || sentence.contains(&format!("`{}`", log.node));
    let title = match page.run.results.verdict {
        _ if page.violation.is_some() => "Logs of the nodes around the violation",
        Verdict::Harness => "Last log lines of the nodes",
        _ => "Last log lines of the crashed nodes",
    };
    html! {
        @if !page.logs.is_empty() {
            section {
                h2 { (title) }
                @for log in page.logs { (node(log, is_open(log))) }
                @if page.logs.iter().any(|log| files(log).next().is_some()) { p.note {
                    "Complete logs:"
                    @for log in page.logs { @for file in files(log) { " " a href={ "nodes/" (file) } { (file) } } }
                } }
            }
        }
    }
}

/// The files below `nodes/` that its lines come from.
fn files(log: &NodeLog) -> impl Iterator<Item = String> {
    let quoted = LOGS.into_iter().filter(|(source, _)| log.lines.iter().any(|line| line.source == *source));
    quoted.map(|(_, file)| format!("{}/{file}", log.node))
}

fn node(log: &NodeLog, is_open: bool) -> Markup {
    html! {
        details.log open[is_open] {
            summary {
                b { (log.node) } " "
                (wording::counted(log.lines.len() as u64, "line"))
                @if log.is_cut { " (there are more)" }
            }
            ol tabindex="0" aria-label=(format!("log lines of {}", log.node)) { @for line in &log.lines { (row(line)) } }
        }
    }
}

fn row(line: &Line) -> Markup {
    html! {
        li {
            span.when { @match line.time_ns {
                Some(time_ns) => (format!("{:.3} s", (time_ns / 1_000_000) as f64 / 1e3)),
                None => "–",
            } }
            span.source { (line.source) }
            span.line { (line.text) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_that_have_lines_are_linked() {
        let line = |source| Line { time_ns: None, source, text: String::new() };
        let log = NodeLog {
            node: "n2".into(),
            lines: ["trace", "stderr", "stderr"].map(line).into(),
            is_cut: false,
        };
        assert_eq!(Vec::from_iter(files(&log)), ["n2/stderr.log"]);
    }
}
