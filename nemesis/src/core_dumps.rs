//! The core dump of a node that has crashed. The machine's `kernel.core_pattern` is never changed, so this works only if that pattern is a
//! plain name: the kernel then writes into the working directory of the node.
//!
//! A dump has the node's environment, and so the secrets of a CI job, which uploads the whole store. So it is moved to a private folder
//! outside of the store. A note beside the folder of the node has its path, and the dump is deleted when that note is gone.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Whence, lseek};

use crate::family::living;
use crate::node_spec::unmounted_data;

/// The name of a kept dump.
pub const CORE: &str = "core";
/// Each kept dump has a folder there. Unlike `/tmp`, it is on a disk, and unlike the user's cache, no CI job saves it.
const OUTSIDE: &str = "/var/tmp";
const FOLDER_PREFIX: &str = "rafture-core-dump-";
/// The link from that folder back to the note.
const NOTE_LINK: &str = "note";
/// The kernel cuts a dump off at this size.
const BYTES_MAX: u64 = 512 << 20;
/// Faults wait this long for a dump. On a disk that hangs, it would never end.
const WRITE_TIME: Duration = Duration::from_secs(3);

/// What the name of each dump begins with. `None` if dumps go elsewhere.
static PREFIX: LazyLock<Option<String>> =
    LazyLock::new(|| prefix(&fs::read_to_string("/proc/sys/kernel/core_pattern").ok()?));

fn prefix(pattern: &str) -> Option<String> {
    let is_name = !pattern.contains('/') && !pattern.starts_with(['|', '@']);
    pattern.trim_end().split('%').next().filter(|start| is_name && !start.is_empty()).map(str::to_owned)
}

/// Whether dumps can be kept on this machine.
pub(crate) fn are_possible() -> bool {
    PREFIX.is_some()
}

/// Lets the calling process write a dump. It makes only system calls.
pub(crate) fn allow() -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_CORE)?;
    setrlimit(Resource::RLIMIT_CORE, soft.max(hard.min(BYTES_MAX)), hard)
}

/// Whether this thread writes its dump to this file.
pub(crate) fn is_written(thread: u32, file: &Path) -> bool {
    has_name(file) && is_dumping(thread)
}

/// Waits for the end of those of these processes that write a dump. A fault that killed the node meanwhile would hide the crash.
pub(crate) fn await_written(mut processes: Vec<u32>) {
    let began = Instant::now();
    processes.retain(|&process| is_dumping(process));
    while !processes.is_empty() && began.elapsed() < 2 * WRITE_TIME {
        for process in processes.iter().filter(|_| began.elapsed() > WRITE_TIME) {
            // That cuts the dump off. The exit status stays that of the crash.
            let _ = kill(Pid::from_raw(process.cast_signed()), Signal::SIGKILL);
        }
        std::thread::sleep(Duration::from_millis(2));
        processes.retain(|&process| living(process).is_some());
    }
}

/// The dumps in a folder.
pub(crate) fn find(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    all.filter(|path| has_name(path) && path.is_file() && is_dump(path)).collect()
}

/// Whether a regular file is a dump. A program's own file may have such a name too, so the header decides.
pub fn is_dump(file: &Path) -> bool {
    let mut header = [0; 18];
    File::open(file).and_then(|mut file| file.read_exact(&mut header)).is_ok()
        && header.starts_with(b"\x7fELF")
        && header.ends_with(&libc::ET_CORE.to_ne_bytes())
}

/// The file with the path of the dump of the node that has this folder: `nodes/n1.core-dump.txt`.
pub fn note(node: &Path) -> PathBuf {
    node.with_added_extension("core-dump.txt")
}

/// The dump of the node that has this folder, if one is kept.
pub fn kept(node: &Path) -> Option<PathBuf> {
    let dump = PathBuf::from(fs::read_to_string(note(node)).ok()?.trim_end());
    // Nodes can write beside their folders, so the note alone proves nothing.
    let back = fs::read_link(dump.with_file_name(NOTE_LINK)).ok()?;
    (is_own_folder(dump.parent()?) && back == note(node).canonicalize().ok()?).then_some(dump)
}

