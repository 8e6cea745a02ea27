//! ReportManifests (key 10065, an Ottla extension): the leaders of tiered partitions have the controller record
//! their object store, and that it holds their manifests.

use crate::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};

crate::api! {
    key ReportManifests, versions 0..=0, flexible 0..;

    /// One broker's reports. Those of a former leader, or about another store, are ignored.
    request ReportManifestsRequest {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        /// Zero if the store has no id yet, and is too full to take one.
        store_id: Uuid { 0.. },
        partitions: Vec<ManifestReport> { 0.. },
    }

    /// The metadata shows the result for each partition.
    response ReportManifestsResponse {
        error_code: ErrorCode { 0.. },
    }

    struct ManifestReport {
        topic_id: TopicId { 0.. },
        /// The generation of the topic's remote log.
        generation: i32 { 0.. },
        partition_index: PartitionIndex { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// A log start offset for which the full store takes no manifest, or 0.
        log_start_offset: Offset { 0.. },
        /// Requests a new leader epoch of at least this one, because the disks were rolled back and the bucket has
        /// later records or epochs; -1 = none.
        leader_epoch_min: LeaderEpoch { 0.., tag 0 },
        /// Whether the bucket keeps another history of the partition that the operator has not settled. For a
        /// partition of `_schemas` or `__consumer_offsets`: whether its uploads have content that it has lost.
        has_other_history: bool { 0.., tag 1 },
        /// Raises the topic's `retention.ms` to this, because the disks were rolled back and the bucket has a longer
        /// one; -1 = unlimited, 0 = no change.
        retention_ms_min: i64 { 0.., tag 2 },
        /// The same for `retention.bytes`.
        retention_bytes_min: i64 { 0.., tag 3 },
        /// Whether the leader serves without having compared its log with the bucket. Such a report says nothing else,
        /// and needs no access to the store.
        is_uncompared: bool { 0.., tag 4 },
        /// Whether the leader has confirmed a manifest, which ends that state.
        is_compared: bool { 0.., tag 5 },
    }
}
