//! A loaded share-partition: its state machine under a lock, and the requests that wait for it. It lasts
//! no longer than the leadership.

use std::{ops::Range, pin::pin, sync::Arc, time::Duration};

use controller::failure_detection::LEADERSHIP_LEASE;
use coordinator::share::{DeliveryConfig, SharePartition};
use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Offset, bug, share_record::ShareSnapshotKey, sync::Mutex,
};
use replica_manager::partition::{
    FetchIsolation, FetchWaiter, FetchWaiters, Leadership, Partition,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until, timeout},
};

use super::SharePartitionManager;
use crate::coordinators::runtime::Lease;

#[derive(Debug)]
pub(super) struct SharePartitionHandle {
    pub(super) key: ShareSnapshotKey,
    pub(super) partition: Arc<Partition>,
    /// The epoch of the load, which all writes have.
    pub(super) leader_epoch: LeaderEpoch,
    /// The end of the previous leader's lease, until which it may deliver any record.
    confirms_from: Instant,
    /// The high watermark when the first fetch arrived, which `latest` stands for.
    pub(super) first_high_watermark: Offset,
    lease: Lease,
    /// The origin of the state machine's times.
    pub(super) started_at: Instant,
    pub(super) state: Mutex<State>,
    /// Held from the choice of a read until its records are acquired, so that concurrent fetches don't
    /// read the same records. It has the size of a record in the last read.
    pub(super) reading: tokio::sync::Mutex<usize>,
    /// Wakes the task to store a new version.
    pub(super) version_raised: Notify,
    /// Wakes the task for an earlier deadline, or because it may be able to unload.
    pub(super) timers_changed: Notify,
    /// Wakes all waiters for a write, also at the close.
    pub(super) stored: Notify,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// `None` during loading.
    pub(super) machine: Option<SharePartition>,
    /// The error of all further requests.
    pub(super) closed: Option<ErrorCode>,
    pub(super) attachments: usize,
    /// The time until which the task's timer sleeps.
    pub(super) wake_at: Option<Duration>,
    /// The highest version that an attachment waits for.
    pub(super) awaited_version: u64,
    /// When the last successful write was started.
    pub(super) written_at: Option<Instant>,
    /// The fetches that found nothing to acquire.
    pub(super) waiters: FetchWaiters,
}

/// A session's use of a share-partition, which keeps it loaded.
#[derive(Debug)]
pub(super) struct Attachment {
    pub(super) handle: Arc<SharePartitionHandle>,
    /// The session acquires nothing until this version is stored. An operator may have altered the
    /// group's offsets since the load, and only a write shows that.
    pub(super) version: u64,
}

/// A version of a share-partition that a response waits for.
#[derive(Debug)]
pub(crate) struct PendingWrite {
    pub(super) handle: Arc<SharePartitionHandle>,
    pub(super) version: u64,
}

impl SharePartitionHandle {
    pub(super) fn new(
        manager: &SharePartitionManager,
        group_id: GroupId,
        partition: Arc<Partition>,
    ) -> Result<Self, ErrorCode> {
        partition.check_open_to_consumers()?;
        let Leadership { first_epoch, epoch: leader_epoch, started_at } = partition.leadership()?;
        let readable = partition.readable_offsets(leader_epoch, FetchIsolation::ReadUncommitted)?;
        let (topic_id, index) = partition.key();
        let controller = Arc::clone(&manager.cluster.active_controller);
        let clock = Arc::clone(&manager.cluster.clock);
        let session_timeout = manager.config.broker_session_timeout;
        Ok(Self {
            key: ShareSnapshotKey { group_id, topic_id, partition: index },
            // While the quorum is down, the followers' fetches confirm the leadership.
            lease: Lease::new(Arc::clone(&partition), controller, clock, session_timeout, false),
            partition,
            leader_epoch,
            confirms_from: if first_epoch > LeaderEpoch(0) {
                started_at + LEADERSHIP_LEASE
            } else {
                started_at
            },
            first_high_watermark: readable.end,
            started_at: Instant::now(),
            state: Mutex::default(),
            reading: tokio::sync::Mutex::new(0),
            version_raised: Notify::new(),
            timers_changed: Notify::new(),
            stored: Notify::new(),
        })
    }

    /// The partition's leader epoch, while the leadership of the load lasts.
    pub(super) fn current_epoch(&self) -> Result<LeaderEpoch, ErrorCode> {
        let Leadership { first_epoch, epoch, .. } = self.partition.leadership()?;
        let is_same = self.leader_epoch >= first_epoch;
        is_same.then_some(epoch).ok_or(ErrorCode::NotLeaderOrFollower)
    }

