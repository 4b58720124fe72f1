//! The core dump of a node that has crashed. The machine's `kernel.core_pattern` is never changed, so this works only if that pattern is a
//! plain name: the kernel then writes into the working directory of the node.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::family::living;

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
    // Under disk faults, the data is another file system. The holes of a dump can be terabytes.
    let copy = |_| io::copy(&mut File::open(dump)?.take(BYTES_MAX), &mut File::create(kept)?).map(drop);
    fs::rename(dump, kept).or_else(copy).inspect_err(|_| drop(fs::remove_file(kept)))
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
    #[test]
    fn only_dumps_in_the_working_directory_are_asked_for() {
        let found =
            ["core\n", "core.%e.%p\n", "/var/crash/core\n", "|apport %p\n", "%e\n"].map(super::prefix);
        assert_eq!(found, [Some("core".into()), Some("core.".into()), None, None, None]);
    }
}
