//! Tests of the admin client against the fake broker.

use protocol::{BrokerId, GroupId, Offset, PartitionIndex, TopicName, TopicPartition, Uuid};

use super::*;
use crate::{
    fake::FakeBroker,
    group::{GroupConsumer, GroupOptions, Offsets},
    offsets::{Isolation, OffsetSpec},
};

#[tokio::test(start_paused = true)]
async fn topics_are_created_listed_described_and_deleted() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    let topics = ["orders", "trucks"].map(|name| NewTopic::new(name).partitions(3));
    let results = admin.create_topics(&topics, false).await.unwrap();
    let code = |name: &str| results[&TopicName::from(name)].as_ref().err().and_then(Error::code);
    assert_eq!(code("orders"), Some(ErrorCode::TopicAlreadyExists));
    assert_eq!(code("trucks"), None);

    let names = admin.list_topics().await.unwrap().into_iter().map(|topic| topic.name.clone());
    assert_eq!(names.collect::<Vec<_>>(), ["orders".into(), "trucks".into()]);
    assert_eq!(admin.describe_topic(&"trucks".into()).await.unwrap().partitions.len(), 3);

    let both = ["trucks".into(), "nowhere".into()];
    let results = admin.delete_topics(&both).await.unwrap();
    assert!(results[&both[0]].is_ok());
    let error = results[&both[1]].as_ref().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
    let error = admin.describe_topic(&"trucks".into()).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
}

#[tokio::test(start_paused = true)]
async fn topic_is_created_with_manual_assignments() {
    let broker = FakeBroker::default();
    let admin = Admin::new(broker.cluster().await);
    let assignments = [vec![BrokerId(2), BrokerId(1)], vec![BrokerId(1), BrokerId(3)]];
    let topic = NewTopic::new("orders").assignments(assignments.clone());
    let results = admin.create_topics(&[topic], false).await.unwrap();
    assert!(results.values().all(Result::is_ok));
    let described = admin.describe_topic(&"orders".into()).await.unwrap();
    let replicas = described.partitions.values().map(|partition| partition.replicas.clone());
    assert_eq!(replicas.collect::<Vec<_>>(), assignments);
}

#[tokio::test(start_paused = true)]
async fn describe_topics_reports_missing_topics() {
    let broker = FakeBroker::with_topic("orders", 2);
    let admin = Admin::new(broker.cluster().await);
    let both = ["orders".into(), "nowhere".into()];
    let topics = admin.describe_topics(&both).await.unwrap();
    assert_eq!(topics[&both[0]].as_ref().unwrap().partitions.len(), 2);
    let error = topics[&both[1]].as_ref().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(error.to_string(), "topic nowhere: UNKNOWN_TOPIC_OR_PARTITION");
}

#[tokio::test(start_paused = true)]
async fn topic_is_deleted_by_id() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    let id = admin.describe_topic(&"orders".into()).await.unwrap().id.unwrap();
    let other = Uuid([9; 16]);
    let results = admin.delete_topics_by_id(&[id, other]).await.unwrap();
    assert!(results[&id].is_ok());
    let error = results[&other].as_ref().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicId));
    assert!(admin.list_topics().await.unwrap().is_empty());

    broker.limit_version(protocol::ApiKey::DeleteTopics, 5);
    let admin = Admin::new(broker.cluster().await);
    let error = admin.delete_topics_by_id(&[other]).await.unwrap_err();
    assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn create_partitions_honours_assignments_and_validate_only() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    let name = TopicName::from("orders");
    let grow = async |wanted: NewPartitions, validate_only| {
        let wanted = BTreeMap::from([(name.clone(), wanted)]);
        let mut results = admin.create_partitions(&wanted, validate_only).await.unwrap();
        let count = admin.describe_topic(&name).await.unwrap().partitions.len();
        (results.remove(&name).unwrap().map_err(|error| error.code().unwrap()), count)
    };
    assert_eq!(grow(3.into(), true).await, (Ok(()), 1));
    assert_eq!(grow(3.into(), false).await, (Ok(()), 3));
    assert_eq!(grow(2.into(), false).await, (Err(ErrorCode::InvalidPartitions), 3));
    let here = vec![BrokerId(1)];
    let placed = NewPartitions { count: 5, assignments: Some(vec![here.clone()]) };
    assert_eq!(grow(placed, false).await, (Err(ErrorCode::InvalidReplicaAssignment), 3));
    let placed = NewPartitions { count: 5, assignments: Some(vec![here.clone(), here]) };
    assert_eq!(grow(placed, false).await, (Ok(()), 5));
}

