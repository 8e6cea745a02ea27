//! A check, in builds with debug assertions, that the holder of a partition lock never waits for
//! the device.

use std::{cell::Cell, marker::PhantomData};

thread_local! {
    /// The number of live scopes on this thread.
    static SCOPES: Cell<u32> = const { Cell::new(0) };
}

/// While this lives, a storage call on this thread that may wait for the device panics. Page-cache
/// writes and reads stay allowed. It does nothing in builds without debug assertions.
#[derive(Debug)]
#[must_use = "the scope ends when this is dropped"]
pub struct NoWaitScope {
    /// The count is per thread, so the scope must not be `Send`.
    _thread: PhantomData<*const ()>,
}

impl NoWaitScope {
    /// Starts a scope. Scopes may nest.
    #[inline]
    pub fn enter() -> Self {
        if cfg!(debug_assertions) {
            SCOPES.set(SCOPES.get() + 1);
        }
        Self { _thread: PhantomData }
    }
}

impl Drop for NoWaitScope {
    #[inline]
    fn drop(&mut self) {
        if cfg!(debug_assertions) {
            SCOPES.set(SCOPES.get() - 1);
        }
    }
}

/// Called on every path that may wait for the device.
#[track_caller]
pub(crate) fn assert_may_wait() {
    debug_assert_eq!(SCOPES.get(), 0, "waiting for the device under a partition lock");
}
