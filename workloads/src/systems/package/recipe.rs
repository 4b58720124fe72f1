//! What to install for a system: `[package]` in a description, `install` in a file of bugs, or the recipe of etcd.
//!
//! Its words become parts of paths, commands and build files. They are checked when they are read, so no other code has to quote them.

use serde::{Deserialize, Deserializer, de};

/// A name and a version together must fit the name of a folder.
const WORD_BYTES_MAX: usize = 100;

/// How to get any version of a program.
#[derive(Debug, Clone, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Recipe {
    pub(super) tool: Tool,
    /// A Go module, `GROUP:ARTIFACT` of Maven, or a package of conda or pip.
    #[serde(alias = "package")]
    pub name: String,
    /// The name of the program that nodes run.
    pub program: String,
    /// The folder of the main package in a Go module.
    pub(super) main: Option<String>,
    /// More packages, as the tool writes them.
    #[serde(default)]
    pub(super) with: Vec<String>,
    /// Libraries from PyPI, such as the driver of a client process. The package gets a `python3` that finds them.
    #[serde(default)]
    pub(super) python: Vec<String>,
    /// pip installs only the listed packages. That helps if a dependency has no wheel, and the program works without it.
    #[serde(default, rename = "only-listed")]
    pub(super) is_only_listed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Tool {
    Go,
    Maven,
    Conda,
    Pip,
}

impl<'de> Deserialize<'de> for Recipe {
    fn deserialize<D: Deserializer<'de>>(table: D) -> Result<Recipe, D::Error> {
        // `remote` has made the derived code an inherent function.
        let recipe = Recipe::deserialize(table)?;
        recipe.check().map(|()| recipe).map_err(de::Error::custom)
    }
}

impl Recipe {
    /// Where its tool looks, unless the user has configured a mirror.
    pub fn registry(&self) -> &'static str {
        match self.tool {
            Tool::Go => "the Go module proxy",
            Tool::Maven => "Maven Central",
            Tool::Conda => "conda-forge",
            Tool::Pip => "PyPI",
        }
    }

    /// Whether its program is only Java, so that the one in `PATH` lacks the server.
    pub fn is_java(&self) -> bool {
        self.tool == Tool::Maven && self.program == "java"
    }

    /// The tools that install it, in order.
    pub(super) fn tools(&self) -> impl Iterator<Item = Tool> {
        let also_needs_pip = self.tool != Tool::Pip && !self.python.is_empty();
        [self.tool].into_iter().chain(also_needs_pip.then_some(Tool::Pip))
    }

    /// The packages of `with` for this version.
    pub(super) fn others(&self, version: &str) -> Vec<String> {
        self.with.iter().map(|other| other.replace("{version}", version)).collect()
    }

    /// A word by which a person recognizes its folder.
    pub(super) fn short_name(&self) -> &str {
        self.name.split_once(':').map_or(&self.program, |(_, artifact)| artifact)
    }

    /// A changed recipe gets another folder.
    pub(super) fn fingerprint(&self) -> u32 {
        let Recipe { tool, name, program, main, with, python, is_only_listed } = self;
        let others = [with.join(" "), python.join(" ")].join(";") + if *is_only_listed { ";" } else { "" };
        fingerprint(&format!("{tool:?} {name} {program} {} {others}", main.as_deref().unwrap_or("")))
    }

    pub(in crate::systems) fn check_version(&self, version: &str) -> Result<(), String> {
        check_word(version)?;
        // Go would take `3.7` for the newest `3.7.x`.
        if self.tool == Tool::Go && numbers(version).len() < 3 {
            return Err(format!(
                "`{version}` is no exact version of a Go module (hint: three numbers, as in 1.2.3)"
            ));
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        check_word(&self.program)?;
        check_requirements(&self.python)?;
        let others = self.others("1");
        match self.tool {
            Tool::Go | Tool::Maven | Tool::Conda if self.is_only_listed => {
                Err("`only-listed` is only for pip (hint: leave it out)".into())
            }
            Tool::Go if !others.is_empty() => Err("a Go module needs no `with` (hint: leave it out)".into()),
            Tool::Go => {
                self.main.iter().chain([&self.name]).flat_map(|path| path.split('/')).try_for_each(check_word)
            }
            _ if self.main.is_some() => Err("`main` is only for a Go module (hint: leave it out)".into()),
            Tool::Maven => {
                check_coordinates(&self.name, "GROUP:ARTIFACT")?;
                others.iter().try_for_each(|other| check_coordinates(other, "GROUP:ARTIFACT:VERSION"))
            }
            Tool::Conda | Tool::Pip => {
                check_word(&self.name)?;
                check_requirements(&others)
            }
        }
    }
}

/// This is FNV-1a, because the hash of the standard library may change with the compiler.
pub(super) fn fingerprint(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// Each is `NAME` or `NAME==VERSION`.
fn check_requirements(all: &[String]) -> Result<(), String> {
    all.iter().flat_map(|one| one.splitn(2, "==")).try_for_each(check_word)
}

fn check_coordinates(text: &str, form: &str) -> Result<(), String> {
    if text.split(':').count() != form.split(':').count() {
        return Err(format!("`{}` is no Maven artifact (hint: {form})", text.escape_debug()));
    }
    text.split(':').try_for_each(check_word)
}

/// Checks that no tool can take a word for a flag, a path or a range of versions.
///
/// # Errors
/// A message with the allowed characters.
pub fn check_word(word: &str) -> Result<(), String> {
    let is_plain = word.starts_with(|first: char| first.is_ascii_alphanumeric())
        && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "._+-".contains(letter));
    if is_plain && word.len() <= WORD_BYTES_MAX {
        return Ok(());
    }
    Err(format!("`{}` is no version or name (hint: letters, digits and `._+-`)", word.escape_debug()))
}

/// The numbers with which a version begins.
fn numbers(version: &str) -> Vec<u64> {
    version.split(['.', '-', '+']).map_while(|number| number.parse().ok()).collect()
}

/// The recipe of etcd, which has no description. Before 3.5, the server is no Go module of its own.
pub(super) fn of_etcd(version: Option<&str>) -> Recipe {
    let is_module = version.is_none_or(|version| numbers(version) >= vec![3, 5]);
    let (tool, name) =
        if is_module { (Tool::Go, "go.etcd.io/etcd/server/v3") } else { (Tool::Conda, "etcd") };
    let (with, python) = Default::default();
    Recipe {
        tool,
        name: name.into(),
        program: "etcd".into(),
        main: None,
        with,
        python,
        is_only_listed: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_recipe_is_refused_when_it_is_read() {
        for (tool, keys, message) in [
            ("pip", "name = '--index-url=x'", "is no version or name"),
            ("conda", "name = 'a'\nwith = ['other::b']", "is no version or name"),
            ("conda", "name = 'a'\nmain = 'b'", "only for a Go module"),
            ("go", "name = 'a/b'\nmain = '../c'", "`..` is no version or name"),
            ("go", "name = 'a/b'\nwith = ['c']", "needs no `with`"),
            ("maven", "name = 'a'", "(hint: GROUP:ARTIFACT)"),
            ("maven", "name = 'a:b'\nwith = ['c:d']", "(hint: GROUP:ARTIFACT:VERSION)"),
            ("maven", "name = 'a:<b>'", "is no version or name"),
        ] {
            let error =
                toml::from_str::<Recipe>(&format!("tool = '{tool}'\nprogram = 'p'\n{keys}")).expect_err(keys);
            assert!(error.message().contains(message), "{error}");
        }
    }
}
