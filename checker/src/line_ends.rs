//! Files as editors, shells and spreadsheets save them become UTF-8 with line feeds. Histories and traces are read behind this layer.

use rafture_types::text::Decoder;

/// Decodes files, piece by piece.
#[derive(Debug, Default)]
pub(crate) struct LineDecoder {
    decoder: Decoder,
    /// The last byte that was decoded.
    previous: Option<u8>,
}

impl LineDecoder {
    /// Appends the text of the next `bytes` to `text`. `is_end`: the file has no more bytes.
    pub(crate) fn decode(&mut self, bytes: &[u8], is_end: bool, text: &mut Vec<u8>) {
        self.decoder.decode(bytes, is_end, &mut |piece| append(&mut self.previous, piece, text));
        self.previous.take_if(|_| is_end);
    }

    /// See [`Decoder::has_replaced`].
    pub(crate) fn has_replaced(&self) -> bool {
        self.decoder.has_replaced()
    }
}

/// Every kind of line end becomes a line feed. A byte order mark is left out where one file was appended to another.
fn append(previous: &mut Option<u8>, mut piece: &str, text: &mut Vec<u8>) {
    const MARK: &str = "\u{feff}";
    while let Some(first) = piece.bytes().next() {
        let may_begin_file = matches!(*previous, None | Some(b'\n' | b'\r' | b'}' | b']'));
        if may_begin_file && let Some(rest) = piece.strip_prefix(MARK) {
            piece = rest;
            continue;
        }
        let length = match (*previous, first) {
            (Some(b'\r'), b'\n') => 1,
            (_, b'\r') => {
                text.push(b'\n');
                1
            }
            _ => {
                let next = memchr::memchr2(b'\r', MARK.as_bytes()[0], &piece.as_bytes()[1..]);
                let length = next.map_or(piece.len(), |next| next + 1);
                text.extend_from_slice(&piece.as_bytes()[..length]);
                length
            }
        };
        *previous = Some(piece.as_bytes()[length - 1]);
        piece = &piece[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text_in_any_pieces() {
        let clean = "{\"a\":\"é\"}\n{\"b\":\"😀\u{feff}\"}\n";
        let saved = "\u{feff}{\"a\":\"é\"}\r\n\u{feff}{\"b\":\"😀\u{feff}\"}\r";
        let utf16 = |unit: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(unit).collect::<Vec<_>>();
        let files = [saved.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        // One decoder reads all files, as it does for a folder.
        let mut decoder = LineDecoder::default();
        for (file, length) in files.iter().flat_map(|file| [1, 2, 3, 5, 100].map(|length| (file, length))) {
            let mut text = Vec::new();
            file.chunks(length).for_each(|piece| decoder.decode(piece, false, &mut text));
            decoder.decode(&[], true, &mut text);
            assert_eq!(String::from_utf8(text).as_deref(), Ok(clean), "{file:?} in pieces of {length}");
        }
        assert!(!decoder.has_replaced());
    }
}
