//! The hosts of the nodes, and the network between them.
//!
//! There are three kinds of hosts. With `namespaces`, each node has a network namespace. `proxies` needs no privileges: all nodes use the loopback
//! device, and a proxy forwards each link. `remote` are other machines. This file is the common interface.
//!
//! | module | what it has |
//! |---|---|
//! | `netlink` | messages to the kernel, used by the next three |
//! | `link` | network devices, addresses and routes |
//! | `filter` | cuts links with nftables |
//! | `connections` | lists and resets TCP connections |
//! | `packets` | delays, drops and changes packets of links under a `condition` |
//! | `holds` | chooses the packets of one connection that are held back |
//! | `probe` | sends datagrams over links to see what they do |
//! | `rootless` | network namespaces for an ordinary user |
//! | [`ports`] | free ports of the loopback address |

mod condition;
mod connections;
mod filter;
mod holds;
mod link;
pub(crate) mod names;
mod namespaces;
mod netlink;
mod packets;
pub mod ports;
mod probe;
mod proxies;
pub(crate) mod remote;
mod rootless;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::str::FromStr;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};

pub use crate::topology::Link;
pub use condition::Condition;
pub use probe::{DATAGRAMS, Measurement};
pub use remote::RemoteShell;
pub use rootless::{Privilege, privilege, seek_privilege};

use crate::error::{ClusterError, failed};
pub(crate) use holds::Held;
use namespaces::Namespaces;
use proxies::Proxies;
use remote::RemoteHosts;

/// The port of a node for clients, on its own address.
const CLIENT_PORT: u16 = 7000;
/// The port of a node for other nodes.
const PEER_PORT: u16 = 7001;

/// The largest cluster. More nodes would not fit into the addresses, and into one message about all links.
pub const NODES_MAX: usize = 50;

/// The kind of hosts that the user requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkChoice {
    /// Network namespaces if possible, otherwise proxies.
    Auto,
    /// Network namespaces.
    Netns,
    /// Proxies on the loopback address.
    Proxy,
}

/// The addresses of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addresses {
    /// It listens here for clients.
    pub client: SocketAddr,
    /// It listens here for other nodes.
    pub peer: SocketAddr,
    /// The address at which it reaches each node. Its own entry is where it listens.
    pub peers: Vec<SocketAddr>,
}

/// The reason for proxies if the user requested them.
const REQUESTED: &str = "requested";

/// The hosts of one cluster. Dropping them removes them.
///
/// An error says that the kernel refused something, or that it is not possible with proxies, which do not see packets.
#[derive(Debug)]
pub struct Hosts {
    kind: Kind,
    reason: String,
    /// See [`Hosts::name_nodes`].
    pub(crate) has_names: bool,
}

/// A host for the controller, from which no fault affects the way to the nodes.
#[derive(Debug)]
pub struct ControlHost(Option<OwnedFd>);

impl ControlHost {
    /// Moves the calling thread there. With proxies, no fault affects the way to the client address of a node, and the thread stays.
    pub fn enter(&self) -> io::Result<()> {
        match &self.0 {
            Some(namespace) => Ok(setns(namespace, CloneFlags::CLONE_NEWNET)?),
            None => Ok(()),
        }
    }
}

#[derive(Debug)]
enum Kind {
    Namespaces(Namespaces),
    Proxies(Proxies),
    Remote(RemoteHosts),
}

impl Hosts {
    /// Creates hosts for `count` nodes. With namespaces, this moves the calling thread to the host of the clients. Only this thread, and
    /// threads that it starts afterwards, can reach the nodes.
    ///
    /// # Errors
    /// When the requested kind is not possible here.
    pub fn open(choice: NetworkChoice, count: usize) -> Result<Hosts, ClusterError> {
        let proxies = |reason: String| {
            let proxies = Proxies::open(count).map_err(failed("open proxies"))?;
            Ok(Hosts { has_names: false, kind: Kind::Proxies(proxies), reason })
        };
        if count > NODES_MAX {
            let error = io::Error::other(format!("at most {NODES_MAX} are possible, not {count}"));
            return Err(failed("create hosts")(error));
        }
        if choice == NetworkChoice::Proxy {
            return proxies(format!("proxy: {REQUESTED}"));
        }
        let privilege = privilege();
        let explained = |error| match rootless::refusal() {
            Some(refusal) => format!("this user gets no user namespace: {refusal}"),
            None => format!("{error}"),
        };
        match Namespaces::open(count).map_err(explained) {
            Ok(namespaces) => Ok(Hosts {
                has_names: false,
                kind: Kind::Namespaces(namespaces),
                reason: format!("netns: {privilege}"),
            }),
            Err(error) if choice == NetworkChoice::Auto => {
                proxies(format!("proxy: no network namespaces here ({error})"))
            }
            Err(error) => Err(failed("create network namespaces")(io::Error::other(format!(
                "{error} (hint: run as root, allow user namespaces, or use `--network proxy`)"
            )))),
        }
    }

