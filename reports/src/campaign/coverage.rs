//! What the runs of a campaign have reached: situations, crash points, faults by role and activity, and lines of the logs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

pub use super::situations::Visits;
use super::{Entry, Untested, situations};
use crate::fault::{FaultSpan, LeaderChange};
use crate::node_log;
use crate::results::{Results, images};
use crate::terminal::Row;
use crate::timeline::logs;

/// The role of a fault's target, and what the cluster was doing.
const MOMENTS: [&str; 7] =
    ["in all", "leader", "follower", "election", "membership change", "snapshot", "compaction"];
/// A node counts as busy with a snapshot or a compaction for so long after its log has named one.
const ACTIVITY_NS: i64 = 100_000_000;
/// A line is rare if fewer runs have it. The count stops here.
const RARE_BELOW: u64 = 3;
/// A log can have words that differ in each line.
const LINES_MAX: usize = 5000;
const LISTED_MAX: usize = 20;

/// Counts by name. Zero means that it is possible, and was never reached.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Coverage {
    /// By the pattern of their file.
    pub crash_points: BTreeMap<String, BTreeMap<String, u64>>,
    /// The tests of crash images.
    #[serde(default)]
    quick_tests: u64,
    #[serde(default)]
    forks: u64,
    /// By kind, and then by situation.
    pub faults: BTreeMap<String, BTreeMap<String, u64>>,
    /// The conclusive runs with each workload, size and value of an option.
    pub settings: BTreeMap<String, u64>,
    log_lines: BTreeMap<String, u64>,
    /// By the same words: a real line, while only one run has it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    log_examples: BTreeMap<String, String>,
    /// By name.
    #[serde(default)]
    pub situations: BTreeMap<String, Visits>,
}

impl Coverage {
    /// What the run in `folder` has reached.
    pub fn of(folder: &Path, results: &Results, faults: &[FaultSpan], leaders: &[LeaderChange]) -> Coverage {
        let mut reached = Coverage::default();
        for visit in results.figures().flat_map(|figures| &figures.situations) {
            reached.situations.entry(visit.name.clone()).or_default().add(&Visits::of(visit));
        }
        for point in results.crash_points().into_iter().flatten() {
            let follows = point.follows.as_ref().map(|other| format!(" after {other}")).unwrap_or_default();
            let file = point.operation.rsplit(' ').next().unwrap_or_default().to_owned();
            let name = format!("{}{follows}", point.operation);
            reached.crash_points.entry(file).or_default().insert(name, point.tries());
        }
        if let Some(images) = results.figure(|figures| figures.images.as_ref()) {
            (reached.quick_tests, reached.forks) = (images.quick_tests, images.forks);
        }
        let mut activities = Vec::new();
        node_log::each_line(folder, |node, line| {
            let words = logs::words(line);
            for (stem, activity) in [("napshot", "snapshot"), ("ompact", "compaction")] {
                let time_ns = words.contains(stem).then(|| results.wall_clock().time_ns(line));
                activities.extend(time_ns.flatten().map(|at| (node.to_owned(), at, activity)));
            }
            if !words.is_empty() && reached.log_lines.len() < LINES_MAX {
                reached.log_examples.entry(words.clone()).or_insert_with(|| logs::gist(line));
                reached.log_lines.insert(words, 1);
            }
        });
        for fault in faults.iter().filter(|fault| fault.proven()) {
            let at_ns = fault.planned_ns;
            let leader = leaders.iter().rfind(|leader| leader.time_ns <= at_ns.cast_signed());
            let has_role = |leads: bool| {
                leader.is_some_and(|leader| fault.nodes.iter().any(|node| (*node == leader.node) == leads))
            };
            let is_electing =
                leaders.iter().find(|next| next.time_ns > at_ns.cast_signed()).is_some_and(|next| {
                    let mut earlier = results.recovery.each.iter().filter(|other| other.applied_ns < at_ns);
                    earlier.any(|other| {
                        other.outage_began_ns < at_ns
                            && next.time_ns <= other.outage_ended_ns.cast_signed() + ACTIVITY_NS
                    })
                });
            let mut changes = faults
                .iter()
                .filter(|other| ["membership", "wipe"].contains(&&*other.kind) && other.proven());
            let is_changing = changes.any(|other| other.planned_ns < at_ns && other.undone_ns > Some(at_ns));
            let is_busy = |with: &str| {
                activities.iter().any(|(node, since_ns, activity)| {
                    *activity == with
                        && fault.nodes.contains(node)
                        && (0..ACTIVITY_NS).contains(&(at_ns.cast_signed() - since_ns))
                })
            };
            let met = [
                true,
                has_role(true),
                has_role(false),
                is_electing,
                is_changing,
                is_busy("snapshot"),
                is_busy("compaction"),
            ];
            for (situation, _) in MOMENTS.iter().zip(met).filter(|(_, is_met)| *is_met) {
                *reached
                    .faults
                    .entry(fault.kind.clone())
                    .or_default()
                    .entry((*situation).to_owned())
                    .or_default() += 1;
            }
        }
        reached
    }

