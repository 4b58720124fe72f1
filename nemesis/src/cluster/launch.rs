//! How a node is started the next time: with which arguments, on which host, and as an old member or a new one.

use std::ffi::{OsStr, OsString};
use std::os::fd::AsFd;
use std::path::Path;
use std::{fs, io};

use regex::{Captures, Regex};

use super::Cluster;
use crate::counters::{Collector, Processes};
use crate::error::{ClusterError, failed};
use crate::hosts::Hosts;
use crate::logs::REPLACED;
use crate::process::{DATA, NodeSpec, Process, Spawner};

#[derive(Debug)]
pub(super) struct Launch {
    pub(super) spec: NodeSpec,
    /// It must not be started before [`Cluster::allow_start`].
    is_wiped: bool,
    /// Its first process has gone into the background, so the later ones will too.
    pub(super) is_daemon: bool,
    number: usize,
    /// The node on whose host it is started.
    host: usize,
    /// How many nodes had its address before. If there was one, it is started with the arguments for a new member.
    replaced: usize,
}

impl Launch {
    pub(super) fn new(number: usize, spec: NodeSpec) -> Launch {
        Launch { spec, is_wiped: false, is_daemon: false, number, host: number, replaced: 0 }
    }

    /// The number of its disk, if it starts at its own address.
    pub(super) fn disk_at_home(&self) -> Option<u64> {
        (self.host == self.number).then_some(self.replaced as u64)
    }

    /// Starts a process. The names of its logs begin with `prefix`.
    pub(super) fn start(
        &self,
        prefix: &str,
        hosts: &Hosts,
        spawner: &Spawner,
        collector: Option<&dyn Collector>,
    ) -> Result<Process, ClusterError> {
        let Launch { spec, number, host, .. } = self;
        let namespace = hosts.namespace(*host).map(|namespace| namespace.as_fd().try_clone_to_owned());
        let arguments = if self.replaced > 0 { &spec.joining } else { &spec.arguments };
        let [own, other] = [number, host].map(|&host| hosts.addresses(host).client.ip().to_string());
        let arguments = arguments.iter().map(|argument| exchanged(argument, &own, &other)).collect();
        let mut chosen = NodeSpec { arguments, ..spec.clone() };
        let counters = collector.map(|collector| collector.prepare(spec, hosts.namespace(*host)));
        chosen.environment.extend(counters.iter().flat_map(|counters| counters.environment()));
        let start = |namespace| {
            Process::start_on(&chosen, prefix, namespace, hosts.has_names, hosts.shell(*number), spawner)
        };
        let mut process =
            namespace.transpose().and_then(start).map_err(failed(format!("start {}", spec.name)))?;
        process.port = Some(hosts.addresses(*number).client.port());
        process.is_daemon = self.is_daemon;
        process.counters = counters.inspect(|counters| counters.follow(Processes(process.family().clone())));
        Ok(process)
    }
}

impl Cluster {
    /// The nodes whose servers go into the background.
    pub fn daemons(&self) -> Vec<usize> {
        (0..self.len()).filter(|&node| self.nodes[node].launch.is_daemon).collect()
    }

    /// Continues another cluster, whose files this one has: each start is a restart. The numbers of its processes come after `lives`,
    /// `daemons` are from [`Cluster::daemons`], and `point` says how a node has ended at a crash point.
    pub fn continue_from(&mut self, lives: u64, daemons: &[usize], point: Option<(usize, String)>) {
        for (number, node) in self.nodes.iter_mut().enumerate() {
            let launch = &mut node.launch;
            let has_replaced = |count: &usize| launch.spec.folder.join(format!("{REPLACED}{count}")).exists();
            launch.replaced = (1..).take_while(has_replaced).count();
            (launch.is_daemon, node.was_started) = (daemons.contains(&number), true);
        }
        self.starts.continue_after(lives);
        point.into_iter().for_each(|(node, moment)| self.ends.last_points[node] = Some(moment));
    }

    /// How a node is started. A change takes effect at its next start.
    pub fn spec(&mut self, node: usize) -> &mut NodeSpec {
        &mut self.nodes[node].launch.spec
    }

    /// From its next start on, a node runs on the host of `host`, with the address of that host. Its arguments name that address, and the
    /// other nodes do not know of it.
    ///
    /// # Errors
    /// If its arguments do not name its address: then it cannot know the new one either.
    pub(crate) fn move_to(&mut self, node: usize, host: usize) -> Result<(), ClusterError> {
        let address = self.hosts.addresses(node).client.ip().to_string();
        let Launch { spec, host: place, .. } = &mut self.nodes[node].launch;
        let has_address = |argument: &OsString| argument.to_string_lossy().contains(&address);
        if host != node && !spec.arguments.iter().any(has_address) {
            let error = io::Error::other("its arguments do not name its address");
            return Err(failed(format!("move {}", spec.name))(error));
        }
        *place = host;
        Ok(())
    }

    /// Removes all data of a node that is down. Its next start is that of a new member on the same address. The logs and traces of the
    /// old one are moved into a folder with the prefix [`REPLACED`].
    pub fn wipe(&mut self, node: usize) -> Result<(), ClusterError> {
        let Launch { spec, is_wiped, replaced, .. } = &mut self.nodes[node].launch;
        (*is_wiped, *replaced) = (true, *replaced + 1);
        let kept = spec.folder.join(format!("{REPLACED}{replaced}"));
        let removed = empty(&spec.folder.join(DATA)).and_then(|()| move_files(&spec.folder, &kept));
        self.ends.lives[node].moved(&spec.folder, &kept);
        removed.map_err(failed(format!("remove the data of {}", spec.name)))
    }

    /// Whether a node has no data and must not be started yet.
    pub(crate) fn is_wiped(&self, node: usize) -> bool {
        self.nodes[node].launch.is_wiped
    }

    /// Allows a node to start that was wiped.
    pub fn allow_start(&mut self, node: usize) {
        self.nodes[node].launch.is_wiped = false;
    }
}

/// The text with two IPv4 addresses in each other's place.
fn exchanged(text: &OsStr, one: &str, other: &str) -> OsString {
    let Some(text) = text.to_str().filter(|_| one != other) else {
        return text.to_owned();
    };
    let exchange = |found: &Captures<'_>| match &found[0] {
        address if address == one => other.to_owned(),
        address if address == other => one.to_owned(),
        address => address.to_owned(),
    };
    // Whole addresses, because `10.0.0.1` is also the beginning of `10.0.0.12`.
    let addresses = Regex::new(r"[0-9]+(\.[0-9]+){3}").expect("a pattern");
    addresses.replace_all(text, exchange).into_owned().into()
}

/// Moves the files of a folder into another. Folders stay.
fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::rename(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Empties a folder without removing it, because something may be mounted there.
fn empty(folder: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_addresses_are_exchanged() {
        let text = OsStr::new("n1=10.0.0.1:7001,n2=10.0.0.2:7001,n12=10.0.0.12:7001");
        let expected = "n1=10.0.0.2:7001,n2=10.0.0.1:7001,n12=10.0.0.12:7001";
        assert_eq!(exchanged(text, "10.0.0.1", "10.0.0.2"), expected);
        assert_eq!(exchanged(text, "10.0.0.1", "10.0.0.1"), text);
    }
}