#[tokio::test(start_paused = true)]
async fn broker_that_joined_after_the_last_refresh_is_reached() {
    let broker = FakeBroker::default();
    let admin = Admin::new(broker.cluster().await);
    broker.add_second_broker();
    let resource = ConfigResource::Broker(BrokerId(2));
    let changes = BTreeMap::from([(resource.clone(), vec![ConfigChange::set("a", "1")])]);
    let results = admin.incremental_alter_configs(&changes, false).await.unwrap();
    assert!(results[&resource].is_ok(), "{results:?}");
}

#[tokio::test(start_paused = true)]
async fn configs_are_altered_and_described_per_resource() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    let [orders, nowhere] = ["orders", "nowhere"].map(|name| ConfigResource::Topic(name.into()));
    let all = [orders, nowhere, ConfigResource::Broker(BrokerId(1)), ConfigResource::EveryBroker];
    let changes = [
        vec![ConfigChange::set("a", "1"), ConfigChange::append("b", "x")],
        vec![ConfigChange::set("a", "1")],
        vec![ConfigChange::subtract("a", "y"), ConfigChange::set("b", "gone")],
        Vec::new(),
    ];
    let changes: BTreeMap<_, _> = all.iter().cloned().zip(changes).collect();
    for validate_only in [true, false] {
        let results = admin.incremental_alter_configs(&changes, validate_only).await.unwrap();
        let codes = all.each_ref().map(|it| results[it].as_ref().err().and_then(Error::code));
        assert_eq!(codes, [None, Some(ErrorCode::UnknownTopicOrPartition), None, None]);
    }
    let gone = vec![ConfigChange::delete("b")];
    let changes = BTreeMap::from([(all[2].clone(), gone)]);
    admin.incremental_alter_configs(&changes, false).await.unwrap();

    let described = admin.describe_resources(&all).await.unwrap();
    let values = all.each_ref().map(|resource| {
        let configs = described[resource].as_ref().ok()?.iter();
        Some(configs.map(|c| (c.name.as_str(), c.value.as_deref().unwrap())).collect::<Vec<_>>())
    });
    let orders = vec![("a", "0 1"), ("b", "2 x")];
    assert_eq!(values, [Some(orders), None, Some(vec![("a", "3 y")]), Some(vec![])]);
    let error = admin.describe_configs(&all[1]).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
}

#[tokio::test(start_paused = true)]
async fn describe_cluster_returns_id_and_brokers() {
    let broker = FakeBroker::with_topic("orders", 1);
    let cluster = Admin::new(broker.cluster().await).describe_cluster().await.unwrap();
    assert_eq!((cluster.cluster_id.as_str(), cluster.brokers.len()), ("fake", 1));
}

#[tokio::test(start_paused = true)]
async fn list_offsets_resolves_specs() {
    let broker = FakeBroker::with_topic("orders", 3);
    let admin = Admin::new(broker.cluster().await);
    let at = |partition| TopicPartition { topic: "orders".into(), partition };
    let specs = [OffsetSpec::Beginning, OffsetSpec::End, OffsetSpec::At(Offset(7))];
    let specs: BTreeMap<_, _> = (0..).map(PartitionIndex).map(at).zip(specs).collect();
    let found = admin.list_offsets(&specs, Isolation::default()).await.unwrap();
    let offsets: Vec<_> = found.values().map(|found| found.offset.unwrap().0).collect();
    assert_eq!(offsets, [0, 0, 7]);
}

