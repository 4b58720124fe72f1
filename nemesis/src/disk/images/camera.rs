//! Takes the images of a cluster, in the thread that serves the operation of a node.
//!
//! An image is of one instant. Our disks are frozen around that instant. All else can still change, so it is read before the instant and
//! again after it, and the image counts only if both readings are equal. No process gets a signal.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use super::super::catalog::{Catalog, Point};
use super::super::files::Files;
use super::super::freeze::Freeze;
use super::super::undo::{Loss, Promise};
use super::super::{content, locked};
use super::beside::Beside;
use super::choice::{Choice, Place};
use super::data::{self, AfterLoss};
use super::tree::Tree;
use super::{Cut, Folder, Image, Obstacle, Power, Side, mapped};
use crate::clock::monotonic_ns;
use crate::node_spec::DATA;

/// An operation waits this long for its image, if it is frequent. A server that answers too early gets its answer to the client meanwhile.
const HOLD: Duration = Duration::from_millis(2);
/// How often the files that still change are read. With frozen disks, most servers soon come to rest.
const READINGS_MAX: usize = 5;
/// The first quiet image may have to read all data, which can take longer than a freeze lasts. The next one starts from that copy.
const QUIET_ATTEMPTS: usize = 10;

#[derive(Debug)]
pub(in crate::disk) struct Camera {
    pub(in crate::disk) freeze: Freeze,
    /// Each disk has the camera too.
    disks: Vec<Weak<Files>>,
    /// The folders of the nodes.
    folders: Vec<PathBuf>,
    catalog: Arc<Mutex<Catalog>>,
    power: Power,
    promise: Promise,
    beside: Mutex<Beside>,
    /// `None` when no more images are taken.
    choice: Mutex<Option<Choice>>,
}

/// One operation of a node that may get images.
pub(in crate::disk) struct Shot<'a> {
    camera: &'a Camera,
    node: usize,
    number: u64,
    places: [Option<Place>; 2],
    is_frequent: bool,
}

impl Camera {
    /// `disks` are those of all nodes, each with the folder of its node. These folders are in one folder.
    pub(in crate::disk) fn new(
        disks: &[(&Arc<Files>, &Path)],
        catalog: Arc<Mutex<Catalog>>,
        (power, promise): (Power, Promise),
        seed: u64,
    ) -> Camera {
        let folders = Vec::from_iter(disks.iter().map(|(_, folder)| folder.to_path_buf()));
        Camera {
            freeze: Freeze::default(),
            disks: disks.iter().map(|(files, _)| Arc::downgrade(files)).collect(),
            beside: Mutex::new(Beside::new(folders[0].parent().unwrap_or(Path::new("/")))),
            choice: Mutex::new(Some(Choice::new(folders.len(), seed))),
            folders,
            catalog,
            power,
            promise,
        }
    }

