//! The append decision for a produced batch, and the condition that its response waits for.

use protocol::{LeaderEpoch, Offset, TransactionProtocol, records::BatchHeader};

use crate::{Acks, BatchSequence, TransactionMarker, VerificationGuard};

/// The source of a batch, which selects the checks that it must pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A Produce request.
    Client {
        /// The request's transaction protocol.
        protocol: TransactionProtocol,
        /// The guard of the verification that the coordinator has confirmed.
        verification: Option<VerificationGuard>,
    },
    /// The coordinator that owns the partition. Its batches have no sequences.
    Coordinator {
        /// The request's transaction protocol.
        protocol: TransactionProtocol,
        /// The guard of the verification that the transaction coordinator has confirmed.
        verification: Option<VerificationGuard>,
    },
    /// The control batch of this marker.
    Marker(TransactionMarker),
    /// A batch that passed its checks in this leader epoch, and was queued.
    Admitted,
}

impl Default for AppendOrigin {
    /// A client's batch without a verification.
    fn default() -> Self {
        Self::Client { protocol: TransactionProtocol::default(), verification: None }
    }
}

/// The leader's decision on a produced batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Append {
    /// Append the batch, with these values in its header.
    New {
        /// The first record's offset.
        base_offset: Offset,
        /// The current leader epoch.
        leader_epoch: LeaderEpoch,
    },
    /// The batch is already in the log. The response repeats that of the original append.
    Duplicate {
        /// The original batch.
        batch: BatchSequence,
        /// The current leader epoch.
        leader_epoch: LeaderEpoch,
    },
}

impl Append {
    /// The offset for the response.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        match self {
            Self::New { base_offset, .. } => *base_offset,
            Self::Duplicate { batch, .. } => batch.first_offset(),
        }
    }

    /// The condition that the response waits for. `header` is the batch header as the producer sent
    /// it.
    #[must_use]
    pub fn wait(&self, header: &BatchHeader, acks: Acks) -> ProduceWait {
        match *self {
            Self::New { base_offset, leader_epoch } => {
                let end = base_offset.plus(i64::from(header.last_offset_delta) + 1);
                ProduceWait { end, leader_epoch, acks }
            }
            // The original batch may not be committed yet, so its duplicate waits for it.
            Self::Duplicate { batch, leader_epoch } => {
                ProduceWait { end: batch.last_offset.plus(1), leader_epoch, acks }
            }
        }
    }
}

/// A produce awaiting acknowledgement, like Kafka's `DelayedProduce`. Within a partition and acks
/// level, waits complete in append order; duplicates may complete sooner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceWait {
    /// The offset after the batch's last record.
    pub end: Offset,
    /// The leader epoch in which the batch was appended.
    pub leader_epoch: LeaderEpoch,
    /// The requested acknowledgement level.
    pub acks: Acks,
}
