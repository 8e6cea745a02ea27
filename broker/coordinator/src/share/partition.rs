//! A share-partition on its leader: the state of each record from the start offset to the last one
//! that was handed out.
//!
//! ```text
//! Available ── acquire ──> Acquired ── accept, gap ──────────────────────────────> Finished
//!     ^                     │    └── reject, or a last attempt fails ──> Archiving ──┘
//!     └── release, expiry ──┘                          (only with a dead-letter topic)
//! ```
//!
//! A change takes effect at once, and is never rolled back. It raises the *version*, and the caller
//! writes the state until that succeeds or this leader is fenced. An acknowledgement is confirmed,
//! and a dead letter is copied, only once its version is stored. Locks and back-offs are not stored.

use std::{ops::Range, time::Duration};

use protocol::{MemberId, Offset, api::read_share_group_state::StateBatch, bug, sometimes};

use super::{
    range_map::{RangeMap, len},
    stored_records::{StoredRecord, StoredRecords},
};

/// The settings of a group that decide how its records are delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryConfig {
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`. Kafka limits the distance from the start offset instead,
    /// so that one unfinished record stops its partition.
    pub unfinished_max: i64,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewal: bool,
    /// Whether rejected and exhausted records become dead letters.
    pub has_dead_letter_topic: bool,
    /// `ottla.share.redelivery.backoff.ms`: the pause after the first failed attempt. It doubles with
    /// each further one.
    pub backoff: Duration,
    /// `ottla.share.redelivery.backoff.max.ms`.
    pub backoff_max: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordState {
    Available {
        deliveries: i16,
        backoff_until: Option<Duration>,
    },
    Acquired {
        deliveries: i16,
        member: MemberId,
        expires_at: Duration,
        /// Whether it was delivered as a last attempt, and so alone.
        is_last: bool,
    },
    /// Waits for its copy in the dead-letter topic. `version` is the first with this state.
    Archiving {
        deliveries: i16,
        is_rejected: bool,
        version: u64,
    },
    Finished,
}

/// A record that must be copied to the dead-letter topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The record's offset.
    pub offset: Offset,
    /// The number of its deliveries.
    pub deliveries: i16,
    /// Whether a member rejected it. Otherwise it has reached the delivery limit.
    pub is_rejected: bool,
}

/// One group's delivery state for one partition, while one broker leads it.
#[derive(Clone, Debug)]
pub struct SharePartition {
    /// Invariant: the first range is not finished.
    pub(super) records: RangeMap<RecordState>,
    pub(super) version: u64,
    stored_version: u64,
}

impl RecordState {
    /// The state after an attempt that ended without a verdict on the record.
    ///
    /// Lowering the limit does not make a running attempt the last: the record may have failed
    /// because of another one in its response.
    pub(super) fn failed(
        deliveries: i16,
        is_last: bool,
        version: u64,
        config: &DeliveryConfig,
        now: Duration,
    ) -> Self {
        if is_last && deliveries >= config.delivery_count_limit {
            return Self::archived(deliveries, false, version, config);
        }
        let factor = 2_u32.saturating_pow(u32::try_from(deliveries - 1).unwrap_or(0));
        let backoff = config.backoff.saturating_mul(factor).min(config.backoff_max);
        Self::Available { deliveries, backoff_until: (!backoff.is_zero()).then(|| now + backoff) }
    }

    pub(super) fn archived(
        deliveries: i16,
        is_rejected: bool,
        version: u64,
        config: &DeliveryConfig,
    ) -> Self {
        match config.has_dead_letter_topic {
            true => Self::Archiving { deliveries, is_rejected, version },
            false => Self::Finished,
        }
    }
}

impl SharePartition {
    /// Loads the stored state, as version 0.
    #[must_use]
    pub fn load(start_offset: Offset, batches: &[StateBatch], config: &DeliveryConfig) -> Self {
        let StoredRecords(stored) = StoredRecords::new(start_offset, batches);
        let mut records = RangeMap::empty_at(stored.start());
        for (range, record) in stored.iter() {
            let state = match *record {
                StoredRecord::Available { deliveries: 0 } if bug!(ShareHolesFinishedOnLoad) => {
                    RecordState::Finished
                }
                StoredRecord::Available { deliveries } => {
                    RecordState::Available { deliveries, backoff_until: None }
                }
                StoredRecord::Archiving { deliveries } => {
                    let is_rejected = deliveries < config.delivery_count_limit;
                    RecordState::Archiving { deliveries, is_rejected, version: 0 }
                }
                StoredRecord::Finished => RecordState::Finished,
            };
            records.extend_to(range.end, state);
        }
        Self { records, version: 0, stored_version: 0 }
    }

    /// The first unfinished offset (SPSO).
    #[must_use]
    pub fn start_offset(&self) -> Offset {
        self.records.start()
    }

    /// The number of offsets that were handed out and are not finished.
    #[must_use]
    pub fn unfinished(&self) -> i64 {
        let ranges = self.records.iter().filter(|(_, state)| **state != RecordState::Finished);
        ranges.map(|(range, _)| len(&range)).sum()
    }

    /// The version that includes every change so far.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether the share coordinator has committed this version.
    #[must_use]
    pub fn is_stored(&self, version: u64) -> bool {
        version <= self.stored_version
    }

    /// Raises the version without a change, so that the next write shows whether this leader is
    /// fenced. Returns the new version.
    pub fn request_write(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    /// The start offset and the batches of a write of the current version.
    #[must_use]
    pub fn to_stored(&self) -> (Offset, Vec<StateBatch>) {
        let mut stored = RangeMap::empty_at(self.records.start());
        for (range, state) in self.records.iter() {
            let record = match *state {
                RecordState::Available { deliveries, .. } => StoredRecord::Available { deliveries },
                // As in Kafka, an attempt that a leader change interrupts does not count.
                RecordState::Acquired { deliveries, .. } => {
                    StoredRecord::Available { deliveries: deliveries - 1 }
                }
                RecordState::Archiving { deliveries, .. } => StoredRecord::Archiving { deliveries },
                RecordState::Finished => StoredRecord::Finished,
            };
            stored.extend_to(range.end, record);
        }
        (stored.start(), StoredRecords(stored).to_batches())
    }

    /// The share coordinator has committed a write of `version`.
    pub fn stored(&mut self, version: u64) {
        self.stored_version = self.stored_version.max(version);
    }

    /// The end of the next lock or back-off.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        let deadline = |(_, state): (_, &RecordState)| match *state {
            RecordState::Available { backoff_until, .. } => backoff_until,
            RecordState::Acquired { expires_at, .. } => Some(expires_at),
            RecordState::Archiving { .. } | RecordState::Finished => None,
        };
        self.records.iter().filter_map(deadline).min()
    }

    /// Ends the locks and back-offs that are due. Returns the number of offsets whose lock expired.
    pub fn process_timeouts(&mut self, config: &DeliveryConfig, now: Duration) -> i64 {
        self.records.update(self.span(), |state| match *state {
            RecordState::Available { deliveries, backoff_until: Some(until) } if until <= now => {
                Some(RecordState::Available { deliveries, backoff_until: None })
            }
            _ => None,
        });
        let unlimited = DeliveryConfig { delivery_count_limit: i16::MAX, ..*config };
        let config = if bug!(LockExpiryIgnoresDeliveryLimit) { &unlimited } else { config };
        self.fail_attempts(|_, expires_at| expires_at <= now, config, now)
    }

    /// Releases the records of a member whose session has ended. The attempts count, or a record
    /// that crashes its consumer would come back forever (KAFKA-19972).
    pub fn release_all(&mut self, member: &MemberId, config: &DeliveryConfig, now: Duration) {
        let held = |state: &RecordState| match state {
            RecordState::Acquired { member: holder, deliveries, .. } if holder == member => {
                Some(RecordState::Available { deliveries: deliveries - 1, backoff_until: None })
            }
            _ => None,
        };
        if bug!(SessionCloseTakesBackDelivery) {
            self.change(self.span(), held);
        }
        if bug!(ReleaseStopsAtOtherMember)
            && self.records.iter().next().is_some_and(|(_, first)| held(first).is_none())
        {
            return;
        }
        self.fail_attempts(|holder, _| holder == member, config, now);
    }

    fn fail_attempts(
        &mut self,
        has_failed: impl Fn(&MemberId, Duration) -> bool,
        config: &DeliveryConfig,
        now: Duration,
    ) -> i64 {
        let version = self.version + 1;
        let next = |state: &RecordState| match state {
            RecordState::Acquired { deliveries, member, expires_at, is_last } => {
                has_failed(member, *expires_at)
                    .then(|| RecordState::failed(*deliveries, *is_last, version, config, now))
            }
            _ => None,
        };
        let failed = self.records.iter().filter(|(_, state)| next(state).is_some());
        let count = failed.map(|(range, _)| len(&range)).sum();
        self.change(self.span(), next);
        count
    }

    /// Finishes the offsets that have no record to deliver: deleted, compacted or aborted ones, and
    /// markers. An acquired one stays with its member.
    pub fn skip(&mut self, offsets: Range<Offset>) {
        let is_available = |state: &RecordState| matches!(state, RecordState::Available { .. });
        if offsets.contains(&self.records.end()) {
            let deliveries = 0;
            let state = RecordState::Available { deliveries, backoff_until: None };
            self.records.extend_to(offsets.end, state);
        }
        self.change(offsets, |state| is_available(state).then_some(RecordState::Finished));
    }

    /// Finishes the offsets below the log start offset. Returns how many of them awaited a delivery.
    pub fn skip_deleted(&mut self, log_start_offset: Offset) -> i64 {
        let deleted = self.records.start().min(log_start_offset)..log_start_offset;
        let known = self.records.within(deleted.clone());
        let available = known.filter(|(_, state)| matches!(state, RecordState::Available { .. }));
        let never_delivered = (log_start_offset.0 - self.records.end().0).max(0);
        let count = available.map(|(range, _)| len(&range)).sum::<i64>() + never_delivered;

        self.skip(deleted);
        count
    }

    /// The records from `from` on that may be copied to the dead-letter topic. A record whose state is
    /// not stored yet must wait: after a failover it could still be accepted.
    pub fn dead_letters(&self, from: Offset) -> impl Iterator<Item = DeadLetter> {
        let ranges = self.records.within(from..self.records.end());
        let archiving = ranges.filter_map(|(range, state)| match *state {
            RecordState::Archiving { deliveries, is_rejected, version } => {
                self.is_stored(version).then_some((range, deliveries, is_rejected))
            }
            _ => None,
        });
        archiving.flat_map(|(range, deliveries, is_rejected)| {
            let letter =
                move |offset| DeadLetter { offset: Offset(offset), deliveries, is_rejected };
            (range.start.0..range.end.0).map(letter)
        })
    }

    /// Finishes records that are in the dead-letter topic.
    pub fn dead_letters_written(&mut self, letters: &[DeadLetter]) {
        sometimes!("a dead letter is written, and its record not yet stored as finished");
        for DeadLetter { offset, .. } in letters {
            self.change(*offset..offset.plus(1), |_| Some(RecordState::Finished));
        }
    }

    /// Whether dropping this share-partition from memory would lose nothing.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.is_stored(self.version)
            && self.deadline().is_none()
            && self.dead_letters(Offset(0)).next().is_none()
    }

    /// Checks every range of records.
    ///
    /// # Panics
    /// If the state is inconsistent.
    pub fn assert_invariants(&self) {
        assert!(self.stored_version <= self.version, "a future version is stored");
        // The start offset moves over finished records, as if they were merged with earlier ones.
        let mut previous = &RecordState::Finished;
        for (range, state) in self.records.iter() {
            assert!(!range.is_empty() && state != previous, "{range:?} is empty or not merged");
            match *state {
                RecordState::Available { deliveries, .. } => assert!(deliveries >= 0),
                RecordState::Acquired { deliveries, .. } => assert!(deliveries >= 1),
                RecordState::Archiving { version, .. } => assert!(version <= self.version),
                RecordState::Finished => {}
            }
            previous = state;
        }
    }

    fn span(&self) -> Range<Offset> {
        self.records.start()..self.records.end()
    }

    /// Makes a change that must be stored, and moves the start offset over finished records.
    pub(super) fn change(
        &mut self,
        offsets: Range<Offset>,
        next: impl FnMut(&RecordState) -> Option<RecordState>,
    ) {
        if self.records.update(offsets, next) {
            self.version += 1;
            self.records.remove_first_if(&RecordState::Finished);
        }
    }
}
