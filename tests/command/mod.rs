//! Runs the `rafture` binary as a user does.
//!
//! The tests of `xtask` share this module. So the root of each test program has the paths `PROGRAM` and `REPOSITORY`.

mod folder;
mod run;
mod slots;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

pub(crate) use folder::Folder;
pub(crate) use run::Run;
use serde_json::Value;
pub(crate) use skipped_tests::skip;
pub(crate) use slots::{Load, reserve};

/// Timeout for everything that a test waits for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// `rafture` with these arguments, separated by spaces.
pub(crate) fn rafture(arguments: &str) -> Command {
    reserve(Load::Light);
    let mut command = Command::new(crate::PROGRAM);
    command.args(arguments.split_whitespace());
    command
}

/// The exit code and the output of a command.
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

pub(crate) fn end(command: &mut Command) -> Ended {
    reserve(Load::of(command));
    let Output { status, stdout, stderr } = command.output().expect("the binary runs");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    Ended { code: status.code().unwrap_or(-1), out: text(stdout), err: text(stderr) }
}

impl Ended {
    #[track_caller]
    pub(crate) fn with_code(self, code: i32) -> Ended {
        assert!(self.code == code, "not {code}, but {self}");
        self
    }

    /// Whether the standard output has this text. A summary may break its line at any space.
    pub(crate) fn says(&self, text: &str) -> bool {
        self.out.contains(text) || Vec::from_iter(self.out.lines().map(str::trim)).join(" ").contains(text)
    }

    /// The text may be in either stream.
    #[track_caller]
    pub(crate) fn assert_says(&self, code: i32, text: &str) {
        let has_text = self.says(text) || self.err.contains(text);
        assert!(self.code == code && has_text, "not {code} and `{text}`, but {self}");
    }

    /// The exit code is 254, and the only output is one error line with all these texts.
    #[track_caller]
    pub(crate) fn assert_refused(&self, texts: &[&str]) {
        let is_one_line = self.out.is_empty() && self.err.trim_end().lines().count() == 1;
        let has_texts = texts.iter().all(|text| self.err.contains(text));
        assert!(self.code == 254 && is_one_line && has_texts, "not refused with {texts:?}, but {self}");
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    pub(crate) fn lacks_something(&self) -> bool {
        self.code == 4 && self.err.contains("cannot run here")
    }

    /// Skips the test if this machine does not have what the command needs.
    pub(crate) fn if_possible(self) -> Option<Ended> {
        if self.lacks_something() {
            skip(&self.err);
        }
        (!self.lacks_something()).then_some(self)
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exit code {}:\n{}{}", self.code, self.out, self.err)
    }
}

/// Leaves the test unless the condition holds. The condition itself records the skip.
macro_rules! need {
    ($condition:expr) => {
        if !$condition {
            return;
        }
    };
}
pub(crate) use need;

/// Whether a program succeeds with these arguments. Skips the test if not.
pub(crate) fn has(program: &str, arguments: &[&str]) -> bool {
    let works = Command::new(program).args(arguments).output().is_ok_and(|ended| ended.status.success());
    if !works {
        skip(&format!("`{program} {}` does not work here", arguments.join(" ")));
    }
    works
}

pub(crate) fn has_python() -> bool {
    has("python3", &["--version"])
}

pub(crate) fn has_disk_faults() -> bool {
    rafture_nemesis::disk::missing_requirement().inspect(|reason| skip(reason)).is_none()
}

pub(crate) fn in_repository(path: &str) -> PathBuf {
    Path::new(crate::REPOSITORY).join(path)
}

/// Waits for a fact, for [`TIMEOUT`] at most.
#[track_caller]
pub(crate) fn wait_for<T>(what: &str, found: impl FnMut() -> Option<T>) -> T {
    wait_within(TIMEOUT, what, found)
}

#[track_caller]
pub(crate) fn wait_within<T>(limit: Duration, what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + limit;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < end, "{what}: not within {limit:?}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// The command lines that name a folder. Null bytes separate their words.
pub(crate) fn processes_with(folder: &Path) -> impl Iterator<Item = String> {
    let processes = fs::read_dir("/proc").expect("processes").flatten();
    let lines = processes.filter_map(|process| fs::read_to_string(process.path().join("cmdline")).ok());
    lines.filter(|line| line.contains(folder.to_str().expect("a path")))
}

/// Runs the task for all items at the same time, as far as there are free slots.
pub(crate) fn at_once<T: Sync>(items: &[T], task: impl Fn(&T) + Sync) {
    slots::release();
    // The list of skipped tests has the names of their threads.
    let named = || thread::Builder::new().name(thread::current().name().unwrap_or_default().into());
    // The scope panics if a task does.
    thread::scope(|scope| {
        for item in items {
            named().spawn_scoped(scope, || task(item)).expect("a thread");
        }
    });
}
