//! What `--program` replaces in the command of a node: the executable, a script, or some classes of a JVM.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use rafture_nemesis::process::NodeSpec;

use crate::command_line::quoted;

const CLASS_PATH_FLAGS: [&str; 3] = ["-cp", "-classpath", "--class-path"];

/// Whether a file needs an interpreter or a JVM.
pub(crate) fn is_script(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ["py", "jar", "js", "rb"].iter().any(|known| ending == *known))
}

/// Whether it is a jar that cannot be executed by itself.
pub fn is_library(path: &Path) -> bool {
    let mut start = [0; 2];
    path.extension().is_some_and(|ending| ending == "jar")
        && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && &start != b"#!"
}

/// In `python3 server.py`, another script takes the place of the script, and any other program that of the interpreter. A jar that has no
/// such place comes first on the class path. `has_package` says that the system has a version.
pub fn replace(spec: &mut NodeSpec, program: &Path, has_package: bool) {
    let is_like = |word: &Path| is_script(program) && word.extension() == program.extension();
    let is_single = |word: &OsString| !word.to_string_lossy().contains(':');
    let script = spec
        .arguments
        .iter()
        .find(|word| is_like(word.as_ref()) && is_single(word) && !is_like(&spec.program));
    match script.cloned() {
        Some(script) => {
            let words = spec.arguments.iter_mut().chain(&mut spec.joining);
            words.filter(|word| **word == script).for_each(|word| *word = program.into());
        }
        None if is_library(program) && !is_like(&spec.program) => put_first(spec, program, has_package),
        None => spec.program = program.into(),
    }
}

fn put_first(spec: &mut NodeSpec, jar: &Path, has_package: bool) {
    let mut has_flag = false;
    for words in [&mut spec.arguments, &mut spec.joining] {
        let flag = words.iter().position(|word| CLASS_PATH_FLAGS.iter().any(|flag| word == flag));
        if let Some(path) = flag.and_then(|place| words.get_mut(place + 1)) {
            (*path, has_flag) = ([jar.as_os_str(), path].join(":".as_ref()), true);
        }
    }
    let (jar, others) = (quoted(&jar.to_string_lossy()), r#""${CLASSPATH:+:$CLASSPATH}""#);
    spec.setup += &match (has_flag, has_package) {
        (true, _) => return,
        // The `java` of a package puts its own jars before the variable.
        (false, true) => format!("\nset -- -cp {jar}:\"${{0%/*}}/../lib/*\"{others} \"$@\"\n"),
        (false, false) => format!("\nexport CLASSPATH={jar}{others}\n"),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jar_replaces_the_only_jar_or_comes_first_on_the_class_path() {
        let jar = tempfile::Builder::new().suffix(".jar").tempfile().expect("a file");
        std::fs::write(&jar, "PK").expect("room");
        for (words, has_package, expected) in [
            ("-jar old.jar", false, "-jar NEW | own"),
            ("-cp a.jar:b.jar Main", false, "-cp NEW:a.jar:b.jar Main | own"),
            ("Main", false, "Main | NEW:own"),
            ("Main", true, "-cp NEW:bin/../lib/*:own Main | own"),
        ] {
            let arguments = words.split(' ').map(Into::into).collect();
            let mut spec = NodeSpec { program: "bin/java".into(), arguments, ..NodeSpec::default() };
            replace(&mut spec, jar.path(), has_package);
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", &format!("{}\necho \"$* | $CLASSPATH\"", spec.setup)]).env("CLASSPATH", "own");
            let output = shell.arg(spec.program).args(spec.arguments).output().expect("a shell").stdout;
            assert_eq!(
                String::from_utf8_lossy(&output).trim(),
                expected.replace("NEW", &jar.path().to_string_lossy())
            );
        }
    }
}
