//! Where the guarantees of a system end. A campaign that draws its runs stays within them, so documented behaviour is no failure.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::models::ModelKind;
use serde::Deserialize;

use super::{System, supported_workloads};
use crate::workload;

/// What a value of an option gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GivesUp {
    /// A power loss may take acknowledged writes.
    Durability,
    /// Answers may be wrong even without a power loss.
    Consistency,
}

/// The limits of what a system guarantees.
#[derive(Debug, Clone, Default)]
pub struct Guarantees {
    /// By `NAME=VALUE`.
    pub options: BTreeMap<String, GivesUp>,
    /// The numbers of nodes that its configuration fits. Empty if it fits all.
    pub cluster_sizes: Vec<usize>,
    /// The only workload that it is meant to pass, if it replicates asynchronously.
    pub workload: Option<String>,
    /// It does not guarantee to serve, or to keep its data, when any minority fails.
    pub lacks_safe_failover: bool,
}

/// Why a workload would accuse a program falsely. `version` is the first line that the program prints for `--version`.
pub fn too_old(version: &str, workload: &str) -> Option<String> {
    let number = version.strip_prefix("etcd Version: ")?;
    let parts = Vec::from_iter(number.split('.').map_while(|part| part.parse::<u32>().ok()));
    // An older server ignores the fields of requests that it does not know.
    (parts.get(..2)? < &[3, 4][..] && workload::find(workload).ok()?.model() == ModelKind::Etcd).then(|| {
        format!("the workload `{workload}` needs etcd 3.4 or later, not {number} (hint: --workload watch)")
    })
}

/// The workloads that a system supports, each with the number of different requests that it sends.
pub fn workloads_by_variety(system: &dyn System) -> Vec<(String, usize)> {
    let variety = |name: String| {
        let workload = super::workloads(system, &name).ok()?.pop()?;
        if workload.as_own().is_some() {
            return Some((name, workload.operations().len()));
        }
        let sample = workload::sample(&*workload);
        Some((name, BTreeSet::from_iter(sample.iter().map(|operation| &operation.f)).len()))
    };
    supported_workloads(system).into_iter().filter_map(variety).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::named;

    #[test]
    fn only_the_workloads_of_etcds_own_api_need_a_newer_version() {
        for (version, workload, is_too_old) in [
            ("3.2.20", "revisions", true),
            ("3.2.20", "watch", false),
            ("3.4.0-rc.1", "revisions", false),
            ("3.10.1", "kubernetes", false),
        ] {
            assert_eq!(
                too_old(&format!("etcd Version: {version}"), workload).is_some(),
                is_too_old,
                "{version} {workload}"
            );
        }
    }

    #[test]
    fn each_unsafe_value_is_a_value_of_an_option() {
        for name in ["etcd", "etcd@3.7.4", "nats", "zookeeper", "redis", "galera", "vault", "kafka@4.4.0"] {
            let system = named(name).expect(name);
            let all = system
                .profile()
                .options
                .iter()
                .flat_map(|one| one.values.iter().map(|value| format!("{}={value}", one.name)));
            let (all, given_up) = (Vec::from_iter(all), &system.profile().guarantees.options);
            assert!(
                !given_up.is_empty() && given_up.keys().all(|value| all.contains(value)),
                "{name}: {given_up:?}"
            );
        }
    }
}
