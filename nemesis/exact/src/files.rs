//! The first file system of a machine: programs at the same paths as on this machine, with everything that they need.
//!
//! The kernel unpacks it into memory from an archive in the format cpio. The same files always give the same archive.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use crate::error::{MachineError, at};

/// Interpreters have libraries in folders that only they know. Each: how its name begins, the arguments that make it print these folders
/// and its own path, and what stands before them.
const INTERPRETERS: [(&str, &[&str], &str); 4] = [
    ("python", &["-c", "import sys; print('\\n'.join([sys.executable, *sys.path]))"], ""),
    ("ruby", &["-e", "puts RbConfig.ruby, $LOAD_PATH"], ""),
    ("perl", &["-e", "print join qq(\\n), $^X, @INC"], ""),
    ("java", &["-XshowSettings:properties", "-version"], "java.home = "),
];
/// Parts of such folders that are large, and that few programs use.
const UNUSED: [&str; 5] = ["test", "idlelib", "ensurepip", "site-packages", "dist-packages"];

/// The files of a machine, by their paths.
#[derive(Debug, Default)]
pub struct FileSystem {
    entries: BTreeMap<PathBuf, Entry>,
}

#[derive(Debug)]
enum Entry {
    Folder,
    Link(PathBuf),
    /// A copy of the file with the same path.
    Copy,
    Data(Vec<u8>),
}

impl FileSystem {
    /// Adds a file with this content.
    pub fn write_file(&mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) {
        let path = path.into();
        let folders = path.ancestors().skip(1).filter(|folder| folder.parent().is_some());
        for folder in folders {
            self.entries.entry(folder.to_owned()).or_insert(Entry::Folder);
        }
        self.entries.insert(path, Entry::Data(content.into()));
    }

    /// Adds a symbolic link.
    pub fn link(&mut self, path: impl Into<PathBuf>, target: impl Into<PathBuf>) {
        self.entries.insert(path.into(), Entry::Link(target.into()));
    }

