//! OffsetForLeaderEpoch: the end offset of a leader epoch. Followers and consumers use it to detect
//! log divergence (KIP-101, KIP-279, KIP-320).

use std::sync::Arc;

use protocol::{
    ErrorCode, LeaderEpoch, Offset, TopicName,
    api::offset_for_leader_epoch::{
        EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
        OffsetForLeaderPartition, OffsetForLeaderTopic, OffsetForLeaderTopicResult,
    },
};
use tokio::time::Instant;

use crate::{
    api::{Broker, RequestContext},
    runtime::Turn,
    security::{Operation, Resource},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let (began, mut turn) = (Instant::now(), Turn::begin());
    let mut topics = Vec::with_capacity(request.topics.len());
    for OffsetForLeaderTopic { topic, partitions: wanted } in request.topics {
        let mut partitions = Vec::with_capacity(wanted.len());
        for wanted in wanted {
            turn.give_way().await;
            let found = find(&broker, &context, &topic, &wanted, began).await;
            let (error_code, (leader_epoch, end_offset)) = match found {
                Ok(end) => (ErrorCode::None, end),
                Err(error_code) => (error_code, (LeaderEpoch(-1), Offset(-1))),
            };
            let partition = wanted.partition;
            partitions.push(EpochEndOffset { error_code, partition, leader_epoch, end_offset });
        }
        topics.push(OffsetForLeaderTopicResult { topic, partitions });
    }
    OffsetForLeaderEpochResponse { topics, ..OffsetForLeaderEpochResponse::default() }
}

async fn find(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    wanted: &OffsetForLeaderPartition,
    began: Instant,
) -> Result<(LeaderEpoch, Offset), ErrorCode> {
    if !broker.authorize(context, Operation::Describe, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let partition = broker.replicas.partitions.by_name(&broker.image(), topic, wanted.partition)?;
    if wanted.leader_epoch > partition.leader_epoch() {
        // The client has seen a newer leader, or an earlier topic of the same name. Catch up with
        // the controller first.
        broker.read_barrier.wait(began).await?;
    }
    partition.epoch_end_offset(wanted.current_leader_epoch, wanted.leader_epoch)
}
