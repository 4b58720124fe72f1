//! Histories of real systems with known verdicts. Most are public data, which `tests/README.md` lists.

use std::fs;
use std::path::{Path, PathBuf};

use rafture_checker::check::{Limits, Outcome, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Datum, Format, ParsedHistory, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_checker::witness::verify;
use serde_json::Value;
use skipped_tests::public_data;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/check-cases/reported");

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

fn read(file: &Path) -> ParsedHistory {
    let text = fs::read(file).expect("a file");
    let mut reader = Reader::new(None);
    // In small pieces, as from a slow disk.
    for piece in text.chunks(1000) {
        reader.feed(piece).unwrap_or_else(|error| panic!("{}:{error}", file.display()));
    }
    reader.finish().unwrap_or_else(|error| panic!("{}:{error}", file.display()))
}

fn outcome_of(file: &Path) -> Outcome {
    let ParsedHistory { history, .. } = read(file);
    let model = ModelKind::of(&history).unwrap_or(ModelKind::CasRegister);
    let check_from = |initial| {
        check(&history, &Question { initial, ..Question::strongest(model) }, &Limits::NONE)
            .unwrap_or_else(|error| panic!("{}: line {:?}: {error}", file.display(), error.line))
    };
    let outcome = check_from(Datum::NULL);
    // The initial value of these registers is not documented. It is `nil` or 0.
    match outcome.verdict {
        Verdict::Invalid => check_from(Datum::integer(0).expect("a small one")),
        _ => outcome,
    }
}

fn assert_verdict(file: &Path, is_valid: bool) {
    let outcome = outcome_of(file);
    let expected = if is_valid { Verdict::Valid } else { Verdict::Invalid };
    assert_eq!(outcome.verdict, expected, "{}: {outcome:#?}", file.display());
}

/// The rows of a table with a header: the first column, and whether the last column is `Ok`.
fn table(file: &Path) -> Vec<(String, bool)> {
    let text = fs::read_to_string(file).expect("a table");
    let row = |line: &str| {
        let name = line.split(',').next().expect("a first column").to_owned();
        (name, line.ends_with(",Ok"))
    };
    text.lines().skip(1).map(row).collect()
}

#[test]
#[ignore = "second tier: public data"]
fn registers_of_etcd_as_porcupine_judges_them() {
    let Some(folder) = public_data("porcupine") else { return };
    let mut checked = 0;
    for (name, is_valid) in table(&folder.join("etcd-verdicts.csv")) {
        let file = folder.join("jepsen").join(name);
        if file.exists() {
            assert_verdict(&file, is_valid);
            checked += 1;
        }
    }
    assert!(checked > 40, "{checked} logs");
}

#[test]
#[ignore = "second tier: public data"]
fn key_value_maps_of_porcupine() {
    let Some(folder) = public_data("porcupine/kv") else { return };
    for file in files(&folder) {
        let name = file.display().to_string();
        assert_verdict(&file, name.contains("-ok"));
    }
}

#[test]
#[ignore = "second tier: public data"]
fn histories_of_knossos() {
    let Some(folder) = public_data("knossos") else { return };
    for file in files(&folder) {
        assert_verdict(&file, file.components().any(|part| part.as_os_str() == "good"));
    }
}

/// Small files after public reports, in the forms that people have.
#[test]
fn forms_of_other_programs() {
    let folder = Path::new(CASES);
    let valid =
        ["kv-only-empty-reads.edn", "kv-one-unkeyed-op.edn", "forms-tagged.edn", "reg-late-writes.txt"];
    let invalid = [
        "cas-three-winners.edn",
        "reg-named-processes.json",
        "log-of-today.log",
        "wr-crossed-reads.edn",
        "kv-incr-applied-twice.jsonl",
    ];
    for (name, is_valid) in
        valid.map(|name| (name, true)).into_iter().chain(invalid.map(|name| (name, false)))
    {
        assert_verdict(&folder.join(name), is_valid);
    }
    let text = fs::read(folder.join("append-reads-as-appends.edn")).expect("a file");
    let mut reader = Reader::new(None);
    let error = reader.feed(&text).and_then(|()| reader.finish()).expect_err("another answer").to_string();
    assert!(error.starts_with("4:1: process 0 completes `[\"r\",226,null]` with"), "{error}");
}

#[test]
#[ignore = "second tier: public data"]
fn queues_and_stacks_of_limo() {
    let Some(folder) = public_data("limo") else { return };
    for (name, is_valid) in table(&folder.join("verdicts.csv")) {
        let file = folder.join(name);
        if file.exists() {
            assert_verdict(&file, is_valid);
        }
    }
}

#[test]
#[ignore = "second tier: public data"]
fn histories_of_the_command_of_elle() {
    let Some(folder) = public_data("elle-cli") else { return };
    let valid = ["bank.edn", "bank-neg.edn", "counter.edn", "set.edn"];
    // Elle accepts the registers, although a read returned a value that nobody wrote.
    let registers = ["rw-register.edn", "rw-register.json"];
    let invalid = ["long-fork.edn", "paper-example.edn", "paper-example.json", registers[0], registers[1]];
    let mut checked = 0;
    for file in files(&folder) {
        let name = file.file_name().and_then(|name| name.to_str()).expect("a name");
        let is_valid = valid.contains(&name);
        assert!(is_valid || invalid.contains(&name), "{name} is not known");
        assert_verdict(&file, is_valid);
        checked += 1;
    }
    assert_eq!(checked, valid.len() + invalid.len());
}

/// The anomalies of each history, and the strongest consistency models that it satisfies.
#[test]
#[ignore = "second tier: public data"]
fn transactions_of_elle() {
    let Some(folder) = public_data("elle") else { return };
    let anomalies = |name: &str| {
        let outcome = outcome_of(&folder.join(name));
        assert_eq!(outcome.verdict, Verdict::Invalid, "{name}");
        let names: Vec<String> = outcome.anomalies.into_keys().collect();
        (names.join(", "), outcome.holds.expect("transactions have levels"))
    };
    // The transactions were recorded one after another, so real time is violated too.
    let (names, holds) = anomalies("si-without-g-single.edn");
    assert_eq!((&*names, &*holds), ("G-single-realtime, G2-item", "strong-session-snapshot-isolation"));
    // The history names no processes, so all transactions belong to one. Nobody read the last append to 256, but it follows the 4.
    let (names, holds) = anomalies("paper-example.edn");
    assert_eq!(names, "G-single-process, G-single-realtime, G2-item, no snapshots");
    assert_eq!(holds, "read-committed");
    let (names, holds) = anomalies("huge-scc.edn");
    assert_eq!((&*names, &*holds), ("G-single-realtime", "strong-session-serializable"));
}

#[test]
#[ignore = "second tier: public data"]
fn transactions_of_awdit_keep_what_their_folder_says_and_no_more() {
    let Some(folder) = public_data("awdit/tests") else { return };
    let levels = [Consistency::ReadCommitted, Consistency::ReadAtomic, Consistency::Causal];
    let mut checked = 0;
    for (level, kept) in levels.iter().zip(1..) {
        for file in files(&folder.join(level.to_string())) {
            let ParsedHistory { history, format, .. } = read(&file);
            assert_eq!((format, ModelKind::of(&history)), (Format::Awdit, Some(ModelKind::RwRegister)));
            for (consistency, number) in levels.iter().zip(1..) {
                let initial = Datum::NULL;
                let question = Question { model: ModelKind::RwRegister, consistency: *consistency, initial };
                let outcome = check(&history, &question, &Limits::NONE).expect("the shape");
                let expected = if number <= kept { Verdict::Valid } else { Verdict::Invalid };
                assert_eq!(outcome.verdict, expected, "{}: {outcome:#?}", file.display());
            }
            checked += 1;
        }
    }
    assert_eq!(checked, 11, "files");
}

/// All files of a report, read as the command line does. `edit` can change the text of a file.
fn report(edit: impl Fn(&Path, String) -> String) -> Option<ParsedHistory> {
    let folder = public_data("etcd-robustness")?;
    let mut reader = Reader::new(Some(Format::EtcdReport));
    for file in files(&folder) {
        reader.begin_file().expect("the file before is whole");
        let text = edit(&file, fs::read_to_string(&file).expect("a file"));
        for piece in text.as_bytes().chunks(1000) {
            reader.feed(piece).unwrap_or_else(|error| panic!("{}:{error}", file.display()));
        }
    }
    Some(reader.finish().expect("a history"))
}

fn outcome_of_report(recorded: &ParsedHistory) -> Outcome {
    assert_eq!(ModelKind::of(&recorded.history), Some(ModelKind::Etcd));
    let limits = Limits { witness: true, ..Limits::NONE };
    check(&recorded.history, &Question::strongest(ModelKind::Etcd), &limits).expect("operations on an etcd")
}

#[test]
#[ignore = "second tier: public data"]
fn a_report_of_etcd_is_valid() {
    let Some(recorded) = report(|_, text| text) else { return };
    let outcome = outcome_of_report(&recorded);
    assert_eq!(outcome.verdict, Verdict::Valid, "{outcome:#?}");
    let verified = verify(&recorded.history, (ModelKind::Etcd, &Value::Null), &outcome.witness);
    assert_eq!(verified, Ok(()));
}

/// Each case changes one response. The text that it replaces occurs only once in the file.
#[test]
#[ignore = "second tier: public data"]
fn lies_in_a_report_of_etcd_are_found() {
    let lies = [
        (
            "a changed value",
            "client-10/operations.json",
            r#""Value":"154","Hash":0},"ModRevision":139"#,
            r#""Value":"155","Hash":0},"ModRevision":139"#,
        ),
        (
            "a revision that goes back",
            "client-10/operations.json",
            r#""Revision":161,"Partial"#,
            r#""Revision":150,"Partial"#,
        ),
        (
            "a watch that receives another value",
            "client-1/watch.json",
            r#""Value":{"Value":"8","Hash":0},"Revision":4}"#,
            r#""Value":{"Value":"7","Hash":0},"Revision":4}"#,
        ),
        (
            "a watch that receives a revision twice",
            "client-1/watch.json",
            r#""Hash":0},"Revision":46}],"IsProgressNotify":false,"Revision":46"#,
            r#""Hash":0},"Revision":45}],"IsProgressNotify":false,"Revision":45"#,
        ),
        ("a write that is lost", "client-4/operations.json", r#""Revision":551"#, r#""Revision":550"#),
        ("a write from nowhere", "client-4/operations.json", r#""Revision":551"#, r#""Revision":552"#),
    ];
    for (what, name, from, to) in lies {
        let edit = |file: &Path, text: String| match file.ends_with(name) {
            true => {
                assert!(text.contains(from), "{what}: `{from}` is in {name}");
                text.replacen(from, to, 1)
            }
            false => text,
        };
        let Some(recorded) = report(edit) else { return };
        assert_eq!(outcome_of_report(&recorded).verdict, Verdict::Invalid, "{what}");
    }
}

/// Small histories made after public reports.
#[test]
fn ids_sets_and_locks_of_other_people() {
    let folder = Path::new(CASES);
    for (name, anomaly) in [
        ("unique-ids.edn", "duplicated id"),
        ("set-duplicate.edn", "duplicated element"),
        ("lock-reentrant.edn", "acquired twice"),
    ] {
        let failure = outcome_of(&folder.join(name)).failure;
        assert_eq!(failure.map(|failure| failure.anomaly.to_string()).as_deref(), Some(anomaly), "{name}");
    }
}
