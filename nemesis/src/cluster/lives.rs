//! Which part of a log each process has written, and when. So a dead thread gets a time, and a fault can excuse it.
//!
//! During a run, the lengths of the logs are noted. They are searched at its end, or all the time if the run is to end at a dead thread.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::Cluster;
use crate::logs::files::{LogFiles, Writer};
use crate::logs::last_words::{self, LastWords, Tone};
use crate::logs::{Cause, FILES, LOGS, dead_threads};
use crate::node_spec::NodeSpec;

/// The accuracy of the time of a dead thread.
const MARK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the folder of a node is searched for new log files, apart from each fault.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
const SEARCH_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// A runtime has written all of a report this long after its first line.
const REPORT_TIME: Duration = Duration::from_millis(300);
/// A line that is this much older than the end of another log is not the last thing that a process has said.
const OLD_LINE_TIME: Duration = Duration::from_millis(500);

/// A thread that has died although no fault allowed that.
#[derive(Debug, Clone)]
pub struct DeadThread {
    /// The number of its node.
    pub node: usize,
    /// When it was in the log.
    pub at: Instant,
    /// The line that announces it.
    pub line: String,
    /// Its message and its place.
    pub cause: Cause,
}

/// The processes of one node, in their order.
#[derive(Debug, Default)]
pub(super) struct Lives {
    all: Vec<Life>,
    /// `None` if the node logs only to its standard output and standard error.
    files: Option<LogFiles>,
    pub(super) has_twin: bool,
    /// See [`Cluster::has_stored_load`].
    has_stored_load: bool,
    /// For a node on another machine: the patterns of the log files there.
    remote_logs: Vec<String>,
    /// When the logs were last looked at, and when the folder was last searched.
    looked: Option<Instant>,
    searched: Option<Instant>,
    /// The first error while log files were copied.
    error: Option<io::Error>,
}

#[derive(Debug)]
struct Life {
    folder: PathBuf,
    /// The words of its command, of which one may be a script.
    command: Vec<PathBuf>,
    /// The first is from before its start.
    marks: Vec<Mark>,
    /// Why it has crashed, if so.
    end: Option<Cause>,
    searches: [Search; LOGS.len()],
}

/// How far one log of a process was searched, and what it has.
#[derive(Debug, Default)]
struct Search {
    offset: u64,
    reports: usize,
    dead: Vec<DeadThread>,
    /// A fault has allowed the process to end. From then on, its other threads find their channels closed.
    is_excused: bool,
}

#[derive(Debug, Clone, Copy)]
struct Mark {
    at: Instant,
    lengths: [u64; LOGS.len()],
    /// Whether a fault allowed the node to exit since the mark before.
    is_excused: bool,
}

impl Mark {
    fn now(folder: &Path, is_excused: bool) -> Mark {
        let lengths = LOGS.map(|log| fs::metadata(folder.join(log)).map_or(0, |log| log.len()));
        Mark { at: Instant::now(), lengths, is_excused }
    }
}

impl Lives {
    /// A process is about to start.
    pub(super) fn begin(&mut self, spec: &NodeSpec) {
        self.copy_files(&spec.folder, Writer::Down, true);
        let mark = Mark::now(&spec.folder, false);
        self.all.push(Life {
            folder: spec.folder.clone(),
            command: spec.arguments.iter().map(PathBuf::from).chain([spec.program.clone()]).collect(),
            marks: vec![mark],
            end: None,
            searches: mark.lengths.map(|offset| Search { offset, ..Search::default() }),
        });
    }

    /// Saves the last lines of a process that has ended, before its disk loses them.
    pub(super) fn ended(&mut self, folder: &Path) {
        self.copy_files(folder, Writer::Down, true);
    }

    /// Must be called before the excuse of the node changes.
    pub(super) fn mark(&mut self, folder: &Path, is_excused: bool) {
        self.look(folder, is_excused, true);
    }

    /// The same, but only if the last mark is too old to give a time.
    pub(super) fn mark_if_due(&mut self, folder: &Path, is_excused: bool) {
        let is_older = |time: Option<Instant>, age| time.is_none_or(|time| time.elapsed() >= age);
        if is_older(self.looked, MARK_INTERVAL) {
            // Most log files are made at a start, and a search lists the whole data folder.
            let age = self.all.last().map_or(Duration::ZERO, |life| life.marks[0].at.elapsed());
            let interval = (age / 2).clamp(SEARCH_INTERVAL, SEARCH_INTERVAL_MAX);
            self.look(folder, is_excused, is_older(self.searched, interval));
        }
    }

