//! Clients of the built-in node, and the load that many of them make.
//!
//! An operation is `fail` only if it certainly had no effect, and `info` if it may have had one. Threads with a socket play
//! the nodes.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::history::{Event, EventKind, History, Process, parse_jsonl};
use rafture_workloads::load::{Load, drive};
use rafture_workloads::operation::{Access, Completion, Operation, Step};
use rafture_workloads::recorder::Recorder;
use rafture_workloads::systems::{self, Layout, NodeLayout, Route};
use rafture_workloads::workload::{self, Chooser};
use tokio::sync::watch;
use tokio::time::Instant;

/// How a node reacts to operations.
#[derive(Clone, Copy)]
enum Behavior {
    Replies(&'static str),
    /// It names the other node as the leader.
    Redirects,
    /// It knows no leader, and counts its refusals.
    Refuses(&'static AtomicU64),
    HangsUp,
    IsSilent,
    /// It does not even answer the first request of a connection, like a paused process.
    IsPaused,
}

/// Long enough that a busy machine does not look like a silent node.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// Starts a node. `other` is the address that it redirects to.
fn node(behavior: Behavior, other: Arc<Mutex<Option<SocketAddr>>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (mut stream, other) = (stream.expect("a connection"), Arc::clone(&other));
            std::thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = stream.read(&mut buffer) {
                    let first = [&b"PING\r\n"[..], b"READONLY\r\n"];
                    let is_first = first.iter().any(|request| buffer[..length].ends_with(request));
                    let reply = match behavior {
                        Behavior::IsPaused => continue,
                        _ if is_first => "+PONG\r\n".to_owned(),
                        Behavior::Replies(reply) => format!("{reply}\r\n"),
                        Behavior::Redirects => {
                            let other = other.lock().expect("no panic").expect("another node");
                            format!("-MOVED 0 {other}\r\n")
                        }
                        Behavior::Refuses(count) => {
                            count.fetch_add(1, Ordering::Relaxed);
                            "-NOLEADER\r\n".to_owned()
                        }
                        Behavior::HangsUp => return,
                        Behavior::IsSilent => continue,
                    };
                    if stream.write_all(reply.as_bytes()).is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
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

fn read() -> Operation {
    Operation::read("k")
}

fn write() -> Operation {
    Operation::write("k", 5)
}

fn cas() -> Operation {
    Operation::cas("k", 1, 2)
}

/// The outcome of an operation in a cluster of such nodes, and the node that was tried last.
fn outcome(behaviors: &[Behavior], operation: &Operation) -> (String, usize) {
    let other = Arc::new(Mutex::new(None));
    let addresses: Vec<SocketAddr> =
        behaviors.iter().map(|&behavior| node(behavior, Arc::clone(&other))).collect();
    *other.lock().expect("no panic") = addresses.last().copied();
    outcome_at(&layout(&addresses), operation)
}

fn outcome_at(layout: &Arc<Layout>, operation: &Operation) -> (String, usize) {
    let system = systems::named("rafture").expect("the built-in system");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (completion, node) = runtime.block_on(async {
        let mut client = system.client(Arc::clone(layout), Route::Leader(0));
        client.invoke(operation, Instant::now() + TIMEOUT).await
    });
    let text = match completion {
        Completion::Ok(value) => format!("ok {value}"),
        Completion::Fail(_) => "fail".into(),
        Completion::Info(_) => "info".into(),
    };
    (text, node)
}

#[test]
fn certain_replies_are_certain() {
    let check = |reply, operation: Operation, expected: &str| {
        let (text, _) = outcome(&[Behavior::Replies(reply)], &operation);
        assert_eq!(text, expected, "{operation:?}: {reply}");
    };
    check("+OK", write(), "ok 5");
    check("$1\r\n7", read(), "ok 7");
    check("$-1", read(), "ok null");
    check("+OK", cas(), "ok [1,2]");
    check("$-1", cas(), "fail");
    check("-NOLEADER no leader is known", write(), "fail");
    check("-ERR syntax error", write(), "fail");
}

#[test]
fn an_operation_that_may_have_taken_effect_is_info() {
    let replies =
        ["-UNKNOWN leadership was lost", "-ERR no", "HTTP/1.1 400 Bad Request"].map(Behavior::Replies);
    for behavior in [Behavior::HangsUp, Behavior::IsSilent].into_iter().chain(replies) {
        assert_eq!(outcome(&[behavior], &write()).0, "info");
    }
}

/// The system applies it once, so the client can repeat it at another node.
#[test]
fn an_operation_in_a_session_is_repeated_until_it_is_acknowledged() {
    let add = Operation::of("add", "k", 1.into(), Access::Add(1));
    let nodes = [Behavior::HangsUp, Behavior::Replies(":7")];
    assert_eq!(outcome(&nodes, &add).0, "info");
    assert_eq!(outcome(&nodes, &Operation { is_repeatable: true, ..add }), ("ok 1".into(), 1));
}

#[test]
fn an_operation_that_was_never_sent_is_a_certain_failure() {
    // It keeps the port from other tests, and does not listen.
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    let free = socket.bind(([127, 0, 0, 1], 0).into()).and_then(|()| socket.local_addr()).expect("a port");
    assert_eq!(outcome_at(&layout(&[free]), &write()).0, "fail");
    assert_eq!(outcome(&[Behavior::IsPaused], &write()).0, "fail");
}

#[test]
fn redirections_are_followed() {
    assert_eq!(outcome(&[Behavior::Redirects, Behavior::Replies("+OK")], &write()), ("ok 5".into(), 1));
}

/// Sends load to one node until 200 operations have started, and returns the recorded events.
fn events(workload: &str, concurrency: usize, rate: Option<f64>, behavior: Behavior) -> Vec<Event> {
    let address = node(behavior, Arc::default());
    let (system, workload) = (systems::named("rafture"), workload::find(workload));
    let (system, workload) = (system.expect("a system"), workload.expect("a workload"));
    let load = Load {
        concurrency,
        rate,
        operation_timeout: Some(Duration::from_millis(100)),
        seed: 3,
        is_sparing: false,
    };
    let ticks = AtomicU64::new(0);
    let start = std::time::Instant::now();
    let clock = move || start.elapsed().as_nanos() as u64 + ticks.fetch_add(1, Ordering::Relaxed);
    let recorder = Recorder::new(Arc::new(clock));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let mut lines = Vec::new();
    let parse = |lines: &[u8]| parse_jsonl(lines).expect("lines of events");
    runtime.block_on(async {
        let (stop, stopped) = watch::channel(false);
        let layout = layout(&[address]);
        let driving = drive(&load, &*system, &layout, std::slice::from_ref(&workload), &recorder, stopped);
        let stopping = async {
            let mut started = 0;
            while started < 200 {
                assert!(start.elapsed() < Duration::from_secs(30), "only {started} operations have started");
                tokio::time::sleep(Duration::from_millis(10)).await;
                let more = recorder.take();
                if !more.is_empty() {
                    started += parse(&more).iter().filter(|event| event.kind == EventKind::Invoke).count();
                    lines.extend(more);
                }
            }
            stop.send_replace(true);
        };
        tokio::join!(driving, stopping);
    });
    parse(&[lines, recorder.take()].concat())
}

/// The most operations that were open at the same time. Each must have ended.
fn most_open(events: &[Event]) -> i64 {
    let (mut open, mut most) = (0, 0);
    for event in events {
        open += if event.kind == EventKind::Invoke { 1 } else { -1 };
        most = most.max(open);
    }
    assert_eq!(open, 0, "operations are left");
    most
}

#[test]
fn a_closed_loop_has_as_many_open_operations_as_clients() {
    let events = events("register", 4, None, Behavior::Replies("$-1"));
    assert_eq!(most_open(&events), 4);
    History::of(&events).expect("operations of one process do not overlap");
}

#[test]
fn an_open_loop_does_not_wait_for_a_system_that_stalls() {
    let began = Instant::now();
    let events = events("register", 1, Some(200.0), Behavior::IsSilent);
    let started = events.iter().filter(|event| event.kind == EventKind::Invoke).count();
    // About 20 operations start during one timeout. A slow machine starts them in bursts, but never too early.
    assert!(most_open(&events) >= 12, "{} were open", most_open(&events));
    assert!((started as f64) < 400.0 * began.elapsed().as_secs_f64(), "{started} in {:?}", began.elapsed());
    History::of(&events).expect("operations of one process do not overlap");
    let processes: BTreeSet<Process> = events.iter().map(|event| event.process).collect();
    assert_eq!(processes.len(), started, "after an unknown outcome, a process does nothing else");
}

#[test]
fn the_clients_of_a_run_back_off_in_an_outage() {
    static ATTEMPTS: AtomicU64 = AtomicU64::new(0);
    let events = events("register", 20, None, Behavior::Refuses(&ATTEMPTS));
    // The timeout has room for 18 attempts, or for 7 with backoff. A slow machine makes only fewer attempts.
    let room = |event: &Event| match event.process {
        Process::Client(number) if number % 20 < 2 => 18,
        _ => 7,
    };
    let limit: u64 = events.iter().filter(|event| event.kind == EventKind::Invoke).map(room).sum();
    let attempts = ATTEMPTS.load(Ordering::Relaxed);
    assert!((1..=limit).contains(&attempts), "{attempts} attempts, and the limit is {limit}");
}

#[test]
fn role_changes_do_not_get_rare_with_many_clients() {
    let changes = |clients: usize, seed| {
        let workload = workload::find("revisions").expect("a workload");
        let mut all =
            Vec::from_iter((0..clients).map(|one| workload.generator(Chooser::new(one, false, seed))));
        let changes_role = |turn: &usize| {
            let generator = &mut all[turn % clients];
            let operation = generator.next();
            generator.learn(&operation, &Completion::Ok(serde_json::Value::Null));
            operation.f.starts_with("role-")
        };
        (0..2000).filter(changes_role).count()
    };
    let [one, twenty] = [1, 20].map(|clients| (0..8).map(|seed| changes(clients, seed)).sum::<usize>());
    assert!(one > 0 && twenty > one / 2, "{one} changes with one client, {twenty} with twenty");
}

/// No client gets to do so many operations that it would replace one of the first five sets by itself.
#[test]
fn the_many_clients_of_an_outage_replace_their_collections_together() {
    let events = events("set", 1, Some(400.0), Behavior::IsSilent);
    let keys = BTreeSet::from_iter(events.iter().map(|event| format!("{:?}", event.key)));
    assert!(keys.len() > 5, "{keys:?}");
}

#[test]
fn written_values_are_unique_and_a_seed_repeats_them() {
    let operations = |seed| {
        let workload = workload::find("register").expect("a workload");
        let mut generator = workload.generator(Chooser::new(7, false, seed));
        (0..200).map(|_| generator.next().steps).collect::<Vec<Vec<Step>>>()
    };
    let first = operations(1);
    let written = first.iter().filter_map(|steps| match steps[0].access {
        Access::Write(value) => Some(value),
        _ => None,
    });
    let written: Vec<u64> = written.collect();
    let unique: BTreeSet<&u64> = written.iter().collect();
    assert!(unique.len() == written.len() && written.len() > 50);
    assert!(operations(1) == first && operations(2) != first);
}
