//! The network between the nodes: equal round trips, a matrix from a file, a well-known network, or measured round trips.
//!
//! A matrix contains round trips in milliseconds, as `ping` shows them. Each direction takes half of one.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::{Duration, Instant};

use rafture_measured::text;
use rafture_nemesis::hosts::{Condition, Link};
use rafture_reports::tune::NetworkFacts;
use rafture_simulated_node::elections::{Delay, Distribution, LinkSpec};

use crate::error::Error;
use crate::timing::milliseconds;

/// A network with published round trips.
struct Known {
    name: &'static str,
    nodes: &'static [&'static str],
    source: &'static str,
    /// The upper half of the matrix, in milliseconds.
    upper_half: &'static [f64],
}

const KNOWN: [Known; 3] = [
    Known {
        name: "us-eu",
        nodes: &["us-east1", "us-west1", "europe-west1"],
        source: "the latencies that `cockroach demo --global` simulates",
        upper_half: &[66.0, 64.0, 146.0],
    },
    Known {
        name: "us-eu-5",
        nodes: &["us-east1", "us-east1", "us-west1", "europe-west1", "europe-west1"],
        source: "the latencies that `cockroach demo --global` simulates, and 1 ms inside a region",
        upper_half: &[1.0, 66.0, 64.0, 64.0, 66.0, 64.0, 64.0, 146.0, 146.0, 1.0],
    },
    Known {
        name: "availsim",
        nodes: &["1", "2", "3", "4", "5"],
        source: "the wide-area cluster of the Raft dissertation: 30 to 40 ms one way, here round trips of 70 ms",
        upper_half: &[70.0; 10],
    },
];

/// Connections to each host, and how long to wait for one.
const PROBES: usize = 20;
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_INTERVAL: Duration = Duration::from_millis(25);

/// The links between all nodes of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Network {
    /// Round trips in milliseconds, row by row.
    pub(super) round_trip_ms: Vec<Vec<f64>>,
    /// Mean random delay of one way.
    pub(super) jitter: Duration,
    /// Share of packets that are lost.
    pub(super) loss: f64,
    /// Where the round trips come from, if not from `--rtt`.
    source: Option<String>,
}

impl Network {
    /// A network in which all round trips are equal.
    pub fn uniform(nodes: usize, round_trip: Duration, jitter: Duration, loss: f64) -> Network {
        let row = |from: usize| {
            (0..nodes).map(|to| if from == to { 0.0 } else { milliseconds(round_trip) }).collect()
        };
        Network { round_trip_ms: (0..nodes).map(row).collect(), jitter, loss, source: None }
    }

    /// A network with the median of these round trips, and with their usual spread as jitter.
    pub(super) fn like(nodes: usize, round_trips: &Distribution, loss: f64) -> Network {
        let [median, slow] =
            [0.5, 0.1].map(|share| Duration::from_nanos(round_trips.exceeded_by(share) as u64));
        Network {
            source: Some("the estimated median of the slowest link".into()),
            ..Network::uniform(nodes, median, (slow - median) / 4, loss)
        }
    }

    /// A well-known network, or a matrix in a file.
    pub(super) fn matrix(text: &str, jitter: Duration, loss: f64) -> Result<Network, Error> {
        let (round_trip_ms, source) = match KNOWN.iter().find(|known| known.name == text) {
            Some(known) => (known.matrix(), format!("{}: {}", known.nodes.join(", "), known.source)),
            None => (read(Path::new(text))?, format!("`{text}`")),
        };
        Ok(Network { round_trip_ms, jitter, loss, source: Some(source) })
    }

    /// Measures round trips from this machine, which is assumed to be near the closest host. The round trip between two other hosts is estimated as
    /// the sum of both, an upper bound. Jitter is measured too unless it is given; loss cannot be measured by connecting.
    pub(super) fn measured(hosts: &[String], jitter: Option<Duration>, loss: f64) -> Result<Network, Error> {
        let times: Vec<Vec<f64>> = hosts.iter().map(|host| probe(host)).collect::<Result<_, _>>()?;
        let median = |times: &Vec<f64>| times[times.len() / 2];
        let least = times.iter().map(median).fold(f64::MAX, f64::min);
        let between = |from: usize, to: usize| match from == to {
            true => 0.0,
            // The closest host counts as this machine.
            false => (median(&times[from]) + median(&times[to]) - least).max(least),
        };
        let nodes = 0..hosts.len();
        let round_trip_ms =
            nodes.clone().map(|from| nodes.clone().map(|to| between(from, to)).collect()).collect();
        let excess =
            |times: &Vec<f64>| times.iter().map(|ms| ms - times[0]).sum::<f64>() / times.len() as f64 / 2.0;
        let jitter_ms = times.iter().map(excess).fold(0.0, f64::max);
        let source =
            format!("measured from this machine to {}, with {PROBES} connections each", hosts.join(", "));
        let jitter = jitter.unwrap_or(Duration::from_secs_f64(jitter_ms / 1e3));
        Ok(Network { round_trip_ms, jitter, loss, source: Some(source) })
    }

    pub(super) fn nodes(&self) -> usize {
        self.round_trip_ms.len()
    }

    pub(super) fn round_trip_ms_max(&self) -> f64 {
        self.round_trip_ms.iter().flatten().copied().fold(0.0, f64::max)
    }

