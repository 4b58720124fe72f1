//! The names that one system adds to the text form of faults: its own faults, its kinds of nodes, and its tables of groups.

use super::scope::OTHER;
use super::{FaultError, FaultKind, FaultSpec, Shape, Target, kinds};

/// The default has only the built-in names.
#[derive(Debug, Clone, Default)]
pub struct Vocabulary {
    /// Each with its default scope and target.
    own: Vec<FaultSpec>,
    kinds: Vec<String>,
    tables: Vec<String>,
}

impl Vocabulary {
    /// Each of the `own` faults has a name, and perhaps a default target.
    ///
    /// # Errors
    /// A sentence about the first name that is taken, or the first target that is wrong.
    pub fn new(
        own: &[(String, Option<String>)],
        node_kinds: Vec<String>,
        tables: Vec<String>,
    ) -> Result<Vocabulary, String> {
        let partition = FaultKind::recorded("partition");
        if let Some(name) =
            node_kinds.iter().find(|name| partition.shapes.iter().any(|shape| shape.0 == *name))
        {
            return Err(format!(
                "`kinds.{name}` has the name of a shape of `partition` (hint: another name)"
            ));
        }
        let mut all = Vocabulary { own: Vec::new(), kinds: node_kinds, tables };
        for (name, target) in own {
            if name == "none" || kinds().any(|kind| kind.0 == name) {
                return Err(format!("`faults.{name}` has the name of a built-in fault (hint: another name)"));
            }
            let wrong = |error| format!("`faults.{name}.target`: {error}");
            let split = target.as_deref().map(|target| all.split_scope(target));
            let (target, scope) = split.transpose().map_err(wrong)?.unzip();
            let target = target.map(str::parse).transpose().map_err(wrong)?;
            if let Some(Target::Link(_) | Target::Node(_)) = target {
                return Err(format!("`faults.{name}.target` cannot name a node (hint: --faults {name}@n1)"));
            }
            all.own.push(FaultSpec {
                target,
                ..FaultSpec::of(FaultKind::recorded(name).within(scope.flatten()))
            });
        }
        Ok(all)
    }

    /// The kinds of the own faults.
    pub fn own_kinds(&self) -> impl Iterator<Item = FaultKind> + Clone {
        self.own.iter().map(|spec| spec.kind.anywhere())
    }

    /// An own fault gets the default scope and target for what it leaves open.
    pub fn completed(&self, spec: FaultSpec) -> FaultSpec {
        let Some(usual) = self.own.iter().find(|usual| usual.is(spec.kind.0)) else { return spec };
        let kind = spec.kind.within(spec.kind.scope().or(usual.kind.scope()));
        FaultSpec { kind, target: spec.target.or(usual.target), ..spec }
    }

    /// The shapes of a partition that cut its target off from one kind of node.
    pub(super) fn kinds_as_shapes(&self) -> Vec<Shape> {
        let other = (self.kinds.len() > 1).then_some(OTHER);
        self.kinds.iter().map(String::as_str).chain(other).map(Shape::recorded).collect()
    }

    /// Splits a text such as `leader:stream/3`. Without kinds and groups, all of it is the target.
    pub(super) fn split_scope<'t>(&self, target: &'t str) -> Result<(&'t str, Option<&'t str>), FaultError> {
        let mut known = [&self.kinds[..], &self.tables[..]].concat();
        let Some((target, scope)) = target.split_once(':').filter(|_| !known.is_empty()) else {
            return Ok((target, None));
        };
        let is_known = match scope.split_once('/') {
            Some((table, id)) => !id.is_empty() && self.tables.iter().any(|name| name == table),
            None => scope == OTHER || known.iter().any(|name| name == scope),
        };
        known.dedup();
        let unknown =
            || FaultError::Unknown { what: "kind or group", name: scope.into(), known: known.join(", ") };
        is_known.then_some((target, Some(scope))).ok_or_else(unknown)
    }
}
