//! Nodes on other machines, which are reached with the user's own OpenSSH.
//!
//! Each machine has one connection for the whole run. Commands and nodes share it, so a command takes some milliseconds. On the other
//! side of the connection, a shell waits for its end and then cleans up: it kills the nodes, and removes the packet filter and the
//! folder. So nothing is left there, even if this process is killed.
//!
//! ```text
//! /tmp/rafture-X7k2aB/     on each machine
//!   n1/data …              the folder of its node
//!   n1/rafture             this program, if the node needs it
//! ```

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::{Addresses, CLIENT_PORT, Link, PEER_PORT};
use crate::node_spec::{DATA, NodeSpec};

/// The command that is used instead of `ssh`, as `GIT_SSH_COMMAND` for git: `ssh -F my-config`.
const COMMAND_VARIABLE: &str = "RAFTURE_SSH";
/// Options for every connection: no questions, and an end if the machine is silent. The rest turns off what the user's own configuration
/// may have for sessions at a terminal.
const OPTIONS: [&str; 9] = [
    "BatchMode=yes",
    "ConnectTimeout=10",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
    "ControlMaster=no",
    "ControlPersist=no",
    "RequestTTY=no",
    "RemoteCommand=none",
    "ClearAllForwardings=yes",
];
/// A function of the shell that sends the signal `$1` to the process group `$2` and to all that descend from its leader.
const SIGNAL: &str = "below() { for c in $(cat /proc/$1/task/*/children); do echo $c; below $c; done; }\n\
    outside() { for c in $(below $1); do [ \"$(sed 's/.*) //' /proc/$c/stat | cut -d' ' -f3)\" = $1 ] || echo $c; done; }\n\
    signal() { kill -s 0 -- -$2 && kill -s $1 -- -$2 $(outside $2); }\n";
/// How long a machine may take to clean up, and a killed node to end.
const END_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a probe may take.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The machines of a cluster, one for each node.
#[derive(Debug)]
pub(super) struct RemoteHosts {
    pub(super) addresses: Vec<Addresses>,
    machines: Vec<Machine>,
    /// The name of the packet filter.
    filter: String,
    /// Whether the filter exists. A run without partitions needs none, and so needs no root there.
    is_filtered: AtomicBool,
}

/// A machine with one node.
#[derive(Debug)]
struct Machine {
    shell: RemoteShell,
    address: IpAddr,
    /// It cleans up when its input ends.
    watch: Child,
    /// What comes before a command that only root may run.
    root: &'static str,
    has_filter: bool,
    /// Holds the socket of the connection.
    _socket: TempDir,
}

/// Runs commands on one machine.
#[derive(Debug, Clone)]
pub struct RemoteShell {
    /// The machine, as ssh knows it.
    name: String,
    socket: PathBuf,
    /// The folder of the node there.
    folder: String,
}

impl RemoteHosts {
    /// Connects to machines. Each line names one as for ssh, and its address if the nodes must use another one: `user@node1 10.0.0.1`.
    pub(super) fn open(lines: &[String]) -> io::Result<RemoteHosts> {
        // A name that no other run has.
        let here = tempfile::Builder::new().prefix("rafture-").tempdir()?;
        let unique = here.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        here.close()?;
        let filter = unique.replace('-', "_");
        // All connect at the same time.
        let begun =
            lines.iter().enumerate().map(|(node, line)| Connecting::begin(line, node, &unique, &filter));
        let begun: Vec<Connecting> = begun.collect::<io::Result<_>>()?;
        let machines: Vec<Machine> = begun.into_iter().map(Connecting::finish).collect::<io::Result<_>>()?;
        let at = |port: u16| {
            machines.iter().map(|machine| SocketAddr::new(machine.address, port)).collect::<Vec<_>>()
        };
        let (clients, peers) = (at(CLIENT_PORT), at(PEER_PORT));
        let addresses = (0..machines.len())
            .map(|node| Addresses { client: clients[node], peer: peers[node], peers: peers.clone() })
            .collect();
        Ok(RemoteHosts { addresses, machines, filter, is_filtered: AtomicBool::new(false) })
    }

    pub(super) fn shell(&self, node: usize) -> &RemoteShell {
        &self.machines[node].shell
    }

    /// Why links cannot be cut; `None` if they can.
    pub(super) fn missing_filter(&self) -> Option<String> {
        let without = self.machines.iter().find(|machine| !machine.has_filter)?;
        let name = &without.shell.name;
        Some(format!(
            "`{name}` needs `nft`, and root or `sudo` without a password (hint: apt-get install nftables)"
        ))
    }