/// Moves a dump out of the data of the running node that has this folder.
pub(crate) fn keep(dump: &Path, node: &Path) -> io::Result<()> {
    // Under disk faults, the data is another file system, which does not say where a file has holes. The folder behind it does.
    let behind = unmounted_data(node).join(dump.file_name().unwrap_or_default());
    // An emulated machine has no place outside, and a note needs its real path. Then the run moves the dump on at its end.
    let outside = (!crate::fixed_path::has(node)).then(|| copy_out(&behind, node).ok()).flatten();
    outside.map_or_else(|| copy_sparse(&File::open(&behind)?, &File::create(node.join(CORE))?), Ok)
}

/// Copies a dump out of the store, and writes the note for the node that has this folder. The caller deletes `dump`.
///
/// # Errors
/// If that node has a dump already, or there is no room.
pub fn copy_out(dump: &Path, node: &Path) -> io::Result<()> {
    let note = note(&node.canonicalize()?);
    if note.exists() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    let private = Permissions::from_mode(0o700);
    let folder = tempfile::Builder::new().prefix(FOLDER_PREFIX).permissions(private).tempdir_in(OUTSIDE)?;
    let kept = folder.path().join(CORE);
    copy_sparse(&File::open(dump)?, &File::create(&kept)?)?;
    // In this order, so that no other process finds a link without a note.
    fs::write(&note, format!("{}\n", kept.display()))?;
    symlink(note, folder.keep().join(NOTE_LINK))
}

/// Deletes the kept dumps whose notes are gone, because their runs or the data of their nodes were deleted.
pub fn remove_unused() {
    for entry in fs::read_dir(OUTSIDE).into_iter().flatten().flatten() {
        let link = entry.path().join(NOTE_LINK);
        if is_own_folder(&entry.path()) && link.is_symlink() && link.try_exists().is_ok_and(|exists| !exists)
        {
            // It may belong to another user.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn is_own_folder(folder: &Path) -> bool {
    folder.parent() == Some(Path::new(OUTSIDE))
        && folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with(FOLDER_PREFIX))
        && !folder.is_symlink()
}

/// The holes of a dump can be terabytes, and the stack of the main thread comes after them. Like the kernel, this counts only the data.
fn copy_sparse(mut from: &File, mut to: &File) -> io::Result<()> {
    let (mut end, mut room) = (0, BYTES_MAX);
    while room > 0 {
        let start = match lseek(from, end, Whence::SeekData) {
            Err(Errno::ENXIO) => break,
            start => start?,
        };
        end = lseek(from, start, Whence::SeekHole)?;
        from.seek(SeekFrom::Start(start.cast_unsigned()))?;
        to.seek(SeekFrom::Start(start.cast_unsigned()))?;
        room -= io::copy(&mut from.take(room.min((end - start).cast_unsigned())), &mut to)?;
    }
    to.set_len(from.metadata()?.len())
}

fn has_name(file: &Path) -> bool {
    PREFIX
        .as_ref()
        .zip(file.file_name())
        .is_some_and(|(prefix, name)| name.to_string_lossy().starts_with(prefix))
}

fn is_dumping(process: u32) -> bool {
    fs::read_to_string(format!("/proc/{process}/status"))
        .is_ok_and(|status| status.contains("CoreDumping:\t1"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, MetadataExt};

    #[test]
    fn a_copy_keeps_the_holes_and_the_stack_behind_them() {
        let ([from, to], stack_at) =
            ([(); 2].map(|()| tempfile::tempfile().expect("a file")), 4 * super::BYTES_MAX);
        from.write_all_at(b"header", 0).and_then(|()| from.write_all_at(b"stack", stack_at)).expect("room");
        super::copy_sparse(&from, &to).expect("room");
        let mut stack = [0; 5];
        to.read_exact_at(&mut stack, stack_at).expect("the end");
        assert!(&stack == b"stack" && to.metadata().expect("a file").blocks() < 2048);
    }

    #[test]
    fn only_dumps_in_the_working_directory_are_asked_for() {
        let found =
            ["core\n", "core.%e.%p\n", "/var/crash/core\n", "|apport %p\n", "%e\n"].map(super::prefix);
        assert_eq!(found, [Some("core".into()), Some("core.".into()), None, None, None]);
    }
}
