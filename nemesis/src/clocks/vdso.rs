//! Finds the vDSO of a process, its functions for clocks, and room for code.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use procfs::ProcError;
use procfs::process::{MMapPath, Process};

use super::code;

/// Addresses in a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Vdso {
    /// The functions that exist, each with the offset of its replacement in the code. `clock_gettime` is the first.
    pub(super) functions: Vec<(u64, u64)>,
    /// Unused bytes at its end, enough for two slots of code and table.
    pub(super) room: u64,
}

/// Names of functions, and the offsets of their replacements. The first must exist.
const FUNCTIONS: [(&[u8], u64); 3] = [
    (b"__vdso_clock_gettime", 0),
    (b"__vdso_gettimeofday", code::GETTIMEOFDAY),
    (b"__vdso_time", code::TIME),
];
const TYPE_DYNSYM: u32 = 11;

impl Vdso {
    /// Finds it in the memory of a process.
    pub(super) fn find(process: u32, memory: &File) -> io::Result<Vdso> {
        let missing = |what: &str| io::Error::other(format!("process {process} has no {what}"));
        let maps = Process::new(process.cast_signed()).and_then(|process| process.maps());
        let maps = maps.map_err(|error| match error {
            ProcError::NotFound(_) => io::Error::from_raw_os_error(libc::ESRCH),
            error => io::Error::other(error),
        })?;
        let map = maps.into_iter().find(|map| map.pathname == MMapPath::Vdso);
        let (start, end) = map.ok_or_else(|| missing("vDSO"))?.address;
        let mut image = vec![0; (end - start) as usize];
        memory.read_exact_at(&mut image, start)?;
        Vdso::parse(&image, start)
            .ok_or_else(|| missing("functions for clocks in its vDSO, or no room for code"))
    }

    fn parse(image: &[u8], start: u64) -> Option<Vdso> {
        // A 64-bit little-endian ELF file.
        if !image.starts_with(b"\x7fELF\x02\x01") {
            return None;
        }
        let sections = at(image, 0x28, 8)? as usize;
        let (size, count) = (at(image, 0x3a, 2)? as usize, at(image, 0x3c, 2)? as usize);
        let header = |number: usize| image.get(sections + number * size..)?.get(..0x40);
        let symbols = (0..count).find_map(|number| {
            header(number).filter(|header| at(header, 4, 4) == Some(TYPE_DYNSYM.into()))
        })?;
        let names = header(at(symbols, 0x28, 4)? as usize)?;
        let names = image.get(at(names, 0x18, 8)? as usize..)?;
        let (from, length) = (at(symbols, 0x18, 8)? as usize, at(symbols, 0x20, 8)? as usize);
        let symbols = image.get(from..from + length)?;
        let address = |wanted: &[u8]| {
            let is_wanted = |symbol: &&[u8]| {
                let name = at(symbol, 0, 4).and_then(|name| names.get(name as usize..));
                let is_named = name.is_some_and(|name| name.split(|&byte| byte == 0).next() == Some(wanted));
                // It must be long enough for a jump.
                is_named && at(symbol, 0x10, 8).is_some_and(|size| size >= 8)
            };
            at(symbols.chunks_exact(0x18).find(is_wanted)?, 8, 8)
        };
        let found = FUNCTIONS.iter().filter_map(|&(name, offset)| Some((start + address(name)?, offset)));
        let functions: Vec<(u64, u64)> = found.collect();
        // The room begins where the file ends. With Linux 7.3, only 16 bytes of it are left over.
        let end = |number| Some(at(header(number)?, 0x18, 8)? + at(header(number)?, 0x20, 8)?);
        let used = (0..count).filter_map(end).fold((sections + count * size) as u64, u64::max);
        let room = used.next_multiple_of(16);
        let has_room = room + 2 * code::SLOT <= image.len() as u64;
        (has_room && functions.first()?.1 == 0).then_some(Vdso { functions, room: start + room })
    }
}

/// A little-endian number of `length` bytes.
fn at(bytes: &[u8], offset: usize, length: usize) -> Option<u64> {
    let bytes = bytes.get(offset..offset + length)?;
    Some(bytes.iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte)))
}
