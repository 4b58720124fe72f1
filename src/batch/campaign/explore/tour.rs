//! Draws a tour: a run that visits several situations, one after the other.

use std::time::Duration;

use rafture_nemesis::fault::FaultSpec;
use rafture_nemesis::fault::steering::{Proof, Situation};
use rafture_nemesis::schedule::steered::{SequenceId, Tour};
use rafture_workloads::systems::described::groups::Outline;

use super::draw::{Draw, time};
use super::itinerary::Itinerary;
use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use super::weights::{
    FREQUENT_SNAPSHOTS, OPERATIONS_PER_FAILOVER, SLOW_FAILOVER_S, TOUR, TOUR_LOAD_MAX, TOUR_RATE_MIN, TOUR_S,
    TOUR_USUAL_SHARE,
};

/// A wait has time for several failovers. With this share of a restart as the time of a failover, it also has time for a restart.
const RESTART_SHARE: f64 = 0.4;

pub(super) struct DrawnTour {
    pub(super) settings: Settings,
    pub(super) stops: Vec<(Situation, SequenceId)>,
    /// Its waits end early, so it is much shorter than its time limit.
    pub(super) usual_length: Duration,
}

/// A tour of the most urgent situation, and of as many further ones as fit.
pub(super) fn run(space: &Space, measured: &Measured, seed: u64, itinerary: &Itinerary) -> Option<DrawnTour> {
    let mut allowed = space.faults_for_situations();
    allowed.retain(|spec| !measured.refused.contains_key(spec.kind.name));
    let failover = match space.is_given("interval") {
        true => space.usual.interval.0,
        false => Duration::from_millis(
            100 * (10.0 * measured.failover_s.max(RESTART_SHARE * measured.restart_s)).round() as u64,
        ),
    };
    // A plan cannot tell the usual interval from none, and would then time its steps by the election timeout.
    let failover = failover
        + Duration::from_millis(if failover == space.usual.interval.0 && !space.is_given("interval") {
            100
        } else {
            0
        });
    let tour = |entries: &[FaultSpec], nodes| {
        Tour::new(&[entries, &allowed].concat(), Outline::of(&*space.system, nodes).parts, failover, seed)
            .ok()
    };
    let sequence = |situation, nodes| tour(&[], nodes)?.without_retries().sequence(situation);
    let largest = space.sizes.iter().copied().max()?;
    let mut wanted = itinerary.wanted(|situation| sequence(situation, largest));
    let first = *wanted.first()?;
    // A full log makes all later snapshots slow, so it gets a small run of its own. Only some workloads allow its writes.
    let fills_log = |one: &Situation| one.proof() == Some(Proof::NewLogFile);
    wanted.retain(|one| fills_log(one) == fills_log(&first));
    let is_possible = |&nodes: &usize| sequence(first, nodes) == sequence(first, largest);
    let mut sizes = Vec::from_iter(space.sizes.iter().copied().filter(is_possible));
    if fills_log(&first) {
        sizes = Vec::from_iter(sizes.into_iter().min());
    }
    let mut draw = Draw::new(space, measured, seed, &TOUR, &sizes);
    if fills_log(&first) {
        draw.settings.set("workload", &space.workloads[0].0);
    }

    let longest = Duration::from_secs_f64(TOUR_S.max(3.0 * measured.overhead_s) / TOUR_USUAL_SHARE);
    let longest =
        space.usual.time_limit.filter(|_| space.is_given("time-limit")).map_or(longest, |limit| limit.0);
    let (mut stops, mut entries, mut without_retries) = (Vec::new(), Vec::new(), Duration::ZERO);
    for (situation, sequence) in wanted.into_iter().filter_map(|one| Some((one, sequence(one, draw.nodes)?)))
    {
        entries.push(itinerary.entry(situation, &mut draw.random));
        let length = tour(&entries, draw.nodes)?.without_retries().needs().ok()?.0;
        if !stops.is_empty() && length > longest {
            entries.pop();
            break;
        }
        stops.push((situation, sequence));
        without_retries = length;
    }
    let (length, used) = tour(&entries, draw.nodes).filter(|_| !stops.is_empty())?.needs().ok()?;
    let is_about_snapshots =
        |one: &Situation| matches!(one.proof(), Some(Proof::InstalledSnapshot | Proof::StartedFromSnapshot));
    let wants_snapshots =
        stops.iter().any(|(one, _)| is_about_snapshots(one)) || draw.chance(FREQUENT_SNAPSHOTS);
    if wants_snapshots && itinerary.trusts_snapshot_options() {
        draw.change_snapshot_options();
    }
    let rate_min = if measured.failover_s < SLOW_FAILOVER_S { TOUR_RATE_MIN } else { TOUR_RATE_MIN / 2.0 };
    let rate = (draw.pick(OPERATIONS_PER_FAILOVER) / measured.failover_s).max(rate_min);
    draw.clients(Some(rate.min(draw.share_of_capacity(TOUR_LOAD_MAX)).ceil()));
    draw.settings.faults = Some(entries.into_iter().chain(used).collect());
    draw.settings.set("interval", time(failover.as_secs_f64()));
    // With more time, the run would repeat its situations, and the night could not choose others.
    draw.settings.set("time-limit", time(length.as_secs_f64().ceil()));
    Some(DrawnTour {
        settings: draw.finish(),
        stops,
        usual_length: without_retries.mul_f64(TOUR_USUAL_SHARE),
    })
}

#[cfg(test)]
mod tests {
    use rafture_nemesis::fault::steering::SITUATIONS;

    use super::*;
    use crate::batch::campaign::campaign_file;

    #[test]
    fn tours_are_possible_and_have_only_the_faults_of_the_night() {
        let kinds = "partition,kill,pause,snapshot,transfer,slow-disk";
        let file = format!("name = 'n'\nexplore = true\nrun.faults = '{kinds}'");
        let space = Space::new(&campaign_file::parse(&file).expect("a campaign")).expect("a space");
        for failover_s in [0.3, 3.0, 6.0] {
            let measured = Measured { capacity: 1000.0, failover_s, restart_s: 1.0, ..Measured::default() };
            let (mut seen, mut itinerary) =
                (std::collections::BTreeSet::new(), Itinerary::new(space.situations()));
            assert!((10..SITUATIONS.len()).contains(&space.situations().len()));
            for seed in 1..50 {
                let DrawnTour { settings, stops, .. } =
                    run(&space, &measured, seed, &itinerary).expect("a tour");
                let (plan, _) = space.plan(&settings).unwrap_or_else(|error| panic!("{error}: {settings:?}"));
                seen.extend(plan.schedule.injected().map(|fault| fault.kind.to_string()));
                itinerary.plan(&stops);
            }
            assert!(!itinerary.has_unvisited());
            assert_eq!(seen, kinds.split(',').map(str::to_owned).collect());
        }
    }

    #[test]
    fn situations_name_rules_of_the_catalogue_and_are_in_the_manual() {
        let (rules, manual) =
            (include_str!("../../../../docs/raft-rules.md"), include_str!("../../../../docs/situations.md"));
        for one in SITUATIONS {
            assert!(one.rules.iter().all(|rule| rules.contains(&format!("\n| `{rule}` |"))), "{one:?}");
            let row = format!("| `{}` | {} | `{}` |", one.name, one.what, one.rules.join("`, `"));
            assert!(manual.contains(&row), "{row}");
        }
    }
}
