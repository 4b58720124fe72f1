//! The run that has taken an image. A fork gets its history, its faults and its samples up to the instant of the image.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rafture_checker::raft::samples::Answer;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::disk::CrashPoint;
use rafture_nemesis::disk::images::{Cut, Form, Image, Power};
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_reports::fault::FaultSpan;
use rafture_reports::migrate::Format;
use rafture_workloads::load::cut_history;
use rafture_workloads::observer::SAMPLES;

use super::fairness;
use super::start::{Known, Start};
use crate::run::traces::node_names;
use crate::run::verdict::Evidence;

const HISTORY: &str = "history.jsonl";
const LEDGER: &str = "faults.jsonl";

/// What a run has collected while its cluster was up.
pub(in crate::run) struct Taken {
    pub(in crate::run) images: Vec<Image>,
    pub(in crate::run) points: Vec<CrashPoint>,
    /// The files at its end, or why no image is complete. A fork does not look.
    pub(in crate::run) quiet: Option<Result<Cut, String>>,
    pub(in crate::run) known: Known,
}

/// A run that has ended. Its files are open, so its folder may be gone.
pub(super) struct Source {
    history: File,
    samples: Option<File>,
    ledger: Vec<LedgerLine>,
    faults: Vec<FaultSpan>,
    known: Known,
    clock: RunClock,
    wall_start: SystemTime,
    nodes: usize,
    /// The number of the fixed path.
    path: u64,
    power: Power,
    /// The crash that this run has started from, if it is a fork.
    earlier_crash: Option<String>,
}

/// An image, and the run that it is from.
pub(super) struct Candidate {
    pub(super) image: Image,
    pub(super) source: Arc<Source>,
}

impl Source {
    pub(super) fn of(
        evidence: &Evidence,
        known: Known,
        (path, power): (u64, Power),
    ) -> io::Result<Arc<Source>> {
        let Evidence { folder, record, faults, arguments, .. } = evidence;
        let ledger = fs::read_to_string(folder.join(LEDGER))?;
        Ok(Arc::new(Source {
            history: File::open(folder.join(HISTORY))?,
            samples: File::open(folder.join(SAMPLES)).ok(),
            ledger: ledger.lines().map(serde_json::from_str).collect::<Result<_, _>>()?,
            faults: faults.clone(),
            known,
            clock: record.clock,
            wall_start: record.wall_start,
            nodes: arguments.nodes,
            path,
            power,
            earlier_crash: record.start.as_ref().map(|start| start.crash.clone()),
        }))
    }

    /// Those of its images that are fair.
    pub(super) fn candidates(self: &Arc<Source>, images: Vec<Image>) -> Vec<Arc<Candidate>> {
        let is_fair = |image: &Image| {
            let time_ns = self.time_of(&image.cut);
            self.known.past.can_continue(time_ns)
                && self.absent(time_ns).is_some_and(|absent| !absent.contains(&image.node))
        };
        images
            .into_iter()
            .filter(is_fair)
            .map(|image| Arc::new(Candidate { image, source: Arc::clone(self) }))
            .collect()
    }

    fn time_of(&self, cut: &Cut) -> u64 {
        cut.time_ns.saturating_sub(self.clock.start_ns())
    }

    /// The nodes that are joining or leaving. `None` if no image of this instant is fair.
    fn absent(&self, time_ns: u64) -> Option<Vec<usize>> {
        let (lasting, names) = (fairness::lasting(&self.faults, time_ns)?, node_names(self.nodes));
        Some(
            (0..self.nodes)
                .filter(|&node| lasting.iter().any(|fault| fault.nodes.contains(&names[node])))
                .collect(),
        )
    }

    pub(super) fn daemons(&self) -> &[usize] {
        &self.known.daemons
    }

