//! One partition of `__consumer_offsets` on this broker: its view, kept up with what is committed,
//! and the groups in it while this broker leads the partition.
//!
//! One task reads the log and decides whose term it is. Requests are answered on their own tasks,
//! under the lock of the term.

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use client::door::Clock;
use coordinator::{Effects, GroupConfig, Groups, Now, Response, Ticket};
use protocol::{ErrorCode, Offset, bug};
use storage::FirstBatch;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until, timeout},
};
use tracing::{error, info, warn};

use super::{
    Fault,
    committed_offsets::Appended,
    known_topics::KnownTopics,
    log_piece::LogPiece,
    term::Term,
    view::{Stamp, View},
};
use crate::{
    active_controller::ActiveController,
    blocking,
    partition::{Committed, FetchWaiter, Partition},
    server::shutdown::Shutdown,
};

/// How much of the log is read at a time.
const READ_BYTES_MAX: usize = 1 << 20;

/// How long to wait after a fault of the disk, before all is begun anew.
const FAULT_PAUSE: Duration = Duration::from_secs(5);

/// One partition of `__consumer_offsets`.
#[derive(Debug)]
pub(crate) struct Shard {
    partition: Arc<Partition>,
    config: GroupConfig,
    commit_timeout: Duration,
    touch: Touch,
    topics: Arc<ArcSwap<KnownTopics>>,
    clock: Arc<dyn Clock>,
    /// Sessions are counted from then on.
    began: Instant,
    duty: Mutex<Duty>,
    /// Clients were sent away that this broker may still coordinate.
    has_refused: AtomicBool,
    /// Something is due sooner than the shard's task knows.
    sooner: Notify,
    stop: Shutdown,
}

/// How this broker would hear that it leads no longer.
#[derive(Debug)]
pub(super) struct Touch {
    pub(super) active_controller: Arc<ActiveController>,
    /// After so long without news from the controller, another broker may lead.
    pub(super) session: Duration,
}

/// What this broker is to the groups of the partition.
#[derive(Debug)]
enum Duty {
    /// Another broker coordinates them.
    None,
    /// It leads the partition, and doesn't know yet all that earlier leaders wrote.
    Loading,
    /// It coordinates them. The task looks again then.
    Serving(Box<Term>, Duration),
}

impl Shard {
    pub(super) fn new(
        partition: Arc<Partition>,
        config: GroupConfig,
        commit_timeout: Duration,
        touch: Touch,
        topics: Arc<ArcSwap<KnownTopics>>,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        Arc::new(Self {
            partition,
            config,
            commit_timeout,
            touch,
            topics,
            clock,
            began: Instant::now(),
            duty: Mutex::new(Duty::None),
            has_refused: AtomicBool::new(false),
            sooner: Notify::new(),
            stop: Shutdown::default(),
        })
    }

    pub(super) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Ends the shard's task.
    pub(super) fn stop(&self) {
        self.stop.request();
    }

    /// Has the groups answer a request, now or when they can.
    ///
    /// Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn ask(
        &self,
        request: impl FnOnce(&mut Groups, Ticket, &Appended<'_>, Now) -> Effects,
    ) -> Result<Response, ErrorCode> {
        let answer = self.serve(|term, now| {
            term.ask(now, |groups, ticket, offsets| request(groups, ticket, offsets, now))
        })?;
        // Whoever waits is told when the term ends; a lost answer is a bug in the term.
        answer.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// Does something for a client in this broker's term.
    ///
    /// Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) fn serve<R>(&self, work: impl FnOnce(&mut Term, Now) -> R) -> Result<R, ErrorCode> {
        if self.is_in_touch() {
            return self.in_term(work);
        }
        self.has_refused.store(true, Ordering::Relaxed);
        Err(ErrorCode::NotCoordinator)
    }

