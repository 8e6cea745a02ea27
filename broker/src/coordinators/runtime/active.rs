//! An active coordinator: a loaded state machine with its uncommitted writes and waiting requests. It
//! lasts for one leader epoch at most.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::BytesMut;
use coordinator::{Now, RequestId};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Sequence, bug, limit,
    records::{BatchBuilder, BatchOptions},
    variation::Limit,
};
use replica_manager::partition::Partition;
use tokio::sync::oneshot;

use super::{BatchKind, Effects, StateMachine, oversized_writes::OversizedWrites};

/// How many background timers fire in a row before requests get the lock again.
const BACKGROUND_TIMERS_MAX: Limit = limit!(16, 1..=2);

#[derive(Debug)]
pub(super) struct ActiveCoordinator<M: StateMachine> {
    pub(super) machine: M,
    leader_epoch: LeaderEpoch,
    partition: Arc<Partition>,
    /// In log order, and so in the order of their timeouts.
    pending: VecDeque<PendingWrite<M::Write>>,
    commit_timeout: Duration,
    log_end_offset: Offset,
    high_watermark: Offset,
    /// The view holds all records below this offset.
    applied_offset: Offset,
    /// The readers that wait for the view to reach an offset, in ascending order.
    view_waiters: VecDeque<(Offset, oneshot::Sender<()>)>,
    waiters: Waiters<M::Response>,
    last_request_id: RequestId,
    oversized_writes: OversizedWrites,
    /// A store error during a request, which the shard's task has not yet seen.
    store_error: Option<store::Error>,
}

type Waiters<Response> = BTreeMap<RequestId, oneshot::Sender<Response>>;

/// A write that is appended but not yet committed.
#[derive(Debug)]
struct PendingWrite<Write> {
    write: Write,
    end_offset: Offset,
    times_out_at: Duration,
}

impl<M: StateMachine> ActiveCoordinator<M> {
    /// `machine` reflects the whole log, which ends at `log_end_offset` and has no other writer.
    pub(super) fn new(
        machine: M,
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        log_end_offset: Offset,
        commit_timeout: Duration,
    ) -> Self {
        Self {
            machine,
            leader_epoch,
            partition,
            pending: VecDeque::new(),
            commit_timeout,
            log_end_offset,
            high_watermark: log_end_offset,
            applied_offset: log_end_offset,
            view_waiters: VecDeque::new(),
            waiters: BTreeMap::new(),
            last_request_id: RequestId(0),
            oversized_writes: OversizedWrites::default(),
            store_error: None,
        }
    }

    /// The time at which [`Self::fire_timers`] has work, on the scale of [`Now::elapsed`].
    pub(super) fn deadline(&self) -> Duration {
        if self.store_error.is_some() {
            return Duration::ZERO;
        }
        let timeout = self.pending.front().map_or(Duration::MAX, |first| first.times_out_at);
        timeout.min(self.machine.deadline())
    }

    /// Passes a request to the state machine, which responds now or later.
    pub(super) fn submit(
        &mut self,
        now: Now,
        request: impl FnOnce(&mut M, RequestId, Now) -> Result<Effects<M>, store::Error>,
    ) -> oneshot::Receiver<M::Response> {
        let (sender, receiver) = oneshot::channel();
        self.last_request_id.0 += 1;
        self.waiters.insert(self.last_request_id, sender);
        let request_id = self.last_request_id;
        self.submit_event(now, |machine, now| request(machine, request_id, now));
        receiver
    }

    /// Passes an event to the state machine, and performs its effects.
    pub(super) fn submit_event(
        &mut self,
        now: Now,
        event: impl FnOnce(&mut M, Now) -> Result<Effects<M>, store::Error>,
    ) {
        match event(&mut self.machine, now) {
            Ok(effects) => self.perform(effects, now),
            // The decision may rest on a failed read. The shard's task unloads the state machine.
            Err(error) => self.store_error = Some(error),
        }
    }

