//! What a file leaves open. A verdict that depends on it becomes `unknown`, and a `valid` says what it does not cover.

use std::collections::BTreeSet;

use rafture_checker::check::Outcome;
use rafture_checker::consistency::Consistency;
use rafture_checker::effect::Effect;
use rafture_checker::history::{
    self, ClockSteps, Datum, Format, History, Operation, OtherReading, ParsedHistory,
};
use rafture_checker::models::ModelKind;
use rafture_checker::statistics::{self, Counts};
use rafture_checker::vacuity::{BLIND, missing_answer};
use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;

/// The verdict of another reading of the file. `None` if that reading does not fit the model.
pub(super) type Recheck<'a> = &'a dyn Fn(&History, ModelKind) -> Option<Verdict>;

/// Makes a violation `unknown`, because `why` may explain it.
pub(super) fn excuse(outcome: &mut Outcome, why: &str, hint: &str) {
    if let Some(failure) = outcome.failure.take() {
        outcome.verdict = Verdict::Unknown;
        outcome.reason = Some(format!("{why} may explain this: {} (hint: {hint})", plain(&failure.sentence)));
        outcome.anomalies.clear();
        outcome.holds = None;
    }
}

/// What a read of `model` returns if there is nothing. Registers hold `initial` then.
pub(super) fn nothing(history: &mut History, model: ModelKind, initial: Datum) -> Datum {
    match model {
        ModelKind::Kv => history.values.text(""),
        ModelKind::Set | ModelKind::List => history.values.list(&[]),
        ModelKind::Counter => Datum::integer(0).expect("a small integer"),
        ModelKind::Register | ModelKind::CasRegister => initial,
        _ => Datum::NULL,
    }
}

/// Makes a verdict `unknown` if it depends on the meaning of an error.
pub(super) fn errors(
    outcome: &mut Outcome,
    history: &History,
    (model, nothing): (ModelKind, Datum),
    recheck: Recheck<'_>,
) {
    let described = |other: &OtherReading| {
        let (f, line) = (history.f(&other.first), other.first.line().unwrap_or(1));
        let more = if other.count > 1 { format!(" (and {} more)", other.count - 1) } else { String::new() };
        format!("the error `{:.80}` of the `{f}` in line {line}{more}", plain(&other.error))
    };
    if outcome.verdict == Verdict::Valid
        && let Some(other) = history.with_errors_as_answers(nothing)
        && let Some(Verdict::Invalid | Verdict::Unknown) = recheck(&other.history, model)
    {
        outcome.verdict = Verdict::Unknown;
        outcome.reason = Some(format!(
            "{} may be the answer that nothing is there, and then the history is not valid (hint: record such an answer as a success \
             with an empty value, and no answer with the error `timeout`)",
            described(&other)
        ));
    } else if outcome.verdict == Verdict::Invalid
        && let Some(other) = history.with_errors_as_unknown()
        && recheck(&other.history, model) != Some(Verdict::Invalid)
    {
        let hint =
            "record `fail` or `info` after an error; `--map ignore=error` if these operations took effect";
        excuse(outcome, &format!("{}, whose type is `ok`,", described(&other)), hint);
    }
}

/// Makes a verdict `unknown` if it depends on whether the clock of the recorder was set back.
pub(super) fn clock(outcome: &mut Outcome, history: &History, model: ModelKind, recheck: Recheck<'_>) {
    /// Times that go back more often come from buffered clients. By its lines, such a file is seldom valid.
    const STEPS_MAX: usize = 2;
    let Some(ClockSteps { history, line, count }) = history.with_clock_steps() else { return };
    let hint = "`--map ignore=time` if the lines are in the true order; if the times are right, sort the lines by them";
    let why = format!("a clock that was set back before line {line}");
    let by_lines = |verdict| recheck(&history, model) == Some(verdict);
    match outcome.verdict {
        Verdict::Invalid if by_lines(Verdict::Valid) => excuse(outcome, &why, hint),
        Verdict::Valid if (1..=STEPS_MAX).contains(&count) && by_lines(Verdict::Invalid) => {
            outcome.verdict = Verdict::Unknown;
            outcome.reason = Some(format!(
                "{why} may hide a violation: in the order of its lines, the history is not valid (hint: {hint})"
            ));
        }
        _ => {}
    }
}

/// Makes a `valid` vacuous if the file has writes, and no value at all.
pub(super) fn values(outcome: &mut Outcome, history: &History) {
    let needs_value = |(_, f)| f != "delete" && BLIND.contains(&f);
    let is_empty = |value: Datum| value.is_null() || history.values.as_text(value) == Some("");
    if outcome.verdict == Verdict::Valid
        && history.names().any(needs_value)
        && history.operations.iter().all(|one| is_empty(one.argument) && is_empty(one.result))
    {
        outcome.verdict = Verdict::Vacuous;
        outcome.reason = Some("no event has a value, so nothing was checked (hint: record `value`, or name it with `--map value=FIELD`)".into());
    }
}

