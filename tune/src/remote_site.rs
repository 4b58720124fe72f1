//! What longer election timeouts at a remote site change: how often its nodes lead, and how long outages are. It is simulated.

use rafture_reports::tune::{Section, Spread, Timing, duration};
use rafture_simulated_node::elections::{LeaderFault, Settled};
use serde_json::{Value, json};

use super::simulated::Simulator;

/// The timeouts of the remote site are this many times those of the others.
const FACTORS: [f64; 4] = [1.0, 1.5, 2.0, 4.0];
const TRIALS: u64 = 4000;

/// The section, and the same for the JSON record. `remote` has the numbers of nodes, from 0. The first node is the leader that fails.
pub(super) fn report(simulator: &Simulator<'_>, timing: &Timing, remote: &[usize]) -> (Section, Value) {
    let head = ["timeouts there", "leads afterwards", "outage p50", "p99"].map(str::to_owned);
    let (mut table, mut record) = (vec![head.to_vec()], Vec::new());
    for factor in FACTORS {
        let mut setup = simulator.setup.clone();
        let timeouts_ms = timing.election_timeout_ms.map(|ms| ms * factor);
        remote
            .iter()
            .for_each(|&node| setup.timeouts_ns[node] = timeouts_ms.map(|ms| (ms * 1e6) as u64).into());
        let settled = Settled::with(&setup, &simulator.conditions);
        let (mut arena, mut outages, mut wins) = (settled.arena(), Vec::new(), 0);
        for number in 0..TRIALS {
            let seed = simulator.first_seed(15).wrapping_add(number);
            let Some(trial) = arena.fail(LeaderFault::Kill, seed) else { continue };
            outages
                .push(simulator.served(trial, number).write_ns.map_or(f64::INFINITY, |ns| ns as f64 / 1e6));
            wins += u32::from(arena.winner().is_some_and(|winner| remote.contains(&winner)));
        }
        let share = f64::from(wins) / outages.len() as f64;
        let Some(Spread { p50, p99, .. }) = Spread::of(outages) else { continue };
        let [low, high] = timeouts_ms;
        table.push(vec![
            format!("{low:.0}–{high:.0} ms"),
            format!("{:.1} %", 100.0 * share),
            duration(p50),
            duration(p99),
        ]);
        record.push(json!({ "election_timeout_ms": timeouts_ms, "leads": share, "outage_p50_ms": p50, "outage_p99_ms": p99 }));
    }
    let names: Vec<String> = remote.iter().map(|node| format!("n{}", node + 1)).collect();
    let text = format!(
        "The leader n1 is killed in simulation. Only the timeouts of {} differ, and all nodes keep the recommended heartbeat. A node votes for \
         nobody until its own shortest timeout has passed. So the outage grows if a majority needs the remote site.",
        names.join(" and ")
    );
    let title = "The remote site".into();
    (Section { title, table, paragraphs: vec![text], is_brief: true, ..Section::default() }, record.into())
}
