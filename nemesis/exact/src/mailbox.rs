//! The memory that the machine shares with its host: a request in, an answer out.
//!
//! QEMU shows a file of the host to the machine as the memory of a device (`ivshmem`). Nothing interrupts the machine when the host writes.
//! So the host writes a request only while the machine is stopped, and the machine looks for it from time to time. Both then repeat exactly.

use std::fs::File;
use std::io;
use std::path::Path;
use std::ptr::NonNull;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

/// Bytes of the shared memory. Only what is used takes space on the host.
pub(crate) const BYTES: usize = 512 << 20;
/// Where the request, what a person types, what a shell prints, and the answer begin.
const REQUEST: usize = 4 << 10;
const TYPED: usize = 512 << 10;
const PRINTED: usize = 768 << 10;
const ANSWER: usize = 1 << 20;
/// The places of what is typed and printed are used again from their start when they are full.
const STREAM_BYTES: usize = 256 << 10;

/// The numbers at the start of the shared memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Number {
    /// 1 when the machine has booted and waits for a request.
    Ready,
    /// Bytes of the request, once it is there.
    RequestBytes,
    /// Bytes of the answer, once it is there.
    AnswerBytes,
    /// The machine's monotonic clock in nanoseconds.
    Now,
    /// The seed of the disturbance of the scheduler, or 0.
    Disturbance,
    /// 1 if a person wants a shell.
    Shell,
    /// Bytes that the person has typed, and how many of them the machine has read.
    Typed,
    TypedRead,
    /// Bytes that the shell has printed, and how many of them the host has read.
    Printed,
    PrintedRead,
}

/// Bytes that one side writes while the other reads them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stream {
    place: usize,
    written: Number,
    read: Number,
}

/// What a person types.
pub(crate) const INPUT: Stream = Stream { place: TYPED, written: Number::Typed, read: Number::TypedRead };
/// What a shell prints.
pub(crate) const OUTPUT: Stream =
    Stream { place: PRINTED, written: Number::Printed, read: Number::PrintedRead };

/// The shared memory, as either side sees it.
#[derive(Debug)]
pub(crate) struct Mailbox(NonNull<u8>);

impl Mailbox {
    /// Maps the memory behind the file at `path`.
    pub(crate) fn open(path: &Path) -> io::Result<Mailbox> {
        let file = File::options().read(true).write(true).open(path)?;
        let length = BYTES.try_into().expect("it is not empty");
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: a new mapping, at an address that the kernel chooses.
        let memory = unsafe { mmap(None, length, access, MapFlags::MAP_SHARED, file, 0) }?;
        Ok(Mailbox(memory.cast()))
    }

    pub(crate) fn number(&self, number: Number) -> u64 {
        // SAFETY: all numbers are inside of the mapping and aligned. The other side may write them at any time.
        unsafe { self.0.cast::<u64>().add(number as usize).read_volatile() }
    }

    pub(crate) fn set_number(&mut self, number: Number, value: u64) {
        // SAFETY: as above.
        unsafe { self.0.cast::<u64>().add(number as usize).write_volatile(value) }
    }

    /// Writes the request. The machine must be stopped.
    ///
    /// # Panics
    /// If it is longer than half a MiB.
    pub(crate) fn send(&mut self, request: &[u8]) {
        self.part(REQUEST, TYPED)[..request.len()].copy_from_slice(request);
        self.set_number(Number::RequestBytes, request.len() as u64);
    }

    /// The request, if it is there.
    pub(crate) fn request(&mut self) -> Option<Vec<u8>> {
        let length = self.number(Number::RequestBytes) as usize;
        (length > 0).then(|| self.part(REQUEST, TYPED)[..length].to_vec())
    }

    /// The place for the answer. [`Number::AnswerBytes`] says how much of it is used.
    pub(crate) fn answer(&mut self) -> &mut [u8] {
        self.part(ANSWER, BYTES)
    }

    /// Writes as many of `bytes` as there is room for, and returns how many.
    pub(crate) fn write(&mut self, stream: Stream, bytes: &[u8]) -> usize {
        let (written, read) = (self.number(stream.written), self.number(stream.read));
        let count = bytes.len().min(STREAM_BYTES - (written - read) as usize);
        let place = self.part(stream.place, stream.place + STREAM_BYTES);
        for (&byte, at) in bytes[..count].iter().zip(written as usize..) {
            place[at % STREAM_BYTES] = byte;
        }
        self.set_number(stream.written, written + count as u64);
        count
    }

    /// Reads what is new.
    pub(crate) fn read(&mut self, stream: Stream) -> Vec<u8> {
        let (written, read) = (self.number(stream.written), self.number(stream.read));
        let place = self.part(stream.place, stream.place + STREAM_BYTES);
        let bytes = (read..written).map(|at| place[at as usize % STREAM_BYTES]).collect();
        self.set_number(stream.read, written);
        bytes
    }

    fn part(&mut self, start: usize, end: usize) -> &mut [u8] {
        // SAFETY: inside of the mapping. One side writes a part before it sets its length, and the other side reads it only after that.
        unsafe { std::slice::from_raw_parts_mut(self.0.add(start).as_ptr(), end - start) }
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the mapping any more.
        let _ = unsafe { munmap(self.0.cast(), BYTES) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_see_the_same_memory() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_len(BYTES as u64).expect("a sparse file");
        let [mut host, mut machine] = [(); 2].map(|()| Mailbox::open(file.path()).expect("a mapping"));
        assert_eq!(machine.request(), None);
        host.send(b"a question");
        assert_eq!(machine.request().expect("a request"), b"a question");
        machine.answer()[..4].copy_from_slice(b"text");
        assert_eq!(&host.answer()[..4], b"text");
    }

    #[test]
    fn a_stream_goes_on_at_its_start_when_its_place_is_full() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_len(BYTES as u64).expect("a sparse file");
        let mut mailbox = Mailbox::open(file.path()).expect("a mapping");
        let text: Vec<u8> = (0..STREAM_BYTES + 10).map(|number| number as u8).collect();
        assert_eq!(mailbox.write(INPUT, &text), STREAM_BYTES);
        assert_eq!(mailbox.read(INPUT), text[..STREAM_BYTES]);
        assert_eq!(mailbox.write(INPUT, &text[STREAM_BYTES..]), 10);
        assert_eq!(mailbox.read(INPUT), text[STREAM_BYTES..]);
        assert!(mailbox.read(INPUT).is_empty());
    }
}