    /// Adds the file or the folder at `path`, at the same path. Symbolic links stay links.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn add(&mut self, path: &Path) -> Result<(), MachineError> {
        let unpackable = |source| MachineError::Unpackable(path.to_owned(), source);
        let absolute = std::path::absolute(path).map_err(unpackable)?;
        let mut place = PathBuf::from("/");
        let mut parts = absolute.components();
        parts.next();
        while let Some(part) = parts.next() {
            match part {
                Component::ParentDir => drop(place.pop()),
                _ => place.push(part),
            }
            let kind = place.symlink_metadata().map_err(unpackable)?.file_type();
            if kind.is_symlink() {
                let target = fs::read_link(&place).map_err(unpackable)?;
                let next = place.parent().unwrap_or(Path::new("/")).join(&target).join(parts.as_path());
                self.entries.insert(place, Entry::Link(target));
                return self.add(&next);
            }
            if place != Path::new("/") && (kind.is_dir() || kind.is_file()) {
                let entry = if kind.is_dir() { Entry::Folder } else { Entry::Copy };
                self.entries.entry(place.clone()).or_insert(entry);
            }
        }
        if place.is_dir() {
            for entry in fs::read_dir(&place).map_err(unpackable)? {
                let path = entry.map_err(unpackable)?.path();
                let is_unused = UNUSED.iter().any(|name| path.file_name() == Some(OsStr::new(name)));
                // Static libraries are for compilers.
                if (!is_unused || !path.is_dir()) && path.extension() != Some(OsStr::new("a")) {
                    self.add(&path)?;
                }
            }
        }
        Ok(())
    }

    /// Adds a program with its libraries. For a script, this includes the interpreter.
    ///
    /// # Errors
    /// When something cannot be read, or a library is missing.
    pub fn add_program(&mut self, program: &Path) -> Result<(), MachineError> {
        self.add(program)?;
        let interpreter = interpreter(program).map_err(at(program))?;
        let name = program.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let Some((_, arguments, mark)) = INTERPRETERS.iter().find(|(start, ..)| name.starts_with(start))
        else {
            return match interpreter {
                Some(interpreter) => interpreter.iter().try_for_each(|program| self.add_program(program)),
                None => self.add_libraries(&[program.to_owned()]),
            };
        };
        let output = Command::new(program).args(*arguments).output().map_err(at(program))?;
        let text = [output.stdout, output.stderr].concat();
        for line in String::from_utf8_lossy(&text).lines() {
            let found = line.trim().strip_prefix(mark).map(Path::new).filter(|found| found.is_absolute());
            if let Some(real) = found.filter(|found| found.is_file() && interpreter.is_some()) {
                // A script of a version manager, such as pyenv, starts the real interpreter.
                self.add(real)?;
                self.add_libraries(&[real.to_owned()])?;
                self.link(program, real);
            }
            let is_unused = |folder: &Path| UNUSED.iter().any(|name| folder.ends_with(name));
            if let Some(folder) = found.filter(|found| found.is_dir() && !is_unused(found)) {
                self.add(folder)?;
                let modules = self.entries.range(folder.to_owned()..).map(|(path, _)| path);
                let modules = modules.take_while(|path| path.starts_with(folder));
                let modules: Vec<PathBuf> =
                    modules.filter(|path| path.extension() == Some(OsStr::new("so"))).cloned().collect();
                self.add_libraries(&modules)?;
            }
        }
        if interpreter.is_some() { Ok(()) } else { self.add_libraries(&[program.to_owned()]) }
    }

    /// Adds a program without its debug information, which can be much larger than the program.
    ///
    /// Only for programs that do not read their own file.
    ///
    /// # Errors
    /// When something cannot be read, or a library is missing.
    pub fn add_stripped(&mut self, program: &Path) -> Result<(), MachineError> {
        self.add_program(program)?;
        let mut content = fs::read(program).map_err(at(program))?;
        content.truncate(loaded_bytes(&content).unwrap_or(content.len()));
        self.write_file(program, content);
        Ok(())
    }

    /// Adds the shared libraries that programs, or other libraries, name.
    fn add_libraries(&mut self, programs: &[PathBuf]) -> Result<(), MachineError> {
        if programs.is_empty() {
            return Ok(());
        }
        let output = Command::new("ldd").args(programs).stderr(Stdio::null()).output();
        let output = output.map_err(at(Path::new("ldd")))?;
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            // `libc.so.6 => /lib/libc.so.6 (0x…)`, or without a name the loader: `/lib64/ld-linux.so.2 (0x…)`.
            let (name, found) = line.trim().split_once(" => ").unwrap_or(("", line.trim()));
            if found == "not found" {
                let program = programs[0].clone();
                return Err(MachineError::MissingLibrary { program, library: name.into() });
            }
            let path = found.split(" (").next().unwrap_or_default();
            if path.starts_with('/') && !path.ends_with(':') {
                self.add(Path::new(path))?;
            }
        }
        Ok(())
    }

    /// Writes the archive.
    ///
    /// # Errors
    /// When a file cannot be read, or `out` cannot be written.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        for (number, (path, entry)) in (1..).zip(&self.entries) {
            let name = path.as_os_str().as_bytes().strip_prefix(b"/").unwrap_or_default();
            let (mode, content) = match entry {
                Entry::Folder => (0o040_755, Vec::new()),
                Entry::Link(target) => (0o120_777, target.as_os_str().as_bytes().to_vec()),
                Entry::Copy => (0o100_000 | path.metadata()?.permissions().mode() & 0o777, fs::read(path)?),
                Entry::Data(content) => (0o100_755, content.clone()),
            };
            write_entry(out, number, mode, name, &content)?;
        }
        write_entry(out, 0, 0, b"TRAILER!!!", &[])
    }
}

/// Writes one entry of the format `newc` (Linux, `Documentation/driver-api/early-userspace/buffer-format.rst`).
fn write_entry(out: &mut impl Write, number: u32, mode: u32, name: &[u8], content: &[u8]) -> io::Result<()> {
    const HEADER_BYTES: usize = 110;
    let (links, name_bytes) = (1, name.len() as u32 + 1);
    // Number, mode, owner, group, links, time, size, four numbers of devices, length of the name, checksum.
    let fields = [number, mode, 0, 0, links, 0, content.len() as u32, 0, 0, 0, 0, name_bytes, 0];
    write!(out, "070701")?;
    fields.iter().try_for_each(|field| write!(out, "{field:08x}"))?;
    let padding = |length: usize| &[0u8; 3][..length.wrapping_neg() % 4];
    out.write_all(name)?;
    out.write_all(&[0])?;
    out.write_all(padding(HEADER_BYTES + name.len() + 1))?;
    out.write_all(content)?;
    out.write_all(padding(content.len()))
}