    /// Completes the writes that are committed, and the readers that the view has caught up with.
    pub(super) fn advance(&mut self, high_watermark: Offset, applied: Offset, now: Now) {
        debug_assert!(
            applied >= self.applied_offset,
            "the view of an active coordinator went back"
        );
        self.high_watermark = self.high_watermark.max(high_watermark);
        let effects = match std::mem::replace(&mut self.applied_offset, applied) == applied {
            true => Effects::default(),
            false => self.machine.view_advanced(applied, now),
        };
        self.perform(effects, now);
        while self.view_waiters.front().is_some_and(|(end, _)| *end <= applied)
            && let Some((_, waiter)) = self.view_waiters.pop_front()
        {
            // The reader may have given up.
            let _ = waiter.send(());
        }
    }

    /// Returns a receiver that completes when the view holds every write that is complete now. `None`
    /// if it already does.
    pub(super) fn wait_for_view(&mut self) -> Option<oneshot::Receiver<()>> {
        if self.applied_offset >= self.high_watermark {
            return None;
        }
        // Readers give up in the order in which they came, so a stalled view collects none of them.
        while self.view_waiters.front().is_some_and(|(_, waiter)| waiter.is_closed()) {
            self.view_waiters.pop_front();
        }
        let (sender, receiver) = oneshot::channel();
        self.view_waiters.push_back((self.high_watermark, sender));
        Some(receiver)
    }

    /// Whether a write or a reader waits for the view.
    pub(super) fn awaits_view(&self) -> bool {
        M::WRITES_WAIT_FOR_VIEW || !self.view_waiters.is_empty()
    }

    /// Times out late writes, and fires the state machine's timers that were due at `due_by`.
    pub(super) fn fire_timers(&mut self, due_by: Duration, now: Now) -> Result<(), store::Error> {
        if let Some(error) = self.store_error.take() {
            return Err(error);
        }
        while self.pending.front().is_some_and(|first| first.times_out_at <= due_by)
            && let Some(late) = self.pending.pop_front()
        {
            let effects = self.machine.timed_out(late.write, now);
            self.perform(effects, now);
        }
        let mut background_timers = 0;
        while self.machine.deadline() <= due_by && background_timers < BACKGROUND_TIMERS_MAX.get() {
            background_timers += usize::from(!self.machine.has_urgent_timer(now));
            let effects = self.machine.fire_timer(now)?;
            self.perform(effects, now);
        }
        Ok(())
    }

    /// Fails all waiting requests, whose clients then look for the new coordinator.
    pub(super) fn resign(mut self) {
        let pending = self.pending.into_iter().map(|pending| pending.write);
        respond(&mut self.waiters, self.machine.resign(pending));
    }

    /// Performs the effects, and those of every write that is refused or committed as a result.
    fn perform(&mut self, effects: Effects<M>, now: Now) {
        let mut next = Some(effects);
        while let Some(Effects { responses, write }) = next {
            respond(&mut self.waiters, responses);
            let refused = write.and_then(|write| self.append(write, now));
            next = refused.or_else(|| self.next_committed(now));
        }
        if cfg!(debug_assertions) {
            self.assert_invariants();
        }
    }

    fn assert_invariants(&self) {
        let ends = || self.pending.iter().map(|write| write.end_offset);
        assert!(ends().chain([self.log_end_offset]).is_sorted(), "the writes are out of log order");
        assert!(self.pending.iter().is_sorted_by_key(|write| write.times_out_at));
        assert!(ends().all(|end| end > self.committed_end()), "a committed write still waits");
        let awaited = self.view_waiters.iter().map(|(end, _)| *end);
        assert!(
            awaited.chain([self.high_watermark]).is_sorted(),
            "a reader waits for uncommitted records"
        );
    }

    /// The offset up to which writes are complete.
    fn committed_end(&self) -> Offset {
        if M::WRITES_WAIT_FOR_VIEW { self.applied_offset } else { self.high_watermark }
    }

