//! The files of a cluster that are not on our disks: keys, settings, logs and traces. A crash takes none of their data.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::super::content::Content;
use super::tree::{Data, Log, Source, Tree};
use crate::node_spec::{ASSERTIONS, DATA, DISK, LOGS, OBSERVED, TRACE};

/// The time of a file moves in steps of some milliseconds. So a file that is younger than this can change again, and keep its time.
const SETTLED_AFTER: Duration = Duration::from_millis(50);

/// Reads these files again and again.
#[derive(Debug)]
pub(super) struct Beside {
    /// It has the folders of the nodes.
    folder: PathBuf,
    /// By inode number. An open log keeps its number.
    logs: BTreeMap<u64, Arc<File>>,
    /// By path, each with the inode number, the length and the time at which it was read.
    settled: BTreeMap<PathBuf, ((u64, u64, SystemTime), Content)>,
    /// Whether to leave out the logs, which may change at any time.
    is_without_logs: bool,
}

impl Beside {
    pub(super) fn new(folder: &Path) -> Beside {
        let (logs, settled) = Default::default();
        Beside { folder: folder.to_owned(), logs, settled, is_without_logs: false }
    }

    /// The files that must be of the instant of an image. A trace is among them: if one were later than another, it could show the
    /// receipt of a message that was never sent.
    pub(super) fn state(&mut self) -> io::Result<Tree> {
        self.read(true)
    }

    /// The same with the logs.
    pub(super) fn all(&mut self) -> io::Result<Tree> {
        self.read(false)
    }

    fn read(&mut self, is_without_logs: bool) -> io::Result<Tree> {
        self.is_without_logs = is_without_logs;
        Tree::read(&self.folder.clone(), self)
    }

    /// The name of an entry that is directly in the folder of a node.
    fn of_node<'p>(&self, path: &'p Path) -> Option<&'p str> {
        let node = path.parent().filter(|node| node.parent() == Some(&self.folder))?;
        let is_node = node.file_name()?.to_str()?.strip_prefix('n')?.parse::<u8>().is_ok();
        path.file_name()?.to_str().filter(|_| is_node)
    }
}

fn is_log(path: &Path) -> bool {
    LOGS.iter().any(|log| path.ends_with(log))
}

impl Source for Beside {
    fn skips(&self, path: &Path) -> bool {
        let is_ours = |name: &str| [DATA, DISK, OBSERVED].contains(&name) || name.starts_with(ASSERTIONS);
        self.of_node(path).is_some_and(is_ours) || self.is_without_logs && is_log(path)
    }

    fn data(&mut self, path: &Path, about: &Metadata) -> io::Result<Data> {
        if is_log(path) || path.ends_with(TRACE) {
            let file =
                self.logs.get(&about.ino()).cloned().map_or_else(|| File::open(path).map(Arc::new), Ok)?;
            self.logs.insert(about.ino(), Arc::clone(&file));
            return Ok(Data::Log(Log { file, length: about.len() }));
        }
        let mark = (about.ino(), about.len(), about.modified()?);
        if let Some((_, content)) = self.settled.get(path).filter(|(known, _)| *known == mark) {
            return Ok(Data::File(content.clone()));
        }
        let content = Content::of(&File::open(path)?)?;
        if mark.2.elapsed().is_ok_and(|age| age > SETTLED_AFTER) {
            self.settled.insert(path.to_owned(), (mark, content.clone()));
        }
        Ok(Data::File(content))
    }
}
