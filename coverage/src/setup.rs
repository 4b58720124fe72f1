//! What is decided before the first run: where the sources are, which programs have instruments, and whether a JVM gets the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::jvm::Jacoco;
use crate::source::is_generated;
use crate::tool::entries;
use crate::{go, llvm};

/// The search for sources gives up after this many files and folders.
const ENTRIES_MAX: usize = 500_000;
/// These folders have copies of other people's code, or no code.
const SKIPPED: [&str; 6] = ["node_modules", "target", "testdata", "vendor", "thirdparty", "shaded"];
const JVM_ENDINGS: [&str; 4] = [".java", ".kt", ".scala", ".groovy"];
/// So many generated files get no counters in a JVM, the largest first. The flags of the agent must fit into one variable.
const EXCLUDED_MAX: usize = 100;

/// It is the same for all runs of a night, which get it as a file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Setup {
    /// The folders with sources.
    roots: Vec<PathBuf>,
    /// The folder of each Go module in them.
    pub(crate) go_modules: BTreeMap<String, PathBuf>,
    /// Each source file for the JVM in them, by its package and name, as in `org/a/B.java`.
    pub(crate) jvm_files: BTreeMap<String, PathBuf>,
    pub(crate) jacoco: Option<Jacoco>,
    /// The program with instruments that runs in place of a program of a package.
    pub replacements: BTreeMap<PathBuf, PathBuf>,
}

/// For each language: how a server gets its instruments, and which program of this machine reads their counters.
pub fn toolchains() -> [(&'static str, &'static str, Result<String, String>); 3] {
    [
        ("Go", go::BUILD, go::version()),
        ("Rust", llvm::BUILD_RUST, llvm::version()),
        ("C and C++", llvm::BUILD_C, llvm::version()),
    ]
}

impl Setup {
    /// Finds the sources in these folders, but not in the `store` of the runs. If two files have the same name, the first one counts.
    ///
    /// # Errors
    /// If one is no folder, or has too many files.
    pub fn new(roots: &[PathBuf], store: &Path) -> Result<Setup, String> {
        let (mut setup, store, mut count) = (Setup::default(), store.canonicalize().ok(), 0);
        for given in roots {
            let hint = "hint: --sources names the folder of the server's source";
            let root = given.canonicalize().ok().filter(|root| root.is_dir());
            let root = root.ok_or_else(|| format!("`{}` is no folder ({hint})", given.display()))?;
            let mut open = vec![root.clone()];
            while let Some(folder) = open.pop() {
                for (name, path) in entries(&folder).into_iter().rev() {
                    count += 1;
                    if count > ENTRIES_MAX {
                        return Err(format!(
                            "`{}` has more than {ENTRIES_MAX} files ({hint})",
                            root.display()
                        ));
                    }
                    // A link to a folder could make a circle.
                    if !path.symlink_metadata().is_ok_and(|own| own.is_dir()) {
                        setup.note_file(&name, path);
                    } else if !name.starts_with('.')
                        && !SKIPPED.contains(&&*name)
                        && Some(&path) != store.as_ref()
                    {
                        open.push(path);
                    }
                }
            }
            setup.roots.push(root);
        }
        Ok(setup)
    }

    fn note_file(&mut self, name: &str, path: PathBuf) {
        let declared = |word: &str| {
            let text = crate::source::text(&path)?;
            let rest = text.lines().find_map(|line| line.trim_start().strip_prefix(word))?;
            Some(rest.split([' ', '\t', ';', '"']).find(|part| !part.is_empty())?.to_owned())
        };
        if name == "go.mod" {
            if let Some(module) = declared("module ") {
                self.go_modules.entry(module).or_insert(path.with_file_name(""));
            }
        } else if JVM_ENDINGS.iter().any(|ending| name.ends_with(ending)) && !name.contains("-info.") {
            let package = declared("package ").map(|package| package.replace('.', "/") + "/");
            self.jvm_files.entry(package.unwrap_or_default() + name).or_insert(path);
        }
    }

