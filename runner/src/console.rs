//! Printing that cannot panic. A full disk or a closed pipe for the console must not end a run before its results are stored.
//!
//! These macros replace those of the standard library in this crate and in `rafture`. They mask the passwords of descriptions, because CI jobs and
//! nights store what is printed.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use indicatif::{ProgressBar, ProgressStyle};
use rafture_workloads::systems::described::Secrets;

#[macro_export]
macro_rules! print {
    ($($part:tt)+) => { $crate::console::write(format_args!($($part)+)) };
}

#[macro_export]
macro_rules! println {
    () => { $crate::print!("\n") };
    ($($part:tt)+) => { $crate::print!("{}\n", format_args!($($part)+)) };
}

#[macro_export]
macro_rules! eprintln {
    ($($part:tt)+) => { _ = std::io::Write::write_all(&mut $crate::console::Messages, format!("{}\n", format_args!($($part)+)).as_bytes()) };
}

static LOSS: OnceLock<io::Error> = OnceLock::new();

/// Writes to the standard output.
pub fn write(text: Arguments<'_>) {
    let text = text.to_string();
    // A reader that has closed its pipe wants no more.
    if let Some(error) = io::stdout()
        .write_all(Secrets::known().mask(&text).as_bytes())
        .err()
        .filter(|error| error.kind() != ErrorKind::BrokenPipe)
    {
        LOSS.get_or_init(|| error);
    }
}

/// The standard error. Each write must be a whole message.
pub struct Messages;

impl Write for Messages {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let write =
            || io::stderr().write_all(Secrets::known().mask(&String::from_utf8_lossy(bytes)).as_bytes());
        let status = status().clone();
        status.map_or_else(write, |line| line.suspend(write))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The last line of a terminal, which changes. Messages appear above it. It disappears when it is dropped.
pub struct StatusLine(ProgressBar);

impl StatusLine {
    /// `None` if the standard error is no terminal.
    pub fn open() -> Option<StatusLine> {
        let style = ProgressStyle::with_template("{wide_msg}").expect("the template is constant");
        let line = Some(ProgressBar::no_length().with_style(style)).filter(|line| !line.is_hidden());
        status().clone_from(&line);
        line.map(StatusLine)
    }

    pub fn show(&self, text: String) {
        self.0.set_message(text);
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        *status() = None;
        self.0.finish_and_clear();
    }
}

fn status() -> MutexGuard<'static, Option<ProgressBar>> {
    static LINE: Mutex<Option<ProgressBar>> = Mutex::new(None);
    LINE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why some of the standard output was lost, if so.
pub fn loss() -> Option<&'static io::Error> {
    LOSS.get()
}
