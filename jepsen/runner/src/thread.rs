//! Runs the work that takes seconds for a long history.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tokio::sync::oneshot;

/// Runs `work` on a thread of its own. Not the blocking pool: after Ctrl-C, the runtime would wait
/// for the work to end.
pub(crate) async fn off_runtime<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = oneshot::channel();
    std::thread::spawn(move || drop(sender.send(catch_unwind(AssertUnwindSafe(work)))));
    result.await.expect("the thread always sends").unwrap_or_else(|panic| resume_unwind(panic))
}
