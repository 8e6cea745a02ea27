//! Metadata: brokers, topics and partition leaders, all from one cluster image.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::{ClusterImage, Partition, Topic};
use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName,
    api::metadata::{
        MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
        MetadataResponseTopic,
    },
};

use super::{dispatch::Reply, shared::auto_creation};
use crate::api::{Broker, RequestContext};

/// The first version that can request a topic by id alone.
const BY_ID_FROM: i16 = 12;

/// The first version that supports LISTENER_NOT_FOUND.
const LISTENER_NOT_FOUND_FROM: i16 = 6;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: MetadataRequest,
) -> Reply<MetadataResponse> {
    let requested = RequestedTopics::new(&request, context.api_version);
    if let RequestedTopics::ByName(names) = &requested
        && creates_topics(&broker, &request)
    {
        auto_creation::create_missing(&broker, &context, names).await;
    }

    // Every client waits for small responses, so only the large ones queue with the listings.
    let is_large = requested.is_large(&broker.image());
    if is_large {
        offload::leave_worker(Lane::Listings).await;
    }

    let image = broker.image();
    let builder =
        ResponseBuilder { broker: &broker, context: &context, image: &image, request: &request };
    let brokers = builder.brokers();
    let mut response = MetadataResponse {
        cluster_id: Some(broker.cluster.cluster_id.clone()),
        controller_id: reported_controller_id(&broker, brokers.iter().map(|b| b.node_id)),
        brokers,
        topics: builder.topics(requested),
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            false => i32::MIN,
            true if !context.may_see(&broker, Operation::Describe, Resource::Cluster) => 0,
            true => context.authorized_operations(&broker, Resource::Cluster),
        },
        ..MetadataResponse::default()
    };
    // Clients ask a broker to which they are connected, so only a closed connection makes them ask another.
    match broker.replicas.cut_off.count() > 0
        && withdraw_cut_off_leaders(&broker, &image, &mut response)
    {
        true => Reply::Last(Some(response)),
        false => Reply::Now(response),
    }
}

/// Names no leader for the partitions whose clients this broker refuses. Returns whether there are any.
fn withdraw_cut_off_leaders(
    broker: &Broker,
    image: &ClusterImage,
    response: &mut MetadataResponse,
) -> bool {
    let (mut has_withdrawn, mut leads) = (false, false);
    for topic in &mut response.topics {
        for partition in topic.partitions.iter_mut().filter(|it| it.leader_id == broker.id()) {
            let hosted =
                broker.replicas.partitions.by_id(image, topic.topic_id, partition.partition_index);
            if hosted.is_ok_and(|it| it.is_cut_off()) {
                (partition.error_code, partition.leader_id, has_withdrawn) =
                    (ErrorCode::LeaderNotAvailable, BrokerId(-1), true);
            } else {
                leads = true;
            }
        }
    }
    if has_withdrawn && !leads && response.brokers.len() > 1 {
        response.brokers.retain(|it| it.node_id != broker.id());
        response.controller_id =
            reported_controller_id(broker, response.brokers.iter().map(|it| it.node_id));
    }
    has_withdrawn
}

fn creates_topics(broker: &Broker, request: &MetadataRequest) -> bool {
    request.allow_auto_topic_creation && broker.config.auto_create_topics_enable
}

/// The `controller_id` reported to clients: the active controller if it is a live broker, otherwise
/// any live broker, since all of them forward. -1 if no broker is live.
pub(super) fn reported_controller_id(
    broker: &Broker,
    live: impl Iterator<Item = BrokerId> + Clone,
) -> BrokerId {
    first_live([broker.cluster.active_controller.leader(), Some(broker.id())], live)
}

fn first_live(
    candidates: [Option<BrokerId>; 2],
    mut live: impl Iterator<Item = BrokerId> + Clone,
) -> BrokerId {
    let is_live = |id: &BrokerId| live.clone().any(|live| live == *id);
    let candidate = candidates.into_iter().flatten().find(is_live);
    candidate.or_else(|| live.next()).unwrap_or(BrokerId(-1))
}

