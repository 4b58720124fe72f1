//! A question to a node that is no operation of a workload: for its status, for a change of members, or a step of the start.
//!
//! It is a request over HTTP or RESP, a command, or a message to a client process. All give the same kind of [`Answer`].

use std::fmt;
use std::process::Stdio;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;

use super::Texts;
use super::description::{Description, Speaks, Time};
use super::exec::ExecProtocol;
use super::expression::{AboutAnswer, Variables, content, shown};
use super::http;
use crate::resp::{self, Reply};
use crate::systems::outcome::excerpt;
use crate::systems::{Layout, transcript};

/// What an error says of a question that no node has answered.
pub(super) const NO_ANSWER: &str = "got no answer";

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Question {
    pub(super) path: Option<String>,
    method: Option<String>,
    body: String,
    headers: Texts,
    resp: Vec<String>,
    /// The name of the port for `path` or `resp`. By default that for clients.
    pub(super) port: Option<String>,
    pub(super) command: Vec<String>,
    /// The body of a message to a client process.
    message: Option<Value>,
    /// Whether the answer is a success. By default the protocol says so.
    ok: Option<AboutAnswer>,
    /// The node that is asked, if the question is about another one.
    pub(super) at: Option<At>,
    /// A question before this one. Its `value` replaces `{looked-up}`.
    pub(super) look_up: Option<Box<Question>>,
    value: Option<AboutAnswer>,
    /// After this time, the question has got no answer.
    timeout: Option<Time>,
}

/// Which node is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum At {
    Node,
    Leader,
}

/// What a node has answered.
pub(super) struct Answer {
    /// The request, for messages.
    request: String,
    pub(super) text: String,
    pub(super) variables: Variables,
}

/// What a protocol returns.
struct Returned {
    is_success: bool,
    code: i64,
    text: String,
    /// What only messages show: the status of HTTP, or what a command wrote to its standard error.
    remark: String,
}

impl Question {
    /// Whether asking starts a process, or needs one.
    pub(super) fn needs_process(&self) -> bool {
        !self.command.is_empty() || self.message.is_some()
    }

    /// Waits for the answer until its `timeout`.
    async fn in_time(
        &self,
        asking: impl Future<Output = Result<Returned, String>>,
    ) -> Result<Returned, String> {
        let Some(Time(limit)) = self.timeout else { return asking.await };
        tokio::time::timeout(limit, asking)
            .await
            .unwrap_or_else(|_| Err(format!("its `timeout` of {limit:?} is over")))
    }

    /// The texts that can have placeholders.
    pub(super) fn texts(&self) -> Vec<String> {
        let plain = self.path.iter().chain([&self.body]).chain(self.headers.values());
        let plain = plain.chain(&self.resp).chain(&self.command).cloned();
        let earlier = self.look_up.iter().flat_map(|question| question.texts());
        plain.chain(self.message.iter().map(Value::to_string)).chain(earlier).collect()
    }

    /// What is wrong with its keys, as the end of a sentence.
    pub(super) fn problem(&self, description: &Description) -> Option<&'static str> {
        if self.value.is_some() {
            return Some("has `value`, which is only for `look-up` (hint: remove it)");
        }
        let Some(earlier) = &self.look_up else { return self.own_problem(description) };
        if earlier.value.is_none() || earlier.look_up.is_some() || earlier.at.is_some() {
            return Some("needs a `look-up` with `value`, and without `at` or `look-up`");
        }
        if !self.texts().iter().any(|text| text.contains("{looked-up}")) {
            return Some("does not use its `look-up` (hint: `{looked-up}`)");
        }
        self.own_problem(description).or_else(|| earlier.own_problem(description))
    }

    fn own_problem(&self, description: &Description) -> Option<&'static str> {
        let kinds =
            [self.path.is_some(), !self.resp.is_empty(), !self.command.is_empty(), self.message.is_some()];
        let is_port =
            |name: &String| name == "client" || name == "peer" || description.node.ports.contains(name);
        if kinds.into_iter().filter(|is_given| *is_given).count() != 1 {
            Some("needs exactly one of `path`, `resp`, `command` and `message`")
        } else if self.path.is_none()
            && (self.method.is_some() || !self.body.is_empty() || !self.headers.is_empty())
        {
            Some("has `method`, `body` or `headers` without `path` (hint: remove them)")
        } else if self.port.as_ref().is_some_and(|name| self.needs_process() || !is_port(name)) {
            Some("cannot have this `port` (hint: `path` and `resp` can have a name of `node.ports`)")
        } else if self
            .message
            .as_ref()
            .is_some_and(|body| description.client != Speaks::Exec || !body.is_object())
        {
            Some("cannot have this `message` (hint: with `client = \"exec\"`, it is a table with `type`)")
        } else {
            None
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "`{}` got `{}`", excerpt(&self.request), excerpt(&self.text))
    }
}

