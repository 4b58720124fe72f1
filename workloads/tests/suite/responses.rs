//! The clients of descriptions: only what a server has really sent makes an operation `ok` or `fail`.
//!
//! Small servers send responses that are compressed, cut, or made by a proxy.

use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::systems::{self, Attempt, Layout, NodeLayout, Route};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::time::Instant;

const PROTO: &str = r#"syntax = "proto3";
service Store { rpc Put(Pair) returns (Reply); }
message Pair { string key = 1; }
message Reply { bool success = 1; Header header = 2; }
message Header { Outcome outcome = 1; }
enum Outcome { APPLIED = 0; STEPPED_DOWN = 1; }"#;

/// It calls each code definite that a library may invent.
const GRPC: &str = r#"client = "grpc"
proto = ["store.proto"]
node.command = ["true"]
grpc.read = { call = "Put" }
grpc.write = { call = "Put", refused = ["no leader"], fail = [1, 2, 8, 11, 13, 14] }"#;

const HTTP: &str = r#"client = "http"
node.command = ["true"]
http.read = { path = "/k" }
http.write = { method = "PUT", path = "/k" }"#;

/// `success: true`
const SUCCESS: &[u8] = &[8, 1];
const OK: Pairs = &[("grpc-status", "0")];

type Pairs = &'static [(&'static str, &'static str)];

/// The HTTP status, the headers, the body and the trailers.
type Reply = (u16, Pairs, Vec<u8>, Pairs);

fn framed(flag: u8, message: &[u8]) -> Vec<u8> {
    [&[flag][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(content).and_then(|()| packer.finish()).expect("memory")
}

fn deflate(content: &[u8]) -> Vec<u8> {
    let mut packer = ZlibEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(content).and_then(|()| packer.finish()).expect("memory")
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    (listener, address)
}

/// What one attempt at the node with this address gives.
async fn outcome(description: &str, address: SocketAddr, operation: &Operation) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in [("store.proto", PROTO), ("store.toml", description)] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let system = systems::named(&folder.path().join("store.toml").display().to_string()).expect("a system");
    let (name, folder) = ("n1".into(), folder.path().into());
    let node = NodeLayout {
        name,
        client: address,
        peer: address,
        peers: vec![address],
        folder,
        tokens: std::sync::Arc::default(),
    };
    let mut client = system.client(Arc::new(Layout { nodes: vec![node] }), Route::Leader(0));
    match client.attempt_at(0, operation, Instant::now() + Duration::from_secs(60)).await {
        Attempt::Completed(Completion::Ok(value)) => format!("ok {value}"),
        Attempt::Completed(Completion::Fail(why)) => format!("fail {why}"),
        Attempt::Completed(Completion::Info(why)) => format!("info {why}"),
        Attempt::Refused(refusal) => format!("refused {}", refusal.reason),
        Attempt::Unknown(why) => format!("unknown {why}"),
    }
}

/// The server gives this reply to the health check too.
async fn check_grpc((status, headers, body, trailers): Reply, expected: &str) {
    let map = |pairs: Pairs| -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
            .collect()
    };
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.expect("a client");
        let mut connection = h2::server::handshake(stream).await.expect("HTTP/2");
        // A request that is dropped resets its stream.
        let mut requests = Vec::new();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            requests.push(request);
            let mut head = Response::builder().status(status).body(()).expect("a response");
            *head.headers_mut() = map(headers);
            let mut stream = respond.send_response(head, false).expect("an open stream");
            stream.send_data(Bytes::from(body.clone()), trailers.is_empty()).expect("an open stream");
            if !trailers.is_empty() {
                stream.send_trailers(map(trailers)).expect("an open stream");
            }
        }
    });
    let found = outcome(GRPC, address, &Operation::write("k", 5)).await;
    assert!(found.starts_with(expected), "expected `{expected}`, found `{found}`");
}

