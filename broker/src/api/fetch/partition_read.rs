//! The read of one partition of a fetch.

use std::{collections::BTreeMap, pin::pin, sync::Arc};

use base::{metrics::Waits, network::Attachments, security::Operation};
use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex,
    api::fetch::{EpochEndOffset, PartitionData},
    bug, sometimes,
};
use replica_manager::{
    fetch_session::{CachedOffsets, FetchPartition, FetchTopic},
    partition::{
        FetchIsolation, FetchOrigin, LocatedRecords, LogReadInfo, Partition, PendingRead,
        ReadShortcuts, ReadSpec, Records, StoredBatches,
    },
};
use storage::{EpochEnd, FirstBatch};
use tiering::FollowerLog;
use tokio::time::Instant;

use super::{
    Fetch,
    throttling::{PassThrottles, Throttling},
};
use crate::api::{
    dispatch::time_suspensions,
    shared::topic_access::{TopicRef, authorize_named},
};

/// The last version whose clients do not refresh their metadata on KAFKA_STORAGE_ERROR.
const WITHOUT_STORAGE_ERRORS_UP_TO: i16 = 5;

/// The result of reading one partition in one pass.
pub(super) struct PartitionResult {
    /// `None` if the read failed.
    pub(super) partition: Option<Arc<Partition>>,
    /// Lacks the records, which [`PartitionResult::into_data`] adds.
    pub(super) data: PartitionData,
    pub(super) batches: StoredBatches,
    /// The offsets for the session to cache. `None` after an error or a divergence.
    pub(super) offsets: Option<CachedOffsets>,
    /// The offset up to which this fetch may read.
    pub(super) readable_end: Offset,
    pub(super) throttling: Throttling,
    /// Set if the records are being downloaded from the bucket.
    pub(super) pending: Option<PendingRead>,
}

impl PartitionResult {
    /// Whether readable records follow the returned batches.
    pub(super) fn has_unread_records(&self, requested: &FetchPartition) -> bool {
        self.batches.next_offset().unwrap_or(requested.fetch_offset) < self.readable_end
    }

    /// The partition's entry in the response.
    pub(super) fn into_data(self, attachments: &mut Attachments) -> PartitionData {
        let records = match self.batches {
            StoredBatches::Buffer(bytes) => bytes,
            StoredBatches::Parts { parts, .. } => attachments.attach(parts),
            StoredBatches::TooLarge(_) => Bytes::new(),
        };
        PartitionData { records: Some(records), ..self.data }
    }

    /// Whether the client must continue at another offset or on another replica.
    pub(super) fn redirects(&self) -> bool {
        self.data.diverging_epoch != EpochEndOffset::default()
            || self.data.preferred_read_replica >= BrokerId(0)
    }
}

/// The size limit for reading the next partition.
pub(super) struct ReadLimits {
    pub(super) bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    pub(super) first_batch: FirstBatch,
}

impl<'a> Fetch<'a> {
    fn partition(&self, requested: &FetchPartition) -> Result<Arc<Partition>, ErrorCode> {
        let hosted = &self.broker.replicas.partitions;
        let image = self.broker.image();
        match &requested.topic {
            FetchTopic::Id(id) => hosted.by_id(&image, *id, requested.partition),
            FetchTopic::Name(name) => hosted.by_name(&image, name, requested.partition),
        }
    }

