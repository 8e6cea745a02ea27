//! One partition of a coordinator's topic on this broker.
//!
//! The shard's task applies committed records to the view, and loads or unloads the state machine as
//! the leadership changes. Requests run on their own tasks, under the shard's lock.
//!
//! The lock is asynchronous and fair: a request that waits for it occupies no thread, and requests run
//! in order of arrival. A future that waits for it must be polled whenever it is woken, since the lock
//! is handed to it. Timers and [`Work::Long`] run off the async workers.

use std::{
    fmt,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::{
    cluster::ActiveController,
    runtime::{
        Shutdown, Timer, blocking,
        offload::{self, Lane},
    },
};
use controller::cluster_clock::ClusterClock;
use coordinator::{Now, RequestId};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, bug, limit, records::BatchError, sometimes, sync::Mutex,
    variation::Limit,
};
use replica_manager::partition::{CommitState, FetchWaiter, Partition};
use storage::{EpochEnd, FirstBatch};
use tokio::{
    sync::{Mutex as AsyncMutex, MutexGuard as AsyncMutexGuard, Notify},
    time::{Instant, timeout},
};
use tracing::{error, info, warn};

use super::{
    Effects, StateMachine, ViewUpdate,
    active::ActiveCoordinator,
    apply_schedule::ApplySchedule,
    lease::Lease,
    log_chunk::LogChunk,
    view::{Stamp, View},
    view_stores::ViewStores,
};

/// How much of the log is read at a time.
const READ_BYTES_MAX: Limit = limit!(1 << 20, 128..=4096);

/// A follower that is collecting records for its view wakes early only after this many bytes.
const COLLECTED_BYTES_MAX: Limit<i64> = limit!(1 << 20, 128..=2048);

/// The pause after a storage error, before the view is reopened. Also the poll interval of a shard
/// that is not active.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// The longest sleep of an active shard, which has no deadline if it has no timers.
const SLEEP_MAX: Duration = Duration::from_hours(24);

/// How long requests wait for a new leader's shard to start, counted from the first of them.
const START_WAIT_MAX: Duration = Duration::from_secs(1);

/// The settings and dependencies that all shards of a coordinator share.
#[derive(Clone, Debug)]
pub(in crate::coordinators) struct ShardContext {
    pub(in crate::coordinators) clock: Arc<ClusterClock>,
    pub(in crate::coordinators) active_controller: Arc<ActiveController>,
    /// After this long without contact with the controller, another broker may be the leader.
    pub(in crate::coordinators) broker_session_timeout: Duration,
    /// Whether the coordinator serves while the quorum is down, although it may have been replaced.
    pub(in crate::coordinators) serves_without_quorum: bool,
    /// How long a request waits for its records to be committed.
    pub(in crate::coordinators) commit_timeout: Duration,
}

#[derive(Debug)]
pub(crate) struct Shard<M: StateMachine> {
    partition: Arc<Partition>,
    config: M::Config,
    context: ShardContext,
    lease: Lease,
    /// The origin of [`Now::elapsed`].
    started_at: Instant,
    /// Locked only for a copy, so that it can be read during long work.
    state: Mutex<CoordinatorState>,
    /// The shard's lock. It holds a coordinator from its load until it has resigned.
    loaded: AsyncMutex<Option<Box<Loaded<M>>>>,
    /// The next holder of the shard's lock takes all, so they are those of one piece of work at most.
    notices: Mutex<Vec<Notice<M>>>,
    /// Wakes the requests that wait for the state to change.
    state_changed: Notify,
    /// The end of those waits. It is cleared when the shard becomes active.
    start_deadline: Mutex<Option<Instant>>,
    /// Whether a request was refused because the leadership was in doubt.
    has_refused: AtomicBool,
    /// Wakes the task when a deadline moves before the time that it sleeps until, or a reader waits.
    deadline_moved: Notify,
    stop: Shutdown,
}