/// Makes a verdict `unknown` if it depends on which operations are final, and the format cannot say that. `is_guessed`: nobody named
/// the model.
pub(super) fn final_marks(
    outcome: &mut Outcome,
    history: &History,
    model: ModelKind,
    is_guessed: bool,
    recheck: Recheck<'_>,
) {
    if history.can_mark_final() {
        return;
    }
    let weaker = match (outcome.verdict, model) {
        (Verdict::Valid, ModelKind::Log) if never_read(outcome) > 0 => {
            outcome.verdict = Verdict::Unknown;
            outcome.reason = Some(format!(
                "nobody read {} of the messages, and this format cannot say whether the last polls were final (hint: check `history.edn`)",
                never_read(outcome)
            ));
            return;
        }
        (Verdict::Invalid, ModelKind::Set) if is_guessed => ModelKind::SetFull,
        (Verdict::Invalid, ModelKind::Counter) if is_guessed => ModelKind::EventualCounter,
        _ => return,
    };
    if with_final_reads(history).and_then(|marked| recheck(&marked, weaker)) == Some(Verdict::Valid) {
        let hint = format!(
            "this format cannot mark final reads; `--model {model}` if each read must be current, else check `history.edn`"
        );
        excuse(outcome, "replicas that agree only in the end", &hint);
    }
}

/// The history in which the last read of each client is final, if it began after all changes. `None` if there is no such read.
fn with_final_reads(history: &History) -> Option<History> {
    let mut marked = history.clone();
    let mut clients = BTreeSet::new();
    let is_read = |operation: &&mut Operation| !Effect::named(history.f(operation)).writes();
    for read in marked.operations.iter_mut().rev().take_while(is_read) {
        read.is_final = read.outcome == history::Outcome::Ok && clients.insert(read.process);
    }
    (!clients.is_empty()).then_some(marked)
}

fn never_read(outcome: &Outcome) -> u64 {
    outcome.figures.get("never read").copied().unwrap_or(0)
}

/// Makes a verdict vacuous if no answer in the history could have shown a violation. The `model` is `None` if the user's checker judges.
pub(super) fn vacuity(
    outcome: &mut Outcome,
    history: &History,
    model: Option<ModelKind>,
    consistency: Consistency,
) {
    let has_success = history.operations.iter().any(|operation| operation.outcome == history::Outcome::Ok);
    let missing = match outcome.verdict {
        Verdict::Invalid => None,
        _ if !has_success => Some("no operation succeeded"),
        Verdict::Valid => missing_answer(history, model, consistency),
        _ => None,
    };
    if let Some(missing) = missing {
        (outcome.verdict, outcome.holds) = (Verdict::Vacuous, None);
        outcome.reason = Some(format!("{missing}, so the history proves nothing"));
    }
}

/// Adds to a violation that it rests on a last line without a line end.
pub(super) fn last_line(outcome: &mut Outcome, recorded: &ParsedHistory) {
    let Some(failure) = &outcome.failure else { return };
    // In these formats, a transaction has the number of its first line.
    let has_long_operations = matches!(recorded.format, Format::Awdit | Format::Plume);
    let last_operation = recorded.history.operations.iter().filter_map(Operation::line).max();
    let is_shown = |&&line: &&usize| {
        let line = if has_long_operations { last_operation } else { Some(line) };
        failure.operations.iter().any(|operation| operation.line == line)
    };
    if let Some(line) = recorded.unended_lines.iter().find(is_shown) {
        let doubt = format!(
            "the violation rests on the last line, which has no line end and may be cut off (hint: if line {line} is not complete, remove it)"
        );
        outcome.reason =
            Some(outcome.reason.iter().fold(doubt, |doubt, reason| format!("{reason}; {doubt}")));
    }
}

/// Adds to a `valid` what the history was not able to show.
pub(super) fn gaps(outcome: &mut Outcome, history: &History) {
    if outcome.verdict != Verdict::Valid {
        return;
    }
    let counts = statistics::counts(history);
    // A `crash` tells a client to end, so it never succeeds.
    let kinds: Vec<&str> = counts.keys().map(String::as_str).filter(|&f| f != "crash").collect();
    let sentence = |(f, Counts { ok, invoked, .. }): (&str, Counts)| match ok {
        0 => format!("no `{f}` succeeded ({invoked} tried)"),
        _ => format!("only {ok} of {invoked} `{f}` succeeded"),
    };
    let mut gaps: Vec<String> = statistics::untested(&counts, &kinds).into_iter().map(sentence).collect();
    if never_read(outcome) > 0 {
        gaps.push(format!("nobody read {} of the elements", never_read(outcome)));
    }
    if !gaps.is_empty() {
        outcome.reason.get_or_insert(format!("partly vacuous: {}", gaps.join(", and ")));
    }
}
