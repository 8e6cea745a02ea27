//! Tasks whose failure stops the node.

use std::sync::Arc;

use base::{error::Error, runtime::watchdog};
use protocol::sync::Mutex;
use tokio::{sync::Notify, task::JoinHandle};

/// Tasks that the node cannot run without. An error or a panic in one of them stops the process,
/// rather than leave a broker that only looks healthy.
#[derive(Clone, Debug, Default)]
pub(super) struct CriticalTasks {
    failure: Arc<Mutex<Option<Error>>>,
    wake: Arc<Notify>,
}

impl CriticalTasks {
    pub(super) fn spawn(
        &self,
        task: &'static str,
        future: impl Future<Output = Result<(), Error>> + Send + 'static,
    ) -> JoinHandle<()> {
        let critical_tasks = self.clone();
        let running = tokio::spawn(watchdog::watched(task, Box::pin(future)));
        tokio::spawn(async move {
            if let Err(error) = running.await.unwrap_or(Err(Error::Bug(task))) {
                critical_tasks.failure.lock().get_or_insert(error);
                critical_tasks.wake.notify_one();
            }
        })
    }

    /// Waits for the first failure, and returns it to one caller.
    pub(super) async fn failed(&self) -> Error {
        loop {
            if let Some(error) = self.failure.lock().take() {
                return error;
            }
            self.wake.notified().await;
        }
    }
}
