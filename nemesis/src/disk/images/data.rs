//! The data folder of one node in an image: what a kill would leave there, and what a power loss would take.

use std::fs::{File, Metadata};
use std::io;
use std::path::Path;

use rand_chacha::ChaCha8Rng;

use super::super::content::Content;
use super::super::files::Files;
use super::super::loss::{self, Decision};
use super::super::names::Reversal;
use super::super::undo::{Loss, Promise, Undo};
use super::super::{locked, pick};
use super::mapped::Page;
use super::tree::{Data, Source, Tree};

/// The folder after a power loss.
#[derive(Debug)]
pub(super) struct AfterLoss {
    /// It has the right names. The data is still that of before the loss.
    tree: Tree,
    /// The files that lose data. One of them may have no name.
    files: Vec<(u64, Content, Undo)>,
    tearing: Option<ChaCha8Rng>,
    promise: Promise,
}

struct Backing<'a>(&'a Files);

impl Source for Backing<'_> {
    fn skips(&self, path: &Path) -> bool {
        path.strip_prefix(&self.0.backing).is_ok_and(pick::is_own)
    }

    fn data(&mut self, path: &Path, about: &Metadata) -> io::Result<Data> {
        self.0.inode_of(path, about)?.copy().map(Data::File)
    }
}

/// The folder as our disk has it. The disk must be frozen.
pub(super) fn read(files: &Files) -> io::Result<Tree> {
    Tree::read(&files.backing, &mut Backing(files))
}

/// Adds what processes have written through mapped memory. A kill does not take that.
pub(super) fn add_pages(tree: &mut Tree, pages: &[Page]) {
    for Page { file, offset, bytes } in pages {
        if let Some(Data::File(content)) = tree.files.get_mut(file).map(|item| &mut item.data) {
            content.set_page(*offset, bytes);
        }
    }
}

impl AfterLoss {
    /// `tree` is from [`read`], in the same freeze. `None` if the loss takes nothing.
    pub(super) fn of(
        files: &Files,
        tree: &Tree,
        loss: Loss,
        promise: Promise,
    ) -> io::Result<Option<AfterLoss>> {
        let names = locked(&files.names);
        let Decision { durable, files: mut losing, tearing, .. } = files.decide(&names, loss, promise);
        losing.retain(|(inode, _)| inode.id != files.faults.probe_file);
        if losing.is_empty() && durable == names.len() {
            return Ok(None);
        }
        let mut tree = tree.clone();
        for reversal in names.reversals(durable) {
            match reversal {
                Reversal::Remove(name) => drop(tree.names.remove(&name)),
                Reversal::Restore(kept, name) => {
                    let id = tree.add(&kept, None, &mut Backing(files))?;
                    tree.names.insert(name, id);
                }
                // A file that is renamed back has no partner.
                Reversal::Exchange(one, other) => {
                    let [first, second] = [&one, &other].map(|name| tree.names.remove(name));
                    tree.names
                        .extend(first.map(|id| (other, id)).into_iter().chain(second.map(|id| (one, id))));
                }
            }
        }
        let files = losing.into_iter().map(|(inode, undo)| Ok((inode.id, inode.copy()?, undo)));
        Ok(Some(AfterLoss { tree, files: files.collect::<io::Result<_>>()?, tearing, promise }))
    }

    /// Creates the folder `to`.
    pub(super) fn write(&self, to: &Path) -> io::Result<()> {
        let (mut tree, mut tearing) = (self.tree.clone(), self.tearing.clone());
        for (id, content, undo) in &self.files {
            // The code of a real loss works on files.
            let file: File = tempfile::tempfile_in(to.parent().unwrap_or(to))?;
            content.write(&file)?;
            loss::apply(undo.clone(), &file, self.promise, tearing.as_mut())?;
            if let Some(item) = tree.files.get_mut(id) {
                item.data = Data::File(Content::of(&file)?);
            }
        }
        tree.write(to, true)
    }
}
