//! Installs one version of a server into the store, with pip or from conda-forge.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::find_program;

use super::bugs::{Package, Tool};

/// The folder in the store. Its name cannot be that of a test.
const FOLDER: &str = ".packages";
/// The file that an installation gets when it is complete.
const COMPLETE: &str = "installed-by-rafture";
/// The programs that install from conda-forge, in the order in which they are preferred.
const CONDAS: [&str; 3] = ["micromamba", "mamba", "conda"];
/// This many characters of a tool's error are shown.
const ERROR_LETTERS: usize = 300;

/// The program of this version, or why this machine cannot have it.
pub(super) fn install(package: &Package, version: &str, store: &Path) -> Result<PathBuf, String> {
    if let Some(program) =
        find_program(Path::new(&package.program)).filter(|program| has_version(program, version))
    {
        return Ok(program);
    }
    let name = format!("{}-{version}", package.package);
    let unwritable = |error: io::Error| format!("cannot install into `{}`: {error}", store.display());
    let packages = std::path::absolute(store.join(FOLDER)).map_err(unwritable)?;
    let folder = packages.join(&name);
    fs::create_dir_all(&packages).map_err(unwritable)?;
    let lock = File::create(packages.join(format!("{name}.lock"))).map_err(unwritable)?;
    lock.lock().map_err(unwritable)?;
    if !folder.join(COMPLETE).exists() {
        // An environment of conda cannot be moved, so it is made at its place.
        let _ = fs::remove_dir_all(&folder);
        fetch(package, version, &folder).inspect_err(|_| _ = fs::remove_dir_all(&folder))?;
        fs::write(folder.join(COMPLETE), "").map_err(unwritable)?;
    }
    let program = folder.join("bin").join(&package.program);
    program.is_file().then_some(program).ok_or_else(|| format!("{name} has no program `{}`", package.program))
}

fn has_version(program: &Path, version: &str) -> bool {
    let Ok(output) = Command::new(program).arg("--version").stdin(Stdio::null()).output() else {
        return false;
    };
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().take(1).flat_map(str::split_whitespace).any(|word| word.trim_start_matches('v') == version)
}

fn fetch(Package { tool, package, .. }: &Package, version: &str, folder: &Path) -> Result<(), String> {
    let (programs, flags, registry): (&[&str], _, _) = match tool {
        // Without wheels, pip would run code of the package.
        Tool::Pip => (
            &["python3"],
            "-m pip install --quiet --disable-pip-version-check --only-binary :all: --target",
            "PyPI",
        ),
        Tool::Conda => (
            &CONDAS,
            "create --quiet --yes --override-channels --channel conda-forge --prefix",
            "conda-forge",
        ),
    };
    let program = programs.iter().find_map(|name| find_program(Path::new(name)));
    let program =
        program.ok_or_else(|| format!("there is no program `{}` (hint: install it)", programs[0]))?;
    tracing::info!("installing {package} {version} from {registry} into `{}`", folder.display());
    let mut command = Command::new(&program);
    command.args(flags.split(' ')).arg(folder).arg(format!("{package}=={version}")).stdin(Stdio::null());
    let output =
        command.output().map_err(|error| format!("cannot start `{}`: {error}", program.display()))?;
    if output.status.success() {
        return Ok(());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    let last = error.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no message");
    let last: String = plain(last.trim()).chars().take(ERROR_LETTERS).collect();
    Err(format!("cannot install {package} {version} from {registry}: {last}"))
}
