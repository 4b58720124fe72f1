//! How to start a node, as data: its program, arguments and files.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The folder of a node's data, in the folder of the node.
pub const DATA: &str = "data";
/// Our disk is mounted on the data folder. This folder is beside it, and has the backing folder, copies and removed files.
pub(crate) const DISK: &str = "disk";

/// The copy of what a node has written into log files of its own.
pub(crate) const FILES: &str = "files.log";
/// The logs in the folder of a node.
pub(crate) const LOGS: [&str; 3] = ["stderr.log", "stdout.log", FILES];
/// The trace that a node may write into its folder.
pub const TRACE: &str = "trace.jsonl";
/// The file in the folder of a node without a trace to which an observer writes its events, in the form of a trace.
pub const OBSERVED: &str = "observed.jsonl";
/// What the names of the files with a node's assertions begin with, in its folder.
pub const ASSERTIONS: &str = "assertions-";

/// The last line of a set-up script.
pub(crate) const END_OF_SETUP: &str = r#"exec "$0" "$@""#;

/// How to start a node.
#[derive(Debug, Clone, Default)]
pub struct NodeSpec {
    /// Its name: `n1`.
    pub name: String,
    /// The program.
    pub program: PathBuf,
    /// The arguments of the program.
    pub arguments: Vec<OsString>,
    /// The arguments while the node is not a member of the cluster.
    pub joining: Vec<OsString>,
    /// Additional environment variables.
    pub environment: Vec<(OsString, OsString)>,
    /// Its folder, which also gets its output: `stdout.log`, `stderr.log`.
    pub folder: PathBuf,
    /// Whether it runs in the folder of its data below that, where disk faults reach everything that it writes.
    pub runs_in_data: bool,
    /// Files that it needs where it runs: their names and texts. A start writes those that are missing.
    pub files: Vec<(String, String)>,
    /// A shell script that runs before the program, at every start. `$0` is the program, and `$@` are its arguments.
    pub setup: String,
}

impl NodeSpec {
    /// The same node, with the script as its program. The script ends by becoming the real program.
    pub(crate) fn with_setup(&self) -> NodeSpec {
        if self.setup.is_empty() {
            return self.clone();
        }
        let script = format!("{}\n{END_OF_SETUP}", self.setup);
        let words = ["-c".into(), script.into(), self.program.clone().into_os_string()];
        let arguments = words.into_iter().chain(self.arguments.iter().cloned()).collect();
        NodeSpec { program: "sh".into(), arguments, ..self.clone() }
    }
}

/// Where the data of the node with this folder can be read without the mount of our disk.
pub(crate) fn unmounted_data(folder: &Path) -> PathBuf {
    Some(folder.join(DISK).join(DATA)).filter(|backing| backing.is_dir()).unwrap_or_else(|| folder.join(DATA))
}
