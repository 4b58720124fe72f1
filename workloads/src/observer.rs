//! The observer: asks every node for its state, again and again, and writes the answers to a file.
//!
//! [`rafture_checker::raft::samples`] judges them. The checks without a time limit also follow the run, so that it ends at the first violation.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::raft::learners::Learners;
use rafture_checker::raft::samples::{self, Answer, Monitor, Sample};
use rafture_checker::trace::{Role, TraceEvent};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::recorder::Clock;
use crate::systems::described::groups::{Groups, StatusSampler};
use crate::systems::{Boxed, Layout, Sampler, System};

/// The answers of all nodes, in the folder of a run.
pub const SAMPLES: &str = "samples.jsonl";

/// How long a node may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// All nodes together are busy with questions for one part in so many of the time.
const TIME_SHARE: u32 = 20;
/// A node is asked at least this often, whatever a question costs.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// An answer says who leads for this long.
const FRESH_NS: u64 = 200_000_000;
/// While somebody waits for an election, the nodes are asked this many times as often.
const HURRY_FACTOR: u32 = 5;
/// That ends this long after the last question for the latest leader.
const HURRY_NS: u64 = 20_000_000;
/// The cost of a question is the time of the quickest one among so many.
const COST_QUESTIONS: usize = 16;

/// Returns the number of a node's process and that of its disk. `None` if no process of this node is at its address.
pub type Lives = Arc<dyn Fn(usize) -> Option<(u64, u64)> + Send + Sync>;

/// What an observer needs to know of its run.
pub struct Surroundings {
    /// The clock of the run.
    pub clock: Clock,
    /// Its start, on the machine's monotonic clock.
    pub start_ns: u64,
    /// Which process answers for a node.
    pub lives: Lives,
    /// For each node, the file for the events that its samples show. It is empty if nobody needs them.
    pub event_files: Vec<PathBuf>,
    /// Nodes are asked so many times less often than usual.
    pub slowness: u32,
    /// Is set to true at the first violation.
    pub halt: watch::Sender<bool>,
}

/// The observer of one cluster. All clones share one state.
#[derive(Clone)]
pub struct Observer(Arc<Shared>);

struct Shared {
    surroundings: Surroundings,
    layout: Arc<Layout>,
    /// If the cluster has groups, they get all answers. The state then has only the file.
    groups: Option<Groups>,
    state: Mutex<State>,
}

/// What asks one node.
enum Asker {
    Plain(Box<dyn Sampler>),
    /// For the table of groups at this place.
    Table(usize, Box<StatusSampler>),
}

struct State {
    /// `Err` after the first write that failed.
    file: io::Result<BufWriter<File>>,
    monitor: Monitor,
    /// The last answer of each node.
    latest: Vec<Option<Answer>>,
    /// The highest progress of any node so far.
    highest: Option<u64>,
    /// The time, the node and the term of the first answer of each leader.
    leaders: Vec<(u64, usize, u64)>,
    hurry_until_ns: u64,
}