/// How much of a program is loaded: the end of its last segment (ELF-64 object file format, program headers).
fn loaded_bytes(program: &[u8]) -> Option<usize> {
    let number = |place: usize, size: usize| {
        let bytes = program.get(place..place + size)?.iter().rev();
        Some(bytes.fold(0, |number, &byte| number << 8 | usize::from(byte)))
    };
    let is_supported = program.starts_with(b"\x7fELF\x02\x01");
    let (headers, size, count) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    let ends = (0..count).map(|header| {
        let place = headers + header * size;
        Some(number(place + 8, 8)? + number(place + 32, 8)?)
    });
    ends.collect::<Option<Vec<_>>>()?.into_iter().max().filter(|_| is_supported)
}

/// The programs that a script names in its first line; `None` if the file is not a script.
fn interpreter(program: &Path) -> io::Result<Option<Vec<PathBuf>>> {
    let mut line = Vec::new();
    BufReader::new(File::open(program)?.take(256)).read_until(b'\n', &mut line)?;
    let Some(line) = line.strip_prefix(b"#!") else {
        return Ok(None);
    };
    let line = String::from_utf8_lossy(line);
    let mut words = line.split_whitespace();
    let first = words.next().map(PathBuf::from);
    // `#!/usr/bin/env python3` searches for the interpreter.
    let is_search = first.as_deref().and_then(Path::file_name) == Some(OsStr::new("env"));
    let second = words.find(|word| is_search && !word.starts_with('-')).and_then(in_search_path);
    Ok(Some(first.into_iter().chain(second).collect()))
}

/// The program that a name means on the command line.
pub fn in_search_path(name: &str) -> Option<PathBuf> {
    which::which(name).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn an_archive_has_links_and_everything_behind_them() {
        let folder = tempfile::tempdir().expect("a folder");
        let root = folder.path().canonicalize().expect("a folder");
        fs::create_dir(root.join("real")).expect("a folder");
        fs::write(root.join("real/tool"), "#!/bin/sh\n").expect("a file");
        symlink("real", root.join("link")).expect("a link");
        let mut files = FileSystem::default();
        files.add(&root.join("link/tool")).expect("a file");
        let entry = |name: &str| files.entries.get(&root.join(name));
        assert!(matches!(entry("link"), Some(Entry::Link(target)) if target == Path::new("real")));
        assert!(matches!(entry("real/tool"), Some(Entry::Copy)));
        let mut archive = Vec::new();
        files.write(&mut archive).expect("an archive");
        assert_eq!(archive.len() % 4, 0);
        let names = archive.windows(6).filter(|bytes| bytes == b"070701").count();
        assert_eq!(names, files.entries.len() + 1, "each entry has a header, and there is an end");
    }

    #[test]
    fn a_stripped_program_still_runs() {
        let program = std::env::current_exe().expect("this test");
        let mut content = fs::read(&program).expect("a program");
        let length = loaded_bytes(&content).expect("a program");
        assert!(length < content.len(), "a test has debug information");
        content.truncate(length);
        let folder = tempfile::tempdir().expect("a folder");
        let (written, stripped) = (folder.path().join("written"), folder.path().join("test"));
        fs::write(&written, content).expect("a file");
        // A child of another test may have inherited the open file, and then Linux does not execute the file (`ETXTBSY`).
        assert!(Command::new("install").args([&written, &stripped]).status().expect("it starts").success());
        let output = Command::new(stripped).arg("--list").output().expect("it starts");
        assert!(String::from_utf8_lossy(&output.stdout).contains("a_stripped_program_still_runs"));
    }

    #[test]
    fn a_program_comes_with_its_libraries() {
        let mut files = FileSystem::default();
        files.add_program(Path::new("/bin/sh")).expect("a program");
        let has_library = files.entries.keys().any(|path| path.to_string_lossy().contains("libc."));
        assert!(has_library, "{:?}", files.entries.keys());
    }
}