    /// Cuts exactly these links: their receivers drop what comes from the senders.
    pub(super) fn cut(&self, links: &BTreeSet<Link>) -> io::Result<()> {
        self.is_filtered.store(true, Ordering::Relaxed);
        let set = |(to, machine): (usize, &Machine)| {
            let rule = |(from, other): (usize, &Machine)| {
                let family = if other.address.is_ipv4() { "ip" } else { "ip6" };
                let end = if links.contains(&Link { from, to }) { " drop" } else { "" };
                (from != to).then(|| format!("{family} saddr {} counter{end}\n", other.address))
            };
            let rules: String = self.machines.iter().enumerate().filter_map(rule).collect();
            let table = format!("table inet {}", self.filter);
            let chain = "type filter hook input priority -10; policy accept;";
            let script =
                format!("add {table}\ndelete {table}\n{table} {{\nchain input {{\n{chain}\n{rules}}}\n}}\n");
            machine.shell.begin(&format!("{}nft -f - <<'END'\n{script}END", machine.root))
        };
        let begun: Vec<Child> = self.machines.iter().enumerate().map(set).collect::<io::Result<_>>()?;
        for (running, machine) in begun.into_iter().zip(&self.machines) {
            machine.shell.finish(running)?;
        }
        Ok(())
    }

    /// The links over which packets arrive, as the packet filters count them. It returns early when all `expected` links work.
    pub(super) fn probe(&self, expected: &BTreeSet<Link>) -> io::Result<BTreeSet<Link>> {
        if !self.is_filtered.load(Ordering::Relaxed) {
            // No link was ever cut, and nothing counts packets.
            return Ok(expected.clone());
        }
        let deadline = Instant::now() + PROBE_TIMEOUT;
        loop {
            let mut working = BTreeSet::new();
            for (to, machine) in self.machines.iter().enumerate() {
                // Nodes that are paused or down send nothing, so the machines do.
                let ping =
                    |other: &Machine| format!("(ping -c 1 -W 1 {} >/dev/null 2>&1 &)\n", other.address);
                let others = self.machines.iter().filter(|other| other.address != machine.address);
                let pings: String = others.map(ping).collect();
                let listed = machine
                    .shell
                    .run(&format!("{pings}{}nft list table inet {}", machine.root, self.filter))?;
                for (from, other) in self.machines.iter().enumerate() {
                    let rule = format!(" saddr {} counter packets ", other.address);
                    let count = listed.lines().find_map(|line| line.split_once(&rule).map(|(_, rest)| rest));
                    if count.is_some_and(|rest| !rest.starts_with("0 ") && !rest.ends_with("drop")) {
                        working.insert(Link { from, to });
                    }
                }
            }
            if expected.is_subset(&working) || Instant::now() > deadline {
                return Ok(working);
            }
        }
    }
}

impl Drop for RemoteHosts {
    fn drop(&mut self) {
        // All clean up at the same time.
        self.machines.iter_mut().for_each(|machine| drop(machine.watch.stdin.take()));
        let deadline = Instant::now() + END_TIMEOUT;
        for Machine { watch, .. } in &mut self.machines {
            let _ = await_end(watch, deadline);
        }
    }
}

/// A machine to which a connection is being made.
struct Connecting {
    shell: RemoteShell,
    address: IpAddr,
    watch: Child,
    socket: TempDir,
}

impl Connecting {
    fn begin(line: &str, node: usize, unique: &str, filter: &str) -> io::Result<Connecting> {
        let mut words = line.split_whitespace().map(str::to_owned);
        let name = words.next().unwrap_or_default();
        let address = match words.next() {
            Some(address) => address,
            None => address_of(&name)?,
        };
        let resolved = (&*address, CLIENT_PORT).to_socket_addrs().ok().and_then(|mut all| all.next());
        let resolved = resolved.ok_or_else(|| {
            io::Error::other(format!(
                "`{address}` has no address (hint: write it behind the name: `{name} 10.0.0.1`)"
            ))
        })?;
        let socket = tempfile::tempdir()?;
        let folder = format!("/tmp/{unique}");
        let node = format!("{folder}/n{}", node + 1);
        let shell = RemoteShell { name, socket: socket.path().join("s"), folder: node.clone() };
        // The first line says what root may do there.
        let script = format!(
            "{SIGNAL}mkdir -p {node} || exit 1\n\
             r=; [ $(id -u) = 0 ] || r='sudo -n '\n\
             $r nft list tables >/dev/null 2>&1 && echo \"filter $r\" || echo none\n\
             cat >/dev/null\n\
             [ ! -e {node}/pid ] || signal KILL $(cat {node}/pid) 2>/dev/null\n\
             $r nft delete table inet {filter} 2>/dev/null\n\
             rm -rf {node}; rmdir {folder}"
        );
        let mut command = shell.command(&["-o", "ControlMaster=yes"], &script);
        let watch = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let watch = watch.map_err(|error| io::Error::other(format!("cannot start ssh: {error}")))?;
        Ok(Connecting { shell, address: resolved.ip(), watch, socket })
    }

