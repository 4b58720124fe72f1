//! A program of the user that answers each line with one line: a model, or an adaptor. A check program answers all lines at once. It cannot hang, flood or outlive its caller.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStderr, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use rafture_reports::text_drawing::plain;
use tokio::sync::watch;

/// How long a program that closed its output may take to end.
const EXIT_TIME: Duration = Duration::from_secs(1);

/// An interruption is noticed within this time.
const STOP_TIME: Duration = Duration::from_millis(100);

/// No answer is longer. Without a limit, a program that prints in a loop would fill the memory.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// Of what a program writes to standard error, the beginning and the end are quoted: Go says there what went wrong, and Python here.
const QUOTED_BYTES: usize = 300;

/// A program that builds itself is waited for as long as it reports progress, but only for this many bytes and this long.
const PROGRESS_BYTES_MAX: usize = 256 << 10;
const PROGRESS_TIME_MAX: Duration = Duration::from_secs(1800);

/// Kills the program and what it has started when it is dropped.
pub struct Process(Child);

impl Process {
    /// Starts a program. It ends when this thread does, at the latest.
    pub fn start(mut command: Command) -> io::Result<(Process, Pipes)> {
        let input = io::pipe()?;
        command.stdin(input.0.try_clone()?).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        // Python keeps its output in a buffer otherwise, and a forgotten flush looks like a hang.
        command.env("PYTHONUNBUFFERED", "1");
        // SAFETY: the closure makes one system call, which is safe between fork and exec.
        unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
        let mut process = Process(command.spawn()?);
        let pipes = Pipes::of(&mut process, input)?;
        Ok((process, pipes))
    }

    pub fn id(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if it is gone already.
        let _ = killpg(self.id(), Signal::SIGKILL);
        let _ = self.0.wait();
        // A subreaper has inherited the children of a shell. Their CPU time counts only when they are waited for.
        while waitid(Id::PGid(self.id()), WaitPidFlag::WEXITED).is_ok() {}
    }
}

/// The three pipes of a program. None of them blocks.
pub struct Pipes {
    id: Pid,
    /// `None` once it is closed.
    input: Option<PipeWriter>,
    /// While this end is open, a question to a program that has ended does not raise `SIGPIPE`.
    _other_end: PipeReader,
    output: ChildStdout,
    /// `None` once it is closed.
    errors: Option<ChildStderr>,
    /// What the program wrote to `errors` since [`Pipes::forget_errors`].
    said: Vec<u8>,
    /// Until its next answer, so many more bytes of `errors` are progress: they are shown, and give it more time.
    progress_left: usize,
    /// While this says `true`, no answer is waited for.
    pub stop: Option<watch::Receiver<bool>>,
}

