//! What an administrator does to a described cluster: the steps of `[start]` around its first start, and `[commands]`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde::Deserialize;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::Described;
use super::description::Description;
use super::question::{Asker, At, NO_ANSWER, Question};
use crate::systems::outcome::excerpt;
use crate::systems::{AdminCommand, Layout, leader};

/// How long nodes have to say who leads.
const LEADER_TIMEOUT: Duration = Duration::from_millis(300);

/// After this time, the caller learns that a step still runs. So it can look for crashes meanwhile, and can name the step.
const STEP_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Commands {
    remove: Option<Question>,
    add: Option<Question>,
    transfer: Option<Question>,
    snapshot: Option<Question>,
    /// A node starts before `add`, and not after it.
    pub(super) add_needs_running_node: bool,
}

impl Commands {
    /// All commands with their keys, and their questions if they are described.
    pub(super) fn all(&self) -> [(AdminCommand, &'static str, Option<&Question>); 4] {
        [
            (AdminCommand::Remove, "remove", self.remove.as_ref()),
            (AdminCommand::Add, "add", self.add.as_ref()),
            (AdminCommand::Transfer, "transfer", self.transfer.as_ref()),
            (AdminCommand::Snapshot, "snapshot", self.snapshot.as_ref()),
        ]
    }

    pub(super) fn all_mut(&mut self) -> impl Iterator<Item = &mut Question> {
        [&mut self.remove, &mut self.add, &mut self.transfer, &mut self.snapshot].into_iter().flatten()
    }

    pub(super) fn get(&self, command: AdminCommand) -> Option<&Question> {
        self.all().into_iter().find(|(known, ..)| *known == command)?.2
    }

    /// Those that are described.
    pub(super) fn described(&self) -> &'static [AdminCommand] {
        use AdminCommand::{Add, Remove, Snapshot, Transfer};
        // `add` and `remove` come only together.
        match (self.add.is_some(), self.transfer.is_some(), self.snapshot.is_some()) {
            (false, false, false) => &[],
            (false, false, true) => &[Snapshot],
            (false, true, false) => &[Transfer],
            (false, true, true) => &[Transfer, Snapshot],
            (true, false, false) => &[Remove, Add],
            (true, false, true) => &[Remove, Add, Snapshot],
            (true, true, false) => &[Remove, Add, Transfer],
            (true, true, true) => &[Remove, Add, Transfer, Snapshot],
        }
    }
}

/// Which node gets a command, unless the description says so. A node makes its own snapshots. Everything else is up to the leader.
pub(super) fn usual_receiver(command: AdminCommand) -> At {
    if command == AdminCommand::Snapshot { At::Node } else { At::Leader }
}

/// How far the steps after the start are.
#[derive(Default)]
pub(super) struct Steps {
    done: usize,
    /// The next step, if it was sent and has not ended.
    running: Option<JoinHandle<Result<String, String>>>,
    /// The first answer to the next step. If the step works only once, the later answers do not say what went wrong.
    first_refusal: Option<String>,
}

/// A step after the start.
#[derive(Clone, Copy)]
struct Step {
    /// Finds its question. A step that outlives its caller cannot borrow one.
    question: fn(&Description, usize) -> Option<&Question>,
    number: usize,
    usual: At,
    node: usize,
}

impl Drop for Steps {
    fn drop(&mut self) {
        if let Some(running) = &self.running {
            running.abort();
        }
    }
}

/// Asks the node `asked` a question about `node`, and returns the answer as a sentence.
async fn ask(
    description: &Arc<Description>,
    question: &Question,
    (asked, node): (usize, usize),
    layout: Layout,
) -> Result<String, String> {
    let name = layout.nodes[asked].name.clone();
    let answer = Asker::new(description, &layout.into(), asked).ask(question, node).await;
    answer.map(|answer| format!("{name}: {answer}")).map_err(|error| format!("{name}: {error}"))
}

impl Described {
    /// The node that gets a question about `node`.
    async fn receiver(
        &self,
        question: &Question,
        usual: At,
        node: usize,
        layout: &Layout,
    ) -> Result<usize, String> {
        Ok(match question.at.unwrap_or(usual) {
            At::Node => node,
            At::Leader => leader(self, layout, LEADER_TIMEOUT).await.ok_or("no node leads")?.0,
        })
    }

    /// Asks a question about a node, and returns the answer as a sentence.
    pub(super) async fn carry_out(
        &self,
        question: &Question,
        usual: At,
        node: usize,
        layout: &Layout,
    ) -> Result<String, String> {
        let asked = self.receiver(question, usual, node, layout).await?;
        ask(&self.description, question, (asked, node), layout.clone()).await
    }

