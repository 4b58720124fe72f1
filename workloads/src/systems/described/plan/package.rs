//! How the commands of a description find the programs of its `[package]`, and of the packages of its kinds.

use super::Plan;
use crate::systems::described::file::Description;
use crate::systems::package::{Package, Recipe};

/// Makes the commands run the programs of `package`. Without one, they run those in `PATH`. Returns the packages of the kinds.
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
    programs.extend(file.package.iter().map(|recipe| ("{package-program}".into(), program(recipe, package))));
    let fill = |text: &mut String| programs.iter().for_each(|(name, path)| *text = text.replace(name, path));
    file.words_mut().for_each(|(_, word)| fill(word));
    let of_kinds =
        file.kinds.0.iter_mut().flat_map(|(_, kind)| kind.environment.iter_mut().chain(&mut kind.files));
    of_kinds
        .chain([&mut file.node.environment, &mut file.node.files])
        .flat_map(|texts| texts.values_mut())
        .for_each(fill);
    Ok(packages)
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
        // That folder has only the classes that a step compiles.
        let has_jars = std::env::var_os("CLASSPATH").is_some()
            || setup.environment.get("CLASSPATH").is_some_and(|path| path != "{cluster-folder}");
        let missing =
            "Java has none of its jars (hint: add @VERSION to the name of the system, or set CLASSPATH)";
        (is_plain_java && !has_jars).then(|| missing.into())
    }
}
