//! Runs work in its own task, independently of the caller's polling.

use std::future::pending;

/// Spawns `work` at once and returns a future for its result. Locks that `work` takes are released
/// even if that future is polled rarely or never again.
pub(crate) fn spawn_detached<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + Send {
    let task = tokio::spawn(work);
    async {
        match task.await {
            Ok(done) => done,
            Err(error) => {
                assert!(!error.is_panic(), "client background task panicked: {error}");
                // The runtime is shutting down and will drop the caller too.
                pending().await
            }
        }
    }
}
