//! Changes an earlier run so that its nodes crash at the operations on one file.

use rafture_nemesis::fault::{FaultSpec, NodeNumber, Target};
use rafture_reports::campaign::Features;
use rafture_reports::campaign::failures::Example;

use super::draw::{lasting, length, time};
use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use crate::run::features;
use crate::run::{FaultList, ListedFault};

/// These faults bring only the files of a start, of an election and of catching up.
const OUTAGES: [&str; 7] = ["crash-point", "kill", "power-loss", "pause", "partition", "slow-disk", "reset"];

/// The kinds of faults of a run that may bring other files than an outage does.
pub(super) fn special_faults(run: &Example) -> Features {
    run.features.faults().filter(|kind| !OUTAGES.contains(kind)).collect()
}

/// Whether an aimed run has the faults of this example. One with situations has too many, and one node needs only restarts.
pub(super) fn keeps_faults(example: &Example) -> bool {
    let mut lists = example.flags.iter().filter(|flag| flag.0 == "faults");
    example.features.nodes() != Some(1) && !lists.any(|flag| FaultList::from(&*flag.1).has("situation"))
}

/// `example` has used the file. The same seed brings the same requests, and so the same files. The other faults bring the snapshots.
pub(super) fn at_file(space: &Space, measured: &Measured, example: &Settings, file: &str) -> Settings {
    let ((situations, mut faults), settings) =
        (example.situations_and_faults(), example.clone().with("files", file));
    let killing = features::killing_crash_point();
    let shape = killing.shape.filter(|_| faults.iter().any(|fault| killing.covers(&fault.spec)));
    let points = FaultSpec { shape, target: Some(Target::All), ..killing };
    let sequence_ms = example.faults.as_ref().and_then(FaultList::length_ms);
    let nodes = example.nodes.unwrap_or(space.usual.nodes);
    let length_s = (4.0 * measured.failover_s).max(3.0);
    let is_outage = |fault: &ListedFault| OUTAGES.iter().any(|kind| fault.spec.is(kind));
    let needs_its_faults = nodes > 1 && situations.is_empty() && !faults.iter().all(is_outage);
    if sequence_ms.is_none() && !needs_its_faults && space.faults.has("kill") {
        return with_restarts(settings, measured, nodes, points, length_s);
    }
    // Some files are used only at a start, and the crashes at other files no longer cause one.
    let (aimed, restart) = match sequence_ms {
        Some(ms) => {
            (ListedFault::during(points, 0..ms), ListedFault::during(kill(Target::One), ms / 2..ms / 2 + 100))
        }
        None => (
            FaultSpec { strength: Some(length(length_s)), ..points }.into(),
            lasting("kill", 0.1, Target::One).into(),
        ),
    };
    faults.retain(|fault| fault.spec.kind.anywhere() != points.kind.anywhere());
    faults.extend(space.faults.has("kill").then_some(restart));
    faults.push(aimed);
    settings.with_faults(FaultList::sorted(faults))
}

fn kill(target: Target) -> FaultSpec {
    FaultSpec { target: Some(target), ..FaultSpec::recorded("kill") }
}

/// Without fixed times, a node seldom starts or catches up while its crash points are armed. Here the last node falls behind, and all restart.
fn with_restarts(
    settings: Settings,
    measured: &Measured,
    nodes: usize,
    points: FaultSpec,
    length_s: f64,
) -> Settings {
    let (pause_s, back_s) = ((1.5 * measured.restart_s).max(2.0), length_s / 2.0);
    let armed_s = back_s + back_s.max(1.5 * measured.restart_s);
    let (back_ms, armed_ms) = ((1e3 * back_s) as u64, (1e3 * armed_s) as u64);
    let kills = (1..=nodes).map(|node| {
        let from_ms = if node == nodes && nodes > 2 { 100 } else { back_ms };
        ListedFault::during(kill(Target::Node(NodeNumber(node))), from_ms..back_ms + 100)
    });
    let faults = [ListedFault::during(points, 0..armed_ms)].into_iter().chain(kills);
    let round_s = pause_s + armed_s + 0.1;
    let limit_s = (round_s * (15.0 / round_s).ceil()).ceil();
    settings.with_faults(faults.collect()).with("interval", time(pause_s)).with("time-limit", time(limit_s))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::campaign::campaign_file;

    #[test]
    fn nodes_restart_while_their_crash_points_are_armed() {
        let file = "name = 'n'\nexplore = true\nrun.faults = 'kill,pause,wipe,crash-point'";
        let space = Space::new(&campaign_file::parse(file).expect("a campaign")).expect("a space");
        let measured = Measured { failover_s: 0.5, restart_s: 1.0, ..Measured::default() };
        for (nodes, faults, expected) in [
            (1, "crash-point,pause", "crash-point@all+0s..3s,kill@n1+1500ms..1600ms"),
            (1, "crash-point:kill", "crash-point:kill@all+0s..3s,kill@n1+1500ms..1600ms"),
            (
                3,
                "crash-point,pause",
                "crash-point@all+0s..3s,kill@n1+1500ms..1600ms,kill@n2+1500ms..1600ms,kill@n3+100ms..1600ms",
            ),
            (3, "crash-point,wipe", "crash-point=3s@all,kill=100ms@one,wipe"),
        ] {
            let aimed =
                at_file(&space, &measured, &space.plain().with_nodes(nodes).with("faults", faults), "log-*");
            assert_eq!(aimed.faults, Some(expected.into()));
            assert!(space.plan(&aimed).is_ok());
        }
    }
}
