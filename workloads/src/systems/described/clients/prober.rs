//! Sends probes. Each transport gives the same kind of [`Response`], so expressions and messages need not know it.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;
use tokio::time::timeout;

use super::exec::ExecProtocol;
use crate::resp::{self, Reply};
use crate::response_limits::{RESPONSE_BYTES_MAX, ResponseLimits};
use crate::systems::described::file::expression::{Context, Fill, Variables, content, shown};
use crate::systems::described::file::probe::{Probe, Transport};
use crate::systems::described::file::values::{self, Texts, Time};
use crate::systems::described::plan::Plan;
use crate::systems::grpc::GrpcClient;
use crate::systems::http_client::{self, HttpClient};
use crate::systems::outcome::excerpt;
use crate::systems::{Layout, NodeLayout, transcript};

/// The result of a probe.
pub(crate) type Probed = Result<Response, ProbeError>;

pub(crate) struct Response {
    /// The request, for messages.
    request: String,
    text: String,
    pub(crate) variables: Variables,
}

/// Why a probe did not succeed, as a sentence.
pub(crate) enum ProbeError {
    NoResponse(String),
    Refused(String),
    /// The response is JSON with more than [`Prober::values_max`] values, and was not parsed.
    TooLarge,
}

/// What a protocol returns.
#[derive(Default)]
struct Returned {
    headers: http::HeaderMap,
    is_success: bool,
    code: i64,
    text: String,
    /// What only messages show: the status of HTTP, or what a command wrote to its standard error.
    remark: String,
}

impl From<http_client::Response> for Returned {
    fn from(response: http_client::Response) -> Returned {
        let (is_success, code, remark) = (response.is_success(), response.code().into(), response.label());
        Returned { headers: response.headers, is_success, code, text: response.body, remark }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "`{}` got `{}`", excerpt(&self.request), excerpt(&self.text))
    }
}

impl From<ProbeError> for String {
    fn from(failure: ProbeError) -> String {
        match failure {
            ProbeError::NoResponse(sentence) | ProbeError::Refused(sentence) => sentence,
            ProbeError::TooLarge => "the response has too many values".into(),
        }
    }
}

/// Probes one node. It keeps its connection, so all its probes must be for the same port. A probe may be dropped at any time: the
/// connection is then dropped too, so that a late response is never taken for that of the next probe.
pub(crate) struct Prober {
    pub(super) plan: Arc<Plan>,
    layout: Arc<Layout>,
    /// The number of the node.
    pub(super) number: usize,
    /// Further placeholders: `{group}` and `{key}`.
    pub(crate) values: Vec<(&'static str, String)>,
    pub(super) values_max: Option<usize>,
    http: Option<HttpClient>,
    grpc: Option<GrpcClient>,
    /// With the command that has authenticated it.
    resp: Option<(resp::Connection, Vec<String>)>,
    process: Option<ExecProtocol>,
}

impl Prober {
    pub(crate) fn new(plan: &Arc<Plan>, layout: &Arc<Layout>, number: usize) -> Prober {
        let (plan, layout) = (Arc::clone(plan), Arc::clone(layout));
        Prober {
            plan,
            layout,
            number,
            values: Vec::new(),
            values_max: None,
            http: None,
            grpc: None,
            resp: None,
            process: None,
        }
    }

    pub(crate) fn node(&self) -> &NodeLayout {
        &self.layout.nodes[self.number]
    }

    /// Sends a probe about the node with the number `subject`.
    pub(crate) async fn send(&mut self, probe: &Probe, subject: usize) -> Probed {
        let (plan, layout) = (Arc::clone(&self.plan), Arc::clone(&self.layout));
        let (asked, values) = (self.number, self.values.clone());
        let fill: Fill = Arc::new(move |text| {
            values::filled(
                &plan.fill(&plan.fill_node(text, "asked-", &layout.nodes[asked]), subject, &layout),
                &values,
            )
        });
        let Some((earlier, value)) = &probe.look_up else {
            return self.send_once(probe, subject, &fill).await;
        };
        // The look-up may be for another port.
        let response =
            Prober::new(&self.plan, &self.layout, asked).send_once(earlier, subject, &fill).await?;
        let found = value.value(&response.variables);
        let found = shown(&found.map_err(|error| ProbeError::Refused(format!("{response}, and {error}")))?);
        let fill: Fill = Arc::new(move |text| fill(text).replace("{looked-up}", &found));
        self.send_once(probe, subject, &fill).await
    }

