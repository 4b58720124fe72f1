//! An adaptor that is another program: the simulator's side of the protocol. The caller carries the lines.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::rc::Rc;

use rafture_adaptor::host::{Moment, Nodes, Opaque, Output, Program, Report, Sent, Stop};
use rafture_adaptor::protocol::{AtNode, Control, Item, Reply, VERSION, What};
use rafture_adaptor::{Answer, Description, Input, Start};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The most kinds of messages, and the longest name of one.
const KINDS_MAX: usize = 256;
const KIND_BYTES_MAX: usize = 64;
/// The most outputs of one step.
const OUTPUTS_MAX: usize = 100_000;
/// So many characters of a wrong line are quoted.
const QUOTED: usize = 120;

/// Sends one line with its line break, and returns the reply without it. An error says what the program did instead, such as `ended`.
pub type Exchange = Box<dyn FnMut(&[u8]) -> Result<String, String>>;

/// The nodes of a program.
pub struct Remote {
    exchange: Exchange,
    request: Vec<u8>,
    kinds: BTreeSet<String>,
    notes: Vec<String>,
    is_healed: bool,
    has_died: bool,
}

type Json = Box<RawValue>;

fn json(value: &Opaque) -> &RawValue {
    value.downcast_ref::<Json>().expect("the simulator returns what the adaptor gave it")
}

impl Remote {
    /// The nodes of the program at the other end of `exchange`.
    pub fn new(exchange: Exchange) -> Remote {
        let (request, kinds, notes) = Default::default();
        Remote { exchange, request, kinds, notes, is_healed: false, has_died: false }
    }

    fn ask(&mut self, name: &str, request: &impl Serialize) -> Result<String, Stop> {
        self.request.clear();
        serde_json::to_writer(&mut self.request, request).expect("a request is JSON");
        if self.is_healed {
            self.request.pop();
            self.request.extend(br#","healed":true}"#);
        }
        self.request.push(b'\n');
        let reply = (self.exchange)(&self.request);
        self.has_died = reply.as_ref().is_err_and(|what| Remote::is_death(what));
        reply.map_err(|what| Stop::Broken(format!("at a request `{name}`, the adaptor {what}")))
    }

    /// Whether an error of an [`Exchange`] says that the process has ended.
    pub fn is_death(what: &str) -> bool {
        what.starts_with("ended") || what.starts_with("was killed")
    }

    fn call(
        &mut self,
        name: &str,
        at: Moment,
        body: impl Serialize,
        report: &mut Report,
    ) -> Result<(), Stop> {
        let line = self.ask(name, &AtNode { body, node: at.node, now: at.now, random: at.random })?;
        let Reply { outputs, status, deadline, error, notes } = parse(name, &line)?;
        self.notes = notes;
        if let Some(error) = error {
            return Err(Stop::Failed(error));
        }
        if outputs.len() > OUTPUTS_MAX {
            return Err(wrong(name, &format!("it has more than {OUTPUTS_MAX} outputs"), &line));
        }
        for item in outputs {
            report
                .outputs
                .push(self.output(item, report.is_verbose).map_err(|problem| wrong(name, &problem, &line))?);
        }
        status.into_iter().for_each(|status| report.status = status.into_owned());
        report.deadline = deadline.or(report.deadline);
        Ok(())
    }

    fn output(&mut self, item: Item<'_, &RawValue>, is_verbose: bool) -> Result<Output, String> {
        let needs = |field: &str| {
            format!("an output of the type `{}` needs `{field}`", format!("{:?}", item.what).to_lowercase())
        };
        let request = || item.request.ok_or_else(|| needs("request"));
        Ok(match item.what {
            What::Send => {
                let message = item.message.ok_or_else(|| needs("message"))?;
                Output::Send(Sent {
                    to: item.to.ok_or_else(|| needs("to"))?,
                    kind: self.kind(item.kind.as_deref().unwrap_or("message"))?,
                    term: item.term,
                    text: is_verbose.then(|| item.text.as_deref().unwrap_or(message.get()).into()),
                    message: Rc::<Json>::new(message.to_owned()),
                    wants_receipt: item.receipt,
                })
            }
            What::Write => {
                let data = Rc::<Json>::new(item.data.ok_or_else(|| needs("data"))?.to_owned());
                Output::Write { data, is_sync: item.sync, replaces: item.replace }
            }
            What::Apply => Output::Apply(item.command.ok_or_else(|| needs("command"))?),
            What::Restore => Output::Restore(item.commands.clone().ok_or_else(|| needs("commands"))?),
            What::Ok => Output::Answer(request()?, Answer::Ok(item.length.ok_or_else(|| needs("length"))?)),
            What::Fail => Output::Answer(request()?, Answer::Fail),
            What::Unknown => Output::Answer(request()?, Answer::Unknown),
        })
    }

    fn kind(&mut self, name: &str) -> Result<Cow<'static, str>, String> {
        if !self.kinds.contains(name) {
            if name.len() > KIND_BYTES_MAX || self.kinds.len() >= KINDS_MAX || name.contains(char::is_control)
            {
                return Err(format!(
                    "there may be {KINDS_MAX} kinds of messages, each a plain name of up to {KIND_BYTES_MAX} bytes"
                ));
            }
            self.kinds.insert(name.to_owned());
        }
        Ok(name.to_owned().into())
    }
}

