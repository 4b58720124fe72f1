//! Keys of a description that have no effect, or cannot work with the others.
//!
//! The author expects something from each key, so a key without effect gets a warning. It is no error, because releases have run such
//! files. A key that cannot work is an error.

use std::collections::BTreeSet;
use std::sync::Arc;

use toml::de::DeTable;

use super::admin::usual_receiver;
use super::answers::has_result;
use super::description::{Description, Request, Sign, Speaks};
use super::question::{At, Question};
use super::start::{Choices, FACTS, variable};
use super::timing::{PLACEHOLDERS, TimingDescription};
use crate::systems::AdminCommand;
use crate::workload;

/// The first key of `text` that cannot work: its position in bytes, and the reason. `description` is what `text` says.
pub(super) fn first_unfit(description: &Description, text: &str) -> Option<(usize, String)> {
    located(unfit(description), text).into_iter().next()
}

/// The keys of `text` without effect, each with its position in bytes and the reason. Removes those from `description` that other code
/// would take as a sign of what the system can do.
pub(super) fn take(description: &mut Description, text: &str) -> Vec<(usize, String)> {
    let idle: Vec<_> = idle(description)
        .into_iter()
        .map(|(path, reason)| (path, format!("has no effect{reason}")))
        .collect();
    let paths: Vec<String> = idle.iter().map(|(path, _)| path.join(".")).collect();
    let found = located(idle, text);
    let is_idle = |path: &str| paths.iter().any(|idle| idle == path);
    match description.client {
        Speaks::Exec => {}
        _ => (description.exec, description.local_exec, description.operations) = Default::default(),
    }
    if is_idle("resp") {
        description.resp = Arc::default();
    }
    description.http.retain(|f, _| !is_idle("http") && !is_idle(&format!("http.{f}")));
    for (f, request) in &mut description.http {
        request.local_path.take_if(|_| is_idle(&format!("http.{f}.local-path")));
    }
    description.ready.take_if(|_| is_idle("ready"));
    description.timing.take_if(|_| is_idle("timing"));
    found
}

/// Those of `keys` that `text` has, in its order: the position in bytes, and the whole sentence.
fn located(keys: Vec<(Vec<&str>, String)>, text: &str) -> Vec<(usize, String)> {
    let Ok(document) = DeTable::parse(text) else { return Vec::new() };
    let position = |path: &[&str]| {
        let (mut table, mut at) = (Some(document.get_ref()), 0);
        for name in path {
            let (key, value) = table?.iter().find(|(key, _)| key.get_ref() == name)?;
            (table, at) = (value.get_ref().as_table(), key.span().start);
        }
        Some(at)
    };
    let locate =
        |(path, rest): (Vec<&str>, String)| Some((position(&path)?, format!("`{}` {rest}", path.join("."))));
    let mut found: Vec<_> = keys.into_iter().filter_map(locate).collect();
    found.sort();
    found
}

