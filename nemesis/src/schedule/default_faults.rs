//! The faults of a run whose user names none. `docs/faults.md` lists them.

use std::time::Duration;

use crate::fault::FaultSpec;

const USUAL: &str = "kill,pause,partition,power-loss";
/// For short runs, and where disk faults are not possible.
const FEW: &str = "kill,pause,partition";
/// For systems whose nodes lose their data when they are killed.
const WITHOUT_KILLS: &str = "pause,partition";
/// Shorter runs have time for a few faults only.
const SHORT: Duration = Duration::from_secs(10);
/// A run of this length has time for more kinds of faults,
const LONG: Duration = Duration::from_secs(45);
/// which are these.
const MORE: [&str; 9] = [
    "torn-write",
    "crash-point",
    "slow-disk",
    "transfer",
    "membership",
    "snapshot",
    "loss",
    "hold",
    "swap-addresses",
];
/// Runs of this length also have faults after which a node may rightly end,
const VERY_LONG: Duration = Duration::from_secs(120);
/// which are these.
const RARE: [&str; 2] = ["io-error", "disk-full"];
/// Few systems promise to survive these.
const HARSH: [&str; 3] = ["swap-addresses", "io-error", "disk-full"];
/// These end a node.
const KILLING: [&str; 3] = ["torn-write", "crash-point", "swap-addresses"];
/// Proxies cannot inject these.
const NEED_NAMESPACES: [&str; 3] = ["loss", "hold", "swap-addresses"];

/// What the choice of faults depends on.
pub struct Conditions<'a> {
    /// The number of nodes.
    pub nodes: usize,
    /// How long faults are injected.
    pub time_limit: Duration,
    /// Whether disk faults are possible.
    pub has_disks: bool,
    /// Whether the nodes get network namespaces. It takes time to find out, so only long runs ask.
    pub has_namespaces: &'a dyn Fn() -> bool,
    /// Whether a node loses its data when it is killed.
    pub forgets_when_killed: bool,
    /// Whether the system promises to survive disk errors and exchanged addresses.
    pub survives_harsh_faults: bool,
    /// Whether the system and the run allow the fault with this name.
    pub allows: &'a dyn Fn(&str) -> bool,
}

/// Whether even a short default run has this kind of fault. No system can decline it.
pub fn is_basic(kind: &str) -> bool {
    USUAL.split(',').any(|basic| basic == kind)
}

/// The faults that are possible under these conditions, as [`crate::fault::parse`] reads them.
pub fn choose(conditions: &Conditions<'_>) -> String {
    let &Conditions { nodes, time_limit, has_disks, has_namespaces, allows, .. } = conditions;
    let lasts = |least| has_disks && time_limit >= least;
    let first = match (conditions.forgets_when_killed, lasts(SHORT)) {
        (true, _) => WITHOUT_KILLS,
        (false, true) => USUAL,
        (false, false) => FEW,
    };
    let more = MORE
        .into_iter()
        .filter(|_| lasts(LONG))
        .chain(RARE.into_iter().filter(|_| lasts(VERY_LONG)))
        .filter(|fault| conditions.survives_harsh_faults || !HARSH.contains(fault))
        .filter(|fault| !conditions.forgets_when_killed || !KILLING.contains(fault))
        .filter(|fault| allows(fault) && (!NEED_NAMESPACES.contains(fault) || has_namespaces()));
    let is_possible = |fault: &&str| fault.parse::<FaultSpec>().is_ok_and(|spec| spec.check(nodes).is_ok());
    first.split(',').filter(is_possible).chain(more).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_runs_get_more_faults_as_far_as_they_are_possible() {
        let lasting = |seconds| Conditions {
            nodes: 5,
            time_limit: Duration::from_secs(seconds),
            has_disks: true,
            has_namespaces: &|| true,
            forgets_when_killed: false,
            survives_harsh_faults: true,
            allows: &|fault| fault != "membership",
        };
        let more = format!("{USUAL},torn-write,crash-point,slow-disk,transfer,snapshot");
        for (conditions, expected) in [
            (lasting(9), FEW.to_owned()),
            (lasting(44), USUAL.to_owned()),
            (lasting(45), format!("{more},loss,hold,swap-addresses")),
            (lasting(120), format!("{more},loss,hold,swap-addresses,io-error,disk-full")),
            (Conditions { survives_harsh_faults: false, ..lasting(120) }, format!("{more},loss,hold")),
            (Conditions { has_namespaces: &|| false, ..lasting(45) }, more.clone()),
            (Conditions { has_disks: false, ..lasting(120) }, FEW.to_owned()),
            (Conditions { forgets_when_killed: true, ..lasting(30) }, WITHOUT_KILLS.to_owned()),
            (
                Conditions { forgets_when_killed: true, ..lasting(45) },
                format!("{WITHOUT_KILLS},slow-disk,transfer,snapshot,loss,hold"),
            ),
        ] {
            assert_eq!(choose(&conditions), expected);
        }
    }
}