/// Asks one node. It keeps its connection, so all its questions must be for the same port. A question may be dropped at any time: the
/// connection is then dropped too, so that a late answer is never taken for that of the next question.
pub(super) struct Asker {
    pub(super) description: Arc<Description>,
    pub(super) layout: Arc<Layout>,
    pub(super) node: usize,
    http: Option<http::Connection>,
    resp: Option<resp::Connection>,
    process: Option<ExecProtocol>,
}

impl Asker {
    pub(super) fn new(description: &Arc<Description>, layout: &Arc<Layout>, node: usize) -> Asker {
        let (description, layout) = (Arc::clone(description), Arc::clone(layout));
        Asker { description, layout, node, http: None, resp: None, process: None }
    }

    /// Asks a question about the node with the number `subject`. An answer that is no success is an error.
    pub(super) async fn ask(&mut self, question: &Question, subject: usize) -> Result<Answer, String> {
        let (description, layout, node) =
            (Arc::clone(&self.description), Arc::clone(&self.layout), self.node);
        let fill = |text: &str| {
            description.fill(&description.fill_node(text, "asked-", &layout.nodes[node]), subject, &layout)
        };
        let Some(earlier) = &question.look_up else { return self.ask_once(question, subject, &fill).await };
        let answer = Asker::new(&description, &layout, node).ask_once(earlier, subject, &fill).await?;
        let found = earlier.value.as_ref().expect("it was checked").value(&answer.variables);
        let found = shown(&found.map_err(|error| format!("{answer}, and {error}"))?);
        self.ask_once(question, subject, &|text| fill(text).replace("{looked-up}", &found)).await
    }

    /// The same with other placeholders, and without a `look-up`.
    pub(super) async fn ask_once(
        &mut self,
        question: &Question,
        subject: usize,
        fill: &(dyn Fn(&str) -> String + Sync),
    ) -> Result<Answer, String> {
        let words = |words: &[String]| words.iter().map(|word| fill(word)).collect::<Vec<String>>();
        let (request, returned) = if let Some(path) = &question.path {
            let (method, path) = (question.method.as_deref().unwrap_or("GET"), fill(path));
            (
                format!("{method} {path}"),
                question.in_time(self.over_http(question, method, &path, fill)).await,
            )
        } else if let Some(body) = &question.message {
            let body = filled(body, fill);
            (body.to_string(), question.in_time(self.by_message(body)).await)
        } else if question.command.is_empty() {
            let words = words(&question.resp);
            (words.join(" "), question.in_time(self.over_resp(question, &words)).await)
        } else {
            let words = words(&question.command);
            (words.join(" "), question.in_time(by_command(&words)).await)
        };
        let Returned { is_success, code, text, remark } =
            returned.map_err(|error| format!("`{}` {NO_ANSWER}: {error}", excerpt(&request)))?;
        let variables = Variables::of_answer(&content(&text), text.trim(), code, &self.layout.nodes[subject]);
        if question.ok.as_ref().map_or(is_success, |ok| ok.holds(&variables)) {
            return Ok(Answer { request, text, variables });
        }
        let expected = question.ok.as_ref().map(|ok| {
            let why = ", because a field is missing (hint: `| default(false)` after a field allows that)";
            format!(", and `{}` does not hold{}", **ok, if ok.lacks_field(&variables) { why } else { "" })
        });
        let answer = Answer { request, text: format!("{remark} {text}"), variables };
        Err(format!("{answer}{}", expected.unwrap_or_default()))
    }

