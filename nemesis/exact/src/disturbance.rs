//! Disturbs the scheduler of the machine. Threads get random priorities, which change from time to time, as in the chaos mode of `rr`: a
//! thread may wait for long although it could run.

use std::fs;
use std::time::{Duration, Instant};

use nix::libc;

/// How long threads keep their priorities.
const INTERVAL: Duration = Duration::from_millis(50);
/// The share of threads with a low priority, in percent.
const LOW_SHARE: u64 = 30;
/// The priorities that a thread can have, as for `nice`.
const PRIORITIES: [i32; 2] = [0, 19];

#[derive(Debug, Default)]
pub(crate) struct Disturbance {
    seed: u64,
    state: u64,
    next: Option<Instant>,
}

impl Disturbance {
    /// Goes on with `seed`. 0 stands for no disturbance.
    pub(crate) fn continue_with(&mut self, seed: u64) {
        if seed != self.seed {
            *self = Disturbance { seed, state: seed, next: None };
        }
        if seed == 0 || self.next.is_some_and(|next| Instant::now() < next) {
            return;
        }
        self.next = Some(Instant::now() + INTERVAL);
        for thread in threads() {
            let is_low = self.random() % 100 < LOW_SHARE;
            // SAFETY: a system call without pointers. The thread may have ended, which is no problem.
            unsafe { libc::setpriority(libc::PRIO_PROCESS, thread, PRIORITIES[usize::from(is_low)]) };
        }
    }

    /// The next random number (Steele, Lea and Flood 2014: SplitMix64).
    fn random(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

/// The numbers of all threads but those of the first process and of the kernel.
fn threads() -> Vec<u32> {
    let numbers = |folder: &str| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok()).collect::<Vec<_>>()
    };
    let mut threads: Vec<u32> = numbers("/proc")
        .into_iter()
        // Threads of the kernel have no memory.
        .filter(|&process| {
            process > 1
                && fs::read(format!("/proc/{process}/statm")).is_ok_and(|text| !text.starts_with(b"0 "))
        })
        .flat_map(|process| numbers(&format!("/proc/{process}/task")))
        .collect();
    threads.sort_unstable();
    threads
}
