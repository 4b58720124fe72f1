//! The file that describes a program: how its nodes are started, and what its clients say. `docs/descriptions.md` explains every key.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::samples::Promises;
use serde::Deserialize;

use super::admin::Commands;
use super::expression::{AboutAnswer, Element, Pattern};
use super::question::Question;
use super::start::{Choices, Node, Start, Word};
use super::status::StatusDescription;
use super::timing::TimingDescription;
use super::{Texts, idle_keys};
use crate::systems::rafture::Dialect;

/// A description with comments, as `rafture init` writes it.
pub const EXAMPLE: &str = include_str!("example.toml");

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Description {
    pub(super) client: Speaks,
    pub(super) node: Node,
    /// A path that answers with success as soon as the node is ready.
    #[serde(default)]
    pub(super) ready: Option<String>,
    #[serde(default)]
    pub(super) leader: Option<Leader>,
    /// The requests of clients that speak HTTP, by function.
    #[serde(default)]
    pub(super) http: BTreeMap<String, Request>,
    /// What clients that speak RESP must know.
    #[serde(default, deserialize_with = "shared")]
    pub(super) resp: Arc<Dialect>,
    /// The command of a client process.
    #[serde(default)]
    pub(super) exec: Vec<String>,
    /// That of a client process which reads the copy of its node.
    #[serde(default)]
    pub(super) local_exec: Vec<String>,
    /// The operations that client processes know. By default all.
    pub(super) operations: Option<Vec<String>>,
    /// A rate does not add clients during an outage.
    #[serde(default)]
    pub(super) few_clients: bool,
    /// Faults that a run has only if they are asked for.
    #[serde(default)]
    pub(super) avoid_faults: Vec<String>,
    /// The word after `-c` in the commands of client processes is a script that comes with rafture.
    #[serde(skip)]
    pub(super) has_inline_script: bool,
    /// The usual flags of `rafture run`.
    #[serde(default)]
    pub(super) flags: String,
    /// A command that prints the version.
    #[serde(default)]
    pub(super) version: Vec<String>,
    /// How to get the programs.
    pub(super) install: Option<String>,
    /// The longest one.
    pub(super) election_timeout: Option<Time>,
    pub(super) timing: Option<TimingDescription>,
    /// The placeholders for the timing with which the nodes were launched. Steps after the start need them too.
    #[serde(skip)]
    pub(super) launched: Mutex<Vec<(&'static str, String)>>,
    /// Lines that a correct node never logs.
    #[serde(default)]
    pub(super) fatal: Vec<Pattern>,
    #[serde(default)]
    pub(super) start: Start,
    #[serde(default)]
    pub(super) settings: Choices,
    pub(super) status: Option<StatusDescription>,
    #[serde(default)]
    pub(super) commands: Commands,
    #[serde(default)]
    pub(super) promises: Promises,
    /// A line for each key that has no effect.
    #[serde(skip)]
    pub(super) warnings: Vec<String>,
}

/// A duration, such as `500ms` or `2s`.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Time(pub(super) Duration);

impl TryFrom<String> for Time {
    type Error = String;

    fn try_from(text: String) -> Result<Time, String> {
        let allowed = Duration::from_millis(1)..=Duration::from_secs(3600);
        let time = rafture_duration::parse(&text).filter(|time| allowed.contains(time));
        let hint = || format!("`{text}` is no duration from 1ms to 1h (hint: \"500ms\", \"2s\", \"1m\")");
        time.map(Time).ok_or_else(hint)
    }
}

/// What clients speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Speaks {
    Http,
    Resp,
    Etcd,
    Exec,
}

/// How a node says that it leads.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Leader {
    pub(super) path: String,
    /// JSON pointer into the answer.
    #[serde(default)]
    pub(super) value: String,
    /// What is there if this node leads.
    pub(super) is: String,
}

