//! Offset reset, and recovery from log truncation (KIP-320).

use std::cmp::min;

use protocol::{ErrorCode, LeaderEpoch, Offset, TopicPartition};

use super::{
    Consumer,
    assigned::Assigned,
    errors::Subject,
    fetched::Point,
    requests::{Check, EpochEnd},
};
use crate::{
    error::Error,
    offsets::{Found, Place},
};

impl Consumer {
    /// Applies the reset policy to a partition without a position.
    pub(super) fn reset_unset(&mut self, at: &TopicPartition) {
        match self.reset_place() {
            Some(place) => self.go_to(at, place),
            None => {
                let error = Error::OffsetOutOfRange { partition: at.clone(), offset: Offset(-1) };
                self.errors.put(Subject::Partition(at.clone()), error);
            }
        }
    }

    fn reset_place(&self) -> Option<Place> {
        self.options.offset_reset.place(self.cluster.doors().clock.now())
    }

    fn go_to(&mut self, at: &TopicPartition, place: Place) {
        if let Some(assigned) = self.assigned.get_mut(at) {
            assigned.seek(place);
        }
    }

    /// Handles the result of an offset lookup made in `leader_epoch`.
    pub(super) fn on_located(
        &mut self,
        at: &TopicPartition,
        place: Place,
        leader_epoch: LeaderEpoch,
        answer: Result<Found, Error>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if assigned.sought() != Some(place) {
            return;
        }
        match answer {
            Ok(Found { offset: Some(offset), leader_epoch: epoch, .. }) => {
                let point = Point { offset, epoch: epoch.unwrap_or_default() };
                assigned.go_to(point, leader_epoch);
            }
            Ok(_) => {
                let error = Error::answer(ErrorCode::OffsetNotAvailable, at, None);
                self.on_failed(at, error);
            }
            Err(error) => self.on_failed(at, error),
        }
    }

    /// Handles the result of a position validation.
    pub(super) fn on_checked(
        &mut self,
        at: &TopicPartition,
        check: Check,
        answer: Result<EpochEnd, Error>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if !assigned.is_fetching(check.point) {
            return;
        }
        match answer {
            // The returned epoch may be lower than the position's: ListOffsets can return the epoch
            // of a leader that never appended a record.
            Ok(Some((epoch, end))) if end >= check.point.offset => {
                assigned.checked(check.leader_epoch, epoch);
            }
            Ok(end) => self.on_truncated(at, check.point, end),
            Err(error) => self.on_failed(at, error),
        }
    }

    /// Handles a leader's log that diverges before the position `from`.
    ///
    /// With a reset policy, resumes at the divergence point, as Kafka's consumer does, or applies
    /// the policy if that point is unknown. Without one, reports the error to the application.
    pub(super) fn on_truncated(&mut self, at: &TopicPartition, from: Point, end: EpochEnd) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        if assigned.drop_read_ahead() {
            // The truncation may affect only prefetched records, so validate the consumed position
            // next.
            return assigned.doubt();
        }
        let Some(place) = self.reset_place() else {
            let Point { offset, epoch: leader_epoch } = from;
            let partition = at.clone();
            let error = Error::LogTruncated { partition, offset, leader_epoch, diverging: end };
            return self.on_failed(at, error);
        };
        tracing::warn!(
            partition = %at,
            offset = %from.offset,
            leader_epoch = %from.epoch,
            ?end,
            "log truncation detected; resetting the position"
        );
        let Some((epoch, end)) = end else { return self.go_to(at, place) };
        let assigned = self.assigned.get_mut(at).expect("found above");
        assigned.go_to(Point { offset: min(end, from.offset), epoch }, LeaderEpoch::default());
    }

    /// Handles OFFSET_OUT_OF_RANGE, after the buffered records have been returned.
    pub(super) fn on_out_of_range(&mut self, at: &TopicPartition, offset: Offset) {
        if self.assigned.get_mut(at).is_none_or(Assigned::hand_out_first) {
            return;
        }
        let Some(place) = self.reset_place() else {
            let error = Error::OffsetOutOfRange { partition: at.clone(), offset };
            return self.on_failed(at, error);
        };
        tracing::info!(partition = %at, %offset, ?place, "fetch offset out of range; resetting the position");
        self.go_to(at, place);
    }
}
