//! Copies what a node writes into log files to [`FILES`], beside its standard output.
//!
//! The originals are often in the data folder. There a power loss takes their last lines, a rotation renames them, and a wipe deletes them.
//! The copy only grows, so the other modules read it like the standard output.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use walkdir::WalkDir;

use super::{FILES, dead_threads};
use crate::disk;
use crate::node_spec::{DATA, DISK, unmounted_data};

/// The search for log files ends after so many names, the deepest folders last.
const NAMES_MAX: usize = 5000;
/// So many files stay open. A rotation makes a new one each time.
const FOLLOWED_MAX: usize = 64;
/// So many bytes at the start of a file decide whether it is a log.
const SAMPLE_BYTES: usize = 4096;
/// So many bytes at its start tell one log from another. They usually have a time.
const HEAD_BYTES: usize = 256;
/// What is copied at once. A longer line is split.
const PIECE_BYTES: u64 = 1 << 20;

/// The log files of one node.
#[derive(Debug, Default)]
pub(crate) struct LogFiles {
    /// Patterns from the user. Their files count whatever they contain.
    named: Vec<String>,
    /// Whether one of these patterns has ever matched a file.
    pub(crate) has_matched: bool,
    followed: VecDeque<Followed>,
    /// The heads of files that were truncated or closed, each with how far it was copied.
    past: BTreeMap<Vec<u8>, u64>,
    /// The file whose lines are the last ones in the copy.
    source: String,
}

#[derive(Debug)]
struct Followed {
    /// It stays readable after a rename or a deletion, and no other file gets its inode.
    file: File,
    inode: (u64, u64),
    name: String,
    head: Vec<u8>,
    copied: u64,
}

/// What the node is doing while its logs are copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writer {
    Running,
    /// A second process of the node writes into the same files. Its complaints accuse nobody, so they get another copy.
    WithTwin,
    /// A last line needs no line feed now, and a file that is shorter has lost its end in a power loss.
    Down,
}

impl LogFiles {
    /// For a node that has not started yet. What its named files hold already is from another run.
    pub(crate) fn new(folder: &Path, named: Vec<String>) -> LogFiles {
        let mut files = LogFiles { named, ..LogFiles::default() };
        files.search(folder);
        files
            .followed
            .iter_mut()
            .for_each(|old| old.copied = old.file.metadata().map_or(0, |file| file.len()));
        files
    }

    /// Looks for new log files in the folder of the node.
    pub(crate) fn search(&mut self, folder: &Path) {
        // The mount would answer with the faults of the disk.
        let data = unmounted_data(folder);
        for pattern in self.named.clone() {
            let pattern =
                pattern.strip_prefix("../").map_or_else(|| data.join(&pattern), |rest| folder.join(rest));
            let Some((place, name)) = pattern.parent().zip(pattern.file_name()) else { continue };
            for path in
                entries(place).filter(|(path, kind)| !kind.is_dir() && path.is_file()).map(|entry| entry.0)
            {
                if disk::matches(&name.to_string_lossy(), &path) {
                    self.has_matched = true;
                    self.follow(&path, &[&data, folder], true);
                }
            }
        }
        let beside = entries(folder).filter(|(path, _)| !is_ours(&file_name(path)));
        let mut waiting = VecDeque::from_iter(beside.chain(entries(&data)));
        for _ in 0..NAMES_MAX {
            match waiting.pop_front() {
                Some((path, kind)) if kind.is_dir() => waiting.extend(entries(&path)),
                Some((path, kind)) if kind.is_file() && has_log_name(&path) => {
                    self.follow(&path, &[&data, folder], false);
                }
                Some(_) => {}
                None => break,
            }
        }
    }

    /// Whether the data folder has a file that is no log, and that was written after a time.
    pub(crate) fn has_newer_data(&self, folder: &Path, time: SystemTime) -> bool {
        WalkDir::new(unmounted_data(folder)).into_iter().flatten().any(|entry| {
            let Ok(about) = fs::symlink_metadata(entry.path()) else { return false };
            let is_log = || self.followed.iter().any(|log| log.inode == (about.dev(), about.ino()));
            let is_probe = entry.file_name().as_encoded_bytes().starts_with(b".rafture-");
            about.is_file() && about.modified().is_ok_and(|written| written > time) && !is_log() && !is_probe
        })
    }

