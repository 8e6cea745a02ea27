//! Acknowledgements: their validation, and their effect on acquired records.

use std::{ops::Range, time::Duration};

use protocol::{
    ErrorCode, MemberId, Offset,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_GAP, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE,
        ACKNOWLEDGE_RENEW, AcknowledgementBatch,
    },
};

use super::{
    Refusal,
    partition::{DeliveryConfig, RecordState, SharePartition},
    range_map::len,
};

/// A member's verdict on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap,
    /// The record was processed.
    Accept,
    /// The record is to be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// The record is still being processed (KIP-1222).
    Renew,
}

/// The acknowledgements of one request for one partition: ordered, disjoint ranges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgements(Vec<(Range<Offset>, AcknowledgeType)>);

fn invalid<T>(message: &'static str) -> Result<T, Refusal> {
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

fn wrong_state(message: &'static str) -> Result<(), Refusal> {
    Err(Refusal::new(ErrorCode::InvalidRecordState, message))
}

impl Acknowledgements {
    /// Validates a request's batches.
    ///
    /// # Errors
    /// INVALID_REQUEST.
    pub fn parse(batches: &[AcknowledgementBatch], is_renew_ack: bool) -> Result<Self, Refusal> {
        let mut ranges: Vec<(Range<Offset>, AcknowledgeType)> = Vec::new();
        for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types } in batches
        {
            if !(*first_offset..Offset(i64::MAX)).contains(last_offset) {
                return invalid("A batch of acknowledgements ends before its first offset.");
            }
            if *first_offset < ranges.last().map_or(Offset(0), |(last, _)| last.end) {
                return invalid("The batches of acknowledgements overlap, or are not in order.");
            }
            let count = len(&(*first_offset..last_offset.plus(1)));
            let offsets_per_type = match types.len() {
                1 => count,
                types if i64::try_from(types) == Ok(count) => 1,
                _ => return invalid("A batch needs one acknowledge type, or one for each offset."),
            };
            let mut start = *first_offset;
            for run in types.chunk_by(i8::eq) {
                let kind = match run[0] {
                    ACKNOWLEDGE_GAP => AcknowledgeType::Gap,
                    ACKNOWLEDGE_ACCEPT => AcknowledgeType::Accept,
                    ACKNOWLEDGE_RELEASE => AcknowledgeType::Release,
                    ACKNOWLEDGE_REJECT => AcknowledgeType::Reject,
                    ACKNOWLEDGE_RENEW if is_renew_ack => AcknowledgeType::Renew,
                    ACKNOWLEDGE_RENEW => return invalid("A renewal requires IsRenewAck."),
                    _ => return invalid("An acknowledge type is unknown."),
                };
                let end = run.iter().fold(start, |end, _| end.plus(offsets_per_type));
                ranges.push((start..end, kind));
                start = end;
            }
        }
        Ok(Self(ranges))
    }

    /// The number of offsets in each range, with its type.
    pub fn counts(&self) -> impl Iterator<Item = (AcknowledgeType, i64)> {
        self.0.iter().map(|(range, kind)| (*kind, len(range)))
    }
}

impl SharePartition {
    /// Applies all of a member's acknowledgements, or none. Offsets below the start offset are
    /// skipped. The response must wait until [`Self::version`] is stored, even if nothing has changed:
    /// the change that finished those offsets may not be stored yet.
    ///
    /// # Errors
    /// INVALID_RECORD_STATE; INVALID_REQUEST for an offset that was never handed out.
    pub fn acknowledge(
        &mut self,
        member: &MemberId,
        acknowledgements: &Acknowledgements,
        config: &DeliveryConfig,
        now: Duration,
    ) -> Result<(), Refusal> {
        for (range, kind) in &acknowledgements.0 {
            self.check_holder(member, range)?;
            if *kind == AcknowledgeType::Renew && !config.allows_renewal {
                return wrong_state("The group has share.renew.acknowledge.enable=false.");
            }
        }

        for (range, kind) in acknowledgements.0.iter().cloned() {
            let version = self.version + 1;
            let next = |state: &RecordState| {
                let RecordState::Acquired { deliveries, is_last, .. } = *state else { return None };
                Some(match kind {
                    AcknowledgeType::Gap | AcknowledgeType::Accept => RecordState::Finished,
                    AcknowledgeType::Release => {
                        RecordState::failed(deliveries, is_last, version, config, now)
                    }
                    AcknowledgeType::Reject => {
                        RecordState::archived(deliveries, true, version, config)
                    }
                    AcknowledgeType::Renew => {
                        let (member, expires_at) = (member.clone(), now + config.lock_duration);
                        RecordState::Acquired { deliveries, member, expires_at, is_last }
                    }
                })
            };
            match kind {
                AcknowledgeType::Renew => drop(self.records.update(range, next)),
                _ => self.change(range, next),
            }
        }
        Ok(())
    }

    fn check_holder(&self, member: &MemberId, range: &Range<Offset>) -> Result<(), Refusal> {
        if range.end > self.records.end() {
            return match self.records.start() == self.records.end() {
                true => wrong_state("No record of the partition is acquired."),
                false => invalid("An acknowledged offset is beyond the acquired records."),
            };
        }
        self.records.within(range.clone()).try_for_each(|(_, state)| match state {
            RecordState::Acquired { member: holder, .. } if holder == member => Ok(()),
            RecordState::Acquired { .. } => wrong_state("Another member has acquired a record."),
            _ => wrong_state("A record is not acquired: its lock has ended, or it is finished."),
        })
    }
}