    fn finish(mut self) -> io::Result<Machine> {
        let mut answer = String::new();
        let output = self.watch.stdout.take().expect("a pipe");
        BufReader::new(output).read_line(&mut answer)?;
        if answer.is_empty() {
            let output = self.watch.wait_with_output()?;
            return Err(self.shell.failed(&output));
        }
        let root = if answer.contains("sudo") { "sudo -n " } else { "" };
        let has_filter = answer.starts_with("filter");
        let Connecting { shell, address, watch, socket } = self;
        Ok(Machine { shell, address, watch, root, has_filter, _socket: socket })
    }
}

/// The address that the user's configuration has for a machine.
fn address_of(name: &str) -> io::Result<String> {
    let output = ssh().args(["-G", "--", name]).output();
    let output = output.map_err(|error| io::Error::other(format!("cannot start ssh: {error}")))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let address = text.lines().find_map(|line| line.strip_prefix("hostname "));
    Ok(address.unwrap_or(name).to_owned())
}

fn ssh() -> Command {
    let given = std::env::var(COMMAND_VARIABLE).unwrap_or_default();
    let mut words = given.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or("ssh"));
    command.args(words);
    command
}

impl RemoteShell {
    fn command(&self, options: &[&str], script: &str) -> Command {
        let mut command = ssh();
        // The first value of an option counts.
        command.args(options).args(OPTIONS.iter().flat_map(|option| ["-o", option]));
        command.arg("-o").arg(format!("ControlPath={}", self.socket.display()));
        // The login shell there may be of another kind.
        command.args(["--", &self.name, &format!("exec sh -c {}", quoted(OsStr::new(script)))]);
        command
    }

    fn begin(&self, script: &str) -> io::Result<Child> {
        let mut command = self.command(&[], script);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    }

