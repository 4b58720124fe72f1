//! What the reports say beside the recommendation: whether anything must change, and what stands out in the files. Also the list of assumptions.

use rafture_measured::{Measurements, report};
use rafture_reports::tune::{DIAGNOSIS, Section, Target, Tuning, duration, frequency};
use serde_json::{Value, json};

use crate::work::Work;

fn section(title: &str, paragraphs: Vec<String>) -> (Section, Value) {
    let record = json!(paragraphs);
    (Section { title: title.into(), paragraphs, ..Section::default() }, record)
}

impl Work<'_> {
    /// The most important paragraph comes first.
    pub(crate) fn diagnosis(&self, tuning: &Tuning) -> (Section, Value) {
        let (plan, files, mut all) = (&self.plan, self.plan.measurements.as_ref(), Vec::new());
        if let Some(index) = tuning.current {
            let allowed =
                if let Target::FalseElectionsPerHour(per_hour) = plan.target { per_hour } else { 0.0 };
            let unexplained =
                files.and_then(|files| report::unexplained(files, &tuning.settings[index], allowed));
            all.push(unexplained.unwrap_or_else(|| self.judgement(tuning, index)));
        }
        let best = tuning.recommendation.as_ref().map(|best| best.setting);
        let is_below = |index: usize| tuning.settings[index].is_below_limit;
        if best.is_some_and(is_below) {
            all.push(format!("Because of your flags, the recommendation is below {}.", plan.floor.reason()));
        } else if (0..tuning.settings.len()).any(is_below) && !tuning.current.is_some_and(is_below) {
            all.push(format!("The lower limit for timeouts is {}.", plan.floor.reason()));
        }
        if files.is_some_and(|files| files.system().is_none()) && !self.arguments.names_system() {
            all.push("The files name no system, so the figures are those of the built-in node (hint: `--system etcd`).".into());
        }
        all = vec![all.join(" ")];
        all.retain(|paragraph| !paragraph.is_empty());
        all.extend(files.map(Measurements::findings).unwrap_or_default());
        section(DIAGNOSIS, all)
    }

    /// Whether the setting with which the cluster runs can stay.
    fn judgement(&self, tuning: &Tuning, index: usize) -> String {
        let (plan, setting) = (&self.plan, &tuning.settings[index]);
        let best = tuning.recommendation.as_ref().map(|best| best.setting);
        let per_hour = setting.false_elections_per_hour;
        let judgement = match (self.obstacle(&setting.timing, None), plan.target) {
            (Some(why), _) => format!("is not safe here: {why}"),
            _ if setting.is_below_limit => format!("is too short here: it is below {}", plan.floor.reason()),
            // Just above the target, both rates would read the same.
            (_, Target::FalseElectionsPerHour(target)) if per_hour > 1.05 * target => {
                format!("has too many false elections here: {}", frequency(per_hour))
            }
            (_, Target::OutageMs(target)) if setting.outage_p99_ms > target => {
                format!("has too long outages for the target: {} (p99)", duration(setting.outage_p99_ms))
            }
            _ if !self.meets_target(setting) => {
                "is too close to the target: its interval does not meet it".into()
            }
            _ if best == Some(index) => "is fine: keep it".into(),
            (_, Target::OutageMs(_)) => "is fine. Change it only if you need fewer false elections".into(),
            (_, Target::FalseElectionsPerHour(_)) => {
                "is fine. Change it only if you need shorter outages".into()
            }
        };
        match tuning.default == Some(index) {
            true => format!("The default of {} {judgement}.", tuning.system),
            false => format!("The current setting {judgement}."),
        }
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
