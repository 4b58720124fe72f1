//! Keys of a description that have no effect, or cannot work with the others.
//!
//! The author expects something from each key, so a key without effect gets a warning. A key that cannot work is an error. So is a key
//! without effect that would have added a check, because a run would pass without that check.

mod clients;
mod conflicts;
mod names;
mod parts;
mod unused;
mod workloads;

use rafture_checker::sorting::SharedSort;
use toml::de::DeTable;

use super::Leader;
use super::launch::check_conditions;
use crate::systems::described::file::Description;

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
    lint.found.order();
    Ok(lint.found.iter().map(|(at, warning)| located(text, *at, warning)).collect())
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

struct Lint<'text> {
    document: DeTable<'text>,
    /// The table that has the requests for operations.
    requests: &'static str,
    /// Sentences about keys, each with the position of its key in bytes.
    found: Vec<(usize, String)>,
}

impl Lint<'_> {
    /// Notes a sentence that begins with the key at `path`. It does nothing if the file lacks the key, so a rule need not ask for that.
    fn note(&mut self, path: &[&str], rest: &str) {
        let (mut table, mut at) = (Some(&self.document), 0);
        for name in path {
            let entry = table.and_then(|table| table.get_key_value(*name));
            let Some((key, value)) = entry else { return };
            (table, at) = (value.get_ref().as_table(), key.span().start);
        }
        self.found.push((at, format!("`{}` {rest}", path.join("."))));
    }

    /// The number of sentences so far.
    fn count(&self) -> usize {
        self.found.len()
    }

    fn unused(&mut self, path: &[&str], why: &str, hint: &str) {
        self.note(path, &format!("has no effect{why} (hint: {hint})"));
    }

    fn needless(&mut self, path: &[&str], why: &str) {
        self.unused(path, why, "remove it");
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
            (resp, "built-in-status = true", "3:1: `built-in-status` needs a built-in client"),
            (
                "client = 'nats'\nnode.command = ['a']",
                "built-in-status = true",
                "3:1: `built-in-status` needs the monitoring port",
            ),
            (resp, "campaign-workload = 'x'", "3:1: `campaign-workload` names an unknown workload `x`"),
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