    /// Leaves out what adds nothing to `known`. A night stores this for each of thousands of runs.
    pub fn reduce(&mut self, known: &Coverage) {
        let has_room = known.log_lines.len() < LINES_MAX;
        self.log_lines
            .retain(|line, _| known.log_lines.get(line).map_or(has_room, |runs| *runs < RARE_BELOW));
        self.log_examples.retain(|line, _| has_room && !known.log_lines.contains_key(line));
        self.replace_random_names(known);
        for (file, points) in &mut self.crash_points {
            points.retain(|point, hits| {
                *hits > 0 || known.crash_points.get(file).is_none_or(|all| !all.contains_key(point))
            });
        }
    }

    /// One random name in ten looks like a word, so its run has not replaced it with `*`. No later run could hit the points of such a file.
    /// The name stands where other runs have `*`.
    fn replace_random_names(&mut self, known: &Coverage) {
        let new_files = self.crash_points.keys().filter(|file| !known.crash_points.contains_key(*file));
        let names = new_files.flat_map(|file| {
            let is_random = |word: &&str| {
                let pattern = file.replace(word, "*");
                word.len() >= 6
                    && word.contains(char::is_uppercase)
                    && word.contains(char::is_lowercase)
                    && known.crash_points.contains_key(&pattern)
                    && !self.crash_points.contains_key(&pattern)
            };
            file.split(|letter: char| !letter.is_alphanumeric() && letter != '*').filter(is_random)
        });
        let names = BTreeSet::from_iter(names.map(str::to_owned));
        let replaced = |text: String| names.iter().fold(text, |text, name| text.replace(name, "*"));
        for (file, points) in std::mem::take(&mut self.crash_points) {
            let sums = self.crash_points.entry(replaced(file)).or_default();
            points.into_iter().for_each(|(point, hits)| *sums.entry(replaced(point)).or_default() += hits);
        }
    }

    pub fn add(&mut self, other: &Coverage) {
        let add = |sums: &mut BTreeMap<String, u64>, more: &BTreeMap<String, u64>| {
            more.iter().for_each(|(name, count)| *sums.entry(name.clone()).or_default() += count);
        };
        for (sums, more) in [(&mut self.crash_points, &other.crash_points), (&mut self.faults, &other.faults)]
        {
            more.iter().for_each(|(name, more)| add(sums.entry(name.clone()).or_default(), more));
        }
        for (name, more) in &other.situations {
            self.situations.entry(name.clone()).or_default().add(more);
        }
        (self.quick_tests, self.forks) = (self.quick_tests + other.quick_tests, self.forks + other.forks);
        add(&mut self.settings, &other.settings);
        add(&mut self.log_lines, &other.log_lines);
        for words in other.log_lines.keys() {
            match other.log_examples.get(words).filter(|_| self.log_lines[words] == 1) {
                Some(line) => self.log_examples.insert(words.clone(), line.clone()),
                None => self.log_examples.remove(words),
            };
        }
    }

    pub(super) fn sentence(&self) -> String {
        let shares: [(&str, Vec<u64>); 4] = [
            ("situations", self.situations.values().map(|visits| visits.is_reached().into()).collect()),
            ("kinds of faults", self.faults.values().map(|met| met.values().sum()).collect()),
            ("sizes, workloads and options", self.settings.values().copied().collect()),
            ("known crash points", self.crash_points.values().flat_map(BTreeMap::values).copied().collect()),
        ];
        let shares = shares.iter().filter(|(_, counts)| !counts.is_empty()).map(|(name, counts)| {
            format!("{} of {} {name}", counts.iter().filter(|count| **count > 0).count(), counts.len())
        });
        let reached = match Vec::from_iter(shares).as_slice() {
            [] => "No night has made a run yet.".into(),
            [only] => format!("All nights so far have reached {only}."),
            [others @ .., last] => {
                format!("All nights so far have reached {}, and {last}.", others.join(", "))
            }
        };
        match self.quick_tests + self.forks {
            0 => reached,
            _ => format!("{reached} Crash images had {}.", images::tests(self.quick_tests, self.forks)),
        }
    }

    /// What no night has reached. `runs` are those of this night.
    pub fn untested(&self, runs: &[Entry]) -> Vec<Untested> {
        situations::untested(&self.situations, runs).into_iter().chain(self.untested_faults()).collect()
    }

