//! The state of one assigned partition: its position, buffered records and next action. No I/O.

use std::collections::VecDeque;

use protocol::{LeaderEpoch, Offset, TopicId, TopicPartition, records::BatchError};
use tokio::time::Instant;

use super::{
    fetched::{Fetched, Point},
    record::ConsumerRecord,
};
use crate::offsets::Place;

/// A partition's watermarks in the latest Fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Watermarks {
    pub(super) high_watermark: Offset,
    /// -1 if the broker does not report it.
    pub(super) last_stable_offset: Offset,
}

#[derive(Debug, Default)]
pub(super) struct Assigned {
    position: Position,
    /// The id of the topic that the position belongs to. Set by the first successful fetch.
    topic_id: Option<TopicId>,
    /// Fetched batches that have not been returned yet.
    fetched: VecDeque<Fetched>,
    /// Set to suspend fetching until the buffered records have been returned.
    is_fetched_last: bool,
    pub(super) watermarks: Option<Watermarks>,
    /// Whether the application has paused the partition.
    pub(super) is_paused: bool,
    /// Whether the partition is in the consumer's ready queue.
    pub(super) is_in_line: bool,
    /// The end of the backoff after an error.
    pub(super) rests_until: Option<Instant>,
    pub(super) failures: u32,
    /// The consumer's `fetch_counter` when this partition last received records.
    pub(super) turn: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum Position {
    /// No position: the reset policy applies.
    #[default]
    Unset,
    /// Waiting for a ListOffsets lookup.
    Sought(Place),
    At(Reading),
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    /// The position of the next record to return.
    next: Point,
    /// The position of the next fetch.
    fetch: Point,
    /// The leader epoch in which `fetch` was last validated.
    checked_at: LeaderEpoch,
}

/// The next action for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// Apply the reset policy.
    Reset,
    /// Look up an offset.
    Place(Place),
    /// Validate this position against the leader's log (KIP-320).
    Check(Point),
    /// Fetch from this position.
    Records(Point),
    /// Wait until buffered records have been returned.
    Room,
    /// Wait until the application resumes the partition.
    Nothing,
}

impl Assigned {
    /// The next action, given the current leader epoch and a limit on buffered bytes.
    pub(super) fn need(&self, leader_epoch: LeaderEpoch, bytes_max: usize) -> Need {
        let unknown = LeaderEpoch::default();
        match self.position {
            Position::Unset => Need::Reset,
            Position::Sought(place) => Need::Place(place),
            Position::At(Reading { fetch, checked_at, .. })
                if fetch.epoch != unknown
                    && leader_epoch != unknown
                    && checked_at != leader_epoch =>
            {
                Need::Check(fetch)
            }
            Position::At(_) if self.is_paused => Need::Nothing,
            Position::At(_) if !self.has_room(bytes_max) => Need::Room,
            Position::At(Reading { fetch, .. }) => Need::Records(fetch),
        }
    }

    /// Whether the position belongs to a different topic with the same name.
    pub(super) fn is_of_another(&self, topic_id: Option<TopicId>) -> bool {
        self.topic_id.is_some() && topic_id.is_some() && self.topic_id != topic_id
    }

    /// Discards the position, which is meaningless in a re-created topic.
    pub(super) fn begin_anew(&mut self) {
        self.fetched.clear();
        self.topic_id = None;
        self.position = Position::Unset;
    }

    /// Seeks, dropping the buffered records.
    pub(super) fn seek(&mut self, place: Place) {
        match place {
            Place::At(offset) => self.go_to(Point::at(offset), LeaderEpoch::default()),
            other => {
                self.fetched.clear();
                self.topic_id = None;
                self.position = Position::Sought(other);
            }
        }
    }

    /// Sets the position. `validated_epoch` is the leader epoch in which it is known to be valid,
    /// or -1.
    pub(super) fn go_to(&mut self, next: Point, checked_at: LeaderEpoch) {
        self.fetched.clear();
        self.topic_id = None;
        self.position = Position::At(Reading { next, fetch: next, checked_at });
    }

    /// The pending offset lookup, if any.
    pub(super) fn sought(&self) -> Option<Place> {
        match self.position {
            Position::Sought(place) => Some(place),
            _ => None,
        }
    }

    /// The position of the next record to return.
    pub(super) fn next(&self) -> Option<Point> {
        match self.position {
            Position::At(reading) => Some(reading.next),
            _ => None,
        }
    }

    /// Whether `from` is still the fetch position. If not, a response for it is obsolete.
    pub(super) fn is_fetching(&self, from: Point) -> bool {
        matches!(self.position, Position::At(reading) if reading.fetch == from)
    }

    /// Records that the fetch position is valid in `leader_epoch`. `last_epoch` is the epoch of the
    /// preceding record according to that leader, and may be lower than the one requested.
    pub(super) fn checked(&mut self, leader_epoch: LeaderEpoch, last_epoch: LeaderEpoch) {
        if let Position::At(reading) = &mut self.position {
            reading.checked_at = leader_epoch;
            if reading.next == reading.fetch {
                reading.next.epoch = last_epoch;
            }
            reading.fetch.epoch = last_epoch;
        }
    }

    /// Forces the position to be validated again.
    pub(super) fn doubt(&mut self) {
        if let Position::At(reading) = &mut self.position {
            reading.checked_at = LeaderEpoch::default();
        }
    }

    /// Handles a successful fetch. `fetched` is `None` if it had no records.
    pub(super) fn fetched(
        &mut self,
        (topic_id, leader_epoch): (Option<TopicId>, LeaderEpoch),
        fetched: Option<Fetched>,
    ) {
        self.failures = 0;
        self.topic_id = topic_id;
        let Position::At(reading) = &mut self.position else { return };
        if let Some(fetched) = fetched {
            reading.fetch = fetched.end();
            reading.checked_at = leader_epoch;
            self.fetched.push_back(fetched);
        }
    }

    /// Whether there are records to return.
    pub(super) fn is_ready(&self) -> bool {
        !self.is_paused && !self.fetched.is_empty()
    }

    /// The buffered bytes, before decompression.
    pub(super) fn bytes(&self) -> usize {
        self.fetched.iter().map(Fetched::bytes).sum()
    }

    pub(super) fn has_room(&self, bytes_max: usize) -> bool {
        self.fetched.is_empty() || !self.is_fetched_last && self.bytes() < bytes_max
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
        let Position::At(reading) = &mut self.position else { return Ok(false) };
        let mut let_go = false;
        while records.len() < count_max
            && let Some(first) = self.fetched.front_mut()
        {
            let taken = first.take(of, &mut reading.next, count_max, batch_bytes_max, records);
            if let Err(error) = taken {
                let offset = reading.next.offset;
                self.drop_read_ahead();
                return Err((offset, error));
            }
            if first.is_used_up() {
                self.fetched.pop_front();
                let_go = true;
            }
        }
        if self.fetched.is_empty() {
            self.is_fetched_last = false;
            reading.next = reading.fetch;
        }
        Ok(let_go)
    }

    /// Suspends fetching until the buffered records have been returned. Returns whether there are
    /// any.
    pub(super) fn hand_out_first(&mut self) -> bool {
        self.is_fetched_last = !self.fetched.is_empty();
        self.is_fetched_last
    }

    /// Drops the buffered records and rewinds the fetch position. Returns whether it moved.
    pub(super) fn drop_read_ahead(&mut self) -> bool {
        let Position::At(reading) = &mut self.position else { return false };
        let is_ahead = reading.fetch != reading.next;
        reading.fetch = reading.next;
        self.fetched.clear();
        self.is_fetched_last = false;
        is_ahead
    }
}
