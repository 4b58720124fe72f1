//! Real node processes without a suite: the requests of clients and operators, and invalid connections.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use rafture_nemesis::hosts::ports;

use crate::command::{Folder, end, rafture, skip, wait_for};

/// For a test that needs one leader for a while. With the usual timeout, a slow sync or a busy machine causes an election.
const STEADY: &str = "--election-timeout 1500ms..2s";

/// A process that is killed at the end of its test.
pub(crate) struct Running(pub(crate) Child);

struct Node {
    _process: Running,
    client: SocketAddr,
    peer: SocketAddr,
    log: PathBuf,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Free ports of a loopback address that no other test has. So none can take them while a node is down.
pub(crate) fn addresses(count: usize) -> Vec<SocketAddr> {
    static CALLS: AtomicU8 = AtomicU8::new(1);
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = Ipv4Addr::new(127, high.max(1), low, CALLS.fetch_add(1, Ordering::Relaxed));
    let held = ports::hold(count).expect("ports");
    held.iter().map(|listener| (host, listener.local_addr().expect("an address").port()).into()).collect()
}

struct Cluster {
    folder: Folder,
    /// Peer and client address of each node, also of those that do not run yet.
    places: Vec<(SocketAddr, SocketAddr)>,
    members: usize,
    options: String,
    nodes: Vec<Option<Node>>,
}

impl Cluster {
    /// Starts `members` nodes, and reserves addresses for `spare` more.
    fn start(members: usize, spare: usize, options: &str) -> Cluster {
        let all = addresses(2 * (members + spare));
        let places = all.chunks(2).map(|pair| (pair[0], pair[1])).collect();
        let folder = Folder::new();
        let nodes = (0..members + spare).map(|_| None).collect();
        let mut cluster = Cluster { folder, places, members, options: options.to_owned(), nodes };
        (0..members).for_each(|node| cluster.up(node, ""));
        cluster
    }

    /// Starts a node, and waits until it answers.
    fn up(&mut self, node: usize, more: &str) {
        let (peer, client) = self.places[node];
        let known = self.members.max(node + 1);
        let members: Vec<String> = (0..known)
            .map(|place| format!("n{}={}/{}", place + 1, self.places[place].0, self.places[place].1))
            .collect();
        let data = self.folder.join(format!("n{}", node + 1));
        let log = self.folder.join(format!("n{}.log", node + 1));
        let words = format!(
            "node --id n{} --client {client} --peer {peer} --members {} --data {} --seed {node} {} {more}",
            node + 1,
            members.join(","),
            data.display(),
            self.options
        );
        let output = std::fs::File::options().append(true).create(true).open(&log).expect("a file");
        let process = rafture(&words).stdout(Stdio::null()).stderr(output).spawn().expect("a process");
        let mut process = Running(process);
        wait_for("the start of a node", || {
            let exit = process.0.try_wait().expect("a process");
            assert_eq!(exit, None, "{}", std::fs::read_to_string(&log).expect("a log"));
            Connection::open(client)?.info()
        });
        self.nodes[node] = Some(Node { _process: process, client, peer, log });
    }

    fn down(&mut self, node: usize) {
        self.nodes[node] = None;
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter_map(|(place, node)| Some((place, node.as_ref()?)))
    }

    /// Waits for a leader and returns it.
    fn leader(&self) -> usize {
        wait_for("a leader", || {
            let leads = |(place, node): (usize, &Node)| {
                let info = Connection::open(node.client)?.info()?;
                info.contains("role:Leader").then_some(place)
            };
            self.running().find_map(leads)
        })
    }

    /// Sends a request to the current leader until it is accepted.
    fn ask(&self, words: &str) -> String {
        wait_for(words, || {
            let node = self.nodes[self.leader()].as_ref()?;
            let reply = Connection::open(node.client)?.ask(words)?;
            let is_passing =
                ["-MOVED", "-NOLEADER", "-BUSY", "-UNKNOWN"].iter().any(|code| reply.starts_with(code));
            (!is_passing).then_some(reply)
        })
    }

    fn fact(&self, node: usize, name: &str) -> Option<String> {
        let info = Connection::open(self.nodes[node].as_ref()?.client)?.info()?;
        info.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim().to_owned()))
    }

    fn number(&self, node: usize, name: &str) -> u64 {
        self.fact(node, name).and_then(|value| value.parse().ok()).unwrap_or(0)
    }
}

