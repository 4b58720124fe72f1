//! What a power loss takes from one disk. A real loss and a crash image both follow [`Files::decide`], so they cannot differ.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use fuser::INodeNo;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::files::Files;
use super::inode::Inode;
use super::locked;
use super::names::{Entry, Names};
use super::undo::{BeyondExt4, Loss, LostData, Promise, Undo};

/// What a power loss would take now.
pub(super) struct Decision {
    /// The number of changes of names, from the first one on, that are kept.
    pub(super) durable: usize,
    /// The files that lose data, in the order of their numbers.
    pub(super) files: Vec<(Arc<Inode>, Undo)>,
    /// Chooses the sectors that survive, if writes tear.
    pub(super) tearing: Option<ChaCha8Rng>,
    beyond: BeyondExt4,
}

/// What the kernel must drop from its caches.
#[derive(Debug)]
pub(super) struct Stale {
    pub(super) inodes: Vec<u64>,
    pub(super) names: Vec<Entry>,
    /// The files of the program that have lost data.
    pub(super) paths: Vec<PathBuf>,
}

impl Files {
    /// Loses unsynced data.
    pub(super) fn lose(&self, loss: Loss, promise: Promise) -> io::Result<(LostData, BeyondExt4, Stale)> {
        let _change = self.begin_change();
        let mut stale = Stale { inodes: self.forget_dropped()?, names: Vec::new(), paths: Vec::new() };
        let _closed = self.close_gate();
        let mut names = locked(&self.names);
        let Decision { durable, files, mut tearing, mut beyond } = self.decide(&names, loss, promise);
        self.inodes().iter().for_each(|inode| *locked(&inode.unsynced) = None);
        let mut lost = LostData { names: names.len() - durable, ..LostData::default() };
        for (inode, undo) in files {
            let is_program = inode.id != self.faults.probe_file;
            let promise = if is_program { promise } else { Promise::Unordered };
            beyond.torn_appends |= is_program
                && tearing.is_some()
                && promise != Promise::Ext4
                && undo.changes_metadata(inode.file()?);
            let of_file = apply(undo, inode.file()?, promise, tearing.as_mut())?;
            inode.forget_copy();
            if is_program {
                lost = lost.and(of_file);
                stale.paths.extend(self.path_of((INodeNo(inode.id), None)));
            }
            stale.inodes.push(inode.id);
        }
        stale.names = names.undo(durable)?;
        stale.inodes.extend(stale.names.iter().map(|(folder, _)| folder.id));
        self.faults.is_off.store(false, Ordering::Relaxed);
        Ok((lost, beyond, stale))
    }

    /// Changes nothing on the disk.
    pub(super) fn decide(&self, names: &Names, loss: Loss, promise: Promise) -> Decision {
        let (mut beyond, mut tearing) = (BeyondExt4::default(), None);
        let journaled = if loss == Loss::Names { 0 } else { names.journaled() };
        let mut durable = journaled.max(match (promise, loss) {
            (Promise::Ext4, _) => names.committed(),
            (Promise::Unordered, Loss::All) => 0,
            (Promise::Unordered, _) => names.written_back(),
        });
        match loss {
            Loss::All | Loss::Recent | Loss::Names => {}
            Loss::Torn(seed) => {
                let random = tearing.insert(ChaCha8Rng::seed_from_u64(seed));
                durable = random.random_range(durable..=names.len());
            }
            Loss::OneFile(_) => durable = names.len(),
        }
        let committed = names.durable_until(durable);
        let losing = |inode: Arc<Inode>| {
            let undo = locked(&inode.unsynced).clone()?.of_loss((loss, promise), committed, &mut beyond)?;
            inode.file().is_ok_and(|file| !undo.is_idle(file)).then_some((inode, undo))
        };
        let mut files = Vec::from_iter(self.inodes().into_iter().filter_map(losing));
        // The same seed must choose the same files.
        files.sort_by_key(|(inode, _)| inode.id);
        if let Loss::OneFile(seed) = loss {
            // The file for probes loses its data in any case, as a proof.
            let probe_file = self.faults.probe_file;
            let ids = Vec::from_iter(files.iter().map(|(inode, _)| inode.id).filter(|id| *id != probe_file));
            let chosen = ids.get(ChaCha8Rng::seed_from_u64(seed).random_range(0..ids.len().max(1)));
            files.retain(|(inode, _)| inode.id == probe_file || Some(&inode.id) == chosen);
        }
        beyond.synced_names = names.journaled() > durable;
        beyond.committed_names = names.committed() > durable.max(names.journaled());
        Decision { durable, files, tearing, beyond }
    }
}

/// Takes the unsynced data out of a file.
pub(super) fn apply(
    undo: Undo,
    file: &File,
    promise: Promise,
    tearing: Option<&mut ChaCha8Rng>,
) -> io::Result<LostData> {
    match tearing {
        Some(random) if promise == Promise::Ext4 => undo.tear_as_ext4(file, random),
        Some(random) => undo.tear(file, random),
        None => undo.lose(file),
    }
}
