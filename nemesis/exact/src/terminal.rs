//! Connects the terminal of this process with a shell in a machine.

use std::io::{self, IsTerminal, Read, Write};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::thread::{self, sleep};
use std::time::Duration;

use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};

use crate::mailbox::{INPUT, Mailbox, OUTPUT};

const INTERVAL: Duration = Duration::from_millis(10);
/// What a terminal sends at the end of the input (Ctrl-D).
const END: u8 = 4;

/// Passes on what is typed here and what the shell prints, until `has_ended`.
pub(crate) fn connect(mailbox: &mut Mailbox, mut has_ended: impl FnMut() -> bool) -> io::Result<()> {
    let _raw = io::stdin().is_terminal().then(Raw::new).transpose()?;
    let typed = read_input();
    let mut waiting = Vec::new();
    loop {
        let is_over = has_ended();
        let printed = mailbox.read(OUTPUT);
        io::stdout().write_all(&printed)?;
        io::stdout().flush()?;
        if is_over {
            return Ok(());
        }
        match typed.try_recv() {
            Ok(bytes) => waiting.extend(bytes),
            Err(TryRecvError::Empty | TryRecvError::Disconnected) if printed.is_empty() => sleep(INTERVAL),
            Err(_) => {}
        }
        let written = mailbox.write(INPUT, &waiting);
        waiting.drain(..written);
    }
}

/// Reads the standard input on a thread of its own, because that can take forever.
fn read_input() -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = [0; 4096];
        loop {
            let length = io::stdin().read(&mut bytes).unwrap_or(0);
            let typed = if length == 0 { vec![END] } else { bytes[..length].to_vec() };
            if sender.send(typed).is_err() || length == 0 {
                return;
            }
        }
    });
    receiver
}

/// While this exists, the terminal passes on every key. The shell in the machine gives them their meaning.
struct Raw(Termios);

impl Raw {
    fn new() -> io::Result<Raw> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        cfmakeraw(&mut raw);
        tcsetattr(io::stdin(), SetArg::TCSANOW, &raw)?;
        Ok(Raw(before))
    }
}

impl Drop for Raw {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), SetArg::TCSANOW, &self.0);
    }
}
