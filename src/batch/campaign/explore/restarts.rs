//! Draws a short run for crash images. Its nodes start, take snapshots and catch up, which brings the rare operations on their disks.

use rafture_nemesis::fault::{FaultSpec, NodeNumber, Target};

use super::draw::{Draw, time};
use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use super::weights::{RESTARTS, RESTARTS_RATE};
use crate::run::ListedFault;

/// In each round, the last node falls behind, and then all restart. Many leaders keep no old entries after a restart, so they send a snapshot.
pub(super) fn run(space: &Space, measured: &Measured, seed: u64, nodes: usize) -> Settings {
    let nodes = *space.sizes.iter().min_by_key(|size| size.abs_diff(nodes)).expect("there is a size");
    let mut draw = Draw::new(space, measured, seed, &RESTARTS, &[nodes]);
    draw.change_snapshot_options();
    let rate = draw.pick(RESTARTS_RATE);
    draw.clients(Some(rate.min(draw.share_of_capacity(0.5))));
    let (nodes, serving_s) = (draw.nodes, (1.5 * measured.restart_s).max(2.0));
    let back_ms = if nodes > 2 { (2e3 * measured.failover_s).max(1500.0) as u64 } else { 100 };
    let kills = (1..=nodes).map(|node| {
        let kill = FaultSpec { target: Some(Target::Node(NodeNumber(node))), ..FaultSpec::recorded("kill") };
        ListedFault::during(kill, if node == nodes { 100 } else { back_ms }..back_ms + 100)
    });
    let round_s = serving_s + back_ms as f64 / 1e3 + 0.1;
    let limit_s = round_s * (7.0 / round_s).round().max(1.0) + 0.5;
    draw.settings = draw.settings.with_faults(kills.collect()).with("interval", time(serving_s));
    draw.settings.set("time-limit", time(limit_s.ceil()));
    draw.settings.set("recovery-time", time(serving_s / 2.0));
    draw.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::campaign::campaign_file;

    #[test]
    fn one_node_falls_behind_before_all_restart() {
        let space = Space::new(&campaign_file::parse("name = 'n'\nexplore = true").expect("a campaign"))
            .expect("a space");
        let measured = Measured { capacity: 1000.0, failover_s: 0.5, restart_s: 1.0, ..Measured::default() };
        let three = "kill@n1+1500ms..1600ms,kill@n2+1500ms..1600ms,kill@n3+100ms..1600ms";
        for (nodes, expected) in [(1, "kill@n1+100ms..200ms"), (3, three)] {
            let drawn = run(&space, &measured, 1, nodes);
            assert_eq!(drawn.faults, Some(expected.into()));
            space.plan(&drawn).expect("a plan");
        }
    }
}
