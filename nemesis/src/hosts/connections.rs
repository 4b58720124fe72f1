//! Lists and resets the established TCP connections of a namespace, over a socket of the protocol `sock_diag`. After a reset, both ends get
//! an error.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use super::netlink::{ACK, DUMP, Message, Socket};
use crate::counters::COLLECTOR_ADDRESS;

const BY_FAMILY: u16 = 20;
const DESTROY: u16 = 21;
const FAMILIES: [u8; 2] = [2, 10];
const TCP: u8 = 6;
const ESTABLISHED: u32 = 1 << 1;
/// Offsets in `inet_diag_msg`: family, state, timer, retransmissions, and then the identity of the socket.
const RETRANSMISSIONS: usize = 3;
const IDENTITY: std::ops::Range<usize> = 4..52;
const PORTS: std::ops::Range<usize> = 4..8;
const REMOTE_PORT: std::ops::Range<usize> = 6..8;
const ADDRESSES: std::ops::Range<usize> = 8..40;
const REMOTE_ADDRESS: std::ops::Range<usize> = 24..28;

/// Resets all connections, or only that with this local and this remote port. Returns how many there were.
pub(super) fn reset(socket: &mut Socket, ports: Option<[u16; 2]>) -> io::Result<usize> {
    let is_chosen = |entry: &[u8]| {
        // An address of IPv4 is the first or the last part of its field, by the family of the socket.
        let mut parts = entry.get(ADDRESSES).unwrap_or_default().chunks(4);
        !parts.any(|part| part == COLLECTOR_ADDRESS.octets())
            && ports.is_none_or(|ports| entry.get(PORTS) == Some(ports.map(u16::to_be_bytes).as_flattened()))
    };
    let mut count = 0;
    for family in FAMILIES {
        for entry in socket.list(request(BY_FAMILY, DUMP, family, &[0; 48]))? {
            let Some(identity) = entry.get(IDENTITY).filter(|_| is_chosen(&entry)) else {
                continue;
            };
            match socket.request(vec![request(DESTROY, ACK, family, identity)]) {
                Ok(()) => count += 1,
                // It was closed meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(count)
}

/// The remote addresses of IPv4 connections that have no pending retransmission.
pub(super) fn live(socket: &mut Socket) -> io::Result<Vec<SocketAddrV4>> {
    let entries = socket.list(request(BY_FAMILY, DUMP, FAMILIES[0], &[0; 48]))?;
    let remote = |entry: &Vec<u8>| {
        let port = u16::from_be_bytes(entry.get(REMOTE_PORT)?.try_into().ok()?);
        let address: [u8; 4] = entry.get(REMOTE_ADDRESS)?.try_into().ok()?;
        (*entry.get(RETRANSMISSIONS)? == 0).then_some(SocketAddrV4::new(Ipv4Addr::from(address), port))
    };
    Ok(entries.iter().filter_map(remote).collect())
}

/// `inet_diag_req_v2`: family, protocol, extensions, padding, states, and the identity of a socket.
fn request(kind: u16, flags: u16, family: u8, identity: &[u8]) -> Message {
    let fixed = [&[family, TCP, 0, 0][..], &ESTABLISHED.to_ne_bytes(), identity].concat();
    Message::new(kind, flags, &fixed)
}
