//! OffsetFetch: a group's committed offsets. Only offsets below the high watermark of
//! `__consumer_offsets` are returned.
//!
//! With `require_stable`, a partition with an offset in an open transaction gets
//! UNSTABLE_OFFSET_COMMIT, and the client retries (KIP-447).
//!
//! A consumer that is told of no offset resets its position. So after an undelete, which the consumer
//! may know of before this broker does, the response waits until the offsets have returned.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use metadata::ClusterImage;
use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::offset_fetch::{
        OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponse,
        OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
    },
    group_record::OffsetCommitValue,
};
use tokio::time::Instant;
use tracing::error;

use super::shared::group_access::{await_offsets_topic, coordinator_of};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{GroupShard, OffsetsView},
        runtime::{Shard, Work},
    },
};

/// The first version that names topics by id.
const TOPIC_ID_FROM: i16 = 10;

/// The first version with a group-level error code.
const GROUP_ERROR_FROM: i16 = 2;

/// The first version that takes several groups (KIP-709).
const GROUPS_FROM: i16 = 8;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    await_offsets_topic(&broker).await;
    let reader = OffsetReader {
        broker: &broker,
        context: &context,
        require_stable: request.require_stable,
        arrived_at: Instant::now(),
    };
    if context.api_version >= GROUPS_FROM {
        // Duplicates are skipped: a result can be a thousand times larger than its group id.
        let mut seen = BTreeSet::new();
        let mut groups = Vec::new();
        for group in request.groups {
            if seen.insert(group.group_id.clone()) {
                groups.push(reader.group(group).await);
            }
        }
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let OffsetFetchRequest { group_id, topics, .. } = request;
    let only = OffsetFetchRequestGroup { group_id, topics, ..Default::default() };
    let OffsetFetchResponseGroup { topics, error_code, .. } = reader.group(only).await;
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

struct OffsetReader<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    require_stable: bool,
    /// One confirmation of this broker's leaderships from after this time serves all groups.
    arrived_at: Instant,
}

/// The source of one group's offsets.
struct GroupOffsets {
    /// The offsets of its undeleted topics are in the view.
    image: Arc<ClusterImage>,
    view: OffsetsView,
    /// Determined before the view is read. In the other order, a marker between the two steps would
    /// let the offset that it replaced pass as stable.
    unstable: BTreeSet<TopicPartition>,
}