#[derive(Clone, Copy, Debug)]
enum CoordinatorState {
    /// This broker does not lead the partition, or its view has failed.
    Inactive,
    /// This broker leads. Until the view is complete, it lacks records of earlier leaders.
    Loading { is_view_complete: bool },
    /// This broker is the coordinator.
    Active { leader_epoch: LeaderEpoch },
}

#[derive(Debug)]
struct Loaded<M: StateMachine> {
    coordinator: ActiveCoordinator<M>,
    /// The shard's task sleeps until then.
    wake_at: Duration,
    /// Set during each call to the coordinator, and so still set after a panic.
    is_in_call: bool,
}

/// How long a call to the state machine may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Its cost follows the size of the request. It runs on the async worker.
    Short,
    /// Its cost may grow with the state, such as a group's members and topics. It leaves the worker,
    /// if the caller runs in [`offload::movable`].
    Long,
}

/// An event from a caller that does not wait for the shard's lock.
struct Notice<M>(Box<NoticeFn<M>>);

type NoticeFn<M> = dyn FnOnce(&mut M, Now) + Send;

impl<M> fmt::Debug for Notice<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Notice")
    }
}

/// The high watermark, and the time just before it was read.
#[derive(Clone, Copy, Debug)]
struct Observed {
    high_watermark: Offset,
    at: Duration,
}

