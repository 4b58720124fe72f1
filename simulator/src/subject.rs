//! The library under test: its description, checked once and narrowed by what the user has chosen.

use std::collections::BTreeMap;
use std::mem::discriminant;

use rafture_adaptor::host::{Nodes, Stop};
use rafture_adaptor::protocol::VERSION;
use rafture_adaptor::{Description, Micros, Network, Value};
use rafture_checker::raft::rules::STEPS;

use crate::ProtocolError;
use crate::switch::{Group, Switch, Switches};

/// The most voters at the start.
pub(crate) const VOTERS_MAX: usize = 7;
const ELECTION_TIMEOUTS: std::ops::RangeInclusive<Micros> = 10_000..=600_000_000;
const DRIFT_MAX: f64 = 0.5;

/// The value of each setting in one run.
pub(crate) type Settings = BTreeMap<String, Value>;

/// A library, and all that a run may do to it.
#[derive(Debug, Clone)]
pub struct Subject {
    pub(crate) description: Description,
    /// The names that the user has turned off.
    pub(crate) turned_off: Vec<String>,
    /// Whether a rule that is stricter than safety gives an error, and not a warning.
    pub(crate) is_strict: bool,
}

impl Subject {
    /// Asks an adaptor for its description.
    ///
    /// # Errors
    /// If it gives none, or one that cannot be used.
    pub fn of(nodes: &mut dyn Nodes) -> Result<Subject, ProtocolError> {
        let mut description =
            nodes.describe().map_err(|(Stop::Failed(text) | Stop::Broken(text))| ProtocolError::new(text))?;
        if description.nodes.is_empty() {
            description.nodes = vec![3, 5, 3, 4];
        }
        let Description { promises, without, exceptions, calls, .. } = &mut description;
        let excepted = exceptions.iter_mut().flat_map(|exception| &mut exception.without);
        for name in promises.iter_mut().chain(without).chain(excepted) {
            *name = id_of(name, calls);
        }
        let subject = Subject { description, turned_off: Vec::new(), is_strict: false };
        let invalid = |problem| ProtocolError::new(format!("the description of the adaptor {problem}"));
        subject.check().map_err(invalid)?;
        Ok(subject)
    }

    fn check(&self) -> Result<(), String> {
        let Description { protocol, election_timeout, drift, nodes, settings, .. } = &self.description;
        let Description { features, promises, without, exceptions, calls, .. } = &self.description;
        if *protocol != VERSION {
            return Err(format!("has protocol {protocol} (hint: this rafture speaks {VERSION})"));
        }
        if !ELECTION_TIMEOUTS.contains(election_timeout) {
            let hint = "hint: microseconds, from 10 ms to 10 minutes";
            return Err(format!("has the election_timeout {election_timeout} ({hint})"));
        }
        if !(1..=election_timeout / 4).contains(&self.latency()) {
            let hint = "hint: microseconds, up to a quarter of the election timeout";
            return Err(format!("has the latency {} ({hint})", self.latency()));
        }
        if !(0.0..=DRIFT_MAX).contains(drift) {
            return Err(format!("has the drift {drift} (hint: 0 to {DRIFT_MAX})"));
        }
        if !nodes.iter().all(|count| (1..=VOTERS_MAX).contains(count)) {
            return Err(format!("has the nodes {nodes:?} (hint: sizes of clusters, from 1 to {VOTERS_MAX})"));
        }
        let declared = [(features, Group::Feature, "feature"), (promises, Group::Promise, "promise")];
        for (names, group, what) in declared {
            let known = Switches::of(group);
            if let Some(name) = names.iter().find(|name| !known.has_named(name)) {
                return Err(format!("has the unknown {what} `{name}` (hint: {})", known.names()));
            }
        }
        if let Some(call) = calls.iter().find(|call| Switch::named(call).is_some()) {
            return Err(format!(
                "has the call `{call}`, but rafture uses this name itself (hint: another name)"
            ));
        }
        if let Some((name, _)) = settings.iter().find(|(_, values)| values.is_empty()) {
            return Err(format!("has no value for the setting `{name}`"));
        }
        for (name, value) in exceptions.iter().flat_map(|exception| &exception.when) {
            if !settings.get(name).is_some_and(|values| values.contains(value)) {
                return Err(format!("has an exception for `{name}` = {value}, but no such setting"));
            }
        }
        let mut names = without.iter().chain(exceptions.iter().flat_map(|exception| &exception.without));
        names.try_for_each(|name| self.check_name(name)).map_err(|problem| format!("has an {problem}"))
    }

    pub(crate) fn check_name(&self, name: &str) -> Result<(), String> {
        if Switch::named(name).is_some() || self.description.calls.iter().any(|call| call == name) {
            return Ok(());
        }
        let [faults, checks] = [Group::Fault, Group::Check].map(|group| Switches::of(group).names());
        Err(format!(
            "unknown name `{name}` (hint: a feature, a call, a promise, a fault: {faults}; or a check: {checks})"
        ))
    }

    /// The library and its version.
    pub fn name(&self) -> &str {
        &self.description.name
    }

    /// The same, but a rule that is stricter than safety gives an error, and not a warning.
    #[must_use]
    pub fn strict(self) -> Subject {
        Subject { is_strict: true, ..self }
    }

    /// Turns a fault, a feature, a call, a check or a promise off. A check may be given by the name of its rule.
    ///
    /// # Errors
    /// If nothing has this name.
    pub fn turn_off(&mut self, name: &str) -> Result<(), String> {
        let id = id_of(name, &self.description.calls);
        self.check_name(&id)?;
        self.turned_off.push(id);
        Ok(())
    }

