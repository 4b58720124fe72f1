//! How the commands of a description find the programs of its `[package]`.

use super::Plan;
use crate::systems::described::file::Description;
use crate::systems::package::Package;

/// Makes the commands run the programs of `package`. Without one, they run those in `PATH`.
pub(super) fn use_programs(file: &mut Description, package: Option<&Package>) {
    let Some(recipe) = &file.package else { return };
    let path = |name: &str| Some(package?.find_program(name)?.display().to_string());
    let program = path(&recipe.program).unwrap_or_else(|| recipe.program.clone());
    let fill = |text: &str| text.replace("{package-program}", &program);
    for (is_program, word) in file.words_mut() {
        *word = path(word).filter(|_| is_program).unwrap_or_else(|| fill(word));
    }
    for text in file.node.environment.values_mut().chain(file.node.files.values_mut()) {
        *text = fill(text);
    }
}

impl Plan {
    /// A line with a hint if nodes would start a Java that has no server to run.
    pub(super) fn missing_jars(&self) -> Option<String> {
        let is_plain_java = self.file.package.as_ref()?.is_java() && self.file.program()? == "java";
        // That folder has only the classes that a step compiles.
        let has_jars = std::env::var_os("CLASSPATH").is_some()
            || self.file.node.environment.get("CLASSPATH").is_some_and(|path| path != "{cluster-folder}");
        let missing =
            "Java has none of its jars (hint: add @VERSION to the name of the system, or set CLASSPATH)";
        (is_plain_java && !has_jars).then(|| missing.into())
    }
}
