//! How the commands of a description find the programs of its `[package]`, and of the packages of its kinds.

use std::path::{Path, PathBuf};

use super::Plan;
use crate::systems::described::file::Description;
use crate::systems::is_program;
use crate::systems::package::{Package, Recipe};

/// Makes the commands run the programs of `package`. Without one, they run those in `program-folder` or in `PATH`. Returns the packages of the kinds.
pub(super) fn use_programs(
    file: &mut Description,
    package: Option<&Package>,
) -> Result<Vec<Package>, String> {
    let (mut packages, mut programs) = (Vec::new(), Vec::new());
    for (name, kind) in &mut file.kinds.0 {
        let Some(recipe) = kind.package.clone() else { continue };
        let version = package.map(|system| kind.version.as_deref().unwrap_or(system.version()));
        let own = version.map(|version| Package::new(recipe.clone(), version)).transpose()?;
        find_programs(kind.words_mut(), own.as_ref());
        programs.push((format!("{{{name}-program}}"), program(&recipe, own.as_ref())));
        packages.extend(own);
    }
    find_programs(file.words_mut(), package);
    if package.is_some() {
        file.needs.clear();
    } else if let Some(folder) = file.program_folder.as_deref().and_then(newest) {
        for (_, word) in
            file.words_mut().filter(|(is_first, word)| *is_first && is_program(&folder.join(word)))
        {
            *word = folder.join(&word).display().to_string();
        }
    }
    programs.extend(file.package.iter().map(|recipe| ("{package-program}".into(), program(recipe, package))));
    let fill = |text: &mut String| programs.iter().for_each(|(name, path)| *text = text.replace(name, path));
    file.words_mut().for_each(|(_, word)| fill(word));
    let of_kinds =
        file.kinds.0.iter_mut().flat_map(|(_, kind)| kind.environment.iter_mut().chain(&mut kind.files));
    of_kinds
        .chain([&mut file.node.environment, &mut file.node.files])
        .flat_map(|texts| texts.values_mut())
        .chain(&mut file.node.setup)
        .for_each(fill);
    Ok(packages)
}

/// The folder that a pattern names. If one of its parts is `*`, that is the highest number there.
fn newest(pattern: &str) -> Option<PathBuf> {
    let Some((parent, rest)) = pattern.split_once("/*") else { return Some(pattern.into()) };
    let entries = std::fs::read_dir(parent).ok()?.flatten();
    let highest = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok()).max()?;
    Some(Path::new(parent).join(format!("{highest}{rest}")))
}

fn path(name: &str, package: Option<&Package>) -> Option<String> {
    Some(package?.find_program(name)?.display().to_string())
}

fn program(recipe: &Recipe, package: Option<&Package>) -> String {
    path(&recipe.program, package).unwrap_or_else(|| recipe.program.clone())
}

fn find_programs<'f>(words: impl Iterator<Item = (bool, &'f mut String)>, package: Option<&Package>) {
    for (_, word) in words.filter(|(is_program, _)| *is_program) {
        if let Some(path) = path(word, package) {
            *word = path;
        }
    }
}

impl Plan {
    /// A line with a hint if nodes would start a Java that has no server to run.
    pub(super) fn missing_jars(&self) -> Option<String> {
        let setup = self.file.data_setup();
        let is_plain_java = self.file.package.as_ref()?.is_java() && setup.program()? == "java";
        // `needs` can name the jars. `{cluster-folder}` has only the classes that a step compiles.
        let has_jars = std::env::var_os("CLASSPATH").is_some()
            || !self.file.needs.is_empty()
            || setup.environment.get("CLASSPATH").is_some_and(|path| path != "{cluster-folder}");
        let missing =
            "Java has none of its jars (hint: add @VERSION to the name of the system, or set CLASSPATH)";
        (is_plain_java && !has_jars).then(|| missing.into())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use crate::systems::described::tests::{described, layout, settings};

    #[test]
    fn programs_come_from_the_folder_with_the_highest_number() {
        let root = tempfile::tempdir().expect("a folder");
        for version in ["9", "15", "latest"] {
            let folder = root.path().join(version).join("bin");
            fs::create_dir_all(&folder).and_then(|()| symlink("/bin/sh", folder.join("a"))).expect("a link");
        }
        let plan = described(&format!(
            "client = 'resp'\nprogram-folder = '{}/*/bin'\nnode.command = ['a', 'a']\nneeds = ['sh', '/no/file']",
            root.path().display()
        ));
        let launch = plan.launch(0, &layout(1), &settings(1));
        assert_eq!((launch.program, launch.arguments), (root.path().join("15/bin/a"), vec!["a".into()]));
        assert_eq!(plan.missing_program().as_deref(), Some("there is no `/no/file` (hint: install it)"));
    }
}