    pub(super) async fn run_steps_before(&self, layout: &Layout) -> Result<(), String> {
        *self.steps.lock().await = Steps::default();
        for step in &self.description.start.before_cluster {
            if let Some(shared) = layout.nodes[0].folder.parent() {
                std::fs::create_dir_all(shared).map_err(|error| excerpt(&error.to_string()))?;
            }
            self.carry_out(step, At::Node, 0, layout).await?;
        }
        Ok(())
    }

    /// Takes the steps after the start that are not done yet, adds the nodes that are no founders, and waits until all are ready.
    pub(super) async fn run_steps_after(&self, layout: &Layout) -> Result<(), String> {
        let (start, nodes) = (&self.description.start, layout.nodes.len());
        let mut changes: Vec<Step> = Vec::new();
        for number in 0..start.after_cluster.len() {
            changes.push(Step {
                question: |all, number| all.start.after_cluster.get(number),
                number,
                usual: At::Node,
                node: 0,
            });
        }
        for node in (self.founders.load(Relaxed)..nodes).filter(|_| self.description.commands.add.is_some()) {
            changes.push(Step {
                question: |all, _| all.commands.add.as_ref(),
                number: 0,
                usual: At::Leader,
                node,
            });
        }
        for (number, node) in
            (0..start.after_node.len()).flat_map(|number| (0..nodes).map(move |node| (number, node)))
        {
            changes.push(Step {
                question: |all, number| all.start.after_node.get(number),
                number,
                usual: At::Node,
                node,
            });
        }
        let mut steps = self.steps.lock().await;
        while let Some(&step) = changes.get(steps.done) {
            self.finish(step, &mut steps, layout).await?;
            (steps.done, steps.first_refusal) = (steps.done + 1, None);
        }
        // A node that a fault hits while it joins would make the start a matter of chance.
        let Some(ready) = start.ready.as_ref().or(self.description.status_question()) else { return Ok(()) };
        for node in steps.done - changes.len()..nodes {
            self.carry_out(ready, At::Node, node, layout).await?;
            steps.done += 1;
        }
        Ok(())
    }

    /// Sends a step unless it runs already, and waits a while for its end. A step may work only once, so it goes on when its caller
    /// stops waiting.
    async fn finish(&self, step: Step, steps: &mut Steps, layout: &Layout) -> Result<(), String> {
        let Step { question, number, usual, node } = step;
        let found = question(&self.description, number).expect("the step exists");
        let running = match &mut steps.running {
            Some(running) => running,
            idle @ None => {
                let asked = self.receiver(found, usual, node, layout).await?;
                let (description, layout) = (Arc::clone(&self.description), layout.clone());
                idle.insert(tokio::spawn(async move {
                    let question = question(&description, number).expect("the step exists");
                    ask(&description, question, (asked, node), layout).await
                }))
            }
        };
        let Ok(ended) = timeout(STEP_WAIT, running).await else {
            let texts: Vec<String> = found.texts().into_iter().filter(|text| !text.is_empty()).collect();
            return Err(format!(
                "{}: the step `{}` has not ended (hint: a higher `start.timeout`; with a `timeout` of its own, a step is sent again)",
                layout.nodes[node].name,
                excerpt(&texts.join(" "))
            ));
        };
        steps.running = None;
        let Err(error) = ended.map_err(|error| error.to_string())? else { return Ok(()) };
        if steps.first_refusal.is_none() && !error.contains(NO_ANSWER) {
            steps.first_refusal = Some(error.clone());
        }
        Err(match steps.first_refusal.as_ref().filter(|first| **first != error) {
            Some(first) => format!("{error}; at first {first}"),
            None => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{described, layout};
    use super::*;

    /// Prepares a cluster whose only step is this script, with a caller that never waits for long. Returns how often it was started.
    async fn starts(script: &str, keys: &str) -> usize {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = format!(
            "client = 'resp'\nnode.command = ['a']\nstart.after-node = [{{ command = ['sh', '-c', 'echo >>$0; {script}', '{}']{keys} }}]",
            file.path().display()
        );
        let description = Arc::into_inner(described(&text)).expect("one owner");
        let (system, layout) = (Described::new("a", description), layout(1));
        let preparing = async {
            while timeout(Duration::from_millis(20), system.run_steps_after(&layout)).await != Ok(Ok(())) {}
        };
        timeout(Duration::from_secs(60), preparing).await.expect("the step succeeds");
        std::fs::read(file.path()).expect("a file").len()
    }

    #[tokio::test]
    async fn a_step_is_sent_again_only_after_its_end_or_its_own_timeout() {
        assert_eq!(starts("sleep 0.3", "").await, 1);
        assert!(starts("[ $(wc -l <$0) -gt 1 ] || exec sleep 600", ", timeout = '500ms'").await > 1);
    }
}
