//! Hosts as network namespaces: a switch, and one namespace for each node, connected by pairs of network devices.
//!
//! ```text
//!   switch                      a bridge
//!      │n1       │n2       │n3       │n4
//!      │         │         │         │
//!   eth0      eth0      eth0      eth0            one namespace each, 10.77.0.1, .2, .3, and .4 for the clients
//! ```
//!
//! The clients have a host of their own, so faults can affect the links to them like all others. One more host, which is in no [`Link`], is for
//! the controller: no fault affects its way to the nodes.
//!
//! The namespaces have no names. File descriptors and the processes inside hold them, and they disappear with the last of these.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::thread;
use std::time::Instant;

use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::socket::SockProtocol;

use super::condition::Condition;
use super::holds::Held;
use super::link::{self, address};
use super::netlink::Socket;
use super::packets::Packets;
use super::probe::{PROBE_PORT, Probes};
use super::{Addresses, CLIENT_PORT, Link, PEER_PORT, connections, filter};

/// Number of the switch in the network. Hosts have 1, 2, …
const SWITCH: u8 = 254;

/// The whole network.
#[derive(Debug)]
pub(super) struct Namespaces {
    pub(super) addresses: Vec<Addresses>,
    /// The namespaces of the nodes, and then that of the clients.
    pub(super) hosts: Vec<OwnedFd>,
    pub(super) controller: OwnedFd,
    pub(super) probes: Probes,
    filter: Socket,
    packets: Packets,
    cut: BTreeSet<Link>,
    conditions: BTreeMap<Link, Condition>,
    /// The links on which a connection may be held.
    held: BTreeSet<Link>,
    /// The links that have a condition or a hold.
    diverted: BTreeSet<Link>,
    /// For each host, a socket that lists and resets its connections.
    connections: Vec<Socket>,
}

impl Namespaces {
    /// Builds the network, and moves this thread to the host of the clients. Threads that it starts afterwards live there, too.
    pub(super) fn open(count: usize) -> io::Result<Namespaces> {
        let namespaces = in_new_namespace(move || Namespaces::build(count))?;
        setns(&namespaces.hosts[Link::clients(count)], CloneFlags::CLONE_NEWNET)?;
        Ok(namespaces)
    }

    /// Builds the network. The namespace of this thread becomes the switch.
    fn build(count: usize) -> io::Result<Namespaces> {
        let mut switch = Socket::open(SockProtocol::NetlinkRoute)?;
        link::add_bridge(&mut switch, SWITCH)?;
        // Linux before 6.1 has no such tables, and a container may forbid them.
        let _ = use_own_socket_tables();
        let numbers: Vec<u8> = (1..=count as u8 + 2).collect();
        let (mut hosts, mut sockets, mut connections) = (Vec::new(), Vec::new(), Vec::new());
        for &number in &numbers {
            let (namespace, of_host, probe) = open_host(&mut switch, number, &numbers)?;
            hosts.push(namespace);
            connections.push(of_host);
            sockets.push(probe);
        }
        let controller = hosts.pop().expect("the last host is that of the controller");
        sockets.truncate(hosts.len());
        connections.truncate(hosts.len());
        link::activate(&mut switch)?;
        let mut filter = Socket::open(SockProtocol::NetlinkNetFilter)?;
        filter::install(&mut filter)?;
        let at = |number: usize, port| SocketAddr::new(IpAddr::V4(address(number as u8 + 1)), port);
        let peers: Vec<SocketAddr> = (0..count).map(|number| at(number, PEER_PORT)).collect();
        let addresses = (0..count).map(|number| Addresses {
            client: at(number, CLIENT_PORT),
            peer: at(number, PEER_PORT),
            peers: peers.clone(),
        });
        Ok(Namespaces {
            addresses: addresses.collect(),
            packets: Packets::open(hosts.len())?,
            probes: Probes::new(sockets, (0..=count).map(|number| at(number, PROBE_PORT)).collect())?,
            hosts,
            controller,
            filter,
            cut: BTreeSet::new(),
            conditions: BTreeMap::new(),
            held: BTreeSet::new(),
            diverted: BTreeSet::new(),
            connections,
        })
    }

    /// Cuts exactly these links.
    pub(super) fn cut(&mut self, links: &BTreeSet<Link>) -> io::Result<()> {
        self.cut.clone_from(links);
        self.condition(self.conditions.clone(), None)
    }

