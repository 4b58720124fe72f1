//! The figures of each group of a cluster, as `results.json` has them. They belong to the checker `groups`.

use serde::{Deserialize, Serialize};

use crate::wording::{counted, duration_or_dash};

/// So many groups have their leaders in the results, and a row in the timeline.
pub const DRAWN_MAX: usize = 100;

/// All groups of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupFigures {
    /// The name of each kind, and the names of its nodes.
    pub kinds: Vec<(String, Vec<String>)>,
    /// The one with the longest recovery time comes first.
    pub each: Vec<Group>,
    /// When the load ended.
    pub end_ms: f64,
}

/// One group. Times are since the start of the run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    pub name: String,
    /// At the end. A group that has vanished has none.
    pub members: Vec<String>,
    /// `None` if it has no keys, or if it is not known which.
    pub requests: Option<u64>,
    /// How often it did not serve.
    pub outages: usize,
    /// Its outage with the longest recovery time.
    pub worst: Option<Outage>,
    /// Each leader, with the first and the last time at which it said that it leads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leaders: Vec<(String, u64, u64)>,
}

/// One time in which a group did not serve.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outage {
    pub from_ms: f64,
    /// Its length without the forced time.
    pub recovery_ms: f64,
    /// The part in which the group lacked what it needs.
    pub forced_ms: f64,
    /// The load ended before it did.
    pub at_least: bool,
    /// The latest fault that had begun by then.
    pub fault: Option<String>,
}

impl GroupFigures {
    /// How many groups got no request. `None` if it is not known which group has a key.
    pub fn without_request(&self) -> Option<usize> {
        let counts = Vec::from_iter(self.each.iter().filter_map(|group| group.requests));
        counts.first().map(|_| counts.iter().filter(|&&count| count == 0).count())
    }

    /// How many needed time to recover. An outage that the faults have forced from its start to its end needs none.
    pub fn disturbed(&self) -> usize {
        self.each.iter().flat_map(|group| &group.worst).filter(|worst| worst.recovery_ms > 0.0).count()
    }

    /// How many were disturbed, and which one took longest to recover.
    pub fn headline(&self) -> String {
        let (all, disturbed) = (counted(self.each.len() as u64, "group"), self.disturbed());
        match self.each.first().and_then(|group| Some((&group.name, group.worst.as_ref()?))) {
            None => format!("none of {all} had an outage"),
            Some(_) if disturbed == 0 => format!("none of {all} was out for longer than the faults forced"),
            // The recovery times of the run are those of its only group.
            Some((name, _)) if self.each.len() == 1 => format!("the group `{name}` had an outage"),
            Some((name, worst)) => format!(
                "{disturbed} of {all} had an outage, and `{name}` needed longest to recover: {}",
                worst.recovery()
            ),
        }
    }
}

impl Outage {
    pub(crate) fn recovery(&self) -> String {
        format!(
            "{}{}",
            if self.at_least { "at least " } else { "" },
            duration_or_dash(Some(self.recovery_ms))
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headline_counts_only_outages_that_the_faults_have_not_forced() {
        for (recoveries_ms, expected) in [
            (&[0.0, 0.0][..], "none of 2 groups was out for longer than the faults forced"),
            (&[1500.0, 0.0], "1 of 2 groups had an outage, and `a` needed longest to recover: 1.50 s"),
            (&[1500.0], "the group `a` had an outage"),
        ] {
            let group = |&recovery_ms: &f64| Group {
                name: "a".into(),
                outages: 1,
                worst: Some(Outage { recovery_ms, forced_ms: 200.0, ..Outage::default() }),
                ..Group::default()
            };
            let figures =
                GroupFigures { each: recoveries_ms.iter().map(group).collect(), ..GroupFigures::default() };
            assert_eq!(figures.headline(), expected);
        }
    }
}
