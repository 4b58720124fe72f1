//! Keys whose values nothing uses, and keys without effect that would have added a check.

use std::collections::BTreeSet;

use rafture_checker::raft::samples::{Promise, Promises};
use toml::de::DeValue;

use super::super::Leader;
use super::super::access::has_value;
use super::super::launch::variable;
use super::Lint;
use crate::etcd_method::Method;
use crate::systems::built_in::BuiltIn;
use crate::systems::described::file::expression::{Expression, shown};
use crate::systems::described::file::probe::{Probe, Transport};
use crate::systems::described::file::timing::PLACEHOLDERS;
use crate::systems::described::file::{Description, Place, Speaks};
use crate::systems::maelstrom::extensions::TXN_ONCE;
use crate::workload;

impl Lint<'_> {
    /// Options, kept values, certificates and headers that nothing uses.
    pub(super) fn unused_values(&mut self, file: &Description, leader: &Leader) {
        let before = file.http.values().flat_map(|request| &request.before);
        let of_probes = file.probes().map(|(_, probe)| probe).chain(before).flat_map(Probe::texts);
        let of_operations = file.http.values().flat_map(|one| {
            [&one.path, &one.body]
                .into_iter()
                .chain(&one.local_path)
                .chain(&one.local_body)
                .chain(one.headers.values())
        });
        let of_clients = file
            .exec
            .iter()
            .chain(&file.local_exec)
            .chain(file.headers.values())
            .chain(&file.resp.auth)
            .chain(&file.sql_arguments);
        let texts =
            file.texts().chain(&file.node.member).chain(&file.ready).chain(of_operations).chain(of_clients);
        let texts: Vec<String> = texts
            .cloned()
            .chain(of_probes)
            .chain(file.setups().flat_map(|setup| {
                setup.values().map(|(_, value)| shown(&value)).chain([setup.member.into()])
            }))
            .chain(self.document.values().flat_map(|value| expressions(value.get_ref())))
            .collect();
        let is_used = |name: &str| texts.iter().any(|text| has_value(text, name));
        let of_client = file.built_in().map_or(&[][..], BuiltIn::option_names);
        for name in file.options.keys().filter(|name| !is_used(name) && !of_client.contains(&name.as_str())) {
            if !file
                .conditions()
                .chain(file.probe_conditions())
                .any(|condition| condition.variables().contains(&variable(name)))
            {
                self.unused(&["options", name], "", &format!("use `{{{name}}}` in `[node]` or in a request"));
            }
        }
        for (name, kind) in &file.kinds.0 {
            let decides = |value| {
                file.conditions()
                    .chain(file.probe_conditions())
                    .any(|one| one.variables().contains(&variable(value)))
            };
            for value in kind.values.keys().filter(|value| !is_used(value) && !decides(value)) {
                self.unused(&["kinds", name, "values", value], "", &format!("use `{{{value}}}` in `[node]`"));
            }
        }
        for (Place { path, .. }, probe) in file.probes() {
            for name in probe.keep.keys().filter(|name| !is_used(name)) {
                self.unused(
                    &path,
                    &format!(" with `keep.{name}`"),
                    &format!("use `{{{name}}}` in a later request"),
                );
            }
        }
        if !is_used("tls-key") {
            self.unused(&["tls"], " on the nodes", "give them `{tls-cert}` and `{tls-key}`");
        } else if file.tls.is_none() && file.settings.lists().all(|(_, name, _)| name != "tls-key") {
            self.note(
                &["node"],
                "gets no certificates: `{tls-key}` has no effect without `[tls]` (hint: add that line)",
            );
        }
        let has_http = file
            .probes()
            .any(|(_, probe)| matches!(probe.transport, Transport::Http { .. } | Transport::Grpc { .. }));
        if !has_http && file.http.is_empty() && file.ready.is_none() && !matches!(leader, Leader::Page(_)) {
            self.needless(&["headers"], ": no request uses HTTP");
        }
    }

    /// Keys whose values reach no node.
    pub(super) fn unused_placeholders(&mut self, file: &mut Description) {
        let before = file.http.values().flat_map(|request| &request.before);
        let probes = file.probes().map(|(_, probe)| probe).chain(before);
        let texts: Vec<String> = probes.flat_map(Probe::texts).chain(file.texts().cloned()).collect();
        let has = |text: &str, name: &str| text.contains(&format!("{{{name}}}"));
        let has_timing = texts.iter().any(|text| PLACEHOLDERS.iter().any(|name| has(text, name)));
        if file.timing.take_if(|timing| timing.is_variable() && !has_timing).is_some() {
            self.unused(&["timing"], "", "use `{timing-value}` in `[node]`");
        }
        if !texts.iter().chain(&file.exec).chain(&file.local_exec).any(|text| file.names_others(text)) {
            for key in ["member", "separator"] {
                self.needless(&["node", key], ", because no text has `{members}` or `{others}`");
            }
        }
        for (key, name, _) in file.settings.lists() {
            let decides = file.conditions().any(|condition| condition.variables().contains(&variable(name)));
            if !decides && !file.texts().any(|text| has(text, name)) {
                self.unused(&["settings", key, name], "", &format!("use `{{{name}}}` in `[node]`"));
            }
        }
    }

    /// Keys without effect that would have added a check.
    pub(super) fn lost_checks(&mut self, file: &Description) {
        if file.client != Some(Speaks::Exec) {
            self.needless(&["local-exec"], " unless `client = \"exec\"`");
        }
        let of_groups = file.groups.0.iter().map(|(name, table)| (vec!["groups", name], table));
        for (path, status) in file.status.iter().map(|status| (vec!["status"], status)).chain(of_groups) {
            let parts = status.parts();
            let lacking = |promise: Promise| {
                let lacks = |group: &&&[&str]| !group.iter().any(|part| parts.contains(part));
                promise.needs().iter().find(lacks).map(|group| group.join("` or `"))
            };
            for (key, promise) in [("hash", Promise::State), ("vote", Promise::Vote)] {
                if let Some(other) = lacking(promise) {
                    self.unused(
                        &[&path[..], &[key]].concat(),
                        &format!(" without `{other}`"),
                        "add that part",
                    );
                }
            }
            // A run only knows that some group has had the check.
            for promise in status.promises.iter().flat_map(Promises::asked) {
                if let Some(other) = lacking(promise) {
                    let why = format!(" for `{}` without `{other}`", promise.title());
                    self.unused(&[&path[..], &["promises"]].concat(), &why, "add that part");
                }
            }
        }
        // A sample of all workloads takes time.
        if file.http.is_empty() && file.operations.is_none() {
            return;
        }
        let known = BTreeSet::from_iter(
            workload::all().iter().flat_map(|one| workload::sample(&**one)).map(|one| one.f),
        );
        let is_known =
            |f: &str| known.contains(f) || file.workloads.0.iter().any(|(_, own)| own.action(f).is_some());
        let hint = format!("one of {}", Vec::from_iter(known.clone()).join(", "));
        let is_unknown = |f: &&String| !is_known(f) && *f != TXN_ONCE && Method::named(f).is_none();
        if let Some(f) = file.operations.iter().flatten().find(is_unknown) {
            self.unused(&["operations"], &format!(" for `{f}`: no workload has this operation"), &hint);
        }
        for f in file.http.keys().filter(|f| !is_known(f)) {
            self.unused(&[self.requests, f], ": no workload has this operation", &hint);
        }
    }
}

/// All texts below `value` that are expressions with braces. Many keys take an expression, and each of its strings can have placeholders.
fn expressions(value: &DeValue<'_>) -> Vec<String> {
    match value {
        DeValue::String(text) if text.contains('{') && Expression::try_from(text.to_string()).is_ok() => {
            vec![text.to_string()]
        }
        DeValue::Array(items) => items.iter().flat_map(|item| expressions(item.get_ref())).collect(),
        DeValue::Table(table) => table.values().flat_map(|item| expressions(item.get_ref())).collect(),
        _ => Vec::new(),
    }
}
