//! AlterReplicaLogDirs (key 34): moves a broker's replicas between its log directories (KIP-113).
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |

use crate::{ErrorCode, PartitionIndex, TopicName};

crate::api! {
    key AlterReplicaLogDirs, versions 1..=2, flexible 2..;

    /// The replicas to move, by target directory.
    request AlterReplicaLogDirsRequest {
        dirs: Vec<AlterReplicaLogDir> { 1.. },
    }

    struct AlterReplicaLogDir {
        /// The directory's absolute path.
        path: String { 1.. },
        topics: Vec<AlterReplicaLogDirTopic> { 1.. },
    }

    struct AlterReplicaLogDirTopic {
        name: TopicName { 1.. },
        partitions: Vec<PartitionIndex> { 1.. },
    }

    /// One result for each partition. Success means that the move has started.
    response AlterReplicaLogDirsResponse {
        throttle_time_ms: i32 { 1.. },
        results: Vec<AlterReplicaLogDirTopicResult> { 1.. },
    }

    struct AlterReplicaLogDirTopicResult {
        topic_name: TopicName { 1.. },
        partitions: Vec<AlterReplicaLogDirPartitionResult> { 1.. },
    }

    struct AlterReplicaLogDirPartitionResult {
        partition_index: PartitionIndex { 1.. },
        error_code: ErrorCode { 1.. },
        /// Ottla's extension: the reason for the error, or empty.
        refusal_reason: String { 2.., tag 10120 },
    }
}
