//! The image of a failed fork, after its run: starts it again, and packs it into one file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flate2::Compression;
use flate2::write::GzEncoder;
use rafture_nemesis::disk::images::copy_folder;
use rafture_nemesis::fixed_path::FixedPath;
use rafture_reports::results::images::FailedImage;
use rafture_reports::store::{RunFolder, Store};
use tokio::sync::watch;

use super::fork::Site;
use super::start::{self, IMAGE, Start};
use crate::command_line::quoted;
use crate::error::Error;
use crate::run::traces::node_names;
use crate::run::verdict::CRASHES;
use crate::run::{Arguments, Finished, RunPlan, check_requirements, clean_up, hand_over, retention, write};

/// A fork whose image is kept.
pub struct Stored {
    folder: RunFolder,
    /// The plan of the run that has taken the image.
    pub plan: RunPlan,
    image: FailedImage,
}

impl Stored {
    /// The forks of a run that have their images, or the run itself if it is such a fork.
    pub fn of(run: &RunFolder) -> Result<Vec<Stored>, Error> {
        let Ok(results) = run.results() else { return Ok(Vec::new()) };
        let own = results.figure(|figures| figures.image.clone()).map(|image| (run.path().to_owned(), image));
        let of_forks =
            results.figure(|figures| figures.images.clone()).into_iter().flat_map(|all| all.failed);
        let all = own.into_iter().chain(of_forks.map(|image| (run.path().join(&image.folder), image)));
        let stored = |(folder, image): (PathBuf, _)| {
            let folder = RunFolder::open(folder)?;
            Ok(Stored { plan: RunPlan::read(&folder)?, folder, image })
        };
        all.filter(|(folder, _)| folder.join(IMAGE).join(start::FILE).exists()).map(stored).collect()
    }

    /// Writes the image with the reports and the logs of its fork into one file.
    pub fn pack(&self, file: &Path) -> Result<(), Error> {
        let write = || {
            let mut archive = tar::Builder::new(GzEncoder::new(File::create_new(file)?, Compression::fast()));
            // A link of a node can lead to any file of this machine.
            archive.follow_symlinks(false);
            for entry in walkdir::WalkDir::new(self.folder.path()).sort_by_file_name() {
                let entry = entry?;
                let kind = entry.file_type();
                // An archive cannot hold a socket.
                if kind.is_file() || kind.is_dir() || kind.is_symlink() {
                    let name = entry.path().strip_prefix(self.folder.path()).expect("it is below the folder");
                    archive.append_path_with_name(entry.path(), Path::new("run").join(name))?;
                }
            }
            archive.into_inner()?.finish().map(drop)
        };
        write().map_err(|source| Error::UnwritableFile(file.to_owned(), source))?;
        tracing::info!("packed: {}", file.display());
        Ok(())
    }

    /// Makes a new fork of the image, as a run in `store`. `rafture` is the program of the built-in node.
    pub fn start(
        &self,
        store: &Path,
        rafture: &Path,
        stop: &watch::Receiver<bool>,
    ) -> Result<Finished, Error> {
        let (image, own) = (self.folder.path().join(IMAGE), &self.plan.arguments);
        let mut start = Start::read(&image)?;
        // A node without its data would lose writes, and the fork would blame the system.
        for data in node_names(own.nodes).iter().map(|node| image.join("nodes").join(node).join("data")) {
            let hint = " (hint: if a CI job has packed it, unpack the file beside it with `tar -xf`)";
            fs::read_dir(&data).map_err(|source| Error::UnreadableFile(data, source, hint))?;
        }
        let name = format!("{}-image", own.run_name().trim_end_matches("-image"));
        let arguments = Arguments { name: Some(name.clone()), store: store.to_owned(), ..own.clone() };
        arguments.install()?;
        let mut plan =
            RunPlan { arguments, controller: rafture_nemesis::clean::controller(), ..self.plan.clone() };
        // The hosts move their thread.
        std::thread::scope(|scope| {
            let check = || check_requirements(&plan, &*plan.arguments.configured_system()?).map(drop);
            scope.spawn(check).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
        let store = Store::open(store)?;
        clean_up(store.path())?;
        let fixed = FixedPath::open(start.path)?;
        let folder = store.create_run(&name, own.seed, SystemTime::now())?;
        let (path, unwritable) =
            (folder.path(), |source| Error::UnwritableFile(folder.path().to_owned(), source));
        plan.command = format!("rafture replay {}", quoted(&path.to_string_lossy()));
        copy_folder(&image, &path.join(IMAGE)).map_err(unwritable)?;
        copy_folder(&image.join("nodes"), &path.join("nodes")).map_err(unwritable)?;
        for file in ["history.jsonl", "faults.jsonl", rafture_workloads::observer::SAMPLES] {
            image
                .join(file)
                .exists()
                .then(|| fs::copy(image.join(file), path.join(file)))
                .transpose()
                .map_err(unwritable)?;
        }
        start.move_clock(&path.join("nodes")).map_err(unwritable)?;
        let mut fork = Site { plan: &plan, rafture, fixed: &fixed, stop }.run(path, Some(&start), false)?;
        let image = FailedImage { replay: Some(plan.command.clone()), ..self.image.clone() };
        fork.checks.entry(CRASHES.into()).and_modify(|check| check.figures.image = Some(image));
        let results = fork.store(&plan)?;
        write::list(&folder);
        retention::make_sparse(&path.join("nodes"));
        hand_over(&store, path);
        Ok(Finished { results, folder })
    }
}