pub(crate) struct Connection(TcpStream);

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> Option<Connection> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
        Some(Connection(stream))
    }

    /// Sends a line as RESP. Returns the reply with its lines joined by spaces.
    pub(crate) fn ask(&mut self, line: &str) -> Option<String> {
        let words: Vec<&str> = line.split(' ').collect();
        let mut request = format!("*{}\r\n", words.len());
        words.iter().for_each(|word| request.push_str(&format!("${}\r\n{word}\r\n", word.len())));
        self.0.write_all(request.as_bytes()).ok()?;
        self.reply()
    }

    fn info(&mut self) -> Option<String> {
        let words = "*1\r\n$9\r\nRAFT.INFO\r\n";
        self.0.write_all(words.as_bytes()).ok()?;
        let length: usize = self.line()?.strip_prefix('$')?.parse().ok()?;
        let mut text = vec![0; length + 2];
        self.0.read_exact(&mut text).ok()?;
        String::from_utf8(text).ok()
    }

    fn reply(&mut self) -> Option<String> {
        let line = self.line()?;
        match line.as_bytes()[0] {
            b'$' if line != "$-1" => {
                let mut text = vec![0; line[1..].parse::<usize>().ok()? + 2];
                self.0.read_exact(&mut text).ok()?;
                Some(String::from_utf8_lossy(&text).trim_end().to_owned())
            }
            b'*' => {
                let count: usize = line[1..].parse().ok()?;
                let parts: Option<Vec<String>> = (0..count).map(|_| self.reply()).collect();
                Some(format!("[{}]", parts?.join(" ")))
            }
            _ => Some(line),
        }
    }

    fn line(&mut self) -> Option<String> {
        let mut line = Vec::new();
        let mut byte = [0];
        while byte[0] != b'\n' {
            self.0.read_exact(&mut byte).ok()?;
            line.push(byte[0]);
        }
        Some(String::from_utf8_lossy(&line).trim_end().to_owned())
    }
}

#[test]
fn members_are_added_and_removed_and_leadership_is_transferred() {
    // A transfer only starts an election, which another node could win.
    let mut cluster = Cluster::start(3, 1, STEADY);
    assert_eq!(cluster.ask("SET a 1"), "+OK");
    cluster.up(3, "--join");
    let (peer, client) = cluster.places[3];
    assert_eq!(cluster.ask(&format!("RAFT.ADD n4 {peer}/{client}")), "+OK");
    let leader = cluster.leader();
    assert_eq!(cluster.fact(leader, "voters").as_deref(), Some("n1,n2,n3,n4"));
    assert_eq!(cluster.ask("RAFT.TRANSFER n4"), "+OK");
    wait_for("n4 is the leader", || (cluster.leader() == 3).then_some(()));
    assert_eq!(cluster.ask("GET a"), "1");
    assert_eq!(cluster.ask("RAFT.REMOVE n1"), "+OK");
    cluster.down(0);
    assert_eq!(cluster.ask("SET a 2"), "+OK");
    // After a restart, the members in the log take precedence over `--members`.
    for node in 1..4 {
        cluster.down(node);
    }
    (1..4).for_each(|node| cluster.up(node, ""));
    assert_eq!(cluster.ask("GET a"), "2");
    let leader = cluster.leader();
    assert_eq!(cluster.fact(leader, "voters").as_deref(), Some("n2,n3,n4"));
}

#[test]
fn transactions_and_sessions_survive_a_change_of_the_leader() {
    let mut cluster = Cluster::start(3, 0, STEADY);
    let leader = cluster.leader();
    let mut connection = Connection::open(cluster.places[leader].1).expect("a connection");
    for (asked, replied) in [
        ("MULTI", "+OK"),
        ("SET a 1", "+QUEUED"),
        ("INCRBY a 5", "+QUEUED"),
        ("SADD s x y", "+QUEUED"),
        ("EXEC", "[+OK :6 :2]"),
        ("RAFT.SESSION DO 99999 1 INCRBY a 1", "-NOSESSION session 99999 does not exist or has expired"),
    ] {
        assert_eq!(connection.ask(asked).as_deref(), Some(replied), "{asked}");
    }
    let session = connection.ask("RAFT.SESSION OPEN").expect("a reply");
    let session = session.strip_prefix(':').expect("a number").to_owned();
    let once = format!("RAFT.SESSION DO {session} 1 INCRBY a 10");
    assert_eq!(connection.ask(&once).as_deref(), Some(":16"));
    cluster.down(leader);
    assert_eq!(cluster.ask(&once), ":16", "the next leader does not apply it again");
    assert_eq!(cluster.ask("GET a"), "16");
}

