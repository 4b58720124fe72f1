//! Describes operations in words: which client did what, and when.

use crate::counterexample::{label, shortened};
use crate::history::{Datum, History, Operation, Outcome};
use crate::models::{MicroOperation, REGISTERS, steps_of};

/// What to do if a failed operation took effect. Clients often record a timeout as a failure.
pub(crate) const RECORD_INFO: &str =
    "(hint: if it is not certain that an operation had no effect, record it as `info`)";

/// Describes the operations of a history.
pub(crate) struct Describer<'h> {
    history: &'h History,
    /// The decimal places of times in seconds. They are chosen so that the times of the described operations differ.
    digits: usize,
}

impl<'h> Describer<'h> {
    /// `operations` decide the decimal places of times.
    pub(crate) fn of<'o>(
        history: &'h History,
        operations: impl Iterator<Item = &'o Operation> + Clone,
    ) -> Describer<'h> {
        let invoked = operations.clone().map(|operation| operation.invoked_ns);
        let first = invoked.clone().min().unwrap_or(0);
        let last = operations.filter_map(Operation::completed_ns).chain(invoked).max();
        let digits = match last.unwrap_or(0).saturating_sub(first) {
            span if span < 10_000 => 9,
            span if span < 1_000_000 => 6,
            _ => 3,
        };
        Describer { history, digits }
    }

    /// `client 3 read x = 4 at 1.204 s`. The time is that of the completion.
    pub(crate) fn operation(&self, operation: &Operation) -> String {
        format!("{} {}{}", self.client(operation), self.action(operation), self.when(operation))
    }

    /// `client 3`.
    pub(crate) fn client(&self, operation: &Operation) -> String {
        self.history.process_name(operation).client()
    }

    /// ` at 1.204 s`, or ` in line 7` if the file has no times.
    pub(crate) fn when(&self, operation: &Operation) -> String {
        match operation.outcome {
            Outcome::Ok | Outcome::Fail => format!(" {}", self.moment(operation)),
            Outcome::Info => format!(" ({}, unknown outcome)", self.moment(operation)),
        }
    }

    /// `at 1.204 s`, `invoked at 1.204 s` or `in line 7`.
    pub(crate) fn moment(&self, operation: &Operation) -> String {
        let completed = operation.completed_ns().filter(|_| operation.outcome != Outcome::Info);
        match (self.history.has_times(), operation.line(), completed) {
            (true, _, Some(time)) => format!("at {}", self.time(time)),
            (true, _, None) => format!("invoked at {}", self.time(operation.invoked_ns)),
            (false, Some(line), _) => format!("in line {line}"),
            (false, None, _) => format!("invoked as event {}", operation.invoked_at + 1),
        }
    }

    /// `the operation that wrote it had failed with the error `timeout`: client 3 at 1.204 s`, with advice. `did` is `wrote it`.
    pub(crate) fn aborted(&self, writer: &Operation, did: &str) -> String {
        let (error, client, moment) = (self.error(writer), self.client(writer), self.moment(writer));
        format!("the operation that {did} had failed{error}: {client} {moment} {RECORD_INFO}")
    }

    /// ` with the error `timeout``, to follow `failed`; empty if the file does not say why.
    pub(crate) fn error(&self, operation: &Operation) -> String {
        let error = self.history.error(operation).map(|error| shortened(error.to_owned()));
        error.map(|error| format!(" with the error `{error}`")).unwrap_or_default()
    }

    /// ` at 1.203 s`, to follow `was invoked`; empty if the file has no times.
    pub(crate) fn invocation(&self, operation: &Operation) -> String {
        match self.history.has_times() {
            true => format!(" at {}", self.time(operation.invoked_ns)),
            false => String::new(),
        }
    }

    /// `read x = 4`.
    pub(crate) fn action(&self, operation: &Operation) -> String {
        let history = self.history;
        let object = self.object(operation);
        let (argument, result) = (self.value(operation.argument), self.value(operation.result));
        let of_key = |value: String| match self.name(operation.key) {
            Some(name) => format!("{name} = {value}"),
            None => value,
        };
        match (history.f(operation), history.values.as_list(operation.argument)) {
            ("read" | "get", _) if operation.outcome == Outcome::Ok => format!("read {}", of_key(result)),
            ("write" | "put", _) => format!("wrote {}", of_key(argument)),
            ("cas", Some(&[old, _])) if history.is_mismatch(operation) => {
                format!("was refused a compare-and-set because {object} was not {}", self.value(old))
            }
            ("cas", Some(&[old, new])) => {
                format!("changed {object} from {} to {}", self.value(old), self.value(new))
            }
            (f @ ("dequeue" | "pop"), _) if operation.outcome != Outcome::Ok => {
                format!("invoked {f} on {object}")
            }
            ("dequeue" | "pop", _) if operation.result.is_null() => format!("found {object} empty"),
            ("dequeue", _) => format!("dequeued {result}"),
            ("pop", _) => format!("popped {result}"),
            ("drain", _) => format!("drained {result}"),
            ("generate", _) => format!("generated {result}"),
            ("enqueue", _) => format!("enqueued {argument}"),
            ("push", _) => format!("pushed {argument}"),
            ("append", _) => format!("appended {argument}"),
            ("add", _) => format!("added {argument}"),
            ("incr", _) if operation.outcome == Outcome::Ok => format!("incremented {object} to {result}"),
            ("incr", _) => format!("incremented {object}"),
            ("remove", _) => format!("removed {argument}"),
            ("delete", _) if operation.argument.is_null() => format!("deleted {object}"),
            ("delete", _) => format!("deleted {argument} from {object}"),
            ("txn", _) => self.transaction(operation),
            ("acquire", _) if operation.result.is_null() || operation.result == operation.argument => {
                format!("acquired {object}")
            }
            ("acquire", _) => format!("acquired {object} with {result}"),
            ("keep-alive", _) => format!("kept {object} alive"),
            ("release", _) => format!("released {object}"),
            _ => format!("invoked `{}` on {object}", label(history, operation)),
        }
    }

    /// `read x = 4, wrote y = 2`. Reads with an unknown result are left out.
    fn transaction(&self, operation: &Operation) -> String {
        let history = self.history;
        let steps = steps_of(history, operation).unwrap_or_default();
        let steps = steps.iter().filter_map(|&step| MicroOperation::of(history, step, REGISTERS).ok());
        let is_known = |step: &MicroOperation| !step.is_read || operation.outcome == Outcome::Ok;
        let steps = steps.filter(is_known).map(|step| {
            let verb = if step.is_read { "read" } else { "wrote" };
            format!("{verb} {}", self.assignment((step.key, step.value)))
        });
        shortened(steps.collect::<Vec<_>>().join(", "))
    }

    /// `x = 4`.
    pub(crate) fn assignment(&self, (register, value): (Datum, Datum)) -> String {
        let name = self.name(register).unwrap_or_else(|| self.value(register));
        format!("{name} = {}", self.value(value))
    }

    /// `client 3 read x = 4 at 1.204 s`, even if the operation read more than that.
    pub(crate) fn read(&self, operation: &Operation, read: (Datum, Datum)) -> String {
        format!("{} read {}{}", self.client(operation), self.assignment(read), self.when(operation))
    }

    pub(crate) fn name(&self, key: Datum) -> Option<String> {
        let text = self.history.values.as_text(key).map(str::to_owned);
        text.or_else(|| (!key.is_null()).then(|| self.value(key)))
    }

    /// The name of the key, or a noun for the object that this operation is about.
    pub(crate) fn object(&self, operation: &Operation) -> String {
        let noun = || match self.history.f(operation) {
            "enqueue" | "dequeue" | "drain" => "the queue",
            "push" | "pop" => "the stack",
            "acquire" | "release" => "the lock",
            "keep-alive" => "the lease",
            "add" | "remove" | "delete" => "the object",
            "append" => "the list",
            "txn" => "the registers",
            "range" | "transaction" | "grant-lease" | "revoke-lease" | "watch" | "compact" | "defragment" => {
                "etcd"
            }
            _ => "the value",
        };
        self.name(operation.key).unwrap_or_else(|| noun().to_owned())
    }

    pub(crate) fn value(&self, value: Datum) -> String {
        shortened(self.history.values.to_json(value).to_string())
    }

    pub(crate) fn time(&self, time_ns: u64) -> String {
        let (seconds, rest) = (time_ns / 1_000_000_000, time_ns % 1_000_000_000);
        let digits = self.digits;
        format!("{seconds}.{:0digits$} s", rest / 10u64.pow(9 - digits as u32))
    }
}
