//! The state of one assigned partition: its position, buffered records and next action. No I/O.

use std::collections::VecDeque;

use protocol::{LeaderEpoch, Offset, TopicId, TopicPartition, records::BatchError};
use tokio::time::Instant;

use super::{
    fetched::{CompletedFetch, FetchPosition},
    fetched_epochs::FetchedEpochs,
    read_replica::ReadReplica,
    record::ConsumerRecord,
};
use crate::offsets::OffsetSpec;

/// A partition's watermarks in the latest Fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Watermarks {
    pub(super) high_watermark: Offset,
    /// -1 if the broker does not report it.
    pub(super) last_stable_offset: Offset,
}

#[derive(Debug, Default)]
pub(super) struct PartitionState {
    position: Position,
    /// The id of the topic that the position belongs to. Set by the first successful fetch.
    topic_id: Option<TopicId>,
    /// Fetched batches that have not been returned yet.
    fetched: VecDeque<CompletedFetch>,
    /// The epochs of the batches since the last seek or reset.
    pub(super) epochs: FetchedEpochs,
    /// Set to suspend fetching until the buffered records have been returned.
    is_draining: bool,
    pub(super) watermarks: Option<Watermarks>,
    pub(super) read_replica: ReadReplica,
    /// Whether the application has paused the partition.
    pub(super) is_paused: bool,
    /// Whether the partition is in the consumer's ready queue.
    pub(super) is_queued: bool,
    /// The end of the backoff after an error.
    pub(super) retry_at: Option<Instant>,
    pub(super) failures: u32,
    /// The consumer's `fetch_counter` when this partition last received records.
    pub(super) last_fetch_number: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum Position {
    /// No position: the reset policy applies.
    #[default]
    Unset,
    /// Waiting for a ListOffsets lookup.
    AwaitingLookup(OffsetSpec),
    At(Cursor),
}

#[derive(Clone, Copy, Debug)]
struct Cursor {
    /// The position of the last seek or reset.
    start: FetchPosition,
    /// The position of the next record to return.
    next: FetchPosition,
    /// The position of the next fetch.
    fetch: FetchPosition,
    /// The leader epoch in which `fetch` was last validated.
    validated_epoch: LeaderEpoch,
}

/// The next action for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextAction {
    /// Apply the reset policy.
    Reset,
    /// Look up an offset.
    ListOffset(OffsetSpec),
    /// Validate this position against the leader's log (KIP-320).
    Validate(FetchPosition),
    /// Fetch from this position.
    Fetch(FetchPosition),
    /// Wait until buffered records have been returned.
    WaitForCapacity,
    /// Wait until the application resumes the partition.
    Paused,
}

impl PartitionState {
    /// The next action, given the current leader epoch and a limit on buffered bytes.
    pub(super) fn next_action(&self, leader_epoch: LeaderEpoch, bytes_max: usize) -> NextAction {
        let unknown = LeaderEpoch::default();
        match self.position {
            Position::Unset => NextAction::Reset,
            Position::AwaitingLookup(spec) => NextAction::ListOffset(spec),
            Position::At(Cursor { fetch, validated_epoch, .. })
                if fetch.epoch != unknown
                    && leader_epoch != unknown
                    && validated_epoch != leader_epoch =>
            {
                NextAction::Validate(fetch)
            }
            Position::At(_) if self.is_paused => NextAction::Paused,
            Position::At(_) if !self.has_capacity(bytes_max) => NextAction::WaitForCapacity,
            Position::At(Cursor { fetch, .. }) => NextAction::Fetch(fetch),
        }
    }

    /// Whether the position belongs to a different topic with the same name.
    pub(super) fn is_other_topic(&self, topic_id: Option<TopicId>) -> bool {
        self.topic_id.is_some() && topic_id.is_some() && self.topic_id != topic_id
    }

    /// Discards the position, which is meaningless in a re-created topic.
    pub(super) fn clear_position(&mut self) {
        self.fetched.clear();
        self.topic_id = None;
        self.position = Position::Unset;
    }

    /// Seeks, dropping the buffered records.
    pub(super) fn seek(&mut self, spec: OffsetSpec) {
        match spec {
            OffsetSpec::At(offset) => {
                self.set_position(FetchPosition::at(offset), LeaderEpoch::default())
            }
            other => {
                self.fetched.clear();
                self.topic_id = None;
                self.position = Position::AwaitingLookup(other);
            }
        }
    }

    /// Sets the position. `validated_epoch` is the leader epoch in which it is known to be valid,
    /// or -1.
    pub(super) fn set_position(&mut self, next: FetchPosition, validated_epoch: LeaderEpoch) {
        self.fetched.clear();
        self.topic_id = None;
        self.position = Position::At(Cursor { start: next, next, fetch: next, validated_epoch });
        self.epochs = FetchedEpochs::default();
    }