    /// Connects to other machines, one for each node. Each line has the name that ssh knows, and then an address if nodes must use
    /// another one.
    ///
    /// # Errors
    /// When a machine cannot be reached, or asks for a password.
    pub fn remote(lines: &[String]) -> Result<Hosts, ClusterError> {
        let remote = RemoteHosts::open(lines).map_err(failed("connect to the hosts"))?;
        Ok(Hosts { has_names: false, kind: Kind::Remote(remote), reason: "ssh".into() })
    }

    /// Runs commands on the machine of a node; `None` if it is this machine.
    pub fn shell(&self, node: usize) -> Option<&RemoteShell> {
        match &self.kind {
            Kind::Remote(remote) => Some(remote.shell(node)),
            Kind::Namespaces(_) | Kind::Proxies(_) => None,
        }
    }

    /// Whether the nodes run on other machines.
    pub fn is_remote(&self) -> bool {
        matches!(self.kind, Kind::Remote(_))
    }

    /// Why links between nodes cannot be cut, with a hint; `None` if they can.
    pub(crate) fn missing_filter(&self) -> Option<String> {
        match &self.kind {
            Kind::Remote(remote) => remote.missing_filter(),
            Kind::Namespaces(_) | Kind::Proxies(_) => None,
        }
    }

    /// Whether they have network namespaces.
    pub fn has_namespaces(&self) -> bool {
        matches!(self.kind, Kind::Namespaces(_))
    }

    /// Why there are proxies in place of network namespaces, with a hint; `None` if there are none.
    pub fn missing_namespaces(&self) -> Option<String> {
        let reason = self.reason.strip_prefix("proxy: ")?;
        Some(match reason {
            REQUESTED => "it needs network namespaces (hint: leave out `--network proxy`)".into(),
            _ => {
                format!("it needs network namespaces: {reason} (hint: run as root, or see `rafture doctor`)")
            }
        })
    }

    /// The kind of the hosts, and why it was chosen: `netns: root`.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// The addresses of a node.
    pub fn addresses(&self, node: usize) -> &Addresses {
        match &self.kind {
            Kind::Namespaces(namespaces) => &namespaces.addresses[node],
            Kind::Proxies(proxies) => &proxies.addresses[node],
            Kind::Remote(remote) => &remote.addresses[node],
        }
    }

