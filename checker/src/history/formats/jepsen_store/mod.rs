//! Reads `test.jepsen`, in which Jepsen stores a test with its history while the test runs.
//!
//! The file is a sequence of blocks. An index has their places, and the block of the test refers to those of the history. The data in
//! them is [`fressian`]. It is converted to the text of a `history.edn`, which any reader of histories accepts. Jepsen describes the
//! format in `jepsen.store.format`.

mod fressian;

use std::collections::VecDeque;
use std::fmt::Write;

use crc32fast::Hasher;
use fressian::{Decoder, Value};
use hashbrown::HashMap;

/// The latest version: 0 has the history in one block, 1 in several.
const VERSION: u32 = 1;
/// Where the file has its version, and the place of its index.
const VERSION_AT: u64 = 6;
const INDEX_AT: u64 = 10;
/// A block begins with its length (8 bytes, with this head), a checksum (4) and its type (2 of 16).
const HEAD: usize = 28;

/// The types of blocks.
const INDEX: u16 = 1;
const FRESSIAN: u16 = 2;
const PARTIAL_MAP: u16 = 3;
const FRESSIAN_STREAM: u16 = 4;
const BIG_VECTOR: u16 = 5;

/// The history in a `test.jepsen`. Each item is a part of it as EDN text, with one operation in each line, or says what is damaged.
pub struct JepsenStore<R> {
    read_at: R,
    /// The length of the file.
    bytes: u64,
    /// Where each block begins.
    blocks: HashMap<u32, u64>,
    /// The blocks of the history that are not read yet.
    remaining: VecDeque<u32>,
}

impl JepsenStore<()> {
    /// The first bytes of such a file.
    pub const MAGIC: &[u8] = b"JEPSEN";
}

impl<R: Fn(&mut [u8], u64) -> Result<(), String>> JepsenStore<R> {
    /// Opens a file of this many `bytes`. `read_at` fills a buffer from a place in the file.
    ///
    /// # Errors
    /// A file that cannot be read, is damaged, or has a newer version.
    pub fn open(bytes: u64, read_at: R) -> Result<JepsenStore<R>, String> {
        let mut store = JepsenStore { read_at, bytes, blocks: HashMap::new(), remaining: VecDeque::new() };
        let version = u32::from_be_bytes(store.bytes_at(VERSION_AT)?);
        if version > VERSION {
            return Err(format!(
                "version {version} of Jepsen's file format is unknown (hint: use the `history.edn` beside it)"
            ));
        }
        let (kind, index) = store.block_at(u64::from_be_bytes(store.bytes_at(INDEX_AT)?))?;
        let index = index.split_first_chunk().filter(|_| kind == INDEX);
        let (root, blocks) = index.ok_or("the file has no index of its blocks")?;
        let place = |[a, b, c, d, place @ ..]: &[u8; 12]| {
            (u32::from_be_bytes([*a, *b, *c, *d]), u64::from_be_bytes(*place))
        };
        store.blocks = blocks.as_chunks::<12>().0.iter().map(place).collect();
        store.remaining.push_back(store.find_history(u32::from_be_bytes(*root))?);
        Ok(store)
    }

    /// The block of the history, which the map of the test names. A partial map can continue in another block.
    fn find_history(&self, root: u32) -> Result<u32, String> {
        let mut next = root;
        // Each block is visited once at most, whatever a damaged file says.
        for _ in 0..self.blocks.len() {
            let (kind, data) = self.block(next)?;
            let (rest, map) = match kind {
                PARTIAL_MAP => data.split_first_chunk().ok_or_else(too_short)?,
                _ => (&[0; 4], &data[..]),
            };
            let map = Decoder::new(map).next().transpose()?;
            match map.as_ref().and_then(|map| map.get("history")) {
                Some(Value::Block(history)) => return Ok(*history),
                _ => next = u32::from_be_bytes(*rest),
            }
            if next == 0 {
                break;
            }
        }
        Err(no_history())
    }

    fn block(&self, number: u32) -> Result<(u16, Vec<u8>), String> {
        let place = self.blocks.get(&number).ok_or_else(|| format!("there is no block {number}"))?;
        self.block_at(*place)
    }

