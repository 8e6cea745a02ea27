//! A fetcher's responses that wait for the device: for a segment roll, or a truncation. They continue on
//! their own tasks, so that a stalled partition holds up none of the fetcher's other partitions.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{limit, variation::Limit};
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout},
};

use super::Key;
use crate::partition::FetchOutcome;

/// How many responses may be pending. Each holds its records in memory; at the limit the fetcher waits.
const PENDING_MAX: Limit = limit!(64, 1..=4);

/// How long the next fetch waits for new writes or syncs before it leaves their partitions out.
pub(super) const DEVICE_WAIT_MAX: Duration = Duration::from_millis(50);

/// The pending writes, each with the fetcher's `Context` for its result.
#[derive(Debug)]
pub(super) struct PendingWrites<Context> {
    tasks: BTreeMap<Key, Pending<Context>>,
}

#[derive(Debug)]
struct Pending<Context> {
    context: Context,
    task: JoinHandle<FetchOutcome>,
    awaited_until: Instant,
}

/// A write that is no longer pending.
#[derive(Debug)]
pub(super) struct FinishedWrite<Context> {
    pub(super) key: Key,
    pub(super) context: Context,
    pub(super) outcome: FetchOutcome,
}

impl<Context> PendingWrites<Context> {
    pub(super) fn new() -> Self {
        Self { tasks: BTreeMap::new() }
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.tasks.contains_key(key)
    }

    /// Runs a write. Returns its result, unless it has to wait and is pending now.
    pub(super) async fn run(
        &mut self,
        key: Key,
        context: Context,
        mut write: BoxFuture<'static, FetchOutcome>,
    ) -> Option<(Context, FetchOutcome)> {
        if let Some(outcome) = (&mut write).now_or_never() {
            return Some((context, outcome));
        }
        if self.tasks.len() >= PENDING_MAX.get() {
            return Some((context, write.await));
        }
        let (task, awaited_until) = (tokio::spawn(write), Instant::now() + DEVICE_WAIT_MAX);
        self.tasks.insert(key, Pending { context, task, awaited_until });
        None
    }

    /// The writes that have finished, after a short wait for the new ones.
    pub(super) async fn finished(&mut self) -> Vec<FinishedWrite<Context>> {
        let mut finished = Vec::new();
        for (key, mut pending) in std::mem::take(&mut self.tasks) {
            let joined = match pending.awaited_until.checked_duration_since(Instant::now()) {
                Some(wait) => timeout(wait, &mut pending.task).await.ok(),
                None => (&mut pending.task).now_or_never(),
            };
            match joined {
                Some(outcome) => {
                    let outcome = outcome.unwrap_or(FetchOutcome::Failed);
                    finished.push(FinishedWrite { key, context: pending.context, outcome });
                }
                None => drop(self.tasks.insert(key, pending)),
            }
        }
        finished
    }
}