    /// The network namespace for the process of a node; `None` with proxies.
    pub fn namespace(&self, node: usize) -> Option<BorrowedFd<'_>> {
        self.namespaces().ok().map(|namespaces| namespaces.hosts[node].as_fd())
    }

    /// A host from which the controller can always reach the client addresses of the nodes.
    pub fn control_host(&self) -> io::Result<ControlHost> {
        let namespaces = self.namespaces().ok();
        Ok(ControlHost(namespaces.map(|namespaces| namespaces.controller.try_clone()).transpose()?))
    }

    fn namespaces(&self) -> io::Result<&Namespaces> {
        match &self.kind {
            Kind::Namespaces(namespaces) => Ok(namespaces),
            Kind::Proxies(_) | Kind::Remote(_) => Err(needs_namespaces()),
        }
    }

    fn namespaces_mut(&mut self) -> io::Result<&mut Namespaces> {
        match &mut self.kind {
            Kind::Namespaces(namespaces) => Ok(namespaces),
            Kind::Proxies(_) | Kind::Remote(_) => Err(needs_namespaces()),
        }
    }

    /// Cuts exactly these links in one step, and connects all others. Returns how long it took.
    pub fn cut(&mut self, links: &BTreeSet<Link>) -> Result<Duration, ClusterError> {
        let start = Instant::now();
        match &mut self.kind {
            Kind::Namespaces(namespaces) => namespaces.cut(links).map_err(failed("cut links"))?,
            Kind::Proxies(proxies) => proxies.cut(links),
            Kind::Remote(remote) => remote.cut(links).map_err(failed("cut links"))?,
        }
        Ok(start.elapsed())
    }

    /// Sets the conditions of links; all others work normally. `seed` decides what happens to each packet.
    pub fn condition(&mut self, links: BTreeMap<Link, Condition>, seed: u64) -> Result<(), ClusterError> {
        if links.is_empty() && !self.has_namespaces() {
            return Ok(());
        }
        let set = self.namespaces_mut().and_then(|namespaces| namespaces.condition(links, Some(seed)));
        set.map_err(failed("change the condition of links"))
    }

    /// Resets all TCP connections of these nodes at both ends. Returns how many there were.
    pub fn reset(&mut self, nodes: &[usize]) -> Result<usize, ClusterError> {
        let reset = |namespaces: &mut Namespaces| {
            nodes.iter().map(|&node| namespaces.reset(node)).sum::<io::Result<_>>()
        };
        self.namespaces_mut().and_then(reset).map_err(failed("reset connections"))
    }

    /// Holds one TCP connection in each of these sets of links, for the fault `id`. It is the one that carries data after `skips` segments.
    pub(crate) fn hold(&mut self, id: u64, links: &[BTreeSet<Link>], skips: u64) -> Result<(), ClusterError> {
        let held = self.namespaces_mut().and_then(|namespaces| namespaces.hold(id, links, skips));
        held.map_err(failed("hold a connection"))
    }

    /// The connections that a fault has caught so far.
    pub(crate) fn held(&self, id: u64) -> Vec<Held> {
        self.namespaces().map(|namespaces| namespaces.held(id)).unwrap_or_default()
    }

    /// Resets these connections at the end of the sender, each once. The receiver does not learn of it yet.
    pub(crate) fn reset_held_senders(&mut self, id: u64) -> Result<(), ClusterError> {
        let reset = self.namespaces_mut().and_then(|namespaces| namespaces.reset_held_senders(id));
        reset.map_err(failed("reset a held connection"))
    }

    /// Delivers the data that a fault has held.
    pub(crate) fn release(&self, id: u64) {
        if let Ok(namespaces) = self.namespaces() {
            namespaces.release(id);
        }
    }

    /// Ends a hold after its release.
    pub(crate) fn end_hold(&mut self, id: u64) -> Result<(), ClusterError> {
        let ended = self.namespaces_mut().and_then(|namespaces| namespaces.end_hold(id));
        ended.map_err(failed("release a connection"))
    }

    /// Links whose sender has a connection to the receiver's port for other nodes, without pending retransmissions. So it can be seen when
    /// the connections have recovered from a network fault. `None` with proxies, where connections cannot be assigned to nodes.
    pub fn connected(&mut self) -> Result<Option<BTreeSet<Link>>, ClusterError> {
        let namespaces = self.namespaces_mut().ok();
        let connected = namespaces.map(Namespaces::connected).transpose();
        connected.map_err(failed("list connections"))
    }

    /// Sends a number of datagrams over each of these links, usually [`DATAGRAMS`], and waits for them up to `timeout`.
    pub async fn measure(
        &self,
        links: &BTreeSet<Link>,
        datagrams: u64,
        timeout: Duration,
    ) -> Result<Measurement, ClusterError> {
        let namespaces = self.namespaces().map_err(failed("measure the network"))?;
        Ok(namespaces.probes.measure(links, datagrams, timeout).await)
    }

    /// The links that work, found by a probe over each. It waits longer for those that are `expected` to work.
    pub async fn probe(&self, expected: &BTreeSet<Link>) -> Result<BTreeSet<Link>, ClusterError> {
        match &self.kind {
            Kind::Namespaces(namespaces) => Ok(namespaces.probes.probe(expected).await),
            Kind::Proxies(proxies) => proxies.probe(expected).await.map_err(failed("probe the network")),
            Kind::Remote(remote) => remote.probe(expected).map_err(failed("probe the network")),
        }
    }
}

fn needs_namespaces() -> io::Error {
    let message = "this needs network namespaces (hint: `--network netns`)";
    io::Error::new(io::ErrorKind::Unsupported, message)
}

impl fmt::Display for NetworkChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            NetworkChoice::Auto => "auto",
            NetworkChoice::Netns => "netns",
            NetworkChoice::Proxy => "proxy",
        })
    }
}

impl FromStr for NetworkChoice {
    type Err = String;
    fn from_str(text: &str) -> Result<NetworkChoice, String> {
        let all = [NetworkChoice::Auto, NetworkChoice::Netns, NetworkChoice::Proxy];
        let found = all.into_iter().find(|choice| choice.to_string() == text);
        found.ok_or_else(|| format!("unknown network `{text}` (hint: one of auto, netns, proxy)"))
    }
}
