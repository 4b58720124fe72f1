//! Draws a tour: a run that visits several situations, one after the other.

use std::time::Duration;

use rafture_nemesis::fault::steering::Situation;
use rafture_nemesis::schedule::steered::Tour;

use super::draw::{Draw, time};
use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use super::weights::{OPERATIONS_PER_FAILOVER, TOUR, TOUR_LOAD_MAX, TOUR_RATE_MIN, TOUR_S, TOUR_USUAL_SHARE};

/// A wait has time for several failovers. With this share of a restart as the time of a failover, it also has time for a restart.
const RESTART_SHARE: f64 = 0.4;

/// A tour of the first of the `wanted` situations, and of as many further ones as fit. Returns those too.
pub(super) fn run(
    space: &Space,
    measured: &Measured,
    seed: u64,
    wanted: &[Situation],
) -> Option<(Settings, Vec<Situation>)> {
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
    let needs = |situations: &[Situation], nodes| {
        let list = Vec::from_iter(situations.iter().map(|one| one.spec()).chain(allowed.clone()));
        Tour::new(&list, nodes, failover, seed).ok()?.needs().ok()
    };
    let sizes = wanted.iter().map(|&first| {
        Vec::from_iter(space.sizes.iter().copied().filter(|&nodes| needs(&[first], nodes).is_some()))
    });
    let mut draw =
        Draw::new(space, measured, seed, &TOUR, &sizes.into_iter().find(|sizes| !sizes.is_empty())?);
    let longest = Duration::from_secs_f64(TOUR_S.max(3.0 * measured.overhead_s) / TOUR_USUAL_SHARE);
    let longest =
        space.usual.time_limit.filter(|_| space.is_given("time-limit")).map_or(longest, |limit| limit.0);
    let mut chosen = Vec::new();
    for &situation in wanted.iter().filter(|&&one| needs(&[one], draw.nodes).is_some()) {
        chosen.push(situation);
        if chosen.len() > 1 && needs(&chosen, draw.nodes)?.0 > longest {
            chosen.pop();
            break;
        }
    }
    let (length, used) = needs(&chosen, draw.nodes).filter(|_| !chosen.is_empty())?;
    let list = chosen.iter().map(|one| one.spec()).chain(used);
    let rate = (draw.pick(OPERATIONS_PER_FAILOVER) / measured.failover_s).max(TOUR_RATE_MIN);
    draw.clients(Some(rate.min(draw.share_of_capacity(TOUR_LOAD_MAX)).ceil()));
    draw.settings.faults = Some(list.collect());
    draw.settings.set("interval", time(failover.as_secs_f64()));
    draw.settings.set("time-limit", time(length.max(longest).as_secs_f64().ceil()));
    Some((draw.finish(), chosen))
}

#[cfg(test)]
mod tests {
    use rafture_nemesis::fault::steering::SITUATIONS;
    use rafture_reports::campaign::failures::Features;

    use super::*;
    use crate::batch::campaign::campaign_file;

    #[test]
    fn tours_are_possible_and_have_only_the_faults_of_the_night() {
        let kinds = "partition,kill,pause,snapshot,transfer,slow-disk";
        let file = format!("name = 'n'\nexplore = true\nrun.faults = '{kinds}'");
        let space = Space::new(&campaign_file::parse(&file).expect("a campaign")).expect("a space");
        for failover_s in [0.3, 3.0, 6.0] {
            let measured = Measured { capacity: 1000.0, failover_s, restart_s: 1.0, ..Measured::default() };
            let (mut seen, mut wanted) = (Features::new(), space.situations());
            assert!((10..SITUATIONS.len()).contains(&wanted.len()));
            for seed in 1..50 {
                let (settings, chosen) = run(&space, &measured, seed, &wanted).expect("a tour");
                let (plan, _) = space.plan(&settings).unwrap_or_else(|error| panic!("{error}: {settings:?}"));
                seen.extend(plan.schedule.injected().map(|fault| fault.kind.to_string()));
                assert_eq!(chosen[0], wanted[0]);
                wanted.rotate_left(1);
            }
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
