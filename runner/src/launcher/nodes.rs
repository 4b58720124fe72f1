//! The nodes of a cluster before they run: their settings, addresses, folders and command lines.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::disk::Disks;
use rafture_nemesis::error::ClusterError;
use rafture_nemesis::hosts::Hosts;
use rafture_nemesis::process::NodeSpec;
use rafture_workloads::systems::{Layout, NodeLayout, Settings, System};

/// The settings of nodes as in production: without traces, planted bugs, or anything else that exists only for tests.
pub fn settings(rafture: &Path, timeout: (Duration, Duration), heartbeat: Duration, seed: u64) -> Settings {
    Settings {
        rafture: rafture.to_owned(),
        election_timeout: timeout,
        heartbeat,
        seed,
        has_correct_clocks: true,
        ..Settings::default()
    }
}

/// The [`layout`] with the addresses of these hosts.
pub fn layout_on(hosts: &Hosts, nodes: usize, folder: &Path) -> Layout {
    layout(nodes, folder, |node| {
        let addresses = hosts.addresses(node);
        (addresses.client, addresses.peer, addresses.peers.clone())
    })
}

/// The places of `nodes` nodes, each with its own folder in `folder`. `addresses` returns a node's address for clients, its
/// address for other nodes, and the addresses at which it reaches each node.
pub fn layout(
    nodes: usize,
    folder: &Path,
    addresses: impl Fn(usize) -> (SocketAddr, SocketAddr, Vec<SocketAddr>),
) -> Layout {
    let place = |node: usize| {
        let (client, peer, peers) = addresses(node);
        let name = format!("n{}", node + 1);
        NodeLayout {
            folder: folder.join(&name),
            name,
            client,
            peer,
            peers,
            tokens: std::sync::Arc::default(),
        }
    };
    Layout { nodes: (0..nodes).map(place).collect() }
}

/// How the process of a node is started, as an initial member and as a node that joins later.
pub fn node_spec(system: &dyn System, node: usize, layout: &Layout, settings: &Settings) -> NodeSpec {
    let launch = system.launch(node, layout, settings);
    let joining = system.launch(node, layout, &Settings { joins: true, ..settings.clone() });
    NodeSpec {
        name: layout.nodes[node].name.clone(),
        program: launch.program,
        arguments: launch.arguments.into_iter().map(Into::into).collect(),
        joining: joining.arguments.into_iter().map(Into::into).collect(),
        environment: launch
            .environment
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        folder: layout.nodes[node].folder.clone(),
        runs_in_data: launch.runs_in_data,
        files: launch.files.into_iter().collect(),
        setup: launch.setup,
    }
}

/// A cluster whose nodes are all down. If it `is_mounted`, their data is on the file system that injects disk faults.
pub fn cluster<E>(hosts: Hosts, specs: Vec<NodeSpec>, is_mounted: bool) -> Result<Cluster, E>
where
    E: From<ClusterError> + From<io::Error>,
{
    // Mount before the cluster starts its threads: nodes see only what is mounted by then.
    let folders: Vec<PathBuf> = specs.iter().map(|spec| spec.folder.clone()).collect();
    let disks = is_mounted.then(|| Disks::open(&folders)).transpose()?;
    let mut cluster = Cluster::new(hosts, specs)?;
    cluster.disks = disks;
    Ok(cluster)
}