impl Observer {
    /// An observer that writes to [`SAMPLES`] in `folder`, and the task that asks the nodes. The task never ends. `None` if the system
    /// has no samplers.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn new(
        system: &dyn System,
        layout: &Arc<Layout>,
        folder: &Path,
        surroundings: Surroundings,
    ) -> io::Result<Option<(Observer, Boxed<'static, ()>)>> {
        Observer::with_groups(system, layout, None, folder, surroundings)
    }

    /// The same for a cluster that may have groups.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn with_groups(
        system: &dyn System,
        layout: &Arc<Layout>,
        groups: Option<Groups>,
        folder: &Path,
        surroundings: Surroundings,
    ) -> io::Result<Option<(Observer, Boxed<'static, ()>)>> {
        let size = layout.nodes.len();
        let askers: Option<Vec<(usize, Asker)>> = match &groups {
            Some(groups) => groups.are_observed().then(|| {
                groups
                    .samplers()
                    .into_iter()
                    .map(|(table, node, sampler)| (node, Asker::Table(table, sampler.into())))
                    .collect()
            }),
            None => (0..size)
                .map(|node| Some((node, Asker::Plain(system.sampler(Arc::clone(layout), node)?))))
                .collect(),
        };
        let Some(askers) = askers else { return Ok(None) };
        let state = Mutex::new(State {
            file: Ok(BufWriter::new(File::options().append(true).create(true).open(folder.join(SAMPLES))?)),
            monitor: Monitor::new(system.profile().promises.clone(), size),
            latest: vec![None; size],
            highest: None,
            leaders: Vec::new(),
            hurry_until_ns: 0,
        });
        let observer = Observer(Arc::new(Shared { surroundings, layout: Arc::clone(layout), groups, state }));
        let tasks = askers.into_iter().map(|(node, asker)| observer.clone().follow(node, asker));
        let tasks = join_all(tasks);
        Ok(Some((observer, Box::pin(async move { drop(tasks.await) }))))
    }

    /// See [`Monitor::expect_data_loss`].
    pub fn expect_data_loss(&self) {
        self.state().monitor.expect_data_loss();
        self.0.groups.iter().for_each(Groups::expect_data_loss);
    }

    /// When which nodes did not vote. Groups keep track of their own voters.
    pub fn learners(&self) -> Learners {
        self.state().monitor.learners().clone()
    }

    /// The nodes whose latest answer says that they do not vote.
    pub fn learners_now(&self) -> Vec<usize> {
        let latest = &self.state().latest;
        (0..latest.len())
            .filter(|&node| latest[node].as_ref().is_some_and(|one| one.sample.learner))
            .collect()
    }

    /// The highest progress of any node so far. `None` if the nodes report none.
    pub fn progress(&self) -> Option<u64> {
        self.state().highest
    }

    /// Whether the status of the nodes says where their snapshots end.
    pub fn sees_snapshots(&self) -> bool {
        self.state().latest.iter().flatten().any(|answer| answer.sample.snapshot.is_some())
    }

    /// The least progress among these nodes. `None` unless the running process of each has answered, and all terms are the same.
    pub fn common_progress(&self, nodes: &[usize]) -> Option<u64> {
        let state = self.state();
        let current = |&node: &usize| {
            let (answer, (life, _)) = state.latest[node].as_ref().zip((self.0.surroundings.lives)(node))?;
            (answer.life == life).then_some(&answer.sample)
        };
        let samples: Vec<&Sample> = nodes.iter().map(current).collect::<Option<_>>()?;
        let agree = have_one_term(&samples);
        samples.iter().map(|sample| sample.progress().filter(|_| agree)).min()?
    }

    /// The node that has said a moment ago that it leads. Among several, it is the one with the latest term, if there is one.
    pub fn leader(&self) -> Option<usize> {
        let (state, Surroundings { clock, lives, .. }) = (self.state(), &self.0.surroundings);
        let leading = state.latest.iter().enumerate().filter_map(|(node, answer)| {
            let answer = answer.as_ref().filter(|answer| answer.sample.role == Some(Role::Leader))?;
            let is_fresh =
                answer.time + FRESH_NS > clock() && lives(node) == Some((answer.life, answer.disk));
            is_fresh.then_some((answer.sample.term, node))
        });
        let (term, node) = leading.clone().max()?;
        (leading.filter(|&(other, _)| other == term).count() == 1).then_some(node)
    }

    /// Whether the latest answer of one of these nodes says that it leads. `None` if no node has ever said that.
    pub fn has_leader_among(&self, nodes: &[usize]) -> Option<bool> {
        let state = self.state();
        let mut answers = nodes.iter().filter_map(|&node| state.latest[node].as_ref());
        state.leaders.first().map(|_| answers.any(|answer| answer.sample.role == Some(Role::Leader)))
    }

    /// The time, the node and the term of the first answer of each leader. The term is 0 if the nodes report none.
    pub fn leaders(&self) -> Vec<(u64, usize, u64)> {
        self.state().leaders.clone()
    }

    /// The node and the term of the last of [`Observer::leaders`]. While this is called again and again, the nodes are asked more often.
    pub fn latest_leader(&self) -> Option<(usize, u64)> {
        self.hurry();
        self.state().leaders.last().map(|&(_, node, term)| (node, term))
    }

    /// For a moment, the nodes are asked more often.
    pub fn hurry(&self) {
        self.state().hurry_until_ns = (self.0.surroundings.clock)() + HURRY_NS;
    }

    /// Completes the file. Later answers are not recorded.
    ///
    /// # Errors
    /// If an answer could not be written.
    pub fn finish(&self) -> io::Result<()> {
        std::mem::replace(&mut self.state().file, Err(io::Error::other("the observer has finished")))?.flush()
    }

    async fn follow(self, node: usize, mut asker: Asker) {
        let Shared { surroundings: Surroundings { clock, lives, slowness, .. }, layout, .. } = &*self.0;
        let (mut costs, mut count) = ([Duration::MAX; COST_QUESTIONS], 0);
        loop {
            if let Some(life) = lives(node) {
                let mut answer = Answer::default();
                (answer.asked, (answer.life, answer.disk)) = (clock(), life);
                answer.node.clone_from(&layout.nodes[node].name);
                let asked = answer.asked;
                if let Ok(Some(time)) = timeout(ANSWER_TIMEOUT, self.ask(node, &mut asker, answer)).await {
                    costs[count % COST_QUESTIONS] = Duration::from_nanos(time - asked);
                    count += 1;
                }
            }
            let cost = costs.into_iter().min().filter(|_| count >= COST_QUESTIONS / 4).unwrap_or_default();
            let affordable = (cost * TIME_SHARE * layout.nodes.len() as u32).min(INTERVAL_MAX);
            let hurry = if clock() < self.state().hurry_until_ns { HURRY_FACTOR } else { 1 };
            let interval = match &asker {
                Asker::Plain(sampler) => sampler.interval(),
                Asker::Table(_, sampler) => sampler.interval(),
            };
            sleep((interval * *slowness).max(affordable) / hurry).await;
        }
    }

    /// Asks a node once, and records its answer. Returns when that has come.
    async fn ask(&self, node: usize, asker: &mut Asker, mut answer: Answer) -> Option<u64> {
        let Surroundings { clock, lives, halt, .. } = &self.0.surroundings;
        // After a restart meanwhile, it is not known which process has answered.
        let arrival = |answer: &Answer| (lives(node) == Some((answer.life, answer.disk))).then(&**clock);
        match asker {
            Asker::Plain(sampler) => {
                answer.sample = sampler.sample().await.ok()?;
                answer.time = arrival(&answer)?;
                let time = answer.time;
                self.record(node, answer);
                Some(time)
            }
            Asker::Table(table, sampler) => {
                let replicas = sampler.replicas().await.ok()?;
                let file = &mut self.state().file;
                answer.time = arrival(&answer).filter(|_| file.is_ok())?;
                let is_violated = self.0.groups.as_ref()?.note(
                    (*table, node),
                    &answer,
                    &replicas,
                    |answer, before, has_data| {
                        write(file, answer);
                        // Otherwise each start would be an event in each of its groups.
                        if has_data && before.is_some() {
                            self.announce(node, before, answer);
                        }
                    },
                );
                if is_violated || file.is_err() {
                    halt.send_replace(true);
                }
                Some(answer.time)
            }
        }
    }

    fn record(&self, node: usize, answer: Answer) {
        let State { file, monitor, latest, highest, leaders, .. } = &mut *self.state();
        if file.is_err() {
            return;
        }
        write(file, &answer);
        monitor.add(&answer);
        if !monitor.violations().is_empty() || file.is_err() {
            self.0.surroundings.halt.send_replace(true);
        }
        *highest = answer.sample.progress().max(*highest);
        let before = latest[node].take().filter(|before| before.life == answer.life);
        let term = answer.sample.term.unwrap_or(0);
        let has_led = before.as_ref().is_some_and(|before| before.sample.role == Some(Role::Leader));
        // Without terms, two nodes that both believe that they lead would take turns here.
        let is_new =
            |&(_, last, latest): &(u64, usize, u64)| term > latest || latest == 0 && last != node && !has_led;
        if answer.sample.role == Some(Role::Leader) && leaders.last().is_none_or(is_new) {
            leaders.push((answer.time, node, term));
        }
        self.announce(node, before.as_ref().map(|before| &before.sample), &answer);
        latest[node] = Some(answer);
    }

    /// Appends the events between two answers to the file of the node. It is opened each time, because a fault may move it away.
    fn announce(&self, node: usize, before: Option<&Sample>, now: &Answer) {
        let Surroundings { event_files, start_ns, .. } = &self.0.surroundings;
        let Some(file) = event_files.get(node) else { return };
        for body in samples::events(before, &now.sample) {
            let event = TraceEvent { time: start_ns + now.time, body };
            let line = serde_json::to_string(&event).expect("an event is plain data") + "\n";
            // A fault that misses its event says so in the ledger.
            let _ = File::options()
                .create(true)
                .append(true)
                .open(file)
                .map(|mut file| file.write_all(line.as_bytes()));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("the observer does not panic while it records")
    }
}

fn write(file: &mut io::Result<BufWriter<File>>, answer: &Answer) {
    let Ok(open) = file else { return };
    let line = serde_json::to_vec(answer).expect("an answer is plain data");
    if let Err(error) = open.write_all(&line).and_then(|()| open.write_all(b"\n")) {
        *file = Err(error);
    }
}

/// A node may report no term. The followers of ZooKeeper do not.
fn have_one_term(samples: &[&Sample]) -> bool {
    let terms = || samples.iter().filter_map(|sample| sample.term);
    terms().min() == terms().max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_term_agrees_with_any_leader() {
        let [one, two, none] = [r#"{"term":1}"#, r#"{"term":2}"#, "{}"]
            .map(|text| serde_json::from_str::<Sample>(text).expect("a sample"));
        assert!(have_one_term(&[&none, &one, &one]));
        assert!(!have_one_term(&[&none, &one, &two]));
    }
}