    /// Does something in this broker's term.
    ///
    /// Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(super) fn in_term<R>(
        &self,
        work: impl FnOnce(&mut Term, Now) -> R,
    ) -> Result<R, ErrorCode> {
        let now = self.now();
        match &mut *self.duty() {
            Duty::None => Err(ErrorCode::NotCoordinator),
            Duty::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            Duty::Serving(term, next_look) => {
                term.groups().topics_changed(self.topics.load_full());
                let done = work(term, now);
                if term.deadline() < *next_look {
                    self.sooner.notify_one();
                }
                Ok(done)
            }
        }
    }

    /// Whether another coordinator, if there is one, is new. A broker that neither the controller nor
    /// its followers reach would tell its clients for ever what the groups were once: no commit gets
    /// through, but nothing keeps it from answering questions.
    fn is_in_touch(&self) -> bool {
        let Touch { active_controller, session } = &self.touch;
        active_controller.has_told_all_but(*session) || self.partition.was_followed_within(*session)
    }

    /// Keeps the view up with the log, and serves while this broker leads, until it's told to stop.
    pub(super) async fn run(self: Arc<Self>, open: impl Fn() -> Result<View, store::Error>) {
        while !self.stop.is_requested() {
            let worked = match open() {
                Ok(view) => {
                    let view = Arc::new(view);
                    let worked = self.work(&view).await;
                    if let Err(Fault::Store(fault)) = &worked {
                        view.failed(fault);
                    }
                    worked
                }
                Err(error) => Err(error.into()),
            };
            self.change(Duty::None);
            if let Err(fault) = worked {
                error!(partition = %self.partition.name(), %fault, "groups are not served");
                let _stopped = timeout(FAULT_PAUSE, self.stop.requested()).await;
            }
        }
    }

    async fn work(&self, view: &Arc<View>) -> Result<(), Fault> {
        let mut read = view.stamp()?;
        while !self.stop.is_requested() && !view.failure().is_requested() {
            let waiter = FetchWaiter::new(1);
            let at = self.partition.committed(&waiter, (read.leader_epoch, read.offset));
            // What retention has deleted before it was read is as good as another log.
            if !at.is_same_log || read.offset < at.log_start_offset {
                if read.offset > Offset(0) {
                    warn!(partition = %self.partition.name(), "the log is another one: read anew");
                }
                read = view.begin_at(at.log_start_offset)?;
            }
            if read.offset < at.high_watermark {
                read = self.read_on(view, read, at.high_watermark).await?;
            }
            let next_look = self.take_stock(view, &at, read.offset)?;
            if read.offset >= at.high_watermark {
                tokio::select! {
                    biased;
                    () = self.stop.requested() => {}
                    () = view.failure().requested() => {}
                    () = waiter.woken() => {}
                    () = self.sooner.notified() => {}
                    () = sleep_until(next_look) => {}
                }
            }
        }
        Ok(())
    }

    /// Takes over what the log says next. Returns up to where the view has it now.
    async fn read_on(
        &self,
        view: &Arc<View>,
        from: Stamp,
        high_watermark: Offset,
    ) -> Result<Stamp, Fault> {
        let first = FirstBatch::Whole;
        let reading =
            self.partition.read_committed(from.offset, high_watermark, READ_BYTES_MAX, first);
        let bytes = match reading.await {
            Ok(bytes) => bytes,
            // Deleted since: the next look finds where the log starts now.
            Err(ErrorCode::OffsetOutOfRange) => return Ok(from),
            Err(error) => return Err(error.into()),
        };
        let view = Arc::clone(view);
        let applying = blocking::begin(move || {
            let LogPiece { records, end } = LogPiece::read(&bytes, from.offset)?;
            // Compaction may have left nothing there.
            let end = end.unwrap_or(Stamp { offset: high_watermark, ..from });
            view.apply(records, &end)?;
            Ok(end)
        });
        applying.await.expect("reading a log's records doesn't panic")
    }

    /// Looks whose term it is, and does what is due in this broker's. Returns when to look again.
    fn take_stock(&self, view: &Arc<View>, at: &Committed, read: Offset) -> Result<Instant, Fault> {
        let epoch = at.leads.map(|(epoch, _)| epoch);
        let in_office = match &*self.duty() {
            Duty::Serving(term, _) => Some(term.leader_epoch()),
            _ => None,
        };
        let is_over = match in_office {
            Some(_) => in_office != epoch && !bug!(CoordinatorDoesNotResign),
            // A term may end while it's loading.
            None => epoch.is_none(),
        };
        if is_over {
            self.change(Duty::None);
        }
        if let Some((leader_epoch, log_end)) = at.leads
            && in_office != Some(leader_epoch)
        {
            // Until the view has all that earlier leaders may have acknowledged, an offset that isn't
            // in it may have been committed all the same. An earlier term of this broker's may have been one of
            // them, in the same epoch.
            if read < log_end && !bug!(CoordinatorServesBeforeLoad) {
                self.change(Duty::Loading);
            } else {
                let mut groups = view.groups(self.config)?;
                groups.topics_changed(self.topics.load_full());
                groups.loaded(self.now());
                let (partition, view) = (Arc::clone(&self.partition), Arc::clone(view));
                let timeout = self.commit_timeout;
                let term = Term::new(partition, view, leader_epoch, groups, read, timeout);
                self.change(Duty::Serving(Box::new(term), Duration::ZERO));
                info!(partition = %self.partition.name(), %leader_epoch, "coordinating groups");
            }
        }
        let now = self.now();
        match &mut *self.duty() {
            Duty::Serving(term, next_look) => {
                term.groups().topics_changed(self.topics.load_full());
                term.applied(read, now);
                if self.has_refused.swap(false, Ordering::Relaxed) {
                    // A member whose heartbeats weren't taken has not been silent.
                    term.groups().excuse_silence(now);
                }
                term.time_passed(now)?;
                *next_look = term.deadline();
                Ok(self.began + *next_look)
            }
            // Whatever changes the role wakes the task.
            _ => Ok(self.began + now.elapsed + FAULT_PAUSE),
        }
    }

    /// Changes the duty. Whoever waits in a term that ends is told.
    fn change(&self, next: Duty) {
        let before = std::mem::replace(&mut *self.duty(), next);
        if let Duty::Serving(term, _) = before {
            info!(partition = %self.partition.name(), "no longer coordinating groups");
            term.end();
        }
    }

    fn now(&self) -> Now {
        Now { elapsed: self.began.elapsed(), timestamp: self.clock.now() }
    }

    fn duty(&self) -> MutexGuard<'_, Duty> {
        self.duty.lock().unwrap_or_else(|poisoned| {
            // A panic under the lock is a bug in these groups: they are read from the log anew.
            self.duty.clear_poison();
            let mut duty = poisoned.into_inner();
            error!(partition = %self.partition.name(), "groups are begun anew after a bug");
            *duty = Duty::None;
            self.sooner.notify_one();
            duty
        })
    }
}
