//! Crash images: what the folders of a cluster would hold if all its nodes had crashed just before or after one operation on a disk.
//! The run goes on, and gives many of them. They are in memory until they are tested.
//!
//! | module | what it has |
//! |---|---|
//! | `choice` | which operations get an image |
//! | `camera` | takes one, of one instant |
//! | `data` | the data folder of a node, after a kill or a power loss |
//! | `mapped`, `beside` | the state that our disk does not see: mapped memory, and other files |
//! | `tree` | a folder in memory |

mod beside;
pub(super) mod camera;
mod choice;
mod data;
mod mapped;
mod tree;

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::content::Content;
use super::locked;
use crate::node_spec::DATA;
use choice::{Class, Operations};
use data::AfterLoss;
use tree::{Data, Source, Tree};

/// Whose power may fail in an image. All other nodes are killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Power {
    /// Nobody's.
    Stays,
    /// That of the node with the crash point.
    FailsAtOne,
    /// That of all nodes.
    FailsAtAll,
}

/// How the node of a crash point ends. The names are the shapes of the fault `crash-point`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Form {
    /// It loses nothing.
    Kill,
    /// It loses what it has not synced.
    PowerLoss,
    /// It loses some sectors of that.
    TornWrite,
}

/// Whether an image is from before its operation, or from after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// The operation has not begun.
    Before,
    /// It is done, and the node does not know that yet.
    After,
}

/// Why a cluster gets no images. A number is that of a node, from 0.
#[derive(Debug, Error)]
pub enum Obstacle {
    /// A fork would find the later state of that file, and change it.
    #[error("n{} writes to `{}`, which an image cannot hold (hint: put the file into `{{folder}}`)", .0 + 1, .1.display())]
    ForeignFile(usize, PathBuf),
    /// An image has none.
    #[error("n{} sets extended attributes, which an image cannot hold", .0 + 1)]
    Attributes(usize),
    /// The limit, in MiB.
    #[error(
        "the data of the nodes is too large: images may take {0} MiB, and 64 MiB of mapped memory for each node"
    )]
    Size(usize),
    /// No two readings were equal.
    #[error(
        "mapped memory, or a file beside the data folders, changes all the time, so no copy is of one instant"
    )]
    Restless,
    /// Any other error.
    #[error("cannot read the files of the nodes: {0}")]
    Unreadable(io::Error),
}

/// The files of all nodes at one instant.
#[derive(Debug)]
pub struct Cut {
    /// That instant, by the machine's monotonic clock.
    pub time_ns: u64,
    folders: Vec<Folder>,
    beside: Tree,
}

/// The data folder of one node. A loss that takes nothing is `None`.
#[derive(Debug)]
struct Folder {
    /// The name of the node.
    name: OsString,
    killed: Tree,
    without_power: Option<AfterLoss>,
    torn: Option<AfterLoss>,
    /// How often its disk was changed so far, and how often synced.
    changes: (u64, u64),
}

/// A [`Cut`] at a crash point.
#[derive(Debug)]
pub struct Image {
    /// The files.
    pub cut: Cut,
    /// The node of the crash point.
    pub node: usize,
    /// The number of the operation among those of that node.
    pub number: u64,
    /// On which side of the operation it is.
    pub side: Side,
    /// The crash point, as [`super::CrashPoint`] names it: the operation, and the one that it follows.
    pub point: (String, Option<String>),
    /// `just after …`
    pub moment: String,
    /// A name that images of other runs have too if they are alike.
    pub class: String,
    /// How often the run has seen the point, or a rarer one just before it.
    pub seen: u64,
    /// Whether that was rare.
    pub is_rare: bool,
    operations: Operations,
}

impl Cut {
    /// Creates the folder `to`, with the folder of each node. With `only`, just that node gets its data, and none gets its logs.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self, to: &Path, form: Form, only: Option<usize>) -> io::Result<()> {
        self.beside.write(to, only.is_none())?;
        for (node, folder) in self.folders.iter().enumerate() {
            let data = to.join(&folder.name).join(DATA);
            match folder.after(form) {
                _ if only.is_some_and(|only| only != node) => {}
                Some(loss) => loss.write(&data)?,
                None => folder.killed.write(&data, true)?,
            }
        }
        Ok(())
    }
}

impl Folder {
    fn after(&self, form: Form) -> Option<&AfterLoss> {
        match form {
            Form::Kill => None,
            Form::PowerLoss => self.without_power.as_ref(),
            Form::TornWrite => self.torn.as_ref().or(self.without_power.as_ref()),
        }
    }
}

impl Image {
    fn new(cut: Cut, (node, number): (usize, u64), class: &Class, operations: Operations) -> Image {
        let Class { point, side, shadow } = class;
        let moment = format!("just {side} {point}");
        Image {
            cut,
            node,
            number,
            side: *side,
            point: (point.operation.to_string(), point.follows.as_ref().map(ToString::to_string)),
            class: shadow.iter().fold(moment.clone(), |name, rare| format!("{name}, soon after {rare}")),
            moment,
            seen: 0,
            is_rare: false,
            operations,
        }
    }

    /// The forms that differ from each other: in the folder of the node with the crash point, or with `of_all` in that of any node.
    pub fn forms(&self, of_all: bool) -> Vec<Form> {
        let own = &self.cut.folders[self.node];
        let loses = own.without_power.is_some()
            || of_all && self.cut.folders.iter().any(|folder| folder.without_power.is_some());
        let all = [(Form::Kill, true), (Form::PowerLoss, loses), (Form::TornWrite, own.torn.is_some())];
        all.into_iter().filter(|(_, differs)| *differs).map(|(form, _)| form).collect()
    }

    /// Two images of one cluster that have the same node and the same value here have the same data of that node.
    pub fn state(&self, form: Form) -> (Form, u64, u64) {
        let (changes, syncs) = self.cut.folders[self.node].changes;
        match form {
            Form::Kill => (form, changes, 0),
            Form::PowerLoss => (form, changes, syncs),
            // Each operation has its own seed.
            Form::TornWrite => (form, changes, self.number),
        }
    }

    /// The operations of its node around its own, each with its number and with the real names of its files.
    pub fn operations(&self) -> Vec<(u64, String)> {
        locked(&self.operations).clone()
    }
}

/// Copies the folder `from` to `to`, with its holes, links, permissions and times. The copy belongs to this process.
///
/// # Errors
/// If a file cannot be read or written.
pub fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    struct All;

    impl Source for All {
        fn skips(&self, _: &Path) -> bool {
            false
        }

        fn data(&mut self, path: &Path, _: &Metadata) -> io::Result<Data> {
            Content::of(&File::open(path)?).map(Data::File)
        }
    }

    let mut tree = Tree::read(from, &mut All)?;
    tree.adopt();
    tree.write(to, true)
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Side::Before => "before",
            Side::After => "after",
        })
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Form::Kill => "kill",
            Form::PowerLoss => "power-loss",
            Form::TornWrite => "torn-write",
        })
    }
}
