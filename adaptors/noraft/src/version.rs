//! What differs between the interfaces of noraft 0.7, noraft 0.3 and raftbare 0.2.

#[cfg(not(feature = "raftbare"))]
pub use noraft as library;
#[cfg(feature = "raftbare")]
pub use raftbare as library;

use library::{Log, LogEntries, Message, Node, NodeId, Term};
use rafture_adaptor::Failure;

pub use own::{append_suffix, is_disruptive, match_index, strip_prefix};

/// The name of the crate.
pub const CRATE: &str = if cfg!(feature = "raftbare") { "raftbare" } else { "noraft" };

/// Makes a node from what it has saved. Only noraft 0.3 wants to know which of its lives this is.
pub fn restart(id: NodeId, _life: u64, term: Term, vote: Option<NodeId>, log: Log) -> Node {
    #[cfg(all(feature = "early", not(feature = "raftbare")))]
    return Node::restart(id, library::NodeGeneration::new(_life), term, vote, log);
    #[cfg(any(not(feature = "early"), feature = "raftbare"))]
    Node::restart(id, term, vote, log)
}

/// Gives a message to the library.
pub fn handle(node: &mut Node, message: &Message) -> Result<(), Failure> {
    #[cfg(feature = "raftbare")]
    node.handle_message(message.clone());
    #[cfg(all(feature = "early", not(feature = "raftbare")))]
    node.handle_message(message);
    #[cfg(not(feature = "early"))]
    node.handle_message(message)?;
    Ok(())
}

#[cfg(not(feature = "early"))]
mod own {
    use super::{LogEntries, Message, Node, NodeId};

    /// Replaces all entries after the predecessor of `suffix`. Returns whether the library has done that.
    pub fn append_suffix(entries: &mut LogEntries, suffix: &LogEntries) -> bool {
        entries.append_suffix(suffix)
    }

    /// Whether the library advises to drop this message.
    pub fn is_disruptive(node: &Node, message: &Message) -> bool {
        node.could_be_disruptive_request_vote(message)
    }

    /// How far a leader takes this follower to be.
    pub fn match_index(node: &Node, follower: NodeId) -> Option<u64> {
        node.follower_match_index(follower).map(|index| index.get())
    }

    /// Removes the first entries of an append. Returns whether the library can do that.
    pub fn strip_prefix(message: &mut Message, count: usize) -> bool {
        message.strip_append_entries_prefix(count)
    }
}

#[cfg(feature = "early")]
mod own {
    use super::{LogEntries, Message, Node, NodeId};

    /// These versions lack the call.
    pub fn append_suffix(_entries: &mut LogEntries, _suffix: &LogEntries) -> bool {
        false
    }

    /// These versions drop such messages themselves.
    pub fn is_disruptive(_node: &Node, _message: &Message) -> bool {
        false
    }

    /// These versions do not tell.
    pub fn match_index(_node: &Node, _follower: NodeId) -> Option<u64> {
        None
    }

    /// These versions can only cut off the end of an append.
    pub fn strip_prefix(_message: &mut Message, _count: usize) -> bool {
        false
    }
}
