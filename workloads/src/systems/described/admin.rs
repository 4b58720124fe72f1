//! What an administrator does to a described cluster: the steps of `[start]` around its first start, and `[commands]`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::clients;
use super::clients::prober::{ProbeError, Probed, Prober};
use super::file::probe::{At, Probe, Transport};
use super::groups::Subject;
use super::plan::Plan;
use crate::systems::outcome::excerpt;
use crate::systems::{Layout, System, leader};

/// How long nodes have to say who leads.
const LEADER_TIMEOUT: Duration = Duration::from_millis(300);

/// After this time, the caller learns that a step still runs. So it can look for crashes meanwhile, and can name the step.
const STEP_WAIT: Duration = Duration::from_secs(1);

/// The administrator of one cluster.
pub(super) struct Admin<'a> {
    pub(super) plan: &'a Arc<Plan>,
    pub(super) layout: Arc<Layout>,
    /// It says who leads.
    pub(super) system: &'a dyn System,
    /// The group that its requests are about, if any.
    pub(super) group: Option<&'a Subject>,
}

/// How far the steps after the start are.
#[derive(Default)]
pub(super) struct Steps {
    done: usize,
    /// The next step, if it was sent and has not ended. It returns the name of the node that it has asked. A set aborts its task when it
    /// is dropped.
    running: JoinSet<(String, Probed)>,
    /// The first response to the next step. If the step works only once, the later responses do not say what went wrong.
    first_refusal: Option<String>,
}