    fn finish(&self, running: Child) -> io::Result<String> {
        let output = running.wait_with_output()?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(self.failed(&output)),
        }
    }

    /// Runs a script, and returns what it prints.
    fn run(&self, script: &str) -> io::Result<String> {
        self.finish(self.begin(script)?)
    }

    fn failed(&self, output: &Output) -> io::Error {
        let text = String::from_utf8_lossy(&output.stderr);
        // Behind the line with the error, `nft` shows the place.
        let error = text.lines().find(|line| line.contains("Error: "));
        let last = text.lines().rfind(|line| !line.trim().is_empty());
        let reason = error.or(last).unwrap_or("no reason was given");
        let hint = match output.status.code() {
            Some(255) => format!(" (hint: `ssh {}` must work without a question)", self.name),
            _ => String::new(),
        };
        io::Error::other(format!("{}: {}{hint}", self.name, reason.trim()))
    }

    /// The folder of the node there.
    pub fn folder(&self) -> &str {
        &self.folder
    }

    /// A local process that runs a node there, and passes on its output. It ends when the node ends, with the same exit code.
    /// `more` is a further environment variable.
    pub(crate) fn launch(&self, spec: &NodeSpec, more: (OsString, OsString)) -> Command {
        let folder = if spec.runs_in_data { format!("{}/{DATA}", self.folder) } else { self.folder.clone() };
        let pid = format!("{}/pid", self.folder);
        let file = |(name, text): &(String, String)| {
            let [name, text] = [name, text].map(|text| quoted(OsStr::new(text)));
            format!("[ -e {name} ] || printf %s {text} >{name}\n")
        };
        let files: String = spec.files.iter().map(file).collect();
        let variable = |(name, value): &(OsString, OsString)| {
            let [name, value] = [name, value].map(|text| quoted(text));
            format!("{name}={value} ")
        };
        let environment: String = [more].iter().chain(&spec.environment).map(variable).collect();
        let words =
            std::iter::once(spec.program.as_os_str()).chain(spec.arguments.iter().map(OsString::as_os_str));
        let words: Vec<String> = words.map(quoted).collect();
        // The node leads a process group, so that its children get the same signals.
        let script = format!(
            "mkdir -p {folder} && cd {folder} || exit 1\n{files}\
             env {environment}setsid {} </dev/null &\n\
             echo $! >{pid}; wait $!",
            words.join(" ")
        );
        self.command(&[], &script)
    }

    /// Sends a signal to the node and its children. It does nothing if they have ended.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let name = signal.as_str().trim_start_matches("SIG");
        self.run(&format!("{SIGNAL}signal {name} $(cat {}/pid) 2>/dev/null; true", self.folder)).map(drop)
    }

    /// Waits until the node has stopped after SIGSTOP, or continued after SIGCONT.
    pub(crate) fn await_stopped(&self, is_stopped: bool) -> io::Result<()> {
        let relation = if is_stopped { "=" } else { "!=" };
        let script = format!(
            "p=$(cat {}/pid)\n\
             for i in $(seq 100); do\n\
             s=$(sed -n 's/^State:.\\(.\\).*/\\1/p' /proc/$p/status) || break\n\
             [ \"$s\" {relation} T ] && exit 0\n\
             sleep 0.01\n\
             done\n\
             echo \"the process $p does not react to a signal: its state is $s\" >&2; exit 1",
            self.folder
        );
        self.run(&script).map(drop)
    }

    /// Copies a program there, and returns its path.
    pub fn upload(&self, program: &Path) -> io::Result<PathBuf> {
        let path = Path::new(&self.folder).join("rafture");
        let script = format!("cat >{0} && chmod +x {0}", path.display());
        let mut command = self.command(&[], &script);
        command.stdin(File::open(program)?).stdout(Stdio::piped()).stderr(Stdio::piped());
        self.finish(command.spawn()?).map(|_| path)
    }

    /// Copies the files of the node here, without its data.
    pub fn fetch(&self, to: &Path) -> io::Result<()> {
        self.unpack(
            &format!("tar -C {} --exclude=./data --exclude=./pid --exclude=./rafture -cf - .", self.folder),
            to,
        )
    }

    /// Copies the files here that may be logs by their names, and those that match one of these patterns. A pattern is absolute, or begins
    /// in the data folder. The copy of `/var/log/a` is `var/log/a`, and that of `../../a` is `a`.
    pub(crate) fn fetch_logs(&self, named: &[String], to: &Path) -> io::Result<()> {
        let for_shell = |pattern: &String| {
            let path =
                pattern.strip_prefix("../").map_or_else(|| Path::new(DATA).join(pattern), PathBuf::from);
            let letter = |letter: char| match letter {
                '*' | '?' => letter.to_string(),
                _ => quoted(OsStr::new(&letter.to_string())),
            };
            String::from_iter(path.to_string_lossy().chars().map(letter)) + " "
        };
        // The exit code of tar is 1 if a file has grown meanwhile.
        let script = format!(
            "cd {} || exit 2\n\
             {{ find . -type f ! -name '[0-9]*' \\( -name '*.log*' -o -name '*.out*' -o -name '*.err*' -o -name LOG \
             -o -path '*/log/*' -o -path '*/logs/*' \\)\n\
             for f in {}; do [ ! -f \"$f\" ] || echo \"$f\"; done; }} | tar -chf - -T - || [ $? = 1 ]",
            self.folder,
            String::from_iter(named.iter().map(for_shell))
        );
        self.unpack(&script, to)
    }

    /// Runs a script that prints an archive of tar, and unpacks that here.
    fn unpack(&self, script: &str, to: &Path) -> io::Result<()> {
        std::fs::create_dir_all(to)?;
        let mut packing = self.begin(script)?;
        let archive = packing.stdout.take().expect("a pipe");
        let mut unpacking = Command::new("tar");
        unpacking
            .arg("-C")
            .arg(to)
            .args(["--no-same-owner", "-xf", "-"])
            .stdin(archive)
            .stderr(Stdio::piped());
        let unpacking = unpacking.spawn()?;
        self.finish(packing)?;
        self.finish(unpacking).map(drop)
    }
}

/// Waits for the end of a local process that runs a node elsewhere.
pub(crate) fn reap(process: &mut Child) -> io::Result<()> {
    await_end(process, Instant::now() + END_TIMEOUT)
}

/// Waits for the end of an `ssh`. After the deadline it is killed: its connection is dead, or the other side would have ended.
fn await_end(process: &mut Child, deadline: Instant) -> io::Result<()> {
    while process.try_wait()?.is_none() {
        if Instant::now() > deadline {
            process.kill()?;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// A word for a shell. A NUL byte stays, so that the start of the process fails with a message.
fn quoted(word: &OsStr) -> String {
    let word = word.to_string_lossy();
    shlex::Quoter::new().allow_nul(true).quote(&word).expect("only NUL is an error").into_owned()
}
