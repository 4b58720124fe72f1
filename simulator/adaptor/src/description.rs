//! What an adaptor says about its library before the first run. The names that it can use are listed in the manual.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Micros;
use crate::protocol::VERSION;

/// What a library needs, can do and promises.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Description {
    /// The version of the protocol.
    pub protocol: u32,
    /// The library and its version, for reports.
    pub name: String,
    /// The longest election timeout. All other times of a run are derived from it.
    pub election_timeout: Micros,
    /// The network that the library is made for.
    #[serde(default)]
    pub network: Network,
    /// The longest delay of a message under which the library promises progress. By default, a fiftieth of the election timeout.
    #[serde(default)]
    pub latency: Option<Micros>,
    /// Each clock may be faster or slower by this share, up to 0.5.
    #[serde(default)]
    pub drift: f64,
    /// The sizes of the clusters to try, from 1 to 7. By default 3, 4 and 5.
    #[serde(default)]
    pub nodes: Vec<usize>,
    /// The optional inputs that the adaptor handles, such as `read`.
    #[serde(default)]
    pub features: Vec<String>,
    /// The names of further calls of the library. See [`Input::Call`](crate::Input::Call).
    #[serde(default)]
    pub calls: Vec<String>,
    /// What the library promises beyond Raft, such as `pre-vote`.
    #[serde(default)]
    pub promises: Vec<String>,
    /// The faults that the library is not made for, and the checks that do not apply to it.
    #[serde(default)]
    pub without: Vec<String>,
    /// Each run takes one value of each setting. The first value should be the usual one.
    #[serde(default)]
    pub settings: BTreeMap<String, Vec<Value>>,
    /// What does not hold with some settings.
    #[serde(default)]
    pub exceptions: Vec<Exception>,
}

/// How messages travel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Network {
    /// Each message may be lost, repeated, or passed by later ones.
    #[default]
    Datagrams,
    /// Messages arrive in order and once, until their connection breaks. Nodes are told of each lost and each new connection.
    Connections,
}

/// Faults, features, calls, promises or checks that do not apply to the runs with some settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exception {
    /// The values that these settings must all have.
    pub when: BTreeMap<String, Value>,
    /// The names that do not apply then.
    pub without: Vec<String>,
}

fn owned(names: &[&str]) -> impl Iterator<Item = String> {
    names.iter().map(|&name| name.to_owned())
}

impl Description {
    /// A library that only takes proposals, over datagrams.
    pub fn new(name: &str, election_timeout: Micros) -> Description {
        Description {
            protocol: VERSION,
            name: name.to_owned(),
            election_timeout,
            network: Network::Datagrams,
            latency: None,
            drift: 0.0,
            nodes: Vec::new(),
            features: Vec::new(),
            calls: Vec::new(),
            promises: Vec::new(),
            without: Vec::new(),
            settings: BTreeMap::new(),
            exceptions: Vec::new(),
        }
    }

    /// The same with this network.
    #[must_use]
    pub fn network(mut self, network: Network) -> Description {
        self.network = network;
        self
    }

    /// The same with clocks that are faster or slower by up to this share.
    #[must_use]
    pub fn drift(mut self, drift: f64) -> Description {
        self.drift = drift;
        self
    }

    /// The same with these features too.
    #[must_use]
    pub fn features(mut self, names: &[&str]) -> Description {
        self.features.extend(owned(names));
        self
    }

    /// The same with these calls too.
    #[must_use]
    pub fn calls(mut self, names: &[&str]) -> Description {
        self.calls.extend(owned(names));
        self
    }

    /// The same with these promises too.
    #[must_use]
    pub fn promises(mut self, names: &[&str]) -> Description {
        self.promises.extend(owned(names));
        self
    }

    /// The same without these faults and checks.
    #[must_use]
    pub fn without(mut self, names: &[&str]) -> Description {
        self.without.extend(owned(names));
        self
    }

    /// The same with a setting that has one of these values in each run.
    #[must_use]
    pub fn setting<V: Into<Value>>(mut self, name: &str, values: impl IntoIterator<Item = V>) -> Description {
        self.settings.insert(name.to_owned(), values.into_iter().map(Into::into).collect());
        self
    }

    /// The same, but the names in `without` do not apply to runs in which `setting` has this value.
    #[must_use]
    pub fn except(mut self, setting: &str, value: impl Into<Value>, without: &[&str]) -> Description {
        let when = [(setting.to_owned(), value.into())].into();
        self.exceptions.push(Exception { when, without: owned(without).collect() });
        self
    }
}
