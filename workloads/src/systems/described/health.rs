//! Whether a node is ready, and whether it leads. This is the only code that evaluates [`Readiness`] and [`Leader`].

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use rafture_checker::raft::samples::Sample;
use rafture_checker::trace::Role;
use tokio::net::TcpStream;
use tokio::runtime::{self, Handle};

use super::clients::http::{check_ready, why_no_leader};
use super::clients::inferred_leader::Accepting;
use super::clients::prober::{Prober, http_at};
use super::clients::sampler::{Latest, Replicas, StatusSampler, most_telling};
use super::plan::{Leader, Plan, Readiness};
use crate::systems::{Layout, NodeLayout, Status};

pub(super) struct Health {
    plan: Arc<Plan>,
    /// The layout with which nodes were launched.
    pub(super) layout: Mutex<Option<Arc<Layout>>>,
    pub(super) accepting: Accepting,
    latest: Mutex<BTreeMap<Asked, Latest>>,
    /// The costly samplers. Each runtime has its own, because it has its own host.
    kept: Mutex<HashMap<(runtime::Id, Asked), Kept>>,
}

/// The table of groups, and the node.
type Asked = (Option<usize>, usize);
type Kept = Arc<tokio::sync::Mutex<StatusSampler>>;

impl Health {
    pub(super) fn new(plan: &Arc<Plan>) -> Health {
        let (layout, accepting, latest, kept) = Default::default();
        Health { plan: Arc::clone(plan), layout, accepting, latest, kept }
    }

    /// The status of a node that is ready, and why the node does not count as the leader, if that is known.
    pub(super) async fn ask(&self, node: &NodeLayout) -> Result<(Status, Option<String>), String> {
        let (layout, number) = self.place(node);
        let mut http = http_at(&self.plan, node, "client");
        // A single node that reports nothing leads as soon as it is ready.
        let mut status = Status { term: 1, leads: true, progress: 0 };
        let (mut sample, mut why) = (Sample::default(), None);
        let (file, setup) = (&self.plan.file, self.plan.file.setup_of(node));
        let mut has_answered = false;
        for table in
            file.tables_of(setup.number).map(Some).chain(self.plan.has_status_in_log(None).then_some(None))
        {
            let replicas = match self.replicas(&layout, table, number).await {
                // A node may be ready before its log has a status.
                replicas if self.plan.has_status_in_log(table) => replicas.unwrap_or_default(),
                replicas => replicas.inspect(|_| has_answered = true)?,
            };
            if table == file.data_table() {
                sample = most_telling(&replicas);
            }
        }
        if let Some(ready) = setup.kind.and_then(|kind| kind.ready.as_ref()).filter(|_| !has_answered) {
            Prober::new(&self.plan, &layout, number).send(ready, number).await?;
            has_answered = true;
        }
        let readiness = match () {
            () if has_answered => &[][..],
            () if setup.has_clients || file.start.ready.is_some() => &self.plan.readiness,
            () if file.ready.is_some() => &[Readiness::Http],
            () => &[Readiness::AnyPort],
        };
        for probe in readiness {
            match probe {
                Readiness::Status if file.has_parts() => drop(self.replicas(&layout, None, number).await?),
                Readiness::Status => sample = most_telling(&self.replicas(&layout, None, number).await?),
                Readiness::AnyPort if TcpStream::connect(node.peer).await.is_ok() => {}
                Readiness::BuiltIn(built_in) => status = built_in.status(node).await?,
                Readiness::Http | Readiness::Tcp if self.accepting.was_heard(number) => {}
                Readiness::Http => check_ready(&mut http, &self.plan, node).await?,
                Readiness::Tcp | Readiness::AnyPort => {
                    let connected = TcpStream::connect(node.client).await;
                    connected.map_err(|error| format!("no connection to {}: {error}", node.client))?;
                }
            }
        }
        match &self.plan.leader {
            Leader::Role => status.leads = sample.role == Some(Role::Leader),
            _ if !setup.has_clients => status.leads = false,
            Leader::Page(page) => {
                why = why_no_leader(&mut http, page, |text| self.plan.fill_node(text, "", node)).await?;
                status.leads = why.is_none();
            }
            // A node that no client has asked may lead.
            Leader::Inferred if layout.nodes.len() > 1 => {
                status.leads = self.accepting.accepts(number) != Some(false);
            }
            Leader::Inferred | Leader::BuiltIn => {}
        }
        status.term = sample.term.unwrap_or(status.term);
        status.progress = sample.last.or(sample.commit).or(sample.applied).unwrap_or(status.progress);
        Ok((status, why))
    }

    /// The cluster of a node, and its number there.
    fn place(&self, node: &NodeLayout) -> (Arc<Layout>, usize) {
        let layout = self.layout.lock().expect("no panic with the lock").clone();
        let found = layout
            .and_then(|all| all.nodes.iter().position(|one| one.client == node.client).map(|at| (all, at)));
        found.unwrap_or_else(|| (Arc::new(Layout { nodes: vec![node.clone()] }), 0))
    }

    /// For `[status]`, or for the table of groups at this place.
    pub(super) fn sampler(&self, layout: &Arc<Layout>, table: Option<usize>, node: usize) -> StatusSampler {
        let latest =
            Arc::clone(self.latest.lock().expect("no panic with the lock").entry((table, node)).or_default());
        StatusSampler::new(Prober::new(&self.plan, layout, node), table, latest)
    }

    /// One sample. Callers wait less long than a costly probe may take. So it goes on without them, and its response serves the next.
    pub(super) async fn replicas(
        &self,
        layout: &Arc<Layout>,
        table: Option<usize>,
        node: usize,
    ) -> Result<Replicas, String> {
        let mut sampler = self.sampler(layout, table, node);
        if !sampler.is_costly() {
            return sampler.replicas().await;
        }
        let kept = {
            let mut all = self.kept.lock().expect("no panic with the lock");
            Arc::clone(
                all.entry((Handle::current().id(), (table, node)))
                    .or_insert_with(|| Arc::new(sampler.into())),
            )
        };
        let asking = tokio::spawn(async move { kept.lock().await.recent().await });
        asking.await.map_err(|error| error.to_string())?
    }
}
