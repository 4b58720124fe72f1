//! Keys of a description that have no effect, or cannot work with the others.
//!
//! The author expects something from each key, so a key without effect gets a warning. A key that cannot work is an error. So is a key
//! without effect that would have added a check, because a run would pass without that check.

use std::collections::BTreeSet;

use http::HeaderName;
use rafture_checker::samples::{Promise, Promises};
use toml::de::{DeTable, DeValue};

use super::access::has_value;
use super::launch::{FACTS, check_conditions, variable};
use super::{Leader, certificates};
use crate::etcd_method::Method;
use crate::operation::Operation;
use crate::systems::complaints::is_conditional;
use crate::systems::described::file::expression::{Expression, shown};
use crate::systems::described::file::probe::{At, Probe, Transport};
use crate::systems::described::file::request::{Request, Sign, has_result};
use crate::systems::described::file::timing::{PLACEHOLDERS, TimingDescription};
use crate::systems::described::file::{Description, Place, Speaks};
use crate::systems::maelstrom::extensions::TXN_ONCE;
use crate::workload;

/// A long message keeps this much of its start and of its end.
const MESSAGE_START_LETTERS: usize = 400;
const MESSAGE_END_LETTERS: usize = 600;

/// Returns the warnings, or the first error. `file` is what `text` says. Keys without effect are removed from it if other code would
/// take them as a sign of what the system can do.
pub(super) fn check(file: &mut Description, leader: &Leader, text: &str) -> Result<Vec<String>, String> {
    let document = DeTable::parse(text).expect("it was parsed before").into_inner();
    let mut lint = Lint { document, requests: file.table(), found: Vec::new() };
    lint.parts(file, leader);
    lint.workloads(file);
    lint.conflicts(file, leader);
    lint.names(file);
    lint.value_names(file);
    lint.kept_values(file);
    lint.connections(file);
    if let Some((at, error)) = lint.found.iter().min() {
        return Err(located(text, *at, error));
    }
    check_conditions(file).map_err(|(condition, error)| {
        located(text, text.find(condition.trim_end_matches('…')).unwrap_or(0), &error)
    })?;
    lint.unused_in_parts(file);
    lint.lost_checks(file);
    if let Some((at, error)) = lint.found.iter().min() {
        return Err(located(text, *at, error));
    }
    lint.unused_placeholders(file);
    lint.unused_values(file, leader);
    lint.unused_by_clients(file, leader);
    lint.found.sort();
    Ok(lint.found.iter().map(|(at, warning)| located(text, *at, warning)).collect())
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

/// `line:column: message` for the byte `at` of `text`.
pub(super) fn located(text: &str, at: usize, message: &str) -> String {
    let before = &text[..at];
    let column = at - before.rfind('\n').map_or(0, |end| end + 1) + 1;
    // A message can quote a key or a value of any length. Its end has the hint.
    let letters = Vec::from_iter(message.char_indices().map(|(at, _)| at));
    let message =
        match letters.len().checked_sub(MESSAGE_END_LETTERS).filter(|&end| end > MESSAGE_START_LETTERS) {
            Some(end) => {
                format!("{}…{}", &message[..letters[MESSAGE_START_LETTERS]], &message[letters[end]..])
            }
            None => message.to_owned(),
        };
    format!("{}:{column}: {message}", before.matches('\n').count() + 1)
}

pub(super) struct Lint<'text> {
    document: DeTable<'text>,
    /// The table that has the requests for operations.
    requests: &'static str,
    /// Sentences about keys, each with the position of its key in bytes.
    found: Vec<(usize, String)>,
}