    fn address(&self, question: &Question) -> std::net::SocketAddr {
        let name = question.port.as_deref().unwrap_or("client");
        self.description.address(name, &self.layout.nodes[self.node]).expect("the port was checked")
    }

    async fn over_http(
        &mut self,
        question: &Question,
        method: &str,
        path: &str,
        fill: &(dyn Fn(&str) -> String + Sync),
    ) -> Result<Returned, String> {
        let request = http::request(method, path, &question.headers, &question.body, fill)?;
        let mut connection = match self.http.take().filter(http::Connection::is_open) {
            Some(connection) => connection,
            None => http::open(self.address(question)).await.map_err(|error| error.to_string())?,
        };
        let answer = http::call(&mut connection, request).await.map_err(|error| error.to_string())?;
        self.http = Some(connection);
        let (status, text) = (answer.status, answer.body);
        Ok(Returned {
            is_success: status.is_success(),
            code: status.as_u16().into(),
            text,
            remark: status.to_string(),
        })
    }

    async fn over_resp(&mut self, question: &Question, words: &[String]) -> Result<Returned, String> {
        let connection = match self.resp.take().filter(|connection| !connection.is_closed()) {
            Some(connection) => connection,
            None => {
                resp::Connection::open(self.address(question)).await.map_err(|error| error.to_string())?
            }
        };
        transcript::sent(|| words.join(" "));
        let reply = connection.call(words).await.map_err(|error| error.to_string())?;
        transcript::received(|| reply.to_string());
        self.resp = Some(connection);
        let is_error = matches!(reply, Reply::Error(_));
        Ok(Returned {
            is_success: !is_error,
            code: is_error.into(),
            text: shown(&json(reply)),
            remark: String::new(),
        })
    }

    async fn by_message(&mut self, body: Value) -> Result<Returned, String> {
        let new = || ExecProtocol::new(&self.layout, &self.description, &self.description.exec);
        let answer = self.process.get_or_insert_with(new).call(self.node, body).await?;
        let (is_success, code) = (answer["type"] != "error", answer["code"].as_i64().unwrap_or(0));
        Ok(Returned { is_success, code, text: answer.to_string(), remark: String::new() })
    }
}

async fn by_command(words: &[String]) -> Result<Returned, String> {
    transcript::sent(|| words.join(" "));
    let mut command = Command::new(&words[0]);
    let output = command.args(&words[1..]).stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output = output.map_err(|error| format!("cannot start `{}`: {error}", words[0]))?;
    let [text, errors] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    transcript::received(|| format!("{text} {errors}"));
    let code = output.status.code().unwrap_or(-1).into();
    // If `ok` accepts a command that has failed, it needs the message.
    let text = if code == 0 { text } else { text + &errors };
    Ok(Returned { is_success: code == 0, code, text, remark: format!("{}:", output.status) })
}

fn json(reply: Reply) -> Value {
    match reply {
        Reply::Simple(text) | Reply::Error(text) => text.into(),
        Reply::Integer(number) => number.into(),
        Reply::Bulk(bytes) => String::from_utf8_lossy(&bytes).into(),
        Reply::Null => Value::Null,
        Reply::Array(replies) => replies.into_iter().map(json).collect(),
    }
}

fn filled(body: &Value, fill: &dyn Fn(&str) -> String) -> Value {
    match body {
        Value::String(text) => fill(text).into(),
        Value::Array(items) => items.iter().map(|item| filled(item, fill)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.clone(), filled(field, fill))).collect()
        }
        other => other.clone(),
    }
}
