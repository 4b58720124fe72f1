//! Nodes on other machines. Three network namespaces with an ssh server each are the machines.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_nemesis::process::NodeSpec;

use crate::command::{Ended, Folder, end, rafture, skip, wait_for};
use crate::programs::copy_program;

const MACHINES: usize = 3;
const SERVER: &str = "/usr/sbin/sshd";

/// Creates a key without a password.
fn create_key(path: &Path) -> String {
    let path = path.to_str().expect("a path");

    end(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", path])).with_code(0);
    fs::read_to_string(format!("{path}.pub")).expect("a key")
}

/// The machines, which only this thread and its children can reach, and a configuration of ssh for them.
fn machines(folder: &Path) -> Option<(Cluster, Vec<SocketAddr>)> {
    let hosts = match Hosts::open(NetworkChoice::Netns, MACHINES) {
        _ if !Path::new(SERVER).exists() => {
            skip("there is no sshd");
            return None;
        }
        Err(error) => {
            skip(&error.to_string());
            return None;
        }
        Ok(hosts) => hosts,
    };
    let host_key = create_key(&folder.join("host"));
    fs::write(folder.join("authorized"), create_key(&folder.join("user"))).expect("a file");
    fs::create_dir_all("/run/sshd").expect("the server needs it");
    let shown = folder.display();
    let mut known = String::new();
    let addresses: Vec<SocketAddr> = (0..MACHINES).map(|node| hosts.addresses(node).client).collect();
    let spec = |(number, address): (usize, &SocketAddr)| {
        known += &format!("{} {host_key}", address.ip());
        let config = folder.join(format!("server{number}"));
        let text = format!(
            "ListenAddress {}\nHostKey {shown}/host\nAuthorizedKeysFile {shown}/authorized\nPidFile none\nUsePAM no\nStrictModes no\nUseDNS no\nPermitRootLogin yes\nMaxSessions 50\n",
            address.ip()
        );
        fs::write(&config, text).expect("a file");
        NodeSpec {
            name: format!("machine{number}"),
            program: SERVER.into(),
            arguments: ["-D", "-e", "-f"].map(Into::into).into_iter().chain([config.into()]).collect(),
            folder: folder.join(format!("machine{number}")),
            ..NodeSpec::default()
        }
    };
    let specs = addresses.iter().enumerate().map(spec).collect();
    let mut cluster = Cluster::new(hosts, specs).expect("a cluster");
    (0..MACHINES).for_each(|node| cluster.start(node).expect("a server"));
    fs::write(folder.join("known"), known).expect("a file");
    let config = format!(
        "Host *\nUser root\nIdentityFile {shown}/user\nUserKnownHostsFile {shown}/known\nGlobalKnownHostsFile none\nStrictHostKeyChecking yes\n"
    );
    fs::write(folder.join("config"), config).expect("a file");
    let lines: String = addresses.iter().map(|address| format!("{} # a machine\n", address.ip())).collect();
    fs::write(folder.join("machines"), lines).expect("a file");
    for address in &addresses {
        wait_for("an ssh server", || std::net::TcpStream::connect((address.ip(), 22)).ok());
    }
    Some((cluster, addresses))
}

/// The files of nodes that run on these machines. Here all machines have the same `/tmp`.
fn nodes_left() -> Vec<PathBuf> {
    let runs = fs::read_dir("/tmp").expect("a folder").flatten().map(|entry| entry.path());
    let nodes = runs.flat_map(|run| (1..=MACHINES).map(move |node| run.join(format!("n{node}/pid"))));
    nodes.filter(|file| file.exists()).collect()
}

/// A run on these machines.
fn command_of(folder: &Path, flags: &str) -> Command {
    let mut command = rafture("run --json --interval 2s --seed 5 --hosts");
    command
        .arg(folder.join("machines"))
        .arg("--store")
        .arg(folder.join("runs"))
        .args(flags.split_whitespace());
    command.env("RAFTURE_SSH", format!("ssh -F {}/config", folder.display())).stdin(Stdio::null());
    command
}

fn run(folder: &Path, flags: &str) -> Ended {
    end(command_of(folder, flags).args(["--time-limit", "8s"]))
}

#[test]
fn a_line_that_is_no_machine_is_refused_with_its_number() {
    let folder = Folder::new();
    for (text, number) in
        [("-p 2222 one", 1), ("one\r\n-oProxyCommand=x", 2), ("one\rtwo\rthree four five", 3)]
    {
        folder.write("machines", text);
        let ended = end(command_of(folder.path(), "").env("RAFTURE_SSH", "false"));
        assert!(ended.code == 254 && ended.err.contains(&format!("machines:{number}: `")), "{ended}");
    }
}

/// In a user namespace, OpenSSH would take the user for root, and look for the keys of root.
#[test]
#[ignore = "second tier: another system"]
fn ssh_runs_as_the_user_who_started_the_run() {
    let folder = Folder::new();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o777)).expect("a mode");
    // The folder of the build may be closed to other users.
    let program = folder.join("rafture");
    copy_program(Path::new(env!("CARGO_BIN_EXE_rafture")), &program);
    folder.write("ssh", "echo user $(id -u) >&2; exit 255");
    folder.write("machines", "one 127.0.0.1");
    let own = nix::unistd::Uid::effective();
    let user = if own.is_root() { 1234 } else { own.as_raw() };
    let mut command = Command::new(program);
    command.args(["run", "--hosts", "machines"]).env("RAFTURE_SSH", "sh ssh").env_remove("TMPDIR");
    let ended = end(command.current_dir(folder.path()).uid(user));
    assert!(ended.err.contains(&format!("one: user {user} ")), "{ended}");
}

