//! What the reports say before the recommendation: whether anything must change, and which figure decides. Also the list of assumptions.

use rafture_measured::{Measurements, report};
use rafture_reports::tune::{
    DIAGNOSIS, Section, Setting, Source, Steady, Target, Tuning, duration, frequency, timing_label,
};
use serde_json::{Value, json};

use crate::Error;
use crate::results::Results;
use crate::simulated::{Figure, RAREST_PER_HOUR};
use crate::work::Work;

fn section(title: &str, paragraphs: Vec<String>) -> (Section, Value) {
    let record = json!(paragraphs);
    (Section { title: title.into(), paragraphs, ..Section::default() }, record)
}

fn low(setting: &Setting) -> f64 {
    setting.timing.election_timeout_ms[0]
}

fn rate(per_hour: f64) -> String {
    if per_hour > 0.0 {
        format!("has false elections (about {})", frequency(per_hour))
    } else {
        "shows no false elections".into()
    }
}

/// The figure behind most of the simulated false elections of a setting.
fn main_cause(setting: &Setting) -> Figure {
    let simulated = setting
        .steady
        .iter()
        .filter(|steady| steady.source == Source::Simulated && steady.per_hour_interval[1] > RAREST_PER_HOUR);
    let worst =
        simulated.max_by(|one, other| one.per_hour_interval[1].total_cmp(&other.per_hour_interval[1]));
    match worst.map(|Steady { condition, .. }| condition.as_str()) {
        Some("slow syncs") => Figure::Syncs,
        Some("stalls") | None => Figure::Stalls,
        Some(_) => Figure::RoundTrips,
    }
}

