//! The bytes of a file or of standard input, unpacked and in pieces.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use rafture_checker::history::JepsenStore;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The name of standard input.
const STANDARD_INPUT: &str = "-";

pub(super) const PIECE_BYTES: usize = 1 << 20;

/// The marks of all kinds of files lie within this many bytes.
const HEAD_BYTES: usize = 512;

/// A file may be packed this many times.
const LAYERS_MAX: usize = 3;

/// Archives and kinds of compression that are not read: where their mark is, the mark, their name, and a command that unpacks them.
const OTHERS: [(usize, &[u8], &str, &str); 5] = [
    (0, b"\xfd7zXZ\0", "packed with xz", "xzcat FILE"),
    (0, b"BZh", "packed with bzip2", "bzcat FILE"),
    (0, b"\x04\x22\x4d\x18", "packed with lz4", "lz4cat FILE"),
    (0, b"PK\x03\x04", "a zip archive or a spreadsheet", "unzip -p FILE HISTORY"),
    (257, b"ustar", "a tar archive", "tar -xOf FILE HISTORY"),
];

/// The text of a file, piece by piece.
pub type Pieces = Box<dyn Iterator<Item = io::Result<Vec<u8>>> + Send>;

type Source = Box<dyn Read + Send>;

pub fn open(path: &Path) -> io::Result<Pieces> {
    if path == Path::new(STANDARD_INPUT) {
        return unpack(Box::new(io::stdin()));
    }
    let file = File::open(path)?;
    let mut head = [0; JepsenStore::MAGIC.len()];
    if file.read_exact_at(&mut head, 0).is_err() || head != *JepsenStore::MAGIC {
        return unpack(Box::new(file));
    }
    let store = JepsenStore::open(file.metadata()?.len(), move |buffer: &mut [u8], place| {
        file.read_exact_at(buffer, place).map_err(|error| error.to_string())
    });
    let texts = store.map_err(io::Error::other)?;
    Ok(Box::new(texts.map(|text| text.map(String::into_bytes).map_err(io::Error::other))))
}

pub(super) fn unpack(mut source: Source) -> io::Result<Pieces> {
    for _ in 0..=LAYERS_MAX {
        // A pipe may deliver fewer bytes at once than a mark has.
        let mut head = Vec::with_capacity(HEAD_BYTES);
        source.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head)?;
        if let Some((.., what, command)) =
            OTHERS.iter().find(|(at, mark, ..)| head.get(*at..).is_some_and(|head| head.starts_with(mark)))
        {
            return Err(io::Error::other(format!("it is {what} (hint: `{command} | rafture check -`)")));
        }
        if head.starts_with(JepsenStore::MAGIC) {
            return Err(io::Error::other(
                "a `test.jepsen` is read only from a plain file (hint: unpack it, and give its name)",
            ));
        }
        let is_gzip = head.starts_with(&[0x1f, 0x8b]);
        // `pzstd` begins with a frame that is skipped.
        let is_zstd = matches!(head[..], [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]);
        let whole = BufReader::new(Cursor::new(head).chain(source));
        source = match (is_gzip, is_zstd) {
            (true, _) => Box::new(MultiGzDecoder::new(whole)),
            (_, true) => Box::new(Zstd { source: whole, frame: FrameDecoder::new(), is_in_frame: false }),
            _ => return Ok(pieces(whole)),
        };
    }
    Err(io::Error::other(format!("it is packed more than {LAYERS_MAX} times")))
}

fn pieces(mut source: impl Read + Send + 'static) -> Pieces {
    Box::new(std::iter::from_fn(move || {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let read = source.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece);
        read.map(|length| (length > 0).then_some(piece)).transpose()
    }))
}

/// All frames of a zstd file. The library's reader stops after the first one, and does not compare checksums.
struct Zstd<R> {
    source: R,
    frame: FrameDecoder,
    is_in_frame: bool,
}

impl<R: BufRead> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let damaged = |what: &dyn std::fmt::Display| {
            io::Error::other(format!("its zstd data are damaged or truncated: {what}"))
        };
        loop {
            if !self.is_in_frame {
                if self.source.fill_buf()?.is_empty() {
                    return Ok(0);
                }
                match self.frame.reset(&mut self.source) {
                    Ok(()) => self.is_in_frame = true,
                    Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                        length,
                        ..
                    })) => {
                        if io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink())?
                            < length.into()
                        {
                            return Err(damaged(&"a frame is incomplete"));
                        }
                    }
                    Err(error) => return Err(damaged(&error)),
                }
            } else if self.frame.can_collect() > 0 {
                return self.frame.read(buffer);
            } else if self.frame.is_finished() {
                let stored = self.frame.get_checksum_from_data();
                if stored.is_some() && stored != self.frame.get_calculated_checksum() {
                    return Err(damaged(&"a checksum is wrong"));
                }
                self.is_in_frame = false;
            } else {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                self.frame.decode_blocks(&mut self.source, one).map_err(|error| damaged(&error))?;
            }
        }
    }
}