/// One kind of request, and what its answers mean.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Request {
    #[serde(default = "get")]
    pub(super) method: String,
    pub(super) path: String,
    #[serde(default)]
    pub(super) body: String,
    #[serde(default)]
    pub(super) headers: Texts,
    /// JSON pointer to the result. Without it, the whole body is the result.
    #[serde(default)]
    pub(super) result: Option<String>,
    /// The result, if a pointer cannot name it.
    pub(super) value: Option<AboutAnswer>,
    /// The version of the value that was read, for `{version}` in a compare-and-set.
    pub(super) version: Option<AboutAnswer>,
    /// The name or an address of the node that a refusal names as the leader.
    pub(super) leader: Option<AboutAnswer>,
    /// The path of the same read from the copy of one node.
    pub(super) local_path: Option<String>,
    /// What the node is asked first. It must not change the keys of the workload.
    pub(super) before: Option<Question>,
    /// How a text in the result holds a value.
    #[serde(default)]
    pub(super) decode: Option<Decode>,
    /// The key does not exist.
    #[serde(default)]
    pub(super) missing: Vec<Sign>,
    /// The same is meant by a success that does not have the `result`.
    #[serde(default)]
    pub(super) missing_without_result: bool,
    /// The operation took effect.
    #[serde(default)]
    pub(super) success: Vec<Sign>,
    /// The operation certainly had no effect.
    #[serde(default)]
    pub(super) fail: Vec<Sign>,
    /// The same, and another node may carry it out.
    #[serde(default)]
    pub(super) refused: Vec<Sign>,
    /// It is an error that leaves the outcome open, whatever its status code.
    #[serde(default)]
    pub(super) unknown: Vec<Sign>,
}

/// What an answer is recognized by.
#[derive(Debug, PartialEq, Deserialize)]
#[serde(try_from = "Element<Condition>")]
pub(super) enum Sign {
    Status(u16),
    Text(String),
    If(AboutAnswer),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Condition {
    #[serde(rename = "if")]
    condition: AboutAnswer,
}

impl TryFrom<Element<Condition>> for Sign {
    type Error = &'static str;

    fn try_from(element: Element<Condition>) -> Result<Sign, &'static str> {
        match element {
            Element::Number(code) => {
                code.try_into().map(Sign::Status).map_err(|_| "expected a status code, or a text in the body")
            }
            Element::Text(text) => Ok(Sign::Text(text)),
            Element::Table(Condition { condition }) => Ok(Sign::If(condition)),
        }
    }
}

impl fmt::Display for Sign {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Sign::Status(code) => code.fmt(out),
            Sign::Text(text) => text.fmt(out),
            Sign::If(condition) => fmt::Display::fmt(&**condition, out),
        }
    }
}

/// How a text holds a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Decode {
    /// `"1006"`
    Text,
    /// `"MTAwNg=="`
    Base64,
}

impl Request {
    /// Whether the request has this placeholder.
    pub(super) fn mentions(&self, placeholder: &str) -> bool {
        [&self.path, &self.body]
            .into_iter()
            .chain(self.headers.values())
            .any(|text| text.contains(placeholder) || text.contains(&placeholder.replace('}', "-base64}")))
    }
}

fn shared<'d, D: serde::Deserializer<'d>>(table: D) -> Result<Arc<Dialect>, D::Error> {
    Dialect::deserialize(table).map(Arc::new)
}

/// `line:column` of a byte.
fn position(text: &str, at: usize) -> String {
    let before = &text[..at];
    let column = at - before.rfind('\n').map_or(0, |end| end + 1) + 1;
    format!("{}:{column}", before.matches('\n').count() + 1)
}

fn get() -> String {
    "GET".into()
}

impl Description {
    /// Parses a description. Programs and scripts in commands can be relative to `folder`.
    pub(super) fn parse(text: &str, folder: &Path) -> Result<Description, String> {
        let mut description: Description = toml::from_str(text).map_err(|error| {
            let at = position(text, error.span().map_or(0, |span| span.start));
            format!("{at}: {}", error.message().lines().collect::<Vec<_>>().join(", "))
        })?;
        let problem = match description.client {
            _ if description.program().is_none() => {
                "`node.command` is empty, or does not begin with a program (hint: [\"my-server\", \"--listen\", \"{client}\"])"
            }
            Speaks::Http if description.http.is_empty() => "no request is described (hint: [http.read])",
            Speaks::Exec if description.exec.is_empty() => {
                "the client process is missing (hint: exec = [\"python3\", \"client.py\"])"
            }
            _ => "",
        };
        if !problem.is_empty() {
            return Err(format!("1:1: {problem}"));
        }
        if let Some((at, reason)) = idle_keys::first_unfit(&description, text) {
            return Err(format!("{}: {reason}", position(text, at)));
        }
        let idle = idle_keys::take(&mut description, text).into_iter();
        description.warnings = idle.map(|(at, reason)| format!("{}: {reason}", position(text, at))).collect();
        description.check_conditions().map_err(|(condition, reason)| {
            format!("{}: {reason}", position(text, text.find(&condition).unwrap_or(0)))
        })?;
        // A node has another working directory.
        for word in description.words_mut() {
            let file = folder.join(&word);
            if word.contains(['/', '.'])
                && file.is_file()
                && let Ok(file) = file.canonicalize()
            {
                *word = file.display().to_string();
            }
        }
        Ok(description)
    }

