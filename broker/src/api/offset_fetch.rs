//! OffsetFetch: how far groups have read. Told is what can't be lost any more.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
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
use tracing::error;

use super::group_access::coordinator_of;
use crate::{
    api::{Broker, RequestContext},
    coordinators::group::OffsetsView,
    security::{Operation, Resource},
};

/// The first version that names topics by id.
const TOPIC_ID_FROM: i16 = 10;

/// The first version that has an error for the group as a whole.
const GROUP_ERROR_FROM: i16 = 2;

/// The first version that asks for several groups.
const GROUPS_FROM: i16 = 8;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let reader = Reader {
        broker: &broker,
        context: &context,
        image: &broker.cluster.metadata.owned_image(),
    };
    if context.api_version >= GROUPS_FROM {
        // Who is named twice is answered once: an answer may be a thousand times as long.
        let mut asked = BTreeSet::new();
        let groups =
            request.groups.into_iter().filter(|group| asked.insert(group.group_id.clone()));
        let groups = groups.map(|group| reader.group(group)).collect();
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let OffsetFetchRequest { group_id, topics, .. } = request;
    let only = OffsetFetchRequestGroup { group_id, topics, ..Default::default() };
    let OffsetFetchResponseGroup { topics, error_code, .. } = reader.group(only);
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

struct Reader<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    image: &'a ClusterImage,
}

impl Reader<'_> {
    fn group(&self, mut asked: OffsetFetchRequestGroup) -> OffsetFetchResponseGroup {
        // As with groups: each partition brings its own copy of what was committed with it.
        let mut named = BTreeSet::new();
        for topic in asked.topics.iter_mut().flatten() {
            let (id, name) = (topic.topic_id, topic.name.clone());
            topic.partition_indexes.retain(|index| named.insert((id, name.clone(), *index)));
        }
        let found = self.view(&asked).and_then(|view| match &asked.topics {
            Some(topics) => Ok(self.named(&asked.group_id, topics, &view)),
            None => self.all(&asked.group_id, &view),
        });
        let OffsetFetchRequestGroup { group_id, topics, .. } = asked;
        let (topics, error_code) = match found {
            Ok(topics) => (topics, ErrorCode::None),
            // Where there is no place for the error, each partition has it.
            Err(error) if self.context.api_version < GROUP_ERROR_FROM => {
                let topics = topics.unwrap_or_default();
                let refuse = |partition_index| missing(partition_index, error);
                (topics.iter().map(|topic| respond(topic, refuse)).collect(), error)
            }
            Err(error) => (Vec::new(), error),
        };
        OffsetFetchResponseGroup { group_id, topics, error_code }
    }

    fn named(
        &self,
        group: &GroupId,
        topics: &[OffsetFetchRequestTopic],
        view: &OffsetsView,
    ) -> Vec<OffsetFetchResponseTopic> {
        let by_id = self.context.api_version >= TOPIC_ID_FROM;
        let mut responses = Vec::with_capacity(topics.len());
        for topic in topics {
            let name = match by_id {
                false => Ok(topic.name.clone()),
                true => {
                    let known = self.image.topics().by_id(topic.topic_id);
                    known.map(|known| known.name.clone()).ok_or(ErrorCode::UnknownTopicId)
                }
            };
            let name = name.and_then(|name| match self.may_describe(&name) {
                true => Ok(name),
                false => Err(ErrorCode::TopicAuthorizationFailed),
            });
            responses.push(respond(topic, |partition| {
                let committed = name.clone().and_then(|topic| {
                    let at = TopicPartition { topic, partition };
                    let found = view.offset_of(group, &at).map_err(|fault| failed(view, fault))?;
                    Ok(found.filter(|committed| self.is_of_todays_topic(&at, committed)))
                });
                match committed {
                    Ok(Some(committed)) => present(partition, committed),
                    // Nothing committed is no error.
                    Ok(None) => missing(partition, ErrorCode::None),
                    Err(error) => missing(partition, error),
                }
            }));
        }
        responses
    }

    fn all(
        &self,
        group: &GroupId,
        view: &OffsetsView,
    ) -> Result<Vec<OffsetFetchResponseTopic>, ErrorCode> {
        let mut topics = BTreeMap::<TopicName, Vec<OffsetFetchResponsePartition>>::new();
        for found in view.offsets_of(group) {
            let (at, committed) = found.map_err(|fault| failed(view, fault))?;
            if !self.is_of_todays_topic(&at, &committed) {
                continue;
            }
            let TopicPartition { topic, partition } = at;
            topics.entry(topic).or_default().push(present(partition, committed));
        }
        let id_of = |name: &TopicName| self.image.topics().get(name.as_str()).map(|topic| topic.id);
        let by_id = self.context.api_version >= TOPIC_ID_FROM;
        let topics = topics.into_iter().filter(|(name, _)| self.may_describe(name));
        let respond = |(name, partitions)| {
            let topic_id = id_of(&name);
            // A topic that is gone has no id to be told by.
            (!by_id || topic_id.is_some()).then(|| OffsetFetchResponseTopic {
                topic_id: topic_id.unwrap_or(TopicId::ZERO),
                name,
                partitions,
            })
        };
        Ok(topics.filter_map(respond).collect())
    }

    /// Whether an offset is of the topic that has its name now. One before it may have been deleted while
    /// nobody coordinated the group, and whoever reads this one must not begin where that one ended.
    fn is_of_todays_topic(&self, at: &TopicPartition, committed: &OffsetCommitValue) -> bool {
        let topic = self.image.topics().get(at.topic.as_str());
        // Older brokers, and Kafka's, don't say which topic it was.
        committed.topic_id == TopicId::ZERO
            || topic.is_none_or(|topic| topic.id == committed.topic_id)
    }

    /// What is committed, if the group is here and whoever asks may know, and is who it says.
    fn view(&self, asked: &OffsetFetchRequestGroup) -> Result<OffsetsView, ErrorCode> {
        let OffsetFetchRequestGroup { group_id, member_id, member_epoch, .. } = asked;
        let coordinator = coordinator_of(self.broker, self.context, group_id, Operation::Describe)?;
        coordinator.serve(|shard, _| {
            shard.groups().check_offset_fetch(group_id, member_id.as_ref(), *member_epoch)?;
            Ok(shard.view().clone())
        })?
    }

    fn may_describe(&self, topic: &TopicName) -> bool {
        self.broker.authorize(self.context, Operation::Describe, Resource::Topic(topic))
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

fn failed(view: &OffsetsView, fault: store::Error) -> ErrorCode {
    error!(%fault, "committed offsets can't be read");
    if fault.is_damage() {
        view.report_failure(&fault);
    }
    // Java's consumers before 3.9 give up at COORDINATOR_NOT_AVAILABLE (KAFKA-17279).
    ErrorCode::NotCoordinator
}
