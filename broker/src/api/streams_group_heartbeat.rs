//! StreamsGroupHeartbeat: a stream thread joins, heartbeats or leaves, and receives its tasks
//! (KIP-1071). Missing internal topics are created in the background, as the client.

use std::sync::Arc;

use base::security::{Operation, Resource};
use coordinator::{Response, StreamsHeartbeat, TOPIC_CREATION_TIME_MAX, topology_topics};
use protocol::{
    ErrorCode, GroupId, Message,
    api::{
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        streams_group_heartbeat::{
            STATUS_MISSING_INTERNAL_TOPICS, StreamsGroupHeartbeatRequest,
            StreamsGroupHeartbeatResponse, TopicInfo, Topology,
        },
    },
};
use tokio::time::timeout;
use tracing::{info, warn};

use super::shared::{
    auto_creation, group_access,
    share_access::Failure,
    streams_access::{self, failure},
};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::OFFSETS_TOPIC, internal_topics::TRANSACTIONS_TOPIC, runtime::Work,
        share::SHARE_STATE_TOPIC,
    },
};

/// The limit on the topics of one CreateTopics request, since the controller limits its partitions.
const TOPICS_PER_REQUEST_MAX: usize = 16;

/// The limit on the part of a client's name or the controller's message that an error repeats.
const QUOTED_CHARS_MAX: usize = 500;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    let StreamsHeartbeat { mut response, missing_topics } = heartbeat(&broker, &context, &request)
        .await
        .unwrap_or_else(|(error_code, message)| StreamsHeartbeat::error(error_code, message));
    let (allowed, denied): (Vec<_>, Vec<_>) = missing_topics
        .into_iter()
        .partition(|topic| auto_creation::may_create(&broker, &context, &topic.name));
    let mut statuses = response.status.iter_mut().flatten();
    if let Some(topic) = denied.first()
        && let Some(status) = statuses.find(|it| it.status_code == STATUS_MISSING_INTERNAL_TOPICS)
    {
        let (count, name) = (denied.len(), &topic.name);
        let detail = format!(" The client is not authorized to create {count} of them: {name}.");
        status.status_detail.push_str(&detail);
    }
    if !allowed.is_empty() {
        start_creation(broker, context, request.group_id, allowed).await;
    }
    response
}

async fn heartbeat(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<StreamsHeartbeat, Failure> {
    group_access::await_offsets_topic(broker).await;
    let (group, read) = (&request.group_id, Operation::Read);
    streams_access::authorize(broker, context, read, group)?;
    if let Some(topology) = &request.topology {
        check_topics(broker, context, topology)?;
    }
    let client = group_access::client_context(broker, context);
    let result =
        group_access::submit(broker, context, group, read, |groups, request_id, _, now| {
            groups.streams_group_heartbeat(request_id, &client, request, now)
        });
    match result.await.map_err(failure)? {
        Response::StreamsGroupHeartbeat(result) => Ok(result),
        other => unreachable!("unexpected response to StreamsGroupHeartbeat: {other:?}"),
    }
}

/// Errors: STREAMS_INVALID_TOPOLOGY, TOPIC_AUTHORIZATION_FAILED.
fn check_topics(
    broker: &Broker,
    context: &RequestContext,
    topology: &Topology,
) -> Result<(), Failure> {
    let topics = || topology_topics(&topology.subtopologies);
    for name in topics().map(|name| name.as_str()) {
        let fault = if metadata::validate_topic_name(name).is_err() {
            "is not a valid topic name"
        } else if [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC].contains(&name) {
            "is an internal topic of the cluster"
        } else {
            continue;
        };
        let message = format!("The topology uses '{name:.QUOTED_CHARS_MAX$}', which {fault}.");
        return Err((ErrorCode::StreamsInvalidTopology, Some(message)));
    }
    match topics().all(|name| context.allows(broker, Operation::Describe, Resource::Topic(name))) {
        true => Ok(()),
        false => Err(failure(ErrorCode::TopicAuthorizationFailed)),
    }
}

/// Creates the topics in a task, unless the group's last attempt is running or has just failed.
async fn start_creation(
    broker: Arc<Broker>,
    context: RequestContext,
    group: GroupId,
    topics: Vec<TopicInfo>,
) {
    let Ok(coordinator) = broker.groups.shard_for(&broker.image(), &group) else { return };
    let is_begun = coordinator
        .serve(Work::Short, |shard, now| shard.groups().begin_topic_creation(&group, now))
        .await;
    if is_begun != Ok(true) {
        return;
    }

    tokio::spawn(async move {
        let creation = timeout(TOPIC_CREATION_TIME_MAX, create(&broker, &context, &topics));
        let result = tokio::select! {
            biased;
            () = broker.shutdown.draining.requested() => return,
            result = creation => result,
        };
        let error = result.unwrap_or_else(|_| Err("Their creation timed out.".to_owned())).err();
        let (id, topics) = (group.as_str(), topics.len());
        match &error {
            None => info!(group = id, topics, "created the internal topics of a Streams group"),
            Some(error) => warn!(group = id, error, "cannot create a Streams group's topics"),
        }
        // If this fails, the next attempt starts after the time limit, or on the next coordinator.
        let _unavailable = coordinator
            .serve(Work::Short, |shard, now| shard.groups().end_topic_creation(&group, error, now))
            .await;
    });
}

/// Creates the topics, and waits until this broker knows them. Returns the first error.
async fn create(
    broker: &Broker,
    context: &RequestContext,
    topics: &[TopicInfo],
) -> Result<(), String> {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    if let Some(name) = Box::pin(broker.mirrors.reserved(&names)).await.first() {
        return Err(format!("A mirror may be about to copy {name}: see `ottla mirror status`."));
    }
    let mut first_error = None;
    for chunk in topics.chunks(TOPICS_PER_REQUEST_MAX) {
        let topics = chunk.iter().map(|topic| creatable(broker, topic)).collect();
        let request = CreateTopicsRequest { topics, ..Default::default() };
        let version = *CreateTopicsRequest::VERSIONS.end();
        let response = broker.forwarder.forward(context.requester(), &request, version).await;
        let response = response.map_err(|error| format!("Their creation failed: {error}."))?;
        for topic in response.topics {
            if !matches!(topic.error_code, ErrorCode::None | ErrorCode::TopicAlreadyExists) {
                let (name, error) = (topic.name, topic.error_code);
                let message = topic.error_message.unwrap_or_default();
                first_error.get_or_insert_with(|| {
                    format!("Creating {name} failed: {error}. {message:.QUOTED_CHARS_MAX$}")
                });
            }
        }
    }
    if let Some(error) = first_error {
        return Err(error);
    }
    // A topic may be deleted again at once, so the wait is for the controller's state, not the topics.
    let _best_effort = broker.read_barrier.wait(tokio::time::Instant::now()).await;
    Ok(())
}

fn creatable(broker: &Broker, topic: &TopicInfo) -> CreatableTopic {
    let configs = topic.topic_configs.iter().map(|config| CreatableTopicConfig {
        name: config.key.clone(),
        value: Some(config.value.clone()),
    });
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions,
        // Kafka Streams sends -1 or 0 for the default.
        replication_factor: match topic.replication_factor {
            -1 | 0 => broker.config.default_replication_factor,
            factor => factor,
        },
        configs: configs.collect(),
        ..Default::default()
    }
}