    /// Fills the folder of a fork. `point` is the node of the crash point, with the moment of its end.
    pub(super) fn write(
        &self,
        cut: &Cut,
        form: Form,
        point: (usize, &str),
        folder: &Path,
    ) -> io::Result<Start> {
        let (time_ns, (node, moment)) = (self.time_of(cut), point);
        cut.write(&folder.join("nodes"), form, None)?;
        let mut history = BufWriter::new(File::create(folder.join(HISTORY))?);
        let position = cut_history(&mut reopened(&self.history)?, time_ns, &mut history)?;
        history.flush()?;
        let lives = self.samples.as_ref().map(|samples| cut_samples(samples, time_ns, folder)).transpose()?;
        let end = match form {
            Form::Kill => format!("was killed {moment}"),
            Form::PowerLoss => format!("lost its power {moment}"),
            Form::TornWrite => format!("lost its power with a torn write {moment}"),
        };
        let others = match (form, self.power) {
            _ if self.nodes == 1 => "",
            (Form::Kill, _) | (_, Power::Stays | Power::FailsAtOne) => ", and all other nodes were killed",
            (_, Power::FailsAtAll) => ", and so did all other nodes",
        };
        let earlier =
            self.earlier_crash.as_ref().map(|crash| format!(". That was in the recovery after {crash}"));
        let start = Start {
            format: Format,
            path: self.path,
            time_ns,
            clock: self.clock,
            wall_start: self.wall_start,
            node,
            form,
            crash: format!("n{} {end}{others}{}", node + 1, earlier.unwrap_or_default()),
            end,
            fault: self.ledger.iter().map(|line| line.id + 1).max().unwrap_or(0),
            // A new leader must often be made to catch up first, which can hide what it has lost. So some forks leave that to the election.
            leads: time_ns % 3 != 0,
            absent: self.absent(time_ns).unwrap_or_default(),
            position,
            lives: lives.unwrap_or(0),
            known: Known { past: self.known.past.until(time_ns), ..self.known.clone() },
        };
        self.cut_ledger(&start, folder).map(|()| start)
    }

    /// The crash ends each fault, except for the changes of members.
    fn cut_ledger(&self, start: &Start, folder: &Path) -> io::Result<()> {
        let (mut ledger, mut active) = (Ledger::create(&folder.join(LEDGER))?, BTreeMap::new());
        for line in self.ledger.iter().take_while(|line| line.time <= start.time_ns) {
            ledger.write(line)?;
            match line.state {
                State::Planned | State::Applied => active.insert(line.id, line),
                State::Undone => active.remove(&line.id),
                State::Proven | State::Failed | State::Declined | State::Skipped => None,
            };
        }
        let lasting = fairness::lasting(&self.faults, start.time_ns).unwrap_or_default();
        for last in active.into_values() {
            let line = |state| LedgerLine::of(start.time_ns, last.id, state, last.fault);
            // A command that was sent may have had its effect.
            if last.state == State::Planned {
                ledger.write(&line(State::Applied))?;
            }
            if lasting.iter().all(|fault| fault.id != last.id) {
                ledger.write(&line(State::Undone))?;
            }
        }
        let states = [State::Planned, State::Applied, State::Proven].into_iter();
        states
            .map(|state| start.line(state, start.time_ns, self.nodes))
            .try_for_each(|line| ledger.write(&line))
    }
}

impl Candidate {
    pub(super) fn write(&self, form: Form, folder: &Path) -> io::Result<Start> {
        self.source.write(&self.image.cut, form, (self.image.node, &self.image.moment), folder)
    }
}

/// Each thread that reads a file needs its own position in it.
fn reopened(file: &File) -> io::Result<BufReader<File>> {
    File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).map(BufReader::new)
}

/// Returns the highest number of a process in the samples up to the instant.
fn cut_samples(samples: &File, time_ns: u64, folder: &Path) -> io::Result<u64> {
    let (mut out, mut lives) = (BufWriter::new(File::create(folder.join(SAMPLES))?), 0);
    let (mut samples, mut line) = (reopened(samples)?, Vec::new());
    while samples.read_until(b'\n', &mut line)? > 0 {
        let answer = Answer::parse_line(&line, 0).map_err(io::Error::other)?;
        let Some(answer) = answer.filter(|answer| answer.time <= time_ns) else { break };
        lives = answer.life.max(lives);
        out.write_all(&line)?;
        line.clear();
    }
    out.flush().map(|()| lives)
}