    /// Sets the conditions of links; all others are normal. `seed` is that of new random choices.
    ///
    /// The kernel drops the packets of links that are cut, have a condition or have a hold. `packets` forwards those that are not cut.
    pub(super) fn condition(
        &mut self,
        conditions: BTreeMap<Link, Condition>,
        seed: Option<u64>,
    ) -> io::Result<()> {
        let mut forwarded = conditions.clone();
        for link in &self.held {
            forwarded.entry(*link).or_default();
        }
        let diverted: BTreeSet<Link> = forwarded.keys().copied().collect();
        let dropped = &self.cut | &diverted;
        forwarded.retain(|link, _| !self.cut.contains(link));
        let needs_packets = !diverted.is_empty() || !self.diverted.is_empty();
        let is_growing = diverted.is_superset(&self.diverted);
        (self.conditions, self.diverted) = (conditions, diverted);
        // In between, a packet may be forwarded on both ways, but it must not be lost on both.
        if needs_packets && is_growing {
            self.packets.set(forwarded, &self.held, seed)?;
            return filter::cut(&mut self.filter, &dropped);
        }
        filter::cut(&mut self.filter, &dropped)?;
        if needs_packets { self.packets.set(forwarded, &self.held, seed) } else { Ok(()) }
    }

    pub(super) fn hold(&mut self, id: u64, links: &[BTreeSet<Link>], skips: u64) -> io::Result<()> {
        // The filter comes first. Otherwise a packet that counts as held could also have crossed the bridge.
        self.held.extend(links.iter().flatten());
        self.condition(self.conditions.clone(), None)?;
        self.packets.holds().begin(id, links, skips);
        Ok(())
    }

    pub(super) fn held(&self, id: u64) -> Vec<Held> {
        self.packets.holds().held(id)
    }

    pub(super) fn reset_held_senders(&mut self, id: u64) -> io::Result<()> {
        let flows = self.packets.holds().senders_to_reset(id);
        for flow in flows {
            connections::reset(&mut self.connections[flow.link.from], Some(flow.ports))?;
        }
        Ok(())
    }

    pub(super) fn release(&self, id: u64) {
        self.packets.deliver(|holds| holds.release(id, Instant::now()));
    }

    pub(super) fn end_hold(&mut self, id: u64) -> io::Result<()> {
        self.packets.deliver(|holds| holds.end(id));
        self.held = self.packets.holds().links();
        self.condition(self.conditions.clone(), None)
    }

    /// Resets all connections of a host at both ends. Returns how many there were.
    pub(super) fn reset(&mut self, host: usize) -> io::Result<usize> {
        connections::reset(&mut self.connections[host], None)
    }

    /// Links whose sender has a connection to the receiver's port for other nodes, without pending retransmissions.
    pub(super) fn connected(&mut self) -> io::Result<BTreeSet<Link>> {
        let mut connected = BTreeSet::new();
        for from in 0..self.addresses.len() {
            for remote in connections::live(&mut self.connections[from])? {
                let is_remote = |addresses: &Addresses| addresses.peer == SocketAddr::V4(remote);
                connected.extend(self.addresses.iter().position(is_remote).map(|to| Link { from, to }));
            }
        }
        Ok(connected)
    }
}

/// Creates a host. Returns its namespace, and the sockets for its connections and for probes.
fn open_host(switch: &mut Socket, number: u8, all: &[u8]) -> io::Result<(OwnedFd, Socket, UdpSocket)> {
    let (namespace, mut links, connections, probe) = in_new_namespace(|| {
        let namespace: OwnedFd = File::open("/proc/thread-self/ns/net")?.into();
        let probe = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PROBE_PORT))?;
        // Linux before 6.15 has no such limit, and a container may forbid it.
        let _ = limit_backoff();
        Ok((
            namespace,
            Socket::open(SockProtocol::NetlinkRoute)?,
            Socket::open(SockProtocol::NetlinkSockDiag)?,
            probe,
        ))
    })?;
    link::add_pair(switch, number, namespace.as_fd())?;
    link::configure(&mut links, number, all)?;
    // If the kernel does not have this congestion control, the default is used.
    let _ = link::prefer_cubic(&mut links, number);
    Ok((namespace, connections, probe))
}

/// Limits TCP's retransmission timeout in the namespace of this thread.
///
/// By default, that timeout doubles up to 120 s. A connection can then stay silent for so long after a partition has healed, and a correct node would miss its time limits.
fn limit_backoff() -> io::Result<()> {
    std::fs::write("/proc/sys/net/ipv4/tcp_rto_max_ms", "6400")?;
    // With this count, TCP still gives up after the usual 15 minutes.
    std::fs::write("/proc/sys/net/ipv4/tcp_retries2", "147")
}

/// Gives each namespace that this thread creates a small table for its TCP sockets.
///
/// By default, all namespaces share the table of the machine. To list the sockets of one node, the kernel then needs milliseconds.
fn use_own_socket_tables() -> io::Result<()> {
    std::fs::write("/proc/sys/net/ipv4/tcp_child_ehash_entries", "16384")
}

/// Runs `open` in a new network namespace, on a thread of its own. The calling thread stays where it is, even if this fails.
fn in_new_namespace<T: Send + 'static>(
    open: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let opened = thread::spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        open()
    });
    opened.join().expect("opening sockets does not panic")
}