    fn look(&mut self, folder: &Path, is_excused: bool, searches: bool) {
        self.copy_files(folder, if self.has_twin { Writer::WithTwin } else { Writer::Running }, searches);
        self.looked = Some(Instant::now());
        if let Some(Life { folder, marks, .. }) = self.all.last_mut() {
            let mark = Mark::now(folder, is_excused);
            marks.extend(marks.last().is_some_and(|last| last.lengths != mark.lengths).then_some(mark));
        }
    }

    fn copy_files(&mut self, folder: &Path, writer: Writer, searches: bool) {
        let Some(files) = &mut self.files else { return };
        if searches {
            files.search(folder);
            self.searched = Some(Instant::now());
        }
        if let Err(error) = files.copy(folder, writer) {
            let copy = folder.join(FILES);
            let message = format!("cannot copy the log files of a node to `{}`: {error}", copy.display());
            self.error.get_or_insert(io::Error::new(error.kind(), message));
        }
    }

    /// How the log files of the latest process end.
    pub(super) fn last_words_in_files(&self) -> LastWords {
        self.all.last().map(|life| life.last_words(2)).unwrap_or_default()
    }

    /// The end of another log, if that explains an exit better than `usual`. A notice from the start is often all of the standard error.
    pub(super) fn better_last_words(&self, usual: LastWords) -> LastWords {
        let is_open = usual.fatal.is_none() && usual.tone != Tone::Error && !usual.lines.is_empty();
        let Some(life) = self.all.last().filter(|_| is_open) else { return usual };
        let written = |log: usize| {
            life.marks.windows(2).rfind(|two| two[0].lengths[log] != two[1].lengths[log]).map(|two| two[1].at)
        };
        let usual_at = written(usize::from(life.last_words(0).lines.is_empty()));
        let is_from_start = usual_at <= life.marks.get(1).map(|first| first.at + OLD_LINE_TIME);
        let is_better = |(log, other): &(usize, LastWords)| match other.tone {
            Tone::Routine => false,
            Tone::Plain if !is_from_start => false,
            Tone::Error if usual.tone == Tone::Routine => true,
            Tone::Plain | Tone::Error => written(*log) > usual_at.map(|at| at + OLD_LINE_TIME),
        };
        let better = (1..LOGS.len()).map(|log| (log, life.last_words(log))).filter(is_better);
        better.map(|(_, other)| other).max_by_key(|other| other.tone).unwrap_or(usual)
    }

    /// Notes why the latest process has crashed. Returns that cause under its final name.
    pub(super) fn crashed(&mut self, cause: Cause) -> Cause {
        match self.all.last_mut() {
            Some(life) => life.end.insert(cause.without_script(&life.command)).clone(),
            None => cause,
        }
    }

    /// The logs are in another folder.
    pub(super) fn moved(&mut self, from: &Path, to: &Path) {
        self.all
            .iter_mut()
            .filter(|life| life.folder == from)
            .for_each(|life| to.clone_into(&mut life.folder));
    }
}

impl Life {
    /// How one of [`LOGS`] ends.
    fn last_words(&self, log: usize) -> LastWords {
        let tail = last_words::tail(&self.folder.join(LOGS[log]), self.marks[0].lengths[log]);
        last_words::read(&tail.unwrap_or_default(), "")
    }

    /// Searches the lines that are at least this old.
    fn search(&mut self, node: usize, age: Duration) -> io::Result<()> {
        let Some(settled) = self.marks.iter().rfind(|mark| mark.at.elapsed() >= age) else { return Ok(()) };
        for (log, search) in self.searches.iter_mut().enumerate() {
            let (part, end) =
                (search.offset..settled.lengths[log], self.marks[self.marks.len() - 1].lengths[log]);
            if part.is_empty() || search.is_excused {
                continue;
            }
            let room = dead_threads::REPORTS_MAX.saturating_sub(search.reports);
            let found = dead_threads::find(&self.folder.join(LOGS[log]), part, end, room)?;
            (search.offset, search.reports) = (found.end, search.reports + found.places);
            for dead_threads::Report { offset, line, cause } in found.reports {
                let mark = self
                    .marks
                    .iter()
                    .find(|mark| offset < mark.lengths[log])
                    .expect("the last one is behind it");
                search.is_excused |= mark.is_excused;
                let cause = cause.without_script(&self.command);
                let is_consequence = !search.dead.is_empty() && cause.message.contains("PoisonError");
                let is_known = search.dead.iter().any(|known| known.cause.is_same(&cause));
                if !(search.is_excused || is_consequence || is_known) {
                    search.dead.push(DeadThread { node, at: mark.at, line, cause });
                }
            }
        }
        Ok(())
    }

