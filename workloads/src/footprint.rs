//! What an operation touches: whether it writes, and on which keys.

use std::borrow::Cow;

use rafture_checker::effect::Effect;

use crate::operation::{Operation, Step};

/// A kind of operation. A transaction that only reads is another kind than one that writes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind {
    pub(crate) f: Cow<'static, str>,
    pub(crate) effect: Effect,
}

/// The kind of one operation, and its keys.
pub(crate) struct Footprint<'o> {
    pub(crate) kind: Kind,
    steps: &'o [Step],
}

impl<'o> Footprint<'o> {
    /// The steps decide. Only an operation without steps is judged by its name.
    pub(crate) fn of(Operation { f, steps, .. }: &'o Operation) -> Footprint<'o> {
        let effect = match steps[..] {
            [] => Effect::named(f),
            _ if steps.iter().any(|step| step.access.is_change()) => Effect::Write,
            _ => Effect::Read,
        };
        Footprint { kind: Kind { f: f.clone(), effect }, steps }
    }

    /// The keys on which it asks for service. An operation without steps has the empty key.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &'o str> + use<'o> {
        self.steps.iter().map(|step| &*step.key).chain(self.steps.is_empty().then_some(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{self, COMMIT};

    /// Reports have only the names.
    #[test]
    fn the_name_of_an_operation_says_the_same_as_its_steps() {
        for operation in workload::all().iter().flat_map(|workload| workload::sample(&**workload)) {
            let Kind { f, effect } = Footprint::of(&operation).kind;
            assert!(effect == Effect::named(&f) || f == "txn", "{operation:?}");
        }
    }

    /// After an unknown error, a read is sent again and then recorded as `fail`. A commit may have taken effect by then.
    #[test]
    fn an_operation_without_steps_can_write() {
        for (f, is_read) in [(COMMIT, false), ("kv-put", false), ("kv-range", true), ("member-range", true)] {
            assert_eq!(Operation::of_several(f, ().into(), Vec::new()).is_read(), is_read, "{f}");
        }
    }
}
