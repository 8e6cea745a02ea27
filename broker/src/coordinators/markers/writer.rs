//! Appends transaction markers to the partitions that this broker leads.

use std::{sync::Arc, time::Duration};

use base::cluster::{ClusterView, ReadBarrier};
use client::env::Clock;
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, LeaderEpoch, TopicId, TopicPartition, TransactionProtocol,
    api::write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
        WritableTxnMarkerTopicResult,
    },
    bug, limit,
    sync::Mutex,
    variation::Limit,
};
use replica_manager::{
    Partitions,
    partition::{Partition, TransactionMarker},
};
use tokio::time::{Instant, timeout};

use super::{
    OpenTransaction,
    acknowledged::{
        AcknowledgedMarkers, Admission, Attempt, CoordinatorPartition, MarkerNumber,
        ProducerPartition,
    },
};
use crate::coordinators::{
    group::{GroupCoordinator, OFFSETS_TOPIC},
    internal_topics::{TRANSACTIONS_TOPIC, transaction_version},
};

/// How many partitions of one marker are written at a time.
const PARTITIONS_IN_FLIGHT_MAX: Limit = limit!(1024, 1..=4);

/// How long a request waits for its markers to be committed. It is short, because the coordinator
/// learns of the other partitions' results only then.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct MarkerWriter {
    cluster: Arc<ClusterView>,
    partitions: Arc<Partitions>,
    groups: Arc<GroupCoordinator>,
    clock: Arc<dyn Clock>,
    acknowledged: Mutex<AcknowledgedMarkers>,
}

impl MarkerWriter {
    pub(crate) fn new(
        cluster: Arc<ClusterView>,
        partitions: Arc<Partitions>,
        groups: Arc<GroupCoordinator>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { cluster, partitions, groups, clock, acknowledged: Mutex::default() }
    }

    /// The deadline for the markers of a request that arrives now.
    pub(crate) fn deadline() -> Instant {
        Instant::now() + COMMIT_TIME_MAX
    }

    /// Writes a marker to its partitions, and waits until each has committed it.
    pub(crate) async fn write(
        &self,
        request: &WritableTxnMarker,
        deadline: Instant,
    ) -> WritableTxnMarkerResult {
        let mut targets = Vec::new();
        for (position, topic) in request.topics.iter().enumerate() {
            let topic_id = request.expected_topic_ids.get(position).copied();
            for (at, &partition) in topic.partition_indexes.iter().enumerate() {
                let name = TopicPartition { topic: topic.name.clone(), partition };
                targets.push((name, topic_id, topic.leader_epochs.get(at).copied()));
            }
        }
        let write = |(name, topic_id, leader_epoch)| async move {
            let left = deadline.saturating_duration_since(Instant::now());
            let written =
                timeout(left, self.write_partition(request, name, topic_id, leader_epoch));
            written.await.unwrap_or(Err(ErrorCode::RequestTimedOut)).err().unwrap_or_default()
        };
        let errors: Vec<_> = stream::iter(targets)
            .map(write)
            .buffered(PARTITIONS_IN_FLIGHT_MAX.get())
            .collect()
            .await;
        let mut errors = errors.into_iter();
        Self::result(request, || errors.next().expect("each partition has one result"))
    }

