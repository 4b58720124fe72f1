//! The names of ports, settings, options and kept values. They become placeholders, so each must be free.

use super::super::certificates;
use super::super::launch::{FACTS, variable};
use super::Lint;
use crate::systems::described::file::expression::shown;
use crate::systems::described::file::timing::PLACEHOLDERS;
use crate::systems::described::file::{Description, Place};

impl Lint<'_> {
    /// The names of ports and settings.
    pub(super) fn names(&mut self, Description { node, settings, .. }: &Description) {
        if let Some(name) = node.ports.iter().find(|name| !is_name(name)) {
            self.note(&["node", "ports"], &format!("cannot have `{name}` (hint: another name)"));
        }
        for (key, name, values) in settings.lists() {
            let is_in_both = settings.each_node.contains_key(name) && settings.all_nodes.contains_key(name);
            if !is_name(name) || is_in_both || node.ports.iter().any(|port| port == name) {
                self.note(&["settings", key, name], "cannot have this name (hint: another one)");
            } else if values.is_empty() {
                self.note(&["settings", key, name], "has no values (hint: [1, 1000])");
            }
        }
    }

    /// The same for options and kept values, which are also placeholders in operations.
    pub(super) fn value_names(&mut self, file: &Description) {
        const OF_REQUESTS: [&str; 7] = ["key", "value", "old", "new", "version", "from", "looked-up"];
        const OF_NODES: [&str; 7] = [
            "node-count",
            "node-folder",
            "cluster-folder",
            "trace-file",
            "run-seed",
            "rafture-program",
            "package-program",
        ];
        /// A run stores these flags among its options.
        const FLAGS: [&str; 3] = ["model", "observer", "self-checks"];
        let is_free = |name: &str| {
            let own = name.trim_start_matches("first-").trim_start_matches("asked-");
            let is_address = is_port(own.trim_end_matches("-host").trim_end_matches("-port"), file);
            let is_fixed = [&OF_REQUESTS[..], &OF_NODES, &PLACEHOLDERS, &certificates::PLACEHOLDERS]
                .concat()
                .contains(&own);
            let is_setting = file.settings.lists().any(|(_, other, _)| variable(other) == variable(name));
            is_name(own) && !is_address && !is_fixed && !is_setting
        };
        for (name, option) in &file.options {
            if !is_free(name) || FLAGS.contains(&&**name) {
                self.note(&["options", name], "cannot have this name (hint: another one)");
            } else if !option
                .gives_up
                .keys()
                .all(|key| option.values.iter().any(|value| shown(value) == *key))
            {
                self.note(
                    &["options", name],
                    "has a key in `gives-up` that is not in `values` (hint: check its spelling)",
                );
            } else if option.values.is_empty()
                || option.values.iter().any(|one| one.is_array() || one.is_object())
            {
                self.note(
                    &["options", name],
                    "needs strings, numbers or booleans (hint: values = [\"on\", \"off\"])",
                );
            }
        }
        for (name, kind) in &file.kinds.0 {
            for (value, _) in kind
                .values
                .iter()
                .filter(|(one, _)| !is_free(one) || *one == "kind" || file.options.contains_key(*one))
            {
                self.note(&["kinds", name, "values", value], "cannot have this name (hint: another one)");
            }
        }
        for (Place { path, .. }, probe) in file.probes() {
            if let Some(name) =
                probe.keep.keys().find(|name| !is_free(name) || file.options.contains_key(*name))
            {
                self.note(&path, &format!("cannot keep a value as `{name}` (hint: another name)"));
            }
        }
    }
}

pub(super) fn is_word(name: &str) -> bool {
    name.starts_with(char::is_alphabetic)
        && name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter))
}

/// Whether a placeholder of the user can have this name.
fn is_name(name: &str) -> bool {
    let is_placeholder = ["name", "folder", "client", "peer", "members", "others"].contains(&name);
    is_word(name) && !is_placeholder && !FACTS.contains(&&*variable(name))
}

pub(super) fn is_port(name: &str, file: &Description) -> bool {
    name == "client" || name == "peer" || file.node.ports.iter().any(|port| port == name)
}
