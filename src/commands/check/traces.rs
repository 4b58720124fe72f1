//! `rafture check` with traces: all files together are one cluster, and get one verdict.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rafture_checker::ParseError;
use rafture_checker::raft::traces::recorded::{self, LocatedViolation, RecordedTrace, Report};
use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;
use serde_json::{Map, Value, json};

use super::budget::Budget;
use super::{CheckArguments, memory_bytes, print_unread, trace_files};
use crate::error::{Error, require, shown};
use crate::history_reader::unpack;

/// The name for `--format`.
pub(super) const FORMAT: &str = "trace";

const VACUOUS: &str = "no two nodes could be compared, so the traces prove nothing \
                       (hint: give the traces of all nodes, with `role` or `apply` events)";

/// The file of each node, by the name of the node.
type Files = BTreeMap<String, PathBuf>;

/// Checks the traces against the invariants of Raft.
pub(super) fn check(arguments: &CheckArguments) -> Result<Verdict, Error> {
    for (flag, is_given) in [
        ("--map", arguments.map.is_some()),
        ("--model", arguments.model != "auto"),
        ("--system", arguments.system.is_some()),
        ("--workload", arguments.workload.is_some()),
        ("--consistency", arguments.consistency.is_some()),
        ("--initial", arguments.initial.is_some()),
        ("--witness", arguments.witness.is_some()),
        ("--html", arguments.html.is_some()),
    ] {
        require(!is_given, &format!("`{flag}` is for histories, and these are traces (hint: leave it out)"))?;
    }
    let mut notices = Vec::new();
    let files = trace_files::by_node(&arguments.files, &mut notices)?;
    let budget = Arc::new(Budget::new(arguments.time_limit.0, memory_bytes(arguments)));
    let copied = files.clone();
    let (findings, notices) = match budget.run(&mut None, move |_| read_and_check(&copied, notices)) {
        Ok(checked) => checked?,
        Err(_) => {
            let reason = budget.correct_reason("the time limit was reached (hint: a higher `--time-limit`)");
            print_unread(&arguments.files[0], &reason, 0, arguments.json);
            return Ok(Verdict::Unknown);
        }
    };
    for notice in &notices {
        tracing::warn!("{notice}");
    }
    if arguments.json {
        print_json(&arguments.files[0], &files, &findings, &notices, budget.elapsed().as_secs_f64());
    } else {
        print_text(&files, &findings);
    }
    Ok(findings.verdict)
}

fn read_and_check(files: &Files, mut notices: Vec<String>) -> Result<(Report, Vec<String>), Error> {
    let mut traces = BTreeMap::new();
    for (node, file) in files {
        let unreadable = |source| Error::UnreadableFile(file.clone(), source, "");
        let invalid = |error: ParseError| Error::InvalidFile(file.clone(), error.into());
        let mut trace = RecordedTrace::default();
        let mut is_empty = true;
        for piece in unpack::open(file).map_err(unreadable)? {
            trace.feed(&piece.map_err(unreadable)?).map_err(invalid)?;
            is_empty = false;
        }
        let cut = trace.finish().map_err(invalid)?;
        notices.extend(cut.map(|line| format!("{}: line {line} is truncated and was left out", shown(file))));
        notices.extend(is_empty.then(|| format!("{}: the file is empty", shown(file))));
        traces.insert(node.clone(), trace);
    }
    let findings = recorded::check(traces);
    notices.extend(findings.notices.iter().map(|notice| plain(notice).to_string()));
    Ok((findings, notices))
}

fn print_text(files: &Files, findings: &Report) {
    let nodes: Vec<&str> = files.keys().map(String::as_str).collect();
    println!("traces of {}: {} ({} events)", nodes.join(", "), findings.verdict, findings.events);
    if findings.verdict == Verdict::Vacuous {
        println!("  {VACUOUS}");
    }
    for violation in &findings.violations {
        println!("  {}: {}", violation.invariant.title(), plain(&violation.sentence));
        for (node, line) in &violation.lines {
            println!("    {}:{line}", shown(&files[node]));
        }
    }
    let tested = findings.tested.iter().map(|(invariant, count)| format!("{} ({count})", invariant.title()));
    if !findings.tested.is_empty() {
        println!("  comparisons: {}", tested.collect::<Vec<_>>().join(", "));
    }
    for (invariant, needs) in &findings.untested {
        println!("  not tested: {}, which needs {needs}", invariant.title());
    }
}

/// It has the keys that the result of every history has, too.
fn print_json(first: &Path, files: &Files, findings: &Report, notices: &[String], seconds: f64) {
    let name = |file: &Path| Value::from(file.to_string_lossy());
    let violation = |violation: &LocatedViolation| {
        let line =
            |(node, line): &(String, u64)| json!({ "node": node, "file": name(&files[node]), "line": line });
        let lines: Vec<Value> = violation.lines.iter().map(line).collect();
        json!({ "invariant": violation.invariant, "sentence": violation.sentence, "lines": lines })
    };
    let tested = findings.tested.iter().map(|&(invariant, count)| (invariant.name().into(), count.into()));
    let untested =
        findings.untested.iter().map(|&(invariant, needs)| (invariant.name().into(), needs.into()));
    let line = json!({
        "file": name(first),
        "verdict": findings.verdict,
        "model": "raft",
        "engine": "invariants",
        "format": FORMAT,
        "operations": 0,
        "events": findings.events,
        "nodes": files.iter().map(|(node, file)| (node.clone(), name(file))).collect::<Map<_, _>>(),
        "seconds": seconds,
        "reason": (findings.verdict == Verdict::Vacuous).then_some(VACUOUS),
        "violations": findings.violations.iter().map(violation).collect::<Vec<_>>(),
        "tested": tested.collect::<Map<_, _>>(),
        "untested": untested.collect::<Map<_, _>>(),
        "notices": notices,
    });
    println!("{line}");
}
