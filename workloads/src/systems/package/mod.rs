//! `NAME@VERSION`: one version of a system, from its usual registry.
//!
//! The path of its program follows from the name alone. So a plan can be made and stored before anything is installed, and only
//! [`Package::install`] changes the machine.
//!
//! | module | content |
//! |---|---|
//! | `recipe` | what to install, as data |
//! | `tools` | the commands of Go, Maven, conda and pip |
//! | `cache` | one installation at a time, complete or not at all |
//! | `coverage` | what line coverage needs: a build with instruments, or sources |
//! | `edits` | a Go module with changes that a switch turns on |

mod cache;
mod coverage;
mod edits;
mod recipe;
mod tools;

use std::path::{Path, PathBuf};

use super::{described, is_program, maelstrom};
pub use cache::{CACHE_VARIABLE, user_cache};
pub use edits::{Edit, MARKS_VARIABLE};
pub use recipe::{Recipe, check_word};

/// One version of a recipe. It may not be installed yet.
#[derive(Debug, Clone)]
pub struct Package {
    recipe: Recipe,
    version: String,
    folder: PathBuf,
    edits: Vec<(String, Edit)>,
    is_for_coverage: bool,
}

/// The name of a system, and the version after its `@`. The name of a file or of a program for Maelstrom can have an `@` of its own.
pub fn split(system: &str) -> (&str, Option<&str>) {
    let is_file = || system.to_ascii_lowercase().ends_with(".toml") || Path::new(system).is_file();
    match system.rsplit_once('@') {
        Some((name, version)) if !is_file() && maelstrom::command_of(system).is_none() => {
            (name, Some(version))
        }
        _ => (system, None),
    }
}

/// The recipe of a system for this version, or for its newest versions.
///
/// # Errors
/// If there is no such system.
pub fn recipe_of(name: &str, version: Option<&str>) -> Result<Option<Recipe>, String> {
    if described::is_description(name) {
        return described::recipe(name);
    }
    super::named(name).map(|_| (name == "etcd").then(|| recipe::of_etcd(version)))
}

/// The program of a system in the folder of an unpacked archive.
pub fn program_in(archive: &Path, system: &str) -> Option<PathBuf> {
    let program = match system {
        // Its program is `java`, which the archive does not have. `zookeeper.toml` finds the jars by this script.
        "zookeeper" => "zkServer.sh".to_owned(),
        _ => recipe_of(system, None).ok()??.program,
    };
    [archive.join("bin").join(&program), archive.join(&program)].into_iter().find(|file| is_program(file))
}

impl Package {
    /// The package that `NAME@VERSION` means. `None` for a name without a version.
    ///
    /// # Errors
    /// If the system is unknown or has no recipe, or the version is none.
    pub fn named(system: &str) -> Result<Option<Package>, String> {
        let (name, Some(typed)) = split(system) else { return Ok(None) };
        let version = typed.strip_prefix('v').unwrap_or(typed);
        // A word such as `latest` would mean another version tomorrow, and a stored plan could not be repeated.
        let is_exact =
            version.starts_with(|first: char| first.is_ascii_digit()) && check_word(version).is_ok();
        if !is_exact || split(name).1.is_some() {
            return Err(format!("`{}` names no exact version (hint: NAME@1.2.3)", system.escape_debug()));
        }
        let Some(recipe) = recipe_of(name, Some(version))? else {
            let hint = match described::is_description(name) {
                true => "add `[package]` to its description, or use --program PATH",
                false => "leave out the version",
            };
            return Err(format!("`{name}` cannot be installed by its version (hint: {hint})"));
        };
        Package::new(recipe, version).map(Some)
    }

    /// This version of a recipe.
    ///
    /// # Errors
    /// If the version does not suit the tool, or the user has no cache.
    pub fn new(recipe: Recipe, version: &str) -> Result<Package, String> {
        recipe.check_version(version)?;
        let name = format!("{}-{version}-{:08x}", recipe.short_name(), recipe.fingerprint());
        Ok(Package {
            folder: cache::packages()?.join(name),
            recipe,
            version: version.to_owned(),
            edits: Vec::new(),
            is_for_coverage: false,
        })
    }

    /// All packages that `NAME@VERSION` needs: its own, and those of the kinds in its description.
    ///
    /// # Errors
    /// As [`Package::named`].
    pub fn all_named(system: &str) -> Result<Vec<Package>, String> {
        let Some(own) = Package::named(system)? else { return Ok(Vec::new()) };
        let mut others =
            if described::is_description(system) { described::packages(system)? } else { Vec::new() };
        others.retain(|other| other.folder != own.folder);
        Ok([own].into_iter().chain(others).collect())
    }

    pub(super) fn version(&self) -> &str {
        &self.version
    }

    /// Where its program is after the installation.
    pub fn program(&self) -> PathBuf {
        self.folder.join("bin").join(&self.recipe.program)
    }

    /// The path of `name`, if that is one of its programs. Before the installation, only that of the recipe is known.
    pub(super) fn find_program(&self, name: &str) -> Option<PathBuf> {
        let file = self.folder.join("bin").join(name);
        (name == self.recipe.program || !name.contains('/') && is_program(&file)).then_some(file)
    }

    /// Its name in the registry, and its version.
    pub fn title(&self) -> String {
        format!("{} {}", self.recipe.name, self.version)
    }

    /// What an installation takes from where, and where it puts it.
    pub fn describe(&self) -> String {
        let mut others = self.recipe.others(&self.version);
        others.extend(self.recipe.python.iter().map(|library| format!("{library} from PyPI")));
        let with = if others.is_empty() { String::new() } else { format!(" (with {})", others.join(", ")) };
        let purpose = if self.is_for_coverage { " for coverage" } else { "" };
        format!(
            "{}{with}{purpose} from {} into `{}`",
            self.title(),
            self.recipe.registry(),
            self.folder.display()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_chooses_the_recipe() {
        for (system, start) in [
            ("etcd@3.4.16", "etcd 3.4.16 from conda-forge"),
            ("etcd@3.5.0", "go.etcd.io/etcd/server/v3 3.5.0 from the Go"),
            ("etcd@v3.10.0-rc.1", "go.etcd.io/etcd/server/v3 3.10.0-rc.1 from the Go"),
            ("consul@1.7.3", "consul 1.7.3 from conda-forge"),
        ] {
            let text = Package::named(system).expect(system).expect(system).describe();
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn only_an_exact_version_reaches_a_tool_or_a_path() {
        let long = "1".repeat(300);
        let wrong =
            ["", "latest", "-1", "3.7", "1/../..", "3.5.0\nx", "1;x", "1<", "3.*", "1@2", "1 2", &long];
        for version in wrong {
            let error = Package::named(&format!("etcd@{version}")).expect_err(version);
            assert!(error.contains("exact version") && !error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn files_and_commands_keep_their_at_sign() {
        let file = tempfile::Builder::new().suffix("etcd@3.7.4").tempfile().expect("a file");
        for name in ["a@1.toml", "a@1/b.TOML", "maelstrom:a@1", file.path().to_str().expect("UTF-8")] {
            assert_eq!(split(name), (name, None));
        }
        assert_eq!(split("a@1/b.toml@2"), ("a@1/b.toml", Some("2")));
    }
}