    /// The words of all commands.
    fn words_mut(&mut self) -> Vec<&mut String> {
        let Start { ready, before_cluster, before_node, after_cluster, after_node, .. } = &mut self.start;
        let questions = ready.iter_mut().chain(before_cluster).chain(after_cluster).chain(after_node);
        let questions = questions.chain(self.status.iter_mut().flat_map(|status| &mut status.ask));
        let mut words: Vec<&mut String> = self.node.command.iter_mut().flat_map(Word::all_mut).collect();
        words.extend(self.exec.iter_mut().chain(&mut self.local_exec).chain(&mut self.version));
        words.extend(before_node.iter_mut().flat_map(|step| &mut step.command));
        for Question { command, look_up, .. } in questions.chain(self.commands.all_mut()) {
            words.extend(
                command.iter_mut().chain(look_up.iter_mut().flat_map(|earlier| &mut earlier.command)),
            );
        }
        words
    }

    /// All questions, each with the path of its key.
    pub(super) fn questions(&self) -> Vec<(Vec<&str>, &Question)> {
        let start = &self.start;
        let mut all = Vec::new();
        for (key, steps) in [
            ("ready", start.ready.as_slice()),
            ("before-cluster", &start.before_cluster),
            ("after-cluster", &start.after_cluster),
            ("after-node", &start.after_node),
        ] {
            all.extend(steps.iter().map(|step| (vec!["start", key], step)));
        }
        all.extend(self.status.iter().flat_map(|status| &status.ask).map(|ask| (vec!["status", "ask"], ask)));
        all.extend(
            self.commands.all().into_iter().filter_map(|(_, key, ask)| Some((vec!["commands", key], ask?))),
        );
        all.extend(
            self.http
                .iter()
                .filter_map(|(f, request)| Some((vec!["http", f, "before"], request.before.as_ref()?))),
        );
        all
    }

    /// The question whose answer shows that a node is up.
    pub(super) fn status_question(&self) -> Option<&Question> {
        self.status.as_ref().map_or(self.start.ready.as_ref(), |status| status.ask.as_ref())
    }

    /// Whether clients can read the copy of a single node.
    pub(super) fn has_local_reads(&self) -> bool {
        let over_http = self.http.values().any(|request| request.local_path.is_some());
        over_http || !self.resp.local_reads.is_empty() || !self.local_exec.is_empty()
    }

    /// Whether a node says that it leads.
    pub(super) fn reports_leader(&self) -> bool {
        let has_role = self.status.as_ref().is_some_and(StatusDescription::has_role);
        has_role || self.leader.is_some() || self.client == Speaks::Etcd
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str) -> String {
        Description::parse(text, Path::new("")).expect_err(text)
    }

    #[test]
    fn the_example_is_a_description() {
        let example = Description::parse(EXAMPLE, Path::new("")).expect("a description");
        assert_eq!((example.client, example.warnings), (Speaks::Http, vec![]));
    }

    #[test]
    fn durations_have_the_units_of_the_flags() {
        let text = |time| format!("client = 'resp'\nnode.command = ['a']\nstart.timeout = '{time}'");
        for (time, ms) in [("1m", 60_000), ("1.5s", 1500), ("1ms", 1), ("1h", 3_600_000)] {
            let description = Description::parse(&text(time), Path::new("")).expect(time);
            assert_eq!(description.start.timeout.map(|Time(limit)| limit.as_millis()), Some(ms));
        }
        for time in ["0s", "61m", "5"] {
            assert!(error(&text(time)).contains("is no duration from 1ms to 1h"), "{time}");
        }
    }

    #[test]
    fn errors_have_a_position() {
        assert_eq!(error("client = \"ftp\"").split(',').next(), Some("1:10: unknown variant `ftp`"));
        assert!(error("client = \"resp\"\n[node]\ncomand = []").starts_with("3:1: unknown field `comand`"));
        assert!(
            error("client = \"http\"\n[node]\ncommand = [\"a\"]").starts_with("1:1: no request is described")
        );
        assert!(error("client = \"resp\"\n[node]\ncommand = []").starts_with("1:1: `node.command` is empty"));
    }
}
