//! The self-checks that have failed. Each check has a name, and a test makes it fail by that name.

use std::cell::RefCell;

use crate::raft::NodeId;

/// A self-check that has failed.
#[derive(Debug, Clone)]
pub(super) struct Finding {
    pub(super) name: &'static str,
    /// What the node does wrong: a sentence without its subject.
    deed: String,
}

impl Finding {
    pub(super) fn new(name: &'static str, deed: impl Into<String>) -> Finding {
        Finding { name, deed: deed.into() }
    }

    /// The sentence for the trace.
    pub(super) fn sentence(&self, node: NodeId) -> String {
        format!("{node} {} (self-check `{}`)", self.deed, self.name)
    }
}

/// Collects the findings of one event. A check that fails does not stop the others, because each must see every step.
#[derive(Debug, Default)]
pub(super) struct Findings(RefCell<Vec<Finding>>);

impl Findings {
    /// The check `name` fails unless it `holds`.
    #[inline]
    pub(super) fn check<T: Into<String>>(&self, name: &'static str, holds: bool, deed: impl FnOnce() -> T) {
        if !holds {
            self.add(name, deed().into());
        }
    }

    #[cold]
    fn add(&self, name: &'static str, deed: String) {
        self.0.borrow_mut().push(Finding::new(name, deed));
    }

    /// All findings, in the order of their checks.
    pub(super) fn into_vec(self) -> Vec<Finding> {
        self.0.into_inner()
    }
}