impl Lint<'_> {
    /// Notes a sentence that begins with the key at `path`. It does nothing if the file lacks the key, so a rule need not ask for that.
    pub(super) fn note(&mut self, path: &[&str], rest: &str) {
        let (mut table, mut at) = (Some(&self.document), 0);
        for name in path {
            let entry = table.and_then(|table| table.get_key_value(*name));
            let Some((key, value)) = entry else { return };
            (table, at) = (value.get_ref().as_table(), key.span().start);
        }
        self.found.push((at, format!("`{}` {rest}", path.join("."))));
    }

    /// The number of sentences so far.
    pub(super) fn count(&self) -> usize {
        self.found.len()
    }

    fn unused(&mut self, path: &[&str], why: &str, hint: &str) {
        self.note(path, &format!("has no effect{why} (hint: {hint})"));
    }

    pub(super) fn needless(&mut self, path: &[&str], why: &str) {
        self.unused(path, why, "remove it");
    }

    /// Keys that cannot work with the others.
    fn conflicts(&mut self, file: &Description, leader: &Leader) {
        let Description { node, start, status, commands, http, .. } = file;
        let of_groups = file.groups.0.iter().map(|(name, table)| (vec!["groups", name], table));
        for (path, status) in status.iter().map(|status| (vec!["status"], status)).chain(of_groups) {
            if status.parts().is_empty() {
                self.note(&path, "has no part (hint: term = \"answer.term\")");
            } else if status.ask.is_some() == status.log.is_some() {
                self.note(&path, "needs exactly one of `ask` and `log`");
            }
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

    /// Ports and settings become placeholders, so their names must be free.
    fn names(&mut self, Description { node, settings, .. }: &Description) {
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
    fn value_names(&mut self, file: &Description) {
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

    /// A value must be kept before it is needed.
    fn kept_values(&mut self, file: &Description) {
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
    fn connections(&mut self, file: &Description) {
        for port in file.tls.iter().flat_map(|tls| &tls.ports) {
            if !is_port(port, file) {
                self.note(
                    &["tls", "ports"],
                    &format!("has no port `{port}` (hint: `client`, `peer`, or one of `node.ports`)"),
                );
            } else if port == "client"
                && let Some(client @ (Speaks::Etcd | Speaks::Zookeeper | Speaks::Nats)) = file.client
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

    /// Options, kept values, certificates and headers that nothing uses.
    fn unused_values(&mut self, file: &Description, leader: &Leader) {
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
        for name in file.options.keys().filter(|name| !is_used(name)) {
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
    fn unused_placeholders(&mut self, file: &mut Description) {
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
    fn lost_checks(&mut self, file: &Description) {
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

    /// Keys that no request and no response depends on.
    fn unused_by_clients(&mut self, file: &mut Description, leader: &Leader) {
        let of_exec = &["exec", "operations", "one-process"][..];
        for (client, keys) in [
            (Speaks::Exec, of_exec),
            (Speaks::Http, &["http"]),
            (Speaks::Grpc, &["grpc"]),
            (Speaks::Resp, &["resp"]),
        ] {
            let serves_probes = client == Speaks::Resp
                && !file.resp.auth.is_empty()
                && file.probes().any(|(_, probe)| matches!(probe.transport, Transport::Resp { .. }));
            for key in keys.iter().filter(|_| file.client != Some(client) && !serves_probes) {
                self.needless(&[key], &format!(" unless `client = \"{}\"`", keys[0]));
            }
        }
        if file.client != Some(Speaks::Grpc) && file.probes().all(|(_, probe)| probe.calls().is_empty()) {
            self.needless(&["proto"], ": no request uses gRPC");
        }
        if !matches!(file.client, Some(Speaks::Postgres | Speaks::Mysql)) {
            self.needless(&["sql-arguments"], ": the clients do not speak SQL");
        }
        if let Leader::Page(page) = leader {
            self.pointer(&["leader", "value"], &page.value);
        } else if file.status_probe().is_some() && file.client != Some(Speaks::Http) {
            self.needless(&["ready"], ": another probe says whether a node is ready");
        } else if file.client == Some(Speaks::Resp) {
            self.needless(&["ready"], ": it is a path of HTTP, and the nodes speak RESP");
            file.ready = None;
        }
        if file.commands.add.is_none() {
            self.needless(&["commands", "add-needs-running-node"], " without `commands.add`");
        }
        let is_refusal = |error: &&String| file.resp.refused.iter().any(|start| error.starts_with(start));
        if let Some(twice) = file.resp.fail.iter().find(is_refusal) {
            self.unused(
                &["resp", "fail"],
                &format!(" for `{twice}`, which `refused` has, too"),
                "remove one",
            );
        }
        // A sample of all workloads takes time.
        if file.http.is_empty() && file.operations.is_none() {
            return;
        }
        let sample: Vec<_> = workload::all().iter().flat_map(|one| workload::sample(&**one)).collect();
        let own = file.workloads.0.iter().flat_map(|(_, own)| &own.operations.0);
        let own = BTreeSet::from_iter(own.map(|(f, _)| f.as_str()));
        let is_own = |f: &str| own.contains(f);
        let is_built_in = |f: &str| sample.iter().any(|operation| operation.f == f);
        if let Some(f) = file.operations.iter().flatten().find(|f| is_own(f) && !is_built_in(f)) {
            self.needless(&["operations"], &format!(" for `{f}`: it lists only built-in operations"));
        }
        for (f, request) in &mut file.http {
            if is_own(f) {
                self.unused(&["grpc", f, "method"], "", "`call` names the method");
                request
                    .result
                    .iter()
                    .for_each(|pointer| self.pointer(&[self.requests, f, "result"], pointer));
                self.unused_signs(f, request);
                continue;
            }
            self.unused_in_request(f, request, &sample);
            self.unused_signs(f, request);
        }
    }

    fn unused_in_request(&mut self, f: &str, request: &mut Request, sample: &[Operation]) {
        let operations = || sample.iter().filter(|operation| operation.f == f);
        self.unused(&["grpc", f, "method"], "", "`call` names the method");
        if f != "read" {
            self.needless(&[self.requests, f, "version"], ": only `read` has it");
        }
        if !operations().all(Operation::is_read) {
            for key in ["local-path", "local-call", "local-body"] {
                self.needless(&[self.requests, f, key], &format!(": `{f}` is no read"));
            }
            (request.local_path, request.local_body) = (None, None);
        }
        if !operations().all(has_result) && request.result.is_none() {
            self.needless(&[self.requests, f, "decode"], &format!(": `{f}` returns no value"));
        }
        if !operations().any(is_conditional) {
            self.needless(&[self.requests, f, "mismatch"], &format!(": `{f}` has no condition"));
            request.mismatch.clear();
        }
        if request.value.is_some() {
            self.unused(&[self.requests, f, "result"], " beside `value`", "remove one");
        }
        match &request.result {
            Some(pointer) => self.pointer(&[self.requests, f, "result"], pointer),
            None => self.needless(&[self.requests, f, "missing-without-result"], " without `result`"),
        }
    }

    fn unused_signs(&mut self, f: &str, request: &Request) {
        // In the order in which responses are compared with them.
        let lists = [
            ("missing", &request.missing),
            ("refused", &request.refused),
            ("mismatch", &request.mismatch),
            ("fail", &request.fail),
            ("unknown", &request.unknown),
            ("success", &request.success),
        ];
        for (number, (key, signs)) in lists.into_iter().enumerate() {
            let path = [self.requests, f, key];
            for sign in signs {
                if let Some((other, _)) = lists[..number].iter().find(|(_, signs)| signs.contains(sign)) {
                    self.unused(&path, &format!(" for `{sign}`, which `{other}` has, too"), "remove one");
                } else if matches!((self.requests, sign), ("http", Sign::Status(..200 | 600..)) | ("grpc", Sign::Status(17..)))
                {
                    let why = format!(" for `{sign}`: no response has this status code");
                    self.unused(&path, &why, "a string needs quotes");
                } else if matches!(sign, Sign::Text(text) if text.trim().is_empty()) {
                    self.needless(&path, " for an empty string");
                }
            }
        }
    }

    fn pointer(&mut self, path: &[&str], pointer: &str) {
        if !pointer.is_empty() && !pointer.starts_with('/') {
            self.unused(path, ": it is no JSON pointer", "a pointer begins with `/`, as in \"/value\"");
        }
    }
}

fn is_step([table, key]: [&str; 2]) -> bool {
    table == "start" && key != "ready"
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

fn is_port(name: &str, file: &Description) -> bool {
    name == "client" || name == "peer" || file.node.ports.iter().any(|port| port == name)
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::Plan;

    #[test]
    fn an_option_that_only_an_expression_has_is_used() {
        let begin = "client = 'http'\nnode.command = ['a']\noptions.field.values = ['x']\n[http.read]\npath = '/{key}'";
        for (rest, count) in [
            ("", 1),
            (r#"fail = [{ if = "text == '{field}'" }]"#, 0),
            (r#"refused = [{ if = "answer['{field}']" }]"#, 0),
        ] {
            let warnings = Plan::parse(&format!("{begin}\n{rest}"), Path::new("")).expect(rest).warnings;
            assert_eq!(warnings.len(), count, "{warnings:?}");
        }
    }

    #[test]
    fn a_key_without_effect_is_a_warning_and_one_that_cannot_work_is_an_error() {
        let (resp, http) = (
            "client = 'resp'\nnode.command = ['a']",
            "client = 'http'\nnode.command = ['a']\n[http.write]\npath = '/'",
        );
        for (begin, rest, expected) in [
            (resp, "[http.read]\npath = '/'", "3:2: `http` has no effect unless `client = \"http\"`"),
            (resp, "proto = ['a']", "3:1: `proto` has no effect"),
            (resp, "sql-arguments = ['a']", "3:1: `sql-arguments` has no effect"),
            (resp, "one-process = true", "3:1: `one-process` has no effect"),
            (
                "client = 'exec'\nnode.command = ['a']",
                "one-process = true\nexec = ['b', '{client}']",
                "4:1: `exec` names one node",
            ),
            (
                "client = 'grpc'\nnode.command = ['a']",
                "[grpc.read]\ncall = 'Get'\nmissing = [5, 404]",
                "5:1: `grpc.read.missing` has no effect for `404`",
            ),
            (resp, "exec = ['b']", "3:1: `exec` has no effect"),
            (resp, "ready = '/health'", "3:1: `ready` has no effect"),
            (resp, "node.separator = ' '", "3:6: `node.separator` has no effect"),
            (http, "[resp]\nfail = ['ERR']", "5:2: `resp` has no effect"),
            (http, "result = 'value'", "5:1: `http.write.result` has no effect: it is no JSON pointer"),
            (http, "decode = 'text'", "5:1: `http.write.decode` has no effect"),
            (http, "missing-without-result = true", "5:1: `http.write.missing-without-result` has no effect"),
            (
                http,
                "fail = [503]\nrefused = [503]",
                "5:1: `http.write.fail` has no effect for `503`, which `refused` has",
            ),
            (resp, "settings.each-node.size = [1]", "3:20: `settings.each-node.size` has no effect"),
            (resp, "status.term = 'answer'", "3:1: `status` needs exactly one of `ask` and `log`"),
            (resp, "commands.snapshot.ok = 'code'", "3:10: a probe needs exactly one of `path`"),
            (resp, "commands.transfer.resp = ['GO']", "3:10: `commands.transfer` goes to the leader"),
            (resp, "start.founders = 'node - 1'", "3:19: `node - 1` has the unknown variable `node`"),
            (resp, "fatal = ['(']", "3:9: `(` is no regular expression"),
            (resp, "election-timeout = '2'", "3:20: `2` is no duration"),
            (http, "fail = [{ if = 'anwser' }]", "5:16: `anwser` has the unknown variable"),
            (http, "local-path = '/'", "5:1: `http.write.local-path` has no effect"),
            (http, "fail = [40]", "5:1: `http.write.fail` has no effect for `40`"),
            (resp, "options.sync.values = [1]", "3:9: `options.sync` has no effect"),
            (resp, "options.sync.values = []", "3:9: `options.sync` needs strings"),
            (resp, "options.peer-port.values = [1]", "3:9: `options.peer-port` cannot have this name"),
            (
                resp,
                "start.after-node = [{ resp = ['A'], keep.id = 'text' }]",
                "3:7: `start.after-node` has no effect with `keep.id`",
            ),
            (
                resp,
                "start.after-node = [{ resp = ['A'], keep.key = 'text' }]",
                "3:7: `start.after-node` cannot keep a value as `key`",
            ),
            (
                resp,
                "start.after-node = [{ resp = ['{id}'], keep.id = 'text' }]",
                "3:7: `start.after-node` has `{id}` before",
            ),
            (
                resp,
                "node.files.a = '{id}'\nstart.after-node = [{ resp = ['A'], keep.id = 'text' }]",
                "4:7: `start.after-node` keeps `id`, which `[node]`",
            ),
            (
                resp,
                "start.ready = { resp = ['A'], keep.id = 'text' }",
                "3:7: `start.ready` cannot have `keep`",
            ),
            (resp, "start.ready = { resp = ['A'], if = 'true' }", "3:7: `start.ready` cannot have `if`"),
            (
                resp,
                "start.after-node = [{ resp = ['A'], if = 'joins' }]",
                "3:43: `joins` has the unknown variable",
            ),
            (resp, "headers.A = 'b'", "3:1: `headers` has no effect"),
            (resp, "headers.'A b' = 'c'", "3:9: `headers.A b` is no name"),
            (resp, "resp.auth = ['secret']", "3:6: `resp.auth` must be a whole command"),
            (resp, "[tls]", "3:2: `tls` has no effect on the nodes"),
            (resp, "tls.ports = ['web']", "3:5: `tls.ports` has no port `web`"),
            (
                resp,
                "node.files.a = '{tls-key}'",
                "2:1: `node` gets no certificates: `{tls-key}` has no effect",
            ),
            (resp, "faults.'a:b'.apply.resp = ['A']", "3:8: `faults.a:b` cannot have this name"),
            (resp, "[faults.a]\napply.resp = ['A']\ntarget = 'leader'", "5:1: `faults.a.target` is a role"),
        ] {
            let parsed = Plan::parse(&format!("{begin}\n{rest}"), Path::new(""));
            assert_eq!(parsed.is_ok(), expected.contains("has no effect"), "{rest}");
            let said = parsed.map_or_else(|error| error, |description| description.warnings.join("\n"));
            assert!(said.starts_with(expected), "{said}");
        }
    }

    #[test]
    fn a_key_without_effect_is_an_error_if_it_would_have_added_a_check() {
        let (begin, status) =
            ("client = 'http'\nnode.command = ['a']\nhttp.read.path = '/'", "status.ask.path = '/'\nstatus");
        for (rest, expected) in [
            ("http.csa.path = '/'".to_owned(), "4:6: `http.csa` has no effect: no workload has"),
            ("operations = ['raed']".into(), "4:1: `operations` has no effect for `raed`"),
            ("local-exec = ['c']".into(), "4:1: `local-exec` has no effect"),
            (
                format!("{status}.hash = 'answer'"),
                "5:8: `status.hash` has no effect without `applied` or `hash-at`",
            ),
            (format!("{status}.vote = 'answer'"), "5:8: `status.vote` has no effect without `term`"),
            (
                "[groups.a]\nask.path = '/'\nrole = 'answer'\npromises.pre-vote = true".into(),
                "7:1: `groups.a.promises` has no effect for `pre-vote` without `term`",
            ),
        ] {
            let error = Plan::parse(&format!("{begin}\n{rest}"), Path::new("")).expect_err(&rest);
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn each_key_without_effect_is_named_and_really_has_none() {
        let text = "client = 'resp'\nready = '/health'\nexec = ['b']\nnode.command = ['a']\n\
                    [http.read]\npath = '/'\nlocal-path = '/local'";
        let description = Plan::parse(text, Path::new("")).expect("a description");
        let keys: Vec<_> = description.warnings.iter().filter_map(|line| line.split('`').nth(1)).collect();
        assert_eq!(keys, ["ready", "exec", "http"]);
        assert!(
            description.file.ready.is_none()
                && description.client_command().is_empty()
                && !description.clients.has_local_reads()
        );
    }
}
