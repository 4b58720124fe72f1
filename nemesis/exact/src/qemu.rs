//! The emulator: its arguments, its process and its control socket.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::prctl;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::error::{MachineError, at};
use crate::mailbox;

/// The program.
const PROGRAM: &str = "qemu-system-x86_64";
/// A machine without devices that need the host. Its clock starts at a fixed date.
///
/// Instructions that copy one byte at a time are slow to emulate, so the processor does not advertise them (`erms`, `fsrm`).
pub(crate) const MACHINE: &str = "-M pc-q35-7.2 -cpu max,-rdrand,-rdseed,-erms -smp 1 -m 2048 -rtc base=2024-01-01T00:00:00,clock=vm \
    -nodefaults -no-user-config -display none -no-reboot -accel tcg,thread=single -S \
    -serial file:console -qmp unix:control,server=on,wait=off -drive if=none,id=states,file=states,format=qcow2 \
    -device ivshmem-plain,memdev=mailbox,master=on,addr=2";
/// Counts instructions as time: one takes a nanosecond. Idle time is skipped.
const COUNTED: &str = "shift=0,sleep=off,align=off";
/// How long QEMU may take to open its control socket.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// A running emulator. Dropping it kills it.
#[derive(Debug)]
pub(crate) struct Qemu {
    process: Child,
    /// The folder with its files.
    folder: PathBuf,
    control: BufReader<UnixStream>,
}

impl Qemu {
    /// Starts a machine that is stopped, with its files in `folder`, which has the image `states`. `counting` says what is recorded or
    /// replayed.
    pub(crate) fn start(folder: &Path, counting: &str, arguments: &[&str]) -> Result<Qemu, MachineError> {
        let mailbox =
            format!("memory-backend-file,id=mailbox,size={},share=on,mem-path=mailbox", mailbox::BYTES);
        let messages = fs::File::create(folder.join("messages")).map_err(at(folder))?;
        let mut command = Command::new(PROGRAM);
        command
            .args(["-object", &mailbox])
            .args(["-icount", &format!("{COUNTED},{counting}")])
            .args(MACHINE.split_whitespace())
            .args(arguments)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(messages);
        // SAFETY: only a system call between fork and exec.
        unsafe { command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?)) };
        let mut process = command.spawn().map_err(|_| missing())?;
        let deadline = Instant::now() + START_TIMEOUT;
        let control = loop {
            match UnixStream::connect(folder.join("control")) {
                Ok(control) => break control,
                Err(_) if Instant::now() < deadline && matches!(process.try_wait(), Ok(None)) => {
                    sleep(Duration::from_millis(5));
                }
                Err(error) => {
                    let _ = process.kill();
                    let _ = process.wait();
                    return Err(MachineError::Emulator(last_line(folder, &error.to_string())));
                }
            }
        };
        let mut qemu = Qemu { process, folder: folder.to_owned(), control: BufReader::new(control) };
        qemu.read_line()?;
        qemu.execute("qmp_capabilities", json!({}))?;
        Ok(qemu)
    }

    /// Sends a command and returns its answer.
    pub(crate) fn execute(&mut self, command: &str, arguments: Value) -> Result<Value, MachineError> {
        let line = json!({ "execute": command, "arguments": arguments });
        let sent = writeln!(self.control.get_mut(), "{line}");
        sent.map_err(|error| MachineError::Emulator(last_line(&self.folder, &error.to_string())))?;
        loop {
            let mut answer = self.read_line()?;
            if let Some(result) = answer.get_mut("return") {
                return Ok(result.take());
            }
            // Other lines are events.
            if let Some(error) = answer.get("error") {
                return Err(MachineError::Emulator(format!("{command}: {}", error["desc"])));
            }
        }
    }

    /// Executes a command of QEMU's monitor for people, which can do more. Returns what it prints.
    pub(crate) fn monitor(&mut self, line: &str) -> Result<String, MachineError> {
        let answer = self.execute("human-monitor-command", json!({ "command-line": line }))?;
        Ok(answer.as_str().unwrap_or_default().trim().to_owned())
    }

    /// Saves or loads a state of the machine. These commands print nothing if they succeed.
    pub(crate) fn change_states(&mut self, line: &str) -> Result<(), MachineError> {
        match self.monitor(line)?.as_str() {
            "" => Ok(()),
            error => Err(MachineError::Emulator(format!("{line}: {error}"))),
        }
    }

    /// Saves the state of the machine to the image in `file`, which it did not use before.
    pub(crate) fn save_state(&mut self, name: &str, file: &str) -> Result<(), MachineError> {
        const JOB: &str = "save";
        let image = json!({ "driver": "file", "filename": file });
        self.execute("blockdev-add", json!({ "driver": "qcow2", "node-name": file, "file": image }))?;
        let arguments = json!({ "job-id": JOB, "tag": name, "vmstate": file, "devices": [file] });
        self.execute("snapshot-save", arguments)?;
        loop {
            let jobs = self.execute("query-jobs", json!({}))?;
            let job = jobs.as_array().and_then(|jobs| jobs.iter().find(|job| job["id"] == JOB));
            match job {
                Some(job) if job["status"] == "concluded" => match &job["error"] {
                    Value::Null => return Ok(()),
                    error => return Err(MachineError::Emulator(format!("it cannot be saved: {error}"))),
                },
                _ => sleep(Duration::from_millis(5)),
            }
        }
    }

    fn read_line(&mut self) -> Result<Value, MachineError> {
        let mut line = String::new();
        match self.control.read_line(&mut line) {
            Ok(1..) => serde_json::from_str(&line)
                .map_err(|error| MachineError::Emulator(format!("{error} in `{}`", line.trim()))),
            _ => Err(MachineError::Emulator(last_line(&self.folder, "it ended"))),
        }
    }

    /// Whether the machine has switched itself off.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    /// Ends the emulator, which completes the recording.
    pub(crate) fn quit(mut self) -> Result<(), MachineError> {
        // It may end before it answers.
        let _ = self.execute("quit", json!({}));
        self.process.wait().map(drop).map_err(at(&self.folder))
    }
}

