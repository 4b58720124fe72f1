//! The user's cache of packages. Each has a folder, which counts only if it has the file [`COMPLETE`].
//!
//! An environment of conda cannot be moved, so a package is made in its final place.

use std::env;
use std::fs::{self, File};
use std::io::{self, Write};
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
pub const COMPLETE: &str = "installed-by-rafture";

/// Cleans up when its input closes, and so also after this process was killed. Its first line of input is the process group of the tool,
/// and the second says that the tool has ended. Its arguments are the work folder, the package's folder and [`COMPLETE`].
const CLEANER: &str = r#"
trap '' HUP INT TERM
PATH=$PATH:/usr/bin:/bin
if read group && ! read ended; then kill -KILL "-$group"; sleep 0.1; fi
[ -e "$2/$3" ] || rm -rf "$2"
rm -rf "$1"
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
        let (tool, packages) = (self.recipe.tool.find().map_err(failed)?, packages()?);
        let lock = lock(&packages, say).map_err(|error| {
            format!("cannot install into `{}`: {error} (hint: set {CACHE_VARIABLE})", packages.display())
        })?;
        if self.is_installed() {
            return Ok(());
        }
        say(&format!("installing {}", self.describe()));
        self.make_or_remove(&tool, &packages.join(".work"), lock).map_err(|error| failed(error.to_string()))
    }

    fn make_or_remove(&self, tool: &Path, work: &Path, lock: File) -> io::Result<()> {
        // No cleaner runs after a crash of the machine.
        [work, &self.folder].into_iter().filter(|folder| folder.exists()).try_for_each(fs::remove_dir_all)?;
        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", CLEANER, "rafture-cleaner"]).arg(work).arg(&self.folder).arg(COMPLETE);
        // It holds the lock as its output, so the next installation waits for it. Ctrl-C does not reach its process group.
        let mut cleaner =
            cleaner.stdin(Stdio::piped()).stdout(lock).stderr(Stdio::null()).process_group(0).spawn()?;
        let made = self.make(tool, work, cleaner.stdin.take().expect("it is a pipe"));
        cleaner.wait()?;
        made
    }

    fn make(&self, tool: &Path, work: &Path, mut cleaner: impl Write) -> io::Result<()> {
        fs::create_dir(work)?;
        let log = work.join("output.log");
        let (output, mut command) = (File::create(&log)?, self.command(tool, work)?);
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(0);
        let mut running = command.spawn()?;
        writeln!(cleaner, "{}", running.id())?;
        let status = running.wait()?;
        writeln!(cleaner)?;
        if !status.success() {
            let reason = self.recipe.tool.reason(&String::from_utf8_lossy(&fs::read(log)?));
            return Err(io::Error::other(format!("{reason} (hint: check the version and the network)")));
        }
        self.finish(work)?;
        if !is_program(&self.program()) {
            let program = &self.recipe.program;
            return Err(io::Error::other(format!("it has no program `{program}` (hint: check its recipe)")));
        }
        File::open(self.program())?.sync_all()?;
        fs::write(self.folder.join(COMPLETE), "")
    }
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
