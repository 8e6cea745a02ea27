//! BrokerHeartbeat (key 63): a registered broker renews its session, and may request fencing or
//! controlled shutdown (KIP-631).
//!
//! | version | change |
//! |---|---|
//! | 1 | offline log directories (KIP-858) |
//! | 2 | cordoned log directories (KIP-1066) |

use crate::{BrokerEpoch, BrokerId, DirectoryId, ErrorCode, Offset, PartitionIndex, TopicId};

crate::api! {
    key BrokerHeartbeat, versions 0..=2, flexible 0..;

    /// A broker's periodic heartbeat.
    request BrokerHeartbeatRequest {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        /// The highest metadata offset that the broker has applied.
        current_metadata_offset: Offset { 0.. },
        want_fence: bool { 0.. },
        want_shut_down: bool { 0.. },
        offline_log_dirs: Vec<DirectoryId> { 1.., tag 0 },
        /// The log directories that take no new replicas. Null until the broker has read its
        /// dynamic configuration.
        cordoned_log_dirs: Option<Vec<DirectoryId>> { 2.., tag 1 },
        /// Ottla's extension: log directories too full to accept produce requests. The controller
        /// moves leadership off them.
        full_log_dirs: Vec<DirectoryId> { 1.., tag 10000 },
        /// Ottla's extension: the latency of each log directory's device. The controller moves
        /// leadership off a slow one.
        log_dir_latencies: Vec<LogDirLatency> { 1.., tag 10160 },
        /// Ottla's extension: the partitions of coordinators whose view is being rebuilt. Elections
        /// prefer other replicas.
        loading_partitions: Vec<LoadingPartition> { 1.., tag 10410 },
        /// Ottla's extension: the remote logs whose objects this broker has finished deleting.
        purged_remote_logs: Vec<PurgedRemoteLog> { 1.., tag 10452 },
        /// Ottla's extension: the registered brokers that this broker has not connected to. The
        /// controller keeps leadership off those that their followers cannot reach.
        unconfirmed_peers: Vec<UnconfirmedPeer> { 1.., tag 10900 },
    }

    /// The broker's state at the controller.
    response BrokerHeartbeatResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        is_caught_up: bool { 0.. },
        is_fenced: bool { 0.., default true },
        /// Controlled shutdown is complete: the broker leads no partitions.
        should_shut_down: bool { 0.. },
    }

    /// A partition of a coordinator's topic.
    struct LoadingPartition {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
    }

    /// Another broker that the sender has not connected to.
    struct UnconfirmedPeer {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        /// Whether the attempts have failed. Otherwise there is no result yet.
        has_failed: bool { 0.. },
    }

    /// A remote log of tiered storage.
    struct PurgedRemoteLog {
        topic_id: TopicId { 0.. },
        generation: i32 { 0.. },
    }

    /// The duration of a small synced write in one log directory.
    struct LogDirLatency {
        directory: DirectoryId { 0.. },
        /// The shortest duration in the last seconds, in microseconds.
        recent_micros: i32 { 0.. },
        /// The usual duration in the last minutes, in microseconds.
        baseline_micros: i32 { 0.. },
    }
}
