//! What requests need that only a run knows: the values that steps have kept, the chosen options, and the certificates.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio_rustls::rustls::ClientConfig;

use super::{Plan, certificates};
use crate::endpoint::Endpoint;
use crate::response_limits::ResponseLimits;
use crate::systems::described::file::expression::shown;
use crate::systems::described::file::values::{Texts, filled};
use crate::systems::described::file::{Description, OptionDescription};
use crate::systems::value_sizes::{self, ValueSizes};
use crate::systems::{Layout, NodeLayout, Options};

#[derive(Debug, Default)]
pub(super) struct Access {
    /// Those that the user has set.
    options: Texts,
    kept: Kept,
    tls: Option<Arc<ClientConfig>>,
    limits: Arc<ResponseLimits>,
}

/// The values that the steps of a description have kept.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Kept {
    of_cluster: Texts,
    /// By the name of the node. They hide those of the cluster.
    of_nodes: BTreeMap<String, Texts>,
}

impl Plan {
    fn access(&self) -> MutexGuard<'_, Access> {
        self.access.lock().expect("no panic with the lock")
    }

    /// Forgets the cluster before this one, and makes the certificates.
    pub(crate) fn begin_cluster(&self, layout: &Layout) -> Result<(), String> {
        let tls = self.file.tls.as_ref().map(|tls| certificates::make(tls, layout)).transpose();
        let tls = tls.map_err(|error| format!("cannot make the certificates of `[tls]`: {error}"))?;
        let mut access = self.access();
        *access = Access { options: access.options.clone(), tls: tls.map(Arc::new), ..Access::default() };
        Ok(())
    }

    /// Takes over the values and the certificates of another cluster, whose files this one has.
    pub(crate) fn continue_cluster(&self, layout: &Layout, kept: Kept) -> Result<(), String> {
        let tls = self.file.tls.as_ref().map(|_| certificates::read(layout)).transpose();
        let tls = tls.map_err(|error| format!("cannot read the certificates of `[tls]`: {error}"))?;
        let mut access = self.access();
        (access.kept, access.tls) = (kept, tls.map(Arc::new));
        Ok(())
    }

    pub(crate) fn all_kept(&self) -> Kept {
        self.access().kept.clone()
    }

    pub(crate) fn set_option(&self, name: &str, value: &str) {
        self.access().options.insert(name.into(), value.into());
    }

    /// Whether `--option` has given this value to an option or a setting.
    pub(super) fn is_set(&self, name: &str, value: &Value) -> bool {
        self.access().options.get(name) == Some(&shown(value))
    }

    /// The value of each option.
    pub(super) fn options(&self) -> Vec<(&str, &Value)> {
        let all = self.file.options.iter().map(|(name, option)| {
            let chosen = option.values.iter().find(|value| self.is_set(name, value));
            (name.as_str(), chosen.unwrap_or(&option.values[0]))
        });
        all.collect()
    }

    /// The same as texts.
    pub(crate) fn options_by_name(&self) -> Options {
        self.options().into_iter().map(|(name, value)| (name.into(), shown(value))).collect()
    }

    pub(in crate::systems) fn value_sizes(&self) -> ValueSizes {
        ValueSizes::of(&self.access().options)
    }

    /// Keeps values for one node, or for all.
    pub(crate) fn keep(&self, node: Option<&NodeLayout>, values: Texts) {
        match node {
            Some(node) => self.access().kept.of_nodes.entry(node.name.clone()).or_default().extend(values),
            None => self.access().kept.of_cluster.extend(values),
        }
    }

    pub(crate) fn kept(&self, node: &NodeLayout) -> Texts {
        let kept = &self.access().kept;
        let all = kept.of_cluster.iter().chain(kept.of_nodes.get(&node.name).into_iter().flatten());
        all.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Replaces the options, and the values that are kept for a node. Their placeholders begin with `prefix`.
    pub(crate) fn fill_values(&self, text: &str, prefix: &str, node: &NodeLayout) -> String {
        let options = self.options().into_iter().map(|(name, value)| (name.to_owned(), shown(value)));
        let kept = self.kept(node).into_iter().map(|(name, value)| (format!("{prefix}{name}"), value));
        filled(text, &Vec::from_iter(options.chain(kept)))
    }

    /// An error if a text that was filled in still has the placeholder of a value.
    pub(crate) fn check_kept(&self, text: &str) -> Result<(), String> {
        match self.file.kept_names().find(|name| has_value(text, name)) {
            Some(name) => Err(format!("it needs `{{{name}}}`, which no step has kept yet")),
            None => Ok(()),
        }
    }

    pub(crate) fn endpoint(&self, node: &NodeLayout, port: &str) -> Endpoint {
        let (_, address) =
            self.addresses(node).find(|(name, _)| *name == port).expect("the port was checked");
        let has_tls = self.file.tls.iter().flat_map(|tls| &tls.ports).any(|name| name == port);
        let limits = self.limits();
        Endpoint { address, tls: self.access().tls.clone().filter(|_| has_tls), limits }
    }

    /// The limits of the responses of the present cluster.
    pub(crate) fn limits(&self) -> Arc<ResponseLimits> {
        Arc::clone(&self.access().limits)
    }

    /// The common headers for a node. The step that gets a token is sent without it.
    pub(crate) fn headers(&self, node: &NodeLayout) -> Texts {
        let all = self.file.headers.iter().map(|(name, text)| (name.clone(), self.fill_node(text, "", node)));
        all.filter(|(_, text)| self.check_kept(text).is_ok()).collect()
    }

    /// The first command on a connection of RESP. It is empty if there is none, or none yet.
    pub(crate) fn auth(&self, node: &NodeLayout) -> Vec<String> {
        let words: Vec<String> =
            self.file.resp.auth.iter().map(|word| self.fill_node(word, "", node)).collect();
        if self.check_kept(&words.join(" ")).is_ok() { words } else { Vec::new() }
    }
}

/// Whether a text has a placeholder for the kept value with this name.
pub(super) fn has_value(text: &str, name: &str) -> bool {
    ["", "asked-", "first-"].iter().any(|prefix| text.contains(&format!("{{{prefix}{name}}}")))
}

/// Adds the option for the sizes of values, if a request has a place for their padding.
pub(super) fn add_value_sizes(file: &mut Description) {
    if file.http.values().any(|request| request.body.contains(value_sizes::PLACEHOLDER)) {
        file.options.entry(value_sizes::NAME.into()).or_insert_with(|| OptionDescription {
            values: value_sizes::VALUES.map(Value::from).into(),
            summary: value_sizes::SUMMARY.into(),
            gives_up: BTreeMap::new(),
        });
    }
}
