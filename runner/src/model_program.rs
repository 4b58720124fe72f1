//! Starts a model that is a program of the user, and carries lines to it and back. The checker knows what the lines mean.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rafture_checker::models::{ModelKind, ProgramModel};
use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::described::own::Program;

use crate::error::Error;
use crate::line_program::{Pipes, Process};

/// A program may take half the time limit of the check for an answer, but within these bounds. So one that hangs is an error, and not a
/// check that took too long.
const ANSWER_MIN: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The first answer may take this many times longer: the program must start, and may compile itself.
const START_FACTOR: u32 = 3;

/// Whether the value of `--model` is a program. The name of a built-in model never is.
pub fn is_program(model: &str) -> bool {
    model.parse::<ModelKind>().is_err() && (model.contains(['/', '.']) || Path::new(model).is_file())
}

/// A model that runs until this is dropped, or until the thread that started it ends.
pub struct RunningModel {
    pub model: SharedModel,
    _process: Process,
}

/// The model, for the thread that checks a history.
#[derive(Clone)]
pub struct SharedModel(Arc<Mutex<ProgramModel>>);

impl SharedModel {
    pub fn lock(&self) -> MutexGuard<'_, ProgramModel> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RunningModel {
    /// Starts the program with this path, for checks with this time limit.
    pub fn start(program: &str, time_limit: Duration) -> Result<RunningModel, Error> {
        let started = Process::start(Command::new(Path::new(".").join(program)));
        RunningModel::ask_first(
            program,
            started.map_err(|error| unstartable("model", program, &error))?,
            time_limit,
        )
    }

    /// The same for a model in a description.
    pub fn of(program: &Program, time_limit: Duration) -> Result<RunningModel, Error> {
        RunningModel::ask_first(&program.name, start("model", program)?, time_limit)
    }

    fn ask_first(
        program: &str,
        (process, mut pipes): (Process, Pipes),
        time_limit: Duration,
    ) -> Result<RunningModel, Error> {
        let answer_time = (time_limit / 2).clamp(ANSWER_MIN, ANSWER_MAX);
        let mut factor = START_FACTOR;
        let ask = move |question: &str| {
            pipes.forget_errors();
            pipes.ask(format!("{question}\n").as_bytes(), answer_time * std::mem::replace(&mut factor, 1))
        };
        let model = ProgramModel::new(program, Box::new(ask)).map_err(Error::Argument)?;
        Ok(RunningModel { model: SharedModel(Arc::new(Mutex::new(model))), _process: process })
    }
}

/// Starts a program of a description. `role` is the key that names it.
pub fn start(role: &str, program: &Program) -> Result<(Process, Pipes), Error> {
    let mut command = Command::new(&program.command[0]);
    command.args(&program.command[1..]);
    Process::start(command).map_err(|error| unstartable(role, &program.command[0], &error))
}

fn unstartable(role: &str, program: &str, error: &io::Error) -> Error {
    let hint = match error.kind() {
        ErrorKind::PermissionDenied if Path::new(program).is_file() => format!("chmod +x {program}"),
        _ if Path::new(program).is_file() => {
            "a script begins with a line such as `#!/usr/bin/env python3`; Go must be built first".to_owned()
        }
        _ if role != "model" => {
            "a path from the folder of the description, or a command as a list".to_owned()
        }
        _ => "the path of an executable file, without arguments, or the name of a built-in model".to_owned(),
    };
    Error::Argument(plain(&format!("cannot start the {role} `{program}`: {error} (hint: {hint})")))
}