    /// Turns all faults off but these.
    ///
    /// # Errors
    /// If one of the names is no fault of this library.
    pub fn keep_faults(&mut self, names: &[&str]) -> Result<(), String> {
        let faults = self.switches(&Settings::new(), &[]).filter(|switch| switch.group() == Group::Fault);
        if let Some(name) = names.iter().find(|name| !faults.has_named(name)) {
            return Err(format!("`{name}` is no fault for this adaptor (hint: {})", faults.names()));
        }
        let is_kept = |fault: Switch| {
            names.contains(&fault.name())
                || fault == Switch::Kill && names.contains(&Switch::PowerLoss.name())
        };
        self.turned_off
            .extend(faults.iter().filter(|&fault| !is_kept(fault)).map(|fault| fault.name().to_owned()));
        Ok(())
    }

    /// Gives a setting the same value in all runs. The value is JSON, or else a string.
    ///
    /// # Errors
    /// If the library has no such setting, or its values are of another type.
    pub fn fix_setting(&mut self, name: &str, text: &str) -> Result<(), String> {
        let names = self.description.settings.keys().cloned().collect::<Vec<_>>().join(", ");
        let Some(values) = self.description.settings.get_mut(name) else {
            let hint = if names.is_empty() { "it has none" } else { &names };
            return Err(format!("the adaptor has no setting `{name}` (hint: {hint})"));
        };
        let forms = serde_json::from_str(text).into_iter().chain([Value::from(text)]);
        let fits = |value: &Value| values.iter().any(|known| discriminant(known) == discriminant(value));
        let Some(value) = forms.into_iter().find(fits) else {
            return Err(format!(
                "`{text}` is no value for `{name}` (hint: one like {})",
                Value::from(values.clone())
            ));
        };
        *values = vec![value];
        Ok(())
    }

    /// Gives all runs this many voters at their start.
    ///
    /// # Errors
    /// If that is too few or too many.
    pub fn fix_nodes(&mut self, count: usize) -> Result<(), String> {
        if !(1..=VOTERS_MAX).contains(&count) {
            return Err(format!("cannot simulate {count} nodes of an adaptor (hint: 1 to {VOTERS_MAX})"));
        }
        self.description.nodes = vec![count];
        Ok(())
    }

    pub(crate) fn timeout(&self) -> Micros {
        self.description.election_timeout
    }

    pub(crate) fn latency(&self) -> Micros {
        self.description.latency.unwrap_or(self.timeout() / 50)
    }

    /// The first value of each setting.
    pub(crate) fn usual_settings(&self) -> Settings {
        self.description.settings.iter().map(|(name, values)| (name.clone(), values[0].clone())).collect()
    }

    /// Settings with which these faults, features or calls are on: the usual ones, or else those with one other value.
    pub(crate) fn settings_with(&self, names: &[&str]) -> Option<Settings> {
        let usual = self.usual_settings();
        let mut candidates = vec![usual.clone()];
        for (name, values) in &self.description.settings {
            let with =
                |value: &Value| usual.clone().into_iter().chain([(name.clone(), value.clone())]).collect();
            candidates.extend(values.iter().map(with));
        }
        candidates.into_iter().find(|settings| self.first_off(settings, names).is_none())
    }

    /// The first of these faults, features or calls that is off with these settings.
    pub(crate) fn first_off<'a>(&self, settings: &Settings, names: &[&'a str]) -> Option<&'a str> {
        let (switches, calls) = (self.switches(settings, &[]), self.calls(settings));
        names.iter().copied().find(|name| !switches.has_named(name) && calls.iter().all(|call| call != name))
    }

    /// All names that do not apply to a run with these settings.
    fn names_off<'a>(
        &'a self,
        settings: &'a Settings,
        more: &'a [String],
    ) -> impl Iterator<Item = &'a String> {
        let applies = |when: &Settings| when.iter().all(|(name, value)| settings.get(name) == Some(value));
        let exceptions = self.description.exceptions.iter().filter(move |exception| applies(&exception.when));
        let always = self.description.without.iter().chain(&self.turned_off).chain(more);
        always.chain(exceptions.flat_map(|exception| &exception.without))
    }

    /// What is on in a run with these settings, if the names in `without` are off too.
    pub(crate) fn switches(&self, settings: &Settings, without: &[String]) -> Switches {
        let Description { features, promises, network, .. } = &self.description;
        let declared: Switches =
            features.iter().chain(promises).filter_map(|name| Switch::named(name)).collect();
        let off = self.names_off(settings, without).filter_map(|name| Switch::named(name));
        let impossible = (*network == Network::Connections).then_some(Switch::Duplicate);
        let off: Switches = off.chain(impossible).collect();
        let is_default = |switch: Switch| matches!(switch.group(), Group::Fault | Group::Check);
        Switches::ALL.filter(|switch| (is_default(switch) || declared.has(switch)) && !off.has(switch))
    }

    /// The calls of a run with these settings.
    pub(crate) fn calls(&self, settings: &Settings) -> Vec<String> {
        let is_on = |call: &&String| self.names_off(settings, &[]).all(|name| name != *call);
        self.description.calls.iter().filter(is_on).cloned().collect()
    }
}

/// Replaces the name of a rule with the id of its check, because cases store ids.
/// An adaptor may have a call with the same name, and then the name means that call.
fn id_of(name: &str, calls: &[String]) -> String {
    let is_call = calls.iter().any(|call| call == name);
    STEPS.id_of(name).filter(|_| !is_call).unwrap_or(name).to_owned()
}
