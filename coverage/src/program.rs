//! What an executable or a shared library says about itself in its ELF headers.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};

use elf::ElfStream;
use elf::abi::{PF_W, PT_LOAD};
use elf::endian::AnyEndian;

#[derive(Debug, Clone)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    /// The addresses of Go's variables that have neither pointers nor an initial value. Only Go has this section.
    pub(crate) go_variables: Option<Range<u64>>,
    /// The addresses of all variables that have an initial value.
    pub(crate) initialized: Vec<Range<u64>>,
    /// The address of the start of its file. A position-independent program is loaded elsewhere, which moves all addresses.
    pub(crate) start: u64,
    pub(crate) has_llvm_counters: bool,
    build_id: Option<Vec<u8>>,
}

impl Program {
    /// `None` if the file is no ELF file.
    pub(crate) fn read(path: &Path) -> Option<Program> {
        let mut file = ElfStream::<AnyEndian, _>::open_stream(File::open(path).ok()?).ok()?;
        let mut section = |name| file.section_header_by_name(name).ok().flatten().copied();
        let go_variables = section(".noptrbss").map(|one| one.sh_addr..one.sh_addr + one.sh_size);
        let has_llvm_counters = section("__llvm_covmap").is_some();
        let note = section(".note.go.buildid").or_else(|| section(".note.gnu.build-id"));
        let build_id = note.and_then(|note| Some(file.section_data(&note).ok()?.0.to_vec()));
        let loaded = file.segments().iter().filter(|one| one.p_type == PT_LOAD);
        let writable = loaded.clone().filter(|one| one.p_flags & PF_W != 0);
        Some(Program {
            path: path.to_owned(),
            go_variables,
            initialized: writable.map(|one| one.p_vaddr..one.p_vaddr + one.p_filesz).collect(),
            start: loaded.clone().next().and_then(|first| first.p_vaddr.checked_sub(first.p_offset))?,
            has_llvm_counters,
            build_id,
        })
    }

    /// The name of its file, and a checksum that another build does not have.
    pub(crate) fn build(&self) -> (String, String) {
        let bytes = self.build_id.clone().unwrap_or_else(|| fs::read(&self.path).unwrap_or_default());
        let name = self.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        (name, format!("{:08x}", crc32fast::hash(&bytes)))
    }
}

/// The files that a process has mapped, each with the address of a mapping, from the lowest address on.
pub(crate) fn mapped_files(process: u32) -> Vec<(u64, PathBuf)> {
    let maps = fs::read_to_string(format!("/proc/{process}/maps")).unwrap_or_default();
    let mapping = |line: &str| {
        let start = u64::from_str_radix(line.split('-').next()?, 16).ok()?;
        Some((start, PathBuf::from(&line[line.find('/')?..])))
    };
    let mut files = Vec::from_iter(maps.lines().filter_map(mapping));
    files.dedup_by(|later, earlier| later.1 == earlier.1);
    files
}