/// The keys that cannot work if the file has them, each with the rest of its sentence.
fn unfit(description: &Description) -> Vec<(Vec<&str>, String)> {
    let Description { node, status, commands, settings, http, .. } = description;
    let mut unfit = Vec::new();
    let mut refuse = |is_wrong: bool, path: &[&'static str], rest: &str| {
        unfit.extend(is_wrong.then(|| (path.to_vec(), rest.to_owned())));
    };
    if let Some(status) = status {
        refuse(
            status.ask.is_some() == status.log.is_some(),
            &["status"],
            "needs exactly one of `ask` and `log`",
        );
        refuse(status.parts().is_empty(), &["status"], "has no part (hint: term = \"answer.term\")");
        refuse(status.has_role(), &["leader"], "says the same as `status.role` (hint: remove it)");
    }
    if let Some((key, rest)) = description.timing.as_ref().and_then(TimingDescription::problem) {
        refuse(true, &["timing", key], rest);
    }
    refuse(
        !description.reports_leader(),
        &["timing"],
        "needs a node that reports its role (hint: add `status.role`)",
    );
    let has = |command| commands.get(command).is_some();
    refuse(!has(AdminCommand::Remove), &["commands", "add"], "needs `commands.remove`");
    refuse(!has(AdminCommand::Add), &["commands", "remove"], "needs `commands.add`");
    refuse(node.proxies && !node.ports.is_empty(), &["node", "proxies"], "does not work with `node.ports`");
    refuse(
        description.start.before_node.iter().any(|step| step.command.is_empty()),
        &["start", "before-node"],
        "has an empty command",
    );
    refuse(
        description.start.before_cluster.iter().any(|step| step.command.is_empty()),
        &["start", "before-cluster"],
        "needs commands, because no node runs yet",
    );
    refuse(
        description.flags.split_whitespace().any(|word| word.starts_with("--system")),
        &["flags"],
        "cannot name another system (hint: remove `--system`)",
    );
    let by_version = http.get("cas").is_some_and(|cas| cas.mentions("{version}"));
    let has_version = http.get("read").is_some_and(|read| read.version.is_some());
    refuse(
        by_version && !has_version,
        &["http", "cas"],
        "has `{version}` (hint: add `version` to `[http.read]`)",
    );
    refuse(has_version && !by_version, &["http", "read", "version"], "needs `{version}` in `[http.cas]`");
    for (path, question) in description.questions() {
        let command = commands.all().into_iter().find(|(_, key, _)| path == ["commands", key]);
        let at = question.at.or(command.map(|(command, ..)| usual_receiver(command)));
        let is_step = command.is_some() || path[1].starts_with("after");
        let problem = if question.at.is_some() && !is_step {
            Some("cannot have `at` (hint: remove it)")
        } else if at == Some(At::Leader) && !description.reports_leader() {
            Some("goes to the leader, which no node reports (hint: add `status.role`, or `at = \"node\"`)")
        } else if path[0] == "http"
            && (question.path.is_none() || question.port.is_some() || question.look_up.is_some())
        {
            Some("must be a plain request with `path`")
        } else {
            question.problem(description)
        };
        unfit.extend(problem.map(|problem| (path, problem.to_owned())));
    }
    let is_name = |name: &str| {
        let is_taken = ["name", "folder", "client", "peer", "members", "others"]
            .iter()
            .chain(&FACTS)
            .any(|taken| *taken == variable(name));
        !is_taken
            && name.starts_with(char::is_alphabetic)
            && name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter))
    };
    if let Some(name) = node.ports.iter().find(|name| !is_name(name)) {
        unfit.push((vec!["node", "ports"], format!("cannot have `{name}` (hint: another name)")));
    }
    for (key, lists) in [("each-node", &settings.each_node), ("all-nodes", &settings.all_nodes)] {
        for (name, values) in lists {
            let problem = if !is_name(name)
                || settings.names().chain(&node.ports).filter(|other| *other == name).count() > 1
            {
                "cannot have this name (hint: another one)"
            } else if values.is_empty() {
                "has no values (hint: [1, 1000])"
            } else {
                continue;
            };
            unfit.push((vec!["settings", key, name], problem.into()));
        }
    }
    unfit
}

