//! The requests of share sessions, each with the time at which it was sent and its response arrived.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, MemberId, Offset, PartitionIndex,
    api::share_fetch::AcquiredRecords, sync::Mutex,
};

/// A record of the queue's topic.
pub(crate) type Position = (PartitionIndex, Offset);

/// An `ACKNOWLEDGE_*` constant for each record.
pub(crate) type Acknowledgements = BTreeMap<Position, i8>;

/// The requests in the order in which they were sent. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueHistory(Arc<Mutex<Vec<Exchange>>>);

impl QueueHistory {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<Exchange>> {
        self.0.lock()
    }
}

/// A ShareFetch or ShareAcknowledge, and its response.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exchange {
    pub(crate) member: MemberId,
    pub(crate) broker: BrokerId,
    /// The index of the session's first exchange. A session ends with its first failed request.
    pub(crate) session: usize,
    pub(crate) sent_at: Duration,
    pub(crate) acknowledgements: Acknowledgements,
    /// `None` for a ShareAcknowledge.
    pub(crate) fetch: Option<Fetch>,
    /// `None` if no intact response has arrived. The request may take effect at any later time.
    pub(crate) reply: Option<Reply>,
}

/// The partitions and the limits of a ShareFetch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fetch {
    pub(crate) partitions: BTreeSet<PartitionIndex>,
    pub(crate) records_max: i32,
    /// Whether the acquire mode is `record_limit`.
    pub(crate) is_exact: bool,
    pub(crate) bytes_min: i32,
    pub(crate) wait_max: Duration,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Reply {
    pub(crate) at: Duration,
    /// With an error, the request has had no effect on any record.
    pub(crate) error: ErrorCode,
    pub(crate) partitions: BTreeMap<PartitionIndex, PartitionReply>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionReply {
    /// The leader epoch, if the broker has led in it from the request to the response. Responses
    /// lack it, so it comes from the simulator's view of the metadata.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) fetch_error: ErrorCode,
    pub(crate) acknowledge_error: ErrorCode,
    pub(crate) acquired: Vec<AcquiredRecords>,
    /// The values of the acquired offsets that the response's batches have.
    pub(crate) values: BTreeMap<Offset, Option<Bytes>>,
}

impl Reply {
    /// The acquired records, with their delivery counts.
    pub(crate) fn acquired(&self) -> Vec<(Position, i16)> {
        let mut acquired = Vec::new();
        for (index, partition) in &self.partitions {
            for range in &partition.acquired {
                let offsets = range.first_offset.0..=range.last_offset.0;
                acquired.extend(offsets.map(|at| ((*index, Offset(at)), range.delivery_count)));
            }
        }
        acquired
    }

    /// The first error of any partition.
    pub(crate) fn partition_error(&self) -> Option<ErrorCode> {
        let partitions = self.partitions.values();
        partitions.flat_map(|it| [it.fetch_error, it.acknowledge_error]).find(|it| !it.is_none())
    }
}
