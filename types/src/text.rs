//! Bytes become text. They are UTF-8, or UTF-16 if they begin with its byte order mark. The mark is not part of the text.
//!
//! No other encoding is guessed: all other bytes become [`REPLACEMENT`]. That is harmless in a comment or in the log of a server. But it
//! could make two values equal, so a reader refuses a value with such bytes, and says [`NOT_UTF8`].

use std::borrow::Cow;
use std::io;

use encoding_rs::{CoderResult, UTF_8};

/// What stands in a text for bytes that are not UTF-8.
pub const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// The end of a message whose subject has such bytes.
pub const NOT_UTF8: &str = "has bytes that are not UTF-8 (hint: save the file as UTF-8)";

/// The size of the parts of a [`Decoder`]. Such a part is still in the processor's cache when its reader gets it.
const PART_BYTES: usize = 16 << 10;

/// The text of these bytes.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// The text of a file in which `#` begins a comment, such as one in TOML.
///
/// # Errors
/// Bytes that are not UTF-8 stand outside of a comment. The message names the line.
pub fn decode_with_comments(bytes: &[u8]) -> io::Result<String> {
    let (text, _, has_replaced) = UTF_8.decode(bytes);
    let is_wrong = |line: &str| line.split_once(REPLACEMENT).is_some_and(|(before, _)| !has_comment(before));
    match (1..).zip(text.lines()).find(|(_, line)| has_replaced && is_wrong(line)) {
        Some((number, _)) => {
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("line {number} {NOT_UTF8}")))
        }
        None => Ok(text.into_owned()),
    }
}

/// Whether the line has a `#` outside of quotes.
fn has_comment(line: &str) -> bool {
    let (mut letters, mut quote) = (line.chars(), None);
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None, '#') => return true,
            (None, '"' | '\'') => quote = Some(letter),
            (Some('"'), '\\') => _ = letters.next(),
            _ if quote == Some(letter) => quote = None,
            _ => {}
        }
    }
    false
}

/// Decodes a file that arrives in pieces. A piece may end within a character.
pub struct Decoder {
    decoder: encoding_rs::Decoder,
    part: String,
    has_replaced: bool,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { decoder: UTF_8.new_decoder(), part: String::with_capacity(PART_BYTES), has_replaced: false }
    }
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoder").field("has_replaced", &self.has_replaced).finish_non_exhaustive()
    }
}

impl Decoder {
    /// Gives the text of the next `bytes` to `read`, in parts. After a piece that `is_last`, the next one begins another file.
    pub fn decode(&mut self, mut bytes: &[u8], is_last: bool, read: &mut dyn FnMut(&str)) {
        loop {
            self.part.clear();
            let (result, used, has_replaced) = self.decoder.decode_to_string(bytes, &mut self.part, is_last);
            self.has_replaced |= has_replaced;
            read(&self.part);
            bytes = &bytes[used..];
            if result == CoderResult::InputEmpty {
                break;
            }
        }
        if is_last {
            self.decoder = UTF_8.new_decoder();
        }
    }

    /// Whether it has replaced any bytes. If not, each [`REPLACEMENT`] in the text was in the file too.
    pub fn has_replaced(&self) -> bool {
        self.has_replaced
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_names_the_encoding_and_is_no_part_of_the_text() {
        let text = "a = \"é😀\"\r\n".repeat(5000);
        let marked = format!("\u{feff}{text}");
        let utf16 = |unit: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(unit));
        for bytes in [
            text.clone().into_bytes(),
            marked.clone().into_bytes(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            let (mut decoder, mut parts) = (Decoder::default(), String::new());
            decoder.decode(&bytes, true, &mut |part| parts += part);
            assert!(parts == text && decode(&bytes) == text && !decoder.has_replaced());
            assert!(decode_with_comments(&bytes).is_ok_and(|decoded| decoded == text));
        }
    }

    #[test]
    fn other_bytes_are_replaced_only_in_comments() {
        let read = |bytes: &[u8]| decode_with_comments(bytes).map_err(|error| error.to_string());
        assert_eq!(
            read(b"# J\xfcrg\na = \"it's\" # 5 \xb5s").as_deref(),
            Ok("# J\u{fffd}rg\na = \"it's\" # 5 \u{fffd}s")
        );
        assert_eq!(read("a = '\u{fffd}'".as_bytes()).as_deref(), Ok("a = '\u{fffd}'"));
        for value in [&b"\na = '\xfc' # b"[..], b"\na = '#\xfc'", b"# \xfc\na = \"\\\"#\xfc\""] {
            assert_eq!(read(value), Err(format!("line 2 {NOT_UTF8}")));
        }
    }
}
