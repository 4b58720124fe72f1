//! The phase in which a fork differs from other runs. In place of load under faults, its nodes start on a crash image, and new clients
//! continue the history for a moment. The usual last steps follow.

use std::time::{Duration, Instant};

use rafture_nemesis::admin::{AdminCommand, ClusterAdmin};
use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::injector::InjectorError;
use rafture_nemesis::ledger::{Ledger, State};
use rafture_workloads::load::{self, Clients, Load};
use rafture_workloads::systems;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::execution::Healing;
use super::features;
use super::images::Start;
use super::live::{Live, unless};
use super::record::Record;
use super::verdict::NO_RECOVERY;

/// The new clients end after so many answers, or this long after the first success.
const ANSWERS: u64 = 20;
const LOAD_TIME: Duration = Duration::from_millis(100);
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// How often the nodes are asked for their leader.
const LEADER_INTERVAL: Duration = Duration::from_millis(50);

impl Live<'_> {
    pub(super) async fn restart(
        &self,
        start: &Start,
        load: &Load,
        mut ledger: Ledger,
        nodes: &mut Cluster,
        record: &mut Record,
    ) -> (Clients, Healing) {
        let Live { plan, system, layout, workloads, ref recorder, .. } = *self;
        let count = nodes.len();
        self.activity.note(&start.line(State::Applied, start.time_ns, count));
        record.idle.push(0..self.clock.now());
        nodes.continue_from(start.lives, &start.known.daemons, Some((start.node, start.end.clone())));
        let started =
            (0..count).filter(|node| !start.absent.contains(node)).try_for_each(|node| nodes.start(node));
        while self.may_start_slowly() && !self.halt.is_set() {
            self.look_after(nodes).await;
            if !nodes.is_starting() {
                break;
            }
        }
        // The change of the leader is a part of the fault, or the observer would call it an election without a reason.
        self.looking_after(nodes, unless(self.halt.halted.clone(), self.make_leader(start))).await;
        let undone = start.line(State::Undone, self.clock.now(), count);
        self.note_fault(&undone);
        let result = started
            .map_err(|error| InjectorError::Heal(error.to_string()))
            .and_then(|()| Ok(ledger.write(&undone)?));

        let (past, limit) = (&start.known.past, plan.arguments.longest_outage());
        let reading = load::read_again((past, start.node), system, layout, workloads, recorder, limit);
        self.looking_after(nodes, unless(self.halt.halted.clone(), reading)).await;
        let (end, ended) = watch::channel(self.halt.is_set());
        let load = Load { concurrency: 2 * workloads.len().max(count), rate: None, ..load.clone() };
        let clients = load::drive_clients((&load, past), system, layout, workloads, recorder, ended);
        let serving = async {
            let serving = self.patience.wait(NO_RECOVERY, limit, self.await_answers());
            record.healed_ns = self
                .looking_after(nodes, unless(self.halt.halted.clone(), serving))
                .await
                .map(|()| undone.time);
            end.send_replace(true);
        };
        (tokio::join!(clients, serving).0, Healing { result, calm_ns: undone.time })
    }

    /// Asks the node of the crash point to lead. A correct cluster may decline that.
    async fn make_leader(&self, start: &Start) {
        let is_avoided = features::avoided(self.system).iter().any(|fault| fault.is("transfer"));
        let can_transfer = self.system.profile().admin_commands.contains(&systems::AdminCommand::Transfer);
        if !start.leads
            || !can_transfer
            || is_avoided
            || self.groups.is_some()
            || !self.admin.reports_leader()
        {
            return;
        }
        let leads = async |is_wanted: &dyn Fn(usize) -> bool| {
            while !self.admin.roles().await.leader.is_some_and(is_wanted) {
                sleep(LEADER_INTERVAL).await;
            }
        };
        let transfer = async {
            if self.admin.roles().await.leader != Some(start.node)
                && self.admin.execute(AdminCommand::Transfer, start.node).await.is_ok()
            {
                leads(&|leader| leader == start.node).await;
            }
        };
        if timeout(self.plan.arguments.longest_outage(), leads(&|_| true)).await.is_ok() {
            let _ = timeout(self.admin.command_time(), transfer).await;
        }
    }

    async fn await_answers(&self) {
        let answers = || self.recorder.counts().ok + self.recorder.counts().fail;
        let since_ns = self.clock.now();
        while !self.recorder.has_served(since_ns) {
            sleep(LOOK_INTERVAL).await;
        }
        let (served, before) = (Instant::now(), answers());
        while answers() < before + ANSWERS && served.elapsed() < LOAD_TIME {
            sleep(LOOK_INTERVAL).await;
        }
    }
}
