//! What nodes send to each other, and the entries and snapshots in it.

use std::cell::Cell;
use std::rc::Rc;

use omnipaxos::ClusterConfig;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::storage::{Entry, Snapshot};

use crate::version::Index;

pub type LibraryMessage = omnipaxos::messages::Message<Command>;

thread_local! {
    /// The library asks the type of the snapshot whether to use it. So this setting cannot be kept in a node.
    pub static USES_SNAPSHOTS: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Clone, Copy)]
pub struct Command(pub u64);

impl Entry for Command {
    type Snapshot = Commands;
}

/// A snapshot: the commands of the entries that it covers.
#[derive(Debug, Clone)]
pub struct Commands(pub Vec<u64>);

impl Snapshot<Command> for Commands {
    fn create(entries: &[Command]) -> Commands {
        Commands(entries.iter().map(|command| command.0).collect())
    }

    fn merge(&mut self, delta: Commands) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        USES_SNAPSHOTS.get()
    }
}

/// A configuration, and the state with which it begins. Each one has a log of its own.
#[derive(Debug)]
pub struct Epoch {
    pub cluster: ClusterConfig,
    /// The number of entries in all earlier logs, with their stop signs.
    pub entries: u64,
    pub commands: Vec<u64>,
}

impl Epoch {
    /// An index of this log, counted from the beginning of the first one.
    #[allow(clippy::unnecessary_cast, reason = "the type differs between versions")]
    pub fn index(&self, index: Index) -> u64 {
        self.entries + index as u64
    }
}

/// The library leaves it to its caller to keep configurations apart, and to bring the state to new members.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "nearly all messages are of the large kind")]
pub enum Message {
    /// A message of the library within this configuration.
    Library(u32, LibraryMessage),
    /// Asks for a later configuration than this one.
    AskEpoch(u32),
    Epoch(Rc<Epoch>),
}

impl Message {
    pub fn label(&self) -> (&'static str, Option<u64>) {
        let (configuration, message) = match self {
            Message::Library(configuration, LibraryMessage::SequencePaxos(paxos)) => {
                (*configuration, &paxos.msg)
            }
            Message::Library(_, LibraryMessage::BLE(election)) => match election.msg {
                HeartbeatMsg::Request(_) => return ("heartbeat", None),
                HeartbeatMsg::Reply(_) => return ("heartbeat-reply", None),
            },
            Message::AskEpoch(_) => return ("ask-epoch", None),
            Message::Epoch(_) => return ("epoch", None),
        };
        let (kind, ballot) = match message {
            #[allow(clippy::unneeded_struct_pattern, reason = "only recent versions have a field")]
            PaxosMsg::PrepareReq { .. } => ("prepare-request", None),
            PaxosMsg::Prepare(inner) => ("prepare", Some(inner.n)),
            PaxosMsg::Promise(inner) => ("promise", Some(inner.n)),
            PaxosMsg::AcceptSync(inner) => ("accept-sync", Some(inner.n)),
            PaxosMsg::AcceptDecide(inner) => ("accept-decide", Some(inner.n)),
            PaxosMsg::Accepted(inner) => ("accepted", Some(inner.n)),
            #[cfg(not(feature = "early"))]
            PaxosMsg::NotAccepted(inner) => ("not-accepted", Some(inner.n)),
            PaxosMsg::Decide(inner) => ("decide", Some(inner.n)),
            PaxosMsg::ProposalForward(_) => ("forward", None),
            PaxosMsg::Compaction(_) => ("compaction", None),
            PaxosMsg::AcceptStopSign(inner) => ("accept-stop-sign", Some(inner.n)),
            PaxosMsg::ForwardStopSign(_) => ("forward-stop-sign", None),
        };
        (kind, ballot.map(|ballot| term(configuration, ballot)))
    }
}

/// Orders ballots as the library does. The last digit is the node, the one before is its priority, and the round comes before that.
pub fn term(configuration: u32, ballot: Ballot) -> u64 {
    let round = u64::from(configuration - 1) * 100_000 + u64::from(ballot.n);
    round * 100 + u64::from(ballot.priority) * 10 + ballot.pid
}
