//! The folders `adaptors` and `examples` of the repository. The program has a copy of them, so that its users need no checkout.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rafture_adaptor::SOURCES;
use rafture_workloads::systems::package::{CACHE_VARIABLE, user_cache};

use crate::error::Error;

/// The path and the text of each file. `build.rs` writes the list.
static FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/bundle.rs"));
/// The crate that an adaptor in Rust depends on.
pub(crate) const INTERFACE: &str = "rafture-adaptor";
/// The unpacked copy of another version of rafture is removed if it was not used for this long. Its builds can take gigabytes.
const KEEP_TIME: Duration = Duration::from_secs(30 * 24 * 3600);

/// The files whose path begins with `prefix`, each with the rest of its path.
pub(crate) fn below(prefix: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    FILES.iter().filter_map(move |&(path, text)| Some((path.strip_prefix(prefix)?, text)))
}

/// A copy of the crate [`INTERFACE`] in `folder`. It fits this program for certain, and builds without our workspace.
pub(crate) fn interface(folder: &str) -> impl Iterator<Item = (String, String)> {
    let manifest = format!(
        "# A copy that rafture has written.\n[package]\nname = \"{INTERFACE}\"\nversion = \"{}\"\n\
         edition = \"2024\"\nlicense = \"{}\"\npublish = false\n\n[lib]\ndoctest = false\n\n\
         [dependencies]\nserde = {{ version = \"1\", features = [\"derive\"] }}\n\
         serde_json = {{ version = \"1\", features = [\"raw_value\"] }}\n",
        env!("CARGO_PKG_VERSION"),
        env!("CARGO_PKG_LICENSE"),
    );
    let sources = SOURCES.iter().map(move |&(name, text)| (format!("{folder}/src/{name}"), text.to_owned()));
    sources.chain([(format!("{folder}/Cargo.toml"), manifest)])
}

/// The copy of a file such as `adaptors/raft-rs/known.txt`, if the current folder lacks it. Any other path stays as it is.
pub fn locate(file: &Path) -> Result<PathBuf, Error> {
    let is_needed = !file.exists() && FILES.iter().any(|(path, _)| Path::new(path) == file);
    Ok(if is_needed { unpack()?.join(file) } else { file.to_owned() })
}

/// Puts the files into the user's cache, laid out as in the repository. Compilers reuse their work only while that path stays the same.
pub(crate) fn unpack() -> Result<PathBuf, Error> {
    let unusable = |why: String| Error::Cluster(format!("{why} (hint: set {CACHE_VARIABLE})"));
    let cache = user_cache().ok_or_else(|| unusable("there is no home folder for the build".into()))?;
    unpack_into(&cache.join("rafture/sources"), SystemTime::now()).map_err(|error| match error {
        Error::UnwritableFile(path, why) => unusable(format!("cannot write `{}`: {why}", path.display())),
        other => other,
    })
}

fn unpack_into(all: &Path, now: SystemTime) -> Result<PathBuf, Error> {
    let own = FILES.iter().map(|&(path, text)| (path.to_owned(), text.to_owned()));
    let (files, mut sum) = (Vec::from_iter(own.chain(interface("simulator/adaptor"))), flate2::Crc::new());
    files.iter().flat_map(|(path, text)| [path, text]).for_each(|text| sum.update(text.as_bytes()));
    let folder = all.join(format!("{:08x}", sum.sum()));

    let unwritable = |source| Error::UnwritableFile(all.to_owned(), source);
    let lock = fs::create_dir_all(all).and_then(|()| File::open(all)).map_err(unwritable)?;
    lock.lock().map_err(unwritable)?;
    // A kill or a cleaner of caches can leave only a part of the files.
    let is_whole = |(path, text): &(String, String)| {
        folder.join(path).metadata().is_ok_and(|file| file.len() == text.len() as u64)
    };
    files
        .iter()
        .filter(|file| !is_whole(file))
        .try_for_each(|(path, text)| write(&folder.join(path), text))?;
    let _ = File::open(&folder).and_then(|folder| folder.set_modified(now));
    for other in fs::read_dir(all).map_err(unwritable)?.flatten().filter(|other| other.path() != folder) {
        if other.metadata().and_then(|other| other.modified()).is_ok_and(|used| used + KEEP_TIME < now) {
            let _ = fs::remove_dir_all(other.path());
        }
    }
    Ok(folder)
}

/// Makes a folder with these names and texts, or leaves nothing.
pub(crate) fn write_folder(
    folder: &Path,
    files: impl IntoIterator<Item = (impl AsRef<Path>, impl AsRef<str>)>,
) -> Result<(), Error> {
    fs::create_dir(folder).map_err(|source| match source.kind() {
        ErrorKind::AlreadyExists => {
            Error::Argument(format!("`{}` exists already (hint: another name)", folder.display()))
        }
        _ => Error::UnwritableFile(folder.to_owned(), source),
    })?;
    let written = files.into_iter().try_for_each(|(name, text)| write(&folder.join(name), text.as_ref()));
    written.inspect_err(|_| drop(fs::remove_dir_all(folder)))
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    let mode = if text.starts_with("#!/") { 0o777 } else { 0o666 };
    fs::create_dir_all(path.parent().unwrap_or(path))
        .and_then(|()| File::options().write(true).create(true).truncate(true).mode(mode).open(path))
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|source| Error::UnwritableFile(path.to_owned(), source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpacking_repairs_its_own_copy_and_removes_only_unused_ones() {
        let all = tempfile::tempdir().expect("a folder");
        let other = all.path().join("other");
        fs::create_dir(&other).expect("a folder");
        let script = unpack_into(all.path(), SystemTime::now()).expect("a copy").join("adaptors/lab/run");
        assert!(other.exists());

        fs::write(&script, "").expect("a file");
        unpack_into(all.path(), SystemTime::now() + 2 * KEEP_TIME).expect("a copy");
        assert!(fs::read_to_string(script).is_ok_and(|text| text.contains("adaptor.py")));
        assert!(!other.exists());
    }
}
