//! Keys that cannot work with the others.

use std::collections::BTreeSet;

use http::HeaderName;

use super::super::Leader;
use super::super::access::has_value;
use super::Lint;
use super::names::{is_port, is_word};
use crate::systems::built_in::BuiltIn;
use crate::systems::described::file::probe::{At, Probe, Transport};
use crate::systems::described::file::timing::TimingDescription;
use crate::systems::described::file::{Description, Place, Speaks};
use crate::workload;

impl Lint<'_> {
    /// Those of the status, the start, requests and faults.
    pub(super) fn conflicts(&mut self, file: &Description, leader: &Leader) {
        let Description { node, start, status, commands, http, .. } = file;
        let of_groups = file.groups.0.iter().map(|(name, table)| (vec!["groups", name], table));
        for (path, status) in status.iter().map(|status| (vec!["status"], status)).chain(of_groups) {
            if status.parts().is_empty() {
                self.note(&path, "has no part (hint: term = \"answer.term\")");
            } else if status.ask.is_some() == status.log.is_some() {
                self.note(&path, "needs exactly one of `ask` and `log`");
            }
        }
        if file.built_in_status {
            if file.built_in().is_none() {
                self.note(&["built-in-status"], "needs a built-in client (hint: use `[status]`)");
            } else if status.is_some() || file.has_parts() || !matches!(leader, Leader::BuiltIn) {
                let rest =
                    "does not work with `[status]`, `[leader]`, `[kinds]` or `[groups]` (hint: remove it)";
                self.note(&["built-in-status"], rest);
            } else if file.built_in() == Some(BuiltIn::Nats) && node.ports.is_empty() {
                self.note(
                    &["built-in-status"],
                    "needs the monitoring port of NATS (hint: node.ports = [\"monitor\"])",
                );
            }
        }
        if let Some(Err(error)) = file.campaign_workload.as_deref().map(workload::find)
            && file.workloads.0.iter().all(|(name, _)| file.campaign_workload.as_ref() != Some(name))
        {
            self.note(&["campaign-workload"], &format!("names an {error}"));
        }
        let is_inferred = matches!(leader, Leader::Inferred);
        if is_inferred {
            self.note(&["timing"], "needs a node that reports its role (hint: add `status.role`)");
        } else if matches!(leader, Leader::Role) {
            self.note(&["leader"], "says the same as `status.role` (hint: remove it)");
        }
        if let Some((key, rest)) = file.timing.as_ref().and_then(TimingDescription::problem) {
            self.note(&["timing", key], rest);
        }
        if commands.add.is_some() != commands.remove.is_some() {
            self.note(&["commands", "add"], "needs `commands.remove`");
            self.note(&["commands", "remove"], "needs `commands.add`");
        }
        if node.proxies && !node.ports.is_empty() {
            self.note(&["node", "proxies"], "does not work with `node.ports`");
        }
        if start.before_node.iter().any(|step| step.command.is_empty()) {
            self.note(&["start", "before-node"], "has an empty command");
        }
        if start.before_cluster.iter().any(|step| step.program().is_none()) {
            self.note(&["start", "before-cluster"], "needs commands, because no node runs yet");
        }
        if file.flags.split_whitespace().any(|word| word.starts_with("--system")) {
            self.note(&["flags"], "cannot name another system (hint: remove `--system`)");
        }
        if !http.get("cas").is_some_and(|cas| cas.mentions("{version}")) {
            self.note(
                &[self.requests, "read", "version"],
                &format!("needs `{{version}}` in `[{}.cas]`", self.requests),
            );
        } else if http.get("read").is_none_or(|read| read.version.is_none()) {
            self.note(
                &[self.requests, "cas"],
                &format!("has `{{version}}` (hint: add `version` to `[{}.read]`)", self.requests),
            );
        }
        for (f, before) in http.iter().filter_map(|(f, request)| Some((f, request.before.as_ref()?))) {
            let is_http = matches!(
                before.transport,
                Transport::Http { port: None, .. } | Transport::Grpc { port: None, .. }
            );
            if !is_http || before.at.is_some() || before.look_up.is_some() || !before.keep.is_empty() {
                self.note(&[self.requests, f, "before"], "must be a plain request with `path` or `call`");
            }
        }
        let is_of_node = |word: &String| {
            ["{client}", "{client-host}", "{peer}", "{peer-host}", "{name}", "{number}"]
                .iter()
                .any(|name| word.contains(name))
        };
        for (key, command) in [("exec", &file.exec), ("local-exec", &file.local_exec)] {
            if file.one_process && command.iter().any(is_of_node) {
                self.note(&[key], "names one node, but its process serves all (hint: each `connect` has the node; `{members}` has all)");
            }
        }
        for (name, fault) in &file.faults {
            let is_role = fault.target.as_ref().is_some_and(|target| {
                target.contains("leader") || matches!(target.split(':').next(), Some("follower" | "behind"))
            });
            if !is_word(name) {
                self.note(&["faults", name], "cannot have this name (hint: letters, digits and `-`)");
            } else if is_role && is_inferred {
                self.note(
                    &["faults", name, "target"],
                    "is a role, which no node reports (hint: add `status.role`)",
                );
            }
        }
        for (Place { key, path }, probe) in file.probes() {
            let has_receiver = matches!(
                key,
                ["commands" | "faults", _] | ["start", "after-cluster" | "after-node" | "after-each-start"]
            );
            if probe.condition.is_some() && !is_step(key) {
                self.note(&path, "cannot have `if` (hint: a step of `[start]` can)");
            } else if probe.at.is_some() && !has_receiver {
                self.note(&path, "cannot have `at` (hint: remove it)");
            } else if probe.at == Some(At::Leader) && is_inferred {
                let hint = "add `status.role`, or `at = \"node\"`";
                self.note(&path, &format!("goes to the leader, which no node reports (hint: {hint})"));
            } else if let Some(problem) = transport_problem(probe, file) {
                self.note(&path, problem);
            }
        }
    }

    /// A value must be kept before it is needed.
    pub(super) fn kept_values(&mut self, file: &Description) {
        let mut known = BTreeSet::new();
        for (Place { key, path }, probe) in file.probes() {
            let is_step = is_step(key);
            let is_early = |name: &&String| {
                !known.contains(name) && probe.texts().iter().any(|text| has_value(text, name))
            };
            if let Some(name) = file.kept_names().find(is_early).filter(|_| is_step) {
                self.note(
                    &path,
                    &format!("has `{{{name}}}` before a step keeps it (hint: change the order of the steps)"),
                );
            }
            if !is_step && path[0] != "faults" && !probe.keep.is_empty() {
                self.note(&path, "cannot have `keep` (hint: a step of `[start]` can)");
            }
            let member = file.node.member.iter().filter(|_| file.texts().any(|text| file.names_others(text)));
            let is_in_node =
                |name: &&String| file.texts().chain(member.clone()).any(|text| has_value(text, name));
            if let Some(name) = probe.keep.keys().find(is_in_node) {
                let hint = "let the step write a file in `{cluster-folder}`";
                self.note(
                    &path,
                    &format!("keeps `{name}`, which `[node]` and `before-node` cannot use (hint: {hint})"),
                );
            }
            known.extend(probe.keep.keys());
        }
    }

    /// TLS, common headers and `AUTH`.
    pub(super) fn connections(&mut self, file: &Description) {
        for port in file.tls.iter().flat_map(|tls| &tls.ports) {
            if !is_port(port, file) {
                self.note(
                    &["tls", "ports"],
                    &format!("has no port `{port}` (hint: `client`, `peer`, or one of `node.ports`)"),
                );
            } else if port == "client"
                && let Some(client @ (Speaks::Etcd | Speaks::Zookeeper | Speaks::Nats | Speaks::Sentinel)) =
                    file.client
            {
                let client = format!("{client:?}").to_lowercase();
                self.note(
                    &["tls"],
                    &format!("does not work with `client = \"{client}\"` (hint: `ports = []` for TLS only between nodes)"),
                );
            }
        }
        for name in file.headers.keys().filter(|name| HeaderName::try_from(*name).is_err()) {
            self.note(&["headers", name], "is no name of a header (hint: letters, digits and `-`)");
        }
        if file.resp.auth.len() == 1 {
            self.note(&["resp", "auth"], "must be a whole command (hint: [\"AUTH\", \"password\"])");
        }
    }
}

fn is_step([table, key]: [&str; 2]) -> bool {
    table == "start" && key != "ready"
}

/// Why a probe or its look-up cannot be sent, as the end of a sentence.
fn transport_problem(probe: &Probe, file: &Description) -> Option<&'static str> {
    let is_port = |name: &String| is_port(name, file);
    match &probe.transport {
        Transport::Http { port, .. } | Transport::Grpc { port, .. } | Transport::Resp { port, .. }
            if !port.iter().all(is_port) =>
        {
            Some("cannot have this `port` (hint: `path`, `call` and `resp` can have a name of `node.ports`)")
        }
        Transport::Message(body) if file.client != Some(Speaks::Exec) || !body.is_object() => {
            Some("cannot have this `message` (hint: with `client = \"exec\"`, it is a table with `type`)")
        }
        _ => transport_problem(&probe.look_up.as_ref()?.0, file),
    }
}
