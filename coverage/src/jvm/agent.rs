//! The other end of JaCoCo's agent. Each JVM connects when it starts, and sends its counters when it is asked, and when it exits.
//!
//! The stream has the format of JaCoCo's files: blocks that begin with their kind.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Condvar, Mutex};

use nix::sched::{CloneFlags, setns};
use rafture_nemesis::counters::COLLECTOR_ADDRESS;

use crate::locked;

/// Its kind, a magic number, and the version of the format.
const HEADER: [u8; 5] = [0x01, 0xc0, 0xc0, 0x10, 0x07];
const SESSION: u8 = 0x10;
const CLASS: u8 = 0x11;
const DONE: u8 = 0x20;
/// Its kind, and whether to send the counters and to reset them.
const REQUEST: [u8; 3] = [0x40, 1, 0];

/// The bits of each class, by all bytes that come before them in its block.
#[derive(Debug, Clone, Default)]
pub(crate) struct Probes(BTreeMap<Vec<u8>, Vec<u8>>);

impl Probes {
    pub(crate) fn add(&mut self, other: Probes) {
        for (class, bits) in other.0 {
            let known = self.0.entry(class).or_insert_with(|| vec![0; bits.len()]);
            known.iter_mut().zip(bits).for_each(|(known, new)| *known |= new);
        }
    }

    pub(super) fn file(&self) -> Vec<u8> {
        let blocks = self.0.iter().flat_map(|(class, bits)| [&[CLASS], &class[..], bits].concat());
        HEADER.into_iter().chain(blocks).collect()
    }
}

/// Listens in the network namespace of a node, where no partition reaches the connection.
pub(crate) fn listen(namespace: Option<BorrowedFd<'_>>) -> io::Result<TcpListener> {
    let bind = || {
        namespace.map(|namespace| setns(namespace, CloneFlags::CLONE_NEWNET)).transpose()?;
        let listener = TcpListener::bind((COLLECTOR_ADDRESS, 0))?;
        listener.set_nonblocking(true).map(|()| listener)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, bind)?;
        thread.join().map_err(|_| io::Error::other("a thread has panicked"))?
    })
}

/// The connection of one JVM.
#[derive(Debug)]
pub(crate) struct Agent {
    stream: TcpStream,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    probes: Probes,
    requests: u64,
    answers: u64,
    is_closed: bool,
    /// The JVM has not run since its last answer.
    is_current: bool,
}

impl Agent {
    pub(crate) fn start(stream: TcpStream) -> io::Result<Arc<Agent>> {
        stream.set_nodelay(true)?;
        let agent = Arc::new(Agent { stream, state: Mutex::default(), changed: Condvar::new() });
        // A JVM that has exited already has still sent its counters.
        let _ = (&agent.stream).write_all(&HEADER);
        let reader = Arc::clone(&agent);
        std::thread::Builder::new().name("jacoco".into()).spawn(move || {
            // It ends only with an error, which is the end of the stream.
            let _ = reader.receive();
            locked(&reader.state).is_closed = true;
            reader.changed.notify_all();
        })?;
        Ok(agent)
    }

    /// Asks for the counters, and waits until they have come or the JVM has ended.
    pub(crate) fn save(&self) {
        let mut state = locked(&self.state);
        if state.is_closed || (&self.stream).write_all(&REQUEST).is_err() {
            return;
        }
        state.requests += 1;
        let wanted = state.requests;
        if let Ok(mut state) =
            self.changed.wait_while(state, |state| state.answers < wanted && !state.is_closed)
        {
            state.is_current = state.answers >= wanted;
        }
    }

    /// The JVM runs on.
    pub(crate) fn outdate(&self) {
        let mut state = locked(&self.state);
        state.is_current &= state.is_closed;
    }

    /// After the end of the JVM: its counters, and whether they are complete.
    pub(crate) fn finish(&self) -> (Probes, bool) {
        // What has arrived can still be read.
        let _ = self.stream.shutdown(std::net::Shutdown::Read);
        let state = self.changed.wait_while(locked(&self.state), |state| !state.is_closed);
        let mut state = state.unwrap_or_else(std::sync::PoisonError::into_inner);
        // An answer without a request comes from an exit.
        (std::mem::take(&mut state.probes), state.is_current || state.answers > state.requests)
    }

    fn receive(&self) -> io::Result<()> {
        let mut input = BufReader::new(&self.stream);
        let mut next = |count: usize| {
            let mut bytes = Vec::new();
            let is_whole = input.by_ref().take(count as u64).read_to_end(&mut bytes)? == count;
            is_whole.then_some(bytes).ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))
        };
        let length = |bytes: &[u8]| usize::from(u16::from_be_bytes([bytes[0], bytes[1]]));
        loop {
            match next(1)?[0] {
                // A name, and two times.
                SESSION => drop(next(2).and_then(|start| next(length(&start) + 16))?),
                // A checksum, a name, the number of probes in groups of 7 bits, and one bit for each probe.
                CLASS => {
                    let mut class = next(10)?;
                    class.extend(next(length(&class[8..]))?);
                    let mut count = 0;
                    for shift in (0..32).step_by(7) {
                        let byte = next(1)?[0];
                        class.push(byte);
                        count |= usize::from(byte & 0x7f) << shift;
                        if byte < 0x80 {
                            break;
                        }
                    }
                    // The counters are never reset, so a later block has all bits of an earlier one.
                    let bits = next(count.div_ceil(8))?;
                    locked(&self.state).probes.0.insert(class, bits);
                }
                DONE => {
                    locked(&self.state).answers += 1;
                    self.changed.notify_all();
                }
                kind if kind == HEADER[0] && next(4)? == HEADER[1..] => {}
                _ => return Err(io::ErrorKind::InvalidData.into()),
            }
        }
    }
}