#[tokio::test]
async fn compressed_replies_of_grpc_are_read() {
    check_grpc((200, &[], framed(0, SUCCESS), OK), "ok 5").await;
    check_grpc((200, &[("grpc-encoding", "gzip")], framed(1, &gzip(SUCCESS)), OK), "ok 5").await;
    check_grpc((200, &[("grpc-encoding", "deflate")], framed(1, &deflate(SUCCESS)), OK), "ok 5").await;
    // A server may leave a short message as it is.
    check_grpc((200, &[("grpc-encoding", "snappy")], framed(0, SUCCESS), OK), "ok 5").await;
    check_grpc((200, &[("grpc-encoding", "gzip")], framed(1, &gzip(&[])), OK), "info wrong answer").await;
}

#[tokio::test]
async fn only_a_status_that_the_server_has_sent_is_definite() {
    let (whole, packed): (_, Pairs) = (framed(0, SUCCESS), &[("grpc-encoding", "gzip")]);
    let bomb = framed(1, &gzip(&[0; 1 << 20]).repeat(65));
    for (reply, expected) in [
        ((200, &[][..], Vec::new(), &[("grpc-status", "12")][..]), "fail UNIMPLEMENTED"),
        ((200, &[("grpc-status", "13")], Vec::new(), &[]), "fail INTERNAL"),
        ((200, &[], Vec::new(), &[("grpc-status", "9"), ("grpc-message", "no%20leader %")]), "refused"),
        ((200, &[], Vec::new(), &[("grpc-status", "3"), ("grpc-status-details-bin", "?")]), "fail INVALID"),
        ((200, &[("grpc-encoding", "zstd")], framed(1, SUCCESS), OK), "unknown the response is compressed"),
        ((200, packed, framed(1, SUCCESS), OK), "unknown the response is no valid gzip"),
        ((200, packed, bomb, OK), "unknown a response has more than 16 MiB"),
        ((200, &[], framed(1, SUCCESS), OK), "unknown a message has the flag 1"),
        ((200, &[], whole.clone(), &[]), "unknown the response has ended without a status"),
        ((200, &[], whole[..6].to_vec(), OK), "unknown the response ends inside"),
        ((200, &[], framed(0, &[255]), OK), "unknown the response is no `Reply`"),
        ((200, &[], Vec::new(), OK), "unknown the response is no `Reply`"),
        ((404, &[], Vec::new(), &[]), "unknown the response is no gRPC"),
        ((403, &[], Vec::new(), &[]), "unknown the response is no gRPC"),
        ((503, &[], b"<html>".to_vec(), &[]), "unknown the response is no gRPC"),
        ((502, &[("grpc-status", "14")], Vec::new(), &[]), "unknown the response is no gRPC"),
    ] {
        check_grpc(reply, expected).await;
    }
}

#[tokio::test]
async fn an_error_in_a_field_of_protobuf_is_no_success() {
    for (message, expected) in [
        (&[8, 1, 18, 0][..], "ok 5"),
        (&[8, 1, 18, 2, 8, 1], "info wrong answer"),
        // `success = false` is not sent at all.
        (&[], "info wrong answer"),
    ] {
        check_grpc((200, &[], framed(0, message), OK), expected).await;
    }
}

/// The server answers so many requests in the same way, and then ends. The first is that for its ready page.
async fn read_over_http(response: Vec<u8>, requests: usize) -> String {
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        for _ in 0..requests {
            let mut stream = BufReader::new(listener.accept().await.expect("a client").0);
            while stream.read_line(&mut String::new()).await.is_ok_and(|length| length > 2) {}
            stream.write_all(&response).await.expect("an open connection");
        }
    });
    outcome(HTTP, address, &Operation::read("k")).await
}

#[tokio::test]
async fn a_compressed_body_of_http_is_read() {
    let response = [&b"HTTP/1.0 200 OK\r\nContent-Encoding: gzip\r\n\r\n"[..], &gzip(b"7")].concat();
    assert_eq!(read_over_http(response, 2).await, "ok 7");
}

#[tokio::test]
async fn a_server_that_dies_after_its_headers_has_not_said_that_nothing_is_stored() {
    let (bare, empty) = (b"HTTP/1.0 200 OK\r\n\r\n", b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(read_over_http(bare.into(), 2).await, "refused the response has ended after its headers");
    assert_eq!(read_over_http(bare.into(), 3).await, "ok null");
    assert_eq!(read_over_http(empty.into(), 2).await, "ok null");
}
