//! `[status]` and `[groups.NAME]`: how a node is asked for its term, role and indexes, and where they are in the response.

use rafture_checker::raft::samples::{Promises, Sample};
use rafture_checker::trace::Role;
use serde::Deserialize;
use serde_json::Value;

use super::expression::{Expression, OfResponse, Pattern, Variables, shown};
use super::probe::Probe;
use super::values::Time;

/// The most groups in one response, and in one cluster.
pub(crate) const GROUPS_MAX: usize = 2000;
/// The keys that `[status]` cannot have.
pub(crate) const KEYS_OF_GROUPS: [&str; 7] = ["kind", "each", "id", "of-key", "serves", "raft", "promises"];

/// What one node says about one group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replica {
    /// `None` without `each`.
    pub(crate) id: Option<String>,
    pub(crate) sample: Sample,
    /// The fields of its status that `serves` needs.
    pub(crate) answer: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct StatusDescription {
    pub(crate) ask: Option<Probe>,
    /// The last line of the log that matches is the response, and the named groups are its fields.
    pub(crate) log: Option<Pattern>,
    pub(crate) interval: Option<Time>,
    term: Option<OfResponse>,
    pub(crate) role: Option<OfResponse>,
    vote: Option<OfResponse>,
    leader: Option<OfResponse>,
    last: Option<OfResponse>,
    commit: Option<OfResponse>,
    applied: Option<OfResponse>,
    snapshot: Option<OfResponse>,
    members: Option<OfResponse>,
    hash: Option<OfResponse>,
    hash_at: Option<OfResponse>,
    /// The nodes to ask.
    pub(crate) kind: Option<String>,
    /// The statuses in a response: a map from the ids of groups, or a list.
    pub(crate) each: Option<OfResponse>,
    /// The id in one of these statuses.
    pub(crate) id: Option<OfResponse>,
    /// The id of the group that has a key.
    pub(crate) of_key: Option<Expression>,
    /// Whether a group has what it needs to serve.
    pub(crate) serves: Option<Expression>,
    /// By default its groups follow Raft.
    pub(crate) raft: Option<bool>,
    pub(crate) promises: Option<Promises>,
}

impl StatusDescription {
    /// The names of the parts that are described.
    pub(crate) fn parts(&self) -> Vec<&'static str> {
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

    /// What a response says about each group. `fields` are those that `serves` needs, as [`Expression::fields_of`] gives them.
    /// It stops at the first group beyond [`GROUPS_MAX`].
    pub(crate) fn replicas(
        &self,
        response: &Variables,
        fields: &[Option<String>],
    ) -> Result<Vec<Replica>, String> {
        let replica = |id, status: &Variables| {
            Ok(Replica { id, sample: self.sample(status)?, answer: status.answer(fields) })
        };
        let Some(each) = &self.each else { return Ok(vec![replica(None, response)?]) };
        let statuses = each.entries(response, GROUPS_MAX + 1)?.into_iter().map(|(name_in_map, status)| {
            let id = read(&self.id, &status, "a text or a number", name)?.or(name_in_map);
            let hint = "hint: `id` says where a status has the id of its group";
            let id =
                id.ok_or_else(|| format!("`{}` is a list, so its groups have no ids ({hint})", **each))?;
            replica(Some(id.clone()), &status)
                .map_err(|error: String| format!("for the group `{id}`, {error}"))
        });
        statuses.collect()
    }

    fn sample(&self, answer: &Variables) -> Result<Sample, String> {
        let number = |part| read(part, answer, "a number", whole_number);
        let text = |part| read(part, answer, "a text or a number", name);
        Ok(Sample {
            term: number(&self.term)?,
            role: read(
                &self.role,
                answer,
                "leader, follower, candidate, pre-candidate, true or false",
                role,
            )?,
            learner: read(&self.role, answer, "a role", |value| Some(is_learner(value)))? == Some(true),
            vote: text(&self.vote)?,
            leader: text(&self.leader)?,
            last: number(&self.last)?,
            commit: number(&self.commit)?,
            applied: number(&self.applied)?,
            snapshot: number(&self.snapshot)?,
            members: read(&self.members, answer, "a list of names", |all| {
                all.as_array()?.iter().map(name).collect()
            })?,
            hash: text(&self.hash)?,
            hash_at: text(&self.hash_at)?,
        })
    }
}

/// One part of a sample. `none` and an empty text say that the node does not know it now.
fn read<T>(
    part: &Option<OfResponse>,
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

fn role_name(value: &Value) -> String {
    shown(value).to_lowercase().replace(['-', '_', ' '], "")
}

fn is_learner(value: &Value) -> bool {
    ["learner", "nonvoter", "observer"].contains(&&*role_name(value))
}

fn role(value: &Value) -> Option<Role> {
    match &*role_name(value) {
        _ if is_learner(value) => Some(Role::Follower),
        "leader" | "true" => Some(Role::Leader),
        "follower" | "false" => Some(Role::Follower),
        "candidate" => Some(Role::Candidate),
        "precandidate" => Some(Role::PreCandidate),
        _ => None,
    }
}
