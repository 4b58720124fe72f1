//! Faults of clocks: the wall clock and the monotonic clock of an unmodified process show a wrong time.
//!
//! Programs read clocks through the vDSO, a few functions that the kernel maps into every process. [`ProcessClocks`] replaces the first
//! instructions of these functions with jumps to code of our own. Only one process sees this, because its pages are copied at the first write.
//! Direct system calls and the timers of the kernel are not changed. Nothing can be left behind: a process that is started again has a new vDSO.
//!
//! Programs may rely on a monotonic clock that never goes back, so it never does. It jumps forward, or runs too fast or too slowly. If it is
//! ahead when the fault ends, it runs at half its speed until it is right.
//!
//! | module | what it has |
//! |---|---|
//! | `process` | changes, reads and restores the clocks of the processes of a node |
//! | `waits` | ends timed waits whose deadline has passed by the changed clock |
//! | `patch` | reads and writes the vDSO of one process |
//! | `threads` | stops all threads of the process meanwhile (ptrace) |
//! | `vdso` | finds the functions of the vDSO, and room for the code |
//! | `code` | the machine code |

use std::fmt;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;

#[cfg(target_arch = "x86_64")]
mod code;
#[cfg(target_arch = "x86_64")]
mod patch;
#[cfg(target_arch = "x86_64")]
mod process;
#[cfg(not(target_arch = "x86_64"))]
#[path = "unsupported.rs"]
mod process;
#[cfg(target_arch = "x86_64")]
mod threads;
#[cfg(target_arch = "x86_64")]
mod vdso;
#[cfg(target_arch = "x86_64")]
mod waits;

pub use process::ProcessClocks;
#[cfg(target_arch = "x86_64")]
pub use threads::StoppedThreads;

/// Time after which a clock with a wrong speed is wrong enough to be measured.
pub(crate) const SKEW_SHOWS_AFTER_MS: u64 = 25;
/// The largest sum of [`ClockReading::error_ns`] and [`ClockReading::uncertain_ns`] that proves a change.
pub const EXACT_NS: i64 = 1_000_000;

/// How one clock deviates from the true time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Deviation {
    /// It is right.
    None,
    /// It is ahead by this many nanoseconds.
    Jump(i64),
    /// It runs at a wrong speed: 0.1 is 10 % too fast, -0.1 is 10 % too slow.
    Skew(f64),
    /// It is ahead by this many nanoseconds, and right, in turns. Each turn takes two to this power of nanoseconds.
    Strobe(i64, u8),
    /// It runs too fast and too slowly by this share, in turns. Each turn takes two to this power of nanoseconds.
    Sway(f64, u8),
}

/// A change of the clocks of a process.
///
/// 1. At least one clock deviates.
/// 2. The monotonic clock never goes back: it jumps only forward, has no strobe, and loses less than its whole speed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ClockChange {
    wall: Deviation,
    monotonic: Deviation,
}

/// What a process read from one of its clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    /// How far it is ahead of the true time.
    pub ahead_ns: i64,
    /// The length of the interval in which it was read.
    pub uncertain_ns: i64,
    /// How far it is from the intended time, at any moment of this interval.
    pub error_ns: i64,
}

/// A deviation as numbers for the machine code; see `code`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Formula {
    fold: i64,
    mask: i64,
    /// A fixed-point number with 32 fractional bits.
    rate: i64,
    jump_ns: i64,
    gate: i64,
    floor_ns: i64,
}

impl ClockChange {
    /// A change of both clocks.
    ///
    /// # Panics
    /// When it changes nothing, or the monotonic clock would go back.
    pub fn new(wall: Deviation, monotonic: Deviation) -> ClockChange {
        assert!((wall, monotonic) != (Deviation::None, Deviation::None), "no clock is changed");
        let never_goes_back = match monotonic {
            Deviation::None => true,
            Deviation::Jump(by_ns) => by_ns >= 0,
            Deviation::Skew(rate) => rate > -1.0,
            Deviation::Sway(rate, _) => rate.abs() < 1.0,
            Deviation::Strobe(..) => false,
        };
        assert!(never_goes_back, "a monotonic clock must not go back: {monotonic:?}");
        ClockChange { wall, monotonic }
    }

