//! The share coordinator's rules. Each request turns a share-partition's stored value into the next
//! one, so the coordinator needs no state besides those values.

use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::read_share_group_state::{LogEpoch, StateBatch},
    bug,
    share_record::ShareSnapshotValue,
};

use super::{Refusal, log_epochs, stored_records::StoredRecords};

/// The start offset until the partition's leader has applied `share.auto.offset.reset`.
pub const NO_START_OFFSET: Offset = Offset(-1);

/// The sequence of a request without that extension. Only its state epoch is checked.
pub const NO_SEQUENCE: i64 = -1;

const UNINITIALIZED: Refusal =
    Refusal::new(ErrorCode::InvalidRequest, "The share-partition is not initialized.");

/// A request to the share coordinator, for one share-partition.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the fields are those of the requests")]
pub enum StateRequest {
    /// InitializeShareGroupState: replaces the state, once for each sequence.
    Initialize { state_epoch: i32, start_offset: Offset, sequence: i64 },
    /// ReadShareGroupState: stores the leader epoch, which fences earlier leaders.
    Read { leader_epoch: LeaderEpoch },
    /// WriteShareGroupState: merges the start offset and the batches into the state.
    Write(StateWrite),
    /// DeleteShareGroupState.
    Delete { sequence: i64 },
    /// ReadShareGroupStateSummary.
    Summarize,
}

/// A leader's change of a share-partition.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(missing_docs, reason = "the fields are those of the request")]
pub struct StateWrite {
    pub state_epoch: i32,
    pub leader_epoch: LeaderEpoch,
    pub start_offset: Offset,
    pub batches: Vec<StateBatch>,
    pub log_epochs: Vec<LogEpoch>,
    pub truncate_to: Option<Offset>,
}

impl StateWrite {
    fn apply(&self, mut value: ShareSnapshotValue) -> Result<ShareSnapshotValue, Refusal> {
        if self.state_epoch != value.state_epoch {
            return Err(ErrorCode::FencedStateEpoch.into());
        }
        // A higher epoch is refused too. That leader has not read this state, so its ranges
        // are those of a deleted group with the same id.
        if self.leader_epoch != value.leader_epoch && !bug!(ShareWriteSkipsLeaderEpoch) {
            return Err(ErrorCode::FencedLeaderEpoch.into());
        }
        let mut records = StoredRecords::new(value.start_offset, &value.state_batches);
        if let Some(offset) = self.truncate_to {
            records.0.truncate(offset);
            // A late copy of this write must not truncate again.
            value.state_epoch = value.state_epoch.saturating_add(1);
            value.log_epochs.clear();
        }
        records.merge(self.start_offset, &self.batches);
        records.store_in(&mut value);
        value.log_epochs = log_epochs::after_write(value.log_epochs, &self.log_epochs);
        Ok(value)
    }
}

impl StateRequest {
    /// Whether the result of [`Self::decide`] is appended to the log, even if it is unchanged: only
    /// its commit proves that no other coordinator has taken over.
    #[must_use]
    pub fn is_appended(&self) -> bool {
        *self != Self::Summarize
    }

    /// The share-partition's next value. `None` if it has no state. `log_epoch` is the partition's current
    /// leader epoch, or -1.
    ///
    /// # Errors
    /// FENCED_STATE_EPOCH, FENCED_LEADER_EPOCH; INVALID_REQUEST before the initialization.
    pub fn decide(
        &self,
        current: Option<ShareSnapshotValue>,
        log_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<Option<ShareSnapshotValue>, Refusal> {
        match (self, current) {
            (Self::Initialize { sequence, .. } | Self::Delete { sequence }, Some(current))
                if (0..current.sequence).contains(sequence) =>
            {
                Err(ErrorCode::FencedStateEpoch.into())
            }
            (&Self::Initialize { state_epoch, start_offset, sequence }, current) => {
                let state_epoch = match current {
                    None => state_epoch,
                    Some(current) if sequence < 0 && state_epoch < current.state_epoch => {
                        return Err(ErrorCode::FencedStateEpoch.into());
                    }
                    Some(current) if sequence >= 0 && sequence == current.sequence => {
                        return Ok(Some(current));
                    }
                    // KAFKA-20910: a leader with the replaced state must be fenced.
                    Some(current) => state_epoch.max(current.state_epoch.saturating_add(1)),
                };
                Ok(Some(ShareSnapshotValue {
                    state_epoch,
                    start_offset: start_offset.max(NO_START_OFFSET),
                    delivery_complete_count: if start_offset < Offset(0) { -1 } else { 0 },
                    create_timestamp: now,
                    write_timestamp: now,
                    sequence,
                    log_epochs: log_epochs::up_to(log_epoch),
                    defaults_to_earliest: true,
                    ..ShareSnapshotValue::default()
                }))
            }
            (Self::Delete { .. }, _) => Ok(None),
            (Self::Summarize, current) => Ok(current),
            (Self::Read { .. } | Self::Write(_), None) => Err(UNINITIALIZED),
            (&Self::Read { leader_epoch }, Some(mut current)) => {
                if leader_epoch < current.leader_epoch {
                    return Err(ErrorCode::FencedLeaderEpoch.into());
                }
                if current.log_epochs.is_empty() {
                    current.log_epochs = log_epochs::up_to(current.leader_epoch);
                }
                Ok(Some(ShareSnapshotValue { leader_epoch, write_timestamp: now, ..current }))
            }
            (Self::Write(write), Some(current)) => {
                write.apply(ShareSnapshotValue { write_timestamp: now, ..current }).map(Some)
            }
        }
    }
}
