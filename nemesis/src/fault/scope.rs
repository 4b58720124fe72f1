//! The scope of a fault: the kind of node or the group among which its target is chosen, as in `kill@leader:stream/3`.
//!
//! Only names are known here. [`Parts`](crate::admin::Parts) says which nodes they mean.

use serde::{Deserialize, Serialize};

use super::own::interned;
use super::{Fault, FaultError, FaultKind, Name, Shape, Strength, Target};

/// As a scope: another group than that of the situation. As the shape of a partition: the nodes of all other kinds.
pub(crate) const OTHER: Name = "other";

impl FaultKind {
    /// The kind of node or the group to which a fault is limited.
    pub fn scope(self) -> Option<&'static str> {
        self.1
    }

    /// The same kind of fault with this scope.
    #[must_use]
    pub fn within(self, scope: Option<&str>) -> FaultKind {
        FaultKind(self.0, scope.map(interned))
    }

    /// The same without a scope. Rules about faults of one kind hold across scopes, because those can share nodes.
    #[must_use]
    pub fn anywhere(self) -> FaultKind {
        self.within(None)
    }

    /// A target with this scope, as people write it.
    pub(crate) fn aimed_at(self, target: impl std::fmt::Display) -> String {
        self.1.map_or_else(|| target.to_string(), |scope| format!("{target}:{scope}"))
    }
}

impl Fault {
    /// The kind of node from which this partition cuts its target off, if it is such a one.
    pub(crate) fn cuts_off_from(&self) -> Option<Name> {
        let is_kind = |shape: &Shape| self.kind.0 == "partition" && !self.kind.shapes.contains(shape);
        self.shape.filter(is_kind).map(|shape| shape.0)
    }
}

impl Shape {
    /// The shape with this name in a plan or a ledger. It may be the name of a kind of node.
    pub(super) fn recorded(name: &str) -> Shape {
        Shape(interned(name))
    }
}

/// A fault in a plan or a ledger. These are read without their system, so any name is taken for a scope.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredFault {
    kind: FaultKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shape: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    strength: Option<Strength>,
    target: String,
}

impl From<Fault> for StoredFault {
    fn from(Fault { kind, shape, strength, target }: Fault) -> StoredFault {
        StoredFault { kind, shape: shape.map(String::from), strength, target: kind.aimed_at(target) }
    }
}

impl TryFrom<StoredFault> for Fault {
    type Error = FaultError;

    fn try_from(StoredFault { kind, shape, strength, target }: StoredFault) -> Result<Fault, FaultError> {
        let (target, scope) =
            target.split_once(':').map_or((&*target, None), |(one, scope)| (one, Some(scope)));
        let shape =
            shape.map(|name| if kind.0 == "partition" { Ok(Shape::recorded(&name)) } else { name.parse() });
        Ok(Fault {
            kind: kind.within(scope),
            shape: shape.transpose()?,
            strength,
            target: target.parse::<Target>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{FaultSpec, Vocabulary};

    #[test]
    fn a_scope_survives_commands_and_plans_and_a_wrong_one_is_named() {
        let without = "kill@all:store".parse::<FaultSpec>();
        assert!(without.is_err_and(|error| error.to_string().starts_with("unknown target `all:store`")));
        let names = Vocabulary::new(&[], vec!["store".into(), "gateway".into()], vec!["shard".into()]);
        let names = names.expect("free names");
        let error = |text: &str| names.fault(text).expect_err(text).to_string();
        for text in [
            "kill@all:store",
            "pause@majority:shard/a:1",
            "partition:gateway@leader:shard",
            "situation:restart@all:shard",
        ] {
            let spec = names.fault(text).expect(text);
            assert_eq!((spec.to_string(), FaultSpec::recorded(text).to_string()), (text.into(), text.into()));
            let fault = Fault {
                kind: spec.kind,
                shape: spec.shape,
                strength: None,
                target: spec.target.unwrap_or(Target::All),
            };
            let stored = serde_json::to_string(&fault).expect("plain data");
            assert_eq!(serde_json::from_str::<Fault>(&stored).expect(&stored), fault);
        }
        assert_eq!(
            error("kill@all:stor"),
            "unknown kind or group `stor` (hint: one of store, gateway, shard)"
        );
        assert!(error("kill@all:store/1").starts_with("unknown kind or group"));
        assert!(error("partition:shard@one").starts_with("unknown shape `shard`"));
        assert!(FaultSpec::recorded("kill@all").covers(&FaultSpec::recorded("kill@all:store")));
        assert!(!FaultSpec::recorded("kill@all:gateway").covers(&FaultSpec::recorded("kill@all:store")));
        assert!(Vocabulary::new(&[], vec!["ring".into()], Vec::new()).is_err());
    }
}
