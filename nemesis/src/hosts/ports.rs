//! Free ports of the loopback address, for nodes that restart.
//!
//! The kernel assigns ports from a certain range to outgoing connections. If the port of a node were in it, a connection could take the port
//! while the node is down. So ports are chosen outside of that range.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

/// Ports below are used by well-known services.
const PORT_MIN: u16 = 10_000;
/// A smaller range has too few free ports.
const PORTS_MIN: usize = 2_000;

/// Binds `count` free ports of the loopback address. After the listeners are dropped, the ports stay free unless a program asks for one by its
/// number.
///
/// # Errors
/// When there are not enough, or no socket can be opened.
pub fn hold(count: usize) -> io::Result<Vec<TcpListener>> {
    let outgoing = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let Some(range) = outside(&outgoing) else {
        // Here, all ports are used for outgoing connections. Take any that is free now.
        return (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).collect();
    };
    // A random start, because other processes may search at the same time.
    let begin = RandomState::new().hash_one(count) as usize % range.len();
    let mut held = Vec::new();
    for port in range.clone().cycle().skip(begin).take(range.len()) {
        if held.len() == count {
            break;
        }
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(listener) => held.push(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
    }
    if held.len() < count {
        return Err(io::Error::new(
            io::ErrorKind::AddrInUse,
            format!("no {count} ports in {range:?} are free"),
        ));
    }
    Ok(held)
}

/// The ports below the range for outgoing connections, or above it.
fn outside(outgoing: &str) -> Option<Range<u16>> {
    let mut bounds = outgoing.split_whitespace().map(str::parse);
    let (Some(Ok(first)), Some(Ok(last))) = (bounds.next(), bounds.next()) else {
        return None;
    };
    let last: u16 = last;
    [PORT_MIN..first, last.saturating_add(1).max(PORT_MIN)..u16::MAX]
        .into_iter()
        .find(|range| range.len() >= PORTS_MIN)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_are_outside_the_range_of_outgoing_connections() {
        assert_eq!(outside("32768\t60999\n"), Some(10_000..32_768));
        assert_eq!(outside("1024 40000"), Some(40_001..65_535));
        assert_eq!(outside("1024 65535"), None);
        assert_eq!(outside(""), None);
    }

    #[test]
    fn ports_are_all_different() {
        let held = hold(40).expect("ports");
        let ports: BTreeSet<u16> =
            held.iter().map(|listener| listener.local_addr().expect("an address").port()).collect();
        assert_eq!(ports.len(), 40);
    }
}
