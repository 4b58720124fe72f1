//! The leader of a system whose nodes report no role: it is the node that accepts the writes of clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::operation::{Completion, Operation};
use crate::systems::client::{Attempt, Protocol, Refusal};

/// A node that has answered a client counts as ready for this long.
pub const HEARD_TIME: Duration = Duration::from_millis(300);

/// What clients have seen of each node. Clones share it.
#[derive(Default, Clone)]
pub(crate) struct Accepting(Arc<Mutex<BTreeMap<usize, Seen>>>);

#[derive(Default, Clone, Copy)]
struct Seen {
    /// Whether it has carried out its latest write. A redirect to the node counts as such a write.
    accepts: Option<bool>,
    /// When it has answered its latest request, if it has.
    answered: Option<Instant>,
}

impl Accepting {
    /// Whether a node has carried out its latest write. `None` if no client has sent it one.
    pub(crate) fn accepts(&self, node: usize) -> Option<bool> {
        self.with(node, |seen| seen.accepts)
    }

    /// Whether a node has just answered a client. On a busy machine, a probe of its own would often come too late.
    pub(crate) fn was_heard(&self, node: usize) -> bool {
        self.with(node, |seen| seen.answered).is_some_and(|time| time.elapsed() < HEARD_TIME)
    }

    fn set(&self, node: usize, accepts: bool) {
        self.with(node, |seen| seen.accepts = Some(accepts));
    }

    fn with<T>(&self, node: usize, change: impl FnOnce(&mut Seen) -> T) -> T {
        change(self.0.lock().expect("no panic with the lock").entry(node).or_default())
    }
}

/// A protocol that reports to [`Accepting`].
pub(crate) struct Watched<P> {
    pub(crate) protocol: P,
    pub(crate) accepting: Accepting,
}

/// A write of a node. If it is dropped, it has had no response in time.
struct Pending<'a> {
    accepting: &'a Accepting,
    node: usize,
    accepts: Option<bool>,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(accepts) = self.accepts {
            self.accepting.set(self.node, accepts);
        }
    }
}

impl<P: Protocol> Protocol for Watched<P> {
    type Connection = (usize, P::Connection);

    async fn connect(
        &mut self,
        node: usize,
        previous: Option<Self::Connection>,
    ) -> Result<Self::Connection, Refusal> {
        let connected = self.protocol.connect(node, previous.map(|(_, connection)| connection)).await;
        if connected.is_err() {
            self.accepting.with(node, |seen| seen.answered = None);
        }
        Ok((node, connected?))
    }

    fn begin(&mut self) {
        self.protocol.begin();
    }

    async fn execute(&mut self, (node, connection): &mut Self::Connection, operation: &Operation) -> Attempt {
        let is_write = !operation.is_read();
        let mut pending =
            Pending { accepting: &self.accepting, node: *node, accepts: is_write.then_some(false) };
        let attempt = self.protocol.execute(connection, operation).await;
        let has_answered =
            matches!(attempt, Attempt::Completed(_) | Attempt::Refused(Refusal { leader: Some(_), .. }));
        self.accepting.with(*node, |seen| seen.answered = has_answered.then(Instant::now));
        match &attempt {
            Attempt::Completed(Completion::Ok(_)) => pending.accepts = is_write.then_some(true),
            // A condition that does not hold says nothing about the node.
            Attempt::Completed(_) => pending.accepts = None,
            Attempt::Refused(Refusal { leader: Some(leader), .. }) if leader != node => {
                pending.accepts = Some(false);
                self.accepting.set(*leader, true);
            }
            Attempt::Refused(_) | Attempt::Unknown(_) => {}
        }
        attempt
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::{Route, client};

    /// Node 1 carries out operations. The others redirect to it.
    struct Redirecting;

    impl Protocol for Redirecting {
        type Connection = usize;

        async fn connect(&mut self, node: usize, _: Option<usize>) -> Result<usize, Refusal> {
            Ok(node)
        }

        async fn execute(&mut self, node: &mut usize, operation: &Operation) -> Attempt {
            if *node == 1 {
                return Attempt::Completed(operation.done());
            }
            Attempt::Refused(Refusal { reason: "ask n2".into(), leader: Some(1) })
        }
    }

    #[tokio::test]
    async fn a_redirect_says_who_leads() {
        let accepting = Accepting::default();
        let watched = Watched { protocol: Redirecting, accepting: accepting.clone() };
        let deadline = Instant::now() + Duration::from_secs(30);
        client::new(watched, 3, Route::Fixed(0)).invoke(&Operation::read("k"), deadline).await;
        assert_eq!([0, 1, 2].map(|node| accepting.accepts(node)), [Some(false), Some(true), None]);
    }

    #[tokio::test]
    async fn a_local_reader_follows_no_redirect() {
        let deadline = Instant::now() + Duration::from_millis(50);
        let (completion, node) =
            client::only_at(Redirecting, 2).invoke(&Operation::read("k"), deadline).await;
        assert_eq!((completion, node), (Completion::Fail("ask n2".into()), 2));
    }
}