    /// Whether it takes a while until the clocks are measurably wrong.
    pub(crate) fn is_gradual(&self) -> bool {
        [self.wall, self.monotonic]
            .iter()
            .any(|deviation| matches!(deviation, Deviation::Skew(_) | Deviation::Sway(..)))
    }

    /// Checks whether a process read what this change intends. Returns the evidence.
    ///
    /// # Errors
    /// What it read instead.
    pub fn check(&self, [wall, monotonic]: [ClockReading; 2]) -> Result<String, String> {
        let clocks = [("wall clock", wall, self.wall), ("monotonic clock", monotonic, self.monotonic)];
        let describe = |(name, reading, deviation): (&str, ClockReading, Deviation)| {
            let read = match deviation {
                Deviation::None => "is right".to_owned(),
                _ => format!("reads {:+.3} ms", reading.ahead_ns as f64 / 1e6),
            };
            let exact_ms = (reading.uncertain_ns + reading.error_ns) as f64 / 1e6;
            format!("{name} {read} (to {exact_ms:.3} ms)")
        };
        let is_proven = |(_, reading, deviation): (&str, ClockReading, Deviation)| {
            let is_visible = match deviation {
                Deviation::Jump(_) | Deviation::Skew(_) => reading.ahead_ns.abs() > reading.uncertain_ns,
                // A strobe and a sway are right at times.
                Deviation::None | Deviation::Strobe(..) | Deviation::Sway(..) => true,
            };
            is_visible && reading.uncertain_ns + reading.error_ns < EXACT_NS
        };
        let text = clocks.map(describe).join(", ");
        match clocks.into_iter().all(is_proven) {
            true => Ok(text),
            false => Err(format!("{text}, which was not intended")),
        }
    }
}

impl Deviation {
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only the machine code uses it"))]
    fn formula(self) -> Formula {
        let turn = |power: u8| 1i64 << power;
        match self {
            Deviation::None => Formula::RIGHT,
            Deviation::Jump(jump_ns) => Formula { jump_ns, ..Formula::RIGHT },
            Deviation::Skew(rate) => Formula::skew(rate),
            Deviation::Strobe(jump_ns, power) => Formula { jump_ns, gate: turn(power), ..Formula::RIGHT },
            Deviation::Sway(rate, power) => {
                Formula { fold: turn(power), mask: turn(power) - 1, ..Formula::skew(rate) }
            }
        }
    }
}

impl Formula {
    const RIGHT: Formula = Formula { fold: 0, mask: -1, rate: 0, jump_ns: 0, gate: 0, floor_ns: i64::MIN };

    fn skew(rate: f64) -> Formula {
        Formula { rate: (rate * f64::from(1u32 << 31) * 2.0) as i64, ..Formula::RIGHT }
    }

    /// How far the clock is ahead after this time. The machine code calculates the same.
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only the machine code uses it"))]
    fn ahead_ns(&self, passed_ns: i64) -> i64 {
        let folded = if passed_ns & self.fold == 0 { passed_ns } else { !passed_ns } & self.mask;
        let gained = ((i128::from(folded) * i128::from(self.rate)) >> 32) as i64;
        let ahead = if passed_ns & self.gate == 0 { gained + self.jump_ns } else { 0 };
        ahead.max(self.floor_ns)
    }
}

