//! The identity of a controller, which is the process that runs a test. Its nodes carry it, so that orphans can be found.

use procfs::process::Process;

/// The environment variable of a node, or of another process of a run, that has the controller, as `pid:starttime`.
pub const CONTROLLER_VARIABLE: &str = "RAFTURE_CONTROLLER";

/// This process as `pid:starttime`. No other process ever has both.
pub fn controller() -> String {
    let process = std::process::id();
    format!("{process}:{}", start_time(process.cast_signed()).unwrap_or_default())
}

/// Whether the process `pid:starttime` is alive.
pub fn is_alive(controller: &str) -> bool {
    controller.split_once(':').is_some_and(|(process, start)| {
        let time = process.parse().ok().and_then(start_time);
        time.is_some_and(|time| start.parse() == Ok(time))
    })
}

/// The start of a living process, in clock ticks since the machine booted.
fn start_time(process: i32) -> Option<u64> {
    let stat = Process::new(process).ok()?.stat().ok()?;
    (!matches!(stat.state, 'Z' | 'X')).then_some(stat.starttime)
}