/// The requested topics, without duplicates.
enum RequestedTopics {
    All,
    ByName(Vec<TopicName>),
    ById(Vec<TopicId>),
    /// Topic ids in a version that does not support them, or a topic with neither id nor name.
    Invalid(Vec<TopicId>),
}

impl RequestedTopics {
    fn new(request: &MetadataRequest, version: i16) -> Self {
        let Some(topics) = &request.topics else { return Self::All };
        if version == 0 && topics.is_empty() {
            return Self::All;
        }
        // With a topic id, the Java client sends an empty name and other clients send null.
        let ids = topics.iter().map(|topic| topic.topic_id);
        if ids.clone().any(|id| id != TopicId::ZERO) {
            return match version {
                BY_ID_FROM.. => Self::ById(deduplicate(ids.filter(|id| *id != TopicId::ZERO))),
                _ => Self::Invalid(deduplicate(ids)),
            };
        }
        let names: Option<Vec<_>> = topics.iter().map(|topic| topic.name.clone()).collect();
        names.map_or_else(
            || Self::Invalid(deduplicate(ids)),
            |names| Self::ByName(deduplicate(names.into_iter())),
        )
    }

    /// Whether the response has too many topics and partitions to be built on an async worker.
    fn is_large(&self, image: &ClusterImage) -> bool {
        let topics = image.topics();
        let items = |topic: Option<&Topic>| 1 + topic.map_or(0, Topic::partition_count);

        match self {
            Self::All => offload::is_large(topics.iter().map(|topic| items(Some(topic)))),
            Self::ByName(names) => {
                offload::is_large(names.iter().map(|name| items(topics.get(name.as_str()))))
            }
            Self::ById(ids) => offload::is_large(ids.iter().map(|id| items(topics.by_id(*id)))),
            Self::Invalid(ids) => offload::is_large([ids.len()]),
        }
    }
}

/// Removes duplicates, keeping the first occurrence.
fn deduplicate<T: Ord + Clone>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    items.filter(|item| seen.insert(item.clone())).collect()
}

struct ResponseBuilder<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    image: &'a ClusterImage,
    request: &'a MetadataRequest,
}