    /// From now on each JVM gets JaCoCo's `agent`, for the packages that have sources. `java` finds JaCoCo's command line.
    ///
    /// # Errors
    /// If there are no such sources.
    pub fn add_agent(&mut self, java: PathBuf, agent: PathBuf) -> Result<(), String> {
        if self.jvm_files.is_empty() {
            return Err(
                "the server runs in a JVM, but its sources were not found (hint: --sources FOLDER)".into()
            );
        }
        let (mut includes, mut generated) = (BTreeSet::new(), Vec::new());
        let with_inner = |class: &str| [class.to_owned(), format!("{class}$*")];
        for (name, path) in &self.jvm_files {
            let (text, name) = (crate::source::text(path).unwrap_or_default(), name.replace('/', "."));
            let class = name.rsplit_once('.').map_or(&*name, |(class, _)| class);
            match class.rsplit_once('.') {
                _ if is_generated(&text) => generated.push((std::cmp::Reverse(text.len()), class.to_owned())),
                Some((package, _)) => drop(includes.insert(format!("{package}.*"))),
                // No pattern means just the classes without a package.
                None => includes
                    .extend(top_classes(&text).chain([class, &format!("{class}Kt")]).flat_map(with_inner)),
            }
        }
        // A quote or a comma would end the flag.
        let is_plain = |pattern: &String| {
            pattern.chars().all(|letter| letter.is_alphanumeric() || "._$*".contains(letter))
        };
        let mut includes = Vec::from_iter(includes.into_iter().filter(is_plain));
        includes.dedup_by(|later, earlier| {
            earlier.strip_suffix('*').is_some_and(|start| later.starts_with(start))
        });
        generated.sort();
        let generated = generated.iter().take(EXCLUDED_MAX).flat_map(|(_, class)| with_inner(class));
        let copies = ["*.thirdparty.*", "*.shaded.*"].map(String::from);
        let excludes = copies.into_iter().chain(generated.filter(is_plain)).collect();
        self.jacoco = Some(Jacoco { java, agent, includes, excludes });
        Ok(())
    }

    /// A short name for a file that a compiler has seen at `path`, and where it is now. It may have been compiled on another machine.
    pub(crate) fn locate(&self, path: &Path) -> (String, PathBuf) {
        let parts = Vec::from_iter(path.iter());
        let ends = (1..parts.len()).map(|first| PathBuf::from_iter(&parts[first..]));
        let mut moved = ends.flat_map(|end| self.roots.iter().map(move |root| root.join(&end)));
        let found = fs::canonicalize(path).ok().or_else(|| moved.find(|file| file.is_file()));
        let path = found.unwrap_or_else(|| path.to_owned());
        let text = path.to_string_lossy();
        let in_root = self.roots.iter().find_map(|root| path.strip_prefix(root).ok()?.to_str());
        (in_root.or_else(|| in_registry(&text)).unwrap_or(&text).to_owned(), path.clone())
    }
}

/// The crate and the file, if the path is in Cargo's sources of a registry: `CARGO_HOME/registry/src/HOST-HASH/CRATE/FILE`.
pub(crate) fn in_registry(path: &str) -> Option<&str> {
    let (registry, rest) = path.rsplit_once("/registry/src/")?.1.split_once('/')?;
    // The user can have a crate with the name `registry`.
    let (_, hash) = registry.rsplit_once('-')?;
    (hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok()).then_some(rest)
}

/// The classes that a file declares outside of any other.
fn top_classes(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| line.starts_with(char::is_alphabetic)).filter_map(|line| {
        let mut words = line.split([' ', '(', '<', '{', ':']);
        words.find(|word| ["class", "enum", "record", "interface", "object"].contains(word))?;
        words.next()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agent_counts_the_packages_that_have_sources_without_generated_code() {
        let folder = tempfile::tempdir().expect("a folder");
        for (name, text) in [
            ("A.java", "\u{feff}package org.a;\r\nclass A {}"),
            ("B.java", "package org.a.b;"),
            ("C.java", "// Generated by the protocol buffer compiler.  DO NOT EDIT!\npackage org.a;"),
            ("Main.java", "public class Main {}\nfinal class Helper {}"),
        ] {
            fs::write(folder.path().join(name), text).expect("a file");
        }
        let mut setup = Setup::new(&[folder.path().into()], Path::new("runs")).expect("a folder");
        setup.add_agent(PathBuf::new(), PathBuf::new()).expect("sources");
        let Jacoco { includes, excludes, .. } = setup.jacoco.expect("an agent");
        assert_eq!(includes.join(":"), "Helper:Helper$*:Main:Main$*:MainKt:MainKt$*:org.a.*");
        assert_eq!(excludes.join(":"), "*.thirdparty.*:*.shaded.*:org.a.C:org.a.C$*");
    }

    #[test]
    fn a_file_that_was_compiled_elsewhere_is_found_by_the_end_of_its_path() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join("src"))
            .and_then(|()| fs::write(folder.path().join("src/a.rs"), ""))
            .expect("a file");
        let setup = Setup::new(&[folder.path().into()], Path::new("runs")).expect("a folder");
        let (name, path) = setup.locate(Path::new("/no/such/builder/src/a.rs"));
        assert!(name == "src/a.rs" && path.is_file(), "{name} at {path:?}");
    }
}
