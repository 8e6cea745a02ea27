//! Restarts a long-running task after a panic.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::{task::JoinHandle, time::sleep};

use super::{Shutdown, watchdog};
use crate::runtime::log::error;

/// Runs tasks until a shutdown signal, and restarts those that panic. The partition that caused the
/// panic is offline by then, and the task continues with the others.
#[derive(Clone, Debug)]
pub struct Supervisor {
    pub until: Shutdown,
    pub restart_backoff: Duration,
}

impl Supervisor {
    /// Spawns `task()`, which must never return. The handle completes once the task is aborted.
    pub fn spawn<Task>(
        &self,
        name: &'static str,
        task: impl Fn() -> Task + Send + 'static,
    ) -> JoinHandle<()>
    where
        Task: Future<Output = ()> + Send + 'static,
    {
        self.spawn_boxed(name, Box::new(move || Box::pin(task())))
    }

    fn spawn_boxed(
        &self,
        name: &'static str,
        task: Box<dyn Fn() -> BoxFuture<'static, ()> + Send>,
    ) -> JoinHandle<()> {
        let Self { until, restart_backoff } = self.clone();
        tokio::spawn(async move {
            loop {
                let mut running = tokio::spawn(watchdog::watched(name, task()));
                tokio::select! {
                    biased;
                    () = until.requested() => {
                        running.abort();
                        let _aborted = running.await;
                        return;
                    }
                    _panic = &mut running => error!(task = name, "task panicked; restarting it"),
                }
                sleep(restart_backoff).await;
            }
        })
    }
}
