//! Offset reset, and recovery from log truncation (KIP-320).

use std::{cmp::min, fmt};

use protocol::{ErrorCode, LeaderEpoch, Offset, TopicPartition, sometimes};

use super::{
    Consumer, OffsetReset,
    errors::Subject,
    fetched::FetchPosition,
    partition_state::PartitionState,
    requests::{EpochEnd, PositionValidation},
};
use crate::{
    error::Error,
    offsets::{ListedOffset, OffsetSpec},
};

/// The most resets that wait for [`Consumer::take_resets`]. Further ones are only logged.
const RESETS_MAX: usize = 1000;

/// The reason why a reader that has read before had no position to continue at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResetCause {
    /// This position was before the log start offset, or beyond the end of the log.
    OutOfRange(Offset),
    /// The log was truncated below this position, at an unknown offset.
    Truncated(Offset),
    /// The topic was deleted and created again.
    TopicRecreated,
    /// The group has read before, but has no committed offset for this partition.
    NoCommittedOffset,
}

impl fmt::Display for ResetCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange(offset) => write!(f, "offset {offset} is not in the log"),
            Self::Truncated(offset) => write!(f, "the log was truncated before offset {offset}"),
            Self::TopicRecreated => f.write_str("the topic was created again"),
            Self::NoCommittedOffset => f.write_str("the group has no offset for this partition"),
        }
    }
}

/// An application of the reset policy, by which records may have been missed or may repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionReset {
    /// The partition whose position was reset.
    pub partition: TopicPartition,
    /// Why it had no position.
    pub cause: ResetCause,
}

impl Consumer {
    /// The resets since the last call, oldest first. Each is also logged as a warning. The start of
    /// a new reader is none.
    pub fn take_resets(&mut self) -> Vec<PositionReset> {
        std::mem::take(&mut self.resets)
    }

    /// Applies the reset policy for a reader that has read before. Returns false if there is none.
    pub(crate) fn reset_position(&mut self, at: &TopicPartition, cause: ResetCause) -> bool {
        let policy = self.options.offset_reset.when_resuming();
        let Some(spec) = policy.offset_spec(self.cluster.env().clock.now()) else { return false };

        tracing::warn!(target: "client::position_reset", partition = %at, %cause, ?spec, "resetting the position");
        if self.resets.len() < RESETS_MAX {
            self.resets.push(PositionReset { partition: at.clone(), cause });
        }
        self.seek_if_assigned(at, spec);
        true
    }

    /// Applies the reset policy to a partition without a position.
    pub(super) fn reset_unset(&mut self, at: &TopicPartition) {
        match self.options.offset_reset.offset_spec(self.cluster.env().clock.now()) {
            Some(spec) => self.seek_if_assigned(at, spec),
            None => {
                let error = Error::OffsetOutOfRange { partition: at.clone(), offset: Offset(-1) };
                self.errors.put(Subject::Partition(at.clone()), error);
            }
        }
    }

    fn seek_if_assigned(&mut self, at: &TopicPartition, spec: OffsetSpec) {
        if let Some(assigned) = self.assigned.get_mut(at) {
            assigned.seek(spec);
        }
    }

    /// Handles the result of an offset lookup made in `leader_epoch`.
    pub(super) fn on_offset_listed(
        &mut self,
        at: &TopicPartition,
        spec: OffsetSpec,
        leader_epoch: LeaderEpoch,
        result: Result<ListedOffset, Error>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if assigned.pending_lookup() != Some(spec) {
            return;
        }
        match result {
            Ok(ListedOffset { offset: Some(offset), leader_epoch: epoch, .. }) => {
                let position = FetchPosition { offset, epoch: epoch.unwrap_or_default() };
                assigned.set_position(position, leader_epoch);
            }
            Ok(_) => {
                let error = Error::from_code(ErrorCode::OffsetNotAvailable, at, None);
                self.on_failed(at, error);
            }
            Err(error) => self.on_failed(at, error),
        }
    }

    /// Handles the result of a position validation.
    pub(super) fn on_validated(
        &mut self,
        at: &TopicPartition,
        validation: PositionValidation,
        result: Result<EpochEnd, Error>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if !assigned.is_fetching(validation.position) {
            return;
        }
        let position = validation.position.offset;
        match result {
            // The returned epoch may be lower than the position's: ListOffsets can return the epoch
            // of a leader that never appended a record.
            Ok(Some(end @ (epoch, _)))
                if assigned.epochs.common_end(position, end).1 >= position =>
            {
                assigned.mark_validated(validation.leader_epoch, epoch);
            }
            Ok(end) => self.on_truncated(at, validation.position, end),
            Err(error) => self.on_failed(at, error),
        }
    }

    /// Handles a leader's log that diverges before the position `from`.
    ///
    /// With a reset policy, resumes at the divergence point, as Kafka's consumer does, or applies
    /// the policy if that point is unknown. Without one, reports the error to the application.
    pub(super) fn on_truncated(&mut self, at: &TopicPartition, from: FetchPosition, end: EpochEnd) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if assigned.drop_read_ahead() {
            // The truncation may affect only prefetched records, so validate the consumed position
            // next.
            return assigned.require_validation();
        }
        sometimes!("a consumer detects a truncation");
        let end = end.map(|end| assigned.epochs.common_end(from.offset, end));
        if self.options.offset_reset == OffsetReset::None {
            let FetchPosition { offset, epoch: leader_epoch } = from;
            let partition = at.clone();
            let error = Error::LogTruncated { partition, offset, leader_epoch, diverging: end };
            return self.on_failed(at, error);
        }
        tracing::warn!(
            partition = %at,
            offset = %from.offset,
            leader_epoch = %from.epoch,
            ?end,
            "log truncation detected; resetting the position"
        );
        let Some((epoch, end)) = end else {
            self.reset_position(at, ResetCause::Truncated(from.offset));
            return;
        };
        let assigned = self.assigned.get_mut(at).expect("found above");
        assigned.rewind(FetchPosition { offset: min(end, from.offset), epoch });
    }

    /// Handles OFFSET_OUT_OF_RANGE, after the buffered records have been returned.
    pub(super) fn on_out_of_range(&mut self, at: &TopicPartition, offset: Offset) {
        if self.assigned.get_mut(at).is_none_or(PartitionState::drain_first) {
            return;
        }
        if !self.reset_position(at, ResetCause::OutOfRange(offset)) {
            self.on_failed(at, Error::OffsetOutOfRange { partition: at.clone(), offset });
        }
    }
}