    /// A file that cannot be read now gets another try in the next search.
    fn follow(&mut self, path: &Path, roots: &[&Path], is_named: bool) -> Option<()> {
        let about = fs::metadata(path).ok()?;
        let inode = (about.dev(), about.ino());
        if about.len() == 0 || self.followed.iter().any(|known| known.inode == inode) {
            return None;
        }
        let file = File::open(path).ok()?;
        let mut head =
            read(&file, 0, SAMPLE_BYTES as u64).ok().filter(|sample| is_named || is_log(sample))?;
        head.truncate(HEAD_BYTES);
        // A rotation and a rollback make copies. An old panic in them must not count for the present process.
        let heads = self.followed.iter().map(|known| (&known.head, known.copied));
        let heads = heads.chain(self.past.iter().map(|(head, copied)| (head, *copied)));
        let copied = heads.filter(|(known, _)| head.starts_with(known)).map(|(_, copied)| copied).max();
        let name =
            roots.iter().find_map(|root| path.strip_prefix(root).ok()).unwrap_or(path).display().to_string();
        self.followed.push_back(Followed {
            file,
            inode,
            name,
            head,
            copied: copied.unwrap_or(0).min(about.len()),
        });
        Some(())
    }

    /// Appends the new lines of all known files to the copy.
    pub(crate) fn copy(&mut self, folder: &Path, writer: Writer) -> io::Result<()> {
        let copy =
            folder.join(if writer == Writer::WithTwin { format!("twin-{FILES}") } else { FILES.into() });
        for log in &mut self.followed {
            let length = log.file.metadata()?.len();
            if length == log.copied {
                continue;
            }
            let head = read(&log.file, 0, HEAD_BYTES as u64)?;
            // A power loss makes a file shorter, or leaves zeros in it. What remains is not new.
            let is_same = head.starts_with(&log.head) || log.head.starts_with(&head) || head.contains(&0);
            if !is_same || length < log.copied && writer != Writer::Down {
                self.past.insert(std::mem::take(&mut log.head), std::mem::take(&mut log.copied));
            }
            log.copied = log.copied.min(length);
            log.head = head;
            while let Some(lines) = log.next_lines(length, writer)? {
                let mut copy = File::options().append(true).create(true).open(&copy)?;
                if self.source != log.name || copy.metadata()?.len() == 0 {
                    writeln!(copy, "==> {} <==", log.name)?;
                    self.source.clone_from(&log.name);
                }
                copy.write_all(&lines)?;
            }
        }
        let closed = self.followed.drain(..self.followed.len().saturating_sub(FOLLOWED_MAX));
        self.past.extend(closed.map(|old| (old.head, old.copied)));
        Ok(())
    }
}

impl Followed {
    fn next_lines(&mut self, length: u64, writer: Writer) -> io::Result<Option<Vec<u8>>> {
        let mut lines = read(&self.file, self.copied, length.saturating_sub(self.copied).min(PIECE_BYTES))?;
        match lines.iter().rposition(|&byte| byte == b'\n') {
            Some(end) => lines.truncate(end + 1),
            None if writer == Writer::Down || lines.len() as u64 == PIECE_BYTES => {}
            None => lines.clear(),
        }
        if lines.is_empty() {
            return Ok(None);
        }
        self.copied += lines.len() as u64;
        // A torn write and a truncation under an open file leave holes.
        lines.retain(|&byte| byte != 0);
        lines.extend((!lines.ends_with(b"\n")).then_some(b'\n'));
        Ok(Some(lines))
    }
}

fn read(file: &File, offset: u64, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; count as usize];
    let count = file.read_at(&mut bytes, offset)?;
    bytes.truncate(count);
    Ok(bytes)
}

fn entries(folder: &Path) -> impl Iterator<Item = (PathBuf, fs::FileType)> + use<> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten().take(NAMES_MAX);
    all.filter_map(|entry| Some((entry.path(), entry.file_type().ok()?)))
}

fn file_name(path: &Path) -> std::borrow::Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

/// Whether rafture has put this name into the folder of a node.
fn is_ours(name: &str) -> bool {
    [DATA, DISK, "clients.log"].contains(&name)
        || super::LOGS.contains(&name.trim_start_matches("twin-"))
        || name.starts_with(super::REPLACED)
}

/// The segments of a Raft log are often called `*.log` too, but their names begin with a number.
fn has_log_name(path: &Path) -> bool {
    let (name, folder) = (file_name(path), file_name(path.parent().unwrap_or(path)));
    let is_usual =
        pattern!(r"\.(log|out|err)([._-][0-9][0-9T._-]*|\.old|\.jsonl?|\.txt)?$|^LOG$").is_match(&name);
    (is_usual || ["log", "logs"].contains(&&*folder)) && !pattern!(r"^[0-9_-]+(\.|$)").is_match(&name)
}