    /// The text of a block of the history. A block that only refers to others has none.
    fn convert(&mut self, number: u32) -> Result<String, String> {
        let mut text = String::new();
        let (kind, data) = self.block(number)?;
        let mut write = |operation: &Value| writeln!(text, "{operation}").expect("a text takes everything");
        match kind {
            FRESSIAN => match Decoder::new(&data).next().transpose()? {
                Some(Value::List(operations)) => operations.iter().for_each(write),
                _ => return Err(no_history()),
            },
            FRESSIAN_STREAM => {
                for operation in Decoder::new(&data) {
                    write(&operation?);
                }
            }
            BIG_VECTOR => {
                // After the number of operations, each chunk has the index of its first operation and its block.
                let chunks = data.get(8..).unwrap_or_default().as_chunks::<12>().0.iter();
                let blocks =
                    chunks.map(|chunk| u32::from_be_bytes([chunk[8], chunk[9], chunk[10], chunk[11]]));
                // Blocks that contain each other would never end.
                self.blocks.remove(&number);
                blocks.rev().for_each(|block| self.remaining.push_front(block));
            }
            _ => return Err(format!("block {number} of the history has type {kind}")),
        }
        Ok(text)
    }

    /// The type and the data of the block that begins at `place`.
    fn block_at(&self, place: u64) -> Result<(u16, Vec<u8>), String> {
        let mut head: [u8; HEAD] = self.bytes_at(place)?;
        let length = u64::from_be_bytes(*head.first_chunk().expect("it is longer"));
        let length = usize::try_from(length).ok();
        let length = length.filter(|&length| length >= HEAD && length as u64 <= self.bytes - place);
        let length = length.ok_or_else(|| format!("the block at byte {place} has a wrong length"))?;
        let mut data = vec![0; length - HEAD];
        (self.read_at)(&mut data, place + HEAD as u64)?;
        let expected = u32::from_be_bytes([head[8], head[9], head[10], head[11]]);
        head[8..12].fill(0);
        if checksum(&data, &head) != expected {
            return Err(format!("the block at byte {place} has a wrong checksum"));
        }
        Ok((u16::from_be_bytes([head[12], head[13]]), data))
    }

    fn bytes_at<const N: usize>(&self, place: u64) -> Result<[u8; N], String> {
        if self.bytes.saturating_sub(place) < N as u64 {
            return Err(too_short());
        }
        let mut bytes = [0; N];
        (self.read_at)(&mut bytes, place).map(|()| bytes)
    }
}

impl<R: Fn(&mut [u8], u64) -> Result<(), String>> Iterator for JepsenStore<R> {
    type Item = Result<String, String>;

    fn next(&mut self) -> Option<Result<String, String>> {
        self.remaining.pop_front().map(|block| self.convert(block))
    }
}

/// The checksum of a block is that of its data and of its head, with zeros in place of the checksum.
fn checksum(data: &[u8], head: &[u8]) -> u32 {
    let mut checksum = Hasher::new();
    checksum.update(data);
    checksum.update(head);
    checksum.finalize()
}

fn too_short() -> String {
    "the file is not complete".into()
}

