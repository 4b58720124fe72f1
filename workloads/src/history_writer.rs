//! Writes `history.jsonl` while the run goes on, on a thread of its own, so that clients never wait for the disk. The same
//! thread checks the history as it grows.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use rafture_checker::online::OnlineChecker;
use tokio::sync::watch;

use crate::recorder::{Recorder, lines_of};

/// The file may be this far behind the clients. Users rely on at most one second.
const INTERVAL: Duration = Duration::from_millis(100);

/// The name of each workload, and its online check if its model has one.
pub type OnlineChecks = Vec<(String, Option<OnlineChecker>)>;

/// The thread that writes.
#[derive(Debug)]
pub struct HistoryWriter {
    thread: JoinHandle<io::Result<OnlineChecks>>,
    /// The thread ends when this is dropped.
    running: Sender<Infallible>,
}

impl HistoryWriter {
    /// Starts the thread, which appends what `recorder` records. `halt` becomes true when one of `checks` finds a violation, or when the file
    /// cannot be written.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn start(
        path: &Path,
        recorder: Recorder,
        checks: OnlineChecks,
        halt: watch::Sender<bool>,
    ) -> io::Result<HistoryWriter> {
        let file = File::options().append(true).create(true).open(path)?;
        let (running, ended) = channel();
        let write = move || {
            let written = write(file, &recorder, checks, &halt, &ended);
            if written.is_err() {
                halt.send_replace(true);
                // Clients must not wait for room until they notice.
                while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    recorder.take();
                }
            }
            written
        };
        let thread = std::thread::Builder::new().name("history".into()).spawn(write)?;
        Ok(HistoryWriter { thread, running })
    }

    /// Writes the rest, when all clients have ended. Returns the online checks.
    ///
    /// # Errors
    /// If the file could not be written.
    pub fn finish(self) -> io::Result<OnlineChecks> {
        drop(self.running);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

fn write(
    mut file: File,
    recorder: &Recorder,
    mut checks: OnlineChecks,
    halt: &watch::Sender<bool>,
    ended: &Receiver<Infallible>,
) -> io::Result<OnlineChecks> {
    let is_only = checks.len() == 1;
    loop {
        let is_over = matches!(ended.recv_timeout(INTERVAL), Err(RecvTimeoutError::Disconnected));
        let lines = recorder.take();
        file.write_all(&lines)?;
        for (workload, checker) in &mut checks {
            let Some(checker) = checker else { continue };
            match is_only {
                true => checker.feed_lines(&lines),
                false => checker.feed_lines(&lines_of(workload, &lines)),
            }
            if checker.check().is_some() {
                halt.send_replace(true);
            }
        }
        if is_over {
            return Ok(checks);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Instant;

    use rafture_checker::models::ModelKind;

    use super::*;
    use crate::operation::Operation;

    fn start(
        path: &Path,
        checker: Option<OnlineChecker>,
    ) -> (Recorder, HistoryWriter, watch::Receiver<bool>) {
        let recorder = Recorder::new(Arc::new(|| 7));
        let (halt, halted) = watch::channel(false);
        let writer = HistoryWriter::start(path, recorder.clone(), vec![("register".into(), checker)], halt)
            .expect("a file");
        (recorder, writer, halted)
    }

    #[test]
    fn an_event_is_in_the_file_within_a_second() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("history.jsonl");
        let (recorder, writer, _) = start(&path, None);
        let read = Operation::read("k1");
        let _open = recorder.invoke(3, &read, "n1", None);
        let line = r#"{"index":0,"time":7,"process":3,"type":"invoke","f":"read","key":"k1","value":null,"node":"n1"}"#;
        let deadline = Instant::now() + Duration::from_secs(1);
        while std::fs::read_to_string(&path).expect("a file").trim_end() != line {
            assert!(Instant::now() < deadline, "the line is not there within a second");
            std::thread::yield_now();
        }
        writer.finish().expect("a file that can be written");
    }

    #[tokio::test]
    async fn a_violation_halts_the_run() {
        let checker = OnlineChecker::for_model(ModelKind::Register);
        let (recorder, writer, mut halted) = start(Path::new("/dev/null"), checker);
        let read = Operation::read("k1");
        let open = recorder.invoke(3, &read, "n1", None);
        recorder.complete(open, &read.succeed(vec![5.into()]), "n1");
        halted.wait_for(|&halted| halted).await.expect("nobody wrote 5");
        let checks = writer.finish().expect("a file that can be written");
        let violations = checks.iter().map(|(_, checker)| checker.as_ref()?.violation());
        assert_eq!(violations.collect::<Vec<_>>(), [Some(1)]);
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_written_halts_the_run() {
        let (recorder, writer, mut halted) = start(Path::new("/dev/full"), None);
        recorder.nemesis("kill".into(), serde_json::Value::Null);
        halted.wait_for(|&halted| halted).await.expect("the disk is full");
        assert_eq!(writer.finish().expect_err("the disk is full").kind(), io::ErrorKind::StorageFull);
    }
}