impl OffsetReader<'_> {
    async fn group(&self, mut requested: OffsetFetchRequestGroup) -> OffsetFetchResponseGroup {
        // Duplicate partitions are skipped too: each would carry a copy of the commit's metadata.
        let mut seen = BTreeSet::new();
        for topic in requested.topics.iter_mut().flatten() {
            let (id, name) = (topic.topic_id, topic.name.clone());
            topic.partition_indexes.retain(|index| seen.insert((id, name.clone(), *index)));
        }
        let found = self.offsets(&requested).await;
        let OffsetFetchRequestGroup { group_id, topics, .. } = requested;
        let (topics, error_code) = match found {
            Ok(topics) => (topics, ErrorCode::None),
            // Without a group-level error code, each partition carries the error.
            Err(error) if self.context.api_version < GROUP_ERROR_FROM => {
                let topics = topics.unwrap_or_default();
                let with_error = |partition_index| missing(partition_index, error);
                (topics.iter().map(|topic| respond(topic, with_error)).collect(), error)
            }
            Err(error) => (Vec::new(), error),
        };
        OffsetFetchResponseGroup { group_id, topics, error_code }
    }

    async fn offsets(
        &self,
        requested: &OffsetFetchRequestGroup,
    ) -> Result<Vec<OffsetFetchResponseTopic>, ErrorCode> {
        let offsets = self.group_offsets(requested).await?;
        match &requested.topics {
            Some(topics) => self.requested_offsets(&requested.group_id, topics, &offsets).await,
            None => self.all_offsets(&requested.group_id, &offsets).await,
        }
    }

    async fn requested_offsets(
        &self,
        group: &GroupId,
        topics: &[OffsetFetchRequestTopic],
        GroupOffsets { image, view, unstable }: &GroupOffsets,
    ) -> Result<Vec<OffsetFetchResponseTopic>, ErrorCode> {
        let names: Vec<_> = topics.iter().map(|topic| self.authorized_name(image, topic)).collect();
        let mut partitions = Vec::new();
        for (topic, name) in topics.iter().zip(&names) {
            let Ok(name) = name else { continue };
            let at = |&partition| TopicPartition { topic: name.clone(), partition };
            partitions.extend(topic.partition_indexes.iter().map(at));
        }
        let is_large = offload::is_large([partitions.len()]);
        let read = view.read(group.clone(), Some(partitions)).await;
        let committed = read.map_err(|fault| on_store_error(view, fault))?;

        if is_large {
            offload::leave_worker(Lane::LargeRequests).await;
        }
        let result = |name: &Result<TopicName, ErrorCode>, partition| {
            let at = match name.clone() {
                Ok(topic) => TopicPartition { topic, partition },
                Err(error) => return missing(partition, error),
            };
            if unstable.contains(&at) {
                return missing(partition, ErrorCode::UnstableOffsetCommit);
            }
            match committed.get(&at).filter(|found| matches_current_topic(image, &at, found)) {
                Some(found) => present(partition, found.clone()),
                // A partition without a committed offset is not an error.
                None => missing(partition, ErrorCode::None),
            }
        };

        let topics = topics.iter().zip(&names);
        Ok(topics
            .map(|(topic, name)| respond(topic, |partition| result(name, partition)))
            .collect())
    }

    /// The name of a requested topic, if the principal may describe it.
    fn authorized_name(
        &self,
        image: &ClusterImage,
        topic: &OffsetFetchRequestTopic,
    ) -> Result<TopicName, ErrorCode> {
        let name = match self.context.api_version >= TOPIC_ID_FROM {
            false => &topic.name,
            true => &image.topics().by_id(topic.topic_id).ok_or(ErrorCode::UnknownTopicId)?.name,
        };
        match self.context.allows(self.broker, Operation::Describe, Resource::Topic(name)) {
            true => Ok(name.clone()),
            false => Err(ErrorCode::TopicAuthorizationFailed),
        }
    }

    async fn all_offsets(
        &self,
        group: &GroupId,
        GroupOffsets { image, view, unstable }: &GroupOffsets,
    ) -> Result<Vec<OffsetFetchResponseTopic>, ErrorCode> {
        let mut topics = BTreeMap::<TopicName, Vec<OffsetFetchResponsePartition>>::new();
        let read = view.read(group.clone(), None).await;
        let offsets = read.map_err(|fault| on_store_error(view, fault))?;

        if offload::is_large([offsets.len()]) {
            offload::leave_worker(Lane::Listings).await;
        }
        for (at, committed) in offsets {
            if unstable.contains(&at) || !matches_current_topic(image, &at, &committed) {
                continue;
            }
            let TopicPartition { topic, partition } = at;
            topics.entry(topic).or_default().push(present(partition, committed));
        }

        // Kafka omits a partition whose first offset is pending, as if it had no offset.
        for TopicPartition { topic, partition } in unstable {
            let response = missing(*partition, ErrorCode::UnstableOffsetCommit);
            topics.entry(topic.clone()).or_default().push(response);
        }

        let id_of = |name: &TopicName| image.topics().get(name.as_str()).map(|topic| topic.id);
        let by_id = self.context.api_version >= TOPIC_ID_FROM;
        let topics = topics.into_iter().filter(|(name, _)| {
            self.context.may_see(self.broker, Operation::Describe, Resource::Topic(name))
        });
        let respond = |(name, partitions)| {
            let topic_id = id_of(&name);
            // A deleted topic has no id to put in the response.
            (!by_id || topic_id.is_some()).then(|| OffsetFetchResponseTopic {
                topic_id: topic_id.unwrap_or(TopicId::ZERO),
                name,
                partitions,
            })
        };
        Ok(topics.filter_map(respond).collect())
    }

    /// The group's offsets, after checking authorization, the coordinator, and the
    /// member's id and epoch.
    async fn group_offsets(
        &self,
        requested: &OffsetFetchRequestGroup,
    ) -> Result<GroupOffsets, ErrorCode> {
        let OffsetFetchRequestGroup { group_id, member_id, member_epoch, .. } = requested;
        let coordinator = coordinator_of(self.broker, self.context, group_id, Operation::Describe)?;
        coordinator.confirm_leadership_since(self.arrived_at).await?;

        if self.may_miss_undelete(&coordinator, requested).await? {
            let barrier = self.broker.read_barrier.wait_unless_quorum_is_down(self.arrived_at);
            barrier.await.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        }
        let image = self.broker.cluster.metadata.owned_image();
        coordinator.await_returning_offsets(group_id).await?;

        coordinator.wait_for_view().await?;
        let reading = coordinator.serve(Work::Short, |shard, _| {
            shard.groups().check_offset_fetch(group_id, member_id.as_ref(), *member_epoch)?;
            let unstable = match self.require_stable {
                true => shard.unstable_partitions(group_id),
                false => BTreeSet::new(),
            };
            Ok(GroupOffsets { image, view: shard.view().clone(), unstable })
        });
        reading.await?
    }

    /// Whether an undelete that this broker does not know yet could change the response.
    async fn may_miss_undelete(
        &self,
        coordinator: &Shard<GroupShard>,
        requested: &OffsetFetchRequestGroup,
    ) -> Result<bool, ErrorCode> {
        let image = self.broker.cluster.metadata.owned_image();
        // An unknown id gets an error, which the client retries.
        if self.context.api_version >= TOPIC_ID_FROM {
            return Ok(false);
        }

        let names = || requested.topics.iter().flatten().map(|topic| topic.name.as_str());
        if names().any(|name| image.topics().get(name).is_none()) {
            return Ok(true);
        }

        // A deleted topic may have replaced the one that has the name here.
        if !names().any(|name| image.deleted_topics().by_name(name).next().is_some()) {
            return Ok(false);
        }

        let group = &requested.group_id;
        let checking = coordinator.serve(Work::Short, |shard, _| {
            let groups = shard.groups();
            groups.has_parked_offsets(group) || !groups.are_offsets_settled(group)
        });
        checking.await
    }
}