/// The reason why a shard must reopen its view.
#[derive(Debug, thiserror::Error)]
enum ShardError {
    #[error(transparent)]
    Store(#[from] store::Error),
    #[error("cannot read the log: {0}")]
    Log(ErrorCode),
    #[error("the log contains a malformed batch: {0}")]
    Batch(#[from] BatchError),
}

impl<M: StateMachine> Shard<M> {
    pub(super) fn new(
        partition: Arc<Partition>,
        config: M::Config,
        context: ShardContext,
    ) -> Arc<Self> {
        Arc::new(Self {
            lease: Lease::new(
                Arc::clone(&partition),
                Arc::clone(&context.active_controller),
                Arc::clone(&context.clock),
                context.broker_session_timeout,
                context.serves_without_quorum,
            ),
            partition,
            config,
            context,
            started_at: Instant::now(),
            state: Mutex::new(CoordinatorState::Inactive),
            loaded: AsyncMutex::new(None),
            notices: Mutex::new(Vec::new()),
            state_changed: Notify::new(),
            start_deadline: Mutex::default(),
            has_refused: AtomicBool::new(false),
            deadline_moved: Notify::new(),
            stop: Shutdown::default(),
        })
    }

    pub(in crate::coordinators) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Whether this broker leads the partition, and has no reason to doubt it. No other broker then
    /// has the coordinator, even while this one is not active.
    pub(crate) fn leads(&self) -> bool {
        self.partition.is_leader() && self.lease.is_confirmed_within_session()
    }

    /// Ends the shard's task.
    pub(super) fn stop(&self) {
        self.stop.request();
    }

    /// Completes after [`Self::stop`].
    pub(in crate::coordinators) async fn stopped(&self) {
        self.stop.requested().await;
    }

    /// Runs a client's request that may write records, and waits for its response.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn submit(
        &self,
        work: Work,
        request: impl FnOnce(&mut M, RequestId, Now) -> Result<Effects<M>, store::Error>,
    ) -> Result<M::Response, ErrorCode> {
        self.confirm_leadership().await?;
        let submitting =
            self.with_active(work, |coordinator, now| coordinator.submit(now, request));
        let response = submitting.await?;

        // The sender is dropped without a response after a store error or a panic.
        response.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// Runs a client's request that writes no records. If a member or its offsets depend on the
    /// response, [`Self::confirm_leadership`] must come first. A listing needs only a leadership
    /// that was confirmed within `broker.session.timeout.ms`.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn serve<R>(
        &self,
        work: Work,
        request: impl FnOnce(&mut M, Now) -> R,
    ) -> Result<R, ErrorCode> {
        if !self.lease.is_confirmed_within_session() {
            return Err(self.refuse());
        }
        self.with_active(work, |coordinator, now| request(&mut coordinator.machine, now)).await
    }

    /// Waits until the view holds every write that was acknowledged before this call.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, also after the commit timeout; NOT_COORDINATOR.
    pub(crate) async fn wait_for_view(&self) -> Result<(), ErrorCode> {
        let applied =
            self.with_active(Work::Short, |coordinator, _| coordinator.wait_for_view()).await?;
        let Some(applied) = applied.filter(|_| !bug!(OffsetFetchReadsLaggingView)) else {
            return Ok(());
        };

        // The shard's task may be deferring the write to the view, to collect more records.
        self.deadline_moved.notify_one();
        match timeout(self.context.commit_timeout, applied).await {
            Ok(applied) => applied.map_err(|_resigned| ErrorCode::NotCoordinator),
            Err(_elapsed) => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Passes the result of a task to the loaded state machine, which may not be the one that started
    /// the task. The event may write records. No client would retry it, so it is accepted while the
    /// leadership is in doubt.
    pub(in crate::coordinators) async fn submit_event(
        &self,
        event: impl FnOnce(&mut M, Now) -> Result<Effects<M>, store::Error>,
    ) {
        let submitting =
            self.with_active(Work::Short, |coordinator, now| coordinator.submit_event(now, event));
        let _inactive = submitting.await;
    }

    /// Takes a short look at the state machine, if it is loaded. The leadership may be in doubt.
    pub(in crate::coordinators) async fn inspect<R>(
        &self,
        read: impl FnOnce(&mut M) -> R,
    ) -> Option<R> {
        self.with_active(Work::Short, |coordinator, _| read(&mut coordinator.machine)).await.ok()
    }

    /// Passes a broker-internal event to the state machine, if it is loaded. It does not wait, but the
    /// event precedes every later request.
    pub(in crate::coordinators) fn notify(&self, event: impl FnOnce(&mut M, Now) + Send + 'static) {
        if !matches!(self.state(), CoordinatorState::Inactive) {
            self.notices.lock().push(Notice(Box::new(event)));
            self.deadline_moved.notify_one();
        }
    }

    /// Runs `call` under the shard's lock, if this broker is the coordinator.
    async fn with_active<R>(
        &self,
        work: Work,
        call: impl FnOnce(&mut ActiveCoordinator<M>, Now) -> R,
    ) -> Result<R, ErrorCode> {
        self.require_active()?;
        let mut slot = self.lock(work).await;

        // The coordinator may have been deposed during the wait.
        self.require_active()?;
        let loaded = slot.as_deref_mut().ok_or(ErrorCode::NotCoordinator)?;
        let result = self.call(loaded, call);

        // The call may have set a deadline that the shard's task would sleep through.
        if loaded.coordinator.deadline() < loaded.wake_at {
            self.deadline_moved.notify_one();
        }
        Ok(result)
    }

    fn require_active(&self) -> Result<(), ErrorCode> {
        match self.state() {
            CoordinatorState::Inactive => Err(ErrorCode::NotCoordinator),
            CoordinatorState::Loading { .. } => Err(ErrorCode::CoordinatorLoadInProgress),
            CoordinatorState::Active { .. } => Ok(()),
        }
    }

    /// Waits for the shard's lock, and leaves the async worker if the work calls for that. If a holder
    /// of the lock has panicked, the coordinator is loaded again.
    async fn lock(&self, work: Work) -> AsyncMutexGuard<'_, Option<Box<Loaded<M>>>> {
        let mut slot = self.loaded.lock().await;

        if slot.take_if(|loaded| loaded.is_in_call).is_some() {
            error!(partition = %self.partition.name(), "coordinator panicked; reloading it");
            self.set_state(CoordinatorState::Inactive);
            self.deadline_moved.notify_one();
        }

        let is_long = work == Work::Long || !self.notices.lock().is_empty();
        if is_long && self.require_active().is_ok() {
            offload::leave_worker(Lane::Coordinators).await;
        }
        slot
    }

    /// Calls the coordinator, after it has seen the latest metadata and all notices.
    fn call<R>(
        &self,
        loaded: &mut Loaded<M>,
        call: impl FnOnce(&mut ActiveCoordinator<M>, Now) -> R,
    ) -> R {
        // The clock is read under the lock, so that the state machine's time never steps back.
        let now = self.now();
        // Taken before the refresh, which then shows every change that they announce.
        let notices = std::mem::take(&mut *self.notices.lock());

        loaded.is_in_call = true;
        loaded.coordinator.machine.refresh();
        for Notice(event) in notices {
            event(&mut loaded.coordinator.machine, now);
        }
        let result = call(&mut loaded.coordinator, now);
        loaded.is_in_call = false;
        result
    }

    /// Requires that this coordinator's [`Lease`] covers a request that arrives now.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn confirm_leadership(&self) -> Result<(), ErrorCode> {
        self.wait_until_started().await;
        self.confirm_with(self.lease.confirm()).await
    }

    /// Waits while this broker leads, and the shard needs only a moment to become active. A refusal
    /// would cost the client far more: librdkafka waits 3 s after NOT_COORDINATOR.
    async fn wait_until_started(&self) {
        use CoordinatorState::{Inactive, Loading};
        let is_starting = || {
            let is_due = matches!(self.state(), Inactive | Loading { is_view_complete: true });
            is_due && self.partition.is_leader()
        };

        while is_starting() {
            let mut changed = pin!(self.state_changed.notified());
            changed.as_mut().enable();

            // All requests share the deadline of the first, so a slow start delays clients only once.
            let first_deadline = || Instant::now() + START_WAIT_MAX;
            let deadline = *self.start_deadline.lock().get_or_insert_with(first_deadline);

            // The state may have changed before the notification was enabled.
            if !is_starting() {
                continue;
            }
            let time_left = deadline.saturating_duration_since(Instant::now());
            if timeout(time_left, changed).await.is_err() {
                return;
            }
        }
    }

    /// Like [`Self::confirm_leadership`], but also requires that no other coordinator was elected
    /// before `arrived_at`.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn confirm_leadership_since(
        &self,
        arrived_at: Instant,
    ) -> Result<(), ErrorCode> {
        self.confirm_leadership().await?;
        self.confirm_with(self.lease.confirm_since(arrived_at)).await
    }

