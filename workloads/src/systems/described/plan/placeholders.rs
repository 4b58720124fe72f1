//! The placeholders for nodes and their places, such as `{name}` and `{members}`.
//!
//! Texts may be programs of a shell or of Python, whose own variables stand in braces, too. So each new placeholder has a `-` in its name.

use std::net::SocketAddr;

use super::{Plan, certificates};
use crate::systems::described::file::Description;
use crate::systems::described::file::expression::shown;
use crate::systems::described::file::probe::Probe;
use crate::systems::described::file::values::filled;
use crate::systems::{Layout, NodeLayout};

impl Description {
    /// Whether a string has a placeholder for other nodes.
    pub(super) fn names_others(&self, text: &str) -> bool {
        let mut of_kinds = self.kinds.0.iter().map(|(name, _)| format!("{{{name}-members}}"));
        text.contains("{members}") || text.contains("{others}") || of_kinds.any(|name| text.contains(&name))
    }
}

impl Plan {
    /// Whether a node is started with this placeholder.
    pub(crate) fn passes_on(&self, placeholder: &str) -> bool {
        self.file.texts().any(|text| text.contains(placeholder))
    }

    /// Whether the nodes can learn of each other. Otherwise they would be separate stores.
    pub(crate) fn connects_nodes(&self) -> bool {
        let start = &self.file.start;
        let steps = start.before_cluster.iter().chain(&start.after_cluster).chain(&start.after_each_start);
        let mut texts = self.file.texts().cloned().chain(steps.flat_map(Probe::texts));
        let is_named = texts.any(|text| self.file.names_others(&text) || text.contains("{first-"));
        is_named || !self.file.kinds.0.is_empty() || start.founders.is_some() || !start.after_node.is_empty()
    }

    /// Replaces the placeholders in a text for a node.
    pub(crate) fn fill(&self, text: &str, node: usize, layout: &Layout) -> String {
        if !text.contains('{') {
            return text.to_owned();
        }
        let own = &layout.nodes[node];
        // Proxies can stand between nodes, so each node has its own view of the others.
        let seen =
            layout.nodes.iter().zip(&own.peers).map(|(other, &peer)| NodeLayout { peer, ..other.clone() });
        let seen: Vec<NodeLayout> = seen.collect();
        let listed = |nodes: &mut dyn Iterator<Item = &NodeLayout>, separator| {
            Vec::from_iter(nodes.map(|other| self.member(other))).join(separator)
        };
        // The values of a kind can have placeholders themselves.
        let (setup, size) = (self.file.setup_of(own), layout.nodes.len());
        let text = filled(text, &Vec::from_iter(setup.values().map(|(name, value)| (name, shown(&value)))));
        let mut text = filled(&text, &self.launched.lock().expect("no panic with the lock"))
            .replace("{members}", &listed(&mut seen.iter(), setup.separator))
            .replace(
                "{others}",
                &listed(&mut seen.iter().filter(|other| other.name != own.name), setup.separator),
            )
            .replace("{node-count}", &size.to_string());
        for kind in self.file.setups().filter(|setup| setup.kind.is_some()) {
            let (name, nodes) =
                (kind.name, seen.get(self.file.nodes_of(kind.number, size)).unwrap_or_default());
            text = text.replace(&format!("{{{name}-members}}"), &listed(&mut nodes.iter(), kind.separator));
            text = text.replace(&format!("{{{name}-count}}"), &nodes.len().to_string());
        }
        let text = self.fill_node(&text, "first-", seen.first().unwrap_or(own));
        self.fill_node(&text, "", own)
    }

    /// How a node appears in `{members}`.
    pub(crate) fn member(&self, node: &NodeLayout) -> String {
        self.fill_node(self.file.setup_of(node).member, "", node)
    }

    /// Replaces the placeholders that are about one node, and whose names begin with `prefix`.
    pub(crate) fn fill_node(&self, text: &str, prefix: &str, node: &NodeLayout) -> String {
        if !text.contains(&format!("{{{prefix}")) {
            return text.to_owned();
        }
        let own = [
            ("name", node.name.clone()),
            ("number", node.name.trim_start_matches('n').to_owned()),
            ("folder", node.data().display().to_string()),
            ("node-folder", node.folder.display().to_string()),
            ("cluster-folder", node.folder.parent().unwrap_or(&node.folder).display().to_string()),
            ("trace-file", node.folder.join("trace.jsonl").display().to_string()),
        ];
        let mut values = Vec::from(own.map(|(name, value)| (format!("{prefix}{name}"), value)));
        for (name, address) in self.addresses(node) {
            values.push((format!("{prefix}{name}"), address.to_string()));
            values.push((format!("{prefix}{name}-host"), address.ip().to_string()));
            values.push((format!("{prefix}{name}-port"), address.port().to_string()));
        }
        if !self.file.kinds.0.is_empty() {
            let of_kind = self
                .file
                .setup_of(node)
                .values()
                .map(|(name, value)| (format!("{prefix}{name}"), shown(&value)));
            values.splice(..0, of_kind);
        }
        if self.file.tls.is_some() {
            let files = certificates::PLACEHOLDERS.into_iter().zip(certificates::files(node));
            values.extend(files.map(|(name, file)| (format!("{prefix}{name}"), file.display().to_string())));
        }
        self.fill_values(&filled(text, &values), prefix, node)
    }

    /// The addresses of a node, each with the name of its port.
    pub(crate) fn addresses(&self, node: &NodeLayout) -> impl Iterator<Item = (&str, SocketAddr)> {
        let following = (1..).map(|distance| SocketAddr::new(node.peer.ip(), node.peer.port() + distance));
        let further = self.file.node.ports.iter().map(String::as_str).zip(following);
        [("client", node.client), ("peer", node.peer)].into_iter().chain(further)
    }
}

#[cfg(test)]
mod tests {
    use crate::systems::described::tests::{described, layout};

    #[test]
    fn placeholders_are_replaced() {
        let description = described(
            r#"client = "resp"
            node = { command = ["a", "{others}", "{gossip}"], member = "{name}=http://{peer}", separator = " ", ports = ["gossip"] }"#,
        );
        let mut layout = layout(2);
        layout.nodes[0].peers[1].set_port(9002);
        for (text, expected) in [
            ("{name} {number} {client-port} {peer} {folder}/x", "n1 1 7001 127.0.0.1:8001 /nodes/n1/data/x"),
            ("{members}", "n1=http://127.0.0.1:8001 n2=http://127.0.0.1:9002"),
            ("{others}", "n2=http://127.0.0.1:9002"),
            ("{node-count} {gossip-port} {first-gossip} ${nodes}", "2 8002 127.0.0.1:8002 ${nodes}"),
            ("{trace-file} {cluster-folder}", "/nodes/n1/trace.jsonl /nodes"),
        ] {
            assert_eq!(description.fill(text, 0, &layout), expected);
        }
    }
}
