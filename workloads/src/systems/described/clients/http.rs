//! Clients that speak HTTP or gRPC, and the pages of `ready` and `[leader]`. `responses` says what a response to an operation means.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rafture_checker::history::MISMATCH;

use super::prober::{Prober, grpc_at, http_at};
use super::responses::{self, Exchange};
use crate::operation::{Access, Completion, Mismatch, Operation, Step, Unexpected};
use crate::systems::client::{Attempt, Protocol, Refusal};
use crate::systems::complaints::is_conditional;
use crate::systems::described::file::LeaderPage;
use crate::systems::described::file::expression::{Fill, shown};
use crate::systems::described::file::request::{Request, Requests, has_result};
use crate::systems::described::file::values::filled;
use crate::systems::described::own::{self, OwnModel, OwnWorkload};
use crate::systems::described::plan::Plan;
use crate::systems::grpc::GrpcClient;
use crate::systems::http_client::{self, CallError, HttpClient, Response};
use crate::systems::outcome::{declined, excerpt, misfit};
use crate::systems::{Layout, NodeLayout, value_sizes};

pub(super) struct HttpProtocol {
    layout: Arc<Layout>,
    plan: Arc<Plan>,
    requests: Arc<Requests>,
    /// Whether it reads the copy of a node, with `local-path`.
    is_local: bool,
    /// Whether the operations are those of an own workload.
    is_own: bool,
    /// Whether a `cas` is that of a built-in model. In other own workloads, it can mean anything.
    has_usual_cas: bool,
}

/// The connection for operations, and what sends the probes of `before` to the same node.
type Connection = (Wire, Prober);

pub(in crate::systems) enum Wire {
    Http(HttpClient),
    Grpc(GrpcClient),
}

/// Asks a node whether it is ready.
pub(crate) async fn check_ready(http: &mut HttpClient, plan: &Plan, node: &NodeLayout) -> Result<(), String> {
    let path = plan.fill_node(plan.file.ready.as_deref().unwrap_or("/"), "", node);
    let response = http.get(&path).await?;
    if plan.file.ready.is_some() && !response.status.is_success() {
        return Err(format!("`GET {path}` got {response}, and `ready` expects a status of 2xx"));
    }
    Ok(())
}

/// Why a node does not count as the leader; `None` if it does.
pub(crate) async fn why_no_leader(
    http: &mut HttpClient,
    LeaderPage { path, value, is }: &LeaderPage,
    fill: impl Fn(&str) -> String,
) -> Result<Option<String>, String> {
    let (path, pointer, expected) = (fill(path), fill(value), fill(is));
    let response = http.get(&path).await?;
    let found = match responses::parse(response.body.trim()).pointer(&pointer).map(shown) {
        Some(found) if found == expected => return Ok(None),
        _ if pointer.is_empty() => String::new(),
        Some(found) => format!(" with `{}` at `{pointer}`", excerpt(&found)),
        None => format!(" with nothing at `{pointer}`"),
    };
    Ok(Some(format!("`GET {path}` got {response}{found}, and `[leader]` expects `{expected}`")))
}

impl Protocol for HttpProtocol {
    type Connection = Connection;

    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        let is_open = |(wire, _): &Connection| match wire {
            Wire::Http(http) => http.is_open(),
            Wire::Grpc(grpc) => grpc.is_open(),
        };
        if let Some(previous) = previous.filter(is_open) {
            return Ok(previous);
        }
        let prober = Prober::new(&self.plan, &self.layout, node);
        if self.plan.speaks_grpc() {
            let mut grpc = grpc_at(&self.plan, prober.node(), "client");
            Box::pin(grpc.greet()).await.map_err(Refusal::no_connection)?;
            return Ok((Wire::Grpc(grpc), prober));
        }
        let mut http = http_at(&self.plan, &self.layout.nodes[node], "client");
        check_ready(&mut http, &self.plan, &self.layout.nodes[node]).await.map_err(Refusal::no_connection)?;
        // Simple servers close each connection after one response. A timeout here is still a certain failure, but not in `execute`.
        http.connect().await.map_err(Refusal::no_connection)?;
        Ok((Wire::Http(http), prober))
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let attempt = async {
            let by_version = operation.f == "cas" && self.requests["cas"].mentions("{version}");
            let version = if by_version { self.version(connection, operation).await? } else { String::new() };
            Ok(self.interpret(&self.send(connection, operation, version).await?))
        };
        attempt.await.unwrap_or_else(|early_end| early_end)
    }
}