    /// Awaits a confirmation of the lease, and checks that the coordinator's epoch outlasts it.
    async fn confirm_with(
        &self,
        is_confirmed: impl Future<Output = bool>,
    ) -> Result<(), ErrorCode> {
        let leader_epoch = match self.state() {
            CoordinatorState::Active { leader_epoch } => leader_epoch,
            CoordinatorState::Loading { .. } if self.lease.is_confirmed_within_session() => {
                sometimes!("a request arrives while its coordinator loads");
                return Err(ErrorCode::CoordinatorLoadInProgress);
            }
            CoordinatorState::Loading { .. } | CoordinatorState::Inactive => {
                return Err(ErrorCode::NotCoordinator);
            }
        };

        if !is_confirmed.await {
            return Err(self.refuse());
        }

        // The confirming metadata may have deposed this leader, before the shard's task has noticed.
        let leads = self.partition.is_leader_in(leader_epoch) || bug!(CoordinatorDoesNotResign);
        if leads { Ok(()) } else { Err(ErrorCode::NotCoordinator) }
    }

    /// The error for a request that arrives while the leadership is in doubt.
    fn refuse(&self) -> ErrorCode {
        self.has_refused.store(true, Ordering::Relaxed);
        ErrorCode::NotCoordinator
    }

    /// The shard's task. It runs until [`Self::stop`], and reopens the view after each error.
    pub(super) async fn run(self: Arc<Self>, stores: Arc<ViewStores>) {
        while !self.stop.is_requested() {
            let result = self.run_with_view(&stores).await;
            self.transition(CoordinatorState::Inactive).await;
            self.set_view_loading(false);

            if let Err(error) = result {
                // The log of a replica that has moved away is closed just before its shard stops.
                let is_failure = self.partition.is_in_use() || !matches!(error, ShardError::Log(_));
                if is_failure {
                    error!(partition = %self.partition.name(), %error, "coordinator failed; retrying");
                }
                let _stopped = timeout(RETRY_BACKOFF, self.stop.requested()).await;
            }
        }
    }

