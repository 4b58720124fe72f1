//! Keys for clients that no request and no response depends on.

use std::collections::BTreeSet;

use super::super::Leader;
use super::Lint;
use crate::operation::Operation;
use crate::systems::built_in::BuiltIn;
use crate::systems::complaints::is_conditional;
use crate::systems::described::file::probe::Transport;
use crate::systems::described::file::request::{Request, Sign, has_result};
use crate::systems::described::file::{Description, Speaks};
use crate::workload;

impl Lint<'_> {
    /// The keys of each kind of client, and those of each request.
    pub(super) fn unused_by_clients(&mut self, file: &mut Description, leader: &Leader) {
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
        if file.built_in().and_then(BuiltIn::dialect).is_none() {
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
