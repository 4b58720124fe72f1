//! Keeps core dumps and the passwords of a description out of the folder of a run, because CI jobs upload the whole store.
//!
//! Nodes write their own files, so those are cleaned when the cluster has stopped. Until then, a run with a password is private.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use rafture_nemesis::{clean, core_dumps};
use rafture_reports::results::Results;
use rafture_reports::store::Store;
use rafture_workloads::systems::described::Secrets;
use serde_json::Value;

use super::history::read_history;
use super::record::Record;
use super::{DESCRIPTION_FILE, hand_over};
use crate::error::Error;

/// Others can pass through, because a server can change to another user. But `rafture serve` shows nothing of such a folder.
const PRIVATE: u32 = 0o711;
/// A shorter word is part of a password by chance.
const WORD_MIN: usize = 4;
const PIECE_BYTES: usize = 1 << 20;

/// Call it before the cluster starts.
pub(super) fn hide(run: &Path) -> io::Result<()> {
    if Secrets::known().is_empty() {
        Ok(())
    } else {
        fs::set_permissions(run, Permissions::from_mode(PRIVATE))
    }
}

/// Undoes [`hide`] for a folder in which each part was cleaned by itself.
pub(super) fn reveal(run: &Path) -> io::Result<()> {
    if Secrets::known().is_empty() { Ok(()) } else { open_up(run) }
}

fn open_up(run: &Path) -> io::Result<()> {
    // The ledger has the usual permissions of a new file.
    let readers = run.join("faults.jsonl").metadata().map_or(0, |ledger| ledger.mode() & 0o066);
    fs::set_permissions(run, Permissions::from_mode(0o700 | readers | (readers & 0o044) >> 2))
}

/// Cleans the folder and the record of a run whose cluster has stopped.
pub(super) fn remove(run: &Path, record: &mut Record) -> Result<(), Error> {
    let secrets = Secrets::known();
    for (node, dump) in remove_from_files(run, &secrets)? {
        let remark = format!("`{}` is the core dump of {node}; it is outside of the store", dump.display());
        record.deaths.remarks.push(remark);
    }
    if secrets.is_empty() {
        return Ok(());
    }
    record.history = read_history(&run.join("history.jsonl"))?;
    // A signature has the words of a message in another spelling, which masking would miss.
    let words = |text: &str| {
        Vec::from_iter(text.split(|letter: char| !letter.is_alphanumeric()).map(str::to_lowercase))
    };
    let is_secret = |word: &String| word.len() >= WORD_MIN && secrets.have_word(word);
    for death in &mut record.deaths.found {
        if words(&death.name).iter().any(is_secret) {
            let others = words(&secrets.mask(&death.name))
                .into_iter()
                .filter(|word| !word.is_empty() && !is_secret(word));
            death.name = Vec::from_iter(others).join("-");
        }
    }
    Ok(())
}

/// The results without passwords. Their sentences quote logs and responses.
pub(super) fn masked(results: Results) -> Result<Results, Error> {
    fn mask(value: &mut Value, secrets: &Secrets) {
        match value {
            Value::String(text) => *text = secrets.mask(text).into_owned(),
            Value::Array(values) => values.iter_mut().for_each(|value| mask(value, secrets)),
            Value::Object(fields) => {
                for (key, mut value) in std::mem::take(fields) {
                    mask(&mut value, secrets);
                    fields.insert(secrets.mask(&key).into_owned(), value);
                }
            }
            _ => {}
        }
    }
    let secrets = Secrets::known();
    if secrets.is_empty() {
        return Ok(results);
    }
    let mut value = serde_json::to_value(results).expect("results are plain data");
    mask(&mut value, &secrets);
    serde_json::from_value(value).map_err(|_| {
        Error::Argument(
            "a value of `{env-NAME}` is also a word of the results (hint: use a random password)".into(),
        )
    })
}