    /// Opens the view in the partition's log directory, and keeps it up to date.
    async fn run_with_view(self: &Arc<Self>, stores: &Arc<ViewStores>) -> Result<(), ShardError> {
        let (topic, index) = self.partition.key();
        let log_dir = self.partition.log_dir().path();

        let stores = Arc::clone(stores);
        let path = log_dir.to_owned();
        let opening = blocking::spawn(move || stores.open(&path));
        let store = opening.await.expect("opening a store does not panic")?;
        let view = Arc::new(View::new(store, topic, index));

        let result = self.follow_log(&view, log_dir).await;
        if let Err(ShardError::Store(error)) = &result {
            view.report_failure(error);
        }
        result
    }

    /// Applies committed records to the view and follows the leadership, until the shard stops, the
    /// view fails, or the log moves to another directory.
    async fn follow_log(
        self: &Arc<Self>,
        view: &Arc<View>,
        log_dir: &std::path::Path,
    ) -> Result<(), ShardError> {
        let mut applied = view.on_pool(View::stamp).await?;
        let mut known_removed_before = Offset(0);
        let mut timer = Timer::default();
        let mut schedule = ApplySchedule::default();
        let mut wake_bytes = 1;

        while !self.stop.is_requested() && !view.failure().is_requested() {
            let waiter = FetchWaiter::new(wake_bytes);
            let observed_at = self.started_at.elapsed();
            let log = self.partition.commit_state(&waiter, applied.leader_epoch, applied.offset);
            let observed = Observed { high_watermark: log.high_watermark, at: observed_at };

            if self.partition.log_dir().path() != log_dir {
                // The log has moved. The view is rebuilt beside it, so that this disk can be removed.
                self.transition(CoordinatorState::Inactive).await;
                view.on_pool(|view| view.reset(Offset(0))).await?;
                break;
            }

            // If compaction has removed tombstones that the view has not applied, the view would
            // keep their keys for ever.
            let removed_before = log.tombstones_removed_before;
            let may_miss_tombstones = known_removed_before != removed_before
                && (log.log_start_offset.plus(1)..removed_before).contains(&applied.offset);
            known_removed_before = removed_before;
            if may_miss_tombstones {
                sometimes!("a view is older than its log's removed tombstones");
                self.transition(CoordinatorState::Inactive).await;
            }

            // The view is also invalid if the log no longer has the records that it applied, or if
            // records were deleted before it applied them.
            let misses_records = applied.offset < log.log_start_offset;
            if !log.is_same_log || misses_records || may_miss_tombstones {
                if applied.offset > Offset(0) {
                    warn!(
                        partition = %self.partition.name(),
                        "view does not match the log; rebuilding it"
                    );
                }
                applied = view.on_pool(move |view| view.reset(log.log_start_offset)).await?;
                schedule = ApplySchedule::Due(log.high_watermark);
            }

            self.load_or_resign(view, &log, applied.offset).await?;
            let mut wake_at = self.advance(observed, applied.offset, &mut schedule).await?;

            // Apply one chunk per round. It may complete the view that a new leader or a reader awaits.
            if schedule.is_due() {
                self.set_view_loading(true);
                applied = self.apply_next(view, applied, &log).await?;
                self.load_or_resign(view, &log, applied.offset).await?;
                wake_at = self.advance(observed, applied.offset, &mut schedule).await?;
                self.set_view_loading(schedule.is_due());
            }

            // A leader must wake at each move of the high watermark, to respond to requests. A
            // follower that is collecting records can sleep through them.
            let is_collecting =
                log.leadership.is_none() && matches!(schedule, ApplySchedule::Deferred(_));
            let next_wake_bytes = if is_collecting { COLLECTED_BYTES_MAX.get() } else { 1 };
            let is_waiter_current = wake_bytes == next_wake_bytes;
            wake_bytes = next_wake_bytes;

            // If the threshold has changed, the next round first registers a waiter with the new one.
            if is_waiter_current && !schedule.is_due() {
                tokio::select! {
                    biased;
                    () = self.stop.requested() => {}
                    () = view.failure().requested() => {}
                    () = waiter.woken() => {}
                    () = self.deadline_moved.notified() => {}
                    () = timer.sleep_until(wake_at) => {}
                }
            }
        }
        Ok(())
    }