#[test]
#[ignore = "second tier: another system"]
fn nodes_run_on_other_machines_and_nothing_is_left_there() {
    let folder = Folder::new();
    let Some((mut cluster, _)) = machines(folder.path()) else { return };
    let ended = run(folder.path(), "--faults kill,pause,partition");
    let results = ended.json();
    assert_eq!(ended.code, 0, "{results:#}");
    for fault in ["kill", "pause", "partition"] {
        assert!(results["faults"][fault]["proven"].as_u64() > Some(0), "{results:#}");
    }
    let log = folder.join("runs/latest/nodes/n1/stderr.log");
    assert!(log.exists(), "the logs are here");
    assert_eq!(nodes_left(), Vec::<PathBuf>::new());

    // One machine has the kind `meta`, and two have the kind `data`.
    folder.write("two.toml", include_str!("../programs/two_rafts.toml"));
    for (old, new) in [("count = 3, ", "count = 1, "), ("count = 3 }", "count = 2 }"), ("<= 3", "<= 1")] {
        folder.edit("two.toml", old, new);
    }
    let flags = format!("--system {} --faults kill@leader:data", folder.join("two.toml").display());
    let results = run(folder.path(), &flags).with_code(0).json();
    assert_eq!(results["checkers"]["groups"]["groups"]["each"].as_array().map(Vec::len), Some(2));
    assert!(results["faults"]["kill"]["proven"].as_u64() > Some(0), "{results:#}");

    // The log files there are searched, wherever `logs` says that they are.
    let outside = folder.join("events-n1").display().to_string();
    let server = crate::command::in_repository("tests/night-cases/misspelled-log-hides-fatal/server.py");
    let store = crate::command::in_repository("tests/server");
    for (file, logs, code) in [("server.log", "", 1), (&*outside, &*outside, 1), ("events", "event", 3)] {
        let start = format!(
            "'env', 'PYTHONPATH={}', 'EVENTS={file}', 'python3', '{}'",
            store.display(),
            server.display()
        );
        let logs = if logs.is_empty() { String::new() } else { format!("logs = ['{logs}']\n") };
        let text =
            include_str!("../night-cases/common/store.toml").replace("\"python3\", \"server.py\"", &start);
        let description = folder.write("logs.toml", format!("fatal = ['FATAL']\n{logs}{text}"));
        let flags = format!("--system {} --faults none --time-limit 1s --rate 20", description.display());
        end(&mut command_of(folder.path(), &flags)).with_code(code);
    }

    // Without a partition there is no packet filter, and the healing must not ask for one.

    end(&mut command_of(folder.path(), "--faults none --time-limit 1s --rate 100")).with_code(0);

    // A controller that is killed cannot clean up. The machines do.
    let mut killed = command_of(folder.path(), "--faults none --time-limit 60s").spawn().expect("a run");
    wait_for("the start of the nodes", || (nodes_left().len() == MACHINES).then_some(()));
    killed.kill().and_then(|()| killed.wait()).expect("it runs");
    wait_for("the cleanup", || nodes_left().is_empty().then_some(()));

    let refused = run(folder.path(), "--faults clock").with_code(4);
    assert!(refused.err.contains("`clock` is not possible on other machines"), "{refused}");

    // Another server has the address: its key is not the known one.
    folder.write("known", "");
    let unknown = run(folder.path(), "--faults none").with_code(4);
    assert!(unknown.err.contains("Host key verification failed"), "{unknown}");
    cluster.stop().expect("the servers end");
}
