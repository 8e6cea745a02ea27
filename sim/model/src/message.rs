//! The identifiers, records and messages that brokers and the controller share.

use std::sync::Arc;

use metadata::{Partition, generation::ReportedLog, record::ReplicaDamage};
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionEpoch, TopicId, Uuid,
};
use replica::{ActiveBrokers, CommittedIsr, FetchPosition, IsrProposal};
use storage::EpochEnd;

pub(crate) const BROKERS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];
pub(crate) const MIN_INSYNC_REPLICAS: usize = 2;
pub(crate) const TOPIC_ID: TopicId = Uuid([7; 16]);

/// A batch of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: LeaderEpoch,
    /// Differs in every produce request.
    pub(crate) value: u8,
}

/// The part of a metadata image that a broker applies.
#[derive(Clone, Debug)]
pub(crate) struct Metadata {
    pub(crate) partition: Partition,
    /// The partition epoch in which the leader epoch started.
    pub(crate) elected_in: PartitionEpoch,
    pub(crate) active: Arc<ActiveBrokers>,
}

/// A request, or the response to it.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// The broker that sent the request.
    pub(crate) requester: BrokerId,
    /// Its epoch at that time.
    pub(crate) broker_epoch: BrokerEpoch,
    pub(crate) body: Body,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Fetch {
        position: FetchPosition,
        last_fetched_epoch: LeaderEpoch,
    },
    Fetched {
        position: FetchPosition,
        record: Option<Record>,
        high_watermark: Offset,
    },
    Diverging {
        position: FetchPosition,
        leader_end: EpochEnd,
    },
    AlterPartition(IsrProposal),
    PartitionAltered(IsrProposal, Result<CommittedIsr, ErrorCode>),
    LogReport(ReportedLog),
    DamageReport(LeaderEpoch, Vec<ReplicaDamage>),
    /// A registration's response, with the new broker epoch.
    Registered,
}

impl Message {
    pub(crate) fn response(&self, body: Body) -> Self {
        Self { body, ..*self }
    }

    pub(crate) fn is_response_to(&self, broker: BrokerId) -> bool {
        self.requester == broker
            && !matches!(self.body, Body::Fetch { .. } | Body::AlterPartition(_))
    }
}
