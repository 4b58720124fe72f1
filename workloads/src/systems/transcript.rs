//! What was sent to nodes and what they answered, word for word, for `rafture doctor`. During a run nobody listens, and nothing is kept.

use std::cell::RefCell;

use super::outcome::shortened;

/// A user takes the names of the fields from this line, and a status often has dozens of them.
const LETTERS_MAX: usize = 1000;

tokio::task_local! {
    static LINES: RefCell<Vec<String>>;
}

/// Notes a request.
pub(super) fn sent(text: impl FnOnce() -> String) {
    note('>', text);
}

/// Notes an answer.
pub(super) fn received(text: impl FnOnce() -> String) {
    note('<', text);
}

fn note(mark: char, text: impl FnOnce() -> String) {
    // An error says that nobody listens.
    let _ = LINES
        .try_with(|lines| lines.borrow_mut().push(format!("{mark} {}", shortened(&text(), LETTERS_MAX))));
}

/// The result of `task`, and what it has sent and received.
pub(super) async fn of<T>(task: impl Future<Output = T>) -> (T, Vec<String>) {
    LINES.scope(RefCell::default(), async { (task.await, LINES.with(RefCell::take)) }).await
}
