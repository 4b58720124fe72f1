//! Host names: `n1` resolves, and each node has its own name. Only our own namespaces see that; the machine's files stay as they are.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{gettid, sethostname};

use super::Hosts;

const HOSTS: &str = "/etc/hosts";

impl Hosts {
    /// Gives the nodes their host names, if they have network namespaces. The names resolve for the calling thread, and for all that it
    /// starts afterwards.
    ///
    /// # Errors
    /// When this machine allows no mount.
    pub fn name_nodes(&mut self) -> io::Result<()> {
        let Ok(namespaces) = self.namespaces() else { return Ok(()) };
        let lines = namespaces
            .addresses
            .iter()
            .zip(1..)
            .map(|(node, number)| format!("{} n{number}\n", node.peer.ip()));
        let text = String::from_iter(lines) + &without_nodes(&String::from_utf8_lossy(&fs::read(HOSTS)?));
        // Here, and not at the start of the first node, it shows whether that is allowed.
        host_named("n1")?;
        unshare(CloneFlags::CLONE_NEWNS)?;
        // Our mount must not reach the machine. Its own, such as those of an automounter, still reach us.
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)?;
        let path =
            std::env::temp_dir().join(format!("rafture-hosts-{}-{}", gettid(), crate::clock::monotonic_ns()));
        let mut file = File::create_new(&path)?;
        let written = file
            .write_all(text.as_bytes())
            .and_then(|()| file.set_permissions(Permissions::from_mode(0o644)));
        let mounted = written
            .and_then(|()| Ok(mount(Some(&path), HOSTS, None::<&str>, MsFlags::MS_BIND, None::<&str>)?));
        // The mount keeps the content.
        fs::remove_file(&path).and(mounted)?;
        self.has_names = true;
        Ok(())
    }
}

/// A new namespace with this host name.
pub(crate) fn host_named(name: &str) -> io::Result<File> {
    let open = || {
        unshare(CloneFlags::CLONE_NEWUTS)?;
        sethostname(name)?;
        File::open("/proc/thread-self/ns/uts")
    };
    std::thread::scope(|scope| scope.spawn(open).join()).expect("system calls do not panic")
}

/// A machine that is set up for Jepsen has an `n1` of its own, and a look-up would return both addresses.
fn without_nodes(hosts: &str) -> String {
    let is_node = |word: &&str| word.strip_prefix('n').is_some_and(|number| number.parse::<u8>().is_ok());
    hosts
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace().filter(|word| !is_node(word))).join(" ") + "\n")
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_machine_keeps_all_names_but_those_of_nodes() {
        assert_eq!(
            super::without_nodes("127.0.0.1\tlocalhost n1\n10.0.0.2 n2 nas"),
            "127.0.0.1 localhost\n10.0.0.2 nas\n"
        );
    }
}
