//! Whether any answer in a history could have shown a violation. If none could, every system passes, and `valid` would say nothing.
//!
//! An acknowledged write is no such answer: every model allows a write at any time. So each model names the answers that it judges.

use crate::consistency::Consistency;
use crate::history::{History, Operation, Outcome};
use crate::isolation::IsolationAnomaly;
use crate::models::{LISTS, MicroOperation, ModelKind, REGISTERS};

/// The usual names of operations that return nothing which could show a loss.
pub const BLIND: [&str; 9] =
    ["write", "put", "append", "add", "delete", "enqueue", "push", "broadcast", "remove"];

/// What a history lacks, if no answer in it could have violated `consistency`. The `model` is `None` if a program of the user judges.
pub fn missing_answer(
    history: &History,
    model: Option<ModelKind>,
    consistency: Consistency,
) -> Option<&'static str> {
    use ModelKind::*;
    let succeeded = || history.operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    let count =
        |names: &[&str]| succeeded().filter(|operation| names.contains(&history.f(operation))).count();
    // Many completions repeat the argument.
    let has_result =
        |operation: &Operation| !operation.result.is_null() && operation.result != operation.argument;
    let is_blind = |operation: &Operation| BLIND.contains(&history.f(operation));
    let reads = |operation: &&Operation| {
        let syntax = if model == Some(Append) { LISTS } else { REGISTERS };
        let lists = [operation.result, operation.argument].map(|value| history.values.as_list(value));
        let steps = lists.into_iter().flatten().flatten();
        steps.filter_map(|&step| MicroOperation::of(history, step, syntax).ok()).any(|step| step.is_read)
    };
    let has_mismatch = || {
        consistency == Consistency::Linearizable
            && history.operations.iter().any(|one| history.is_mismatch(one))
    };
    let no_read = "no read succeeded";
    let (has_answer, missing) = match model {
        None => (succeeded().any(|operation| !is_blind(operation) || has_result(operation)), no_read),
        Some(Register | Kv | Counter | Set | List | SetFull | EventualCounter) => {
            (succeeded().any(|operation| !is_blind(operation)), no_read)
        }
        Some(CasRegister | Number) => {
            let has_sum = succeeded().any(has_result);
            (count(&["read", "cas"]) > 0 || has_sum || has_mismatch(), no_read)
        }
        Some(Queue | Stack | TotalQueue) => {
            (count(&["dequeue", "pop", "drain"]) > 0, "no element was asked for with success")
        }
        Some(Bank | BankOverdraft | LongFork)
            if !IsolationAnomaly::WrongTotal.is_forbidden_by(consistency) =>
        {
            (false, "this model finds only what `snapshot-isolation` and stronger levels forbid")
        }
        Some(MultiRegister | Append | RwRegister) => {
            (succeeded().any(|operation| reads(&operation)), no_read)
        }
        Some(LongFork) => (succeeded().filter(reads).count() > 1, "fewer than two reads succeeded"),
        Some(Bank) => (count(&["read"]) > 0, no_read),
        Some(BankOverdraft) => (count(&["read"]) > 1, "fewer than two reads succeeded"),
        Some(Mutex | OwnerMutex | ReentrantMutex | FencedMutex | ReentrantFencedMutex | Lease) => {
            (succeeded().count() > 1, "fewer than two operations succeeded")
        }
        Some(Semaphore(permits) | OwnerSemaphore(permits)) => (
            count(&["acquire"]) > permits as usize || count(&["release"]) > 0,
            "no more permits were acquired than there are, and none was released",
        ),
        Some(UniqueIds) => (count(&["generate"]) > 1, "fewer than two ids were generated"),
        // Two sends can get the same offset.
        Some(Log) => (
            count(&["poll", "txn", "list_committed_offsets"]) > 0 || count(&["send"]) > 1,
            "no poll succeeded",
        ),
        Some(Watch) => (count(&["watch", "final-watch"]) > 0, "no watch succeeded"),
        // Each answer of etcd has a revision.
        Some(Echo | Etcd) => (succeeded().next().is_some(), "no operation succeeded"),
    };
    (!has_answer).then_some(missing)
}
