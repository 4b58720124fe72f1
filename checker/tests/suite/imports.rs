//! Modules of the checker import only modules that come before them in this order. So there are no cycles, and each module
//! can be read and tested without the later ones.

use std::fs;
use std::path::Path;

const ORDER: [&str; 21] = [
    "sorting",
    "line_ends",
    "lines",
    "history",
    "monitors",
    "isolation",
    "anomaly",
    "models",
    "consistency",
    "verdict",
    "counterexample",
    "question",
    "linearizability",
    "transactions",
    "sessions",
    "check",
    "online",
    "witness",
    "statistics",
    "trace",
    "raft",
];

fn files(folder: &Path) -> Vec<String> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => texts.extend(files(&path)),
            false => texts.push(fs::read_to_string(&path).expect("a source file")),
        }
    }
    texts
}

#[test]
fn modules_import_only_earlier_modules() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (number, module) in ORDER.iter().enumerate() {
        let mut texts =
            fs::read_to_string(source.join(format!("{module}.rs"))).into_iter().collect::<Vec<_>>();
        if source.join(module).is_dir() {
            texts.extend(files(&source.join(module)));
        }
        assert!(!texts.is_empty(), "no module `{module}`");
        for later in &ORDER[number + 1..] {
            // Unit tests may import anything.
            let code = texts.iter().map(|text| text.split("#[cfg(test)]").next().unwrap_or_default());
            let imports = |code: &str| {
                code.contains(&format!("crate::{later}::")) || code.contains(&format!("crate::{later};"))
            };
            assert!(!code.into_iter().any(imports), "`{module}` imports `{later}`");
        }
    }
}
