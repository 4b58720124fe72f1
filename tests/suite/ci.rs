//! `.ci/run` knows its slow parts, and `.ci/full` continues where it stopped.

use std::process::Command;

use crate::command::{Ended, Folder, end};

/// A folder with our scripts.
struct Scripts(Folder);

impl Scripts {
    fn new() -> Scripts {
        let scripts = Scripts(Folder::new());
        scripts.run(r#"cp -R "$OURS" .ci"#);
        scripts
    }

    fn try_to_run(&self, script: &str) -> Ended {
        let mut bash = Command::new("bash");
        bash.env("OURS", concat!(env!("CARGO_MANIFEST_DIR"), "/.ci"));
        end(bash.args(["-euc", script]).current_dir(&self.0))
    }

    fn run(&self, script: &str) -> String {
        let ended = self.try_to_run(script);
        assert_eq!(ended.code, 0, "{script}: {ended}");
        ended.out
    }
}

#[test]
fn a_slow_part_that_does_not_exist_is_refused() {
    let ended = Scripts::new().try_to_run("bash .ci/run nights misspelled");
    assert!(
        ended.code == 2 && ended.err.contains("no slow part `misspelled` (hint: one of adaptors"),
        "{ended}"
    );
}

#[test]
fn only_a_step_that_has_passed_with_the_same_files_is_not_repeated() {
    let scripts = Scripts::new();
    let steps = |key: &str| {
        format!(
            ". .ci/steps.sh; a() {{ printf a >>log; }}; b() {{ printf b >>log; cat repaired; true; }}
            step_once {key} a; start step_once {key} b; finish"
        )
    };
    assert_eq!(scripts.try_to_run(&steps("old")).code, 1);
    for script in ["touch repaired".into(), steps("old"), steps("old"), steps("new")] {
        scripts.run(&script);
    }
    assert_eq!(scripts.run("cat log"), "abbab");
}
