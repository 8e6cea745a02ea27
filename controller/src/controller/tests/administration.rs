//! Tests of ElectLeaders, UpdateFeatures, DescribeQuorum and the observer hooks.

use metadata::{ClusterImage, MetadataRecord};
use protocol::{
    LeaderEpoch, PartitionIndex, Timestamp, TopicId,
    api::{
        alter_partition::{AlterPartitionPartition, AlterPartitionTopic, BrokerState},
        create_topics::CreatableReplicaAssignment,
        describe_quorum::{
            DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic, METADATA_TOPIC,
        },
        elect_leaders::ElectLeadersRequest,
    },
};

use super::*;

const OTHER: BrokerId = BrokerId(2);

/// Registers broker 2, and unfences it.
async fn join_other(controller: &Controller) -> BrokerEpoch {
    let request = BrokerRegistrationRequest {
        broker_id: OTHER,
        incarnation_id: Uuid([8; 16]),
        cluster_id: CLUSTER.into(),
        listeners: vec![protocol::api::broker_registration::Listener {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9094,
            security_protocol: 0,
        }],
        features: metadata::Feature::offered(),
        ..Default::default()
    };
    let epoch = controller.register_broker(request).await.unwrap().broker_epoch;
    send_heartbeat(controller, OTHER, epoch, false).await;
    epoch
}

async fn send_heartbeat(
    controller: &Controller,
    id: BrokerId,
    epoch: BrokerEpoch,
    want_fence: bool,
) {
    let request = BrokerHeartbeatRequest {
        broker_id: id,
        broker_epoch: epoch,
        current_metadata_offset: Offset(controller.applied_index()),
        want_fence,
        ..Default::default()
    };
    let response = controller.broker_heartbeat(request).await.unwrap();
    assert_eq!((response.error_code, response.is_fenced), (ErrorCode::None, want_fence));
}

/// Creates topic `t` with one partition on brokers 1 and 2. Broker 2 leads, and the preferred
/// broker 1 is back in the ISR.
async fn create_topic_led_by_broker_2(controller: &Controller) -> TopicId {
    let (one, two) = (join(controller).await, join_other(controller).await);
    let assignment = CreatableReplicaAssignment {
        partition_index: PartitionIndex(0),
        broker_ids: vec![NODE, OTHER],
    };
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![assignment],
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let topic_id = controller.create_topics(request).await.unwrap().topics[0].topic_id;
    send_heartbeat(controller, NODE, one, true).await;
    send_heartbeat(controller, NODE, one, false).await;

    let image = controller.image();
    let partition = image.topics().partition(topic_id, PartitionIndex(0)).unwrap();
    assert_eq!((partition.leader, partition.isr.as_slice()), (Some(OTHER), &[OTHER][..]));
    let member = |broker_id, broker_epoch| BrokerState { broker_id, broker_epoch };
    let change = AlterPartitionPartition {
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        new_isr_with_epochs: vec![member(NODE, one), member(OTHER, two)],
        ..Default::default()
    };
    let request = AlterPartitionRequest {
        broker_id: OTHER,
        broker_epoch: two,
        topics: vec![AlterPartitionTopic { topic_id, partitions: vec![change] }],
    };
    let response = controller.alter_partition(request, 3).await.unwrap();
    let result = &response.topics[0].partitions[0];
    assert_eq!((result.error_code, result.isr.as_slice()), (ErrorCode::None, &[NODE, OTHER][..]));
    topic_id
}

fn leader(controller: &Controller, topic_id: TopicId) -> (Option<BrokerId>, LeaderEpoch) {
    let image = controller.image();
    let partition = image.topics().partition(topic_id, PartitionIndex(0)).unwrap();
    (partition.leader, partition.leader_epoch)
}

#[tokio::test]
async fn elect_leaders_restores_the_preferred_leader() {
    let controller = in_memory(|_| {}).await;
    let topic_id = create_topic_led_by_broker_2(&controller).await;
    let none = ElectLeadersRequest { topic_partitions: Some(Vec::new()), ..Default::default() };
    let response = controller.elect_leaders(none).await.unwrap();
    assert_eq!(response.replica_election_results.len(), 0);
    let all = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    let response = controller.elect_leaders(all).await.unwrap();
    assert_eq!(response.replica_election_results.len(), 1);
    assert_eq!(leader(&controller, topic_id), (Some(NODE), LeaderEpoch(2)));
    controller.shut_down().await;
}

#[tokio::test]
async fn balancer_restores_the_preferred_leader() {
    let interval = Some(Duration::from_millis(20));
    let controller = in_memory(|config| config.leader_balance_interval = interval).await;
    let topic_id = create_topic_led_by_broker_2(&controller).await;
    while leader(&controller, topic_id).0 != Some(NODE) {
        sleep(Duration::from_millis(1)).await;
    }
    controller.shut_down().await;
}