impl fmt::Display for Deviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let speed = |rate: f64| if rate < 0.0 { "slow" } else { "fast" };
        let turn_ms = |power: u8| (1i64 << power) as f64 / 1e6;
        match *self {
            Deviation::None => write!(f, "right"),
            Deviation::Jump(by_ns) => write!(f, "{:+.3} s", by_ns as f64 / 1e9),
            Deviation::Skew(rate) => write!(f, "{:.1} % {}", rate.abs() * 100.0, speed(rate)),
            Deviation::Strobe(by_ns, power) => {
                write!(f, "{:+.3} s and back, {:.0} ms each", by_ns as f64 / 1e9, turn_ms(power))
            }
            Deviation::Sway(rate, power) => {
                let (one, other) = (speed(rate), speed(-rate));
                write!(
                    f,
                    "{:.1} % {one} and {other} by turns, {:.0} ms each",
                    rate.abs() * 100.0,
                    turn_ms(power)
                )
            }
        }
    }
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.wall, self.monotonic) {
            (wall, Deviation::None) => write!(f, "wall clock {wall}"),
            (Deviation::None, monotonic) => write!(f, "monotonic clock {monotonic}"),
            (wall, monotonic) => write!(f, "wall clock {wall}, monotonic clock {monotonic}"),
        }
    }
}

/// Changes the clocks of an idle process, to see whether that is possible here. Returns the evidence.
///
/// # Errors
/// Why it is not possible.
pub fn check() -> Result<String, String> {
    let mut command = Command::new("/bin/sh");
    let waiting = command.args(["-c", "echo ready; read line"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    // SAFETY: between fork and exec, only one system call is made.
    let waiting = unsafe { waiting.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    let mut child = waiting.spawn().map_err(|error| format!("/bin/sh: {error}"))?;
    // Before its first output, the process may still run the code of this program.
    let ready = child.stdout.as_mut().map(|output| output.read_exact(&mut [0]));
    let checked = match ready {
        Some(Ok(())) => check_on(child.id()),
        _ => Err("/bin/sh printed nothing".into()),
    };
    // If this fails, it ends with this thread.
    let _ = child.kill().and_then(|()| child.wait());
    checked
}

fn check_on(process: u32) -> Result<String, String> {
    let change = ClockChange::new(Deviation::Jump(5_000_000_000), Deviation::Jump(1_000_000_000));
    let changed = ProcessClocks::of(process).and_then(|mut clocks| {
        drop(clocks.set(&change)?);
        let result = (clocks.took(), clocks.read()?);
        clocks.restore()?;
        Ok(result)
    });
    let (took, readings) = changed.map_err(|error| error.to_string())?;
    change.check(readings).map(|_| format!("the clocks of a process were changed in {took:.1?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formula_adds_its_deviation() {
        let ahead = |deviation: Deviation, passed_ms: i64| {
            deviation.formula().ahead_ns(passed_ms * 1_000_000) / 1_000_000
        };
        assert_eq!(ahead(Deviation::Jump(-7_000_000), 1000), -7);
        assert_eq!(
            (ahead(Deviation::Skew(0.25), 1000), ahead(Deviation::Skew(-0.5), 3_600_000)),
            (250, -1_800_000)
        );
        let strobe = Deviation::Strobe(50_000_000, 24); // 16.8 ms
        assert_eq!([1, 16, 17, 33, 34].map(|ms| ahead(strobe, ms)), [50, 50, 0, 0, 50]);
        let sway = Deviation::Sway(0.5, 27); // 134 ms
        assert_eq!([0, 100, 134, 168, 268, 369].map(|ms| ahead(sway, ms)), [0, 50, 67, 50, 0, 50]);
    }

    #[test]
    fn a_change_names_both_clocks() {
        let change = ClockChange::new(Deviation::Jump(12_300_000_000), Deviation::Skew(-0.123));
        assert_eq!(change.to_string(), "wall clock +12.300 s, monotonic clock 12.3 % slow");
    }

    #[test]
    #[should_panic(expected = "must not go back")]
    fn a_monotonic_clock_is_not_sent_back() {
        let _ = ClockChange::new(Deviation::None, Deviation::Jump(-1));
    }
}