#[test]
fn a_node_that_was_down_receives_a_snapshot() {
    let mut cluster = Cluster::start(3, 0, &format!("{STEADY} --snapshot-bytes 20000"));
    let away = (cluster.leader() + 1) % 3;
    cluster.down(away);
    let leader = cluster.leader();
    let mut connection = Connection::open(cluster.places[leader].1).expect("a connection");
    let value = "v".repeat(400);
    for number in 0..300 {
        assert_eq!(connection.ask(&format!("SET k{} {value}", number % 20)).as_deref(), Some("+OK"));
    }
    assert_eq!(connection.ask("RAFT.SNAPSHOT").as_deref(), Some("+OK"));
    wait_for("a snapshot", || (cluster.number(leader, "snapshot") > 200).then_some(()));
    cluster.up(away, "");
    let goal = cluster.number(leader, "commit");
    // A node knows what is committed before it has applied that.
    let has_caught_up = || cluster.number(away, "commit") >= goal && cluster.number(away, "keys") == 20;
    wait_for("the node has caught up", || has_caught_up().then_some(()));
    // All nodes restart from snapshots.
    (0..3).for_each(|node| cluster.down(node));
    (0..3).for_each(|node| cluster.up(node, ""));
    assert_eq!(cluster.ask("GET k7"), value);
}

#[test]
fn reads_at_followers_and_from_leases_are_linearizable() {
    let cluster = Cluster::start(3, 0, &format!("{STEADY} --lease 0.05"));
    assert_eq!(cluster.ask("SET a 1"), "+OK");
    let follower = (cluster.leader() + 1) % 3;
    let mut connection = Connection::open(cluster.places[follower].1).expect("a connection");
    // The other follower is enough for a commit, so this one may not know its leader yet.
    let moved =
        wait_for("a leader", || connection.ask("GET a").filter(|reply| !reply.starts_with("-NOLEADER")));
    assert_eq!(moved, format!("-MOVED 0 {}", cluster.places[cluster.leader()].1));
    assert_eq!(connection.ask("READONLY").as_deref(), Some("+OK"));
    for number in 2..50 {
        assert_eq!(cluster.ask(&format!("SET a {number}")), "+OK");
        assert_eq!(connection.ask("GET a"), Some(number.to_string()), "a stale read");
    }
}

#[test]
fn prometheus_can_scrape_a_node() {
    let metrics = addresses(1)[0];
    let cluster = Cluster::start(1, 0, &format!("--metrics {metrics}"));
    cluster.ask("SET a 1");
    let mut stream = wait_for("the port for metrics", || TcpStream::connect(metrics).ok());
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").expect("a request");
    let mut page = String::new();
    stream.read_to_string(&mut page).expect("a page");
    for line in [
        "# TYPE rafture_commit gauge",
        "rafture_role{value=\"Leader\"} 1",
        "rafture_keys 1",
        "rafture_sync_p99_us ",
    ] {
        assert!(page.contains(line), "`{line}` is not in: {page}");
    }
}

