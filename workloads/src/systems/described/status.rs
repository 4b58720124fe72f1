//! `[status]`: how a node is asked for its term, role and indexes, and where they stand in the answer.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::samples::Sample;
use rafture_checker::trace::Role;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::description::Time;
use super::expression::{AboutAnswer, Pattern, Variables, shown};
use super::log_status::LogReader;
use super::question::{Asker, Question};
use crate::systems::{Boxed, Sampler};

/// The usual time between two questions: over a connection, to a client process, and by a command.
const INTERVALS: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(50), Duration::from_millis(250)];

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct StatusDescription {
    pub(super) ask: Option<Question>,
    /// The last line of the log that matches is the answer, and the named groups are its fields.
    pub(super) log: Option<Pattern>,
    interval: Option<Time>,
    term: Option<AboutAnswer>,
    role: Option<AboutAnswer>,
    vote: Option<AboutAnswer>,
    leader: Option<AboutAnswer>,
    last: Option<AboutAnswer>,
    commit: Option<AboutAnswer>,
    applied: Option<AboutAnswer>,
    snapshot: Option<AboutAnswer>,
    members: Option<AboutAnswer>,
    hash: Option<AboutAnswer>,
    hash_at: Option<AboutAnswer>,
}

impl StatusDescription {
    /// The names of the parts that are described.
    pub(super) fn parts(&self) -> Vec<&'static str> {
        let parts = [
            ("term", &self.term),
            ("role", &self.role),
            ("vote", &self.vote),
            ("leader", &self.leader),
            ("last", &self.last),
            ("commit", &self.commit),
            ("applied", &self.applied),
            ("snapshot", &self.snapshot),
            ("members", &self.members),
            ("hash", &self.hash),
            ("hash-at", &self.hash_at),
        ];
        parts.into_iter().filter(|(_, part)| part.is_some()).map(|(name, _)| name).collect()
    }

    pub(super) fn has_role(&self) -> bool {
        self.role.is_some()
    }

    /// The sample in an answer.
    pub(super) fn sample(&self, answer: &Variables) -> Result<Sample, String> {
        let number = |part| read(part, answer, "a number", whole_number);
        let text = |part| read(part, answer, "a text or a number", name);
        let mut sample = Sample::default();
        sample.term = number(&self.term)?;
        sample.role =
            read(&self.role, answer, "leader, follower, candidate, pre-candidate, true or false", role)?;
        sample.vote = text(&self.vote)?;
        sample.leader = text(&self.leader)?;
        sample.last = number(&self.last)?;
        sample.commit = number(&self.commit)?;
        sample.applied = number(&self.applied)?;
        sample.snapshot = number(&self.snapshot)?;
        sample.members =
            read(&self.members, answer, "a list of names", |all| all.as_array()?.iter().map(name).collect())?;
        sample.hash = text(&self.hash)?;
        sample.hash_at = text(&self.hash_at)?;
        Ok(sample)
    }
}

/// One part of a sample. `none` and an empty text say that the node does not know it now.
fn read<T>(
    part: &Option<AboutAnswer>,
    answer: &Variables,
    expected: &str,
    convert: impl Fn(&Value) -> Option<T>,
) -> Result<Option<T>, String> {
    let Some(part) = part else { return Ok(None) };
    let value = part.value(answer)?;
    if value.is_null() || value == "" {
        return Ok(None);
    }
    convert(&value).map(Some).ok_or_else(|| format!("`{}` is {value}, and not {expected}", **part))
}

/// Prometheus writes all numbers as floats: `3.0`, `1.2e+06`. Those above 2^53 may be rounded.
fn whole_number(value: &Value) -> Option<u64> {
    let text = shown(value);
    let is_exact = |float: &f64| float.fract() == 0.0 && (0.0..=(1_u64 << 53) as f64).contains(float);
    text.parse().ok().or_else(|| text.parse().ok().filter(is_exact).map(|float| float as u64))
}

fn name(value: &Value) -> Option<String> {
    (value.is_string() || value.is_number()).then(|| shown(value))
}

fn role(value: &Value) -> Option<Role> {
    match &*shown(value).to_lowercase().replace(['-', '_', ' '], "") {
        "leader" | "true" => Some(Role::Leader),
        "follower" | "learner" | "nonvoter" | "observer" | "false" => Some(Role::Follower),
        "candidate" => Some(Role::Candidate),
        "precandidate" => Some(Role::PreCandidate),
        _ => None,
    }
}

/// The latest answer of a node to any of its samplers, with its time.
pub(super) type Latest = Arc<Mutex<Option<(Instant, Result<Sample, String>)>>>;