impl Pipes {
    fn of(process: &mut Process, (other_end, input): (PipeReader, PipeWriter)) -> io::Result<Pipes> {
        let child = &mut process.0;
        let (Some(output), Some(errors)) = (child.stdout.take(), child.stderr.take()) else {
            unreachable!("all three are piped");
        };
        for pipe in [input.as_fd(), output.as_fd(), errors.as_fd()] {
            fcntl(pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        }
        Ok(Pipes {
            id: process.id(),
            input: Some(input),
            _other_end: other_end,
            output,
            errors: Some(errors),
            said: Vec::new(),
            progress_left: 0,
            stop: None,
        })
    }

    pub fn forget_errors(&mut self) {
        self.said.clear();
    }

    /// Lets the program build or install what it needs before its next answer.
    pub fn expect_progress(&mut self) {
        self.progress_left = PROGRESS_BYTES_MAX;
    }

    /// Sends a line with its line break, and returns the answer. An error is what the program did instead, and its last words or a hint.
    pub fn ask(&mut self, question: &[u8], time: Duration) -> Result<String, (String, String)> {
        self.exchange(question, time, false).map_err(|error| self.explained(error))
    }

    /// Sends all of its input, and returns all of its output. The program must end with success.
    pub(crate) fn ask_all(&mut self, input: &[u8], time: Duration) -> Result<String, (String, String)> {
        self.exchange(input, time, true).map_err(|error| self.explained(error))
    }

    fn explained(&mut self, (what, hint): (String, &str)) -> (String, String) {
        self.read_errors();
        let said = String::from_utf8_lossy(&self.said);
        let said = plain(&said.split_whitespace().collect::<Vec<_>>().join(" "));
        (what, if said.is_empty() { format!(" (hint: {hint})") } else { format!("; it wrote: {said}") })
    }

    /// Writes the question and reads one line, or all output if the question `is_last`. An error is what happened instead, and a hint.
    fn exchange(
        &mut self,
        mut question: &[u8],
        time: Duration,
        is_last: bool,
    ) -> Result<String, (String, &'static str)> {
        let (began, mut answer, mut piece) = (Instant::now(), Vec::new(), [0; 4096]);
        let mut deadline = began + time;
        loop {
            if !question.is_empty()
                && let Some(Ok(written)) = self.input.as_mut().map(|input| input.write(question))
            {
                question = &question[written..];
            }
            self.input.take_if(|_| is_last && question.is_empty());
            let Some(left) = deadline.checked_duration_since(Instant::now()) else {
                let hint = if is_last {
                    "it must end when it has printed its answer"
                } else {
                    "end each answer with a line break, and flush the output"
                };
                return Err((format!("did not answer within {time:?}"), hint));
            };
            if self.stop.as_ref().is_some_and(|stop| *stop.borrow()) {
                return Err(("was interrupted".into(), "start it again"));
            }
            let progress_left = self.progress_left;
            self.wait(left.min(STOP_TIME), !question.is_empty());
            if self.progress_left < progress_left {
                deadline = (Instant::now() + time).min(began + PROGRESS_TIME_MAX);
            }
            let new = match self.output.read(&mut piece) {
                Ok(0) if is_last => {
                    let answer = rafture_types::text::decode(answer.trim_ascii_end()).into_owned();
                    let hint = "it must end with the exit code 0, also if it has found violations";
                    // A runtime may take long to free a large history.
                    return self.end(left).map(|()| answer).map_err(|end| (end, hint));
                }
                Ok(0) => {
                    let end = self.end(EXIT_TIME).err().unwrap_or_else(|| "ended with exit code 0".into());
                    return Err((end, "it must answer lines until its input ends"));
                }
                Ok(length) => &piece[..length],
                Err(_) => continue,
            };
            answer.extend_from_slice(new);
            if !is_last && new.ends_with(b"\n") {
                self.progress_left = 0;
                return Ok(rafture_types::text::decode(answer.trim_ascii_end()).into_owned());
            }
            if answer.len() > ANSWER_BYTES_MAX {
                return Err((
                    format!("answered more than {} MiB", ANSWER_BYTES_MAX >> 20),
                    "keep states small",
                ));
            }
        }
    }

    /// Waits until there is output, or room for input if that is needed. Standard error is read meanwhile, so that it never fills up.
    fn wait(&mut self, time: Duration, has_input: bool) {
        let mut pipes = Vec::with_capacity(3);
        pipes.extend(self.errors.as_ref().map(|errors| PollFd::new(errors.as_fd(), PollFlags::POLLIN)));
        pipes.push(PollFd::new(self.output.as_fd(), PollFlags::POLLIN));
        let input = self.input.as_ref().filter(|_| has_input);
        pipes.extend(input.map(|input| PollFd::new(input.as_fd(), PollFlags::POLLOUT)));
        // After an interruption, the caller tries again.
        let _ = poll(&mut pipes, u16::try_from(time.as_millis() + 1).unwrap_or(u16::MAX));
        if pipes[0].any() == Some(true) {
            self.read_errors();
        }
    }

    /// Reads at most what a pipe holds, because the program may never stop writing.
    fn read_errors(&mut self) {
        const PIPE_BYTES: u64 = 1 << 16;
        let Some(errors) = &mut self.errors else { return };
        let known = self.said.len();
        if errors
            .take(PIPE_BYTES)
            .read_to_end(&mut self.said)
            .is_ok_and(|length| (length as u64) < PIPE_BYTES)
        {
            self.errors = None;
        }
        let progress = &self.said[known..self.said.len().min(known + self.progress_left)];
        self.progress_left -= progress.len();
        if !progress.is_empty() {
            let text = String::from_utf8_lossy(progress);
            eprint!("{}", text.split('\n').map(plain).collect::<Vec<_>>().join("\n"));
        }
        if self.said.len() > 2 * QUOTED_BYTES + 5 {
            self.said.splice(QUOTED_BYTES..self.said.len() - QUOTED_BYTES, *b" ... ");
        }
    }

    /// How a program ended that has closed its output, unless that was a success. It stays a zombie, so that its id is not used again before it is killed.
    fn end(&mut self, time: Duration) -> Result<(), String> {
        let deadline = Instant::now() + time;
        while Instant::now() < deadline {
            self.read_errors();
            match waitid(Id::Pid(self.id), WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT)
            {
                Ok(WaitStatus::Exited(_, 0)) => return Ok(()),
                Ok(WaitStatus::Exited(_, code)) => return Err(format!("ended with exit code {code}")),
                Ok(WaitStatus::Signaled(_, signal, _)) => return Err(format!("was killed by {signal}")),
                _ => std::thread::sleep(Duration::from_millis(5)),
            }
        }
        Err("closed its output".to_owned())
    }
}
