//! The leaders' work on their remote logs. Kafka's `RemoteLogManager`.
//!
//! Each tiered replica has a task, which is idle unless the replica leads. It is aborted when the leader epoch
//! ends. That is safe at any point: an unfinished write is like one that lands late.

mod description;
mod leader;
mod loading;
mod registration;
mod rollback;
mod sweeper;
mod takeover;
mod trash;
mod truncation;
mod upload;

use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::{
    cluster::{ClusterView, ReadBarrier},
    config::BrokerConfig,
    remote_storage::{Pace, RemoteStorage, Slots},
    runtime::{Supervisor, log::error},
};
use bytes::Bytes;
use client::env::Entropy;
use futures_util::FutureExt as _;
use protocol::{BrokerEpoch, ErrorCode, LeaderEpoch, Offset, limit, sync::Mutex, variation::Limit};
use registration::Registrar;
use replica::{Term, TierUpdate};
use tiering::{ObjectId, StoreError, StoreErrorKind};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

pub use trash::BucketEntry;

use super::partition::{Partition, TierSignals};
use crate::alter_partition::AlterPartitionManager;

/// How many partitions load or write a manifest at once. After a broker's failure thousands need to.
const MANIFEST_REQUESTS_MAX: Limit = limit!(64, 1..=4);

/// The reason why a step of a leader's task has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Failure {
    /// The step has to wait, for a quota or until the leadership is settled. It is not reported.
    Wait(Duration),
    /// The text for the operator.
    Problem(String),
}

impl Failure {
    const TRANSIENT: Self = Self::Wait(Duration::from_millis(50));

    fn no_controller() -> Self {
        Self::Problem("failed to confirm the manifest: no active controller responds".to_owned())
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self::Problem(error.message)
    }
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::NotLeaderOrFollower | ErrorCode::ReplicaNotAvailable => Self::TRANSIENT,
            code => Self::Problem(format!(
                "the local log is not usable until it is checked or repaired: {code}"
            )),
        }
    }
}

/// The components and limits that the tasks share.
#[derive(Debug)]
pub(crate) struct RemoteLogManager {
    config: Arc<BrokerConfig>,
    storage: Arc<RemoteStorage>,
    cluster: Arc<ClusterView>,
    alter_partition: Arc<AlterPartitionManager>,
    registrar: Registrar,
    supervisor: Supervisor,
    manifest_requests: Slots,
    copiers: Slots,
    sweepers: Slots,
    trash_downloads: Slots,
    copy_pace: Pace,
    /// When the store last refused a write of any partition for a lack of space.
    store_full_at: Mutex<Option<Instant>>,
}

impl RemoteLogManager {
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        storage: Arc<RemoteStorage>,
        cluster: Arc<ClusterView>,
        alter_partition: Arc<AlterPartitionManager>,
        entropy: Arc<dyn Entropy>,
        supervisor: Supervisor,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            storage,
            cluster,
            supervisor,
            alter_partition,
            registrar: Registrar::new(entropy),
            manifest_requests: Slots::default(),
            copiers: Slots::default(),
            sweepers: Slots::default(),
            trash_downloads: Slots::default(),
            copy_pace: Pace::default(),
            store_full_at: Mutex::default(),
        })
    }

    async fn catch_up_with_controller(&self) -> Result<(), Failure> {
        ReadBarrier::new(Arc::clone(&self.cluster))
            .wait(Instant::now())
            .await
            .map_err(|_| Failure::no_controller())
    }

    /// Starts the task of a partition that has become tiered.
    pub(crate) fn attach(self: &Arc<Self>, partition: &Arc<Partition>) {
        if let Some(signals) = partition.attach_storage(&self.storage) {
            tokio::spawn(Arc::clone(self).follow_role(Arc::clone(partition), signals));
        }
    }

    /// Runs a leader's task in each leader epoch, until the remote log or the replica ends.
    async fn follow_role(self: Arc<Self>, partition: Arc<Partition>, signals: Arc<TierSignals>) {
        loop {
            let _already_seen = signals.term_changed.notified().now_or_never();
            let ControlFlow::Continue(term) = partition.tier_term(&signals) else { return };

            let mut task = term.map(|term| {
                let (manager, partition) = (Arc::clone(&self), Arc::clone(&partition));
                let context = Context {
                    manager,
                    partition,
                    term,
                    signals: Arc::clone(&signals),
                    has_failed_write: AtomicBool::new(false),
                    is_store_full: AtomicBool::new(false),
                    is_behind_bucket: AtomicBool::new(false),
                    first_look_ended: Notify::new(),
                };
                tokio::spawn(leader::run(context))
            });

            let panicked = async {
                let Some(task) = &mut task else { return std::future::pending().await };
                let _panic = task.await;
                error!(partition = %partition.name(), "remote log task panicked; restarting it");
                sleep(self.supervisor.restart_backoff).await;
            };
            let has_ended = tokio::select! {
                biased;
                () = self.supervisor.until.requested() => true,
                () = signals.term_changed.notified() => false,
                () = panicked => false,
            };

            task.iter().for_each(tokio::task::JoinHandle::abort);
            if has_ended {
                return;
            }
        }
    }
}