fn parse<'a, T: Deserialize<'a>>(name: &str, line: &'a str) -> Result<T, Stop> {
    if line.contains('\n') || !line.trim_start().starts_with('{') {
        let problem = "expected one line with one JSON object; print all else to standard error";
        return Err(wrong(name, problem, line));
    }
    serde_json::from_str(line)
        .map_err(|error| wrong(name, &error.to_string().replace(" at line 1 ", " at "), line))
}

fn wrong(name: &str, problem: &str, line: &str) -> Stop {
    let quoted: String = line.chars().take(QUOTED).collect();
    let rest = if quoted.len() < line.len() { " …" } else { "" };
    Stop::Broken(format!("the adaptor's reply to `{name}` is wrong: {problem}; it wrote: {quoted}{rest}"))
}

impl Nodes for Remote {
    fn describe(&mut self) -> Result<Description, Stop> {
        parse("describe", &self.ask("describe", &Control::<()>::Describe { protocol: VERSION })?)
    }

    fn reset(&mut self) -> Result<(), Stop> {
        (self.is_healed, self.notes) = (false, Vec::new());
        let line = self.ask("reset", &Control::<()>::Reset)?;
        parse::<Reply<'_, &RawValue>>("reset", &line)?.error.map_or(Ok(()), |error| Err(Stop::Failed(error)))
    }

    fn start(
        &mut self,
        at: Moment,
        start: &Start,
        saved: &[Opaque],
        report: &mut Report,
    ) -> Result<(), Stop> {
        self.call(
            "start",
            at,
            Control::Start { start: start.clone(), saved: saved.iter().map(json).collect() },
            report,
        )
    }

    fn step(&mut self, at: Moment, input: Input<Opaque>, report: &mut Report) -> Result<(), Stop> {
        let name = input.name();
        self.call(name, at, input.map(|message| json(&message).to_owned()), report)
    }

    fn crash(&mut self, at: Moment, power_loss: bool) -> Result<(), Stop> {
        self.call("crash", at, Control::<()>::Crash { power_loss }, &mut Report::default())
    }

    fn program(&mut self) -> Option<&mut dyn Program> {
        Some(self)
    }
}

impl Program for Remote {
    fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    fn set_healed(&mut self, is_healed: bool) {
        self.is_healed = is_healed;
    }

    fn stacks(&mut self, at: Moment) -> Result<(), Stop> {
        self.call("stacks", at, serde_json::json!({ "type": "stacks" }), &mut Report::default())
    }

    fn has_died(&self) -> bool {
        self.has_died
    }
}
