//! Faults and leader changes on the time axis of a run.
//!
//! This module reads the fault ledger `faults.jsonl`. Each line of the ledger records one step of one fault,
//! and the lines of a fault share its `id`. A [`FaultSpan`] holds all steps of one fault.

use std::collections::BTreeMap;

use serde::Deserialize;

/// One fault, from the plan to the end. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FaultSpan {
    /// The number of the fault in the ledger.
    pub id: u64,
    /// `kill`, `pause`, `partition`, …
    pub kind: String,
    /// Kind, shape, strength and target, as on the command line: `partition:bridge@leader`.
    pub label: String,
    /// The target nodes.
    pub nodes: Vec<String>,
    /// The nodes that cannot be relied on while the fault is active.
    pub affected: Vec<String>,
    /// What the fault does in detail.
    pub detail: String,
    /// The colour of the fault in plots, such as `#cc6677`. Older ledgers have none.
    pub color: Option<String>,
    /// Whether the fault can lose data that a node had synced to disk.
    pub loses_synced_data: bool,
    /// When the controller was about to inject the fault.
    pub planned_ns: u64,
    /// When the fault became active.
    pub applied_ns: Option<u64>,
    /// When a probe showed that the fault took effect.
    pub proven_ns: Option<u64>,
    /// When the fault was over.
    pub undone_ns: Option<u64>,
    /// What the probe measured.
    pub evidence: Option<String>,
    /// Why the fault could not be applied or undone.
    pub error: Option<String>,
    /// What the cluster has responded, if that error is its refusal to apply or to undo the fault.
    pub refusal: Option<String>,
    /// The cluster did not carry out what the fault asked of it.
    pub is_declined: bool,
    /// Microseconds from the decision until the fault was active.
    pub took_us: Option<u64>,
}

/// A node became leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderChange {
    /// Nanoseconds since the start of the run. Negative if the node was elected before the clients started.
    pub time_ns: i64,
    /// The new leader.
    pub node: String,
    /// The term of the new leader, or 0 if it is not known.
    pub term: u64,
}

/// The file of a run with the leaders that its nodes have reported.
pub const SEEN_LEADERS: &str = "leaders.jsonl";

/// A line of that file: the first time at which a node was seen to lead, after another one.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Seen {
    pub time: i64,
    pub node: String,
    /// 0 if it is not known.
    #[serde(default)]
    pub term: u64,
}

/// The content of that file. A run with traces has none.
pub fn seen_leaders(run: &std::path::Path) -> Vec<LeaderChange> {
    let text = std::fs::read_to_string(run.join(SEEN_LEADERS)).unwrap_or_default();
    let seen = text.lines().map_while(|line| serde_json::from_str(line).ok());
    seen.map(|Seen { time, node, term }| LeaderChange { time_ns: time, node, term }).collect()
}

impl LeaderChange {
    /// When one of these faults has killed this leader. A node that comes back must be elected again.
    pub(crate) fn killed_ns(&self, faults: &[FaultSpan]) -> Option<u64> {
        let kills = faults.iter().filter(|fault| restarts_nodes(&fault.kind) && !fault.kills_later());
        let times =
            kills.filter(|fault| fault.nodes.contains(&self.node)).filter_map(|fault| fault.applied_ns);
        times.filter(|time_ns| time_ns.cast_signed() >= self.time_ns).min()
    }

    /// The node, and after `between` its term if that is known.
    pub(crate) fn label(&self, between: &str) -> String {
        if self.term == 0 { self.node.clone() } else { format!("{}{between}{}", self.node, self.term) }
    }
}

/// A line of the ledger cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("cannot read line {line} of the fault ledger: {source}")]
pub struct LedgerError {
    line: usize,
    source: serde_json::Error,
}

/// Parses the text of `faults.jsonl`. Returns the faults in the order of their ids.
///
/// A killed controller can leave an incomplete last line. Such a line is ignored.
pub fn parse_ledger(text: &str) -> Result<Vec<FaultSpan>, LedgerError> {
    let mut spans = BTreeMap::<u64, FaultSpan>::new();
    for (number, line) in text.split_inclusive('\n').enumerate() {
        if line.trim().is_empty() {
            continue;
        }
        match serde_json::from_str::<LedgerLine>(&crate::migrate::ledger_line(line)) {
            Ok(line) => spans.entry(line.id).or_default().add(line),
            Err(_) if !line.ends_with('\n') => break,
            Err(source) => {
                return Err(LedgerError { line: number + 1, source });
            }
        }
    }
    Ok(spans.into_values().collect())
}

/// Whether this kind of fault kills nodes, and starts them again as the same members.
pub fn restarts_nodes(kind: &str) -> bool {
    ["kill", "power-loss", "torn-write", "crash-point", "swap-addresses", "amnesia", "rollback"]
        .contains(&kind)
}

impl FaultSpan {
    /// Whether a probe showed that the fault took effect.
    pub fn proven(&self) -> bool {
        self.proven_ns.is_some()
    }

    /// The time in which the fault was active, in nanoseconds. A fault that was never undone lasts until `end_ns`.
    /// `None` if the fault was never applied.
    pub fn active(&self, end_ns: u64) -> Option<(u64, u64)> {
        let from = self.applied_ns?;
        Some((from, self.undone_ns.unwrap_or(end_ns).max(from)))
    }

    /// Whether it kills again and again, or at a moment that it waits for. Then its start is not the time of the kill.
    pub(crate) fn kills_later(&self) -> bool {
        ["crash-point", "torn-write", "kill:"].iter().any(|name| self.label.starts_with(name))
    }