impl HttpProtocol {
    pub(super) fn new(layout: Arc<Layout>, plan: &Arc<Plan>, requests: &Arc<Requests>) -> HttpProtocol {
        HttpProtocol {
            layout,
            plan: Arc::clone(plan),
            requests: Arc::clone(requests),
            is_local: false,
            is_own: false,
            has_usual_cas: true,
        }
    }

    pub(super) fn for_own(self, own: Option<&OwnWorkload>) -> HttpProtocol {
        let has_usual_cas = own.is_none_or(|own| matches!(own.own_model(), Some(OwnModel::BuiltIn(_))));
        HttpProtocol { is_own: own.is_some(), has_usual_cas, ..self }
    }

    pub(super) fn local(self) -> HttpProtocol {
        HttpProtocol { is_local: true, ..self }
    }

    /// Sends the request for an operation. Without a response, the error is the outcome.
    async fn send<'a>(
        &'a self,
        (wire, prober): &mut Connection,
        operation: &'a Operation,
        version: String,
    ) -> Result<Exchange<'a>, Attempt> {
        let described @ Request { method, headers, before, .. } = &self.requests[&*operation.f];
        let refused = |reason: String| Attempt::Refused(Refusal::new(reason));
        let failed = |reason: String| Attempt::Completed(Completion::Fail(reason.into()));
        if self.is_local && !described.has_local_form() {
            return Err(failed(format!("`{}` has no `local-path`", operation.f)));
        }
        let [path, body] =
            [(&described.path, &described.local_path), (&described.body, &described.local_body)]
                .map(|(usual, local)| local.as_ref().filter(|_| self.is_local).unwrap_or(usual));
        let fill = self.placeholders(prober.number, operation.clone(), version);
        if let Some(before) = before
            .as_ref()
            .filter(|before| !self.is_local && self.plan.is_due(before, prober.number, &self.layout))
        {
            prober.send_once(before, prober.number, &fill).await.map_err(|error| refused(error.into()))?;
        }
        let called = match wire {
            Wire::Grpc(grpc) => Box::pin(grpc.call(path, headers, body, &*fill)).await,
            Wire::Http(http) => {
                let request = http_client::request(method, path, headers, body, &*fill).map_err(failed)?;
                self.call(http, request, operation, prober.node()).await
            }
        };
        match called {
            Ok(response) => Ok(Exchange {
                described,
                operation,
                response,
                node: &self.layout.nodes[prober.number],
                fill,
                is_own: self.is_own,
            }),
            Err(CallError::Invalid(error)) => Err(failed(error)),
            Err(CallError::NotSent(error)) => Err(Attempt::Refused(Refusal::no_connection(error))),
            Err(CallError::NoResponse(error)) if operation.is_read() => Err(refused(error)),
            Err(CallError::NoResponse(error)) => Err(Attempt::Unknown(error.into())),
        }
    }

    async fn call(
        &self,
        http: &mut HttpClient,
        request: http_client::Request,
        operation: &Operation,
        node: &NodeLayout,
    ) -> Result<Response, CallError> {
        http.connect().await.map_err(CallError::NotSent)?;
        let response = http.call(request).await.map_err(CallError::NoResponse)?;
        // An empty body would say that nothing is stored, or that a condition holds. A node that still answers has meant that.
        if response.may_be_cut
            && response.is_success()
            && (self.is_own || has_result(operation) || is_conditional(operation))
        {
            let cut = |_| CallError::NoResponse("the response has ended after its headers".into());
            Box::pin(check_ready(http, &self.plan, node)).await.map_err(cut)?;
        }
        Ok(response)
    }

    fn placeholders(&self, node: usize, operation: Operation, version: String) -> Fill {
        let (plan, layout) = (Arc::clone(&self.plan), Arc::clone(&self.layout));
        let (padding, is_own) = (plan.value_sizes().padding(&operation), self.is_own);
        Arc::new(move |text| {
            if is_own {
                let text = plan.fill_values(text, "", &layout.nodes[node]).replace("{version}", &version);
                return own::requests::fill(
                    &text.replace(value_sizes::PLACEHOLDER, &padding),
                    &operation,
                    str::to_owned,
                );
            }
            let text = fill(text, &operation).replace("{version}", &version);
            plan.fill_values(&text, "", &layout.nodes[node]).replace(value_sizes::PLACEHOLDER, &padding)
        })
    }

    fn interpret(&self, exchange: &Exchange<'_>) -> Attempt {
        let mut attempt = responses::interpret(exchange);
        if let Attempt::Refused(refusal) = &mut attempt {
            refusal.leader = self.leader(exchange);
        } else if let Attempt::Completed(completion) = &mut attempt
            && self.is_own
            && completion.is_unexpected()
        {
            let response = &exchange.response;
            *completion = match self.has_usual_cas && *completion == Mismatch.into() {
                true => declined(MISMATCH),
                false => declined(&format!("{} {}", response.label(), response.body)),
            };
        }
        attempt
    }

    /// The version of the key of a compare-and-set, if the key has the expected value. Otherwise the end of the attempt, which has
    /// changed nothing.
    async fn version(&self, connection: &mut Connection, cas: &Operation) -> Result<String, Attempt> {
        let read = Operation::read(&*cas.steps[0].key);
        let exchange = self.send(connection, &read, String::new()).await?;
        match self.interpret(&exchange) {
            Attempt::Completed(Completion::Ok(value)) if value == cas.value[0] => {}
            Attempt::Completed(Completion::Ok(_)) if self.is_own => {
                return Err(Attempt::Completed(Unexpected.into()));
            }
            Attempt::Completed(Completion::Ok(_)) => return Err(Attempt::Completed(Mismatch.into())),
            attempt => return Err(attempt),
        }
        let version = self.requests["read"].version.as_ref().expect("it was checked");
        let version = version.value(&exchange.variables());
        version.map(|version| shown(&version)).map_err(|error| misfit(&exchange.response.body, error))
    }

    /// The node to which a response redirects.
    fn leader(&self, exchange: &Exchange<'_>) -> Option<usize> {
        let named =
            exchange.described.leader.as_ref().and_then(|leader| leader.value(&exchange.variables()).ok());
        let location =
            || Some(exchange.response.headers.get(http::header::LOCATION)?.to_str().ok()?.to_owned());
        let named = named.map(|named| shown(&named)).or_else(location)?;
        let named = named.split("//").nth(1).unwrap_or(&named).split('/').next()?;
        let has_name = |node: &NodeLayout| {
            named.split(':').next() == Some(&node.name)
                || [node.client, node.peer].iter().any(|address| address.to_string() == named)
        };
        self.layout.nodes.iter().position(has_name)
    }
}