    /// A view that takes long to catch up makes the broker unready, and elections prefer other replicas.
    fn set_view_loading(&self, is_loading: bool) {
        self.partition.log_dir().signals().set_view_loading(self.partition.key(), is_loading);
    }

    /// Applies the next chunk of committed records to the view. Returns the view's new stamp.
    async fn apply_next(
        &self,
        view: &Arc<View>,
        from: Stamp,
        log: &CommitState,
    ) -> Result<Stamp, ShardError> {
        let CommitState { high_watermark, tombstones_removed_before, .. } = *log;

        let reading = self.partition.read_committed(
            from.offset,
            high_watermark,
            READ_BYTES_MAX.get(),
            FirstBatch::Whole,
        );
        let bytes = match reading.await {
            // Compaction has removed tombstones meanwhile. The next round decides whether the view
            // has missed one of them.
            Ok(_) if self.partition.tombstones_removed_before() != tombstones_removed_before => {
                return Ok(from);
            }
            Ok(bytes) => bytes,
            // The records were deleted meanwhile. The next round sees the new log start offset.
            Err(ErrorCode::OffsetOutOfRange) => return Ok(from),
            Err(error) => return Err(ShardError::Log(error)),
        };

        let applying = view.on_pool(move |view| {
            let LogChunk { entries, end } = LogChunk::read(&bytes, from.offset)?;
            // Compaction may have left no batch below the high watermark.
            let end = end.unwrap_or(Stamp { offset: high_watermark, ..from });
            debug_assert!(
                from.offset <= end.offset && end.offset <= high_watermark,
                "the view takes uncommitted records, or goes back"
            );

            let mut update = ViewUpdate::new(view);
            M::materialize(entries, &mut update)?;
            update.write(end)?;
            Ok(end)
        });
        applying.await
    }

    /// Makes the coordinator's state follow the partition's leadership.
    async fn load_or_resign(
        self: &Arc<Self>,
        view: &Arc<View>,
        log: &CommitState,
        applied: Offset,
    ) -> Result<(), store::Error> {
        let leading_epoch = log.leadership.map(|leadership| leadership.epoch);
        let active_epoch = match self.state() {
            CoordinatorState::Active { leader_epoch } => Some(leader_epoch),
            _ => None,
        };

        let must_resign = match active_epoch {
            Some(_) => active_epoch != leading_epoch && !bug!(CoordinatorDoesNotResign),
            // The leadership can also end during loading.
            None => leading_epoch.is_none(),
        };
        if must_resign {
            self.transition(CoordinatorState::Inactive).await;
        }

        // Only a leader without a coordinator for its epoch has to load one.
        let Some(EpochEnd { epoch: leader_epoch, end_offset: log_end_offset }) = log.leadership
        else {
            return Ok(());
        };
        if active_epoch == Some(leader_epoch) {
            return Ok(());
        }

        // Any record in the log may have been acknowledged: by an earlier leader, or by an earlier
        // coordinator on this broker in the same epoch. So the view must first reach the log end.
        let is_view_complete = applied >= log_end_offset || bug!(CoordinatorServesBeforeLoad);
        self.transition(CoordinatorState::Loading { is_view_complete }).await;
        if !is_view_complete {
            return Ok(());
        }

        sometimes!("a coordinator starts to load");
        let view = Arc::clone(view);
        let shard = Arc::clone(self);
        let loading = blocking::spawn(move || {
            M::load(&shard.config, view, leader_epoch, Arc::downgrade(&shard), shard.now())
        });
        let machine = loading.await.expect("loading a coordinator does not panic")?;

        let coordinator = ActiveCoordinator::new(
            machine,
            Arc::clone(&self.partition),
            leader_epoch,
            applied,
            self.context.commit_timeout,
        );
        let loaded = Box::new(Loaded { coordinator, wake_at: Duration::ZERO, is_in_call: false });
        let mut slot = self.loaded.lock().await;
        *slot = Some(loaded);
        self.set_state(CoordinatorState::Active { leader_epoch });
        drop(slot);

        *self.start_deadline.lock() = None;
        info!(partition = %self.partition.name(), %leader_epoch, "coordinator loaded");
        Ok(())
    }

