//! OffsetForLeaderEpoch: the end offset of a leader epoch. Followers and consumers use it to detect
//! log divergence (KIP-101, KIP-279, KIP-320).

use std::sync::Arc;

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode, TopicName,
    api::offset_for_leader_epoch::{
        EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
        OffsetForLeaderPartition, OffsetForLeaderTopic, OffsetForLeaderTopicResult,
    },
};
use storage::EpochEnd;
use tokio::time::Instant;

use super::shared::topic_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let (started_at, mut budget) = (Instant::now(), YieldBudget::start());
    let mut topics = Vec::with_capacity(request.topics.len());
    for OffsetForLeaderTopic { topic, partitions: requested } in request.topics {
        let mut partitions = Vec::with_capacity(requested.len());
        for requested in requested {
            budget.maybe_yield().await;
            let found = find(&broker, &context, &topic, &requested, started_at).await;
            let (error_code, EpochEnd { epoch: leader_epoch, end_offset }) = match found {
                Ok(end) => (ErrorCode::None, end),
                Err(error_code) => (error_code, EpochEnd::UNDEFINED),
            };
            let partition = requested.partition;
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
    requested: &OffsetForLeaderPartition,
    started_at: Instant,
) -> Result<EpochEnd, ErrorCode> {
    // A follower needs no right on the topic.
    if !context.may_see(broker, Operation::ClusterAction, Resource::Cluster) {
        topic_access::authorize(broker, context, Operation::Describe, topic)?;
    }
    let partition =
        broker.replicas.partitions.by_name(&broker.image(), topic, requested.partition)?;
    if requested.leader_epoch > partition.leader_epoch() {
        // The client has seen a newer leader, or an earlier topic of the same name. Catch up with
        // the controller first.
        broker.read_barrier.wait(started_at).await?;
    }
    partition.epoch_end_offset(requested.current_leader_epoch, requested.leader_epoch)
}