/// The keys that would have no effect if the file had them, each with the end of its sentence.
fn idle(description: &Description) -> Vec<(Vec<&str>, String)> {
    let mut idle = Vec::new();
    for (key, client) in [("http", Speaks::Http), ("resp", Speaks::Resp), ("exec", Speaks::Exec)] {
        if description.client != client {
            idle.push((vec![key], format!(" unless `client = \"{key}\"` (hint: remove it)")));
        }
    }
    if description.client != Speaks::Exec {
        let reason = " unless `client = \"exec\"` (hint: remove it)";
        idle.extend(["local-exec", "operations"].map(|key| (vec![key], reason.into())));
    }
    if description.status_question().is_some()
        && description.client != Speaks::Http
        && description.leader.is_none()
    {
        idle.push((
            vec!["ready"],
            ": another question says whether a node is ready (hint: remove it)".into(),
        ));
    } else if description.client == Speaks::Resp && description.leader.is_none() {
        idle.push((
            vec!["ready"],
            ": it is a path of HTTP, and the nodes speak RESP (hint: remove it)".into(),
        ));
    }
    let asked: Vec<String> =
        description.questions().into_iter().flat_map(|(_, ask)| Question::texts(ask)).collect();
    let has_timing = |text: &String| PLACEHOLDERS.iter().any(|name| text.contains(&format!("{{{name}}}")));
    let is_variable = description.timing.as_ref().is_some_and(TimingDescription::is_variable);
    if is_variable && !description.texts().chain(&asked).any(has_timing) {
        idle.push((vec!["timing"], " (hint: use `{timing-value}` in `[node]`)".into()));
    }
    let mut texts = description.texts().chain(&description.exec).chain(&description.local_exec).chain(&asked);
    if !texts.any(|text| Description::names_others(text)) {
        let reason = ", because no text has `{members}` or `{others}` (hint: remove it)";
        idle.extend(["member", "separator"].map(|key| (vec!["node", key], reason.into())));
    }
    let Choices { each_node, all_nodes, .. } = &description.settings;
    for (key, lists) in [("each-node", each_node), ("all-nodes", all_nodes)] {
        for name in lists.keys() {
            let is_used = description.texts().any(|text| text.contains(&format!("{{{name}}}")))
                || description.conditions().any(|condition| condition.variables().contains(&variable(name)));
            if !is_used {
                idle.push((vec!["settings", key, name], format!(" (hint: use `{{{name}}}` in `[node]`)")));
            }
        }
    }
    if description.commands.get(AdminCommand::Add).is_none() {
        let reason = " without `commands.add` (hint: remove it)";
        idle.push((vec!["commands", "add-needs-running-node"], reason.into()));
    }
    if description.leader.as_ref().is_some_and(|leader| !is_pointer(&leader.value)) {
        idle.push((vec!["leader", "value"], NO_POINTER.into()));
    }
    let errors = &description.resp;
    if let Some(twice) =
        errors.fail.iter().find(|error| errors.refused.iter().any(|start| error.starts_with(start)))
    {
        idle.push((
            vec!["resp", "fail"],
            format!(" for `{twice}`, which `refused` has, too (hint: remove one)"),
        ));
    }
    if description.http.is_empty() && description.operations.is_none() {
        return idle;
    }
    let operations: Vec<_> =
        workload::all().iter().flat_map(|workload| workload::sample(&**workload)).collect();
    let is_unknown = |f: &&String| operations.iter().all(|operation| operation.f != *f);
    if let Some(f) = description.operations.iter().flatten().find(is_unknown) {
        idle.push((
            vec!["operations"],
            format!(" for `{f}`: no workload has this operation (hint: \"read\")"),
        ));
    }
    for (f, request) in &description.http {
        if f != "read" {
            idle.push((vec!["http", f, "version"], ": only `read` has it (hint: remove it)".into()));
        }
        if operations.iter().any(|operation| operation.f == f && !operation.is_read()) {
            idle.push((vec!["http", f, "local-path"], format!(": `{f}` is no read (hint: remove it)")));
        }
        let mut own = operations.iter().filter(|operation| operation.f == f).peekable();
        if own.peek().is_none() {
            let known: BTreeSet<&str> = operations.iter().map(|operation| operation.f).collect();
            let known = Vec::from_iter(known).join(", ");
            idle.push((vec!["http", f], format!(": no workload has this operation (hint: one of {known})")));
        } else if !own.all(has_result) && request.result.is_none() {
            idle.push((vec!["http", f, "decode"], format!(": `{f}` returns no value (hint: remove it)")));
        }
        idle.extend(idle_in(request).into_iter().map(|(key, reason)| (vec!["http", f, key], reason)));
    }
    idle
}

const NO_POINTER: &str = ": it is no JSON pointer (hint: a pointer begins with `/`, as in \"/value\")";

fn is_pointer(text: &str) -> bool {
    text.is_empty() || text.starts_with('/')
}

