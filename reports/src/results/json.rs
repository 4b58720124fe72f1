//! Writes [`Results`]. That is not derived, because each entry of `recovery.each` has keys for which its released struct has no field.

use std::collections::BTreeMap;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::{FaultRecovery, OutageQuantiles, Recovery, Results};
use crate::recovery_time::RecoveryTimes;

#[derive(Serialize)]
struct StoredRecovery<'a> {
    #[serde(flatten)]
    all: &'a OutageQuantiles,
    by_fault: &'a BTreeMap<String, OutageQuantiles>,
    each: Vec<StoredFault<'a>>,
}

#[derive(Serialize)]
struct StoredFault<'a> {
    #[serde(flatten)]
    outage: &'a FaultRecovery,
    recovery_ms: Option<f64>,
    forced_ms: Option<f64>,
    at_least: Option<bool>,
    cause: Option<&'a str>,
}

impl Serialize for Results {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        macro_rules! fields {
            ($($field:ident),+) => { $(map.serialize_entry(stringify!($field), &self.$field)?;)+ };
        }
        fields!(verdict, reasons, name, run, system);
        if self.version.is_some() {
            fields!(version);
        }
        fields!(workload, nodes, network, seed, command);
        if self.answer.is_some() {
            fields!(answer);
        }
        fields!(note);
        if !self.labels.is_empty() {
            fields!(labels);
        }
        fields!(started_at, clock_start_ns, wall_start_ns, time_limit_s, seconds, lateness);
        fields!(throughput, checkers, faults);
        let times = RecoveryTimes::of(self).unwrap_or_default();
        map.serialize_entry("recovery", &stored(&self.recovery, &times))?;
        fields!(latency, operations);
        map.end()
    }
}

fn stored<'a>(
    Recovery { all, by_fault, each }: &'a Recovery,
    times: &'a RecoveryTimes,
) -> StoredRecovery<'a> {
    let times = times.by_id();
    let fault = |outage: &'a FaultRecovery| {
        let time = times.get(&outage.id);
        StoredFault {
            outage,
            recovery_ms: time.map(|time| time.recovery_ms),
            forced_ms: time.map(|time| time.forced_ms),
            at_least: time.map(|time| time.at_least),
            cause: time.and_then(|time| time.cause.as_deref()),
        }
    };
    StoredRecovery { all, by_fault, each: each.iter().map(fault).collect() }
}
