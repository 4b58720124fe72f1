//! Gives a run one version of its server: from `PATH`, by `install` in the file of bugs, or by the recipe of its system.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rafture::for_xtask::install;
use rafture_workloads::systems::find_program;
use rafture_workloads::systems::package::{self, Package, Recipe};

use super::attempts::Task;
use super::bugs::Words;

/// A run whose server is on this machine.
pub(super) struct Prepared {
    pub(super) arguments: Vec<String>,
    /// The folder that must come first in `PATH`, so that the commands of a description are of the same version.
    programs: Option<PathBuf>,
}

impl Prepared {
    /// The value of `PATH` for the run.
    pub(super) fn search_path(&self) -> OsString {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folders = self.programs.clone().into_iter().chain(std::env::split_paths(&path));
        std::env::join_paths(folders).unwrap_or(path)
    }
}

/// The run with these flags and the version of `task`, or why this machine cannot have that version.
pub(super) fn prepare(flags: &Words, task: &Task<'_>) -> Result<Prepared, String> {
    let (version, own_recipe, mut arguments) = (task.version, &task.row.system.install, flags.0.clone());
    let (place, system) = flags.system().unwrap_or_default();
    let recipe = match own_recipe {
        Some(recipe) => recipe.clone(),
        None => package::recipe_of(system, Some(version))?
            .ok_or_else(|| format!("`{system}` has no package (hint: add `install` to the file of bugs)"))?,
    };
    let name = if recipe.is_java() { &task.row.system.id } else { &recipe.program };
    let name = task.switch().map_or_else(|| format!("{name}-{}", version.replace('+', "-")), str::to_owned);
    // A night has a store of its own.
    arguments.extend((!task.is_night()).then(|| format!("--name={name}")));
    let program = match present(&recipe, version) {
        _ if task.row.bug.is_regression() => {
            let package = Package::new(recipe.clone(), version)?.edited(task.row.all_edits())?;
            install(&package).map_err(|error| error.to_string())?;
            task.switch().map_or_else(|| package.program(), |switch| package.switched(switch))
        }
        Some(program) => program,
        None => {
            let package = Package::new(recipe.clone(), version)?;
            install(&package).map_err(|error| error.to_string())?;
            if own_recipe.is_none() {
                // With the version by name, the command of a find works on every machine.
                arguments[place] += &format!("@{version}");
                return Ok(Prepared { arguments, programs: None });
            }
            package.program()
        }
    };
    arguments.push(format!("--program={}", program.display()));
    // A script that is called `java` would find itself in `PATH`.
    let programs = program.parent().filter(|_| !recipe.is_java()).map(Path::to_owned);
    Ok(Prepared { arguments, programs })
}

/// The program of this version, if the machine has it outside of the cache. Some versions exist only in a Linux distribution.
fn present(recipe: &Recipe, version: &str) -> Option<PathBuf> {
    let in_path = find_program(Path::new(&recipe.program)).filter(|_| !recipe.is_java());
    in_path.filter(|program| has_version(program, version))
}

fn has_version(program: &Path, version: &str) -> bool {
    let Ok(output) = Command::new(program).arg("--version").stdin(Stdio::null()).output() else {
        return false;
    };
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().take(1).flat_map(str::split_whitespace).any(|word| word.trim_start_matches('v') == version)
}