#[tokio::test(start_paused = true)]
async fn requests_are_retried_during_a_broker_outage() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    broker.set_down(true);
    let back = async {
        tokio::time::sleep(Duration::from_millis(30)).await;
        broker.set_down(false);
    };
    let (topics, ()) = tokio::join!(admin.list_topics(), back);
    assert_eq!(topics.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn admin_is_usable_from_another_task() {
    let broker = FakeBroker::with_topic("orders", 1);
    let admin = Admin::new(broker.cluster().await);
    let task = tokio::spawn(async move {
        let configs = BTreeMap::from([(ConfigResource::EveryBroker, Vec::new())]);
        admin.incremental_alter_configs(&configs, true).await?;
        admin.describe_configs(&ConfigResource::EveryBroker).await?;
        admin.delete_topics(&[]).await?;
        admin.create_topics(&[], true).await?;
        admin.list_offsets(&BTreeMap::new(), Isolation::default()).await?;

        let orders = TopicName::from("orders");
        let counts = BTreeMap::from([(orders.clone(), 3)]);
        let results = admin.create_partitions(&counts, false).await?;
        assert!(results[&orders].is_ok());
        admin.describe_topic(&orders).await
    });
    assert_eq!(task.await.unwrap().unwrap().partitions.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn elections_have_a_result_per_partition() {
    let broker = FakeBroker::with_topic("orders", 2);
    let admin = Admin::new(broker.cluster().await);
    let at = |partition| TopicPartition { topic: "orders".into(), partition };
    let both = [at(PartitionIndex(0)), at(PartitionIndex(1))];
    let codes = async |election| {
        let results = admin.elect_leaders(election, Some(&both)).await.unwrap();
        both.each_ref().map(|at| results[at].as_ref().err().and_then(Error::code))
    };
    let not_needed = Some(ErrorCode::ElectionNotNeeded);
    assert_eq!(codes(Election::Preferred).await, [not_needed, None]);
    let not_available = Some(ErrorCode::EligibleLeadersNotAvailable);
    assert_eq!(codes(Election::Unclean).await, [not_available; 2]);
    assert!(admin.elect_leaders(Election::Preferred, None).await.unwrap().is_empty());

    // Version 0 supports only preferred elections.
    broker.limit_version(protocol::ApiKey::ElectLeaders, 0);
    let admin = Admin::new(broker.cluster().await);
    assert!(admin.elect_leaders(Election::Preferred, Some(&both)).await.is_ok());
    let error = admin.elect_leaders(Election::Unclean, Some(&both)).await.unwrap_err();
    assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn update_features_validates_levels_and_versions() {
    let broker = FakeBroker::default();
    let admin = Admin::new(broker.cluster().await);
    let levels = |level| BTreeMap::from([("transaction.version".to_owned(), level)]);
    admin.update_features(&levels(NewLevel::Upgrade(2)), true).await.unwrap();
    let error =
        admin.update_features(&levels(NewLevel::SafeDowngrade(1)), false).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::InvalidUpdateVersion));

    // Version 0 has no `validate_only`, so it would apply the update.
    broker.limit_version(protocol::ApiKey::UpdateFeatures, 0);
    let admin = Admin::new(broker.cluster().await);
    admin.update_features(&levels(NewLevel::Upgrade(2)), false).await.unwrap();
    let error = admin.update_features(&levels(NewLevel::Upgrade(2)), true).await.unwrap_err();
    assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn describe_quorum_reports_leader_and_lag() {
    let broker = FakeBroker::default();
    let quorum = Admin::new(broker.cluster().await).describe_quorum().await.unwrap();
    assert_eq!(
        (quorum.leader, quorum.leader_epoch.0, quorum.high_watermark.0),
        (BrokerId(1), 7, 9)
    );
    let lags: Vec<_> = quorum.voters.iter().map(|voter| quorum.lag(voter)).collect();
    assert_eq!(lags, [Some(0), Some(2), None]);
}

#[tokio::test(start_paused = true)]
async fn groups_are_listed_described_and_deleted_with_their_offsets() {
    let broker = FakeBroker::with_topic("orders", 2);
    let [first, second] = [0, 1].map(|partition| TopicPartition {
        topic: "orders".into(),
        partition: PartitionIndex(partition),
    });
    let cluster = broker.cluster().await;
    let admin = Admin::new(cluster.clone());
    let [billing, nowhere] = ["billing", "nowhere"].map(GroupId::from);
    let offsets = Offsets::from([(first.clone(), Offset(3).into()), (second, Offset(4).into())]);
    admin.alter_consumer_group_offsets(&billing, &offsets).await.unwrap();
    assert_eq!(admin.list_consumer_group_offsets(&billing).await.unwrap(), offsets);
    let one = std::slice::from_ref(&first);
    let deleted = admin.delete_consumer_group_offsets(&billing, one).await.unwrap();
    assert!(deleted[&first].is_ok());
    assert_eq!(admin.list_consumer_group_offsets(&billing).await.unwrap().len(), 1);

    let mut consumer = GroupConsumer::new(cluster, GroupOptions::new(billing.clone()));
    consumer.subscribe(["orders"]);
    while consumer.assignment().count() < 2 {
        consumer.poll(Duration::from_millis(10)).await.unwrap();
    }
    // Use another task, to check that the futures are `Send`.
    let both = [billing.clone(), nowhere.clone()];
    let task = tokio::spawn(async move {
        let described = admin.describe_consumer_groups(&both).await;
        let deleted = admin.delete_consumer_groups(&both).await;
        (admin, described, deleted)
    });
    let (admin, described, deleted) = task.await.unwrap();
    let members = &described[&billing].as_ref().unwrap().members;
    assert!(members.values().next().unwrap().assignment.iter().eq(consumer.assignment()));
    let code = |result: Option<&Error>| result.unwrap().code();
    assert_eq!(code(described[&nowhere].as_ref().err()), Some(ErrorCode::GroupIdNotFound));
    assert_eq!(code(deleted[&billing].as_ref().err()), Some(ErrorCode::NonEmptyGroup));

    let error = admin.alter_consumer_group_offsets(&billing, &offsets).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownMemberId));
    consumer.close().await.unwrap();
    assert_eq!(admin.list_groups().await.unwrap()[0].group_id, billing);
    let deleted = admin.delete_consumer_groups(std::slice::from_ref(&billing)).await;
    assert!(deleted[&billing].is_ok());
    assert_eq!(admin.list_groups().await.unwrap(), []);
}