    pub(super) fn one_way_ms_mean(&self) -> f64 {
        let links = self.nodes() * (self.nodes() - 1);
        self.round_trip_ms.iter().flatten().sum::<f64>() / links as f64 / 2.0 + milliseconds(self.jitter)
    }

    /// The network as a record.
    pub fn facts(&self) -> NetworkFacts {
        let jitter_ms = milliseconds(self.jitter);
        let loss = match self.loss {
            0.0 => "no loss".to_owned(),
            loss => format!("{} % lost", rounded(100.0 * loss)),
        };
        let jitter = if jitter_ms == 0.0 {
            "no jitter".into()
        } else {
            format!("{} ms of jitter", rounded(jitter_ms))
        };
        let longest = rounded(self.round_trip_ms_max());
        let round_trips = match &self.source {
            Some(source) => format!("round trips of up to {longest} ms ({source})"),
            None => format!("round trips of {longest} ms"),
        };
        NetworkFacts {
            description: format!("{round_trips}, {jitter}, {loss}"),
            round_trip_ms: self.round_trip_ms.clone(),
            jitter_ms,
            loss: self.loss,
        }
    }

    pub(super) fn links(&self) -> Vec<Vec<LinkSpec>> {
        let tail_ns = self.jitter.as_nanos() as u64;
        let link =
            |ms: &f64| LinkSpec { delay: Delay { base_ns: (ms * 5e5) as u64, tail_ns }, loss: self.loss };
        self.round_trip_ms.iter().map(|row| row.iter().map(link).collect()).collect()
    }

    /// Delays of the links between real hosts. Links without a delay are left out.
    /// A cluster with groups may have more nodes than the network. Its other links are like the first one.
    pub fn conditions(&self, nodes: usize) -> BTreeMap<Link, Condition> {
        let round_trip_ms = |link: &Link| {
            let own = self.round_trip_ms.get(link.from).and_then(|row| row.get(link.to));
            *own.unwrap_or(&self.round_trip_ms[0][1])
        };
        let condition = |link: &Link| Condition {
            delay: Duration::from_secs_f64(round_trip_ms(link) / 2e3),
            jitter: self.jitter,
            loss: self.loss,
            ..Condition::default()
        };
        let links = Link::all(nodes).map(|link| (link, condition(&link)));
        links.filter(|(_, condition)| *condition != Condition::default()).collect()
    }
}

impl Known {
    fn matrix(&self) -> Vec<Vec<f64>> {
        let nodes = self.nodes.len();
        let mut matrix = vec![vec![0.0; nodes]; nodes];
        let pairs = (0..nodes).flat_map(|from| (from + 1..nodes).map(move |to| (from, to)));
        for ((from, to), &ms) in pairs.zip(self.upper_half) {
            (matrix[from][to], matrix[to][from]) = (ms, ms);
        }
        matrix
    }
}

fn read(path: &Path) -> Result<Vec<Vec<f64>>, Error> {
    let name = path.display();
    let (text, _) = text::read(path).map_err(|error| {
        let known = KNOWN.map(|known| known.name).join(", ");
        Error::Argument(format!("cannot read the matrix `{name}`: {error} (hint: a file, or one of {known})"))
    })?;
    crate::matrix::parse(&text)
        .map_err(|(line, complaint)| Error::Argument(format!("{name}:{line}: {complaint}")))
}

/// Connects to a host several times, which takes one round trip each. Returns the times in milliseconds, sorted.
fn probe(host: &str) -> Result<Vec<f64>, Error> {
    let failed = |error: String| {
        Error::Argument(format!(
            "cannot measure the round trip to `{host}`: {error} (hint: HOST:PORT of a running server)"
        ))
    };
    let mut addresses = host.to_socket_addrs().map_err(|error| failed(error.to_string()))?;
    let address: SocketAddr = addresses.next().ok_or_else(|| failed("it has no address".into()))?;
    let mut found = Vec::new();
    for _ in 0..PROBES {
        let began = Instant::now();
        TcpStream::connect_timeout(&address, PROBE_TIMEOUT).map_err(|error| failed(error.to_string()))?;
        found.push(milliseconds(began.elapsed()));
        // Many connections at once could look like an attack.
        std::thread::sleep(PROBE_INTERVAL);
    }
    found.sort_by(f64::total_cmp);
    Ok(found)
}

fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_known_networks_are_square_and_symmetric() {
        for known in KNOWN {
            let matrix = known.matrix();
            assert_eq!(known.upper_half.len(), known.nodes.len() * (known.nodes.len() - 1) / 2);
            for (from, row) in matrix.iter().enumerate() {
                for (to, ms) in row.iter().enumerate() {
                    assert_eq!((*ms, *ms == 0.0), (matrix[to][from], from == to));
                }
            }
        }
    }

    #[test]
    fn a_network_has_a_description_and_links() {
        let network = Network::uniform(3, Duration::from_millis(2), Duration::from_micros(300), 0.01);
        assert_eq!(network.facts().description, "round trips of 2 ms, 0.3 ms of jitter, 1 % lost");
        assert_eq!(
            network.links()[0][1],
            LinkSpec { delay: Delay { base_ns: 1_000_000, tail_ns: 300_000 }, loss: 0.01 }
        );
        assert_eq!(network.conditions(3).len(), 6);
        assert!(Network::uniform(3, Duration::ZERO, Duration::ZERO, 0.0).conditions(3).is_empty());
    }
}
