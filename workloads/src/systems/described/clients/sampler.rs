//! Takes samples of the status of one node, with a probe or from its log.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::raft::samples::Sample;
use rafture_checker::trace::Role;
use tokio::time::{Instant, timeout};

use super::prober::{ProbeError, Prober};
use crate::systems::described::file::probe::Transport;
use crate::systems::described::file::status::{GROUPS_MAX, Replica};
use crate::systems::described::file::values::Time;
use crate::systems::described::plan::StatusSource;
use crate::systems::described::plan::logs::LogReader;
use crate::systems::{Boxed, Sampler};

/// The usual time between two samples that need no process.
const CHEAP_INTERVAL: Duration = Duration::from_millis(20);
/// How long a costly sample may take.
const COSTLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A node with more groups is asked less often, so that the cost of samples does not grow with their number,
const GROUPS_PER_INTERVAL: usize = 10;
/// but at least this often.
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The most values in a status with `each`. That is plenty for each group, and they need less than 1 GB of memory.
const VALUES_MAX: usize = 250 * GROUPS_MAX;

/// What a node says about each of its groups. `[status]` gives exactly one.
pub(crate) type Replicas = Arc<[Replica]>;

/// The latest response of a node to any of its samplers, with its time.
pub(crate) type Latest = Arc<Mutex<Option<(Instant, Result<Replicas, String>)>>>;

/// Asks one node for its status. Without `[status]` it asks `start.ready`, and its samples are empty.
pub(crate) struct StatusSampler {
    prober: Prober,
    /// The place of the table of groups, or `None` for `[status]`.
    table: Option<usize>,
    /// The fields of a status that `serves` needs.
    fields: Vec<Option<String>>,
    /// The number of groups in the latest response.
    groups: usize,
    log: LogReader,
    latest: Latest,
}

impl StatusSampler {
    pub(crate) fn new(mut prober: Prober, table: Option<usize>, latest: Latest) -> StatusSampler {
        if prober.plan.file.status_of(table).is_some_and(|status| status.each.is_some()) {
            prober.values_max = Some(VALUES_MAX);
        }
        let serves = prober.plan.file.status_of(table).and_then(|status| status.serves.as_ref());
        let fields = serves.map(|serves| serves.fields_of("answer")).unwrap_or_default();
        StatusSampler { prober, table, fields, groups: 0, log: LogReader::default(), latest }
    }

    /// Asks the node now.
    pub(crate) async fn replicas(&mut self) -> Result<Replicas, String> {
        let replicas = self.ask().await;
        self.remember(replicas)
    }

    async fn ask(&mut self) -> Result<Replicas, String> {
        let plan = Arc::clone(&self.prober.plan);
        let (parts, fields) = (plan.file.status_of(self.table), &self.fields);
        let node = self.prober.node().name.clone();
        // No later status would be smaller, so the run ends at once.
        let refuse = |what: String| {
            let hint = "hint: start the cluster with fewer groups";
            plan.mistake
                .get_or_init(|| format!("the status of {node} has {what}, which is the limit ({hint})"))
                .clone()
        };
        let sample = |variables: &_| {
            let replicas =
                parts.map_or(Ok(vec![Replica::default()]), |parts| parts.replicas(variables, fields))?;
            match replicas.len() > GROUPS_MAX {
                true => Err(refuse(format!("more than {GROUPS_MAX} groups"))),
                false => Ok(Replicas::from(replicas)),
            }
        };
        match plan.status_source(self.table).ok_or("the description has no status")? {
            StatusSource::Log(pattern) => sample(&self.log.read(&pattern.0, self.prober.node())?),
            StatusSource::Probe(probe) => {
                let response = match self.prober.send(probe, self.prober.number).await {
                    Err(ProbeError::TooLarge) => {
                        return Err(refuse(format!("more than {GROUPS_MAX} groups or {VALUES_MAX} values")));
                    }
                    other => other?,
                };
                sample(&response.variables).map_err(|error| format!("{error}: {response}"))
            }
        }
    }

    /// Whether a sample costs so much that it should serve several callers.
    pub(crate) fn is_costly(&self) -> bool {
        let has_many =
            self.prober.plan.file.status_of(self.table).is_some_and(|status| status.each.is_some());
        has_many || self.interval().max(self.usual_interval()) > CHEAP_INTERVAL
    }

    /// The latest sample, if it is so young that no sampler would have asked again. Otherwise a new one.
    pub(crate) async fn recent(&mut self) -> Result<Replicas, String> {
        let latest = self.latest.lock().expect("no panic with the lock").clone();
        if let Some((_, sample)) = latest.filter(|(time, _)| time.elapsed() < 2 * self.interval()) {
            return sample;
        }
        let sample = timeout(COSTLY_TIMEOUT, self.ask()).await;
        self.remember(sample.unwrap_or_else(|_| Err(format!("no answer within {COSTLY_TIMEOUT:?}"))))
    }

    fn remember(&mut self, sample: Result<Replicas, String>) -> Result<Replicas, String> {
        self.groups = sample.as_ref().map_or(self.groups, |replicas| replicas.len());
        *self.latest.lock().expect("no panic with the lock") = Some((Instant::now(), sample.clone()));
        sample
    }

    /// A process takes CPU time from the nodes, above all one that starts for each sample.
    fn usual_interval(&self) -> Duration {
        let Some(StatusSource::Probe(probe)) = self.prober.plan.status_source(self.table) else {
            return CHEAP_INTERVAL;
        };
        match probe.transport {
            Transport::Command(_) => Duration::from_millis(250),
            Transport::Message(_) => Duration::from_millis(50),
            Transport::Http { .. } | Transport::Grpc { .. } | Transport::Resp { .. } => CHEAP_INTERVAL,
        }
    }
}

impl Sampler for StatusSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move { Ok(most_telling(&self.replicas().await?)) })
    }

    fn interval(&self) -> Duration {
        let given = self.prober.plan.file.status_of(self.table).and_then(|status| status.interval);
        let for_groups = (CHEAP_INTERVAL * (self.groups / GROUPS_PER_INTERVAL) as u32).min(INTERVAL_MAX);
        given.map_or(self.usual_interval().max(for_groups), |Time(interval)| interval)
    }
}

/// One sample for a node: that of a group which it leads, if there is one.
pub(crate) fn most_telling(replicas: &[Replica]) -> Sample {
    let leading = replicas.iter().find(|replica| replica.sample.role == Some(Role::Leader));
    leading.or(replicas.first()).map(|replica| replica.sample.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use rafture_checker::trace::Role;

    use super::*;
    use crate::systems::described::tests::{described, layout};

    /// The sample of a node whose command prints this.
    async fn sample(printed: &str, parts: &str) -> Result<Sample, String> {
        let text = format!(
            "client = 'resp'\nnode.command = ['a']\n[status]\nask.command = ['printf', '{printed}']\n{parts}"
        );
        let prober = Prober::new(&described(&text), &Arc::new(layout(1)), 0);
        StatusSampler::new(prober, None, Latest::default()).sample().await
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
