//! Rules for the code that a test can check: which part may import which, and how every file begins.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Each part, and the parts that it may import. The root package may import all.
const PARTS: [(&str, &[&str]); 17] = [
    ("types", &[]),
    ("node/decision", &[]),
    ("node", &["decision", "types"]),
    ("checker", &["types"]),
    ("nemesis", &["types"]),
    ("workloads", &["checker", "types"]),
    ("reports", &["checker", "types"]),
    ("simulator/adaptor", &[]),
    ("simulator", &["adaptor", "checker"]),
    ("simulated-node", &["node", "checker", "adaptor", "simulator"]),
    ("nemesis/exact", &[]),
    ("runner", &["checker", "coverage", "exact", "nemesis", "node", "reports", "types", "workloads"]),
    ("coverage", &["nemesis", "reports", "types"]),
    ("tune/measured", &["nemesis", "reports", "simulated-node", "types"]),
    (
        "tune",
        &[
            "adaptor",
            "checker",
            "runner",
            "measured",
            "nemesis",
            "reports",
            "simulated-node",
            "simulator",
            "types",
            "workloads",
        ],
    ),
    ("xtask/world", &["adaptor", "checker", "nemesis", "node", "simulated-node", "simulator", "workloads"]),
    // It imports the root package too.
    (
        "xtask",
        &[
            "adaptor",
            "checker",
            "nemesis",
            "node",
            "reports",
            "simulated-node",
            "simulator",
            "tune",
            "workloads",
            "world",
        ],
    ),
];

/// The source folders whose top-level modules must not import each other in a circle.
const WITHOUT_CIRCLES: [&str; 3] = ["src", "runner/src", "nemesis/src"];

/// Each top-level module of a crate, and the others that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Every Rust file below `folder`.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[test]
fn parts_import_only_the_parts_below_them() {
    for (part, allowed) in PARTS {
        let manifest = fs::read_to_string(root().join(part).join("Cargo.toml")).expect("a manifest");
        let imported: BTreeSet<&str> = manifest
            .lines()
            .filter_map(|line| line.split(['.', ' ', '=']).next()?.strip_prefix("rafture-"))
            .collect();
        let allowed: BTreeSet<&str> = allowed.iter().copied().collect();
        assert!(imported.is_subset(&allowed), "{part} imports {imported:?}, and may import {allowed:?}");
    }
}

/// The imports between the top-level modules of the crate in `folder`. Comments and tests do not count.
fn imports(folder: &Path) -> Imports {
    let mut imports = Imports::new();
    for path in sources(folder).into_iter().filter(|path| !path.ends_with("tests.rs")) {
        let file = path.strip_prefix(folder).expect("a file of the folder").with_extension("");
        let modules: Vec<_> = file.iter().filter(|name| *name != "mod").collect();
        let text = fs::read_to_string(&path).expect("a file");
        let code = text.split("#[cfg(test)]\nmod tests {").next().expect("a beginning");
        let code: String = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let module = modules[0].to_string_lossy().into_owned();
        let roots = ["crate::".to_owned(), "super::".repeat(modules.len())];
        let paths = roots.iter().flat_map(|root| code.split(root).skip(1));
        let named: Vec<String> = paths.flat_map(first_names).filter(|name| *name != module).collect();
        imports.entry(module).or_default().extend(named);
    }
    imports
}

/// The first name of the path at the start of `text`, or of each path in a group such as `{a, b::{c, d}}`.
fn first_names(text: &str) -> Vec<String> {
    let name = |path: &str| path.trim().chars().take_while(|&c| c.is_alphanumeric() || c == '_').collect();
    let mut names = vec![name(text)];
    let mut depth = 0;
    for (at, letter) in text.char_indices() {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        if depth == 0 {
            break;
        }
        if depth == 1 && matches!(letter, '{' | ',') {
            names.push(name(&text[at + 1..]));
        }
    }
    names
}

/// The modules that are part of a circle, or lie between two.
fn circles(mut imports: Imports) -> Imports {
    loop {
        let before = imports.clone();
        imports.values_mut().for_each(|named| named.retain(|name| before.contains_key(name)));
        let is_imported = |module: &String| before.values().any(|named| named.contains(module));
        imports.retain(|module, named| !named.is_empty() && is_imported(module));
        if imports == before {
            return imports;
        }
    }
}