/// Invalid connections are refused and reported once, and the node continues to serve clients.
#[test]
fn invalid_connections_are_refused_and_reported_once() {
    let cluster = Cluster::start(1, 0, "");
    cluster.ask("SET a 1");
    let node = cluster.nodes[0].as_ref().expect("it runs");
    let send = |address: SocketAddr, bytes: &[u8]| {
        let mut stream = TcpStream::connect(address).expect("a connection");
        stream.set_read_timeout(Some(Duration::from_secs(5))).expect("a socket");
        let _ = stream.write_all(bytes);
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest);
        String::from_utf8_lossy(&rest).into_owned()
    };
    let nested = "*1\r\n".repeat(100_000);
    for request in ["*999999999\r\n", "*1\r\n$99999999999\r\n", "*-5\r\n", &nested, "*1\r\n$3\r\nGETxx"] {
        let answer = send(node.client, request.as_bytes());
        assert!(answer.starts_with("-ERR protocol error"), "{answer:?}");
    }
    let hello = |cluster: u64, from: u32, to: u32| {
        let mut bytes = b"RFT2".to_vec();
        bytes.extend(cluster.to_le_bytes());
        bytes.extend(from.to_le_bytes());
        bytes.extend(to.to_le_bytes());
        bytes
    };
    let mut oversized = hello(0, 2, 1);
    oversized.extend([0xff; 64]);
    let mut damaged = hello(0, 2, 1);
    damaged.extend([9, 0, 0, 0, 1, 2, 3, 4, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
    for bytes in [
        &b"GET / HTTP/1.1\r\n\r\n\r\n\r\n"[..],
        &hello(7, 2, 1),
        &hello(0, 2, 3),
        &hello(0, 1, 1),
        &oversized,
        &damaged,
    ] {
        for _ in 0..3 {
            assert_eq!(send(node.peer, bytes), "", "this port never replies");
        }
    }
    assert_eq!(cluster.ask("GET a"), "1");
    let expected = [
        "belongs to another cluster (7)",
        "expects n3 here",
        "expects n1 here",
        "does not start with the hello",
        "a frame of 4294967295 bytes is too long",
        "has a wrong checksum",
        "too many arguments",
    ];
    // A node may close a connection before it reports that.
    let log = wait_for("all reports", || {
        std::fs::read_to_string(&node.log).ok().filter(|log| expected.iter().all(|words| log.contains(words)))
    });
    for words in expected {
        assert_eq!(log.lines().filter(|line| line.contains(words)).count(), 1, "`{words}` in: {log}");
    }
}

#[test]
fn two_nodes_do_not_share_a_folder() {
    let cluster = Cluster::start(1, 0, "");
    cluster.ask("SET a 1");
    let spare = addresses(2);
    let data = cluster.folder.join("n1");
    let words = format!(
        "node --id n1 --client {} --peer {} --members n1={}/{} --data {}",
        spare[0],
        spare[1],
        spare[1],
        spare[0],
        data.display()
    );
    let ended = end(&mut rafture(&words)).with_code(4);
    assert!(ended.err.contains("in use by another node"), "{ended}");
    assert_eq!(cluster.ask("GET a"), "1");
}

/// A node with a full disk refuses writes and loses nothing. It continues when there is room again.
#[test]
fn a_full_disk_refuses_writes_and_recovers() {
    let Some(disk) = SmallDisk::mount(60 << 20) else {
        return skip("only root can mount a small disk");
    };
    let mut cluster = Cluster::start(1, 0, "--snapshot-bytes 8000000000");
    cluster.down(0);
    let data = cluster.folder.join("n1");
    std::fs::remove_dir_all(&data).expect("a folder");
    std::os::unix::fs::symlink(disk.path(), &data).expect("a link");
    cluster.up(0, "");
    cluster.leader();
    let mut connection = Connection::open(cluster.places[0].1).expect("a connection");
    let value = "v".repeat(100_000);
    let mut acknowledged = 0;
    let refusal = loop {
        let Some(reply) = connection.ask(&format!("RPUSH l {value}")) else {
            // The write that found the disk full waits for room.
            connection = Connection::open(cluster.places[0].1).expect("a connection");
            continue;
        };
        if reply.starts_with("-FULL") {
            break reply;
        }
        acknowledged += 1;
        assert!(acknowledged < 2000, "the disk is never full");
    };
    assert!(refusal.contains("the disk is full"), "{refusal}");
    assert_eq!(cluster.number(0, "disk_full"), 1);
    disk.grow();
    wait_for("the node notices the room", || (cluster.number(0, "disk_full") == 0).then_some(()));
    let length = cluster.ask("LLEN l");
    let length: u64 = length.trim_start_matches(':').parse().expect("a number");
    // The write that waited may be in the list as well.
    assert!(
        (acknowledged..=acknowledged + 2).contains(&length),
        "{acknowledged} acknowledged, {length} in the list"
    );
    cluster.down(0);
    cluster.up(0, "");
    assert_eq!(cluster.ask("LLEN l"), format!(":{length}"));
}

/// A file system in memory with a limited size. It is unmounted at the end of the test.
struct SmallDisk(Folder);

impl SmallDisk {
    fn mount(bytes: u64) -> Option<SmallDisk> {
        let folder = Folder::new();
        SmallDisk::set(folder.path(), &format!("size={bytes}"), nix::mount::MsFlags::empty()).ok()?;
        Some(SmallDisk(folder))
    }

    fn set(path: &Path, options: &str, flags: nix::mount::MsFlags) -> nix::Result<()> {
        nix::mount::mount(Some("tmpfs"), path, Some("tmpfs"), flags, Some(options))
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn grow(&self) {
        SmallDisk::set(self.path(), "size=300000000", nix::mount::MsFlags::MS_REMOUNT)
            .expect("the test mounted it");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = nix::mount::umount2(self.path(), nix::mount::MntFlags::MNT_DETACH);
    }
}
