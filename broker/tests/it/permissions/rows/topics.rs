//! The rows of the APIs for topics, records and configurations.

use protocol::{
    ErrorCode, Offset,
    acl::{
        Operation::{
            All, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
            Read, Write,
        },
        ResourceType::{self, Cluster, Group, Topic, TransactionalId},
    },
    api::{
        self,
        describe_configs::{
            RESOURCE_BROKER, RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
            RESOURCE_TOPIC,
        },
    },
};

use crate::{
    client::{FIRST_EPOCH, fetch_request, produce_request},
    permissions::{
        requests::{self, FIRST},
        row::{Listener, Row, row},
        world::{DOOMED_TOPIC, GROUP, TOPIC, World},
    },
    records::batch,
};

const LOGGERS: &str = "of broker-loggers";

/// The case, the resource's type and name, a valid entry, and the ACL resource that protects it.
type ConfigCase<'a> = (&'static str, i8, &'a str, (&'static str, &'static str), ResourceType);

fn config_resources(world: &World) -> [ConfigCase<'_>; 4] {
    let topic = world.topic.name.as_str();
    [
        ("of a topic", RESOURCE_TOPIC, topic, ("retention.ms", "99999999"), Topic),
        (
            "of a group",
            RESOURCE_GROUP,
            world.group,
            ("consumer.heartbeat.interval.ms", "6000"),
            Group,
        ),
        ("of a broker", RESOURCE_BROKER, "1", ("log.retention.ms", "99999999"), Cluster),
        ("of client metrics", RESOURCE_CLIENT_METRICS, "other", ("interval.ms", "60000"), Cluster),
    ]
}

pub(super) fn produce(world: &World) -> Vec<Row> {
    let plain = produce_request(-1, &world.topic, &[(0, batch(&["value"]))]);
    let mut transactional =
        produce_request(-1, &world.topic, &[(0, requests::transactional_batch())]);
    transactional.transactional_id = Some(world.transaction.to_owned());
    vec![
        row("", plain).needs(Write, Topic),
        row("a transactional batch", transactional)
            .needs(Write, TransactionalId)
            .needs(Write, Topic)
            .may_fail(),
    ]
}

pub(super) fn fetch(world: &World) -> Vec<Row> {
    let refusal = ErrorCode::TopicAuthorizationFailed;
    vec![
        row("", fetch_request(&world.topic, &[(0, 0)])).needs(Read, Topic),
        row("as a follower", requests::follower_fetch(&world.topic))
            .needs_or(ClusterAction, Cluster, refusal)
            .may_fail(),
    ]
}

pub(super) fn list_offsets(world: &World) -> Vec<Row> {
    use api::list_offsets::{LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
    let partitions = vec![new!(ListOffsetsPartition { partition_index: FIRST, timestamp: LATEST })];
    let topics = vec![ListOffsetsTopic { name: world.topic.name.clone(), partitions }];
    let as_replica = |case, id| {
        let replica_id = protocol::BrokerId(id);
        row(case, new!(ListOffsetsRequest { replica_id, topics: topics.clone() })).needs_or(
            ClusterAction,
            Cluster,
            ErrorCode::TopicAuthorizationFailed,
        )
    };
    vec![
        row("", new!(ListOffsetsRequest { topics: topics.clone() })).needs(Describe, Topic),
        as_replica("as a follower", 2),
        as_replica("as the debugging replica", -2),
    ]
}

pub(super) fn metadata(world: &World) -> Vec<Row> {
    use api::metadata::{MetadataRequest, MetadataRequestTopic};
    let by_id = Some(vec![new!(MetadataRequestTopic { topic_id: world.topic.id })]);
    let creating = |name| {
        row("auto-creation", requests::topic_metadata(name, true)).needs(Describe, Topic).may_fail()
    };
    vec![
        row("", requests::topic_metadata(world.topic.name.as_str(), false)).needs(Describe, Topic),
        row("", new!(MetadataRequest { topics: by_id })).needs(Describe, Topic).since(12),
        row("all topics", MetadataRequest::default()).lists(TOPIC, Describe, Topic).since(1),
        creating("table-automatic-1").needs(Create, Topic),
        creating("table-automatic-2").needs_or(
            Create,
            Cluster,
            ErrorCode::TopicAuthorizationFailed,
        ),
    ]
}

pub(super) fn create_topics() -> Vec<Row> {
    let (create, refusal) = (requests::create_topic, ErrorCode::TopicAuthorizationFailed);
    let mut restore = create("table-new-4", true);
    restore.topics[0].restore.source = "invalid".to_owned();
    // Only the first and oldest request creates the topic. It has no field for the configuration.
    vec![
        row("", create("table-new-1", false)).needs(Create, Topic).may_fail(),
        row("", create("table-new-2", false)).needs_or(Create, Cluster, refusal).may_fail(),
        row("with the configuration in the response", create("table-new-3", true))
            .needs(Create, Topic)
            .needs(DescribeConfigs, Topic)
            .since(5),
        row("a restore from the bucket", restore)
            .needs(Create, Topic)
            .needs(Alter, Cluster)
            .since(5)
            .may_fail()
            .unlike_kafka(),
        row("an internal topic", create("__consumer_offsets", true))
            .needs_or(ClusterAction, Cluster, refusal)
            .may_fail()
            .unlike_kafka(),
    ]
}

pub(super) fn delete_topics() -> Vec<Row> {
    let refusal = ErrorCode::TopicAuthorizationFailed;
    let request = || requests::delete_topic(DOOMED_TOPIC);
    vec![
        row("", request()).needs(Delete, Topic).may_fail(),
        row("", request()).needs_or(All, Cluster, refusal).may_fail(),
    ]
}

pub(super) fn delete_records(world: &World) -> Vec<Row> {
    use api::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
    let partitions = vec![DeleteRecordsPartition { partition_index: FIRST, offset: Offset(0) }];
    let topics = vec![DeleteRecordsTopic { name: world.topic.name.clone(), partitions }];
    vec![row("", DeleteRecordsRequest { topics, timeout_ms: 10_000 }).needs(Delete, Topic)]
}

pub(super) fn offset_for_leader_epoch(world: &World) -> Vec<Row> {
    use api::offset_for_leader_epoch::{
        OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
    };
    let partitions =
        vec![new!(OffsetForLeaderPartition { partition: FIRST, leader_epoch: FIRST_EPOCH })];
    let topics = vec![OffsetForLeaderTopic { topic: world.topic.name.clone(), partitions }];
    let request = new!(OffsetForLeaderEpochRequest { topics });
    vec![
        row("", request.clone()).needs(Describe, Topic),
        row("", request).needs_or(ClusterAction, Cluster, ErrorCode::TopicAuthorizationFailed),
    ]
}

pub(super) fn create_partitions(world: &World) -> Vec<Row> {
    use api::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
    let topics = vec![new!(CreatePartitionsTopic { name: world.topic.name.clone(), count: 3 })];
    let request = CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: true };
    vec![row("", request).needs(Alter, Topic)]
}

