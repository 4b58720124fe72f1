//! Turns a panic of simulated code into a result, so that a run has a verdict in any case.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

/// Says by the path of a source file whether a panic in it is caught.
type Filter = fn(&str) -> bool;

thread_local! {
    static FILTER: Cell<Option<Filter>> = const { Cell::new(None) };
    /// The first panic that the filter has accepted.
    static CAUGHT: RefCell<Option<String>> = const { RefCell::new(None) };
}

static HOOK: Once = Once::new();

/// Calls `simulate`. A panic in a file that `is_caught` accepts is not printed, and other panics go on.
///
/// # Errors
/// The place and the message of the panic. It counts even if the simulated code has caught it, as a runtime does for its tasks.
pub fn catch<T>(is_caught: Filter, simulate: impl FnOnce() -> T) -> Result<T, String> {
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let file = info.location().map_or("", |place| place.file());
            if FILTER.get().is_some_and(|is_caught| is_caught(file)) {
                CAUGHT.with_borrow_mut(|caught| _ = caught.get_or_insert_with(|| describe(info)));
            } else {
                usual(info);
            }
        }));
    });
    let outer = FILTER.replace(Some(is_caught));
    let result = panic::catch_unwind(AssertUnwindSafe(simulate));
    FILTER.set(outer);
    match (CAUGHT.take(), result) {
        (Some(panic), _) => Err(panic),
        (None, Ok(value)) => Ok(value),
        (None, Err(payload)) => panic::resume_unwind(payload),
    }
}

fn describe(info: &PanicHookInfo<'_>) -> String {
    let message = info.payload_as_str().unwrap_or("no message").replace('\n', " ");
    let Some(place) = info.location() else { return message };
    // The folders before the crate differ from machine to machine.
    let crate_start = place.file().rfind("/src/").and_then(|src| place.file()[..src].rfind('/'));
    format!("{}:{}: {message}", &place.file()[crate_start.map_or(0, |slash| slash + 1)..], place.line())
}