    /// Moves back after a truncation. The next validation may move further, so the epochs stay.
    pub(super) fn rewind(&mut self, to: FetchPosition) {
        let epochs = std::mem::take(&mut self.epochs);
        self.set_position(to, LeaderEpoch::default());
        self.epochs = epochs;
    }

    /// The pending offset lookup, if any.
    pub(super) fn pending_lookup(&self) -> Option<OffsetSpec> {
        match self.position {
            Position::AwaitingLookup(spec) => Some(spec),
            _ => None,
        }
    }

    /// The position of the last seek or reset.
    pub(super) fn start(&self) -> Option<FetchPosition> {
        match self.position {
            Position::At(cursor) => Some(cursor.start),
            _ => None,
        }
    }

    /// The position of the next record to return.
    pub(super) fn next(&self) -> Option<FetchPosition> {
        match self.position {
            Position::At(cursor) => Some(cursor.next),
            _ => None,
        }
    }

    /// Whether `from` is still the fetch position. If not, a response for it is obsolete.
    pub(super) fn is_fetching(&self, from: FetchPosition) -> bool {
        matches!(self.position, Position::At(cursor) if cursor.fetch == from)
    }

    /// Records that the fetch position is valid in `leader_epoch`. `last_epoch` is the epoch of the
    /// preceding record according to that leader, and may be lower than the one requested.
    pub(super) fn mark_validated(&mut self, leader_epoch: LeaderEpoch, last_epoch: LeaderEpoch) {
        if let Position::At(cursor) = &mut self.position {
            cursor.validated_epoch = leader_epoch;
            if cursor.next == cursor.fetch {
                cursor.next.epoch = last_epoch;
            }
            cursor.fetch.epoch = last_epoch;
        }
    }

    /// Forces the position to be validated again.
    pub(super) fn require_validation(&mut self) {
        if let Position::At(cursor) = &mut self.position {
            cursor.validated_epoch = LeaderEpoch::default();
        }
    }

    /// Handles a successful fetch. `fetched` is `None` if it had no records.
    pub(super) fn on_fetched(
        &mut self,
        (topic_id, leader_epoch): (Option<TopicId>, LeaderEpoch),
        fetched: Option<CompletedFetch>,
    ) {
        self.failures = 0;
        self.topic_id = topic_id;
        let Position::At(cursor) = &mut self.position else { return };
        if let Some(fetched) = fetched {
            fetched.epochs().iter().for_each(|&(epoch, start)| self.epochs.record(epoch, start));
            cursor.fetch = fetched.end();
            cursor.validated_epoch = leader_epoch;
            self.fetched.push_back(fetched);
        }
    }

    /// Whether there are records to return.
    pub(super) fn is_ready(&self) -> bool {
        !self.is_paused && !self.fetched.is_empty()
    }

    /// The buffered bytes, before decompression.
    pub(super) fn bytes(&self) -> usize {
        self.fetched.iter().map(CompletedFetch::bytes).sum()
    }

    pub(super) fn has_capacity(&self, bytes_max: usize) -> bool {
        self.fetched.is_empty() || !self.is_draining && self.bytes() < bytes_max
    }

    /// Appends records to `records` until it has `count_max` or the buffer is empty. Returns
    /// whether a response's memory was released.
    ///
    /// # Errors
    /// A corrupt batch, with the position before it. The buffered records are dropped.
    pub(super) fn take(
        &mut self,
        of: &TopicPartition,
        count_max: usize,
        batch_bytes_max: usize,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<bool, (Offset, BatchError)> {
        let Position::At(cursor) = &mut self.position else { return Ok(false) };
        let mut released = false;
        while records.len() < count_max
            && let Some(first) = self.fetched.front_mut()
        {
            let taken = first.take(of, &mut cursor.next, count_max, batch_bytes_max, records);
            if let Err(error) = taken {
                let offset = cursor.next.offset;
                self.drop_read_ahead();
                return Err((offset, error));
            }
            if first.is_exhausted() {
                self.fetched.pop_front();
                released = true;
            }
        }
        if self.fetched.is_empty() {
            self.is_draining = false;
            cursor.next = cursor.fetch;
        }
        Ok(released)
    }

    /// Suspends fetching until the buffered records have been returned. Returns whether there are
    /// any.
    pub(super) fn drain_first(&mut self) -> bool {
        self.is_draining = !self.fetched.is_empty();
        self.is_draining
    }

    /// Drops the buffered records and rewinds the fetch position. Returns whether it moved.
    pub(super) fn drop_read_ahead(&mut self) -> bool {
        let Position::At(cursor) = &mut self.position else { return false };
        let is_ahead = cursor.fetch != cursor.next;
        cursor.fetch = cursor.next;
        self.fetched.clear();
        self.is_draining = false;
        is_ahead
    }
}