impl ResponseBuilder<'_> {
    fn brokers(&self) -> Vec<MetadataResponseBroker> {
        let listener = &self.context.connection.listener;
        self.image
            .brokers()
            .unfenced()
            .filter_map(|registration| {
                let endpoint = registration.endpoint(listener)?;
                Some(MetadataResponseBroker {
                    node_id: registration.id,
                    host: endpoint.host.clone(),
                    port: i32::from(endpoint.port),
                    rack: registration.rack.clone(),
                })
            })
            .collect()
    }

    fn topics(&self, requested: RequestedTopics) -> Vec<MetadataResponseTopic> {
        match requested {
            RequestedTopics::All => {
                let topics = self.image.topics().iter();
                let is_listed = |topic: &&Topic| {
                    let topic = Resource::Topic(&topic.name);
                    self.context.may_see(self.broker, Operation::Describe, topic)
                };
                topics.filter(is_listed).map(|topic| self.topic(topic)).collect()
            }
            RequestedTopics::ByName(names) => {
                names.into_iter().map(|name| self.by_name(name)).collect()
            }
            RequestedTopics::ById(ids) => ids.into_iter().map(|id| self.by_id(id)).collect(),
            RequestedTopics::Invalid(ids) => ids
                .into_iter()
                .map(|topic_id| MetadataResponseTopic {
                    error_code: ErrorCode::InvalidRequest,
                    name: Some(TopicName::default()),
                    topic_id,
                    ..MetadataResponseTopic::default()
                })
                .collect(),
        }
    }

    fn by_name(&self, name: TopicName) -> MetadataResponseTopic {
        let error_code = if !self.may_describe(&name) {
            ErrorCode::TopicAuthorizationFailed
        } else if let Some(topic) = self.image.topics().get(name.as_str()) {
            return self.topic(topic);
        } else if creates_topics(self.broker, self.request)
            && auto_creation::is_for_clients(&name)
            && !auto_creation::may_create(self.broker, self.context, &name)
        {
            ErrorCode::TopicAuthorizationFailed
        } else if ::metadata::validate_topic_name(name.as_str()).is_err() {
            ErrorCode::InvalidTopicException
        } else {
            ErrorCode::UnknownTopicOrPartition
        };
        MetadataResponseTopic { error_code, name: Some(name), ..MetadataResponseTopic::default() }
    }

    fn by_id(&self, topic_id: TopicId) -> MetadataResponseTopic {
        match self.image.topics().by_id(topic_id) {
            Some(topic) if self.may_describe(&topic.name) => self.topic(topic),
            // An unauthorized principal must not learn the topic's name.
            found => MetadataResponseTopic {
                error_code: if found.is_some() {
                    ErrorCode::TopicAuthorizationFailed
                } else {
                    ErrorCode::UnknownTopicId
                },
                topic_id,
                ..MetadataResponseTopic::default()
            },
        }
    }

    fn topic(&self, topic: &Topic) -> MetadataResponseTopic {
        let operations = if self.request.include_topic_authorized_operations {
            self.context.authorized_operations(self.broker, Resource::Topic(&topic.name))
        } else {
            i32::MIN
        };
        MetadataResponseTopic {
            error_code: ErrorCode::None,
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            is_internal: is_flagged_internal(self.image, &topic.name),
            partitions: topic
                .partitions()
                .map(|(index, p)| self.partition(topic, index, p))
                .collect(),
            topic_authorized_operations: operations,
        }
    }

    fn partition(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
    ) -> MetadataResponsePartition {
        let brokers = self.image.brokers();
        let leader = self.leader(topic, partition);
        let is_offline = |replica: &BrokerId| {
            let directory = partition.directory(*replica).unwrap_or_default();
            brokers.get(*replica).is_none_or(|b| b.fenced || !b.has_online(directory))
        };
        MetadataResponsePartition {
            error_code: leader.err().unwrap_or(ErrorCode::None),
            partition_index: index,
            leader_id: leader.unwrap_or(BrokerId(-1)),
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            offline_replicas: partition.replicas.iter().copied().filter(is_offline).collect(),
        }
    }

    /// The leader, if it is unfenced and has an endpoint on the client's listener.
    fn leader(&self, topic: &Topic, partition: &Partition) -> Result<BrokerId, ErrorCode> {
        let leader = self
            .image
            .serving_leader(topic.id, partition)
            .and_then(|leader| self.image.brokers().get(leader));
        match leader.filter(|leader| !leader.fenced) {
            None => Err(ErrorCode::LeaderNotAvailable),
            Some(leader) if leader.endpoint(&self.context.connection.listener).is_some() => {
                Ok(leader.id)
            }
            Some(_) if self.context.api_version >= LISTENER_NOT_FOUND_FROM => {
                Err(ErrorCode::ListenerNotFound)
            }
            Some(_) => Err(ErrorCode::LeaderNotAvailable),
        }
    }

    fn may_describe(&self, topic: &TopicName) -> bool {
        self.context.allows(self.broker, Operation::Describe, Resource::Topic(topic))
    }
}

/// Whether clients see a topic as internal, and so leave it out of their subscriptions by pattern.
pub(super) fn is_flagged_internal(image: &ClusterImage, topic: &TopicName) -> bool {
    is_internal(topic) || image.dead_letter_source(topic.as_str()).is_some()
}

/// Whether a topic is one of Kafka's internal topics.
pub(crate) fn is_internal(topic: &TopicName) -> bool {
    matches!(topic.as_str(), "__consumer_offsets" | "__share_group_state" | "__transaction_state")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplicate_keeps_first_occurrences_in_order() {
        assert_eq!(deduplicate([3, 1, 3, 2, 1].into_iter()), [3, 1, 2]);
    }

    #[test]
    fn reported_controller_is_a_live_broker() {
        let reported = |active: Option<i32>, own, live: &[i32]| {
            let candidates = [active.map(BrokerId), Some(BrokerId(own))];
            first_live(candidates, live.iter().copied().map(BrokerId)).0
        };
        assert_eq!(reported(Some(1), 2, &[1, 2]), 1);
        assert_eq!(reported(Some(100), 2, &[1, 2]), 2);
        assert_eq!(reported(None, 3, &[1, 2]), 1);
        assert_eq!(reported(None, 3, &[]), -1);
    }
}