    /// The same with other placeholders, and without a `look-up`.
    pub(super) async fn send_once(&mut self, probe: &Probe, subject: usize, fill: &Fill) -> Probed {
        let request = match &probe.transport {
            Transport::Http { method, path, .. } => format!("{method} {}", fill(path)),
            Transport::Grpc { call, .. } => fill(call),
            Transport::Resp { words, .. } | Transport::Command(words) => fill(&words.join(" ")),
            Transport::Message(body) => filled(body, &**fill).to_string(),
        };
        self.check_kept(probe, fill)
            .map_err(|error| ProbeError::NoResponse(format!("`{probe}` was not sent: {error}")))?;
        let limit = probe.timeout.map_or(Duration::MAX, |Time(limit)| limit);
        let Returned { headers, is_success, code, text, remark } =
            timeout(limit, self.call(&probe.transport, fill))
                .await
                .unwrap_or_else(|_| Err(format!("its `timeout` of {limit:?} is over")))
                .map_err(|error| {
                    ProbeError::NoResponse(format!("`{}` got no answer: {error}", excerpt(&request)))
                })?;
        // Parsed JSON needs about 50 times the memory of its text. A comma stands between any two of its values.
        let has_more =
            |most| text.trim_start().starts_with(['{', '[']) && text.matches(',').nth(most).is_some();
        if self.values_max.is_some_and(has_more) {
            return Err(ProbeError::TooLarge);
        }
        let context = Context { headers: Some(&headers), key: None, fill: Some(Arc::clone(fill)) };
        let variables =
            Variables::of_response(&content(&text), text.trim(), code, &self.layout.nodes[subject], context);
        if probe.ok.as_ref().map_or(is_success, |ok| ok.holds(&variables)) {
            // A ledger needs more for a proof than an empty text.
            let text = if text.trim().is_empty() { remark.trim_end_matches(':').to_owned() } else { text };
            return self.keep(probe, subject, Response { request, text, variables });
        }
        let expected = probe.ok.as_ref().map(|ok| {
            let why = ", because a field is missing (hint: `| default(false)` after a field allows that)";
            format!(", and `{}` does not hold{}", **ok, if ok.lacks_field(&variables) { why } else { "" })
        });
        let response = Response { request, text: format!("{remark} {text}"), variables };
        Err(ProbeError::Refused(format!("{response}{}", expected.unwrap_or_default())))
    }

    /// An error if a probe needs a value that is not known yet.
    fn check_kept(&self, probe: &Probe, fill: &Fill) -> Result<(), String> {
        if self.plan.file.kept_names().next().is_none() {
            return Ok(());
        }
        let mut texts = probe.texts();
        if matches!(probe.transport, Transport::Message(_)) {
            let words =
                self.plan.client_command().iter().filter(|word| self.plan.script != Some(word.as_str()));
            texts.extend(words.cloned());
        }
        texts.iter().try_for_each(|text| self.plan.check_kept(&fill(text)))
    }

    /// Keeps all values that a probe names, or none.
    fn keep(&self, probe: &Probe, subject: usize, response: Response) -> Probed {
        let mut values = Texts::new();
        for (name, expression) in &probe.keep {
            let refused = |why| ProbeError::Refused(format!("{response}, and `keep.{name}` fails: {why}"));
            match expression.value(&response.variables).map_err(refused)? {
                Value::Null => return Err(refused(format!("`{}` is none", **expression))),
                value => values.insert(name.clone(), shown(&value)),
            };
        }
        self.plan.keep((!probe.keeps_for_all).then(|| &self.layout.nodes[subject]), values);
        Ok(response)
    }