/// Asks one node for its status. Without `[status]` it asks `start.ready`, and its samples are empty.
pub(super) struct StatusSampler {
    asker: Asker,
    log: LogReader,
    latest: Latest,
}

impl StatusSampler {
    pub(super) fn new(asker: Asker, latest: Latest) -> StatusSampler {
        StatusSampler { asker, log: LogReader::default(), latest }
    }

    async fn ask(&mut self) -> Result<Sample, String> {
        let (description, node) = (Arc::clone(&self.asker.description), self.asker.node);
        let Some(status) = &description.status else {
            let ready = description.start.ready.as_ref().ok_or("there is no question")?;
            return self.asker.ask(ready, node).await.map(|_| Sample::default());
        };
        if let Some(Pattern(pattern)) = &status.log {
            return status.sample(&self.log.read(pattern, &self.asker.layout.nodes[node])?);
        }
        let answer = self.asker.ask(status.ask.as_ref().expect("it was checked"), node).await?;
        status.sample(&answer.variables).map_err(|error| format!("{error}: {answer}"))
    }

    /// The latest answer, if it is so young that no sampler would have asked again.
    pub(super) fn recent(&self) -> Option<Result<Sample, String>> {
        let latest = self.latest.lock().expect("no panic with the lock");
        latest
            .as_ref()
            .filter(|(time, _)| time.elapsed() < 2 * self.interval())
            .map(|(_, answer)| answer.clone())
    }

    /// Whether an answer costs so much that it should serve several callers.
    pub(super) fn is_costly(&self) -> bool {
        self.interval() > INTERVALS[0]
            || self.asker.description.status_question().is_some_and(Question::needs_process)
    }

    pub(super) fn remember(&self, answer: &Result<Sample, String>) {
        *self.latest.lock().expect("no panic with the lock") = Some((Instant::now(), answer.clone()));
    }
}

impl Sampler for StatusSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move {
            let answer = self.ask().await;
            self.remember(&answer);
            answer
        })
    }

    fn interval(&self) -> Duration {
        let description = &self.asker.description;
        let given = description.status.as_ref().and_then(|status| status.interval);
        let usual = match description.status_question() {
            Some(question) if !question.command.is_empty() => INTERVALS[2],
            Some(question) if question.needs_process() => INTERVALS[1],
            _ => INTERVALS[0],
        };
        given.map_or(usual, |Time(interval)| interval)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{described, layout};
    use super::*;

    /// The sample of a node whose command prints this.
    async fn sample(printed: &str, parts: &str) -> Result<Sample, String> {
        let text = format!(
            "client = 'resp'\nnode.command = ['a']\n[status]\nask.command = ['printf', '{printed}']\n{parts}"
        );
        let asker = Asker::new(&described(&text), &Arc::new(layout(1)), 0);
        StatusSampler::new(asker, Latest::default()).sample().await
    }

    #[tokio::test]
    async fn the_parts_of_a_status_are_read_from_the_answer() {
        let parts = "term = 'answer.t'\nrole = 'answer.r'\nvote = 'answer.v'\nmembers = 'answer.m'";
        let found = sample(r#"{"t": "7", "r": "PreCandidate", "v": "", "m": ["{name}", 2]}"#, parts).await;
        let Sample { term, role, vote, members, commit, .. } = found.expect("a sample");
        assert_eq!((term, role, vote, commit), (Some(7), Some(Role::PreCandidate), None, None));
        assert_eq!(members, Some(vec!["n1".into(), "2".into()]));
    }

    #[tokio::test]
    async fn whole_floats_are_numbers_and_a_learner_follows() {
        let parts = "term = 'answer.t'\nrole = 'answer.r'\ncommit = 'answer.c'";
        let found = sample(r#"{"t": 3.0, "r": "Learner", "c": "1.2e+06"}"#, parts).await.expect("a sample");
        assert_eq!((found.term, found.role, found.commit), (Some(3), Some(Role::Follower), Some(1_200_000)));
        assert!(sample(r#"{"t": 3.5}"#, "term = 'answer.t'").await.is_err());
    }

    #[tokio::test]
    async fn what_is_not_understood_is_no_sample() {
        for (parts, expected) in [
            ("role = 'answer.role'", "`answer.role` is \"boss\", and not leader, "),
            ("term = 'answer.role'", "`answer.role` is \"boss\", and not a number"),
            ("term = 'answer.term'", "`answer.term` has no value"),
        ] {
            let error = sample("role: boss", parts).await.expect_err(parts);
            assert!(error.starts_with(expected) && error.ends_with("got `role: boss`"), "{error}");
        }
    }
}