pub(super) fn describe_producers(world: &World) -> Vec<Row> {
    use api::describe_producers::{DescribeProducersRequest, TopicRequest};
    let topics =
        vec![TopicRequest { name: world.topic.name.clone(), partition_indexes: vec![FIRST] }];
    vec![row("", DescribeProducersRequest { topics }).needs(Read, Topic)]
}

pub(super) fn describe_topic_partitions(world: &World) -> Vec<Row> {
    use api::describe_topic_partitions::{DescribeTopicPartitionsRequest, TopicRequest};
    let topics = vec![TopicRequest { name: world.topic.name.clone() }];
    vec![
        row("", new!(DescribeTopicPartitionsRequest { topics })).needs(Describe, Topic),
        row("all topics", DescribeTopicPartitionsRequest::default()).lists(TOPIC, Describe, Topic),
    ]
}

pub(super) fn describe_replicas(world: &World) -> Vec<Row> {
    use api::describe_replicas::DescribeReplicasRequest;
    let request =
        new!(DescribeReplicasRequest { topic_id: world.topic.id, partitions: vec![FIRST] });
    let problems = new!(DescribeReplicasRequest { lists_tiering_problems: true });
    vec![
        row("", request).needs(Describe, Topic),
        row("tiering problems", problems).needs(Describe, Cluster),
    ]
}

pub(super) fn describe_history(world: &World) -> Vec<Row> {
    use api::describe_history::DescribeHistoryRequest;
    let request = new!(DescribeHistoryRequest { interval_ms: 2000 });
    let of_topic = new!(DescribeHistoryRequest { interval_ms: 2000, topic_id: world.topic.id });
    let of_group = new!(DescribeHistoryRequest { interval_ms: 2000, group_id: Some(GROUP.into()) });
    vec![
        row("a broker's traffic", request).needs(Describe, Cluster),
        row("a topic's traffic", of_topic).needs(Describe, Topic),
        row("a group's lag", of_group).needs(Describe, Group),
    ]
}

pub(super) fn describe_metadata() -> Vec<Row> {
    let request = api::describe_metadata::DescribeMetadataRequest::default();
    vec![row("", request).needs(Describe, Cluster).lists(TOPIC, Describe, Topic)]
}

pub(super) fn describe_configs(world: &World) -> Vec<Row> {
    let mut rows = Vec::new();
    for (case, kind, name, _, on) in config_resources(world) {
        let row = || row(case, requests::describe_config(kind, name)).needs(DescribeConfigs, on);
        rows.extend([row().on(Listener::Broker), row().on(Listener::Controller)]);
    }
    let loggers = requests::describe_config(RESOURCE_BROKER_LOGGER, "1");
    rows.push(row(LOGGERS, loggers).needs(DescribeConfigs, Cluster).may_fail());
    rows
}

pub(super) fn alter_configs(world: &World) -> Vec<Row> {
    let rows = config_resources(world).map(|(case, kind, name, entry, on)| {
        row(case, requests::replace_config(kind, name, entry)).needs(AlterConfigs, on)
    });
    rows.into()
}

pub(super) fn incremental_alter_configs(world: &World) -> Vec<Row> {
    let rows = config_resources(world).map(|(case, kind, name, entry, on)| {
        row(case, requests::set_config(kind, name, entry)).needs(AlterConfigs, on)
    });
    let mut rows = Vec::from(rows);
    let loggers = requests::set_config(RESOURCE_BROKER_LOGGER, "1", ("no.such.logger", "INFO"));
    for (case, right, listener) in [
        (LOGGERS, AlterConfigs, Listener::Broker),
        ("of broker-loggers, on a controller listener", ClusterAction, Listener::Controller),
    ] {
        rows.push(row(case, loggers.clone()).needs(right, Cluster).on(listener).may_fail());
    }
    rows
}