/// The partition and the term that a leader's task works for.
#[derive(Debug)]
struct Context {
    manager: Arc<RemoteLogManager>,
    partition: Arc<Partition>,
    term: Term,
    signals: Arc<TierSignals>,
    /// Whether an attempt to write has failed. It may still land, even after its retry and its deletion.
    has_failed_write: AtomicBool,
    /// Whether the store has refused the last write for a lack of space.
    is_store_full: AtomicBool,
    /// Whether the bucket has shown that the local log lacks tiered records.
    is_behind_bucket: AtomicBool,
    /// Notified when a cleanly elected replica takes its role, with or without the manifest.
    first_look_ended: Notify,
}

impl Context {
    fn storage(&self) -> &Arc<RemoteStorage> {
        &self.manager.storage
    }

    /// The leader epoch and the broker epoch to write under, if the metadata shows that this process leads. After
    /// a restart it may at first show the previous process as the leader.
    fn writer(&self) -> Result<(LeaderEpoch, BrokerEpoch), Failure> {
        let cluster = &self.manager.cluster;
        let (image, (topic_id, index)) = (cluster.metadata.image(), self.partition.key());
        let (leader_epoch, broker_epoch) = (self.term.leader_epoch, cluster.broker_epoch());
        let leads =
            image.topics().partition(topic_id, index).is_some_and(|it| {
                it.leader == Some(cluster.node_id) && it.leader_epoch == leader_epoch
            }) && image.brokers().get(cluster.node_id).is_some_and(|it| it.epoch == broker_epoch)
                && image
                    .remote_logs()
                    .active(topic_id)
                    .is_some_and(|it| it.generation == self.term.log.generation);
        leads.then_some((leader_epoch, broker_epoch)).ok_or(Failure::TRANSIENT)
    }

    fn next_id(&self) -> Result<ObjectId, Failure> {
        let (leader_epoch, broker_epoch) = self.writer()?;
        Ok(self.storage().bucket.next_id(leader_epoch, broker_epoch))
    }

    async fn put(&self, key: &str, pieces: Vec<Bytes>) -> Result<(), StoreError> {
        self.check_has_taken_over()?;
        let on_failure = || self.has_failed_write.store(true, Ordering::Relaxed);
        let written = self.storage().bucket.put_observed(key, pieces, on_failure).await;

        let is_full = written.as_ref().is_err_and(|error| error.kind == StoreErrorKind::Full);
        self.is_store_full.store(is_full, Ordering::Relaxed);
        if is_full {
            *self.manager.store_full_at.lock() = Some(Instant::now());
        }
        written
    }

    /// Whether the store was full so recently that this task may not have had a round since.
    fn must_trash_yield(&self) -> bool {
        let limit = 2 * self.storage().config.task_interval;
        self.manager.store_full_at.lock().is_some_and(|at| at.elapsed() <= limit)
    }

    /// See [`RemoteStorage::in_store`]. Writes whose check fails may have left orphans.
    async fn in_store<T, E: From<StoreError>>(
        &self,
        requests: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let result = self
            .storage()
            .in_store(self.manager.cluster.store_identity(), Box::pin(requests))
            .await;
        self.has_failed_write.fetch_or(result.is_err(), Ordering::Relaxed);
        result
    }

    /// Passes on an update that lets an elected replica lead, which then ends its recovery at once.
    fn take_role(&self, update: TierUpdate) {
        let was_leader = self.partition.is_leader();
        self.partition.update_tier(&self.term, update);
        if !was_leader {
            self.manager.alter_partition.schedule_isr_check(&self.partition);
        }
    }

    /// Confirms a stored manifest: no later leader was elected before the write, so each will find it.
    async fn confirm(&self, manifest: ObjectId) -> Result<(), Failure> {
        self.register(Offset(0)).await?;
        self.manager.catch_up_with_controller().await?;
        (self.writer()? == manifest.writer()).then_some(()).ok_or(Failure::TRANSIENT)
    }
}
