//! Ctrl-C and SIGTERM: the first one asks a command to finish early, the second one ends the process.

use std::io;
use std::time::{Duration, Instant};

use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::error::Error;

/// Exit code of a process that was interrupted twice, as shells expect it after Ctrl-C.
const INTERRUPTED: i32 = 130;
/// Signals within this time are one request. `timeout` and `sudo` signal their child, and its process group gets the signal too.
const SAME_REQUEST: Duration = Duration::from_secs(1);

/// Both signals. Must be made inside a tokio runtime.
struct Signals(Signal, Signal);

impl Signals {
    fn listen() -> io::Result<Signals> {
        Ok(Signals(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?))
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
        }
    }
}

/// Waits for the first Ctrl-C or SIGTERM.
pub async fn interrupted() {
    match Signals::listen() {
        Ok(mut signals) => signals.next().await,
        // Without a handler, the signal ends the process by itself.
        Err(_) => std::future::pending().await,
    }
}

/// A channel that becomes `true` at the first Ctrl-C or SIGTERM. `reaction` tells the user what the command does then.
/// The second signal ends the process; its nodes and namespaces end with it.
///
/// Starts a thread, so call it after the process has changed its privileges.
pub fn watch(reaction: &'static str) -> Result<watch::Receiver<bool>, Error> {
    let (stop, stopped) = watch::channel(false);
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let wait = move || {
        runtime.block_on(async {
            let Ok(mut signals) = Signals::listen() else { return };
            signals.next().await;
            let first = Instant::now();
            stop.send_replace(true);
            tracing::info!("\nstopping: {reaction}\npress Ctrl-C again to quit at once");
            signals.next().await;
            while first.elapsed() < SAME_REQUEST {
                signals.next().await;
            }
            std::process::exit(INTERRUPTED);
        });
    };
    std::thread::Builder::new().name("signals".into()).spawn(wait)?;
    Ok(stopped)
}