    /// Names the kinds of faults that were possible, and have never taken effect.
    fn untested_faults(&self) -> Option<Untested> {
        let unused = self.faults.iter().filter(|(_, met)| met.values().all(|count| *count == 0));
        let names =
            unused.map(|(kind, _)| format!("`{kind}`")).reduce(|all, next| format!("{all}, {next}"))?;
        let sentence = format!("No night has tested these kinds of faults: {names}.");
        let advice = "For the faults that were not tested, run a further night. It has other seeds.";
        Some(Untested::new("each kind of fault was used", Verdict::Valid, sentence, advice))
    }

    /// How often each kind of fault has met each role and activity. The first row is the heading.
    pub(super) fn table(&self) -> Vec<Row> {
        // A system without roles or snapshots could never fill their columns.
        let situations =
            MOMENTS.into_iter().filter(|one| self.faults.values().any(|met| met.contains_key(*one)));
        let row = |(kind, met): (&String, &BTreeMap<String, u64>)| {
            let counts = situations
                .clone()
                .map(|situation| met.get(situation).map_or_else(|| "never".into(), u64::to_string));
            [kind.clone()].into_iter().chain(counts).collect()
        };
        let heading = ["fault"].into_iter().chain(situations.clone()).map(str::to_owned).collect();
        [heading].into_iter().chain(self.faults.iter().map(row)).collect()
    }

    /// Lists with their titles. `summary.json` has all items.
    pub(super) fn lists(&self) -> Vec<(String, Vec<&str>)> {
        let all: [(_, Vec<_>, _); 3] = [
            ("Settings that were never reached", self.settings.iter().collect(), 0),
            ("Crash points that were never tried", self.crash_points.values().flatten().collect(), 0),
            ("Log lines of a single run", self.log_examples.values().map(|line| (line, &1)).collect(), 1),
        ];
        let lists = all.into_iter().filter_map(|(title, mut items, wanted)| {
            items.retain(|(_, count)| **count == wanted);
            let shown = Vec::from_iter(items.iter().take(LISTED_MAX).map(|(name, _)| name.as_str()));
            (!shown.is_empty())
                .then(|| (format!("{title} ({} of {} shown)", shown.len(), items.len()), shown))
        });
        lists.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_fault_counts_for_the_role_and_the_activity_of_its_target() {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::create_dir_all(folder.path().join("nodes/n2")).expect("a folder");
        std::fs::write(
            folder.path().join("nodes/n2/stderr.log"),
            "2001-09-09T01:46:40.950Z saving snapshot 17\n",
        )
        .expect("a file");
        let results = Results { wall_start_ns: Some(1_000_000_000_000_000_000), ..sample::results() };
        let fault = |kind: &str, node: &str| FaultSpan {
            kind: kind.into(),
            nodes: vec![node.into()],
            planned_ns: 1_000_000_000,
            proven_ns: Some(1_000_000_001),
            ..FaultSpan::default()
        };
        let leaders = [LeaderChange { time_ns: 0, node: "n1".into(), term: 1 }];
        let reached =
            Coverage::of(folder.path(), &results, &[fault("kill", "n2"), fault("pause", "n1")], &leaders);
        let rows = Vec::from_iter(reached.table()[1..].iter().map(|row| row.join(" ")));
        assert_eq!(rows, ["kill 1 never 1 1", "pause 1 1 never never"]);
        assert_eq!(reached.untested_faults(), None);
        let mut possible = Coverage::default();
        possible.faults.extend(["kill", "loss", "wipe"].map(|kind| (kind.into(), BTreeMap::new())));
        possible.add(&reached);
        let gap = possible.untested_faults().expect("two kinds are open");
        assert_eq!(gap.sentence, "No night has tested these kinds of faults: `loss`, `wipe`.");
        assert_eq!(reached.lists()[0].1, ["saving snapshot 17"]);
    }

    #[test]
    fn a_random_name_that_looks_like_a_word_is_known_from_other_runs() {
        let hit = |files: &[&str]| Coverage {
            crash_points: files
                .iter()
                .map(|file| (file.to_string(), [(format!("sync {file}"), 1)].into()))
                .collect(),
            ..Coverage::default()
        };
        let mut run = hit(&["S-GhTKFbii/log", "S-GhTKFbii/vote", "*.wt", "WiredTiger.wt"]);
        run.reduce(&hit(&["S-*/log", "*.wt"]));
        assert_eq!(run.crash_points, hit(&["S-*/log", "S-*/vote", "*.wt", "WiredTiger.wt"]).crash_points);
    }
}