#[tokio::test]
async fn describe_quorum_lists_voters_and_observers() {
    let controller = in_memory(|_| {}).await;
    let about = |name: &str, partitions: &[i32]| {
        let partition =
            |index: &i32| DescribeQuorumPartition { partition_index: PartitionIndex(*index) };
        let partitions = partitions.iter().map(partition).collect();
        let topic = DescribeQuorumTopic { topic_name: name.into(), partitions };
        DescribeQuorumRequest { topics: vec![topic] }
    };
    let request = about(METADATA_TOPIC, &[0]);
    let now = Timestamp(1_000_000);
    let response = controller.describe_quorum(&request, now).unwrap();
    let described = &response.topics[0].partitions[0];
    assert_eq!((described.error_code, described.leader_id), (ErrorCode::None, NODE));
    let term = controller.quorum().term;
    assert_eq!(described.leader_epoch.0, i32::try_from(term).unwrap());
    let [voter] = described.current_voters.as_slice() else { panic!("{described:?}") };
    assert_eq!((voter.replica_id, voter.log_end_offset), (NODE, described.high_watermark));
    assert_eq!((voter.last_fetch_timestamp.0, voter.last_caught_up_timestamp), (-1, now));
    let listener = &response.nodes[0].listeners[0];
    assert_eq!((listener.name.as_str(), listener.port), ("CONTROLLER", 9093));
    assert_eq!(described.observers, [], "no broker has sent a heartbeat yet");
    join(&controller).await;
    join_other(&controller).await;
    let response = controller.describe_quorum(&request, now).unwrap();
    let [observer] = response.topics[0].partitions[0].observers.as_slice() else {
        panic!("{response:?}")
    };
    assert_eq!(observer.replica_id, OTHER);
    assert!((1..=controller.applied_index() + 1).contains(&observer.log_end_offset.0));
    assert!(observer.last_fetch_timestamp <= now);
    assert_eq!(observer.last_caught_up_timestamp, observer.last_fetch_timestamp);
    for unknown in
        [about("orders", &[0]), about(METADATA_TOPIC, &[1]), about(METADATA_TOPIC, &[0, 0])]
    {
        let response = controller.describe_quorum(&unknown, now).unwrap();
        for partition in &response.topics[0].partitions {
            assert_eq!(partition.error_code, ErrorCode::UnknownTopicOrPartition);
        }
    }
    controller.shut_down().await;
    let refused = controller.describe_quorum(&request, now).unwrap_err();
    assert_eq!(refused, ErrorCode::NotController);
}

/// Followers would never accept an entry of this size, which would block the log.
#[tokio::test]
async fn oversized_decision_is_rejected() {
    let controller = in_memory(|_| {}).await;
    let value = MetadataRecord::from(metadata::record::ConfigRecord {
        resource_type: 4,
        resource_name: String::new(),
        name: "log.retention.ms".to_owned(),
        value: Some("1".repeat(32_000)),
    });
    let records = |count| {
        let records = vec![value.clone(); count];
        controller.decide(move |_, _| Decision { records, response: () })
    };
    assert_eq!(records(2200).await, Err(ErrorCode::PolicyViolation));
    assert_eq!(records(200).await, Ok(()));
    controller.shut_down().await;
}

/// An observer that records its calls in order.
#[derive(Debug, Default)]
struct RecordingObserver(Mutex<Vec<String>>);

impl Observer for RecordingObserver {
    fn applied(
        &self,
        node: BrokerId,
        _: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) {
        let (records, topics) = (records.len(), image.topics().len());
        self.0.lock().push(format!("{node} applied {index}: {records} records, {topics} topics"));
    }

    fn restored(&self, node: BrokerId, _: u64, index: u64, image: &ClusterImage) {
        self.0.lock().push(format!("{node} restored {index}: {} topics", image.topics().len()));
    }

    fn active(&self, node: BrokerId, _: u64) {
        let mut recorded = self.0.lock();
        let active = format!("{node} active");
        if recorded.last() != Some(&active) {
            recorded.push(active);
        }
    }
}

#[tokio::test]
async fn observer_sees_every_applied_entry_in_order() {
    let disk = OnDisk::formatted();
    let recorded = Arc::new(RecordingObserver::default());
    let start = || async {
        let env = ControllerEnv { observer: recorded.clone(), ..test_env(RocksStores::default()) };
        Controller::start(config(disk.dir.path()), env).await.unwrap()
    };
    let controller = start().await;
    join(&controller).await;
    create(&controller, "orders").await;
    let last = controller.applied_index();
    controller.shut_down().await;
    let calls = std::mem::take(&mut *recorded.0.lock());
    let applied: Vec<_> = calls.iter().filter(|line| line.contains("applied")).collect();
    assert_eq!(applied.len(), usize::try_from(last + 1).unwrap(), "{calls:#?}");
    assert_eq!(**applied.last().unwrap(), format!("1 applied {last}: 4 records, 1 topics"));
    assert!(calls.contains(&"1 active".to_owned()) && !calls[0].contains("active"), "{calls:#?}");

    let controller = start().await;
    controller.shut_down().await;
    let calls = std::mem::take(&mut *recorded.0.lock());
    assert!(calls[0].contains("restored"), "{calls:#?}");
}
