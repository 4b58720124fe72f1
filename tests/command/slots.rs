//! Limits how many clusters the tests run at once. An overloaded machine causes elections and timeouts that no test has asked for.
//!
//! Each core has a few slots. A test takes slots before it starts a command, and keeps them until its thread ends. So a test with many
//! short commands waits only once.

use std::cell::RefCell;
use std::num::NonZero;
use std::process::Command;
use std::sync::{Condvar, Mutex};

/// A cluster at a low rate needs up to a third of a core. With four of them on each core, leaders change without a fault.
const SLOTS_PER_CORE: usize = 2;

/// How much of the machine a test needs.
#[derive(Clone, Copy)]
pub(crate) enum Load {
    /// A cluster at a low rate, or a short command.
    Light,
    /// A command that keeps a core busy, or a cluster of large servers.
    Heavy,
    /// No other test may run, because a short delay would fail this one.
    Alone,
}

impl Load {
    pub(super) fn of(command: &Command) -> Load {
        let has = |word: &str| command.get_args().any(|argument| argument == word);
        let is_compiler = ["cargo", "go"].iter().any(|name| command.get_program() == *name);
        if is_compiler || names_large_server(command) {
            return Load::Heavy;
        }
        match command.get_args().next().and_then(|name| name.to_str()) {
            // Without a rate, the clients send as fast as they can.
            Some("run" | "bench") if !has("--rate") || has("--exact") => Load::Heavy,
            Some("sim" | "tune" | "hunt" | "compare" | "replay" | "defects" | "record") => Load::Heavy,
            Some("world" | "figure16" | "study") => Load::Heavy,
            _ => Load::Light,
        }
    }

    fn slots(self) -> usize {
        match self {
            Load::Light => 1,
            Load::Heavy => SLOTS_PER_CORE,
            Load::Alone => SLOTS_PER_CORE * std::thread::available_parallelism().map_or(1, NonZero::get),
        }
    }
}

/// Even at a low rate, four clusters of etcd starve each other on two cores. The servers of description files are small.
fn names_large_server(command: &Command) -> bool {
    let system = command.get_args().skip_while(|argument| *argument != "--system").nth(1);
    system.is_some_and(|name| name != "rafture" && !name.to_string_lossy().ends_with(".toml"))
}

static TAKEN: Mutex<usize> = Mutex::new(0);
static RETURNED: Condvar = Condvar::new();
/// Only its holder waits for slots. Otherwise light tests would overtake a heavy one for ever.
static TURN: Mutex<()> = Mutex::new(());

struct Held(usize);

impl Drop for Held {
    fn drop(&mut self) {
        *TAKEN.lock().expect("no holder panics") -= self.0;
        RETURNED.notify_one();
    }
}

thread_local! {
    static HELD: RefCell<Option<Held>> = const { RefCell::new(None) };
}

/// Waits until this thread has at least the slots for `load`.
pub(crate) fn reserve(load: Load) {
    let (needed, all) = (load.slots(), Load::Alone.slots());
    if HELD.with_borrow(|held| held.as_ref().is_some_and(|held| held.0 >= needed)) {
        return;
    }
    // Two threads that kept their slots while they wait for more would deadlock.
    release();
    let _turn = TURN.lock().expect("no holder panics");
    let taken = TAKEN.lock().expect("no holder panics");
    *RETURNED.wait_while(taken, |taken| *taken + needed > all).expect("no holder panics") += needed;
    HELD.set(Some(Held(needed)));
}

/// Returns the slots of this thread. A thread must do so before it waits for another one that needs slots.
pub(super) fn release() {
    HELD.take();
}
