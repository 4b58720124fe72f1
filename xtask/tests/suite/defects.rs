//! `cargo xtask defects measure`: its methods, and the results that it stores.

use std::fs;

use crate::command::{Folder, end};
use crate::xtask;

#[test]
fn a_measured_bug_has_a_command_that_repeats_it() {
    let folder = Folder::new();
    let mut measure = xtask("defects measure single-change --method sim --seeds 1 --json --store");
    let row = end(measure.arg(folder.path())).with_code(0).json();
    assert!(row["found"] == 1 && row["seeds"] == 1 && row["median_s"].is_f64(), "{row}");
    assert!(row["oracle"] == "steps" && row["schedule"][0].is_string(), "{row}");
    let command = row["command"].as_str().and_then(|command| command.strip_prefix("cargo xtask "));
    let again = end(&mut xtask(command.expect("a command")));
    assert!(
        again.code == 1 && again.err.contains(row["finding"].as_str().expect("a text")),
        "{row}: {again}"
    );
}

#[test]
fn a_measurement_continues_where_it_stopped() {
    let folder = Folder::new();
    let searches = |flags: &str| {
        let command = format!("defects measure read-any correct --store . --output page.md {flags}");
        let ended = folder.end(&command).with_code(0);
        ended.err.lines().count()
    };
    assert_eq!(searches("--seeds 1 --budget 500ms"), 2);
    // A full disk has cut the last line off.
    let file = folder.join("defects.jsonl");
    let text = std::fs::read(&file).expect("results");
    std::fs::write(&file, &text[..text.len() - 9]).expect("a file");
    assert_eq!(searches("--seeds 2 --budget 500ms"), 3);
    assert_eq!(searches("--seeds 2 --budget 500ms"), 0);
    assert_eq!(searches("--seeds 1 --budget 600ms"), 2, "another budget is another search");
    let page = std::fs::read_to_string(folder.join("page.md")).expect("a page");
    assert!(
        page.contains("| `read-any` | 1 | 2 of 2 |") && page.contains("| `correct` | 0 | 0 of 2 |"),
        "{page}"
    );
}

#[test]
fn results_of_another_build_count_with_one_warning() {
    let store = Folder::new();
    let measure = |flags: &str| {
        end(xtask(&format!("defects measure commit-q-1 --seeds 2 --json {flags} --store")).arg(store.path()))
    };
    let first = measure("--method general");
    first.assert_says(0, r#""found":2"#);

    let file = store.join("defects.jsonl");
    let older = fs::read_to_string(&file).expect("results").replace(r#""build":""#, r#""build":"0"#);
    fs::write(&file, older).expect("a file");
    let again = measure("--method general");
    again.assert_says(0, "are from another build of rafture");
    assert_eq!((again.err.lines().count(), again.out), (1, first.out));
}

#[test]
#[ignore = "second tier: real clusters"]
fn a_bug_is_measured_with_real_processes() {
    let ended =
        Folder::new().end("defects measure commit-q-1 --method real --seeds 1 --budget 5s --json --store .");
    let row = ended.with_code(0).json();
    assert!(row["found"] == 1 && row["oracle"] == "steps", "{row}");
}

#[test]
#[ignore = "second tier: real clusters"]
fn a_planted_bug_is_found_from_outside() {
    // Its states differ from the first entry on, so the faults do not matter.
    let row = Folder::new()
        .end("defects measure nondet-apply --method outside --seeds 1 --budget 9s --json --store .")
        .json();
    assert_eq!((&row["found"], &row["oracle"]), (&1.into(), &"observer".into()), "{row:#}");
}

#[test]
fn bad_arguments_are_refused_in_one_line() {
    let folder = Folder::with(&[("monday.jsonl", "{}\n")]);
    folder.end("defects measure meteor").assert_refused(&["unknown defect `meteor`"]);
    folder.end("defects measure --shrink 1s").assert_refused(&["simulation always shrinks"]);
    for command in ["defects measure mem-log", "record bugs --searches 0"] {
        folder
            .end(&format!("{command} --output monday.jsonl"))
            .assert_refused(&["would replace `monday.jsonl`"]);
        assert_eq!(folder.read("monday.jsonl"), "{}\n");
    }
}
