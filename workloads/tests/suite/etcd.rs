//! The client of etcd: an operation is `fail` only if it certainly had no effect, and `info` if it may have had one.
//!
//! Small HTTP/2 servers play the nodes. Their responses are written out as bytes, so that they check the field numbers of
//! the client's messages.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use h2::server::SendResponse;
use http::{HeaderMap, HeaderValue, Response};
use rafture_workloads::operation::{Access, Completion, Operation};
use rafture_workloads::systems::{self, Client, Layout, NodeLayout, Options, Route, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Long enough that a busy machine does not look like a silent node.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// `ResponseHeader { member_id: 1, raft_term: 3 }` as the first field of a response.
const HEADER: [u8; 6] = [0x0a, 4, 0x10, 1, 0x20, 3];

/// The response of a node.
#[derive(Clone, Copy)]
enum Reply {
    /// A message with these fields after the header.
    Message(&'static [u8]),
    Error(&'static str),
    /// What etcd does without a leader: it refuses requests that demand one, and answers others.
    Leaderless(&'static [u8]),
    HangUp,
    Silence,
}

/// How a node responds to status requests, and to all others.
#[derive(Clone, Copy)]
struct Behavior {
    status: Reply,
    other: Reply,
}

/// A node that reports member `leader` as the leader, and responds to operations with `other`.
fn healthy(leader: u8, other: Reply) -> Behavior {
    let status = match leader {
        1 => &[0x20, 1],
        2 => &[0x20, 2],
        _ => &[0x20, 0],
    };
    Behavior { status: Reply::Message(status), other }
}

/// The paths of all requests to a node.
type Requests = Arc<Mutex<Vec<String>>>;

async fn serve(listener: TcpListener, behavior: Behavior, asked: Requests) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let asked = Arc::clone(&asked);
        connections.spawn(async move {
            let mut connection = h2::server::handshake(stream).await.expect("an HTTP/2 client");
            let mut unanswered = Vec::new();
            while let Some(Ok((request, respond))) = connection.accept().await {
                let path = request.uri().path().to_owned();
                let demands_leader = request.headers().get("hasleader").is_some();
                let reply = match &*path {
                    // Members 1 and 2 are n1 and n2.
                    "/etcdserverpb.Cluster/MemberList" => {
                        Reply::Message(b"\x12\x06\x08\x01\x12\x02n1\x12\x06\x08\x02\x12\x02n2")
                    }
                    "/etcdserverpb.Maintenance/Status" => behavior.status,
                    _ => behavior.other,
                };
                asked.lock().expect("no panic").push(path);
                match reply {
                    Reply::Message(fields) => respond_with(respond, Some(fields), ""),
                    Reply::Leaderless(_) if demands_leader => {
                        respond_with(respond, None, "etcdserver: no leader");
                    }
                    Reply::Leaderless(fields) => respond_with(respond, Some(fields), ""),
                    Reply::Error(text) => respond_with(respond, None, text),
                    Reply::HangUp => return,
                    Reply::Silence => unanswered.push(respond),
                }
            }
        });
    }
}

fn respond_with(mut respond: SendResponse<Bytes>, fields: Option<&[u8]>, error: &'static str) {
    let head = Response::builder().header("content-type", "application/grpc").body(()).expect("a response");
    let mut stream = respond.send_response(head, false).expect("an open stream");
    if let Some(fields) = fields {
        let length = u8::try_from(HEADER.len() + fields.len()).expect("a short message");
        let frame = [&[0, 0, 0, 0, length], &HEADER[..], fields].concat();
        stream.send_data(frame.into(), false).expect("an open stream");
    }
    let mut trailers = HeaderMap::new();
    // 14 is `unavailable`. Almost all errors of etcd have it.
    trailers.insert("grpc-status", HeaderValue::from_static(if error.is_empty() { "0" } else { "14" }));
    trailers.insert("grpc-message", HeaderValue::from_static(error));
    stream.send_trailers(trailers).expect("an open stream");
}

/// A node at a new address, or at that one.
async fn node(behavior: Behavior, address: Option<SocketAddr>) -> (SocketAddr, Requests, JoinHandle<()>) {
    // Each node has its own address, so no other test takes its port while it is down.
    static NODES: AtomicU8 = AtomicU8::new(2);
    let new = || ([127, 0, 1, NODES.fetch_add(1, Ordering::Relaxed)], 0).into();
    let listener = TcpListener::bind(address.unwrap_or_else(new)).await.expect("a port");
    let (address, asked) = (listener.local_addr().expect("an address"), Requests::default());
    (address, Arc::clone(&asked), tokio::spawn(serve(listener, behavior, asked)))
}

fn layout(addresses: &[SocketAddr]) -> Arc<Layout> {
    let node = |(number, &client): (usize, &SocketAddr)| NodeLayout {
        name: format!("n{}", number + 1),
        client,
        peer: client,
        peers: addresses.to_vec(),
        folder: "/nowhere".into(),
        tokens: Arc::default(),
    };
    Arc::new(Layout { nodes: addresses.iter().enumerate().map(node).collect() })
}

fn client(addresses: &[SocketAddr], options: &[(&str, &str)]) -> Box<dyn Client> {
    let options: Options = options.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    let system = systems::configured("etcd", &options).expect("a system");
    system.client(layout(addresses), Route::Leader(0))
}

fn read() -> Operation {
    Operation::read("k")
}

fn write() -> Operation {
    Operation::write("k", 5)
}

async fn invoke(client: &mut dyn Client, operation: Operation) -> (String, usize) {
    let (completion, node) = client.invoke(&operation, Instant::now() + TIMEOUT).await;
    let text = match completion {
        Completion::Ok(value) => format!("ok {value}"),
        Completion::Fail(_) => "fail".into(),
        Completion::Info(_) => "info".into(),
    };
    (text, node)
}

/// The outcome of one operation at a single node, and how many requests for it the node received.
async fn outcome(behavior: Behavior, operation: Operation) -> (String, usize) {
    let (address, requests, _) = node(behavior, None).await;
    let (text, _) = invoke(&mut *client(&[address], &[]), operation).await;
    let requests = requests.lock().expect("no panic");
    (text, requests.iter().filter(|path| path.contains(".KV/")).count())
}

#[tokio::test]
async fn certain_responses_are_certain() {
    let check = async |fields, operation: Operation, expected: &str| {
        let (text, _) = outcome(healthy(1, Reply::Message(fields)), operation.clone()).await;
        assert_eq!(text, expected, "{operation:?}: {fields:?}");
    };
    check(b"", write(), "ok 5").await;
    check(b"", read(), "ok null").await;
    // One `KeyValue` whose value is `7`.
    check(b"\x12\x03\x2a\x017", read(), "ok 7").await;
    // `succeeded: true`; the default `false` is left out.
    let cas = Operation::cas("k", 1, 2);
    check(b"\x10\x01", cas.clone(), "ok [1,2]").await;
    check(b"", cas, "fail").await;
}

/// etcd has no lists. So the client reads the list, and writes the new one if nobody has changed it meanwhile.
#[tokio::test]
async fn other_operations_are_transactions() {
    let push = || Operation::of("enqueue", "k", 5.into(), Access::Push(5));
    // One empty `ResponseOp { response_range }`, with and without `succeeded: true`.
    let message = Reply::Message;
    assert_eq!(outcome(healthy(1, message(b"\x10\x01\x1a\x02\x0a\x00")), push()).await, ("ok 5".into(), 2));
    let (text, asked) = outcome(healthy(1, message(b"\x1a\x02\x0a\x00")), push()).await;
    assert!(text == "fail" && asked > 10, "{text} after {asked} requests");
    // The first request only reads.
    let lost = Reply::Error("etcdserver: request timed out");
    assert_eq!(outcome(healthy(1, lost), push()).await.0, "fail");
}

#[tokio::test]
async fn refusals_before_a_proposal_are_certain_and_are_retried() {
    let (text, asked) = outcome(healthy(1, Reply::Error("etcdserver: no leader")), write()).await;
    assert_eq!(text, "fail");
    assert!(asked > 1, "asked only {asked} times in {TIMEOUT:?}");
}

#[tokio::test]
async fn an_operation_that_may_have_taken_effect_is_info_and_is_not_repeated() {
    for reply in [
        Reply::Error("etcdserver: request timed out"),
        Reply::Error("etcdserver: request timed out, possibly due to previous leader failure"),
        Reply::Error("etcdserver: leader changed"),
        Reply::Error("etcdserver: server stopped"),
        Reply::Error("etcdserver: mvcc: database space exceeded"),
        Reply::Error("transport is closing"),
        Reply::HangUp,
        Reply::Silence,
    ] {
        assert_eq!(outcome(healthy(1, reply), write()).await, ("info".into(), 1));
    }
}

/// A node that is starting accepts requests, and carries them out later. So it must not get any.
#[tokio::test]
async fn a_node_that_does_not_answer_yet_is_sent_no_operation() {
    for status in [Reply::Silence, Reply::HangUp] {
        let behavior = Behavior { status, other: Reply::Message(b"") };
        assert_eq!(outcome(behavior, write()).await, ("fail".into(), 0));
    }
}

#[tokio::test]
async fn an_operation_that_was_never_sent_is_a_certain_failure() {
    let (address, _, server) = node(healthy(1, Reply::Silence), None).await;
    server.abort();
    assert!(server.await.is_err_and(|end| end.is_cancelled()));
    assert_eq!(invoke(&mut *client(&[address], &[]), write()).await, ("fail".into(), 0));
}

#[tokio::test]
async fn a_node_that_comes_back_is_found_again() {
    let behavior = healthy(1, Reply::Message(b""));
    let (address, _, server) = node(behavior, None).await;
    let mut client = client(&[address], &[]);
    assert_eq!(invoke(&mut *client, write()).await.0, "ok 5");
    server.abort();
    assert!(server.await.is_err_and(|end| end.is_cancelled()));
    // It depends on whether the client noticed the end of the connection before it sent the request.
    let gone = invoke(&mut *client, write()).await.0;
    assert!(gone == "fail" || gone == "info", "{gone}");
    assert_eq!(invoke(&mut *client, write()).await.0, "fail");
    let _server = node(behavior, Some(address)).await;
    assert_eq!(invoke(&mut *client, write()).await.0, "ok 5");
}

#[tokio::test]
async fn operations_go_to_the_leader() {
    let one = node(healthy(2, Reply::Silence), None).await;
    let other = node(healthy(2, Reply::Message(b"")), None).await;
    let mut client = client(&[one.0, other.0], &[]);
    assert_eq!(invoke(&mut *client, write()).await, ("ok 5".into(), 1));
}

#[tokio::test]
async fn serializable_reads_do_not_need_a_leader() {
    let (address, ..) = node(healthy(0, Reply::Leaderless(b"\x12\x03\x2a\x017")), None).await;
    let read = async |options| invoke(&mut *client(&[address], options), read()).await.0;
    assert_eq!(read(&[("read", "serializable")]).await, "ok 7");
    assert_eq!(read(&[("read", "linearizable")]).await, "fail");
    assert_eq!(read(&[]).await, "fail");
}

/// The value of a flag of a node that is started with these times.
fn launched(timeout_ms: u64, heartbeat_ms: u64, flag: &str) -> String {
    let timeout = Duration::from_millis(timeout_ms);
    let settings = Settings {
        rafture: "/nowhere".into(),
        election_timeout: (timeout, timeout * 2),
        heartbeat: Duration::from_millis(heartbeat_ms),
        seed: 1,
        traced: true,
        has_correct_clocks: true,
        ..Settings::default()
    };
    let layout = layout(&[([10, 0, 0, 1], 7000).into(), ([10, 0, 0, 2], 7000).into()]);
    let launch = systems::named("etcd").expect("a system").launch(1, &layout, &settings);
    let values: BTreeMap<&str, &str> =
        launch.arguments.chunks(2).map(|pair| (pair[0].as_str(), pair[1].as_str())).collect();
    values[flag].to_owned()
}

#[test]
fn a_node_gets_timeouts_that_it_accepts() {
    assert_eq!(launched(1000, 100, "--election-timeout"), "1000");
    assert_eq!(launched(1000, 100, "--heartbeat-interval"), "100");
    // etcd demands at least five heartbeats in an election timeout.
    assert_eq!(launched(150, 50, "--heartbeat-interval"), "30");
}

/// A new member asks the others whether it is new, and waits a second for each that does not answer yet.
#[tokio::test]
async fn the_other_members_start_when_the_first_one_answers() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let layout = layout(&[listener.local_addr().expect("an address"); 3]);
    let answered = Cell::new(false);
    let first = async {
        drop(listener.accept().await.expect("a connection"));
        let (mut stream, _) = listener.accept().await.expect("a connection");
        assert_eq!(stream.read_u8().await.expect("a request"), b'G');
        answered.set(true);
        stream.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n").await.expect("an open connection");
    };
    let mut started = Vec::new();
    let start = |node| {
        started.push((node, answered.get()));
        Ok::<(), String>(())
    };
    let system = systems::named("etcd").expect("a system");
    let (result, ()) = tokio::join!(systems::start_cluster(&*system, &layout, start), first);
    assert_eq!((result, started), (Ok(()), vec![(0, false), (1, true), (2, true)]));
}
