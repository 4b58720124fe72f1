//! The user's cache of packages. Each has a folder, which counts only if it has the file [`COMPLETE`].
//!
//! An environment of conda cannot be moved, so a package is made in its final place.

use std::env;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use super::Package;
use super::recipe::Tool;
use crate::systems::{is_program, missing_program};

/// The environment variable that moves the cache.
pub const CACHE_VARIABLE: &str = "XDG_CACHE_HOME";
/// The file that an installation gets last.
pub(crate) const COMPLETE: &str = "installed-by-rafture";

/// Cleans up when its input closes, and so also after this process was killed. Its arguments are the work folder, the package's folder,
/// [`COMPLETE`], and the process group of the tools.
const CLEANER: &str = r#"
trap '' HUP INT TERM
PATH=$PATH:/usr/bin:/bin
read nothing
kill -KILL "-$4"
# A process that was just killed can still finish a system call that creates a file.
remove() { rm -rf "$1" || { sleep 1; rm -rf "$1"; }; }
[ -e "$2/$3" ] || remove "$2"
remove "$1"
"#;

/// The folder for the caches of all programs of the user.
pub fn user_cache() -> Option<&'static Path> {
    // It is found once: in its user namespace, a run is another user with another home.
    static FOLDER: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let chosen = env::var_os(CACHE_VARIABLE).map(PathBuf::from);
        let usual = env::home_dir().map(|home| home.join(".cache"));
        chosen.into_iter().chain(usual).find(|folder| folder.is_absolute())
    });
    FOLDER.as_deref()
}

pub(super) fn packages() -> Result<PathBuf, String> {
    let missing = || format!("there is no home folder for packages (hint: set {CACHE_VARIABLE})");
    Ok(user_cache().ok_or_else(missing)?.join("rafture/packages"))
}

impl Package {
    /// Whether the cache has it.
    pub fn is_installed(&self) -> bool {
        self.folder.join(COMPLETE).exists() && is_program(&self.program())
    }

    /// Installs it, unless the cache has it. `say` gets a line before each long step. It starts no thread, so the caller can still enter a
    /// user namespace.
    ///
    /// # Errors
    /// One line that says why this machine cannot have it.
    pub fn install(&self, say: &dyn Fn(&str)) -> Result<(), String> {
        if self.recipe.tool == Tool::Maven
            && let Some(missing) = missing_program("java", "default-jre-headless")
        {
            return Err(format!("{} cannot run here: {missing}", self.title()));
        }
        if self.is_installed() {
            return Ok(());
        }
        let failed =
            |why: String| format!("cannot install {} from {}: {why}", self.title(), self.recipe.registry());
        self.recipe.tools().try_for_each(|tool| tool.find().map(drop)).map_err(failed)?;
        let packages = packages()?;
        let lock = lock(&packages, say).map_err(|error| {
            format!("cannot install into `{}`: {error} (hint: set {CACHE_VARIABLE})", packages.display())
        })?;
        if self.is_installed() {
            return Ok(());
        }
        say(&format!("installing {}", self.describe()));
        self.make_or_remove(&packages.join(".work"), lock).map_err(|error| failed(error.to_string()))
    }

    fn make_or_remove(&self, work: &Path, lock: File) -> io::Result<()> {
        // No cleaner runs after a crash of the machine.
        [work, &self.folder].into_iter().filter(|folder| folder.exists()).try_for_each(fs::remove_dir_all)?;
        // It only waits. So the process group of the tools exists, and the cleaner knows it, before the first tool starts.
        let mut group = shell("read nothing").spawn()?;
        let mut cleaner = shell(CLEANER);
        cleaner.arg(work).arg(&self.folder).arg(COMPLETE).arg(group.id().to_string());
        // It holds the lock as its output, so the next installation waits for it.
        let mut cleaner = cleaner.stdout(lock).spawn()?;
        let made = self.make(work, group.id().cast_signed());
        // Waiting closes the input.
        cleaner.wait()?;
        group.wait()?;
        made
    }

    fn make(&self, work: &Path, group: i32) -> io::Result<()> {
        fs::create_dir(work)?;
        self.recipe.tools().try_for_each(|tool| self.run(tool, work, group))?;
        if !is_program(&self.program()) {
            let program = &self.recipe.program;
            return Err(io::Error::other(format!("it has no program `{program}` (hint: check its recipe)")));
        }
        File::open(self.program())?.sync_all()?;
        fs::write(self.folder.join(COMPLETE), "")
    }

    fn run(&self, tool: Tool, work: &Path, group: i32) -> io::Result<()> {
        let log = work.join("output.log");
        self.fill(tool, work, &|command| {
            let output = File::create(&log)?;
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(group);
            if !command.status()?.success() {
                return Err(tool.failure(&String::from_utf8_lossy(&fs::read(&log)?)));
            }
            Ok(())
        })?;
        self.finish(tool, work)
    }
}

/// A script that reads from this process. It has a process group of its own, which Ctrl-C does not reach.
fn shell(script: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script, "rafture-install"]).process_group(0);
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    shell
}

/// One lock for all packages, because two processes of Maven can damage the downloads that they share.
fn lock(packages: &Path, say: &dyn Fn(&str)) -> io::Result<File> {
    fs::create_dir_all(packages)?;
    let file = File::create(packages.join(".lock"))?;
    if file.try_lock().is_err() {
        say(&format!("waiting for another installation in `{}`", packages.display()));
        file.lock()?;
    }
    Ok(file)
}
