//! What the crash images of a run have shown.

use serde::{Deserialize, Serialize};

use super::figures::CrashPoint;
use crate::wording::counted;

/// In the folder of a run: the forks that have failed. Each is the folder of an ordinary run.
pub const FOLDER: &str = "images";

/// The figures of all images of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Images {
    /// How many the run has taken.
    pub taken: u64,
    /// The starts of one node that have shown something.
    pub quick_tests: u64,
    /// The same for starts of the whole cluster.
    pub forks: u64,
    /// The CPU time of all quick tests, in seconds.
    pub quick_cpu_s: f64,
    /// That of all forks.
    pub fork_cpu_s: f64,
    /// That of the run before them.
    pub run_cpu_s: f64,
    /// Why no run of this system can have images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// One for each failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<FailedImage>,
    /// All that the nodes have reached.
    pub points: Vec<CrashPoint>,
}

/// An image whose fork has a violation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedImage {
    /// The folder of the fork, below that of its run.
    pub folder: String,
    /// The shape of `crash-point` that has the same effect.
    pub form: String,
    /// What has happened: `n2 lost its power just after …, and all other nodes were killed`.
    pub crash: String,
    /// When, since the start of the run.
    pub time_ns: u64,
    /// How many forks of the image have had the failure.
    pub failed: u32,
    /// How many had a result.
    pub tries: u32,
    /// The command that starts it again. `None` if the image is not kept.
    pub replay: Option<String>,
    /// The operations of that node around the crash point, in their order.
    pub operations: Vec<DiskOperation>,
}

/// An operation of a node on its data folder, and the images beside it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskOperation {
    /// Its kind and its files.
    pub text: String,
    /// Whether it is the operation of the failed image.
    pub is_point: bool,
    /// Whether the image from just before it has passed. `None` if none was tried.
    pub passed_before: Option<bool>,
    /// The same from just after it.
    pub passed_after: Option<bool>,
}

/// `80 quick tests and 12 forks`
pub(crate) fn tests(quick_tests: u64, forks: u64) -> String {
    format!("{} and {}", counted(quick_tests, "quick test"), counted(forks, "fork"))
}

impl Images {
    /// How much was tried, as a part of a sentence.
    pub fn summary(&self) -> String {
        let tried = self.points.iter().filter(|point| point.images_before + point.images_after > 0).count();
        let (all, tests) =
            (counted(self.points.len() as u64, "crash point"), tests(self.quick_tests, self.forks));
        format!("{tried} of {all}, in {tests}")
    }
}

impl FailedImage {
    /// When it was taken, and how often it fails, as a sentence.
    pub fn sentence(&self) -> String {
        let (seconds, forks) = (self.time_ns as f64 / 1e9, counted(self.tries.into(), "fork"));
        match self.operations.is_empty() {
            // It is a real restart.
            true => self.crash.clone(),
            false => {
                format!("in the image from {seconds:.3} s, {}; {} of {forks} failed", self.crash, self.failed)
            }
        }
    }
}
