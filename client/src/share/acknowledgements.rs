//! Acknowledgements: their types, their encoding as ranges, and their results.

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, Offset, TopicPartition,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW,
        AcknowledgementBatch,
    },
};
use tokio::time::Instant;

use crate::error::Error;

/// The application's verdict on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Acknowledgement {
    /// The record was processed, and is not delivered again.
    Accept,
    /// The record is delivered again, unless it has reached the group's delivery limit.
    Release,
    /// The record cannot be processed. It goes to the group's dead-letter topic, if there is one.
    Reject,
    /// The record's lock restarts (KIP-1222). It still needs one of the other acknowledgements.
    Renew,
}

/// Whether acknowledgements took effect.
#[derive(Clone, Debug)]
pub enum AcknowledgementOutcome {
    /// The leader applied and stored them.
    Confirmed,
    /// They had no effect, for example because a lock had expired or the session was lost.
    Refused(Error),
    /// They may have taken effect, or still may.
    Unknown(Error),
}

impl AcknowledgementOutcome {
    /// The error, unless the acknowledgements were confirmed.
    #[must_use]
    pub fn error(&self) -> Option<&Error> {
        match self {
            Self::Confirmed => None,
            Self::Refused(error) | Self::Unknown(error) => Some(error),
        }
    }

    /// Classifies a broker's error code. Only these codes precede every change: any other may come
    /// from the share coordinator, after the write was sent.
    pub(super) fn of_response(result: Result<(), Error>) -> Self {
        let Err(error) = result else { return Self::Confirmed };
        match error.code() {
            Some(
                ErrorCode::GroupAuthorizationFailed
                | ErrorCode::InvalidRecordState
                | ErrorCode::InvalidRequest
                | ErrorCode::InvalidShareSessionEpoch
                | ErrorCode::ShareSessionNotFound
                | ErrorCode::TopicAuthorizationFailed
                | ErrorCode::UnsupportedVersion,
            ) => Self::Refused(error),
            _ => Self::Unknown(error),
        }
    }
}

/// The result of one partition's acknowledgements in one request. They succeed or fail together.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AcknowledgementResult {
    /// The topic and the partition.
    pub partition: TopicPartition,
    /// The acknowledged offsets, in ascending order.
    pub acknowledgements: Vec<(Offset, Acknowledgement)>,
    /// Whether they took effect.
    pub outcome: AcknowledgementOutcome,
    /// When the response or the failure arrived.
    pub completed_at: Instant,
}

/// One partition's acknowledgements that have no result yet.
#[derive(Debug)]
pub(super) struct Pending {
    partition: TopicPartition,
    pub(super) records: BTreeMap<Offset, Acknowledgement>,
    /// The consumer's own acknowledgements: see [`super::record::Acquired::unused`].
    pub(super) unused: Vec<(Offset, Offset, i8)>,
}

impl Pending {
    pub(super) fn new(partition: &TopicPartition) -> Self {
        Self { partition: partition.clone(), records: BTreeMap::new(), unused: Vec::new() }
    }

    pub(super) fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    pub(super) fn has_renewal(&self) -> bool {
        self.records.values().any(|it| *it == Acknowledgement::Renew)
    }

    /// Ascending ranges, each with one type.
    pub(super) fn batches(&self) -> Vec<AcknowledgementBatch> {
        let records = self.records.iter().map(|(offset, acknowledgement)| {
            let acknowledge_type = match acknowledgement {
                Acknowledgement::Accept => ACKNOWLEDGE_ACCEPT,
                Acknowledgement::Release => ACKNOWLEDGE_RELEASE,
                Acknowledgement::Reject => ACKNOWLEDGE_REJECT,
                Acknowledgement::Renew => ACKNOWLEDGE_RENEW,
            };
            (*offset, *offset, acknowledge_type)
        });
        let mut ranges: Vec<_> = records.chain(self.unused.iter().copied()).collect();
        ranges.sort_unstable();
        let mut batches = Vec::<AcknowledgementBatch>::new();
        for (first_offset, last_offset, acknowledge_type) in ranges {
            match batches.last_mut() {
                Some(last)
                    if last.last_offset == first_offset.plus(-1)
                        && last.acknowledge_types == [acknowledge_type] =>
                {
                    last.last_offset = last_offset;
                }
                _ => batches.push(AcknowledgementBatch {
                    first_offset,
                    last_offset,
                    acknowledge_types: vec![acknowledge_type],
                }),
            }
        }
        batches
    }

    /// The result for the application, unless it acknowledged nothing here.
    pub(super) fn complete(
        self,
        outcome: AcknowledgementOutcome,
        completed_at: Instant,
    ) -> Option<AcknowledgementResult> {
        (!self.records.is_empty()).then(|| AcknowledgementResult {
            partition: self.partition,
            acknowledgements: self.records.into_iter().collect(),
            outcome,
            completed_at,
        })
    }
}
