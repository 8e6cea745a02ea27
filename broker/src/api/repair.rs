//! The APIs for damaged replicas (Ottla extensions): ReadReplica, ScrubReplica and DiscardDamage.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicId,
    api::{
        discard_damage::{DiscardDamageRequest, DiscardDamageResponse},
        read_replica::{ReadReplicaRequest, ReadReplicaResponse},
        scrub_replica::{DamagedRange, ScrubReplicaRequest, ScrubReplicaResponse},
    },
};
use replica_manager::partition::Partition;

use super::{Broker, RequestContext};

/// The replica, if the client may perform `operation` on the cluster.
fn replica(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    (topic_id, index): (TopicId, PartitionIndex),
) -> Result<Arc<Partition>, ErrorCode> {
    if !context.allows(broker, operation, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    broker.replicas.partitions.by_id(&broker.image(), topic_id, index)
}

pub(super) async fn read(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ReadReplicaRequest,
) -> ReadReplicaResponse {
    let result = async {
        let key = (request.topic_id, request.partition_index);
        let partition = match replica(&broker, &context, Operation::ClusterAction, key) {
            // The log could not be opened. A discard need not wait for it, unlike for a failed read.
            Err(ErrorCode::KafkaStorageError) => return Err(ErrorCode::ReplicaNotAvailable),
            found => found?,
        };
        partition.read_for_repair(request.start_offset..request.end_offset).await
    };
    result
        .await
        .unwrap_or_else(|error_code| ReadReplicaResponse { error_code, ..Default::default() })
}

pub(super) async fn scrub(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ScrubReplicaRequest,
) -> ScrubReplicaResponse {
    let result = async {
        let partition = replica(
            &broker,
            &context,
            Operation::Alter,
            (request.topic_id, request.partition_index),
        )?;
        tokio::select! {
            biased;
            () = broker.shutdown.draining.requested() => Err(ErrorCode::NotLeaderOrFollower),
            result = scrub_segment(&broker, &partition, &request) => result,
        }
    };
    result
        .await
        .unwrap_or_else(|error_code| ScrubReplicaResponse { error_code, ..Default::default() })
}

async fn scrub_segment(
    broker: &Broker,
    partition: &Arc<Partition>,
    request: &ScrubReplicaRequest,
) -> Result<ScrubReplicaResponse, ErrorCode> {
    let log_dir = Arc::clone(partition.log_dir());
    let _permit = log_dir.scrub_permit().await;
    let rate = u64::try_from(request.bytes_per_second).ok().filter(|rate| *rate > 0);
    let digested = request.digest_start_offset..request.digest_end_offset;
    let outcome = partition.scrub(request.offset, digested, rate, &*broker.env.clock).await?;
    let comparable_from = partition.comparable_from();
    let Some(outcome) = outcome else {
        // The segment was replaced, so the client asks for its successor.
        return Ok(ScrubReplicaResponse {
            next_offset: request.offset,
            comparable_from,
            ..Default::default()
        });
    };
    if outcome.next_segment.is_none() {
        partition.write_checksums().await;
    }
    let range = |hole: storage::Hole| DamagedRange {
        start_offset: hole.offsets.start,
        end_offset: hole.offsets.end,
    };
    Ok(ScrubReplicaResponse {
        error_code: ErrorCode::None,
        next_offset: outcome.next_segment.unwrap_or(Offset(-1)),
        bytes: i64::try_from(outcome.bytes).unwrap_or(i64::MAX),
        digest: outcome.digest.cast_signed(),
        comparable_from,
        rebuilt_files: i32::try_from(outcome.rebuilt_files.len()).unwrap_or(i32::MAX),
        damaged_ranges: outcome.holes.into_iter().map(range).collect(),
    })
}

pub(super) async fn discard(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DiscardDamageRequest,
) -> DiscardDamageResponse {
    let partition =
        replica(&broker, &context, Operation::Alter, (request.topic_id, request.partition_index));
    let result =
        partition.and_then(|it| it.discard_damage(request.start_offset..request.end_offset));
    DiscardDamageResponse { error_code: result.err().unwrap_or(ErrorCode::None) }
}