impl Admin<'_> {
    /// Sends a probe about a node, and returns the response as a sentence.
    pub(super) async fn send(&self, probe: &Probe, node: usize) -> Result<String, String> {
        let mut prober = self.prober(probe, node).await?;
        match prober.send(probe, node).await.map_err(String::from) {
            Ok(response) => Ok(format!("{}: {response}", prober.node().name)),
            Err(error) => Err(format!("{}: {error}", prober.node().name)),
        }
    }

    /// A prober for the node that gets a probe about `node`.
    async fn prober(&self, probe: &Probe, node: usize) -> Result<Prober, String> {
        let receiver = match probe.at.unwrap_or(At::Node) {
            At::Node => node,
            At::Leader if let Some(group) = self.group => group.leader.ok_or("no node leads the group")?,
            At::Leader => leader(self.system, &self.layout, LEADER_TIMEOUT).await.ok_or("no node leads")?.0,
        };
        let mut prober = Prober::new(self.plan, &self.layout, receiver);
        prober.values = self.group.map(Subject::placeholders).unwrap_or_default();
        Ok(prober)
    }

    pub(super) async fn before_start(&self, steps: &mut Steps) -> Result<(), String> {
        *steps = Steps::default();
        let has_files = !self.plan.file.start.before_cluster.is_empty()
            || !self.plan.sources.is_empty()
            || self.plan.file.tls.is_some();
        if let Some(shared) = self.layout.nodes[0].folder.parent().filter(|_| has_files) {
            std::fs::create_dir_all(shared).map_err(|error| excerpt(&error.to_string()))?;
            for (name, text) in self.plan.sources {
                let file = shared.join(name);
                std::fs::write(&file, text)
                    .map_err(|error| format!("cannot write `{}`: {error}", file.display()))?;
            }
        }
        self.plan.begin_cluster(&self.layout)?;
        for step in
            self.plan.file.start.before_cluster.iter().filter(|step| self.plan.is_due(step, 0, &self.layout))
        {
            self.send(step, 0).await?;
        }
        clients::start_processes(self.plan, &self.layout);
        Ok(())
    }

    /// Takes the steps after the start that are not done yet, for so many `kinds`. It adds the nodes that are no initial members, and waits
    /// until all are ready.
    pub(super) async fn after_start(
        &self,
        steps: &mut Steps,
        initial_members: usize,
        kinds: usize,
    ) -> Result<(), String> {
        let (file, size) = (&self.plan.file, self.layout.nodes.len());
        // Each has its node, and whether it only asks for the readiness.
        let mut all = Vec::new();
        for setup in file.setups().take(kinds) {
            let (nodes, is_last) =
                (file.nodes_of(setup.number, size), setup.number + 1 >= file.kinds.0.len());
            let (first, serving) = (nodes.start, file.client_nodes(size)[0]);
            for (probes, subjects) in [
                (setup.kind.map_or(&[][..], |kind| &kind.after_cluster), first..first + 1),
                (&file.start.after_cluster, serving..serving + usize::from(is_last)),
                (file.commands.add.as_slice(), initial_members..size),
                (setup.after_node, nodes.clone()),
                (setup.after_each_start, nodes.clone()),
            ] {
                all.extend(
                    probes.iter().flat_map(|probe| subjects.clone().map(move |node| (probe, node, false))),
                );
            }
            // A node that a fault hits while it joins would make the start a matter of chance.
            let ready = setup.ready.or(file.status_probe());
            all.extend(
                ready.into_iter().flat_map(|probe| nodes.clone().map(move |node| (probe, node, true))),
            );
        }
        all.retain(|&(probe, node, _)| self.plan.is_due(probe, node, &self.layout));
        while let Some(&(probe, node, only_asks)) = all.get(steps.done) {
            // A client process may take longer to start than the caller waits.
            if only_asks && !matches!(probe.transport, Transport::Message(_)) {
                self.send(probe, node).await?;
            } else {
                self.finish(probe, node, steps).await?;
            }
            (steps.done, steps.first_refusal) = (steps.done + 1, None);
        }
        Ok(())
    }

    /// Sends a step unless it runs already, and waits a while for its end. A step may work only once, so it goes on when its caller
    /// stops waiting.
    async fn finish(&self, probe: &Probe, node: usize, steps: &mut Steps) -> Result<(), String> {
        if steps.running.is_empty() {
            let (mut prober, probe) = (self.prober(probe, node).await?, probe.clone());
            steps.running.spawn(async move { (prober.node().name.clone(), prober.send(&probe, node).await) });
        }
        let Ok(Some(ended)) = timeout(STEP_WAIT, steps.running.join_next()).await else {
            let texts: Vec<String> = probe.texts().into_iter().filter(|text| !text.is_empty()).collect();
            return Err(format!(
                "{}: the step `{}` has not ended (hint: a higher `start.timeout`; with a `timeout` of its own, a step is sent again)",
                self.layout.nodes[node].name,
                excerpt(&texts.join(" "))
            ));
        };
        let (name, Err(failure)) = ended.map_err(|error| error.to_string())? else { return Ok(()) };
        if let ProbeError::Refused(refusal) = &failure {
            steps.first_refusal.get_or_insert_with(|| format!("{name}: {refusal}"));
        }
        let error = format!("{name}: {}", String::from(failure));
        Err(match steps.first_refusal.as_ref().filter(|first| **first != error) {
            Some(first) => format!("{error}; at first {first}"),
            None => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::AdminCommand;
    use crate::systems::described::system::Described;
    use crate::systems::described::tests::{described, layout};

    /// Prepares a cluster whose only step is this script, with a caller that never waits for long. Returns how often it was started.
    async fn starts(script: &str, keys: &str) -> usize {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = format!(
            "client = 'resp'\nnode.command = ['a']\nstart.after-node = [{{ command = ['sh', '-c', 'echo >>$0; {script}', '{}']{keys} }}]",
            file.path().display()
        );
        let description = Arc::into_inner(described(&text)).expect("one owner");
        let (system, layout) = (Described::new("a", "", description, &[].into()), layout(1));
        let preparing = async {
            while timeout(Duration::from_millis(20), system.prepare(&layout)).await != Ok(Ok(())) {}
        };
        timeout(Duration::from_secs(60), preparing).await.expect("the step succeeds");
        std::fs::read(file.path()).expect("a file").len()
    }

    #[tokio::test]
    async fn values_are_kept_for_the_cluster_or_for_a_node_and_nothing_is_sent_without_them() {
        let text = r#"client = "resp"
            node = { command = ["a"], member = "{id}" }
            headers = { Token = "{token}", Node = "{name}" }
            options.size.values = [1, 2]
            start.after-cluster = [{ command = ["echo", "t: 7"], keep.token = "answer.t" }]
            start.after-node = [
                { command = ["echo", "{token}{name}"], keep.id = "text" },
                { if = "number == size", command = ["echo", "other"], keep.id = "text" },
            ]
            commands.snapshot.command = ["echo", "{id} {first-id} {members} {size}"]"#;
        let description = Arc::into_inner(described(text)).expect("one owner");
        let system = Described::new("a", "", description, &[("size".into(), "2".into())].into());
        let layout = layout(3);
        let send = || system.administer(AdminCommand::Snapshot, 2, &layout);
        let headers = || Vec::from_iter(system.plan.headers(&layout.nodes[1]).into_values());
        assert!(send().await.is_err_and(|error| error.ends_with("`{id}`, which no step has kept yet")));
        assert_eq!(headers(), ["n2"]);
        let preparing = async { while system.prepare(&layout).await.is_err() {} };
        timeout(Duration::from_secs(60), preparing).await.expect("the steps succeed");
        let response = send().await.expect("a response");
        assert!(response.ends_with("got `7n3 7n1 7n1,other,7n3 2`"), "{response}");
        assert_eq!(headers(), ["n2", "7"]);
    }

    #[tokio::test]
    async fn a_step_is_sent_again_only_after_its_end_or_its_own_timeout() {
        assert_eq!(starts("sleep 0.3", "").await, 1);
        assert!(starts("[ $(wc -l <$0) -gt 1 ] || exec sleep 600", ", timeout = '500ms'").await > 1);
    }
}