/// Replaces the placeholders for an operation.
fn fill(text: &str, operation: &Operation) -> String {
    let key = responses::key(operation);
    if text.contains("-base64}") {
        let encode = |name| BASE64_STANDARD.encode(fill(&format!("{{{name}}}"), operation));
        let values = ["key", "value", "old", "new"].map(|name| (format!("{name}-base64"), encode(name)));
        let encoded = filled(text, &values);
        if encoded != text {
            return fill(&encoded, operation);
        }
    }
    let mut text = text.replace("{key}", key).replace("{value}", &shown(&operation.value));
    for (name, value) in operation.value.as_object().into_iter().flatten() {
        text = text.replace(&format!("{{{name}}}"), &shown(value));
    }
    match &operation.steps[..] {
        [Step { access: Access::Expect(old), .. }, Step { access: Access::Write(new), .. }] => {
            text.replace("{old}", &old.to_string()).replace("{new}", &new.to_string())
        }
        [Step { access: Access::Elements(from), .. }] => text.replace("{from}", &from.to_string()),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;
    use tokio::time::{Duration, Instant};

    use super::*;
    use crate::systems::described::system::Described;
    use crate::systems::{Route, System};

    const DESCRIPTION: &str = r#"
client = "http"
node.command = ["a"]
leader = { path = "/leader", is = "{peer}" }
http.read.path = "/{key}"
"#;

    /// Two nodes. The first redirects to the second, which responses a read with the port in `Host`. Both name the second as the leader.
    async fn cluster() -> (Arc<Layout>, Described) {
        let listen = async || TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let listeners = [listen().await, listen().await];
        let node = |number: u16| NodeLayout {
            name: format!("n{number}"),
            client: listeners[usize::from(number) - 1].local_addr().expect("an address"),
            peer: ([127, 0, 0, 1], number).into(),
            peers: Vec::new(),
            folder: "/nowhere".into(),
            tokens: Arc::default(),
        };
        let layout = Layout { nodes: vec![node(1), node(2)] };
        let leader = layout.nodes[1].client;
        for (listener, status) in listeners.into_iter().zip(["307 Temporary Redirect", "200 OK"]) {
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let (mut stream, mut head) = (BufReader::new(stream), String::new());
                    while stream.read_line(&mut head).await.is_ok_and(|length| length > 2) {}
                    let port = head.trim_end().rsplit(':').next().unwrap_or_default();
                    let (status, body) = if head.starts_with("GET /leader") {
                        ("200 OK", "\"127.0.0.1:2\"")
                    } else {
                        (status, port)
                    };
                    let answer = format!("HTTP/1.0 {status}\r\nLocation: http://{leader}/k\r\n\r\n{body}");
                    let _ = stream.write_all(answer.as_bytes()).await;
                }
            });
        }
        (
            Arc::new(layout),
            Described::new(
                "a",
                "",
                Plan::parse(DESCRIPTION, Path::new("")).expect("a description"),
                &[].into(),
            ),
        )
    }

    #[test]
    fn requests_have_the_values_of_the_operation() {
        let cas = Operation::cas("k1", 5, 6);
        assert_eq!(fill(r#"{"old":{old},"new":{new}}"#, &cas), r#"{"old":5,"new":6}"#);
        assert_eq!(fill("/{key}?v={value}", &Operation::write("k1", 7)), "/k1?v=7");
        assert_eq!(fill("{key-base64} {new-base64} {old}", &cas), "azE= Ng== 5");
    }

    #[tokio::test]
    async fn a_redirection_is_followed_and_each_node_gets_its_own_host() {
        let (layout, system) = cluster().await;
        let port = layout.nodes[1].client.port();
        let mut client = system.client(layout, Route::Leader(0));
        let read = client.invoke(&Operation::read("k"), Instant::now() + Duration::from_secs(30)).await;
        assert_eq!(read, (Completion::Ok(port.into()), 1));
    }

    #[tokio::test]
    async fn a_leader_can_be_named_by_its_address() {
        let (layout, system) = cluster().await;
        let ask = async |node: usize| {
            let (status, why) = system.health.ask(&layout.nodes[node]).await.expect("a status");
            (status.leads, why)
        };
        assert_eq!(ask(1).await, (true, None));
        let why = "`GET /leader` got `200 OK \"127.0.0.1:2\"`, and `[leader]` expects `127.0.0.1:1`";
        assert_eq!(ask(0).await, (false, Some(why.into())));
    }
}
