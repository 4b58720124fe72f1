//! Finds the functions for clocks in the vDSO, and room for code. All 64-bit processes of a machine have the same vDSO, so this reads its own.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;

use procfs::process::{MMapPath, Process};

use super::code;

/// Offsets in the vDSO.
#[derive(Debug)]
pub(super) struct Vdso {
    /// The functions that exist. `clock_gettime` is the first.
    pub(super) functions: Vec<Function>,
    /// Bytes at its end that no process needs, enough for two slots of code and table.
    pub(super) room: u64,
}

#[derive(Debug)]
pub(super) struct Function {
    pub(super) at: u64,
    /// The offset of its replacement in the code.
    pub(super) replacement: u64,
    /// The bytes that a jump replaces.
    pub(super) first: [u8; 5],
}

/// Names of functions, and the offsets of their replacements. The first must exist.
const FUNCTIONS: [(&[u8], u64); 3] = [
    (b"__vdso_clock_gettime", 0),
    (b"__vdso_gettimeofday", code::GETTIMEOFDAY),
    (b"__vdso_time", code::TIME),
];
const TYPE_DYNSYM: u32 = 11;

impl Vdso {
    pub(super) fn get() -> io::Result<&'static Vdso> {
        static FOUND: OnceLock<Result<Vdso, String>> = OnceLock::new();
        let found = FOUND.get_or_init(|| Vdso::find().map_err(|error| error.to_string()));
        found.as_ref().map_err(|error| io::Error::other(error.clone()))
    }

    fn find() -> io::Result<Vdso> {
        let missing = |what: &str| io::Error::other(format!("processes have no {what}"));
        let maps = Process::myself().and_then(|process| process.maps()).map_err(io::Error::other)?;
        let map = maps.into_iter().find(|map| map.pathname == MMapPath::Vdso);
        let (start, end) = map.ok_or_else(|| missing("vDSO"))?.address;
        let mut image = vec![0; (end - start) as usize];
        File::open("/proc/self/mem")?.read_exact_at(&mut image, start)?;
        Vdso::parse(&image).ok_or_else(|| missing("functions for clocks in their vDSO, or no room for code"))
    }

    fn parse(image: &[u8]) -> Option<Vdso> {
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
        let function = |&(name, replacement): &(&[u8], u64)| {
            let at = address(name)?;
            Some(Function { at, replacement, first: *image.get(at as usize..)?.first_chunk()? })
        };
        let functions: Vec<Function> = FUNCTIONS.iter().filter_map(function).collect();
        let end = |number| Some(at(header(number)?, 0x18, 8)? + at(header(number)?, 0x20, 8)?);
        let contents_end = (0..count).filter_map(end).max()?;
        let room = room(contents_end, (sections + count * size) as u64, image.len() as u64)?;
        (functions.first()?.replacement == 0).then_some(Vdso { functions, room })
    }
}

/// The room begins where the file ends. Some builds of Linux 7.3 leave too little there, so it may also take the last section headers.
/// Only debuggers read those: loaders find the functions by the program headers.
fn room(contents_end: u64, headers_end: u64, length: u64) -> Option<u64> {
    let latest = length.checked_sub(2 * code::SLOT)? / 16 * 16;
    Some(contents_end.max(headers_end).next_multiple_of(16).min(latest)).filter(|&room| room >= contents_end)
}

/// A little-endian number of `length` bytes.
fn at(bytes: &[u8], offset: usize, length: usize) -> Option<u64> {
    let bytes = bytes.get(offset..offset + length)?;
    Some(bytes.iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_room_takes_section_headers_only_if_it_must_and_never_a_section() {
        assert_eq!(room(0x1500, 0x1900, 0x2000), Some(0x1900));
        assert_eq!(room(0x18ae, 0x1cb0, 0x2000), Some(0x2000 - 2 * code::SLOT));
        assert_eq!(room(0x1d00, 0x1f00, 0x2000), None);
    }
}
