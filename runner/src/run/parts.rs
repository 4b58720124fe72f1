//! What faults need to know of a cluster with kinds of nodes or groups. [`Groups`] has the answers.

use std::cell::RefCell;

use rafture_nemesis::admin::{Parts, Roles, Wish};
use rafture_workloads::systems::described::groups::{Choice, Groups, Outline};

pub(super) struct ClusterParts {
    pub(super) groups: Groups,
    /// The kind whose program `--upgrade-to` replaces, if other nodes run another one.
    under_test: Option<String>,
    client_nodes: Vec<usize>,
    /// The group of the present situation.
    focus: RefCell<Option<String>>,
}

impl ClusterParts {
    pub(super) fn new(groups: Groups, outline: &Outline, nodes: usize) -> ClusterParts {
        let tested = outline.tested.last().filter(|_| outline.tested.len() < nodes);
        let under_test = tested.map(|&node| groups.kind_of(node).to_owned());
        ClusterParts {
            groups,
            under_test,
            client_nodes: outline.client_nodes.clone(),
            focus: RefCell::default(),
        }
    }

    /// The group of a fault, or else that of the situation, or else any with data.
    fn group(&self, scope: Option<&str>) -> Option<String> {
        scope.map(str::to_owned).or_else(|| self.focus.borrow().clone()).or_else(|| self.groups.first())
    }

    pub(super) fn roles(&self, scope: Option<&str>) -> Roles {
        let [leader, leader_before, behind] =
            self.group(scope).map_or([None; 3], |one| self.groups.roles(&one));
        Roles { leader, leader_before, behind }
    }

    /// The latest leader of the group of the situation, and its term.
    pub(super) fn latest_leader(&self) -> Option<(usize, u64)> {
        self.groups.reigns(&self.group(None)?).pop().map(|reign| (reign.node, reign.term))
    }
}

impl Parts for ClusterParts {
    fn choose(
        &self,
        Wish { scope, needs_group, needs_data, node, size, other_than, seed }: Wish<'_>,
    ) -> Option<(String, Vec<usize>)> {
        self.groups.choose(Choice { scope, needs_group, needs_data, node, size, other_than, seed })
    }

    fn kind_of(&self, node: usize) -> &str {
        self.groups.kind_of(node)
    }

    fn client_nodes(&self) -> &[usize] {
        &self.client_nodes
    }

    fn focus(&self, group: Option<&str>) {
        self.groups.focus(group);
        self.focus.replace(group.map(str::to_owned));
    }

    fn can_serve(&self, healthy: &[usize]) -> bool {
        // The verdict reports a wrong `serves`.
        self.groups.can_serve(self.focus.borrow().as_deref(), healthy) == Ok(true)
    }

    fn under_test(&self) -> Option<String> {
        self.under_test.clone()
    }
}