impl Drop for Qemu {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The error if QEMU is not installed.
fn missing() -> MachineError {
    MachineError::Missing { what: format!("`{PROGRAM}`"), hint: "apt-get install qemu-system-x86".into() }
}

/// The version of QEMU, if it can run the programs of this machine.
pub(crate) fn version() -> Result<String, MachineError> {
    if !cfg!(target_arch = "x86_64") {
        let what = "an x86-64 host, because the emulated machine runs its programs".into();
        return Err(MachineError::Missing { what, hint: "leave out --exact".into() });
    }
    let output = Command::new(PROGRAM).arg("--version").output().map_err(|_| missing())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().next().ok_or_else(missing)?;
    if is_too_old(line) {
        let hint = format!("this is {line}; Debian 12 and Ubuntu 24.04 have a newer one");
        return Err(MachineError::Missing { what: "QEMU 7.2 or later".into(), hint });
    }
    Ok(line.to_owned())
}

/// Whether the first line of `--version` names a QEMU that does not have [`MACHINE`].
fn is_too_old(line: &str) -> bool {
    let version = line.split_once("version ").map_or("", |(_, version)| version);
    let mut numbers = version.split(['.', ' ']).map_while(|number| number.parse::<u32>().ok());
    numbers.next().zip(numbers.next()).is_some_and(|version| version < (7, 2))
}

/// The last message of QEMU, or `otherwise`.
fn last_line(folder: &Path, otherwise: &str) -> String {
    let messages = fs::read_to_string(folder.join("messages")).unwrap_or_default();
    messages.lines().last().unwrap_or(otherwise).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_before_7_2_are_too_old() {
        for (version, is_old) in
            [("6.2.0 (Debian 1:6.2+dfsg)", true), ("7.1.0", true), ("7.2.19", false), ("10.0.2", false)]
        {
            assert_eq!(is_too_old(&format!("QEMU emulator version {version}")), is_old, "{version}");
        }
    }
}
