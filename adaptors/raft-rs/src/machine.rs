//! The state machine: the list of commands and the members, as of one entry.

use raft::eraftpb::{ConfState, Snapshot};

#[derive(Default)]
pub struct Machine {
    pub commands: Vec<u64>,
    pub members: ConfState,
    /// The index and the term of the last entry that it has applied.
    pub index: u64,
    pub term: u64,
}

impl Machine {
    pub fn of(snapshot: &Snapshot) -> Machine {
        let metadata = snapshot.get_metadata();
        Machine {
            commands: snapshot.data.chunks(size_of::<u64>()).map(decode).collect(),
            members: metadata.get_conf_state().clone(),
            index: metadata.index,
            term: metadata.term,
        }
    }

    pub fn snapshot(&self) -> Snapshot {
        let data = Vec::from_iter(self.commands.iter().flat_map(|command| command.to_le_bytes()));
        let mut snapshot = Snapshot { data: data.into(), ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.index, self.term);
        metadata.set_conf_state(self.members.clone());
        snapshot
    }

    /// The length of the list just after a command, if it has that command.
    pub fn place(&self, command: u64) -> Option<u64> {
        self.commands.iter().rposition(|&own| own == command).map(|place| place as u64 + 1)
    }
}

pub fn encode(number: u64) -> Vec<u8> {
    number.to_le_bytes().into()
}

pub fn decode(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.try_into().expect("the library returns the bytes that it got"))
}
