//! The samplers and local readers of the built-in adaptors, each with one real server.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rafture_checker::raft::samples::Sample;
use rafture_checker::trace::Role;
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::systems::{self, Layout, NodeLayout, Route, Settings, System};
use tokio::time::{Instant, sleep, timeout};

use crate::command::{Load, reserve, skip};

const PATIENCE: Duration = Duration::from_secs(90);
/// A server that is starting may accept a connection and never answer on it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(50);

/// The processes of a node. They end when this is dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = killpg(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGKILL);
        let _ = self.0.wait();
    }
}

/// One node on a loopback address that only this process uses.
fn layout(folder: &Path, port: u16) -> Layout {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let at = |port| SocketAddr::from((Ipv4Addr::new(127, 128 | high, middle, low), port));
    let (client, peer) = (at(port), at(port + 1));
    Layout {
        nodes: vec![NodeLayout {
            name: "n1".into(),
            client,
            peer,
            peers: vec![peer],
            folder: folder.into(),
            tokens: std::sync::Arc::default(),
        }],
    }
}

fn start(system: &dyn System, layout: &Layout) -> Server {
    let settings = Settings {
        rafture: "rafture".into(),
        election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
        heartbeat: Duration::from_millis(30),
        seed: 1,
        workload: "register".into(),
        has_correct_clocks: true,
        ..Settings::default()
    };
    let (launch, node) = (system.launch(0, layout, &settings), &layout.nodes[0]);
    let folder = if launch.runs_in_data { node.data() } else { node.folder.clone() };
    fs::create_dir_all(&folder).expect("a folder");
    for (name, text) in &launch.files {
        fs::write(folder.join(name), text).expect("a file");
    }
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{}\nexec \"$0\" \"$@\"", launch.setup)).arg(launch.program);
    command.args(launch.arguments).envs(launch.environment).current_dir(folder).process_group(0);
    reserve(Load::Heavy);
    Server(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a shell"))
}

/// Writes until the node leads and its sample `is_whole`. Then it reads locally, and kills the node.
fn check(name: &str, port: u16, is_whole: impl Fn(&Sample) -> bool) {
    let system = systems::named(name).expect("a system");
    if let Some(missing) = system.missing_requirement() {
        return skip(&missing);
    }
    let folder = tempfile::tempdir().expect("a folder");
    let layout = Arc::new(layout(folder.path(), port));
    let server = start(&*system, &layout);
    let mut last = Err(String::new());
    let checking = async {
        while system.prepare(&layout).await.is_err() {
            sleep(PAUSE).await;
        }
        let mut client = system.client(Arc::clone(&layout), Route::Fixed(0));
        // ZooKeeper has a hash only after 128 changes.
        for value in 1..=130 {
            let write = Operation::write("k", value);
            while client.invoke(&write, Instant::now() + WRITE_TIMEOUT).await.0 != write.done() {
                sleep(PAUSE).await;
            }
        }
        let mut sampler = system.sampler(Arc::clone(&layout), 0).expect("a sampler");
        while !last
            .as_ref()
            .is_ok_and(|sample: &Sample| sample.role == Some(Role::Leader) && is_whole(sample))
        {
            sleep(sampler.interval()).await;
            last = sampler.sample().await;
        }
        if let Some(mut reader) = system.local_reader(Arc::clone(&layout), 0) {
            let read = reader.invoke(&Operation::read("k"), Instant::now() + PATIENCE).await;
            assert_eq!(read, (Completion::Ok(130.into()), 0));
        }
        drop(server);
        assert!(sampler.sample().await.is_err(), "a node that is down has no state");
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let ended = runtime.block_on(async { timeout(PATIENCE, checking).await });
    assert!(ended.is_ok(), "the last sample of {name}: {last:?}");
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_reports_its_raft_state_its_members_and_a_hash() {
    check("etcd", 7100, |sample| {
        let is_alone = sample.leader.is_some() && sample.members == sample.leader.clone().map(|id| vec![id]);
        let revision =
            sample.hash_at.as_ref().and_then(|at| at.strip_prefix("revision ")?.parse::<u64>().ok());
        let has_hash = sample.hash.is_some() && revision > Some(130);
        is_alone
            && has_hash
            && sample.vote == sample.leader
            && sample.term >= Some(2)
            && sample.commit > Some(130)
    });
}

#[test]
#[ignore = "second tier: another system"]
fn nats_reports_its_last_message() {
    check("nats", 7110, |sample| sample.applied >= Some(130));
}

#[test]
#[ignore = "second tier: another system"]
fn zookeeper_reports_its_last_change_and_a_hash() {
    check("zookeeper", 7120, |sample| {
        sample.applied > Some(130) && sample.hash_at.as_ref().is_some_and(|at| at.starts_with("zxid 0x"))
    });
}

#[test]
#[ignore = "second tier: another system"]
fn redis_reports_the_epoch_and_the_master_of_its_sentinel() {
    let is_own = |leader: &String| leader.ends_with(":7130");
    check("redis", 7130, |sample| sample.term == Some(0) && sample.leader.as_ref().is_some_and(is_own));
}