    /// Notes an operation that is about to begin. `text` has the real names of its files.
    pub(in crate::disk) fn note(&self, node: usize, point: &Point, text: String) -> Option<Shot<'_>> {
        let catalog = locked(&self.catalog);
        let (number, places) = locked(&self.choice).as_mut()?.note(node, (point, text), &catalog);
        Some(Shot { camera: self, node, number, places, is_frequent: !catalog.has_rare(point) })
    }

    /// Takes no more images at operations, and returns those so far.
    pub(in crate::disk) fn finish(&self) -> Vec<Image> {
        let Some(mut choice) = locked(&self.choice).take() else { return Vec::new() };
        let catalog = locked(&self.catalog);
        let counted = choice.take().map(|(class, image)| {
            let rarest = class.shadow.iter().chain([&class.point]).min_by_key(|point| catalog.seen(point));
            let rarest = rarest.expect("there is a point");
            Image { seen: catalog.seen(rarest), is_rare: catalog.has_rare(rarest), ..image }
        });
        counted.collect()
    }

    /// The state of a cluster that has nothing to do. Its nodes may write into `allowed` too.
    pub(in crate::disk) fn quiet(&self, allowed: &Path) -> Result<Cut, Obstacle> {
        let own = self.folders[0].parent().unwrap_or(allowed);
        for (node, files) in self.disks.iter().filter_map(Weak::upgrade).enumerate() {
            if files.has_attributes.load(Relaxed) {
                return Err(Obstacle::Attributes(node));
            }
            let processes = processes(&files).unwrap_or_default();
            if let Some(file) = mapped::foreign_file(&processes, &[own, allowed]) {
                return Err(Obstacle::ForeignFile(node, file));
            }
        }
        let mut attempts = (0..QUIET_ATTEMPTS).map(|_| self.cut(None, Duration::ZERO));
        match attempts.find(|cut| !matches!(cut, Err(error) if is_chance(error))) {
            Some(Ok(cut)) => Ok(cut),
            Some(Err(error)) if error.kind() == io::ErrorKind::OutOfMemory => {
                Err(Obstacle::Size(content::BYTES_MAX >> 20))
            }
            Some(Err(error)) => Err(Obstacle::Unreadable(error)),
            None => Err(Obstacle::Restless),
        }
    }

    /// `losing` is the node whose power may fail, with the seed of its torn writes. The instant comes after `hold` at the earliest.
    fn cut(&self, losing: Option<(usize, u64)>, hold: Duration) -> io::Result<Cut> {
        let disks: Option<Vec<_>> = self.disks.iter().map(Weak::upgrade).collect();
        let disks = disks.ok_or(io::ErrorKind::Interrupted)?;
        let frozen = self.freeze.begin().ok_or(io::ErrorKind::Interrupted)?;
        let began = Instant::now();
        let folders = disks.iter().enumerate().map(|(node, files)| self.folder(node, files, losing));
        let mut folders: Vec<Folder> = folders.collect::<io::Result<_>>()?;
        std::thread::sleep(hold.saturating_sub(began.elapsed()));
        let mut beside = locked(&self.beside);
        let read = |beside: &mut Beside| -> io::Result<(Tree, Vec<_>)> {
            let pages = disks.iter().zip(&self.folders).map(|(files, folder)| {
                mapped::pages(&processes(files).ok_or(io::ErrorKind::Interrupted)?, &folder.join(DATA))
            });
            Ok((beside.state()?, pages.collect::<io::Result<_>>()?))
        };
        let mut before = read(&mut beside)?;
        for _ in 1..READINGS_MAX {
            let (time_ns, all) = (monotonic_ns(), beside.all()?);
            let after = read(&mut beside)?;
            if after == before && frozen.has_held() {
                for (folder, pages) in folders.iter_mut().zip(after.1).filter(|(_, pages)| !pages.is_empty())
                {
                    data::add_pages(&mut folder.killed, &pages);
                    // The count of changes does not have these.
                    folder.changes = (time_ns, time_ns);
                }
                return Ok(Cut { time_ns, folders, beside: all });
            }
            before = after;
        }
        Err(io::ErrorKind::Interrupted.into())
    }

    fn folder(&self, node: usize, files: &Files, losing: Option<(usize, u64)>) -> io::Result<Folder> {
        let killed = data::read(files)?;
        let (is_victim, seed) = losing.map_or((false, 0), |(victim, seed)| (victim == node, seed));
        let after = |loss, is_wanted: bool| match is_wanted {
            true => AfterLoss::of(files, &killed, loss, self.promise),
            false => Ok(None),
        };
        let loses_power = match self.power {
            Power::Stays => false,
            Power::FailsAtOne => is_victim,
            Power::FailsAtAll => losing.is_some(),
        };
        let without_power = after(Loss::Recent, loses_power)?;
        let torn = after(Loss::Torn(seed), is_victim && without_power.is_some())?;
        let changes = (files.changes.load(Relaxed), files.syncs.load(Relaxed));
        Ok(Folder {
            name: self.folders[node].file_name().unwrap_or_default().into(),
            killed,
            without_power,
            torn,
            changes,
        })
    }
}

/// Whether an attempt has met a process or a file just when it came or went.
fn is_chance(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::Interrupted | io::ErrorKind::NotFound)
}

/// The processes of a node. `None` while it is being started, because that start may wait for the freeze.
fn processes(files: &Files) -> Option<Vec<u32>> {
    let mut victim = files.points.family.try_lock().ok()?;
    Some(victim.as_mut().map_or_else(Vec::new, |(family, _)| {
        family.refresh();
        family.members()
    }))
}

impl Shot<'_> {
    /// Takes the image on one side of the operation, if it gets one.
    pub(in crate::disk) fn take(&mut self, side: Side) {
        let (camera, node, number, began) = (self.camera, self.node, self.number, Instant::now());
        let Some(place) = self.places[side as usize].take() else { return };
        let hold = if side == Side::Before && self.is_frequent { HOLD } else { Duration::ZERO };
        // A lasting error also prevents the quiet image, which reports it.
        let cut = camera.cut(Some((node, number)), hold);
        let Some(choice) = &mut *locked(&camera.choice) else { return };
        choice.spend(began.elapsed());
        if let Ok(cut) = cut {
            let image = Image::new(cut, (node, number), &place.class, choice.operations(node));
            choice.keep(place, image);
        }
    }
}