/// Whether an offset belongs to the current topic of that name. The offsets of an earlier topic may
/// not be parked or removed yet, and must not apply to the new one.
fn matches_current_topic(
    image: &ClusterImage,
    at: &TopicPartition,
    committed: &OffsetCommitValue,
) -> bool {
    // Records written by older brokers or by Kafka have no topic id.
    committed.topic_id == TopicId::ZERO
        || match image.topics().get(at.topic.as_str()) {
            Some(topic) => topic.id == committed.topic_id,
            None => !image.exists_or_is_restorable(committed.topic_id),
        }
}

fn respond(
    topic: &OffsetFetchRequestTopic,
    partition: impl FnMut(PartitionIndex) -> OffsetFetchResponsePartition,
) -> OffsetFetchResponseTopic {
    OffsetFetchResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.iter().copied().map(partition).collect(),
    }
}

fn present(
    partition_index: PartitionIndex,
    committed: OffsetCommitValue,
) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: committed.offset,
        committed_leader_epoch: committed.leader_epoch,
        metadata: Some(committed.metadata),
        error_code: ErrorCode::None,
    }
}

fn missing(partition_index: PartitionIndex, error_code: ErrorCode) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: Offset(-1),
        committed_leader_epoch: LeaderEpoch(-1),
        metadata: Some(String::new()),
        error_code,
    }
}

fn on_store_error(view: &OffsetsView, fault: store::Error) -> ErrorCode {
    error!(error = %fault, "failed to read committed offsets from the store");
    if fault.is_damage() {
        view.report_failure(&fault);
    }
    // Java consumers before 3.9 treat COORDINATOR_NOT_AVAILABLE as fatal (KAFKA-17279).
    ErrorCode::NotCoordinator
}
