//! Logging from background tasks and destructors.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Emits an event, and continues even if the application's subscriber panics. The panic hook still reports the panic.
pub(super) fn despite_panic(emit: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(emit));
}