    pub(super) fn readable_offsets(
        &self,
        isolation: FetchIsolation,
    ) -> Result<Range<Offset>, ErrorCode> {
        self.partition.readable_offsets(self.current_epoch()?, isolation)
    }

    /// Reads the state machine. `None` during loading.
    pub(super) fn inspect<R>(
        &self,
        read: impl FnOnce(&SharePartition) -> R,
    ) -> Result<Option<R>, ErrorCode> {
        let state = self.state.lock();
        state.closed.map_or_else(|| Ok(state.machine.as_ref().map(read)), Err)
    }

    /// Changes the state machine, and wakes the task and the fetches that the change concerns. `None`
    /// during loading.
    pub(super) fn update<R>(
        &self,
        config: &DeliveryConfig,
        change: impl FnOnce(&mut SharePartition, Duration) -> R,
    ) -> Result<Option<R>, ErrorCode> {
        let State { machine, closed, wake_at, waiters, .. } = &mut *self.state.lock();
        closed.map_or(Ok(()), Err)?;
        let Some(machine) = machine else { return Ok(None) };
        let next = |machine: &SharePartition| machine.next_read(1, config).map(|read| read.start);
        let (version, next_before) = (machine.version(), next(machine));
        let start_offset = machine.start_offset();
        let result = change(machine, self.started_at.elapsed());
        if cfg!(debug_assertions) {
            machine.assert_invariants();
            assert!(machine.start_offset() >= start_offset, "the start offset went back");
            assert!(
                machine.start_offset() == start_offset || machine.version() > version,
                "a new start offset would not be stored"
            );
        }
        // KAFKA-19227: a record is available again, or the limit admits new ones.
        if next(machine).is_some_and(|next| next_before.is_none_or(|before| next < before))
            && !(next_before.is_none() && bug!(ShareFetchMissesFreedLimit))
        {
            waiters.wake_all();
        }
        if machine.version() != version {
            self.version_raised.notify_one();
        }
        if machine.deadline().is_some_and(|deadline| wake_at.is_none_or(|at| deadline < at)) {
            self.timers_changed.notify_one();
        }
        Ok(Some(result))
    }

    /// Whether no successor had confirmed an acknowledgement at `instant`. A successor waits for the end of the
    /// lease. A later write shows it too, since the successor's load would have fenced that write.
    pub(super) async fn may_deliver(&self, instant: Instant) -> bool {
        let is_written = self.state.lock().written_at.is_some_and(|at| at >= instant);
        is_written || self.lease.covers(instant).await
    }

    /// Wakes `waiter` when there may be more to acquire, other than by an append.
    pub(super) fn watch(&self, waiter: &Arc<FetchWaiter>) {
        self.state.lock().waiters.register(waiter);
    }

    /// Fails all waiting and further requests.
    pub(super) fn close(&self, state: &mut State, error: ErrorCode) {
        state.closed.get_or_insert(error);
        state.waiters.wake_all();
        self.stored.notify_waiters();
    }
}

impl Attachment {
    /// `None` if the share-partition is closed, or about to be.
    pub(super) fn new(handle: &Arc<SharePartitionHandle>) -> Option<Self> {
        let is_leader = handle.current_epoch().is_ok();
        let mut state = handle.state.lock();
        if state.closed.is_some() || !is_leader {
            return None;
        }
        state.attachments += 1;
        // Version 1 is the first after the load.
        let machine = state.machine.as_mut().filter(|_| !bug!(AlteredOffsetsKeepOldState));
        let version = machine.map_or(1, SharePartition::request_write);
        state.awaited_version = version;
        handle.version_raised.notify_one();
        Some(Self { handle: Arc::clone(handle), version })
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        self.handle.state.lock().attachments -= 1;
        self.handle.timers_changed.notify_one();
    }
}

impl PendingWrite {
    /// Waits until the version is stored, and no previous leader delivers records.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER; COORDINATOR_NOT_AVAILABLE at `deadline`. It may still be stored later.
    pub(crate) async fn wait(self, deadline: Instant) -> Result<(), ErrorCode> {
        if Instant::now() < self.handle.confirms_from {
            sleep_until(self.handle.confirms_from).await;
        }
        loop {
            let mut stored = pin!(self.handle.stored.notified());
            stored.as_mut().enable();
            {
                let state = self.handle.state.lock();
                // The share-partition may have been unloaded since.
                if state.machine.as_ref().is_some_and(|it| it.is_stored(self.version))
                    || bug!(ShareAckBeforeStore)
                {
                    return Ok(());
                }
                state.closed.map_or(Ok(()), Err)?;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            timeout(left, stored).await.map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
        }
    }
}