    async fn call(&mut self, transport: &Transport, fill: &Fill) -> Result<Returned, String> {
        let fill_all = |words: &[String]| words.iter().map(|word| fill(word)).collect::<Vec<String>>();
        match transport {
            Transport::Http { port, method, path, headers, body } => {
                let (node, port) = (&self.layout.nodes[self.number], port.as_deref().unwrap_or("client"));
                let http = self.http.get_or_insert_with(|| http_at(&self.plan, node, port));
                Ok(http.call(http_client::request(method, path, headers, body, &**fill)?).await?.into())
            }
            Transport::Grpc { port, call, headers, body } => {
                let (node, port) = (&self.layout.nodes[self.number], port.as_deref().unwrap_or("client"));
                let grpc = self.grpc.get_or_insert_with(|| grpc_at(&self.plan, node, port));
                Ok(Box::pin(grpc.call(call, headers, body, &**fill)).await?.into())
            }
            Transport::Resp { port, words } => {
                self.over_resp(port.as_deref(), &fill_all(words)).await.map_err(|error| error.to_string())
            }
            Transport::Command(words) => by_command(&fill_all(words), &self.plan.limits()).await,
            Transport::Message(body) => {
                let new = || ExecProtocol::new(&self.layout, &self.plan, self.plan.client_command());
                let body =
                    self.process.get_or_insert_with(new).call(self.number, filled(body, &**fill)).await?;
                let (is_success, code) = (body["type"] != "error", body["code"].as_i64().unwrap_or(0));
                Ok(Returned { is_success, code, text: body.to_string(), ..Returned::default() })
            }
        }
    }

    async fn over_resp(&mut self, port: Option<&str>, words: &[String]) -> io::Result<Returned> {
        let auth = self.plan.auth(self.node());
        let (connection, refusal) = match self.resp.take() {
            Some((connection, accepted)) if !connection.is_closed() && accepted == auth => (connection, None),
            _ => {
                let endpoint = self.plan.endpoint(self.node(), port.unwrap_or("client"));
                let connection = resp::Connection::to(&endpoint).await?;
                // The probe is sent all the same. It may be the step that creates the user.
                let refusal = connection.authenticate(&auth).await?;
                (connection, refusal)
            }
        };
        transcript::sent(|| words.join(" "));
        let reply = connection.call(words).await?;
        transcript::received(|| reply.to_string());
        self.resp = refusal.is_none().then_some((connection, auth));
        let remark = refusal.map(|refusal| format!("(after {refusal})")).unwrap_or_default();
        let code = matches!(reply, Reply::Error(_)).into();
        Ok(Returned { is_success: code == 0, code, text: shown(&json(reply)), remark, ..Returned::default() })
    }
}

/// A client for a port of a node, with TLS and the common headers.
pub(in crate::systems::described) fn http_at(plan: &Arc<Plan>, node: &NodeLayout, port: &str) -> HttpClient {
    let (mut http, plan, node) = (HttpClient::new(plan.endpoint(node, port)), Arc::clone(plan), node.clone());
    http.headers = Box::new(move || plan.headers(&node));
    http
}

/// The same for gRPC.
pub(super) fn grpc_at(plan: &Arc<Plan>, node: &NodeLayout, port: &str) -> GrpcClient {
    let (plan, node) = (Arc::clone(plan), node.clone());
    GrpcClient::new(plan.endpoint(&node, port), plan.schema(port), Box::new(move || plan.headers(&node)))
}

async fn by_command(words: &[String], limits: &ResponseLimits) -> Result<Returned, String> {
    transcript::sent(|| words.join(" "));
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| format!("cannot start `{}`: {error}", words[0]))?;
    let (text, errors) =
        tokio::try_join!(read_all(child.stdout.take(), limits), read_all(child.stderr.take(), limits))?;
    let status = child.wait().await.map_err(|error| error.to_string())?;
    transcript::received(|| format!("{text} {errors}"));
    let code = status.code().unwrap_or(-1).into();
    // If `ok` accepts a command that has failed, it needs the message.
    let text = if code == 0 { text } else { text + &errors };
    Ok(Returned { is_success: code == 0, code, text, remark: format!("{status}:"), ..Returned::default() })
}

async fn read_all(pipe: Option<impl AsyncRead + Unpin>, limits: &ResponseLimits) -> Result<String, String> {
    let (mut pipe, mut bytes) = (pipe.expect("a pipe").take(RESPONSE_BYTES_MAX as u64 + 1), Vec::new());
    pipe.read_to_end(&mut bytes).await.map_err(|error| error.to_string())?;
    limits.text(&bytes)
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