    /// A marker's result, with the error codes of its partitions in the request's order.
    pub(crate) fn result(
        request: &WritableTxnMarker,
        mut next_error: impl FnMut() -> ErrorCode,
    ) -> WritableTxnMarkerResult {
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|&partition_index| {
                WritableTxnMarkerPartitionResult { partition_index, error_code: next_error() }
            });
            WritableTxnMarkerTopicResult {
                name: topic.name.clone(),
                partitions: partitions.collect(),
            }
        });
        WritableTxnMarkerResult { producer_id: request.producer_id, topics: topics.collect() }
    }

    async fn write_partition(
        &self,
        request: &WritableTxnMarker,
        name: TopicPartition,
        topic_id: Option<TopicId>,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<(), ErrorCode> {
        let partition = self.find(request, &name)?;
        // A sender that has missed a deletion must learn of it, and record the outcome.
        if topic_id.is_some_and(|expected| expected != partition.key().0) {
            return Err(ErrorCode::UnknownTopicId);
        }

        let Some(leader_epoch) = leader_epoch.filter(|_| !bug!(LateMarkerEndsNextTransaction))
        else {
            return self.append(&partition, request).await;
        };
        if partition.leader_epoch() != leader_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let (topic, index) = partition.key();
        let key = (topic, index, request.producer_id);
        let (coordinator_epoch, sequence) = (request.coordinator_epoch, request.sequence);
        let attempt = Attempt {
            coordinator: (request.coordinator_topic_id, request.coordinator_partition),
            number: MarkerNumber { coordinator_epoch, sequence },
        };

        let exists = |coordinator| self.coordinator_exists(coordinator);
        let admission = self.acknowledged.lock().begin(key, attempt, exists);
        match admission {
            Admission::Duplicate => Ok(()),
            Admission::Uncertain | Admission::Busy => Err(ErrorCode::RequestTimedOut),
            Admission::Append => {
                let mut appending = Appending { writer: self, key, acknowledged: None };
                self.append(&partition, request).await?;
                appending.acknowledged.replace(attempt);
                Ok(())
            }
        }
    }

    /// Called under the lock of `acknowledged`, so that no marker is checked against an older image than
    /// the one that removed its floor.
    fn coordinator_exists(&self, (topic_id, index): CoordinatorPartition) -> bool {
        let image = self.cluster.metadata.image();
        let topic = image.topics().get(TRANSACTIONS_TOPIC);
        topic.is_some_and(|topic| topic.id == topic_id && topic.partition(index).is_some())
    }

    fn find(
        &self,
        request: &WritableTxnMarker,
        name: &TopicPartition,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.cluster.metadata.image();
        // A follower may run a build that does not apply markers.
        if transaction_version(&image) == 0 {
            return Err(ErrorCode::UnsupportedForMessageFormat);
        }
        if name.topic.as_str() == TRANSACTIONS_TOPIC {
            return Err(ErrorCode::InvalidTopicException);
        }
        if request.producer_id.0 < 0 || request.producer_epoch.0 < 0 {
            return Err(ErrorCode::InvalidRequest);
        }
        self.partitions.by_name(&image, &name.topic, name.partition)
    }

    async fn append(
        &self,
        partition: &Arc<Partition>,
        request: &WritableTxnMarker,
    ) -> Result<(), ErrorCode> {
        let marker = TransactionMarker {
            producer_id: request.producer_id,
            producer_epoch: request.producer_epoch,
            committed: request.transaction_result,
            coordinator_epoch: request.coordinator_epoch,
            protocol: TransactionProtocol::from_level(request.transaction_version.into()),
        };
        if partition.topic().as_str() == OFFSETS_TOPIC {
            return self.groups.write_marker(partition.name().partition, marker).await;
        }
        if self.is_read_only(partition).await? {
            // The transaction has no record here. An operator's abort would not end the source's.
            let is_operator = request.coordinator_epoch < 0;
            return if is_operator { Err(ErrorCode::InvalidTopicException) } else { Ok(()) };
        }

        // This marker may be that of a later transaction than the one that is open here.
        let ended =
            OpenTransaction::ended(&self.cluster.metadata.image(), partition, marker.producer_id);
        if let Some(ended) = ended {
            ended.end(partition, self.clock.now()).await?;
        }

        let Some(ack) = partition.append_marker(marker, self.clock.now()).await?.wait else {
            return Ok(());
        };
        // A dropped sender means that this broker no longer hosts the partition.
        match ack.await.unwrap_or(ErrorCode::NotLeaderOrFollower) {
            ErrorCode::None => Ok(()),
            error => Err(error),
        }
    }

    /// Whether the topic is a read-only mirror. A deposed leader may have missed a failover, after which its successor
    /// has accepted the transaction's records.
    async fn is_read_only(&self, partition: &Partition) -> Result<bool, ErrorCode> {
        let is_read_only =
            || self.cluster.metadata.image().mirrors().is_read_only(partition.key().0);
        if !is_read_only() || bug!(MirrorAcceptsLocalMarkers) {
            return Ok(false);
        }
        ReadBarrier::new(Arc::clone(&self.cluster)).wait(Instant::now()).await?;
        Ok(is_read_only())
    }
}

/// Finishes an admitted marker when it is dropped, also after a timeout or a disconnect.
struct Appending<'a> {
    writer: &'a MarkerWriter,
    key: ProducerPartition,
    acknowledged: Option<Attempt>,
}

impl Drop for Appending<'_> {
    fn drop(&mut self) {
        let exists = |coordinator| self.writer.coordinator_exists(coordinator);
        self.writer.acknowledged.lock().finish(self.key, self.acknowledged, exists);
    }
}
