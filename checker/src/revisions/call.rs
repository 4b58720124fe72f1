//! An operation as a call of etcd's API, and the steps of a transaction.

use super::message::Message;
use crate::history::{Datum, History, Operation, Outcome};
use crate::question::ShapeError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
    Compact,
    LeaseGrant,
    LeaseRevoke,
    Watch,
    Defragment,
    HashKv,
    AuthEnable,
    UserGrantRole,
    RoleDelete,
}

/// The `f` of each method.
pub(super) const METHODS: [(&str, Method); 15] = [
    ("kv-range", Method::Range),
    ("member-range", Method::Range),
    ("kv-put", Method::Put),
    ("kv-delete", Method::DeleteRange),
    ("kv-txn", Method::Txn),
    ("kv-read-txn", Method::Txn),
    ("kv-compact", Method::Compact),
    ("lease-grant", Method::LeaseGrant),
    ("lease-revoke", Method::LeaseRevoke),
    ("watch-stream", Method::Watch),
    ("member-defragment", Method::Defragment),
    ("member-hashes", Method::HashKv),
    ("auth-enable", Method::AuthEnable),
    ("role-grant", Method::UserGrantRole),
    ("role-delete", Method::RoleDelete),
];

/// A request with its response, alone or within a transaction.
#[derive(Clone, Copy)]
pub(super) struct Step<'h> {
    pub(super) method: Method,
    pub(super) request: Message<'h>,
    /// It is missing if the outcome is unknown, or if its branch was not taken.
    pub(super) response: Message<'h>,
}

pub(super) struct Call<'h> {
    pub(super) operation: &'h Operation,
    pub(super) step: Step<'h>,
    /// The revision in the header of its response; 0 if there is none.
    pub(super) revision: i64,
    /// Whether the response shows that the call has made this revision.
    pub(super) has_written: bool,
}

impl<'h> Call<'h> {
    pub(super) fn of(history: &'h History, operation: &'h Operation) -> Result<Call<'h>, ShapeError> {
        let f = history.f(operation);
        let error = |problem: String| {
            let message = format!("invalid `{f}` of etcd: {problem} (hint: docs/etcd.md has the format)");
            ShapeError { line: operation.line(), message }
        };
        let known = METHODS.iter().find(|(name, _)| *name == f);
        let &(_, method) = known.ok_or_else(|| error("there is no such operation".into()))?;
        let request = Message { values: &history.values, datum: operation.argument };
        let response = request.with(operation.result);
        request.validate().and_then(|()| response.validate()).map_err(error)?;
        let step = Step { method, request, response };
        let mut call = Call { operation, step, revision: response.store_revision(), has_written: false };
        if call.is_kv() && call.has_succeeded() {
            if call.revision < 1 {
                return Err(error("the response has no `header.revision`".into()));
            }
            let writes = |leaf: &Step<'_>| leaf.method == Method::Put || leaf.response.number("deleted") > 0;
            call.has_written = step.taken_leaves().iter().any(writes);
        }
        Ok(call)
    }

    /// Whether it reads or writes keys.
    pub(super) fn is_kv(&self) -> bool {
        matches!(self.step.method, Method::Range | Method::Put | Method::DeleteRange | Method::Txn)
    }

    /// The error with which etcd rejected the request because of its state; else empty.
    pub(super) fn error(&self) -> &'h str {
        self.step.response.text("error")
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.operation.outcome == Outcome::Ok && self.error().is_empty()
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.operation.outcome == Outcome::Info
    }

    pub(super) fn may_have_effect(&self) -> bool {
        self.has_succeeded() || self.is_unknown()
    }

    /// Whether a member answers it from its own copy, however old that is.
    pub(super) fn is_serializable(&self) -> bool {
        self.step.all_leaves().iter().all(|leaf| leaf.request.flag("serializable"))
    }

    /// The position of its invocation among the events.
    pub(super) fn start(&self) -> u32 {
        self.operation.invoked_at
    }

    /// The position of its completion. A call with an unknown outcome never ends.
    pub(super) fn end(&self) -> u32 {
        self.operation.completed_at().filter(|_| !self.is_unknown()).unwrap_or(u32::MAX)
    }
}

impl<'h> Step<'h> {
    /// The steps in one branch of a transaction.
    pub(super) fn branch(self, succeeded: bool) -> Vec<Step<'h>> {
        const KINDS: [(Method, &str, &str); 4] = [
            (Method::Range, "request_range", "response_range"),
            (Method::Put, "request_put", "response_put"),
            (Method::DeleteRange, "request_delete_range", "response_delete_range"),
            (Method::Txn, "request_txn", "response_txn"),
        ];
        let is_taken = self.response.flag("succeeded") == succeeded;
        let mut responses = self.response.list("responses").into_iter().filter(|_| is_taken);
        let step = |asked: Message<'h>| {
            let answered = responses.next().unwrap_or(asked.with(Datum::NULL));
            let (method, request, response) =
                KINDS.into_iter().find(|(_, name, _)| asked.at(name).exists())?;
            Some(Step { method, request: asked.at(request), response: answered.at(response) })
        };
        self.request
            .list(if succeeded { "success" } else { "failure" })
            .into_iter()
            .filter_map(step)
            .collect()
    }

    /// The steps that are no transactions, in order. `choose` selects the branch of each transaction, or both with `None`.
    pub(super) fn leaves(self, choose: &mut dyn FnMut(Step<'h>) -> Option<bool>) -> Vec<Step<'h>> {
        if self.method != Method::Txn {
            return vec![self];
        }
        let steps = match choose(self) {
            Some(succeeded) => self.branch(succeeded),
            None => [self.branch(true), self.branch(false)].concat(),
        };
        steps.into_iter().flat_map(|step| step.leaves(choose)).collect()
    }

    pub(super) fn all_leaves(self) -> Vec<Step<'h>> {
        self.leaves(&mut |_| None)
    }

    /// Those in the branches that the response names.
    pub(super) fn taken_leaves(self) -> Vec<Step<'h>> {
        self.leaves(&mut |txn| Some(txn.response.flag("succeeded")))
    }
}
