//! Folders for the files of one emulator or one download. Several processes can work in the same cache.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::error::{MachineError, at};

/// Dropping it removes the folder. If this process is killed, the next one removes it.
pub(crate) struct WorkFolder(pub(crate) PathBuf);

impl WorkFolder {
    pub(crate) const PREFIX: &str = "work-";

    pub(crate) fn new(cache: &Path) -> Result<WorkFolder, MachineError> {
        fs::create_dir_all(cache).map_err(at(cache))?;
        clean(cache).map_err(at(cache))?;
        for number in 0.. {
            let folder = cache.join(format!("{}{}-{number}", Self::PREFIX, std::process::id()));
            match fs::create_dir(&folder) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => return created.map_err(at(&folder)).map(|()| WorkFolder(folder)),
            }
        }
        unreachable!("one of the numbers is free")
    }

    /// Moves a complete folder from here to `place`, where other processes see it. If one of them was faster, its folder stays.
    pub(crate) fn publish(&self, name: &str, place: &Path) -> Result<(), MachineError> {
        match fs::rename(self.0.join(name), place) {
            Err(_) if place.is_dir() => Ok(()),
            moved => moved.map_err(at(place)),
        }
    }
}

impl Drop for WorkFolder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Removes what killed processes left in `cache`.
///
/// # Errors
/// When it cannot be removed.
pub fn clean(cache: &Path) -> io::Result<()> {
    for entry in fs::read_dir(cache).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let numbers = name.to_str().and_then(|name| name.strip_prefix(WorkFolder::PREFIX)?.split_once('-'));
        let numbers =
            numbers.filter(|(process, count)| process.parse::<u32>().and(count.parse::<u32>()).is_ok());
        if numbers.is_some_and(|(process, _)| !Path::new("/proc").join(process).exists()) {
            match fs::remove_dir_all(entry.path()) {
                // Another process cleans up too.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_folders_of_dead_processes_are_removed() {
        let cache = tempfile::tempdir().expect("a folder");
        let own = WorkFolder::new(cache.path()).expect("a folder");
        // No process has a number above the kernel's limit of 2^22.
        let dead = cache.path().join("work-99999999-0");
        fs::create_dir(&dead).expect("a folder");
        clean(cache.path()).expect("it can be removed");
        assert!(own.0.exists() && !dead.exists());
    }

    #[test]
    fn the_first_published_folder_stays() {
        let cache = tempfile::tempdir().expect("a folder");
        let place = cache.path().join("machine");
        for text in ["first", "second"] {
            let work = WorkFolder::new(cache.path()).expect("a folder");
            fs::create_dir(work.0.join("new")).expect("a folder");
            fs::write(work.0.join("new/states"), text).expect("a file");
            work.publish("new", &place).expect("it is there");
        }
        assert_eq!(fs::read_to_string(place.join("states")).expect("a file"), "first");
    }
}
