//! What the test that recorded a history has asked of its system. The folder of a run has that beside the history.

use std::path::{Path, PathBuf};

use rafture_checker::consistency::Consistency;
use rafture_checker::models::ModelKind;
use serde_json::Value;

use crate::error::shown;
use crate::history_reader::{folder_of_run, unpack};

/// The flags with which tests of Jepsen and Maelstrom name consistency models. The first one that a command has counts.
const CONSISTENCY_FLAGS: [&str; 5] = [
    "--consistency-models",
    "--expected-consistency-model",
    "--consistency-model",
    "--consistency",
    "--isolation",
];

/// The workloads of Maelstrom whose keys do not exist at first.
const EMPTY_AT_FIRST: [&str; 2] = ["lin-kv", "txn-rw-register"];

/// The promise of one test.
pub(super) struct Promise {
    /// The file that has it.
    source: PathBuf,
    /// The consistency models, as the test names them.
    names: Vec<String>,
    workload: String,
    /// Whether the names mean what they mean in Elle.
    pub(super) is_elle: bool,
}

impl Promise {
    /// The promise for a folder of a run, or for a history in one.
    pub(super) fn beside(history: &Path) -> Option<Promise> {
        let folder = folder_of_run(history)?;
        let mut logs = ["jepsen.log", "jepsen.log.gz", "jepsen.log.zst"].into_iter();
        Promise::of_plan(folder.join("plan.json"))
            .or_else(|| logs.find_map(|name| Promise::of_log(folder.join(name))))
            .or_else(|| Promise::of_store(&folder))
    }

    /// Maelstrom keeps a run in `store/WORKLOAD/TIME`.
    fn of_store(run: &Path) -> Option<Promise> {
        let source = run.canonicalize().ok()?;
        let workload =
            source.parent()?.file_name()?.to_str().filter(|name| EMPTY_AT_FIRST.contains(name))?.to_owned();
        Some(Promise { source, names: Vec::new(), workload, is_elle: true })
    }

    fn of_plan(source: PathBuf) -> Option<Promise> {
        let plan: Value = serde_json::from_str(&head(&source)?).ok()?;
        let names = vec![plan["consistency"].as_str()?.to_owned()];
        let is_elle = plan["system"].as_str().is_some_and(|system| system.starts_with("maelstrom:"));
        Some(Promise { source, names, workload: String::new(), is_elle })
    }

    /// Jepsen logs its command line before the test begins.
    fn of_log(source: PathBuf) -> Option<Promise> {
        let log = head(&source)?;
        let command = log.split_once("Command line:")?.1.trim_start().lines().next()?;
        let words = command.split([' ', '\t', '=']).map(|word| word.trim_matches(['"', '\'', ':']));
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let after =
            |flag: &&str| words.iter().rposition(|word| word == flag).and_then(|at| words.get(at + 1));
        let names = CONSISTENCY_FLAGS.iter().find_map(after).into_iter().flat_map(|list| list.split(','));
        let workload = ["-w", "--workload"].iter().find_map(after).map_or("", |name| name).to_owned();
        Some(Promise { source, names: names.map(str::to_owned).collect(), workload, is_elle: true })
    }

    /// The model of a workload of Maelstrom whose history looks like that of a model that promises more.
    pub(super) fn model(&self, guessed: ModelKind) -> ModelKind {
        match (self.workload.as_str(), guessed) {
            ("g-set", ModelKind::Set) => ModelKind::SetFull,
            ("g-counter" | "pn-counter", ModelKind::Counter) => ModelKind::EventualCounter,
            _ => guessed,
        }
    }

    /// Whether the workload defines that registers hold nothing at first.
    pub(super) fn begins_empty(&self) -> bool {
        EMPTY_AT_FIRST.contains(&&*self.workload)
    }

    /// The strongest of the promised consistency models that apply to `model`.
    pub(super) fn consistency(&self, model: ModelKind) -> Option<Consistency> {
        self.names.iter().filter_map(|name| parsed(name)).filter(|level| level.fits(model)).max()
    }

    /// The name of a promised consistency model that rafture does not know, if there is no other one.
    pub(super) fn unknown_name(&self) -> Option<&str> {
        self.names
            .first()
            .filter(|_| self.names.iter().all(|name| parsed(name).is_none()))
            .map(String::as_str)
    }

    /// What the test has asked for, and what is checked. `None` if the test has named no consistency model.
    pub(super) fn notice(&self, checked: Consistency) -> Option<String> {
        let (source, names) = (shown(&self.source), self.names.join("`, `"));
        (!self.names.is_empty()).then(|| {
            format!("`{source}` says that the test was for `{names}`; checking `{checked}` (hint: `--consistency` chooses another)")
        })
    }
}

fn parsed(name: &str) -> Option<Consistency> {
    // Elle has two names for it.
    name.replace("strong-serializable", "strict-serializable").parse().ok()
}

/// The beginning of a file.
fn head(file: &Path) -> Option<String> {
    const HEAD_BYTES: usize = 1 << 20;
    let mut bytes = Vec::new();
    for piece in file.is_file().then(|| unpack::open(file).ok())?? {
        bytes.extend(piece.ok()?);
        if bytes.len() >= HEAD_BYTES {
            break;
        }
    }
    Some(String::from_utf8_lossy(&bytes).into_owned())
}