    /// Checks Read once per topic and pass, so a revoked right also ends a waiting fetch. A follower
    /// has ClusterAction, and needs no right on the topic.
    pub(super) fn authorize<'t>(
        &self,
        topic: &'t FetchTopic,
        checked: &mut BTreeMap<&'t FetchTopic, Result<(), ErrorCode>>,
    ) -> Result<(), ErrorCode> {
        if self.follower.is_some() || !self.broker.authorizer.is_enabled() {
            return Ok(());
        }

        let named = match topic {
            FetchTopic::Id(id) => TopicRef::Id(*id),
            FetchTopic::Name(name) => TopicRef::Name(name),
        };
        let check = || authorize_named(self.broker, self.context, Operation::Read, named);
        *checked.entry(topic).or_insert_with(check)
    }

    /// Reads one partition, for a follower or for a consumer.
    pub(super) async fn read_partition(
        &self,
        requested: &FetchPartition,
        limits: ReadLimits,
        follower_to_update: Option<FetchOrigin>,
        throttles: &mut PassThrottles<'a>,
        started_at: Instant,
        waits: &mut Waits,
    ) -> Result<PartitionResult, ErrorCode> {
        let partition = self.partition(requested)?;
        let spec = ReadSpec {
            offset: requested.fetch_offset,
            bytes_max: limits.bytes_max,
            first_batch: limits.first_batch,
            isolation: self.limits.isolation,
            served_by: self.served_by,
            follower: follower_to_update,
            log_start_offset: requested.log_start_offset,
            current_leader_epoch: requested.current_leader_epoch,
            last_fetched_epoch: requested.last_fetched_epoch,
            shortcuts: ReadShortcuts::new(&self.broker.config, self.context.connection.sends_files),
        };

        if let Some(follower) = self.follower {
            return self.read_for_follower(&partition, spec, requested, follower, throttles).await;
        }

        match self.read_for_consumer(&partition, spec, requested).await {
            Err(ErrorCode::OffsetOutOfRange)
                if partition.leader_log_start_offset() < Some(spec.offset)
                    && !bug!(DeposedLeaderReportsOutOfRange) =>
            {
                // The offset is past the log end, but a newer leader may have it. Confirm
                // leadership, or ISR membership on a follower, before reporting OFFSET_OUT_OF_RANGE.
                let confirming = pin!(self.broker.read_barrier.wait(started_at));
                time_suspensions(confirming, &mut waits.remote).await?;
                self.read_bytes(&partition, &spec, requested).await
            }
            read => read,
        }
    }

    /// Locates the records under the partition lock, and reads them outside it.
    pub(super) async fn read_bytes(
        &self,
        partition: &Arc<Partition>,
        spec: &ReadSpec,
        requested: &FetchPartition,
    ) -> Result<PartitionResult, ErrorCode> {
        let read = partition.read(spec)?;
        let LogReadInfo {
            offsets,
            readable_end,
            diverging,
            may_join_isr,
            tombstones_removed_before,
            start_reason,
            trashed,
            deleted_before,
            retention_change,
            arrived_at,
            records,
        } = read;

        if may_join_isr {
            self.broker.replicas.alter_partition.schedule_isr_check(partition);
        }

        // A download from the bucket or a stalled disk leaves this partition without records, so
        // that the other partitions of the fetch need not wait for it.
        let mut pending = None;
        let mut is_stalled = false;
        let mut records = match records {
            Some(LocatedRecords::Remote(read)) => match partition.try_read_remote(&read)? {
                Ok(cached) => cached,
                Err(download) => {
                    pending = Some(download);
                    Records::default()
                }
            },
            Some(located) => {
                let reading = pin!(partition.read_records(located));
                let memory = &self.broker.socket_server.response_memory;
                // Only a consumer gives up on a stalled disk, and only while memory is low.
                let read = match self.follower {
                    Some(_) => Some(reading.await),
                    None => {
                        let reads = &partition.log_dir().consumer_reads;
                        reads.unless_stalled(memory, spec.first_batch, reading).await
                    }
                };
                is_stalled = read.is_none();
                read.transpose()?.unwrap_or_default()
            }
            None => Records::default(),
        };

        // Skip the empty batches that compaction leaves. Followers need them, but some consumers,
        // such as KafkaJS, advance only past a record.
        while self.follower.is_none()
            && let Some(next) = records.batches.end_if_all_empty()
            && next < readable_end
        {
            let more = partition.read_more(spec, next..readable_end).await?;
            if more.batches.size_in_bytes() == 0 && more.batches.too_large().is_none() {
                break;
            }
            records = more;
        }

        sometimes!("a fetch spans an aborted transaction", !records.aborted.is_empty());
        sometimes!(
            "a fetch spans an aborted transaction while another is open",
            !records.aborted.is_empty() && offsets.last_stable_offset < offsets.high_watermark
        );

        let diverging_epoch = match diverging {
            Some(EpochEnd { epoch, end_offset }) => EpochEndOffset { epoch, end_offset },
            None => EpochEndOffset::default(),
        };
        let data = PartitionData {
            partition_index: requested.partition,
            high_watermark: offsets.high_watermark,
            last_stable_offset: offsets.last_stable_offset,
            log_start_offset: offsets.log_start_offset,
            diverging_epoch,
            aborted_transactions: (spec.isolation == FetchIsolation::ReadCommitted)
                .then_some(records.aborted),
            preferred_read_replica: BrokerId(-1),
            tombstones_removed_before: tombstones_removed_before.unwrap_or_default(),
            log_start_reason: start_reason.map_or(0, |reason| reason as i8),
            arrived_at,
            trashed_from: trashed.start,
            trashed_until: trashed.end,
            deleted_before,
            retention_change,
            ..PartitionData::default()
        };

        let is_held_back = pending.is_some() || is_stalled;
        Ok(PartitionResult {
            partition: Some(Arc::clone(partition)),
            data,
            batches: records.batches,
            // A diverging fetcher truncates and ignores these offsets, so the session must not
            // cache them.
            offsets: diverging.is_none().then_some(offsets),
            readable_end,
            throttling: if is_held_back { Throttling::HeldBack } else { Throttling::None },
            pending,
        })
    }

    /// The result of a failed read, with the hints that help a follower to recover from it.
    pub(super) fn error_result(
        &self,
        requested: &FetchPartition,
        error_code: ErrorCode,
    ) -> PartitionResult {
        // An old client gets an error that makes it refresh its metadata.
        let error_code = match error_code {
            ErrorCode::KafkaStorageError
                if self.context.api_version <= WITHOUT_STORAGE_ERRORS_UP_TO =>
            {
                ErrorCode::NotLeaderOrFollower
            }
            other => other,
        };
        let mut data = failure(requested.partition, error_code);

        if error_code == ErrorCode::OffsetOutOfRange
            && self.follower.is_some()
            && let Ok(partition) = self.partition(requested)
            && let Some(start) = partition.leader_log_start_offset()
        {
            // The log start offset saves the follower a ListOffsets request.
            data.log_start_offset = start;

            let trashed = partition.trashed_offsets();
            data.trashed_from = trashed.start;
            data.trashed_until = trashed.end;
            data.deleted_before = partition.deleted_before();
            // A new replica of an emptied log may lead before it gets another response.
            data.retention_change = partition.retention_change();
        }
        if error_code == ErrorCode::OffsetMovedToTieredStorage {
            let offsets = requested.log_start_offset..requested.fetch_offset;
            let log = FollowerLog { offsets, last_epoch: requested.last_fetched_epoch };
            data.tiered_start = self
                .partition(requested)
                .ok()
                .and_then(|partition| partition.encoded_follower_start(&log));
        }

        PartitionResult {
            partition: None,
            data,
            batches: StoredBatches::default(),
            offsets: None,
            readable_end: Offset(-1),
            throttling: Throttling::None,
            pending: None,
        }
    }
}

/// The response's entry for a partition that has an error.
pub(super) fn failure(partition_index: PartitionIndex, error_code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index,
        error_code,
        high_watermark: Offset(-1),
        preferred_read_replica: BrokerId(-1),
        records: Some(Bytes::new()),
        ..PartitionData::default()
    }
}
