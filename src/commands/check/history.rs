//! One history from its file to its answer: reads it, chooses what to check, checks it, and asks whether the file leaves doubts.

use std::path::Path;

use rafture_checker::check::{self, Limits, Outcome, ShapeError};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Datum, History, ParsedHistory, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;

use super::budget::Budget;
use super::own_workload::OwnWorkloads;
use super::promise::Promise;
use super::{Answer, CheckArguments, Question, doubts, initial_value, memory_bytes, own_model};
use crate::error::{Error, require, shown};
use crate::history_reader::{self, ReadingLimits, Stopped};
use crate::run::{self, flags};

/// What one history is checked for.
struct Check<'a> {
    file: &'a Path,
    question: &'a Question,
    arguments: &'a CheckArguments,
    /// `None` if it is a program.
    model: Option<ModelKind>,
    consistency: Consistency,
    /// What the run of the history has promised, unless a flag names the consistency model.
    promise: Option<Promise>,
    /// Whether `read-committed` means what Elle forbids.
    is_elle: bool,
    /// The first values of the registers to try. `None`: each key may have held something else.
    initials: Vec<Option<Datum>>,
}

pub(super) fn read_and_check(
    file: &Path,
    question: &Question,
    arguments: &CheckArguments,
    budget: &Budget,
) -> Result<Result<Answer, Stopped>, Error> {
    if let Some(own) = OwnWorkloads::of(file, arguments)? {
        return own.check(file, question, arguments, budget);
    }
    let mut recorded = match read(file, question, arguments, budget)? {
        Ok(recorded) => recorded,
        Err(stopped) => return Ok(Err(stopped)),
    };
    let check = Check::choose(file, question, arguments, &mut recorded)?;
    let limits = Limits {
        out_of_time: &|| budget.is_spent(),
        memory_bytes: Some(memory_bytes(arguments).saturating_sub(recorded.history.memory_bytes())),
        threads: arguments.threads,
        witness: arguments.witness.is_some(),
    };
    let (mut outcome, initial) = check.best_outcome(&recorded.history, &limits)?;
    check.doubt(&mut outcome, &mut recorded, initial, &limits);
    if let Some((_, name)) = &arguments.consistency {
        outcome.consistency.clone_from(name);
    }
    let answer = Answer {
        recorded,
        model: check.model,
        consistency: check.consistency,
        initial,
        outcome,
        flags: None,
    };
    if question.initial.is_none()
        && answer.outcome.verdict == Verdict::Valid
        && let Some(value) = initial_value(&answer)
        && value.is_number()
    {
        let hint = "`--initial null` if they were empty";
        warn(
            file,
            &format!(
                "registers are taken to hold {value} at first, because it was read before any write (hint: {hint})"
            ),
        );
    }
    Ok(Ok(answer))
}

fn read(
    file: &Path,
    question: &Question,
    arguments: &CheckArguments,
    budget: &Budget,
) -> Result<Result<ParsedHistory, Stopped>, Error> {
    let may_continue = |operations| {
        budget.note_reading(operations);
        !budget.is_spent()
    };
    let limits = ReadingLimits { memory_bytes: memory_bytes(arguments), may_continue: &may_continue };
    let reader = if question.program.is_some() { Reader::verbatim } else { Reader::new };
    let reader = |format| reader(format).with_fields(arguments.map.clone().unwrap_or_default());
    Ok(history_reader::read_within(file, question.format, &limits, reader)?.inspect(|recorded| {
        budget.note_read(recorded.history.operations.len());
        recorded.notices.iter().for_each(|notice| warn(file, notice));
    }))
}

fn warn(file: &Path, notice: &str) {
    tracing::warn!("{}: {}", shown(file), plain(notice));
}

