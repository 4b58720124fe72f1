//! `[facts]`: the lines of a node's logs that prove a situation.

use serde::Deserialize;

use super::expression::Pattern;

/// A system may have no line for some facts.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(
    default,
    deny_unknown_fields,
    rename_all = "kebab-case",
    expecting = "a table of regular expressions"
)]
pub struct LogFacts {
    installed_snapshot: Option<Pattern>,
    started_from_snapshot: Option<Pattern>,
    truncated_log: Option<Pattern>,
    candidate: Option<WithTerm>,
}

/// What has happened in a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFact {
    /// It has got a snapshot from another node.
    InstalledSnapshot,
    /// It has started from a snapshot on its own disk.
    StartedFromSnapshot,
    /// It has removed entries that conflict with those of its leader.
    TruncatedLog,
    /// It asks for votes in this term.
    Candidate(u64),
}

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
struct WithTerm(Pattern);

impl TryFrom<String> for WithTerm {
    type Error = String;

    fn try_from(source: String) -> Result<WithTerm, String> {
        let pattern = Pattern::try_from(source)?;
        match pattern.0.capture_names().any(|name| name == Some("term")) {
            true => Ok(WithTerm(pattern)),
            false => Err(format!(r"`{}` has no group for the term (hint: add `(?<term>\d+)`)", pattern.0)),
        }
    }
}

impl LogFacts {
    /// One example of each kind of fact that has a line.
    pub fn kinds(&self) -> impl Iterator<Item = NodeFact> {
        let snapshot = self.installed_snapshot.as_ref().map(|_| NodeFact::InstalledSnapshot);
        let truncation = self.truncated_log.as_ref().map(|_| NodeFact::TruncatedLog);
        let start = self.started_from_snapshot.as_ref().map(|_| NodeFact::StartedFromSnapshot);
        [snapshot, start, truncation, self.candidate.as_ref().map(|_| NodeFact::Candidate(0))]
            .into_iter()
            .flatten()
    }

    /// The regular expression for a kind of fact.
    pub fn line_of(&self, fact: NodeFact) -> Option<&str> {
        let pattern = match fact {
            NodeFact::InstalledSnapshot => self.installed_snapshot.as_ref(),
            NodeFact::StartedFromSnapshot => self.started_from_snapshot.as_ref(),
            NodeFact::TruncatedLog => self.truncated_log.as_ref(),
            NodeFact::Candidate(_) => self.candidate.as_ref().map(|WithTerm(pattern)| pattern),
        };
        pattern.map(|pattern| pattern.0.as_str())
    }

    /// What this line reports. Most lines report nothing.
    pub fn read(&self, line: &str) -> Option<NodeFact> {
        let matches = |pattern: &Option<Pattern>| pattern.as_ref().is_some_and(|one| one.0.is_match(line));
        if matches(&self.installed_snapshot) {
            Some(NodeFact::InstalledSnapshot)
        } else if matches(&self.started_from_snapshot) {
            Some(NodeFact::StartedFromSnapshot)
        } else if matches(&self.truncated_log) {
            Some(NodeFact::TruncatedLog)
        } else {
            let WithTerm(Pattern(pattern)) = self.candidate.as_ref()?;
            pattern.captures(line)?.name("term")?.as_str().parse().ok().map(NodeFact::Candidate)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_etcd_and_nats_are_told_from_similar_ones() {
        for (system, line, fact) in [
            (
                "etcd",
                "7a [commit: 90] restored snapshot [index: 90, term: 2]",
                Some(NodeFact::InstalledSnapshot),
            ),
            ("etcd", "7a [commit: 90] ignored snapshot [index: 80, term: 2]", None),
            (
                "etcd",
                "found conflict at index 9 [existing term: 2, conflicting term: 3]",
                Some(NodeFact::TruncatedLog),
            ),
            (
                "etcd",
                r#"snapshot from WAL record","snapshot-index":51,"#,
                Some(NodeFact::StartedFromSnapshot),
            ),
            ("etcd", r#"snapshot from WAL record","snapshot-index":0,"#, None),
            ("etcd", "7a became candidate at term 12", Some(NodeFact::Candidate(12))),
            ("etcd", "7a became pre-candidate at term 12", None),
            (
                "nats",
                "[INF] Catchup for stream 'a > b' complete (took 3ms)",
                Some(NodeFact::InstalledSnapshot),
            ),
            ("nats", "[WRN] Catchup for stream 'a > b' stalled", None),
            ("redis", "7a became candidate at term 12", None),
        ] {
            let system = crate::systems::named(system).expect("a system");
            assert_eq!(system.profile().log_facts.read(line), fact, "{line}");
        }
    }

    #[test]
    fn a_candidate_needs_its_term() {
        let error = toml::from_str::<LogFacts>("candidate = 'campaigns'").expect_err("no group");
        assert!(error.message().contains("has no group for the term"), "{error}");
    }
}