    /// Completes committed writes, fires due timers, and schedules the next write to the view. Returns
    /// the time of the next call.
    ///
    /// The wait for the lock may be long. Only the deadlines that had passed at `observed` count, so
    /// that no write times out that has been committed since, and no member expires whose heartbeat
    /// waits for the lock.
    async fn advance(
        &self,
        observed: Observed,
        applied: Offset,
        schedule: &mut ApplySchedule,
    ) -> Result<Instant, store::Error> {
        let Observed { high_watermark, at: observed_at } = observed;
        let mut slot = self.lock(Work::Short).await;

        // A shard that is not active has only its view to schedule. A loading one waits for it.
        let Some(loaded) = slot.as_deref_mut() else {
            self.notices.lock().clear();
            let is_loading = matches!(self.state(), CoordinatorState::Loading { .. });
            let now = self.started_at.elapsed();
            *schedule = schedule.next(applied, high_watermark, is_loading, now);
            // A change of the replica's role wakes the task sooner.
            return Ok(self.started_at + schedule.deadline().min(now + RETRY_BACKOFF));
        };

        self.call(loaded, |coordinator, now| coordinator.advance(high_watermark, applied, now));

        let is_timer_due = loaded.coordinator.deadline() <= observed_at;
        if is_timer_due || self.has_refused.load(Ordering::Relaxed) {
            offload::leave_worker(Lane::Coordinators).await;
            self.call(loaded, |coordinator, now| {
                // The state machine learns of refused requests before its timers fire: a refused
                // heartbeat must not expire its member.
                if self.has_refused.swap(false, Ordering::Relaxed) {
                    coordinator.machine.requests_were_refused(now);
                }
                coordinator.fire_timers(observed_at, now)
            })?;
        }

        let now = self.started_at.elapsed();
        *schedule = schedule.next(applied, high_watermark, loaded.coordinator.awaits_view(), now);
        let wake_at = loaded.coordinator.deadline().min(schedule.deadline()).min(now + SLEEP_MAX);
        loaded.wake_at = wake_at;
        drop(slot);

        // Background timers may stay due for many rounds, and other shards need the thread too.
        offload::return_to_worker().await;
        Ok(self.started_at + wake_at)
    }

    /// Changes to a state that is not active. An active coordinator resigns.
    async fn transition(&self, next: CoordinatorState) {
        // The state changes first, so that the requests that wait for the lock fail without their work.
        let previous = self.set_state(next);
        if !matches!(previous, CoordinatorState::Active { .. }) {
            return;
        }

        let loaded = self.lock(Work::Short).await.take();
        if let Some(loaded) = loaded {
            // Freeing a large state takes long.
            offload::leave_worker(Lane::Coordinators).await;
            info!(partition = %self.partition.name(), "coordinator resigned");
            loaded.coordinator.resign();
        }
    }

    /// Returns the previous state.
    fn set_state(&self, next: CoordinatorState) -> CoordinatorState {
        let previous = std::mem::replace(&mut *self.state.lock(), next);
        self.state_changed.notify_waiters();
        previous
    }

    fn now(&self) -> Now {
        Now {
            elapsed: self.started_at.elapsed(),
            timestamp: self.context.clock.stamp_time(),
            expiry_time: self.context.clock.expiry_time(),
        }
    }

    fn state(&self) -> CoordinatorState {
        *self.state.lock()
    }
}