impl Work<'_> {
    pub(crate) fn diagnosis(&self, tuning: &Tuning, results: &[Results]) -> Result<(Section, Value), Error> {
        let plan = &self.plan;
        let mut all = plan.measurements.as_ref().map(Measurements::findings).unwrap_or_default();
        if let Some(index) = plan.current {
            let allowed =
                if let Target::FalseElectionsPerHour(per_hour) = plan.target { per_hour } else { 0.0 };
            let unexplained = plan
                .measurements
                .as_ref()
                .and_then(|files| report::unexplained(files, &tuning.settings[index], allowed));
            all.push(unexplained.unwrap_or_else(|| self.judgement(tuning, index)));
        }
        if plan.measurements.as_ref().is_some_and(|files| files.system().is_none())
            && !self.arguments.names_system()
        {
            all.push("The files name no system, so the figures are those of the built-in node (hint: `--system etcd`).".into());
        }
        if let Some(best) = &tuning.recommendation {
            if !plan.is_above_floor(&best.timing) {
                all.push(format!(
                    "Because of your flags, the recommendation is below {}.",
                    plan.floor.reason()
                ));
            }
            if !self.arguments.real {
                let (figure, sentence) = self.deciding(&tuning.settings, &tuning.settings[best.setting]);
                all.push(format!(
                    "{sentence} {}",
                    self.twice(figure, best.setting, &tuning.settings, results)?
                ));
            }
        }
        Ok(section(DIAGNOSIS, all))
    }

    /// Whether the setting with which the cluster runs can stay.
    fn judgement(&self, tuning: &Tuning, index: usize) -> String {
        let (plan, setting) = (&self.plan, &tuning.settings[index]);
        let subject = if plan.default == Some(index) {
            format!("The default of {}", tuning.system)
        } else {
            "The current setting".into()
        };
        let best = tuning.recommendation.as_ref().map(|best| best.setting);
        let per_hour = setting.false_elections_per_hour;
        let judgement = match (self.obstacle(&setting.timing), plan.target) {
            (Some(why), _) => format!("is not safe here: {why}"),
            (_, Target::FalseElectionsPerHour(target)) if per_hour > target => {
                format!("has too many false elections here: about {}", frequency(per_hour))
            }
            (_, Target::OutageMs(target)) if setting.outage_p99_ms > target => {
                format!("has too long outages for the target: {} (p99)", duration(setting.outage_p99_ms))
            }
            _ if !plan.is_above_floor(&setting.timing) => {
                format!("is too short here: it is below {}", plan.floor.reason())
            }
            _ if !plan.meets_target(setting) => {
                "may be fine, but the trials do not prove that it meets the target".into()
            }
            _ if best == Some(index) => "is fine: keep it".into(),
            (_, Target::OutageMs(_)) => format!("meets the target for outages, and {}", rate(per_hour)),
            (_, Target::FalseElectionsPerHour(_)) => {
                "is fine. Change it only if you need shorter outages".into()
            }
        };
        format!("{subject} {judgement}.")
    }

    /// What rules out the next shorter setting, and the figure that would matter first if it grew.
    fn deciding(&self, settings: &[Setting], best: &Setting) -> (Figure, String) {
        let plan = &self.plan;
        let shorter = settings
            .iter()
            .filter(|other| low(other) < low(best))
            .max_by(|one, other| low(one).total_cmp(&low(other)));
        let is_at_floor = plan.floor.ms() > 0.0
            && self.arguments.candidates.is_empty()
            && shorter.is_none_or(|other| !plan.is_above_floor(&other.timing));
        let (figure, what) = match (plan.target, shorter) {
            (Target::OutageMs(ms), _) => {
                (main_cause(best), format!("your target of {} for outages", duration(ms)))
            }
            (_, Some(other)) if self.obstacle(&other.timing).is_some() => {
                (Figure::RoundTrips, self.figure(Figure::RoundTrips))
            }
            _ if is_at_floor => (
                plan.floor.figure().unwrap_or(main_cause(best)),
                format!("the lower limit of {}", plan.floor.reason()),
            ),
            (_, Some(other)) if !plan.meets_target(other) => {
                (main_cause(other), self.figure(main_cause(other)))
            }
            _ => (main_cause(best), "the outages of the settings that were tried".into()),
        };
        (figure, format!("What decides the advice: {what}."))
    }

    fn figure(&self, figure: Figure) -> String {
        match figure {
            Figure::Stalls => format!(
                "the assumed stalls of processes, {} on average",
                duration(1e3 * self.plan.stalls.mean.as_secs_f64())
            ),
            Figure::Syncs => "the longest syncs in the files".into(),
            Figure::RoundTrips => format!(
                "the network, with round trips of {} and its late packets",
                duration(self.plan.network.round_trip_ms_max())
            ),
        }
    }

    /// Simulates the recommended setting with a figure that is twice as bad, and then longer ones until one is enough.
    fn twice(
        &self,
        figure: Figure,
        best: usize,
        settings: &[Setting],
        results: &[Results],
    ) -> Result<String, Error> {
        let worse = |index: usize| {
            self.check_stop()?;
            let steady = self
                .simulator(&settings[index].timing, index, self.arguments.seed)?
                .doubled(figure)
                .steady()?;
            Ok::<_, Error>(
                results[index]
                    .with_other(&settings[index], &steady)
                    .unwrap_or_else(|| settings[index].clone()),
            )
        };
        let floor_ms =
            if self.arguments.asks_for_less() { 0.0 } else { self.plan.floor.doubled(figure).ms() };
        let round_trips = if figure == Figure::RoundTrips { 2 } else { 1 };
        let is_allowed = |setting: &Setting| {
            low(setting) >= floor_ms && self.obstacle_with(&setting.timing, round_trips).is_none()
        };
        let own = worse(best)?;
        let condition = match figure {
            Figure::Stalls => "processes stall",
            Figure::Syncs => "syncs take",
            Figure::RoundTrips => "round trips take",
        };
        let effect = self.obstacle_with(&own.timing, round_trips).map_or_else(
            || format!("the recommended setting {}", rate(own.false_elections_per_hour)),
            str::to_owned,
        );
        let start = format!("If {condition} twice as long, {effect}.");
        if matches!(self.plan.target, Target::OutageMs(_)) {
            return Ok(start);
        }
        if is_allowed(&own) && self.plan.meets_target(&own) {
            return Ok(format!("{start} The advice stays the same."));
        }
        let mut longer: Vec<usize> = (0..settings.len())
            .filter(|index| low(&settings[*index]) > low(&own) && is_allowed(&settings[*index]))
            .collect();
        longer.sort_by(|one, other| low(&settings[*one]).total_cmp(&low(&settings[*other])));
        for index in longer {
            if self.plan.meets_target(&worse(index)?) {
                return Ok(format!("{start} The advice is then {}.", timing_label(&settings[index].timing)));
            }
        }
        Ok(format!("{start} Then none of these settings is enough."))
    }

    /// What stands in for all that the files do not show.
    pub(crate) fn assumptions(&self, files: &Measurements) -> (Section, Value) {
        let (plan, arguments) = (&self.plan, self.arguments);
        let stalls = format!(
            "The files show no pauses of processes. Each is taken to stall {} times per hour (`--stalls`, `--stall`).",
            plan.stalls.per_hour
        );
        let unseen = format!(
            "The files are too short or too coarse to rule out rare stalls. So a sync of {}, about twice their longest, is taken to be possible.",
            duration(plan.floor.unseen_ms)
        );
        let loss = format!(
            "The files do not rule out packet loss. So a heartbeat is taken to need a retransmission at times, and that needs a timeout of {}.",
            duration(plan.floor.loss_ms())
        );
        let pre_vote = format!(
            "The files name no version. PreVote is taken to be {} (`--pre-vote`).",
            if plan.pre_vote { "on" } else { "off" }
        );
        let all = [
            (!arguments.real, stalls.as_str()),
            (plan.floor.unseen_ms > 0.0, &unseen),
            (
                files.syncs.count() == 0.0 && arguments.sync.is_none(),
                "The files have no syncs. The disks are taken to be like that of this machine (`--syncs`).",
            ),
            (
                files.round_trips.count() == 0.0 && !arguments.gives_network(),
                "The files have no round trips. All nodes are taken to be in one data centre, 1 ms apart (`--rtt`, `--round-trips`).",
            ),
            (plan.floor.loss_ms() > 0.0, &loss),
            (files.version.is_none() && arguments.pre_vote.is_none() && self.library.is_none(), &pre_vote),
        ];
        let own = all.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text.to_owned());
        section("What is assumed", own.chain(files.assumptions(plan.network.nodes())).collect())
    }
}
