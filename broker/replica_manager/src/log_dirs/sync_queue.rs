//! The syncs of a log directory's logs, for the records that its journal does not take.
//!
//! Several logs sync at a time, and each is acknowledged as soon as its own sync ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use base::runtime::{Shutdown, blocking};
use futures_util::{FutureExt as _, StreamExt as _, future::join, stream::FuturesUnordered};
use protocol::TopicPartition;
use tokio::time::sleep;

use super::{LogDirHandle, SYNCING_THREADS};
use crate::{
    partition::Partition,
    sync::{Mutex, Notify},
};

/// The delay from a sync to the checkpoint of its recovery point. If the process is killed, the
/// next start recovers all records after the checkpointed recovery point.
const CHECKPOINT_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct SyncQueue {
    waiting: Mutex<Waiting>,
    sync_requested: Notify,
    checkpoint_requested: Notify,
}

/// The partitions that have requested a sync. They take turns in rounds, so that none starves.
#[derive(Debug, Default)]
struct Waiting {
    this_round: BTreeMap<TopicPartition, Arc<Partition>>,
    next_round: BTreeMap<TopicPartition, Arc<Partition>>,
}

impl Waiting {
    /// Takes the next partition whose previous sync is not among the `running` ones.
    fn take(&mut self, running: &BTreeSet<TopicPartition>) -> Option<Arc<Partition>> {
        let is_idle = |name: &&TopicPartition| !running.contains(*name);
        if !self.this_round.keys().any(|name| is_idle(&name)) {
            self.this_round.append(&mut self.next_round);
        }

        let name = self.this_round.keys().find(is_idle)?.clone();
        self.this_round.remove(&name)
    }
}

impl LogDirHandle {
    /// Queues a partition for a sync of its log.
    pub fn request_sync(&self, partition: Arc<Partition>) {
        let mut waiting = self.syncs.waiting.lock();
        let name = partition.name().clone();
        match waiting.this_round.get_mut(&name) {
            Some(queued) => *queued = partition,
            None => drop(waiting.next_round.insert(name, partition)),
        }
        self.syncs.sync_requested.notify_one();
    }

    /// Removes a partition that is about to be deleted from the queue.
    pub(crate) fn cancel_sync(&self, partition: &TopicPartition) {
        let mut waiting = self.syncs.waiting.lock();
        waiting.this_round.remove(partition);
        waiting.next_round.remove(partition);
    }

    /// Schedules a checkpoint, after a sync has moved a recovery point.
    pub(crate) fn checkpoint_soon(&self) {
        self.syncs.checkpoint_requested.notify_one();
    }

    /// Syncs the queued partitions, and checkpoints their recovery points, until the shutdown.
    pub async fn sync_loop(self: Arc<Self>, shutdown: Shutdown) {
        join(self.run_syncs(&shutdown), self.run_checkpoints(&shutdown)).await;
    }

    async fn run_syncs(&self, shutdown: &Shutdown) {
        let mut ended = pin!(shutdown.requested());
        let (mut jobs, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            while jobs.len() < SYNCING_THREADS.get() {
                let next = self.syncs.waiting.lock().take(&running);
                let Some(partition) = next else { break };
                if let Some(sync) = partition.try_begin_sync() {
                    running.insert(partition.name().clone());
                    jobs.push(blocking::spawn(move || (partition, sync.run(), sync)));
                }
            }

            tokio::select! {
                biased;
                () = &mut ended => break,
                Some(done) = jobs.next() => {
                    let (partition, result, sync) = done.expect("a sync does not panic");
                    running.remove(partition.name());
                    sync.finish(result);
                }
                () = self.syncs.sync_requested.notified() => {}
            }
        }

        // A log cannot be closed before its sync has ended.
        while let Some(done) = jobs.next().await {
            let (_, result, sync) = done.expect("a sync does not panic");
            sync.finish(result);
        }
    }

    async fn run_checkpoints(self: &Arc<Self>, shutdown: &Shutdown) {
        loop {
            let due = async {
                self.syncs.checkpoint_requested.notified().await;
                sleep(CHECKPOINT_DELAY).await;
                // This checkpoint covers the syncs that have ended meanwhile.
                let _covered = self.syncs.checkpoint_requested.notified().now_or_never();
            };
            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                () = due => self.checkpoint_on_pool().await,
            }
        }
    }
}
