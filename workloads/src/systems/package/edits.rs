//! A Go module with edits in its source, for the regressions of `cargo xtask record`.
//!
//! One build has all edits, and each edit has a switch. The program gets a hard link for each switch, in a folder with the switch's name.
//! So `--program` alone says which edit is on, and the command of a failed run repeats it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Package;
use super::recipe::{Tool, check_word, fingerprint};

/// Each edited Go package gets this file.
const SWITCH_FILE: &str = "rafture_switch.go";
const SWITCH_CODE: &str =
    "import (\"os\"; \"path/filepath\")\n\nvar regression = filepath.Base(filepath.Dir(os.Args[0]))\n";
/// It gets this one only if an edit has a mark, because the package may use the same names.
const MARKS_FILE: &str = "rafture_marks.go";
const MARKS_CODE: &str = include_str!("marks/marks.go");
const MARK: &str = "{mark}";
/// The variable that names the file to which the marks of a program are appended.
pub const MARKS_VARIABLE: &str = "RAFTURE_MARKS";

/// Replaces one piece of text in a source file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    /// The import path of a package, and the name of the file.
    file: String,
    /// The search for `old` begins at this text.
    #[serde(rename = "in")]
    within: Option<String>,
    old: String,
    /// `{old}` stands for the old text, `{on}` for the condition that the switch is on, and `{mark}` for a call that counts its mark.
    new: String,
}

impl Edit {
    fn applied(&self, source: &str, switch: &str) -> Result<String, String> {
        let anchor = self.within.as_ref().unwrap_or(&self.old);
        let places = Vec::from_iter(source.match_indices(anchor));
        let [(place, _)] = places[..] else {
            return Err(format!("{anchor:?} must occur once, but occurs {} times", places.len()));
        };
        let (before, after) = source[place..]
            .split_once(&self.old)
            .ok_or_else(|| format!("{:?} does not follow {anchor:?}", self.old))?;
        let new = self.new.replace("{on}", &format!("(regression == {switch:?})"));
        let new = new.replace(MARK, &format!("mark({switch:?})"));
        Ok([&source[..place], before, &new.replace("{old}", &self.old), after].concat())
    }
}

impl Package {
    /// The same package with these edits, each under the name of its switch. Its usual program has all switches off.
    ///
    /// # Errors
    /// If it is no Go module, or an edit names a file outside of it.
    pub fn edited(mut self, edits: Vec<(String, Edit)>) -> Result<Package, String> {
        if self.recipe.tool != Tool::Go {
            return Err(format!("{} cannot be edited, because it is no Go module", self.title()));
        }
        for (switch, edit) in &edits {
            edit.file.split('/').chain([switch.as_str()]).try_for_each(check_word)?;
        }
        self.folder
            .as_mut_os_string()
            .push(format!("-edited-{:08x}", fingerprint(&format!("{edits:?}{MARKS_CODE}"))));
        Ok(Package { edits, ..self })
    }

    /// The program in which this switch is on.
    pub fn switched(&self, switch: &str) -> PathBuf {
        self.folder.join("switches").join(switch).join(&self.recipe.program)
    }

    /// Edits the copies of the sources in `vendor`.
    pub(super) fn apply_edits(&self, vendor: &Path) -> io::Result<()> {
        for (switch, edit) in &self.edits {
            let file = vendor.join(&edit.file);
            let source = fs::read_to_string(&file).map_err(|error| error.to_string());
            let source = source.and_then(|source| edit.applied(&source, switch)).map_err(|why| {
                io::Error::other(format!("the edit of `{switch}` does not fit `{}`: {why}", edit.file))
            })?;
            let package = source.lines().find(|line| line.starts_with("package ")).unwrap_or_default();
            fs::write(file.with_file_name(SWITCH_FILE), format!("{package}\n\n{SWITCH_CODE}"))?;
            if self.edits.iter().any(|(_, edit)| edit.new.contains(MARK)) {
                fs::write(file.with_file_name(MARKS_FILE), MARKS_CODE.replacen("package marks", package, 1))?;
            }
            fs::write(file, source)?;
        }
        Ok(())
    }

    pub(super) fn link_switches(&self) -> io::Result<()> {
        for link in self.edits.iter().map(|(switch, _)| self.switched(switch)).filter(|link| !link.exists()) {
            fs::create_dir_all(link.with_file_name(""))?;
            fs::hard_link(self.program(), link)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_must_name_one_place() {
        let applied = |keys: &str| {
            let edit: Edit =
                toml::from_str(&format!("file = 'a.go'\nnew = '{{on}} || {{old}}'\n{keys}")).expect(keys);
            edit.applied("f: x; g: x; h: y", "one").unwrap_or_else(|why| why)
        };
        assert_eq!(applied("in = 'g:'\nold = 'x'"), r#"f: x; g: (regression == "one") || x; h: y"#);
        assert_eq!(applied("old = 'x'"), r#""x" must occur once, but occurs 2 times"#);
        assert_eq!(applied("in = 'h:'\nold = 'x'"), r#""x" does not follow "h:""#);
    }

    #[test]
    fn an_edit_cannot_leave_its_module() {
        let edit = toml::from_str("file = 'a/../../b'\nold = 'x'\nnew = 'y'").expect("an edit");
        let package = Package::named("etcd@3.7.4").expect("a name").expect("a package");
        assert!(package.edited(vec![("one".into(), edit)]).is_err_and(|why| why.contains("`..`")));
    }
}