    /// Those before the panic that has ended the process.
    fn dead_threads(&self) -> impl Iterator<Item = &DeadThread> {
        let is_earlier =
            move |dead: &&DeadThread| self.end.as_ref().is_none_or(|end| !end.is_same(&dead.cause));
        self.searches.iter().flat_map(move |search| search.dead.iter().take_while(is_earlier))
    }
}

impl Cluster {
    /// From the first start on, the log files in the folder of each node count as its logs. `named` are patterns for further files, in
    /// which `{name}` stands for the name of the node. The files of another machine are copied and searched at the end.
    ///
    /// # Errors
    /// If another machine does not hand out its files.
    pub fn read_log_files(&mut self, named: &[String]) -> io::Result<()> {
        for (number, (lives, node)) in self.ends.lives.iter_mut().zip(&self.nodes).enumerate() {
            let NodeSpec { name, folder, .. } = &node.launch.spec;
            let mut named = Vec::from_iter(named.iter().map(|pattern| pattern.replace("{name}", name)));
            if let Some(shell) = self.hosts.shell(number) {
                lives.remote_logs.clone_from(&named);
                // What these files hold before the start is from another run.
                shell.fetch_logs(&named, folder)?;
                for outside in named.iter_mut().filter(|one| one.starts_with('/') || one.starts_with("../")) {
                    *outside = format!("../{}", outside.trim_start_matches("../").trim_start_matches('/'));
                }
            }
            lives.files = Some(LogFiles::new(folder, named));
        }
        Ok(())
    }

    /// Whether a node has ever written data into its data folder while it served. A log is no data, and neither is a file that each start
    /// writes. Without such data, a fault of its disk cannot touch what the clients have stored.
    pub(crate) fn has_stored_load(&mut self, node: usize) -> bool {
        let (lives, folder) = (&mut self.ends.lives[node], &self.nodes[node].launch.spec.folder);
        if let Some(time) = self.starts.ready_since(node).filter(|_| !lives.has_stored_load) {
            lives.files.iter_mut().for_each(|files| files.search(folder));
            lives.has_stored_load =
                lives.files.as_ref().unwrap_or(&LogFiles::default()).has_newer_data(folder, time);
        }
        lives.has_stored_load
    }

    /// Searches all logs so far. A panic that has ended its process is a crash, and not among these.
    pub fn dead_threads(&mut self) -> io::Result<Vec<DeadThread>> {
        for node in 0..self.len() {
            let (lives, folder) = (&mut self.ends.lives[node], &self.nodes[node].launch.spec.folder);
            if let Some(shell) = self.hosts.shell(node).filter(|_| lives.files.is_some()) {
                shell.fetch_logs(&lives.remote_logs, folder)?;
            }
            lives.ended(folder);
            self.ends.mark(node);
        }
        self.ends.lives.iter_mut().find_map(|lives| lives.error.take()).map_or(Ok(()), Err)?;
        self.search_logs(Duration::ZERO)
    }

    /// The same while the nodes run. It leaves out the latest lines, whose report may not be complete.
    pub fn dead_threads_so_far(&mut self) -> Vec<DeadThread> {
        // The search at the end of the run meets the same error.
        self.search_logs(REPORT_TIME).unwrap_or_default()
    }

    fn search_logs(&mut self, age: Duration) -> io::Result<Vec<DeadThread>> {
        let mut dead = Vec::new();
        for (node, lives) in self.ends.lives.iter_mut().enumerate() {
            for life in &mut lives.all {
                life.search(node, age)?;
                dead.extend(life.dead_threads().cloned());
            }
        }
        Ok(dead)
    }

    /// The number of nodes for which a pattern of [`Cluster::read_log_files`] has matched a file.
    pub fn named_logs(&self) -> u64 {
        self.ends.lives.iter().flat_map(|lives| &lives.files).filter(|files| files.has_matched).count() as u64
    }

    /// Whether any process of a node has written to any log.
    pub fn has_logged(&self, node: usize) -> bool {
        self.ends.lives[node].all.iter().any(|life| life.marks.len() > 1)
    }
}
