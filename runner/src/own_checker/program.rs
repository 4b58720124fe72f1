//! A check program: it reads all operations, one JSON object on each line, and prints the violations as one JSON object.

use std::time::Duration;

use rafture_checker::counterexample::{Counterexample, shortened};
use rafture_checker::history::{History, Operation, Outcome};
use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::described::own::Program;
use serde::Deserialize;
use serde_json::json;

use crate::error::Error;
use crate::model_program::start;

/// A night lists each name as a failure of its own. More names mean that they have a key or a value in them.
const NAMES_MAX: usize = 20;
const NAME_LETTERS_MAX: usize = 60;
const TEXT_LETTERS_MAX: usize = 600;
/// A picture has this many operations of a violation: the first ones, and the last.
const SHOWN_MAX: usize = 20;
const SHAPE: &str = r#"{"violations": [{"name": "…", "text": "…", "operations": [INDEX, …]}]}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    violations: Vec<Reported>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reported {
    name: String,
    text: String,
    #[serde(default)]
    operations: Vec<u32>,
}

/// An error if the program cannot start. That should not cost a whole run.
pub(super) fn require(program: &Program) -> Result<(), Error> {
    start("check", program).map(drop)
}

/// The first violation of each name. An error says what the program did instead of judging.
pub(super) fn violations(
    program: &Program,
    history: &History,
    time_limit: Duration,
) -> Result<Vec<Counterexample>, String> {
    let (_process, mut pipes) = start("check", program).map_err(|error| error.to_string())?;
    let wrong = |what: String| plain(&format!("the check `{}` {what}", program.name));
    let lines = String::from_iter(history.operations.iter().map(|operation| line(history, operation)));
    let output = pipes.ask_all(lines.as_bytes(), time_limit).map_err(|(what, rest)| wrong(what + &rest))?;
    // A list would also fit the fields of a struct.
    let answer = serde_json::from_str::<serde_json::Map<_, _>>(&output)
        .and_then(|fields| Answer::deserialize(serde_json::Value::Object(fields)))
        .map_err(|error| {
            let hint = format!("print only `{SHAPE}`; other output belongs on standard error");
            wrong(format!("printed `{}`: {error} (hint: {hint})", shortened(output.clone())))
        })?;
    let mut failures = Vec::<Counterexample>::new();
    for Reported { name, text, operations } in answer.violations {
        if !name.starts_with(char::is_alphabetic) || name.chars().count() > NAME_LETTERS_MAX {
            let hint = "a few words that are the same in each run, such as `lost consumer`";
            return Err(wrong(format!("named a violation `{}` (hint: {hint})", shortened(name))));
        } else if failures.iter().any(|known| known.anomaly.to_string() == plain(&name)) {
            continue;
        } else if failures.len() == NAMES_MAX {
            return Err(wrong(format!(
                "gave more than {NAMES_MAX} names (hint: keys and values belong in `text`)"
            )));
        }
        let find = |&index: &u32| {
            let place = history.operations.binary_search_by_key(&index, |one| one.invoked_at);
            let unknown = |_| {
                wrong(format!("named the operation {index}, which does not exist (hint: use its `index`)"))
            };
            place.map(|place| &history.operations[place]).map_err(unknown)
        };
        let mut operations = operations.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        if operations.len() > SHOWN_MAX {
            operations.drain(SHOWN_MAX - 1..operations.len() - 1);
        }
        let text = plain(&String::from_iter(text.chars().take(TEXT_LETTERS_MAX)));
        failures.push(Counterexample::named(&plain(&name), text, history, &operations));
    }
    Ok(failures)
}

fn line(history: &History, operation: &Operation) -> String {
    let value = |part| history.values.to_json(part);
    let outcome = match operation.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    };
    let fields = json!({
        "index": operation.invoked_at,
        "process": history.process_name(operation),
        "f": history.f(operation),
        "key": value(operation.key),
        "value": value(operation.argument),
        "outcome": outcome,
        "result": value(operation.result),
        "error": history.error(operation),
        "node": history.node(operation),
        "final": operation.is_final,
        "invoked_ns": operation.invoked_ns,
        // An operation with an unknown outcome may take effect at any later time.
        "completed_ns": operation.completed_ns().filter(|_| operation.outcome != Outcome::Info),
    });
    format!("{fields}\n")
}