/// Jepsen stores a history in parts, the first after 16,384 operations.
fn no_history() -> String {
    "the test ended before Jepsen stored its history (hint: check its `jepsen.log`)".into()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// A keyword that is stored for later, as Jepsen writes `:type` and `:f`.
    fn stored_keyword(name: &str) -> Vec<u8> {
        [&[0xcd, 0xca, 0xf7], &*text(name)].concat()
    }

    fn text(text: &str) -> Vec<u8> {
        [&[0xe3, u8::try_from(text.len()).expect("a short text")], text.as_bytes()].concat()
    }

    /// A file with these blocks, numbered from 1. The last one is the test.
    fn file(blocks: &[(u16, Vec<u8>)]) -> Vec<u8> {
        let mut bytes = [JepsenStore::MAGIC, &VERSION.to_be_bytes(), &[0; 8]].concat();
        let root = u32::try_from(blocks.len()).expect("few blocks");
        let mut index = root.to_be_bytes().to_vec();
        let mut append = |kind: u16, data: &[u8]| {
            let place = bytes.len() as u64;
            let mut head = [0; HEAD];
            head[..8].copy_from_slice(&((HEAD + data.len()) as u64).to_be_bytes());
            head[12..14].copy_from_slice(&kind.to_be_bytes());
            let sum = checksum(data, &head);
            head[8..12].copy_from_slice(&sum.to_be_bytes());
            bytes.extend([&head, data].concat());
            place.to_be_bytes()
        };
        for (number, (kind, data)) in (1_u32..).zip(blocks) {
            index.extend(number.to_be_bytes());
            index.extend(append(*kind, data));
        }
        let place = append(INDEX, &index);
        bytes[INDEX_AT as usize..][..8].copy_from_slice(&place);
        bytes
    }

    fn blocks() -> Vec<(u16, Vec<u8>)> {
        // The type is stored with the first operation, and named by its number, 0, with the second.
        let operation = [&[0xef], &*text("jepsen.history.Op"), &[7]].concat();
        let first = [
            &operation[..],
            // Index 0, time 1334983657.
            &[0x00, 0x76, 0x4f, 0x92, 0x3b, 0xe9],
            &*stored_keyword("invoke"),
            &[0x02],
            &*stored_keyword("write"),
            // The value is the map `{"é\"" [-1 300]}`. The other fields are the function, once more, and the node.
            &[0xc0, 0xe6],
            &*text("\u{e9}\""),
            &[0xed, 0xff, 0x51, 0x2c, 0xfd],
            &[0xc0, 0xe8],
            &*stored_keyword("f"),
            &[0x81],
            &*stored_keyword("node"),
            &text("n1"),
        ]
        .concat();
        let second = [0xa0, 0xff, 0x05, 0x80, 0x03, 0x81, 0xf7, 0xf7];
        let chunks = |blocks: &[u32]| {
            let places = blocks.iter().flat_map(|block| [&[0; 8][..], &block.to_be_bytes()].concat());
            2_u64.to_be_bytes().into_iter().chain(places).collect()
        };
        let reference = [&[0xef], &*text("block-ref"), &[1, 4]].concat();
        let rest = [&[0; 4][..], &[0xc0, 0xe6], &stored_keyword("history"), &reference].concat();
        let test = [&[0, 0, 0, 5][..], &[0xc0, 0xe6], &stored_keyword("name"), &text("t")].concat();
        vec![
            (FRESSIAN_STREAM, [&first[..], &second].concat()),
            (FRESSIAN, [&[0xe5], &first[..]].concat()),
            (BIG_VECTOR, chunks(&[2])),
            (BIG_VECTOR, chunks(&[1, 3])),
            (PARTIAL_MAP, rest),
            (PARTIAL_MAP, test),
        ]
    }

    fn read(file: &[u8]) -> Result<String, String> {
        let read_at = |buffer: &mut [u8], place: u64| {
            buffer.copy_from_slice(&file[place as usize..][..buffer.len()]);
            Ok(())
        };
        JepsenStore::open(file.len() as u64, read_at)?.collect()
    }

    #[test]
    fn a_history_in_several_blocks_becomes_edn() {
        let first = r#"{:index 0 :time 1334983657 :type :invoke :process 2 :f :write :value {"é\"" [-1 300 ] } :node "n1" }"#;
        let second = "{:time 5 :type :invoke :process 3 :f :write :value nil }";
        assert_eq!(read(&file(&blocks())).expect("a history"), format!("{first}\n{second}\n{first}\n"));
    }

    /// Otherwise a read of an empty set would be a read of nothing.
    #[test]
    fn an_empty_set_is_a_list() {
        let set = [&[0xef], &*text("persistent-hash-set"), &[1, 0xf7]].concat();
        let value = Decoder::new(&set).next().expect("a value").expect("a set");
        assert_eq!(value.to_string(), "[]");
    }

    #[test]
    fn a_damaged_file_is_an_error_and_not_a_panic() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let mut refused = 0;
        for _ in 0..2000 {
            let mut blocks = blocks();
            let number = random.random_range(0..blocks.len());
            let data = &mut blocks[number].1;
            let at = random.random_range(0..data.len());
            match random.random() {
                true => data[at] = random.random(),
                false => data.truncate(at),
            }
            refused += usize::from(read(&file(&blocks)).is_err());
        }
        assert!(refused > 200, "{refused}");
        let mut file = file(&blocks());
        assert_eq!(read(&file[..12]), Err(too_short()));
        file[100] = 7;
        let error = read(&file).expect_err("a wrong checksum");
        assert!(error.contains("wrong checksum"), "{error}");
    }
}