/// Cleans up after the killed runs of a store: their processes, their ledgers and their files.
pub fn clean_up(store: &Path) -> Result<clean::Cleaned, Error> {
    let cleaned = clean::clean(store).map_err(Error::CleanUp)?;
    for run in clean::unfinished_runs(store) {
        let is_hidden = run.metadata().is_ok_and(|folder| folder.mode() & 0o777 == PRIVATE);
        let description = fs::read_to_string(run.join(DESCRIPTION_FILE)).ok().filter(|_| is_hidden);
        // Without the variables, the run stays private.
        let secrets = description.and_then(|text| Secrets::of(&text).ok()).unwrap_or_default();
        // It may belong to another user, and must not keep this one from working.
        super::warn(remove_from_files(&run, &secrets).err().map(|error| error.to_string()));
    }
    core_dumps::remove_unused();
    Ok(cleaned)
}

/// Returns the nodes that have a core dump, each with its path.
pub(super) fn remove_from_files(run: &Path, secrets: &Secrets) -> Result<Vec<(String, PathBuf)>, Error> {
    let unwritable = |source| Error::UnwritableFile(run.to_owned(), source);
    let files = files_below(run);
    for dump in files.iter().filter(|file| core_dumps::is_dump(file)) {
        let node = dump.ancestors().skip(1).find(|folder| folder.parent() == Some(&run.join("nodes")));
        // One dump is kept for each node. One that cannot be kept must not stay either.
        let _ = node.map(|node| core_dumps::copy_out(dump, node));
        fs::remove_file(dump).map_err(unwritable)?;
    }
    if !secrets.is_empty() {
        files
            .iter()
            .filter(|file| file.exists())
            .try_for_each(|file| mask_file(file, secrets))
            .map_err(unwritable)?;
        open_up(run).map_err(unwritable)?;
    }
    let nodes = fs::read_dir(run.join("nodes")).into_iter().flatten().flatten();
    let kept = |node: fs::DirEntry| {
        let dump = core_dumps::kept(&node.path())?;
        Some((node.file_name().into_string().ok()?, dump))
    };
    let mut dumps = Vec::from_iter(nodes.filter_map(kept));
    dumps.sort();
    Ok(dumps)
}

/// After `sudo rafture …`, the user must be able to read and delete the dumps too.
pub(super) fn hand_over_dumps(store: &Store, run: &Path) {
    let nodes = fs::read_dir(run.join("nodes")).into_iter().flatten().flatten();
    nodes
        .filter_map(|node| core_dumps::kept(&node.path()))
        .for_each(|dump| hand_over(store, &dump.with_file_name("")));
}

/// The regular files. Links are not followed, because they lead to files of others.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let of_entry = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => files_below(&entry.path()),
        Ok(kind) if kind.is_file() => vec![entry.path()],
        _ => Vec::new(),
    };
    let mut files = Vec::from_iter(fs::read_dir(folder).into_iter().flatten().flatten().flat_map(of_entry));
    files.sort();
    files
}

/// Overwrites each value in its place, so that all offsets in the file stay right.
fn mask_file(path: &Path, secrets: &Secrets) -> io::Result<()> {
    let (file, mut places) = (File::open(path)?, Vec::new());
    let (metadata, mut next) = (file.metadata()?, 0);
    loop {
        // The holes of a file can be terabytes.
        let start = match lseek(&file, next, Whence::SeekData) {
            Err(Errno::ENXIO) => break,
            start => start?.cast_unsigned(),
        };
        let length = metadata.len().saturating_sub(start).min((PIECE_BYTES + secrets.longest()) as u64);
        let mut piece = vec![0; length as usize];
        file.read_exact_at(&mut piece, start)?;
        places
            .extend(secrets.find(&piece).into_iter().map(|place| (start + place.start as u64, place.len())));
        next = (start + PIECE_BYTES as u64).cast_signed();
    }
    if places.is_empty() {
        return Ok(());
    }
    // Its other name can be a file of the user.
    if metadata.nlink() > 1 {
        return fs::remove_file(path);
    }
    file.set_permissions(Permissions::from_mode(0o600))?;
    let writer = File::options().write(true).open(path)?;
    places.into_iter().try_for_each(|(start, length)| writer.write_all_at(&vec![b'*'; length], start))?;
    file.set_permissions(metadata.permissions())
}
