//! Judges the rules of an own workload while its history grows. Only successes count for a rule, so a later operation cannot mend it.

use std::path::Path;
use std::time::{Duration, Instant};

use rafture_workloads::systems::described::own::{OwnWorkload, Ruling};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::history::read_values;

const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Each look reads the whole history. So the pause after it is this many times as long as it took.
const PAUSE_FACTOR: u32 = 20;

/// Ends when the file `history` breaks a rule. `part` is the name of the workload if the file has several.
pub(super) async fn await_broken_rule(workload: &OwnWorkload, history: &Path, part: Option<&str>) {
    let mut pause = INTERVAL_MIN;
    loop {
        sleep(pause).await;
        let (workload, path, part) = (workload.clone(), history.to_owned(), part.map(str::to_owned));
        let began = Instant::now();
        // The last line may be incomplete. The check at the end of the run reports all other errors.
        let is_broken = spawn_blocking(move || {
            read_values(&path, part.as_deref(), true).is_ok_and(|history| {
                workload.rulings(&history).iter().any(|one| matches!(one, Ruling::Broken(_)))
            })
        });
        if is_broken.await.unwrap_or(false) {
            return;
        }
        pause = INTERVAL_MIN.max(PAUSE_FACTOR * began.elapsed());
    }
}
