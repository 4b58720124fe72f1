//! The way of one client to one node: a process of its own, or a connection of the shared process.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::process::Process;
use super::shared::{Connection, Processes};
use crate::systems::NodeLayout;
use crate::systems::maelstrom::output::Unfinished;
use crate::systems::outcome::excerpt;

/// A process that has read `init` holds up the start of others for this long, or for twice as long as the slowest one has needed.
const START_TIME: Duration = Duration::from_secs(2);
/// A link that has owed a response for this long is replaced, because its connection may hang for ever. Slow starts lengthen it too.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// The same for the response to `connect`.
const CONNECT_TIME: Duration = Duration::from_secs(10);
/// The same for the response to `init`.
const INIT_TIME: Duration = Duration::from_secs(60);
/// How often a process that starts is looked at.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// One process starts on each processor. If all started at once, none would be ready for a long time.
static STARTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, usize::from)));

pub(crate) struct Link {
    way: Way,
    all: Arc<Processes>,
    /// When it got the request that it has not answered yet.
    pub(crate) asked: Option<Instant>,
    /// That request is `init` or `connect`.
    is_starting: bool,
}

enum Way {
    Own(Box<Process>),
    Shared(Connection),
}

impl Link {
    /// Starts a process when it is its turn. A slow one may not have answered `init` yet.
    pub(crate) async fn own(words: Vec<String>, log: PathBuf, all: Arc<Processes>) -> io::Result<Link> {
        let _turn = STARTS.acquire().await;
        let way = Way::Own(Process::start(&words, &log, false)?.into());
        let (mut link, began) = (Link { way, all, asked: None, is_starting: true }, Instant::now());
        link.ask(super::init()).await?;
        let mut read = began;
        while link.is_starting
            && began.elapsed() < INIT_TIME
            && read.elapsed() < START_TIME.max(2 * link.all.slowest_start())
        {
            timeout(LOOK_INTERVAL, link.answer()).await.ok().transpose()?;
            if matches!(&link.way, Way::Own(process) if process.has_unread_input()) {
                read = Instant::now();
            }
        }
        Ok(link)
    }

    /// Asks the shared process for a connection. It may not have answered yet.
    pub(crate) async fn shared(
        words: Vec<String>,
        log: PathBuf,
        all: Arc<Processes>,
        node: NodeLayout,
    ) -> io::Result<Link> {
        let way = Way::Shared(all.shared(&words, &log).connect(&node)?);
        let mut link = Link { way, all, asked: Some(Instant::now()), is_starting: true };
        timeout(START_TIME.max(2 * link.all.slowest_start()), link.answer()).await.ok().transpose()?;
        Ok(link)
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        match &mut self.way {
            Way::Own(process) => process.child.try_wait().is_ok_and(|status| status.is_some()),
            Way::Shared(connection) => connection.has_ended(),
        }
    }

    pub(crate) async fn ask(&mut self, body: Value) -> io::Result<()> {
        self.asked = Some(Instant::now());
        match &mut self.way {
            Way::Own(process) => process.ask(body).await?,
            Way::Shared(connection) => connection.ask(body),
        }
        Ok(())
    }

    /// Waits for the response to the latest request. Nothing is lost if this is cancelled.
    pub(crate) async fn answer(&mut self) -> io::Result<Value> {
        let body = match &mut self.way {
            Way::Own(process) => process.answer().await?,
            Way::Shared(connection) => connection.answer().await?,
        };
        let took = self.asked.take().map(|asked| asked.elapsed()).unwrap_or_default();
        match (std::mem::take(&mut self.is_starting), &self.way) {
            (true, Way::Own(_)) => self.all.note_start(took),
            (true, Way::Shared(_)) if body["type"] != "connect_ok" => {
                let text = body["text"].as_str().map_or_else(|| body.to_string(), str::to_owned);
                return Err(io::Error::other(format!("no connection: {}", excerpt(&text))));
            }
            _ => {}
        }
        Ok(body)
    }

    /// After an unknown error, the reply of the server may still arrive on the driver's connection, and would be taken for the next one.
    pub(crate) fn is_spoiled_by(&self, body: &Value) -> bool {
        matches!(self.way, Way::Shared(_))
            && body["type"] == "error"
            && !crate::systems::maelstrom::bodies::is_definite(body)
    }

    /// Why it has not answered, and whether it is time to replace it.
    pub(crate) fn lateness(&self, waited: Duration) -> (String, bool) {
        let late = "an earlier request on this connection still has no answer";
        let usual = ANSWER_TIME.max(3 * self.all.slowest_start());
        let (why, limit) = match (&self.way, self.is_starting) {
            (Way::Own(process), true) => (process.why_not_started(waited), INIT_TIME),
            (Way::Own(process), false) => {
                let complaint = process.output.unfinished().and_then(Unfinished::complaint);
                (complaint.map_or_else(|| late.into(), |complaint| format!("{late}: {complaint}")), usual)
            }
            (Way::Shared(_), true) => ("no connection in time".into(), CONNECT_TIME),
            // A new connection costs no start.
            (Way::Shared(_), false) => (late.into(), ANSWER_TIME),
        };
        (why, waited > limit)
    }
}
