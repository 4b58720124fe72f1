//! Sends datagrams over links to see what they do. The controller sends and receives them, through sockets in the namespaces of the
//! hosts. So it does not matter whether a node runs.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Link;

/// The port for probes: the discard port.
pub(super) const PROBE_PORT: u16 = 9;
/// How long a probe may take on a busy machine.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);
/// Time between two probes of a link.
const RESEND_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for probes that should not arrive, after all others have arrived.
pub(super) const LEAK_TIMEOUT: Duration = Duration::from_millis(10);

/// The usual number of datagrams for a measurement of a link.
pub const DATAGRAMS: u64 = 64;
const DATAGRAM_BYTES: usize = 192;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// What happened to datagrams on some links.
#[derive(Debug, Clone, Default)]
pub struct Measurement {
    /// How many were sent.
    pub sent: u64,
    /// How long those took that arrived, in ascending order.
    pub latencies: Vec<Duration>,
    /// How many arrived again.
    pub duplicated: u64,
    /// How many arrived after one that was sent later.
    pub reordered: u64,
    /// How many had other content than was sent.
    pub corrupted: u64,
    /// Time from the first datagram that was sent to the last that arrived.
    pub duration: Duration,
}

impl Measurement {
    /// The median latency of those that arrived.
    pub fn median(&self) -> Duration {
        self.latencies.get(self.latencies.len() / 2).copied().unwrap_or_default()
    }

    /// How many did not arrive.
    pub fn lost(&self) -> u64 {
        self.sent - self.latencies.len() as u64
    }

    /// Bytes that the usual number of datagrams sends over each link.
    pub(crate) fn bytes_per_link() -> u64 {
        DATAGRAMS * DATAGRAM_BYTES as u64
    }
}

/// One socket for each host.
#[derive(Debug)]
pub(super) struct Probes {
    sockets: Vec<UdpSocket>,
    addresses: Vec<SocketAddr>,
    /// Number of the last round. Each datagram has it, so that late ones do not count.
    round: AtomicU64,
}

impl Probes {
    pub(super) fn new(sockets: Vec<UdpSocket>, addresses: Vec<SocketAddr>) -> io::Result<Probes> {
        sockets.iter().try_for_each(|socket| socket.set_nonblocking(true))?;
        Ok(Probes { sockets, addresses, round: AtomicU64::new(0) })
    }

    /// Probes every link. Returns those on which a probe arrived. Waits longer for those that are `expected`.
    pub(super) async fn probe(&self, expected: &BTreeSet<Link>) -> BTreeSet<Link> {
        let links = Link::all(self.sockets.len()).collect();
        let mut complete_since = None;
        // A network device that has just come up may lose the first probe, so more are sent.
        let receiver = self.exchange(&links, u64::MAX, RESEND_INTERVAL, PROBE_TIMEOUT, |receiver| {
            expected.iter().all(|link| receiver.latest.contains_key(link))
                && complete_since.get_or_insert_with(Instant::now).elapsed() >= LEAK_TIMEOUT
        });
        receiver.await.latest.into_keys().collect()
    }

    /// Sends a number of datagrams over each of these links.
    pub(super) async fn measure(
        &self,
        links: &BTreeSet<Link>,
        datagrams: u64,
        timeout: Duration,
    ) -> Measurement {
        let all = datagrams * links.len() as u64;
        let is_complete = |receiver: &Receiver<'_>| receiver.found.sent == all && receiver.is_complete();
        let mut found = self.exchange(links, datagrams, POLL_INTERVAL, timeout, is_complete).await.found;
        found.latencies.sort_unstable();
        found
    }

    /// Sends a datagram over each link in each interval, up to a number of `datagrams`, and receives until `is_done` or the timeout.
    async fn exchange<'l>(
        &self,
        links: &'l BTreeSet<Link>,
        datagrams: u64,
        interval: Duration,
        timeout: Duration,
        mut is_done: impl FnMut(&Receiver<'l>) -> bool,
    ) -> Receiver<'l> {
        let mut receiver = Receiver {
            round: self.round.fetch_add(1, Ordering::Relaxed),
            links,
            start: Instant::now(),
            found: Measurement::default(),
            arrivals: BTreeMap::new(),
            latest: BTreeMap::new(),
        };
        let mut number = 0;
        while !is_done(&receiver) && receiver.start.elapsed() <= timeout {
            if number < datagrams && receiver.start.elapsed() >= interval * number as u32 {
                for link in links {
                    receiver.found.sent += 1;
                    let datagram = receiver.datagram(link, number);
                    // If the host refuses to send, the datagram counts as lost.
                    let _ = self.sockets[link.from].send_to(&datagram, self.addresses[link.to]);
                }
                number += 1;
            }
            for (to, socket) in self.sockets.iter().enumerate() {
                let mut datagram = [0; DATAGRAM_BYTES];
                while let Ok((DATAGRAM_BYTES, _)) = socket.recv_from(&mut datagram) {
                    receiver.receive(to, &datagram);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        receiver
    }
}

/// Counts what arrives.
struct Receiver<'l> {
    round: u64,
    links: &'l BTreeSet<Link>,
    start: Instant,
    found: Measurement,
    /// How often each datagram arrived, by link and number.
    arrivals: BTreeMap<(Link, u64), u32>,
    /// The highest number that arrived on each link.
    latest: BTreeMap<Link, u64>,
}

impl Receiver<'_> {
    /// A datagram has its round, sender, number and time. They are repeated, to reveal changes.
    fn datagram(&self, link: &Link, number: u64) -> Vec<u8> {
        let words = [self.round, link.from as u64, number, self.start.elapsed().as_nanos() as u64];
        words.map(u64::to_le_bytes).as_flattened().repeat(DATAGRAM_BYTES / 32)
    }

    fn receive(&mut self, to: usize, datagram: &[u8; DATAGRAM_BYTES]) {
        if datagram[32..] != datagram[..DATAGRAM_BYTES - 32] {
            self.found.corrupted += 1;
            return;
        }
        let (words, _) = datagram.as_chunks::<8>();
        let [round, from, number, sent_ns] = [0, 1, 2, 3].map(|place| u64::from_le_bytes(words[place]));
        let link = Link { from: from as usize, to };
        if round != self.round || !self.links.contains(&link) {
            return;
        }
        let arrivals = self.arrivals.entry((link, number)).or_default();
        *arrivals += 1;
        if *arrivals > 1 {
            self.found.duplicated += 1;
            return;
        }
        let latest = self.latest.entry(link).or_default();
        self.found.reordered += u64::from(number < *latest);
        *latest = number.max(*latest);
        self.found.duration = self.start.elapsed();
        self.found.latencies.push(self.found.duration.saturating_sub(Duration::from_nanos(sent_ns)));
    }

    /// Whether everything has arrived, and duplicates would have arrived, too.
    fn is_complete(&self) -> bool {
        let longest = self.found.latencies.iter().max().copied().unwrap_or_default();
        self.found.lost() == 0 && self.start.elapsed() > 2 * longest
    }
}
