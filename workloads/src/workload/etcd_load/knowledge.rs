//! What the clients of one run know about etcd. It makes requests hit: no check depends on it.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::Share;
use crate::etcd_method::Method;
use crate::operation::Operation;

/// The places of fields in the list that a history has for a key.
pub(crate) const VALUE: usize = 1;
pub(crate) const MOD_REVISION: usize = 2;
pub(crate) const CREATE_REVISION: usize = 3;
pub(crate) const VERSION: usize = 4;
pub(crate) const LEASE: usize = 5;

/// Parts of the API that a run either uses or leaves out (swarm testing). A frequent bug in one of them then does not hide all others.
pub(crate) struct Features {
    pub(crate) users: bool,
    pub(crate) leases: bool,
    pub(crate) nested_transactions: bool,
    pub(crate) past_in_transactions: bool,
    /// Clients wait for the end of each compaction. Otherwise compactions queue up, and the store never rests in one.
    pub(crate) awaited_compactions: bool,
}

pub(crate) struct Knowledge {
    pub(crate) features: Features,
    /// The highest revision in any response, and that of the latest compaction.
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    /// The latest version of each key that a response has shown.
    keys: BTreeMap<String, Value>,
    pub(crate) leases: Vec<u64>,
    pub(crate) roles: Vec<String>,
    pub(crate) has_auth: bool,
    pub(crate) is_role_change_due: bool,
    /// The size of values in this phase.
    pub(super) padding: usize,
    weights: Vec<u32>,
    /// The operations until the next phase.
    remaining: u32,
    random: ChaCha8Rng,
}

impl Knowledge {
    pub(super) fn new(seed: [u8; 32]) -> Knowledge {
        let mut random = ChaCha8Rng::from_seed(seed);
        let [users, leases, nested_transactions, past_in_transactions, awaited_compactions] = random.random();
        let features =
            Features { users, leases, nested_transactions, past_in_transactions, awaited_compactions };
        let (keys, leases, roles, weights) = <_>::default();
        Knowledge {
            features,
            revision: 1,
            compacted: 1,
            keys,
            leases,
            roles,
            has_auth: false,
            is_role_change_due: false,
            padding: 0,
            weights,
            remaining: 0,
            random,
        }
    }

    /// The weights for the next operation. One constant mix would never let the store grow, or rest, or be compacted again and again.
    pub(super) fn next_weights(&mut self, mix: &[Share]) -> &[u32] {
        if self.remaining == 0 {
            self.remaining = self.random.random_range(100..1000);
            self.padding = *[0, 0, 1000, 5000].choose(&mut self.random).expect("there is a choice");
            self.weights = mix
                .iter()
                .map(|share| *share.weights.choose(&mut self.random).expect("there is a choice"))
                .collect();
        }
        self.remaining -= 1;
        &self.weights
    }

    /// A field of a key. `None` if the key probably does not exist.
    pub(crate) fn field(&self, key: &str, place: usize) -> Option<Value> {
        self.keys.get(key).filter(|known| known[VERSION] != 0).map(|known| known[place].clone())
    }

    pub(crate) fn forget(&mut self, key: &str) {
        self.keys.remove(key);
    }

    pub(super) fn learn(&mut self, operation: &Operation, result: &Value) {
        self.revision = self.revision.max(result["header"]["revision"].as_i64().unwrap_or(0));
        match Method::named(&operation.f) {
            Some(Method::AuthEnable) => self.has_auth = true,
            Some(Method::LeaseGrant) => self.leases.extend(operation.value["id"].as_u64()),
            Some(Method::RoleDelete) => self.roles.retain(|role| operation.value["role"] != *role),
            _ => self.learn_keys(result),
        }
    }

    /// Finds the keys anywhere in a response. Only they are lists that begin with a string.
    fn learn_keys(&mut self, part: &Value) {
        match (part, part[0].as_str()) {
            (_, Some(key)) => {
                let known = self.keys.get(key).and_then(|known| known[MOD_REVISION].as_i64());
                if known < part[MOD_REVISION].as_i64() {
                    self.keys.insert(key.to_owned(), part.clone());
                }
            }
            (Value::Array(items), _) => items.iter().for_each(|item| self.learn_keys(item)),
            (Value::Object(fields), _) => fields.values().for_each(|field| self.learn_keys(field)),
            _ => {}
        }
    }
}
