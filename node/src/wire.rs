//! The encoding of messages between nodes.
//!
//! ```text
//! hello = "RFT2" | cluster: u64 | from: u32 | to: u32     starts every connection
//! frame = length: u32 | crc32c(body): u32 | body          numbers are little-endian
//! body  = kind: u8 | term: u64 | fields of the kind
//! ```
//!
//! A connection carries messages in one direction: from the node that opened it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use thiserror::Error;

use crate::codec::{Codec, encode_fields};
use crate::raft::{AppendResult, Body, Entry, EntryId, Index, Message, NodeId, Payload, Term};

/// Length of a hello in bytes.
pub(crate) const HELLO_BYTES: usize = 20;
/// Longest accepted body in bytes.
const BODY_BYTES_MAX: usize = 64 << 20;
const MAGIC: &[u8; 4] = b"RFT2";

/// The first bytes of a connection between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    /// The id of the cluster.
    pub cluster: u64,
    /// The node that opened the connection.
    pub from: NodeId,
    /// The node that should receive it.
    pub to: NodeId,
}

/// Why received bytes are not a message.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum WireError {
    /// The connection does not start with a hello.
    #[error("it does not start with the hello of a node")]
    Magic,
    /// The length of a frame is too large.
    #[error("a frame of {0} bytes is too long")]
    TooLong(usize),
    /// The checksum of a frame is wrong.
    #[error("a frame has a wrong checksum")]
    Checksum,
    /// The checksum is right, but the content is invalid.
    #[error("a frame does not contain a message")]
    Content,
}

/// A received message.
#[derive(Debug, PartialEq, Eq)]
pub struct Frame {
    /// The message.
    pub message: Message,
    /// Whether the receiver may delay the sync, because no commit waits for it.
    pub can_wait: bool,
}

/// Defines the number and the encoded fields of each kind of message.
macro_rules! bodies {
    ($($kind:literal $name:ident { $($field:ident),* })*) => {
        fn put_body(term: Term, body: &Body, buffer: &mut BytesMut) {
            match body {
                $(Body::$name { $($field),* } => {
                    buffer.put_u8($kind);
                    term.write_to(buffer);
                    $($field.write_to(buffer);)*
                })*
            }
        }

        fn take_fields(kind: u8, bytes: &mut Bytes) -> Option<Body> {
            match kind {
                $($kind => Some(Body::$name { $($field: Codec::read_from(bytes)?),* }),)*
                _ => None,
            }
        }
    };
}

bodies! {
    1 PreVote { next, last }
    2 PreVoteReply { next, granted }
    3 RequestVote { last, transfer }
    4 RequestVoteReply { granted }
    5 AppendEntries { previous, commit, round, entries }
    6 AppendEntriesReply { round, result }
    7 InstallSnapshot { snapshot, offset, round, data }
    8 InstallSnapshotReply { last, received, installed, round }
    9 TimeoutNow {}
    10 ReadIndex { read_id }
    11 ReadIndexReply { read_id, index }
}

/// `AppendEntries` is the only message whose sync can wait. A bit of its kind says so.
const APPEND_ENTRIES: u8 = 5;
const CAN_WAIT: u8 = 0x80;

encode_fields! {
    Hello { cluster, from, to }
}

impl Hello {
    pub(crate) fn encode(self) -> Bytes {
        let mut buffer = BytesMut::from(&MAGIC[..]);
        self.write_to(&mut buffer);
        buffer.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Hello, WireError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(WireError::Magic)?;
        Hello::read_from(&mut Bytes::copy_from_slice(rest)).ok_or(WireError::Content)
    }
}

/// Appends `message` as a frame. `can_wait`: the receiver may delay the sync, because no commit waits for it.
pub fn encode(message: &Message, can_wait: bool, buffer: &mut BytesMut) {
    let start = buffer.len();
    buffer.put_u64_le(0);
    put_body(message.term, &message.body, buffer);
    if can_wait && matches!(message.body, Body::AppendEntries { .. }) {
        buffer[start + 8] |= CAN_WAIT;
    }
    let body = &buffer[start + 8..];
    let (length, sum) = (body.len() as u32, crc32c::crc32c(body));
    buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
    buffer[start + 4..start + 8].copy_from_slice(&sum.to_le_bytes());
}

/// Removes the first complete frame from `buffer` and decodes it; `None` if it is incomplete.
///
/// # Errors
/// When the bytes are not a message. Then the connection must be closed.
pub fn decode(buffer: &mut BytesMut, hello: Hello) -> Result<Option<Frame>, WireError> {
    let mut head = &buffer[..];
    let (Ok(length), Ok(sum)) = (head.try_get_u32_le(), head.try_get_u32_le()) else {
        return Ok(None);
    };
    let length = length as usize;
    if length > BODY_BYTES_MAX {
        return Err(WireError::TooLong(length));
    }
    if head.len() < length {
        return Ok(None);
    }
    let mut body = buffer.split_to(8 + length).freeze();
    body.advance(8);
    if crc32c::crc32c(&body) != sum {
        return Err(WireError::Checksum);
    }
    take_frame(&mut body, hello).filter(|_| body.is_empty()).ok_or(WireError::Content).map(Some)
}

/// Whether an incomplete frame already has a whole message. Then its length is damaged, which the checksum does not cover.
pub(crate) fn has_wrong_length(incomplete: &[u8], hello: Hello) -> bool {
    incomplete.get(8..).is_some_and(|body| take_frame(&mut Bytes::copy_from_slice(body), hello).is_some())
}

