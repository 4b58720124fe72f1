//! What a night has chosen for one run. `space` adds the flags of the campaign file, and makes a plan of both.

use std::collections::BTreeMap;

use crate::run::{FaultList, ListedFault};

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Settings {
    pub(super) nodes: Option<usize>,
    /// `None` is a closed loop, unless the system has a usual rate.
    pub(super) rate: Option<f64>,
    pub(super) seed: Option<u64>,
    pub(super) faults: Option<FaultList>,
    /// The night only passes the other flags on. They are here by name, and an option is under `option NAME`.
    others: BTreeMap<String, String>,
}

impl Settings {
    pub(super) fn with(mut self, name: &str, value: impl ToString) -> Settings {
        self.set(name, value);
        self
    }

    /// Sets any flag from its text, as a campaign file or a stored run has it.
    pub(super) fn set(&mut self, name: &str, value: impl ToString) {
        let value = value.to_string();
        match name {
            "nodes" => self.nodes = value.parse().ok(),
            "rate" => self.rate = value.parse().ok(),
            "seed" => self.seed = value.parse().ok(),
            "faults" => self.faults = Some(value.as_str().into()),
            _ => drop(self.others.insert(key(name, &value), value)),
        }
    }

    /// The text of a flag that has no field here.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.others.get(name).map(String::as_str)
    }

    pub(super) fn without(mut self, name: &str) -> Settings {
        self.others.remove(name);
        self
    }

    pub(super) fn with_nodes(self, nodes: usize) -> Settings {
        Settings { nodes: Some(nodes), ..self }
    }

    pub(super) fn with_rate(self, rate: f64) -> Settings {
        Settings { rate: Some(rate), ..self }
    }

    pub(super) fn with_seed(self, seed: u64) -> Settings {
        Settings { seed: Some(seed), ..self }
    }

    pub(super) fn with_faults(self, faults: FaultList) -> Settings {
        Settings { faults: Some(faults), ..self }
    }

    pub(super) fn faults(&self) -> &[ListedFault] {
        self.faults.as_deref().unwrap_or_default()
    }

    /// The situations in its list of faults, and the rest of that list.
    pub(super) fn situations_and_faults(&self) -> (Vec<ListedFault>, Vec<ListedFault>) {
        self.faults().iter().cloned().partition(|fault| fault.spec.steers() && fault.time_ms.is_none())
    }

    /// The text of each flag, by its [`key`].
    pub(super) fn texts(&self) -> BTreeMap<String, String> {
        let fields = [
            ("nodes", self.nodes.map(|nodes| nodes.to_string())),
            ("rate", self.rate.map(|rate| rate.to_string())),
            ("seed", self.seed.map(|seed| seed.to_string())),
            ("faults", self.faults.as_ref().map(FaultList::to_string)),
        ];
        let fields = fields.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?)));
        fields.chain(self.others.clone()).collect()
    }
}

/// What a flag sets: its name, or `option NAME`.
pub(super) fn key(name: &str, value: &str) -> String {
    match value.split_once('=') {
        Some((option, _)) if name == "option" => format!("option {option}"),
        _ => name.to_owned(),
    }
}