impl<'a> Check<'a> {
    /// The flags decide, then the promise of the run, and then the history itself.
    fn choose(
        file: &'a Path,
        question: &'a Question,
        arguments: &'a CheckArguments,
        recorded: &mut ParsedHistory,
    ) -> Result<Check<'a>, Error> {
        let promise = Promise::beside(file).filter(|_| question.program.is_none());
        let initials = question.initials(recorded, promise.as_ref());
        let history = &recorded.history;
        let mut model = question.program.is_none().then(|| question.model(file, history)).transpose()?;
        if let (Some(promise), None) = (&promise, question.model) {
            model = model.map(|guessed| promise.model(guessed));
        }
        if let Some(model) = model.filter(|&model| question.initial.is_some() && !has_initial_value(model)) {
            run::warn([flags::no_effect("initial", &format!("with the model `{model}`"))]);
        }
        let promise = promise.filter(|_| arguments.consistency.is_none());
        // These flags ask for `linearizable`.
        let may_use_promise = history.is_timed() && arguments.witness.is_none() && !question.has_leftovers;
        let promised = promise.as_ref().zip(model).and_then(|(promise, model)| promise.consistency(model));
        let promised = promised.filter(|_| may_use_promise);
        let asked = arguments.consistency.as_ref().map(|(asked, _)| *asked);
        let consistency = asked.or(promised).unwrap_or_else(|| strongest(model, history));
        let notice = promise.as_ref().and_then(|promise| promise.notice(consistency));
        recorded.notices.extend(notice.inspect(|notice| warn(file, notice)));
        require(
            arguments.witness.is_none() || consistency == Consistency::Linearizable,
            &format!(
                "a witness cannot show that a history is {consistency} (hint: --consistency linearizable)"
            ),
        )?;
        require(
            !question.has_leftovers
                || (consistency == Consistency::Linearizable && arguments.witness.is_none()),
            "`--initial unknown` needs `--consistency linearizable`, and leaves no witness (hint: --initial VALUE)",
        )?;
        let is_elle = promised.is_some() && promise.as_ref().is_some_and(|promise| promise.is_elle);
        let initials = match model {
            _ if question.has_leftovers => vec![None],
            None => vec![Some(Datum::NULL)],
            Some(_) => initials.into_iter().map(Some).collect(),
        };
        let mut check = Check { file, question, arguments, model, consistency, promise, is_elle, initials };
        // Nobody knows what the keys held before an excerpt.
        if history.is_excerpt && check.allows_leftovers() && arguments.initial.is_none() {
            check.initials.push(None);
        }
        Ok(check)
    }

    fn allows_leftovers(&self) -> bool {
        matches!(self.model, Some(ModelKind::Register | ModelKind::CasRegister | ModelKind::Kv))
            && self.consistency == Consistency::Linearizable
            && self.arguments.witness.is_none()
    }

    /// The outcome with the first value that fits the history best, and that value.
    fn best_outcome(
        &self,
        history: &History,
        limits: &Limits<'_>,
    ) -> Result<(Outcome, Option<Datum>), Error> {
        let check = |initial: Option<Datum>| {
            if let Some(program) = &self.question.program {
                return own_model::check(self.file, history, program, limits);
            }
            let model = self.model.expect("without a program, the model is built in");
            self.built_in(history, (model, self.consistency), initial, limits).map_err(|error| {
                let source = format!("{}:1: {error}", error.line.unwrap_or(1)).into();
                Error::InvalidFile(self.file.to_owned(), source)
            })
        };
        let (mut outcome, mut initial) = (check(self.initials[0])?, self.initials[0]);
        for &other in &self.initials[1..] {
            if outcome.verdict == Verdict::Invalid {
                let second = check(other)?;
                // If both fail, the first value that explains more of the history is the likelier one.
                let explains_more = second.verdict == Verdict::Invalid
                    && other.is_some()
                    && accused(&outcome).is_some_and(|first| accused(&second) > Some(first));
                if second.verdict == Verdict::Valid || explains_more {
                    (outcome, initial) = (second, other);
                }
            }
        }
        Ok((outcome, initial))
    }

    fn built_in(
        &self,
        history: &History,
        (model, consistency): (ModelKind, Consistency),
        initial: Option<Datum>,
        limits: &Limits<'_>,
    ) -> Result<Outcome, ShapeError> {
        let check = if self.is_elle { check::check_as_elle } else { check::check };
        match initial {
            Some(initial) => check(history, &check::Question { model, consistency, initial }, limits),
            None => check::check_leftovers(history, model, limits),
        }
    }

    /// Changes an outcome that the file does not support; see [`doubts`].
    fn doubt(
        &self,
        outcome: &mut Outcome,
        recorded: &mut ParsedHistory,
        initial: Option<Datum>,
        limits: &Limits<'_>,
    ) {
        if recorded.history.begins_with_completions()
            && !self.allows_leftovers()
            && !self.model.is_some_and(ModelKind::is_transactional)
        {
            // Only registers and transactions can be checked without their first state.
            doubts::excuse(outcome, "operations before this excerpt", "check the whole history");
        }
        if let Some(model) = self.model {
            let recheck = |history: &History, other: ModelKind| {
                let consistency =
                    if other == model { self.consistency } else { Consistency::strongest(other) };
                self.built_in(history, (other, consistency), initial, limits)
                    .ok()
                    .map(|outcome| outcome.verdict)
            };
            let nothing = doubts::nothing(&mut recorded.history, model, initial.unwrap_or(Datum::NULL));
            doubts::errors(outcome, &recorded.history, (model, nothing), &recheck);
            doubts::clock(outcome, &recorded.history, model, &recheck);
            doubts::values(outcome, &recorded.history);
            let is_guessed = self.question.model.is_none() && self.arguments.consistency.is_none();
            doubts::final_marks(outcome, &recorded.history, model, is_guessed, &recheck);
            if let Some(unknown) = self.promise.as_ref().and_then(Promise::unknown_name) {
                let why = format!("the test was for `{}`, which cannot be checked, and that", plain(unknown));
                doubts::excuse(outcome, &why, "`--consistency` names what to check");
            }
        }
        doubts::vacuity(outcome, &recorded.history, self.model, self.consistency);
        doubts::gaps(outcome, &recorded.history);
        doubts::last_line(outcome, recorded);
    }
}

/// The strongest consistency model that can be checked for this history.
fn strongest(model: Option<ModelKind>, history: &History) -> Consistency {
    match model {
        None => Consistency::Linearizable,
        Some(model) if history.is_timed() => Consistency::strongest(model),
        // Lists show enough to decide the strongest consistency model without real time.
        Some(ModelKind::Append) => Consistency::StrongSessionSerializable,
        Some(_) => Consistency::Causal,
    }
}

/// When the operation ended that no order explains.
fn accused(outcome: &Outcome) -> Option<u64> {
    outcome.failure.as_ref()?.operations.iter().find(|one| one.culprit)?.completed_ns
}

/// The other models always begin empty, or at 0.
fn has_initial_value(model: ModelKind) -> bool {
    use ModelKind::{CasRegister, MultiRegister, Number, Register};
    matches!(model, Register | CasRegister | MultiRegister | Number) || model.is_transactional()
}