    /// Appends a write. If the log refuses it, returns the state machine's effects for the refusal.
    fn append(&mut self, write: M::Write, now: Now) -> Option<Effects<M>> {
        let records = M::records(&write);
        if !records.is_empty() || matches!(M::batch_kind(&write), BatchKind::Marker(_)) {
            let bytes_max = self.partition.batch_bytes_max();
            let appended = match M::is_divisible(&write) {
                true => split::<M>(records, bytes_max / 2)
                    .try_for_each(|part| self.append_batch(&write, part, bytes_max, now)),
                false => self.append_batch(&write, records, bytes_max, now),
            };
            if appended == Err(ErrorCode::MessageTooLarge) {
                self.oversized_writes.log::<M>(&write, bytes_max, now.elapsed);
            }
            match appended {
                Ok(()) => self.machine.appended(&write),
                Err(error) => return Some(self.machine.refused(write, error, now)),
            }
        }
        let times_out_at = now.elapsed + self.commit_timeout;
        self.pending.push_back(PendingWrite {
            write,
            end_offset: self.log_end_offset,
            times_out_at,
        });
        None
    }

    fn append_batch(
        &mut self,
        write: &M::Write,
        records: &[M::Record],
        bytes_max: usize,
        now: Now,
    ) -> Result<(), ErrorCode> {
        let (partition, epoch, timestamp) = (&self.partition, self.leader_epoch, now.timestamp);
        self.log_end_offset = match M::batch_kind(write) {
            BatchKind::Plain => {
                let batch = encode_batch::<M>(records, &BatchOptions::default(), now, bytes_max)?;
                partition.append_in_epoch(epoch, batch, timestamp)?
            }
            BatchKind::Transactional { producer_id, producer_epoch, protocol, verification } => {
                let options = BatchOptions {
                    producer_id,
                    producer_epoch,
                    // As in Kafka, a coordinator's batches have no sequence check.
                    base_sequence: Sequence(0),
                    transactional: true,
                    ..BatchOptions::default()
                };
                let batch = encode_batch::<M>(records, &options, now, bytes_max)?;
                partition.append_transactional_in_epoch(
                    epoch,
                    batch,
                    protocol,
                    verification,
                    timestamp,
                )?
            }
            BatchKind::Marker(marker) => {
                partition.append_marker_in_epoch(epoch, marker, timestamp)?
            }
        };
        self.machine.batch_appended(write, records, self.log_end_offset);
        Ok(())
    }

    /// Completes the oldest pending write, if it is committed.
    fn next_committed(&mut self, now: Now) -> Option<Effects<M>> {
        let first = self.pending.front()?;
        if first.end_offset > self.committed_end() && !bug!(OffsetCommitAckBeforeReplication) {
            return None;
        }
        let PendingWrite { write, .. } = self.pending.pop_front()?;
        Some(self.machine.committed(write, now))
    }
}

fn respond<Response>(waiters: &mut Waiters<Response>, responses: Vec<(RequestId, Response)>) {
    for (request_id, response) in responses {
        let waiter = waiters.remove(&request_id).expect("a request gets only one response");
        // The client may have disconnected.
        let _ = waiter.send(response);
    }
}

/// Splits records, in order, into parts of at most about `bytes`. A larger record gets its own
/// part.
fn split<M: StateMachine>(
    records: &[M::Record],
    bytes: usize,
) -> impl Iterator<Item = &[M::Record]> {
    let mut rest = records;
    std::iter::from_fn(move || {
        let mut size = 0;
        let mut fits = |record: &M::Record| {
            let (key, value) = M::encode(record);
            size += key.len() + value.map_or(0, |value| value.len());
            size <= bytes
        };
        let count = rest.iter().take_while(|record| fits(record)).count().max(1).min(rest.len());
        let part = rest.split_off(..count)?;
        (!part.is_empty()).then_some(part)
    })
}

/// Fails with MESSAGE_TOO_LARGE before the batch grows far beyond `bytes_max`: a short request can
/// repeat a long key in many records.
fn encode_batch<M: StateMachine>(
    records: &[M::Record],
    options: &BatchOptions,
    now: Now,
    bytes_max: usize,
) -> Result<BytesMut, ErrorCode> {
    let mut batch = BatchBuilder::new();
    for record in records {
        if batch.size_in_bytes() > bytes_max {
            return Err(ErrorCode::MessageTooLarge);
        }
        let (key, value) = M::encode(record);
        batch.append(now.timestamp, Some(&key), value.as_deref(), &[]);
    }
    Ok(BytesMut::from(batch.finish(options)))
}