fn take_frame(bytes: &mut Bytes, hello: Hello) -> Option<Frame> {
    let kind = u8::read_from(bytes)?;
    let can_wait = kind == APPEND_ENTRIES | CAN_WAIT;
    let term = Term::read_from(bytes)?;
    let mut body = take_fields(if can_wait { APPEND_ENTRIES } else { kind }, bytes)?;
    if let Body::AppendEntries { previous, entries, .. } = &mut body {
        let mut index = previous.index;
        for entry in entries {
            index = index.next();
            entry.id.index = index;
        }
    }
    let message = Message { from: hello.from, to: hello.to, term, body };
    Some(Frame { message, can_wait })
}

/// The index is not encoded: entries follow `previous` without a gap, so `take_frame` can compute it.
impl Codec for Entry {
    fn write_to(&self, buffer: &mut impl BufMut) {
        let (kind, payload) = self.payload.parts();
        (self.id.term, self.chain, kind).write_to(buffer);
        payload.write_to(buffer);
    }

    fn read_from(bytes: &mut Bytes) -> Option<Entry> {
        let (term, chain, kind, payload) = Codec::read_from(bytes)?;
        let id = EntryId { term, index: Index(0) };
        Some(Entry { id, chain, payload: Payload::from_parts(kind, payload)? })
    }
}

impl Codec for AppendResult {
    fn write_to(&self, buffer: &mut impl BufMut) {
        match self {
            AppendResult::Accepted { matched } => (true, *matched).write_to(buffer),
            AppendResult::Rejected { previous, hint } => (false, *previous, *hint).write_to(buffer),
        }
    }

    fn read_from(bytes: &mut Bytes) -> Option<AppendResult> {
        Some(match bool::read_from(bytes)? {
            true => AppendResult::Accepted { matched: Index::read_from(bytes)? },
            false => AppendResult::Rejected {
                previous: Index::read_from(bytes)?,
                hint: EntryId::read_from(bytes)?,
            },
        })
    }
}

impl Codec for Option<Index> {
    fn write_to(&self, buffer: &mut impl BufMut) {
        (self.is_some(), self.unwrap_or_default()).write_to(buffer);
    }

    fn read_from(bytes: &mut Bytes) -> Option<Option<Index>> {
        let (is_some, index) = Codec::read_from(bytes)?;
        Some(Some(index).filter(|_| is_some))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::raft::{Configuration, Snapshot};

    const HELLO: Hello = Hello { cluster: 9, from: NodeId(1), to: NodeId(2) };

    fn bodies() -> Vec<Body> {
        let id = EntryId { term: Term(3), index: Index(8) };
        let entry = |index, payload| Entry::new(EntryId { term: Term(4), index: Index(index) }, payload, 1);
        let members = BTreeMap::from([(NodeId(1), "10.0.0.1:1/10.0.0.1:2".to_owned())]);
        let configuration = std::sync::Arc::new(Configuration::of(members));
        let snapshot = Snapshot { last: id, chain: 7, configuration: configuration.clone(), size: 9 };
        let change = Payload::Configuration(configuration);
        let entries =
            vec![entry(9, Payload::Noop), entry(10, Payload::Command("SET".into())), entry(11, change)];
        vec![
            Body::PreVote { next: Term(5), last: id },
            Body::PreVoteReply { next: Term(5), granted: true },
            Body::RequestVote { last: id, transfer: true },
            Body::RequestVoteReply { granted: false },
            Body::AppendEntries { previous: id, entries, commit: Index(7), round: 2 },
            Body::AppendEntries { previous: id, entries: vec![], commit: Index(7), round: 2 },
            Body::AppendEntriesReply { round: 2, result: AppendResult::Accepted { matched: Index(4) } },
            Body::AppendEntriesReply {
                round: 2,
                result: AppendResult::Rejected { previous: Index(4), hint: id },
            },
            Body::InstallSnapshot { snapshot, offset: 4, data: "piece".into(), round: 2 },
            Body::InstallSnapshotReply { last: id, received: 9, installed: false, round: 2 },
            Body::TimeoutNow,
            Body::ReadIndex { read_id: u128::MAX },
            Body::ReadIndexReply { read_id: 7, index: Some(Index(8)) },
            Body::ReadIndexReply { read_id: 7, index: None },
        ]
    }

    #[test]
    fn messages_are_decoded_as_encoded_and_damage_is_found() {
        for (place, body) in bodies().into_iter().enumerate() {
            let can_wait = matches!(body, Body::AppendEntries { .. }) && place % 2 == 0;
            let message = Message { from: HELLO.from, to: HELLO.to, term: Term(4), body };
            let mut whole = BytesMut::new();
            encode(&message, can_wait, &mut whole);
            for cut in 0..whole.len() {
                assert_eq!(decode(&mut BytesMut::from(&whole[..cut]), HELLO), Ok(None));
                assert!(!has_wrong_length(&whole[..cut], HELLO));
            }
            for bit in 0..64 {
                let mut flipped = whole.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(decode(&mut flipped, HELLO).is_err() || has_wrong_length(&flipped, HELLO));
            }
            for bit in 64..whole.len() * 8 {
                let mut flipped = whole.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(decode(&mut flipped, HELLO), Err(WireError::Checksum));
            }
            assert_eq!(decode(&mut whole, HELLO), Ok(Some(Frame { message, can_wait })));
            assert!(whole.is_empty());
        }
    }

    #[test]
    fn a_hello_is_recognized() {
        let bytes = HELLO.encode();
        assert_eq!((bytes.len(), Hello::decode(&bytes)), (HELLO_BYTES, Ok(HELLO)));
        assert_eq!(Hello::decode(b"GET / HTTP/1.1\r\n\r\n  "), Err(WireError::Magic));
    }
}
