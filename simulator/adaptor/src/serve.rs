//! Makes a program of an adaptor. Messages and writes stay in this process, so they need no serialization: only their numbers travel.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};
use std::process::ExitCode;

use serde::Deserialize;

use crate::host::{Host, Moment, Nodes, Opaque, Output, Report, Stop};
use crate::protocol::{Control, Item, Reply, What};
use crate::{Adaptor, Answer, Input, Micros, NodeId, Status};

/// Answers the requests of `rafture sim --adaptor` on standard input until it ends. Return the result from `main`.
pub fn serve(adaptor: impl Adaptor) -> ExitCode {
    let mut server = Server { nodes: &mut Host::new(adaptor), kept: Vec::new(), reports: BTreeMap::new() };
    match server.serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error} (hint: start this program with `rafture sim --adaptor`)");
            ExitCode::FAILURE
        }
    }
}

struct Server<'a> {
    nodes: &'a mut dyn Nodes,
    /// The messages and writes of this run, by their numbers.
    kept: Vec<Opaque>,
    /// The report of each node, and the status that the simulator knows.
    reports: BTreeMap<NodeId, (Report, Status)>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Head<'a> {
    r#type: &'a str,
    node: NodeId,
    now: Micros,
    random: u32,
}

impl Server<'_> {
    fn serve(&mut self) -> io::Result<()> {
        let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
        let (mut line, mut reply) = (String::new(), Vec::new());
        while input.read_line(&mut line)? > 0 {
            self.answer(&line, &mut reply)?;
            reply.push(b'\n');
            output.write_all(&reply)?;
            output.flush()?;
            line.clear();
            reply.clear();
        }
        Ok(())
    }

    fn answer(&mut self, line: &str, reply: &mut Vec<u8>) -> io::Result<()> {
        let Head { r#type, node, now, random } = serde_json::from_str(line)?;
        let at = Moment { node, now, random };
        let (report, known) = self.reports.entry(node).or_default();
        let kept = &mut self.kept;
        let result = match r#type {
            "describe" | "reset" | "start" | "crash" => match serde_json::from_str::<Control<usize>>(line)? {
                Control::Describe { .. } => match self.nodes.describe() {
                    Ok(description) => return Ok(serde_json::to_writer(reply, &description)?),
                    Err(Stop::Failed(error) | Stop::Broken(error)) => return Err(io::Error::other(error)),
                },
                Control::Reset => {
                    kept.clear();
                    self.nodes.reset()
                }
                Control::Start { start, saved } => {
                    (*report, *known) = Default::default();
                    report.is_verbose = start.verbose;
                    let saved: Vec<Opaque> = saved.into_iter().map(|number| kept[number].clone()).collect();
                    self.nodes.start(at, &start, &saved, report)
                }
                Control::Crash { power_loss } => self.nodes.crash(at, power_loss),
            },
            _ => {
                let input: Input<usize> = serde_json::from_str(line)?;
                self.nodes.step(at, input.map(|number| kept[number].clone()), report)
            }
        };
        let error = match result {
            Ok(()) => None,
            Err(Stop::Failed(error)) => Some(error),
            Err(Stop::Broken(error)) => return Err(io::Error::other(error)),
        };
        let outputs = report.outputs.drain(..).map(|output| item(output, kept)).collect();
        let status = (report.status != *known).then(|| {
            known.clone_from(&report.status);
            Cow::Borrowed(&*known)
        });
        Ok(serde_json::to_writer(
            reply,
            &Reply { outputs, status, deadline: report.deadline.take(), error, notes: Vec::new() },
        )?)
    }
}

fn item(output: Output, kept: &mut Vec<Opaque>) -> Item<'static, usize> {
    let mut keep = |value: Opaque| {
        kept.push(value);
        Some(kept.len() - 1)
    };
    match output {
        Output::Send(sent) => Item {
            to: Some(sent.to),
            message: keep(sent.message),
            kind: Some(sent.kind),
            term: sent.term,
            text: sent.text.map(|text| text.to_string().into()),
            receipt: sent.wants_receipt,
            ..Item::of(What::Send)
        },
        Output::Write { data, is_sync, replaces } => {
            Item { data: keep(data), sync: is_sync, replace: replaces, ..Item::of(What::Write) }
        }
        Output::Apply(command) => Item { command: Some(command), ..Item::of(What::Apply) },
        Output::Restore(commands) => Item { commands: Some(commands), ..Item::of(What::Restore) },
        Output::Answer(request, answer) => {
            let (what, length) = match answer {
                Answer::Ok(length) => (What::Ok, Some(length)),
                Answer::Fail => (What::Fail, None),
                Answer::Unknown => (What::Unknown, None),
            };
            Item { request: Some(request), length, ..Item::of(what) }
        }
    }
}
