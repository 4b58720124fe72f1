//! RESP, the protocol of Redis (version 2): decodes requests and encodes replies.
//!
//! The log stores commands in the same format. Decoding never allocates more than the received bytes.

use std::io::Write as _;
use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use smallvec::SmallVec;
use thiserror::Error;

/// Longest request in bytes.
const REQUEST_BYTES_MAX: usize = 16 << 20;
/// Most arguments of a request.
const ARGUMENTS_MAX: usize = 1 << 16;
/// Longest line in bytes. A line is the length of an argument, or a whole request as typed into `telnet`.
const LINE_BYTES_MAX: usize = 64 << 10;

/// A reply to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A short text: `OK`.
    Simple(&'static str),
    /// An error. Its first word is a code in capitals.
    Error(String),
    /// A number.
    Integer(i64),
    /// A value.
    Bulk(Bytes),
    /// No value.
    Null,
    /// A list of replies.
    Array(Vec<Reply>),
}

/// The received bytes are not RESP. The connection must be closed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("protocol error: {0}")]
pub struct ProtocolError(&'static str);

/// Removes the first complete request from `buffer`; `None` if it is incomplete. An empty line is a request without
/// arguments.
///
/// # Errors
/// When the bytes are not a request.
pub fn decode_request(buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
    let Some(&first) = buffer.first() else {
        return Ok(None);
    };
    if first != b'*' {
        return decode_inline(buffer);
    }
    let Some((spans, end)) = measure(buffer)? else {
        return Ok(None);
    };
    let whole = buffer.split_to(end).freeze();
    Ok(Some(spans.into_iter().map(|span| whole.slice(span)).collect()))
}

/// Decodes the request at offset `at` without removing it. Returns its arguments and the offset of its end; `None` if
/// there is no complete request.
pub(crate) fn parse_request(bytes: &Bytes, at: usize) -> Option<(Vec<Bytes>, usize)> {
    let (spans, end) = measure(bytes.get(at..)?).ok()??;
    let arguments = spans.into_iter().map(|span| bytes.slice(at + span.start..at + span.end)).collect();
    Some((arguments, at + end))
}

/// Encodes a request.
pub fn encode_request(arguments: &[Bytes], buffer: &mut BytesMut) {
    buffer.reserve(arguments.iter().map(|argument| argument.len() + 16).sum::<usize>() + 16);
    put_line(buffer, b'*', arguments.len() as i64);
    for argument in arguments {
        put_bulk(buffer, argument);
    }
}

/// Encodes a reply.
pub fn encode_reply(reply: &Reply, buffer: &mut BytesMut) {
    match reply {
        Reply::Simple(word) => {
            buffer.put_u8(b'+');
            buffer.put_slice(word.as_bytes());
            buffer.put_slice(b"\r\n");
        }
        Reply::Error(text) => {
            buffer.put_u8(b'-');
            buffer.extend(text.bytes().map(|byte| if byte < b' ' { b' ' } else { byte }));
            buffer.put_slice(b"\r\n");
        }
        Reply::Integer(number) => put_line(buffer, b':', *number),
        Reply::Bulk(value) => put_bulk(buffer, value),
        Reply::Null => buffer.put_slice(b"$-1\r\n"),
        Reply::Array(replies) => {
            put_line(buffer, b'*', replies.len() as i64);
            for reply in replies {
                encode_reply(reply, buffer);
            }
        }
    }
}

fn put_line(buffer: &mut BytesMut, kind: u8, number: i64) {
    let mut digits = [0; 24];
    let mut rest = &mut digits[..];
    // The longest 64-bit number has 20 characters.
    write!(rest, "{number}").expect("there is room");
    let unused = rest.len();
    buffer.put_u8(kind);
    buffer.put_slice(&digits[..digits.len() - unused]);
    buffer.put_slice(b"\r\n");
}

fn put_bulk(buffer: &mut BytesMut, value: &[u8]) {
    put_line(buffer, b'$', value.len() as i64);
    buffer.put_slice(value);
    buffer.put_slice(b"\r\n");
}

/// Where the arguments of a request are, and where it ends.
type Measured = (SmallVec<[Range<usize>; 4]>, usize);

fn measure(buffer: &[u8]) -> Result<Option<Measured>, ProtocolError> {
    let Some((count, mut at)) = length(buffer, 0, b'*')? else {
        return Ok(None);
    };
    if count > ARGUMENTS_MAX {
        return Err(ProtocolError("too many arguments"));
    }
    let mut spans = SmallVec::new();
    for _ in 0..count {
        let Some((size, start)) = length(buffer, at, b'$')? else {
            return Ok(None);
        };
        let end = start + size;
        if end > REQUEST_BYTES_MAX {
            return Err(ProtocolError("the request is too long"));
        }
        if buffer.len() < end + 2 {
            return Ok(None);
        }
        if &buffer[end..end + 2] != b"\r\n" {
            return Err(ProtocolError("an argument has the wrong length"));
        }
        spans.push(start..end);
        at = end + 2;
    }
    Ok(Some((spans, at)))
}

/// Decodes a line with a kind and a number at offset `at`. Returns the number and the offset of the next line.
fn length(buffer: &[u8], at: usize, kind: u8) -> Result<Option<(usize, usize)>, ProtocolError> {
    let rest = &buffer[at..];
    match rest.first() {
        None => return Ok(None),
        Some(&first) if first != kind => return Err(ProtocolError("expected a length")),
        Some(_) => {}
    }
    let Some(end) = rest.iter().take(32).position(|&byte| byte == b'\n') else {
        return match rest.len() {
            0..32 => Ok(None),
            _ => Err(ProtocolError("a length is too long")),
        };
    };
    let digits = rest[1..end].strip_suffix(b"\r").ok_or(ProtocolError("a line ends without \\r"))?;
    let text = std::str::from_utf8(digits).map_err(|_| ProtocolError("a length is not a number"))?;
    let number = text.parse().map_err(|_| ProtocolError("a length is not a number"))?;
    Ok(Some((number, at + end + 1)))
}

fn decode_inline(buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
    let Some(end) = buffer.iter().take(LINE_BYTES_MAX).position(|&byte| byte == b'\n') else {
        return match buffer.len() {
            0..LINE_BYTES_MAX => Ok(None),
            _ => Err(ProtocolError("a line is too long")),
        };
    };
    let line = buffer.split_to(end).freeze();
    buffer.advance(1);
    let words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    Ok(Some(words.map(|word| line.slice_ref(word)).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(text: &str) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        decode_request(&mut BytesMut::from(text))
    }

    #[test]
    fn a_request_is_decoded_as_encoded() {
        let request = vec![Bytes::from("SET"), Bytes::from("k\r\n"), Bytes::new()];
        let mut buffer = BytesMut::new();
        encode_request(&request, &mut buffer);
        buffer.extend_from_slice(b"PING now\r\n");
        assert_eq!(decode_request(&mut buffer), Ok(Some(request)));
        assert_eq!(decode_request(&mut buffer), Ok(Some(vec!["PING".into(), "now".into()])));
        assert!(buffer.is_empty());
    }

    #[test]
    fn an_incomplete_request_is_not_decoded() {
        let mut whole = BytesMut::new();
        encode_request(&["LRANGE".into(), "list".into(), "0".into(), "-1".into()], &mut whole);
        for cut in 0..whole.len() {
            let mut buffer = BytesMut::from(&whole[..cut]);
            assert_eq!(decode_request(&mut buffer), Ok(None), "cut at {cut}");
            assert_eq!(buffer.len(), cut, "the buffer keeps an incomplete request");
        }
    }

    #[test]
    fn oversized_requests_are_refused_by_their_length() {
        for bomb in ["*999999999\r\n", "*1\r\n$99999999999\r\n", "*1\r\n$-1\r\n", "*1\r\n:5\r\n", "*x\r\n"] {
            assert!(decode(bomb).is_err(), "{bomb:?}");
        }
        assert!(decode(&format!("*{}", "1".repeat(40))).is_err());
        assert!(decode(&"a".repeat(LINE_BYTES_MAX)).is_err());
    }

    #[test]
    fn line_breaks_in_errors_are_replaced() {
        let mut buffer = BytesMut::new();
        encode_reply(&Reply::Error("ERR a\r\nb".into()), &mut buffer);
        assert_eq!(&buffer[..], b"-ERR a  b\r\n");
    }
}