#[test]
fn modules_do_not_import_each_other_in_a_circle() {
    for folder in WITHOUT_CIRCLES {
        let circles = circles(imports(&root().join(folder)));
        assert!(circles.is_empty(), "modules of `{folder}` import each other: {circles:#?}");
    }
}

#[test]
fn a_circle_is_found_however_its_imports_are_written() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("b")).expect("a folder");
    let write = |file: &str, text: &str| fs::write(folder.path().join(file), text).expect("a file");
    let found = || Vec::from_iter(circles(imports(folder.path())).into_keys());
    write("top.rs", "use crate::a::A;");
    write("low.rs", "// crate::top\n#[cfg(test)]\nmod tests {\n    use crate::top;\n}");
    write("a.rs", "use crate::{\n    low::{self, top},\n    b,\n};");
    write("b/mod.rs", "use super::c::C;");
    write("c.rs", "");
    assert_eq!(found(), [""; 0]);
    write("c.rs", "fn f() { crate::a::f() }");
    assert_eq!(found(), ["a", "b", "c"]);
    write("c.rs", "");
    write("b/inner.rs", "use super::super::a;");
    assert_eq!(found(), ["a", "b"]);
}

#[test]
fn every_part_is_listed_here_and_in_the_architecture() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("a manifest");
    let members = manifest.lines().find(|line| line.starts_with("members")).expect("members");
    let architecture = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("a page");
    let members: BTreeSet<&str> = members.split('"').skip(1).step_by(2).collect();
    assert_eq!(members, PARTS.iter().map(|(part, _)| *part).collect());
    for part in members {
        assert!(architecture.contains(&format!("`{part}/`")), "ARCHITECTURE.md does not mention `{part}/`");
    }
}

/// The Raft core, the checkers and the simulations use no socket, file or clock.
#[test]
fn pure_parts_do_no_io() {
    let forbidden = [
        "tokio",
        "std::net",
        "std::fs",
        "std::io",
        "std::thread::sleep",
        "Instant",
        "SystemTime",
        "async ",
        "nix::",
    ];
    let pure = [
        "node/src/raft",
        "node/src/machine",
        "node/src/replica",
        "node/src/testing/self_checks",
        "checker/src",
        "simulator/src",
        "simulated-node/src",
        "xtask/world/src",
    ];
    for folder in pure {
        for path in sources(&root().join(folder)) {
            let text = fs::read_to_string(&path).expect("a file");
            let code = text.split("#[cfg(test)]").next().expect("a beginning");
            let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
            for line in lines {
                // A simulated disk returns the same errors as a real disk.
                let is_allowed =
                    |word: &str| word == "std::io" && path.ends_with("simulated-node/src/disk.rs");
                let found = forbidden.iter().find(|word| line.contains(**word) && !is_allowed(word));
                assert_eq!(found, None, "{}: {line}", path.display());
            }
        }
    }
}

#[test]
fn every_file_begins_with_a_description() {
    for folder in ["src", "tests"].into_iter().chain(PARTS.map(|(part, _)| part)) {
        for path in sources(&root().join(folder)) {
            let text = fs::read_to_string(&path).expect("a file");
            assert!(text.starts_with("//! "), "{} has no description", path.display());
        }
    }
}

/// Planted bugs replace whole functions from outside, and self-checks see the node through its observer.
#[test]
fn the_core_of_the_node_has_no_planted_bug_and_no_self_check() {
    for folder in ["raft", "storage", "replica", "machine"] {
        for path in sources(&root().join("node/src").join(folder)) {
            let text = fs::read_to_string(&path).expect("a file");
            let found = ["Rule::", "rules.has(", "correct_", "SelfChecks"]
                .into_iter()
                .find(|word| text.contains(word));
            assert_eq!(found, None, "{}", path.display());
        }
    }
}

/// Most crates are compiled without debug assertions, also for the tests. There, such an assertion would never run.
#[test]
fn no_assertion_depends_on_the_profile() {
    for (part, _) in PARTS {
        for path in sources(&root().join(part)) {
            let text = fs::read_to_string(&path).expect("a file");
            assert!(
                !["debug_assert!", "debug_assert_"].iter().any(|name| text.contains(name)),
                "{} (hint: use `assert!`)",
                path.display()
            );
        }
    }
}