fn idle_in(request: &Request) -> Vec<(&'static str, String)> {
    let mut idle = Vec::new();
    if request.value.is_some() {
        idle.push(("result", " beside `value` (hint: remove one)".into()));
    }
    match &request.result {
        None => idle.push(("missing-without-result", " without `result` (hint: remove it)".into())),
        Some(pointer) if !is_pointer(pointer) => idle.push(("result", NO_POINTER.into())),
        Some(_) => {}
    }
    // In the order in which answers are compared with them.
    let lists = [
        ("missing", &request.missing),
        ("refused", &request.refused),
        ("fail", &request.fail),
        ("unknown", &request.unknown),
        ("success", &request.success),
    ];
    for (number, (key, signs)) in lists.into_iter().enumerate() {
        for sign in signs {
            let earlier = lists[..number].iter().find(|(_, signs)| signs.contains(sign));
            match (sign, earlier) {
                (_, Some((other, _))) => {
                    idle.push((key, format!(" for `{sign}`, which `{other}` has, too (hint: remove one)")));
                }
                (Sign::Status(200..600), _) => {}
                (Sign::Status(_), _) => idle.push((
                    key,
                    format!(" for `{sign}`: no answer has this status code (hint: a text needs quotes)"),
                )),
                (Sign::Text(text), _) if text.trim().is_empty() => {
                    idle.push((key, " for an empty text (hint: remove it)".into()));
                }
                (Sign::Text(_) | Sign::If(_), _) => {}
            }
        }
    }
    idle
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_key_without_effect_is_a_warning_and_one_that_cannot_work_is_an_error() {
        let (resp, http) = (
            "client = 'resp'\nnode.command = ['a']",
            "client = 'http'\nnode.command = ['a']\n[http.write]\npath = '/'",
        );
        for (begin, rest, expected) in [
            (resp, "[http.read]\npath = '/'", "3:2: `http` has no effect unless `client = \"http\"`"),
            (resp, "exec = ['b']", "3:1: `exec` has no effect"),
            (resp, "ready = '/health'", "3:1: `ready` has no effect"),
            (resp, "node.separator = ' '", "3:6: `node.separator` has no effect"),
            (http, "[resp]\nfail = ['ERR']", "5:2: `resp` has no effect"),
            (
                http,
                "[http.raed]\npath = '/'",
                "5:7: `http.raed` has no effect: no workload has this operation",
            ),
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
            (resp, "commands.snapshot.ok = 'code'", "3:10: `commands.snapshot` needs exactly one of `path`"),
            (resp, "commands.transfer.resp = ['GO']", "3:10: `commands.transfer` goes to the leader"),
            (resp, "start.founders = 'node - 1'", "3:19: `node - 1` has the unknown variable `node`"),
            (resp, "fatal = ['(']", "3:9: `(` is no regular expression"),
            (resp, "election-timeout = '2'", "3:20: `2` is no duration"),
            (http, "fail = [{ if = 'anwser' }]", "5:16: `anwser` has the unknown variable"),
            (http, "local-path = '/'", "5:1: `http.write.local-path` has no effect"),
            (http, "fail = [40]", "5:1: `http.write.fail` has no effect for `40`"),
        ] {
            let parsed = Description::parse(&format!("{begin}\n{rest}"), Path::new(""));
            assert_eq!(parsed.is_ok(), expected.contains("has no effect"), "{rest}");
            let said = parsed.map_or_else(|error| error, |description| description.warnings.join("\n"));
            assert!(said.starts_with(expected), "{said}");
        }
    }

    #[test]
    fn each_key_without_effect_is_named_and_really_has_none() {
        let text = "client = 'resp'\nready = '/health'\nexec = ['b']\nlocal-exec = ['c']\nnode.command = ['a']\n\
                    [http.read]\npath = '/'\nlocal-path = '/local'";
        let description = Description::parse(text, Path::new("")).expect("a description");
        let keys: Vec<_> = description.warnings.iter().filter_map(|line| line.split('`').nth(1)).collect();
        assert_eq!(keys, ["ready", "exec", "local-exec", "http"]);
        assert!(description.ready.is_none() && description.exec.is_empty() && !description.has_local_reads());
    }
}
