//! Printing that cannot panic. A full disk or a closed pipe for the console must not end a run before its results are stored.
//!
//! These macros replace those of the standard library in this crate and in `rafture`. They mask the passwords of descriptions, because CI jobs and
//! nights store what is printed.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::OnceLock;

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
        io::stderr().write_all(Secrets::known().mask(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Why some of the standard output was lost, if so.
pub fn loss() -> Option<&'static io::Error> {
    LOSS.get()
}