/// Whether a file that begins so is text, and has a line that a logger or a runtime has written.
fn is_log(sample: &[u8]) -> bool {
    let record = pattern!(concat!(
        // A time of day or a level near the start of a plain line,
        r"(?m)^[^{\n]{0,40}?([0-9]{2}:[0-9]{2}:[0-9]{2}|(?-u:\b(TRACE|DEBUG|INFO|WARN|WARNING|ERROR|SEVERE|FATAL|CRITICAL)\b))",
        // or a field with a level.
        r#"|(?i-u:(level|lvl|severity|levelname)"?[:=] ?"?(trace|debug|info|warn|err|fatal|panic))"#,
        // Pino and Bunyan write it as a number.
        r#"|"level": ?[1-6]0(?-u:\b)"#
    ));
    let is_binary = sample.iter().any(|&byte| byte < b' ' && !b"\t\n\r\x1b".contains(&byte));
    !is_binary && (record.is_match(&String::from_utf8_lossy(sample)) || dead_threads::may_announce(sample))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Node(tempfile::TempDir, LogFiles);

    impl Node {
        fn new(named: &[&str]) -> Node {
            let folder = tempfile::tempdir().expect("a folder");
            let files = LogFiles::new(folder.path(), named.iter().map(ToString::to_string).collect());
            Node(folder, files)
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn append(&self, name: &str, text: &str) {
            fs::create_dir_all(self.path(name).parent().expect("a folder")).expect("a folder");
            let mut file = File::options().append(true).create(true).open(self.path(name)).expect("a file");
            file.write_all(text.as_bytes()).expect("room");
        }

        /// What this adds to the copy, without the names of the files.
        fn copy(&mut self, writer: Writer) -> String {
            let before = fs::read_to_string(self.path(FILES)).unwrap_or_default().len();
            self.1.search(self.0.path());
            self.1.copy(self.0.path(), writer).expect("room");
            let all = fs::read_to_string(self.path(FILES)).unwrap_or_default();
            all[before..].split_inclusive('\n').filter(|line| !line.starts_with("==> ")).collect()
        }
    }

    #[test]
    fn logs_are_found_and_data_files_are_not() {
        for (name, text, is_copied) in [
            ("data/server.log", "2027-01-04 08:00:00,1 started\n", true),
            ("data/var/logs/kv", "WARNING:root:slow\n", true),
            ("gc.log.0", "{\"ts\":1.5,\"level\":\"info\",\"msg\":\"a\"}\n", true),
            ("data/kv.log", "{\"level\":30,\"msg\":\"a\"}\n", true),
            ("data/nohup.out", "thread 'a' panicked at a.rs:1:1:\nb\n", true),
            ("disk/data/db/LOG", "2027/01/04-08:00:00.1 7 opened\n", true),
            ("data/notes.txt", "named by the user\n", true),
            ("outside.txt", "named by the user\n", true),
            ("data/raft.log", "{\"term\":1,\"at\":\"08:00:00\",\"value\":\"FATAL\"}\n", false),
            ("data/wal.log", "\0\0\x01 ERROR 08:00:00\n", false),
            ("data/topic-0/00000000000000000000.log", "08:00:00 ERROR\n", false),
            ("data/log/000017", "08:00:00 ERROR\n", false),
            ("stderr.log", "08:00:00 INFO\n", false),
            ("replaced-1/files.log", "08:00:00 INFO\n", false),
        ] {
            let mut node = Node::new(&["note?.txt", "../out*.txt"]);
            node.append(name, text);
            assert_eq!(node.copy(Writer::Running), if is_copied { text } else { "" }, "{name}");
        }
    }

    #[test]
    fn each_line_is_copied_once_through_rotations_and_power_losses() {
        let (mut node, log) = (Node::new(&[]), "data/a.log");
        node.append(log, "08:00:01 one\n08:00:02 t");
        assert_eq!(node.copy(Writer::Running), "08:00:01 one\n");

        node.append(log, "wo\n");
        fs::rename(node.path(log), node.path("data/a.log.1")).expect("a rotation");
        node.append(log, "08:00:03 three\n");
        assert_eq!(node.copy(Writer::Running), "08:00:02 two\n08:00:03 three\n");

        node.append(log, "08:00:04 four\n");
        fs::copy(node.path(log), node.path("data/a.log.2"))
            .and_then(|_| fs::write(node.path(log), ""))
            .expect("a rotation");
        assert_eq!(node.copy(Writer::Running), "08:00:04 four\n");

        node.append(log, "08:00:05 five\n08:00:06 lost");
        assert_eq!(node.copy(Writer::Down), "08:00:05 five\n08:00:06 lost\n");
        fs::write(node.path(log), "08:00:05 five\n").expect("a power loss");
        assert_eq!(node.copy(Writer::Down), "");
        fs::write(node.path(log), "\0\0\0\0\0\0\0\0 five\n08:00:06 after a torn write\n")
            .expect("a power loss");
        assert_eq!(node.copy(Writer::Running), "08:00:06 after a torn write\n");
        node.append(log, "08:00:07 of a twin\n");
        assert_eq!(node.copy(Writer::WithTwin), "");

        fs::write(node.path(log), "08:00:08 a new process has emptied the file\n").expect("a start");
        assert_eq!(node.copy(Writer::Down), "08:00:08 a new process has emptied the file\n");
    }
}
