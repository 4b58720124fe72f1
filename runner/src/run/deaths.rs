//! The processes and threads of a cluster that have died, and its fatal log lines, as violations.

use std::path::Path;
use std::time::{Duration, Instant};

use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{DeadThread, REPLACED};
use rafture_nemesis::logs::Cause;
use rafture_reports::results::violations::{Kind, Violation};
use rafture_workloads::systems::System;
use serde::{Deserialize, Serialize};

use super::cluster::TestCluster;
use crate::error::Error;

/// A cancelled CI job signals all of its processes within about this time.
const CANCEL_TIME: Duration = Duration::from_secs(1);
const FATAL_LINE: &str = "; its fatal line is: ";

/// What has died in a run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Deaths {
    pub(super) found: Vec<Violation>,
    /// Whether one of them is a panic, and not just an exit with an error.
    pub(super) has_panic: bool,
    /// One sentence for each kind of dead thread that the description calls harmless, for each core dump, and about nodes without a log.
    pub(super) remarks: Vec<String>,
    /// The cause of each of `found`.
    #[serde(skip)]
    causes: Vec<Cause>,
}

impl Deaths {
    /// All so far. `stopped` is when the user has stopped the run, if so.
    pub(super) fn of(
        test: &mut TestCluster,
        clock: RunClock,
        stopped: Option<Instant>,
    ) -> Result<Deaths, Error> {
        let (TestCluster { system, cluster, .. }, mut deaths) = (test, Deaths::default());
        let time = |at: Instant| Some(clock.now().saturating_sub(at.elapsed().as_nanos() as u64));
        cluster.notice_crashes();
        for (crash, exit, sentence) in cluster.exits() {
            if !(exit.may_follow_signal && stopped.is_some_and(|stopped| stopped < crash.at + CANCEL_TIME)) {
                deaths.add(&exit.cause, cluster.name(crash.node), time(crash.at), sentence);
            }
        }
        let dead = cluster.dead_threads()?;
        for thread @ DeadThread { node, at, cause, .. } in &dead {
            let name = cluster.name(*node);
            if let Some(reason) = harmless(&**system, thread) {
                deaths
                    .remarks
                    .push(format!("a thread of {name} died, which is harmless ({reason}): {cause}"));
            } else if !deaths.has(&violation(cause, name, "")) {
                deaths.add(cause, name, time(*at), &format!("a thread of {name} died: {cause}")).lives_on =
                    true;
            }
        }
        deaths.remarks.dedup();
        let silent =
            (0..cluster.len()).filter(|&node| !cluster.has_logged(node)).map(|node| cluster.name(node));
        let silent = Vec::from_iter(silent).join(" ");
        if !silent.is_empty() && system.profile().has_described_responses && !cluster.hosts.is_remote() {
            deaths.remarks.push(format!(
                "{silent} wrote no log, so a dead thread or a fatal line may have gone unseen (hint: `logs` in the description names log files)"
            ));
        }
        for (node, folder) in cluster.folders().iter().enumerate() {
            let replaced = (1..).map(|number| folder.join(format!("{REPLACED}{number}")));
            let folders = replaced.take_while(|folder| Path::exists(folder)).chain([folder.clone()]);
            for lines in folders
                .flat_map(|folder| system.described().map_or_else(Vec::new, |one| one.fatal_lines(&folder)))
            {
                deaths.add_fatal(cluster.name(node), &Vec::from_iter(lines.iter().map(String::as_str)));
            }
        }
        Ok(deaths)
    }

    /// The first of these lines matches a pattern of `fatal`. It may belong to a death that is known already.
    fn add_fatal(&mut self, node: &str, lines: &[&str]) {
        let (cause, line) = (Cause::of(lines), lines[0]);
        let is_part =
            |(known, own): (&Violation, &Cause)| known.node.as_deref() == Some(node) && own.includes(&cause);
        match self.found.iter().zip(&self.causes).position(is_part).map(|place| &mut self.found[place]) {
            // The evidence of a dead thread has only its message, and not the line that the description calls fatal.
            Some(known) if known.lives_on && !known.evidence.contains(FATAL_LINE) => {
                known.evidence += &format!("{FATAL_LINE}{line}");
            }
            Some(_) => {}
            None => {
                let shown = if cause.is_panic { cause.to_string() } else { line.to_owned() };
                self.add(&cause, node, None, &format!("{node} logged a fatal line: {shown}"));
            }
        }
    }

    fn has(&self, new: &Violation) -> bool {
        self.found.iter().any(|known| {
            (&known.node, &known.name, &known.distinction) == (&new.node, &new.name, &new.distinction)
        })
    }

    fn add(&mut self, cause: &Cause, node: &str, time_ns: Option<u64>, sentence: &str) -> &mut Violation {
        self.has_panic |= cause.is_panic;
        self.found.push(Violation { time_ns, ..violation(cause, node, sentence) });
        self.causes.push(cause.clone());
        self.found.last_mut().expect("it was just added")
    }
}

/// Why a dead thread is no violation, if the description says so.
pub(super) fn harmless(system: &dyn System, dead: &DeadThread) -> Option<String> {
    system.described()?.harmless(&[&dead.line, &dead.cause.to_string()])
}

fn violation(cause: &Cause, node: &str, sentence: &str) -> Violation {
    let cause = cause.clone().with_comparisons();
    Violation {
        distinction: cause.line().filter(|_| !cause.has_line).map(str::to_owned),
        has_line: cause.has_line,
        ..Violation::new(Kind::Crash, &cause.name, sentence).at(Some(node), None)
    }
}
