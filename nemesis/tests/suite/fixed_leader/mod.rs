//! A [`ClusterAdmin`] for processes that are not a cluster.

use std::time::Duration;

use rafture_nemesis::admin::{AdminCommand, Boxed, ClusterAdmin};
use rafture_nemesis::grudge::Roles;
use tokio::time::sleep;

/// How long a transfer of the leadership takes.
const TRANSFER_TIME: Duration = Duration::from_millis(400);

/// Reports the same leader always, also after a transfer. It refuses all other commands.
pub(crate) struct FixedLeader(pub(crate) Option<usize>);

impl ClusterAdmin for FixedLeader {
    fn roles(&self) -> Boxed<'_, Roles> {
        Box::pin(async { Roles { leader: self.0, ..Roles::default() } })
    }

    fn progress(&self) -> Boxed<'_, Option<u64>> {
        Box::pin(std::future::ready(None))
    }

    fn common_progress<'a>(&'a self, _: &'a [usize]) -> Boxed<'a, Option<u64>> {
        self.progress()
    }

    fn is_up_to_date(&self, _: usize) -> Boxed<'_, bool> {
        Box::pin(async { true })
    }

    fn adds_running_nodes(&self) -> bool {
        true
    }

    fn execute(&self, command: AdminCommand, _: usize) -> Boxed<'_, Result<String, String>> {
        Box::pin(async move {
            if command != AdminCommand::Transfer {
                return Err(format!("{command:?} is not supported"));
            }
            sleep(TRANSFER_TIME).await;
            Ok("done".into())
        })
    }
}
