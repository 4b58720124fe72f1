//! The core dump of a node that has crashed. The machine's `kernel.core_pattern` is never changed, so this works only if that pattern is a
//! plain name: the kernel then writes into the working directory of the node.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Whence, lseek};

use crate::family::living;
use crate::node_spec::unmounted_data;

/// The name of a kept dump, in the folder of its node.
pub const CORE: &str = "core";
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

/// The dumps in a folder. A program's own file may have such a name too, so the header decides.
pub(crate) fn find(folder: &Path) -> Vec<PathBuf> {
    let is_dump = |path: &PathBuf| {
        let mut header = [0; 18];
        File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
            && header.starts_with(b"\x7fELF")
            && header.ends_with(&libc::ET_CORE.to_ne_bytes())
    };
    let all = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    all.filter(|path| has_name(path) && path.is_file()).filter(is_dump).collect()
}

/// Moves a dump out of the data of its node.
pub(crate) fn keep(dump: &Path, kept: &Path) -> io::Result<()> {
    // Under disk faults, the data is another file system, which does not say where a file has holes. The folder behind it does.
    let copy = |_| {
        let data = unmounted_data(kept.parent().unwrap_or(kept));
        copy_sparse(&File::open(data.join(dump.file_name().unwrap_or_default()))?, &File::create(kept)?)
    };
    fs::rename(dump, kept).or_else(copy).inspect_err(|_| drop(fs::remove_file(kept)))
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
