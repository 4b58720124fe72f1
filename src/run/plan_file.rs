//! The flags of a run as `plan.json` stores them, in both forms of that file.
//!
//! The first form has fewer keys, and kept all files of a run. It has other names for two flags, a number of clients, and a map of options.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::duration::{Range, Span};
use crate::run::arguments::{Arguments, Keep};

/// The keys of `plan.json` that come from flags. A new key needs a default, because older files do not have it.
#[derive(Serialize, Deserialize)]
struct StoredArguments {
    system: String,
    options: Either<Vec<String>, BTreeMap<String, String>>,
    program: Option<PathBuf>,
    nodes: usize,
    workload: String,
    consistency: Option<String>,
    /// In the first form, it is empty if there is a schedule file.
    faults: Option<String>,
    schedule_file: Option<PathBuf>,
    interval: Span,
    time_limit: Option<Span>,
    recovery_time: Option<Span>,
    concurrency: Either<String, usize>,
    rate: Option<f64>,
    operation_timeout: Option<Span>,
    hosts: Option<PathBuf>,
    checks: Option<PathBuf>,
    seed: u64,
    network: String,
    store: Option<PathBuf>,
    #[serde(default)]
    exact: bool,
    disturb: Option<u64>,
    #[serde(default)]
    with: Vec<PathBuf>,
    kernel: Option<PathBuf>,
    name: Option<String>,
    keep: Option<Keep>,
    election_timeout: Range,
    heartbeat: Span,
    defect: Option<String>,
    #[serde(default)]
    fail_fast: bool,
    audit_disks: Option<bool>,
    late_messages: Option<bool>,
    serve_within: Option<Span>,
    files: String,
    upgrade_to: Option<PathBuf>,
    check_time_limit: Span,
    model: Option<String>,
    observer: Option<String>,
    self_checks: Option<String>,
    keep_going: Option<String>,
    /// The first names of `recovery_time` and `operation_timeout`. They are still written, for scripts that read them.
    quiet: Option<Span>,
    patience: Option<Span>,
}

/// A value that had another type in the first form.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Either<Second, First> {
    Second(Second),
    First(First),
}

/// Makes a `$to` from these fields, and from those that both types have in common. A field that is in neither list does not compile.
macro_rules! convert {
    ($from:ident => $to:ident { $($own:tt)* }) => {
        convert!($from => $to { $($own)* }
            program nodes workload consistency schedule_file interval time_limit rate hosts checks seed network
            exact disturb with kernel name election_timeout heartbeat defect fail_fast audit_disks late_messages
            serve_within files upgrade_to check_time_limit)
    };
    ($from:ident => $to:ident { $($own:tt)* } $($common:ident)+) => {
        $to { $($common: $from.$common,)+ $($own)* }
    };
}

impl Serialize for Arguments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let given = self.clone();
        convert!(given => StoredArguments {
            system: given.system.to_string(),
            options: Either::Second(given.options),
            model: given.model,
            observer: given.observer.map(|switch| switch.to_string()),
            self_checks: given.self_checks.map(|switch| switch.to_string()),
            keep_going: given.keep_going.map(|switch| switch.to_string()),
            faults: given.faults.map(|list| list.to_string()),
            recovery_time: Some(given.recovery_time),
            concurrency: Either::Second(given.concurrency),
            operation_timeout: given.operation_timeout,
            store: Some(given.store),
            keep: Some(given.keep),
            quiet: Some(given.recovery_time),
            patience: given.operation_timeout,
        })
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Arguments {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Arguments, D::Error> {
        let stored = StoredArguments::deserialize(deserializer)?;
        let mut options = match stored.options {
            Either::Second(options) => options,
            Either::First(map) => map.iter().map(|(name, value)| format!("{name}={value}")).collect(),
        };
        // Releases up to 0.5.0 kept these four flags among the options.
        let [model, observer, self_checks, keep_going] = [
            ("model=", stored.model),
            ("observer=", stored.observer),
            ("self-checks=", stored.self_checks),
            ("keep-going=", stored.keep_going),
        ]
        .map(|(name, given)| {
            let at = options.iter().position(|option| option.starts_with(name));
            at.map(|at| options.remove(at)[name.len()..].to_owned()).or(given)
        });
        let switch =
            |text: Option<String>| text.map(|text| text.parse()).transpose().map_err(de::Error::custom);
        let arguments = convert!(stored => Arguments {
            system: stored.system.as_str().into(),
            options,
            model,
            observer: switch(observer)?,
            self_checks: switch(self_checks)?,
            keep_going: switch(keep_going)?,
            faults: stored.faults.as_deref().filter(|faults| !faults.is_empty()).map(Into::into),
            recovery_time: stored.recovery_time.or(stored.quiet).ok_or(<D::Error as de::Error>::missing_field("recovery_time"))?,
            concurrency: match stored.concurrency {
                Either::Second(text) => text,
                Either::First(number) => number.to_string(),
            },
            operation_timeout: stored.operation_timeout.or(stored.patience),
            store: stored.store.unwrap_or_else(|| Arguments::default().store),
            keep: stored.keep.unwrap_or(Keep::All),
            // The plan has the labels. The other two concern one command, and not the runs that `shrink` or `replay` make from its plan.
            labels: Vec::new(),
            pack: false,
            json: false,
        });
        Ok(arguments)
    }
}