    /// The affected nodes. Ledgers that do not record them name the target nodes only.
    pub(crate) fn affected_nodes(&self) -> &[String] {
        if self.affected.is_empty() { &self.nodes } else { &self.affected }
    }

    fn add(&mut self, line: LedgerLine) {
        self.id = line.id;
        match line.state {
            State::Planned => self.planned_ns = line.time,
            State::Applied => (self.applied_ns, self.took_us) = (Some(line.time), line.took_us),
            State::Proven => self.proven_ns = Some(line.time),
            State::Undone => self.undone_ns = Some(line.time),
            // A cluster may still carry out what it has declined. If that cannot be undone, the fault was active.
            State::Failed if self.is_declined => {
                (self.is_declined, self.applied_ns) = (false, Some(self.planned_ns));
            }
            State::Failed | State::Skipped => {}
            State::Declined => self.is_declined = true,
        }
        if self.label.is_empty() {
            self.label = line.label();
            self.kind = line.kind;
        }
        if !line.nodes.is_empty() {
            self.nodes = line.nodes;
        }
        if !line.affected.is_empty() {
            self.affected = line.affected;
        }
        if !line.detail.is_empty() {
            self.detail = line.detail;
        }
        self.loses_synced_data |= line.loses_synced_data;
        self.color = self.color.take().or(line.color);
        self.evidence = match (self.evidence.take(), line.evidence) {
            (Some(earlier), Some(later)) => Some(format!("{earlier}; {later}")),
            (earlier, later) => earlier.or(later),
        };
        if line.error.is_some() {
            (self.error, self.refusal) = (line.error, line.refusal);
        }
    }
}

#[derive(Deserialize)]
struct LedgerLine {
    time: u64,
    id: u64,
    state: State,
    #[serde(default)]
    kind: String,
    shape: Option<String>,
    strength: Option<String>,
    target: Option<String>,
    #[serde(default)]
    nodes: Vec<String>,
    #[serde(default)]
    affected: Vec<String>,
    #[serde(default)]
    detail: String,
    color: Option<String>,
    #[serde(default)]
    loses_synced_data: bool,
    took_us: Option<u64>,
    evidence: Option<String>,
    error: Option<String>,
    refusal: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Planned,
    Applied,
    Proven,
    Undone,
    Failed,
    Declined,
    Skipped,
}

impl LedgerLine {
    fn label(&self) -> String {
        let part = |mark: &str, text: &Option<String>| {
            text.as_ref().map_or_else(String::new, |text| format!("{mark}{text}"))
        };
        format!(
            "{}{}{}{}",
            self.kind,
            part(":", &self.shape),
            part("=", &self.strength),
            part("@", &self.target)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEDGER: &str = r##"{"time":10,"id":0,"state":"planned","kind":"partition","shape":"bridge","target":"leader","nodes":["n1"],"affected":["n1"],"detail":"n1 | n2","color":"#88ccee"}
{"time":12,"id":0,"state":"applied","kind":"partition","took_us":37}
{"time":13,"id":1,"state":"planned","kind":"wipe","nodes":["n2"],"loses_synced_data":true}
{"time":15,"id":0,"state":"proven","kind":"partition","evidence":"10 of 10 probes failed"}
{"time":16,"id":1,"state":"failed","kind":"wipe","error":"no such process"}
{"time":90,"id":0,"state":"undone","kind":"partition","took_us":99}
"##;

    #[test]
    fn the_lines_of_a_fault_make_one_span() {
        let spans = parse_ledger(LEDGER).expect("a ledger");
        assert_eq!(spans.len(), 2);
        assert_eq!(
            spans[0],
            FaultSpan {
                id: 0,
                kind: "partition".into(),
                label: "partition:bridge@leader".into(),
                nodes: vec!["n1".into()],
                affected: vec!["n1".into()],
                detail: "n1 | n2".into(),
                color: Some("#88ccee".into()),
                loses_synced_data: false,
                planned_ns: 10,
                applied_ns: Some(12),
                proven_ns: Some(15),
                undone_ns: Some(90),
                evidence: Some("10 of 10 probes failed".into()),
                error: None,
                refusal: None,
                is_declined: false,
                took_us: Some(37),
            }
        );
        assert_eq!((spans[1].active(100), spans[1].loses_synced_data), (None, true));
        assert_eq!(spans[1].error.as_deref(), Some("no such process"));
    }

    #[test]
    fn a_declined_fault_that_cannot_be_undone_is_active_until_the_end() {
        for (last, active) in [("undone", None), ("failed", Some((10, 100)))] {
            let line =
                |state| format!("{{\"time\":10,\"id\":0,\"state\":\"{state}\",\"kind\":\"membership\"}}\n");
            let spans = parse_ledger(&["planned", "declined", last].map(line).concat()).expect("a ledger");
            assert_eq!(spans[0].active(100), active, "{last}");
        }
    }

    #[test]
    fn an_incomplete_last_line_is_ignored_and_a_damaged_line_is_an_error() {
        let cut = format!("{LEDGER}{{\"time\":91,\"id\":2,\"sta");
        assert_eq!(parse_ledger(&cut).expect("a cut ledger").len(), 2);
        let damaged = format!("nonsense\n{LEDGER}");
        let error = parse_ledger(&damaged).expect_err("damage").to_string();
        assert!(error.starts_with("cannot read line 1 of the fault ledger"), "{error}");
    }
}
