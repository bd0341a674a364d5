//! Silences rusqlite panics that a client can trigger at will. They are caught and become ordinary results.
//!
//! INVARIANT: these panics are not printed, or every statement of a request could write to the node's log.
//! Tested by `input_that_makes_rusqlite_panic_is_answered_and_not_logged`.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

/// The message of a panic that rusqlite catches itself before it calls the policy. The statement is refused.
const NO_UTF8: &str = "received non-utf8 string as authorizer";

thread_local! {
    static IS_EXPECTED: Cell<bool> = const { Cell::new(false) };
}

/// Installs the process-wide panic hook. It must be called before a client's statement runs.
pub(super) fn hush_expected_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !is_expected(panic) {
                print(panic);
            }
        }));
    });
}

fn is_expected(panic: &PanicHookInfo<'_>) -> bool {
    IS_EXPECTED.get()
        || panic
            .payload_as_str()
            .is_some_and(|text| text.starts_with(NO_UTF8))
}

/// None if `work` panics.
pub(super) fn catch_expected_panic<T>(work: impl FnOnce() -> T) -> Option<T> {
    IS_EXPECTED.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_EXPECTED.set(false);
    result.ok()
}
