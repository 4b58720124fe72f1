//! What a run has: its faults and its settings. A night counts them, and a user writes them after `with`.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The fault of a run that has lost unsynced data, by any fault.
pub const POWER_LOSS: &str = "power-loss";

/// One thing that a run has. Files have it as a word.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// A kind of fault, such as `kill`.
    Fault(String),
    /// `nodes=3`.
    Nodes(usize),
    /// `system=NAME`.
    System(String),
    /// `workload=NAME`.
    Workload(String),
    /// `NAME=VALUE` of an option of the system.
    Option(String, String),
}

/// A set of features. Files have it as a sorted list of words.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Features(BTreeSet<Feature>);

impl Feature {
    /// Whether it is no fault.
    pub fn is_setting(&self) -> bool {
        !matches!(self, Feature::Fault(_))
    }
}

impl From<&str> for Feature {
    fn from(word: &str) -> Feature {
        match word.split_once('=') {
            None => Feature::Fault(word.into()),
            Some(("nodes", count)) if let Ok(count) = count.parse() => Feature::Nodes(count),
            Some(("system", name)) => Feature::System(name.into()),
            Some(("workload", name)) => Feature::Workload(name.into()),
            Some((name, value)) => Feature::Option(name.into(), value.into()),
        }
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Feature::Fault(kind) => f.write_str(kind),
            Feature::Nodes(count) => write!(f, "nodes={count}"),
            Feature::System(name) => write!(f, "system={name}"),
            Feature::Workload(name) => write!(f, "workload={name}"),
            Feature::Option(name, value) => write!(f, "{name}={value}"),
        }
    }
}

impl Features {
    /// Whether it has the feature with this word.
    pub fn has(&self, word: &str) -> bool {
        self.contains(&word.into())
    }

    /// The size of the cluster.
    pub fn nodes(&self) -> Option<usize> {
        self.iter().find_map(|one| if let Feature::Nodes(count) = one { Some(*count) } else { None })
    }

    /// The names of the workloads.
    pub fn workloads(&self) -> impl Iterator<Item = &str> {
        self.iter().filter_map(|one| if let Feature::Workload(name) = one { Some(&**name) } else { None })
    }

    /// The kinds of the faults.
    pub fn faults(&self) -> impl Iterator<Item = &str> {
        self.iter().filter_map(|one| if let Feature::Fault(kind) = one { Some(&**kind) } else { None })
    }

    /// The features that are no faults.
    pub fn settings(&self) -> impl Iterator<Item = Feature> {
        self.iter().filter(|one| one.is_setting()).cloned()
    }

    /// The word of each feature, in alphabetical order.
    pub fn words(&self) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(self.iter().map(Feature::to_string)))
    }
}

impl Deref for Features {
    type Target = BTreeSet<Feature>;

    fn deref(&self) -> &BTreeSet<Feature> {
        &self.0
    }
}

impl DerefMut for Features {
    fn deref_mut(&mut self) -> &mut BTreeSet<Feature> {
        &mut self.0
    }
}

impl<F: Into<Feature>> FromIterator<F> for Features {
    fn from_iter<I: IntoIterator<Item = F>>(all: I) -> Features {
        Features(all.into_iter().map(Into::into).collect())
    }
}

impl Serialize for Features {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.words().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Features {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Features, D::Error> {
        Ok(Vec::<String>::deserialize(deserializer)?.iter().map(String::as_str).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_has_its_kind_and_is_stored_as_it_was() {
        let stored =
            r#"["fsync=off","kill","model=./m --a=1","nodes=3","nodes=x","system=etcd","workload=set"]"#;
        let all: Features = serde_json::from_str(stored).expect("a list");
        assert_eq!(serde_json::to_string(&all).expect("plain data"), stored);
        assert_eq!(Vec::from_iter(all.faults().chain(all.workloads())), ["kill", "set"]);
        assert_eq!((all.nodes(), all.settings().count()), (Some(3), 6));
    }
}
