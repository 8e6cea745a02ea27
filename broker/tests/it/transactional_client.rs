//! The `client` library's transactional producer against real nodes, in both protocols.

use std::{collections::BTreeSet, time::Duration};

use ::client::{
    Admin, Cluster, ClusterOptions, Consumer, ConsumerOptions, ConsumerRecord, Endpoint, Env,
    GroupConsumer, GroupOptions, Isolation, NewTopic, OffsetReset, Producer, ProducerOptions,
    ProducerRecord, TransactionError, TransactionOptions, TransactionalProducer,
    admin::TransactionFilter,
};
use protocol::{
    ErrorCode, PartitionIndex, TopicPartition,
    TransactionProtocol::{self, V1, V2},
};

use crate::{
    cluster::{start_three, wait_for, wait_for_brokers},
    node::TestNode,
};

const SETTINGS: &[&str] = &[
    "transaction.state.log.num.partitions=1",
    "offsets.topic.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
];

const POLL_TIMEOUT: Duration = Duration::from_millis(20);

async fn connect(nodes: &[TestNode]) -> Cluster {
    let endpoint = |node: &TestNode| Endpoint {
        host: "127.0.0.1".to_owned(),
        port: node.host().broker_port(),
    };
    let bootstrap = nodes.iter().map(endpoint).collect();
    Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await.unwrap()
}

/// Creates a topic with one partition, replicated to every broker.
async fn create(cluster: &Cluster, name: String) -> TopicPartition {
    let replicas = i16::try_from(cluster.brokers().len()).unwrap();
    let topic = NewTopic::new(name.as_str()).partitions(1).replication_factor(replicas);
    let results = Admin::new(cluster.clone()).create_topics(&[topic], false).await.unwrap();
    results.into_values().for_each(Result::unwrap);
    TopicPartition { topic: name.as_str().into(), partition: PartitionIndex(0) }
}

/// A producer whose transactional id is the topic's name.
async fn init(
    cluster: &Cluster,
    to: &TopicPartition,
    protocol: TransactionProtocol,
) -> TransactionalProducer {
    let mut options = TransactionOptions::new(to.topic.as_str());
    options.protocol_max = protocol;
    let producer = TransactionalProducer::init(cluster.clone(), options).await.unwrap();
    assert_eq!(producer.protocol(), protocol);
    producer
}

fn record(to: &TopicPartition, value: &str) -> ProducerRecord {
    ProducerRecord::new(to.topic.clone(), value.to_owned())
}

async fn begin_with(producer: &mut TransactionalProducer, to: &TopicPartition, value: &str) {
    producer.begin().unwrap();
    producer.send(record(to, value)).await.unwrap();
}

fn value(record: &ConsumerRecord) -> String {
    String::from_utf8(record.value.as_deref().unwrap().to_vec()).unwrap()
}

fn read_committed() -> ConsumerOptions {
    let (isolation, offset_reset) = (Isolation::ReadCommitted, OffsetReset::Earliest);
    ConsumerOptions { isolation, offset_reset, ..Default::default() }
}

/// The committed values of a partition, up to and including `last`.
async fn read_until(cluster: &Cluster, from: &TopicPartition, last: &str) -> Vec<String> {
    let mut consumer = Consumer::new(cluster.clone(), read_committed());
    consumer.assign([from.clone()]);
    let mut values = Vec::new();
    wait_for("the last value is committed", async || {
        values.extend(consumer.poll(POLL_TIMEOUT).await.unwrap().iter().map(value));
        values.iter().any(|value| value == last).then_some(())
    })
    .await;
    values
}

async fn poll_some(consumer: &mut GroupConsumer) -> Vec<ConsumerRecord> {
    wait_for("the consumer returns records", async || {
        Some(consumer.poll(POLL_TIMEOUT).await.unwrap()).filter(|records| !records.is_empty())
    })
    .await
}

#[tokio::test]
async fn aborted_failed_and_fenced_transactions_stay_invisible() {
    let nodes = [TestNode::start(SETTINGS).await];
    let cluster = connect(&nodes).await;
    for protocol in [V1, V2] {
        let at = create(&cluster, format!("orders-{protocol:?}")).await;
        let mut producer = init(&cluster, &at, protocol).await;
        begin_with(&mut producer, &at, "first").await;
        producer.commit().await.unwrap();
        begin_with(&mut producer, &at, "aborted").await;
        producer.abort().await.unwrap();

        begin_with(&mut producer, &at, "failed").await;
        producer.queue(record(&at, &"x".repeat(2 << 20))).await.unwrap_err();
        assert!(matches!(producer.commit().await, Err(TransactionError::Abortable(_))));
        producer.abort().await.unwrap();
        begin_with(&mut producer, &at, "second").await;
        producer.commit().await.unwrap();

        begin_with(&mut producer, &at, "fenced").await;
        let mut successor = init(&cluster, &at, protocol).await;
        let error = producer.commit().await.unwrap_err();
        assert!(error.is_fenced() && !error.leaves_in_doubt(), "{error}");
        begin_with(&mut successor, &at, "last").await;
        successor.commit().await.unwrap();
        assert_eq!(read_until(&cluster, &at, "last").await, ["first", "second", "last"]);
    }
}

#[tokio::test]
async fn producer_continues_over_epoch_overflow() {
    let settings = [SETTINGS, &["ottla.transaction.producer.epoch.max=3"]].concat();
    let nodes = [TestNode::start(&settings).await];
    let cluster = connect(&nodes).await;
    let at = create(&cluster, "orders".to_owned()).await;
    let mut producer = init(&cluster, &at, V2).await;
    let (first_id, _) = producer.producer_id_and_epoch();
    let values: Vec<_> = (0..6).map(|number| number.to_string()).collect();
    for value in &values {
        begin_with(&mut producer, &at, value).await;
        producer.commit().await.unwrap();
    }
    assert_ne!(producer.producer_id_and_epoch().0, first_id);
    assert_eq!(read_until(&cluster, &at, "5").await, values);
}

#[tokio::test]
async fn copy_loop_is_exactly_once_across_aborts() {
    let nodes = [TestNode::start(SETTINGS).await];
    let cluster = connect(&nodes).await;
    let input = create(&cluster, "input".to_owned()).await;
    let values: Vec<_> = (0..6).map(|number| number.to_string()).collect();
    let plain = Producer::new(cluster.clone(), ProducerOptions::default());
    for value in &values {
        plain.send(record(&input, value)).await.unwrap();
    }
    for protocol in [V1, V2] {
        let output = create(&cluster, format!("output-{protocol:?}")).await;
        let mut producer = init(&cluster, &output, protocol).await;
        let mut consumer = GroupConsumer::new(
            cluster.clone(),
            GroupOptions {
                auto_commit: None,
                consumer: ConsumerOptions { poll_records_max: 2, ..read_committed() },
                ..GroupOptions::new(output.topic.as_str())
            },
        );
        consumer.subscribe([input.topic.clone()]);
        let mut copied = 0;
        for commits in [false, true].into_iter().cycle() {
            let records = poll_some(&mut consumer).await;
            producer.begin().unwrap();
            for consumed in &records {
                let _delivery = producer.queue(record(&output, &value(consumed))).await.unwrap();
            }
            producer.flush().await;
            producer.send_offsets(consumer.group_metadata(), &consumer.positions()).await.unwrap();
            if commits {
                producer.commit().await.unwrap();
                copied += records.len();
            } else {
                producer.abort().await.unwrap();
                consumer.rewind_to_committed().await.unwrap();
            }
            if copied >= values.len() {
                break;
            }
        }
        assert_eq!(read_until(&cluster, &output, "5").await, values);

        // A member that has left must not commit.
        let (member, positions) = (consumer.group_metadata(), consumer.positions());
        assert_eq!(
            consumer.committed([input.clone()]).await.unwrap()[&input],
            positions.get(&input).cloned()
        );
        consumer.close().await.unwrap();
        producer.begin().unwrap();
        let Err(TransactionError::Abortable(error)) =
            producer.send_offsets(member, &positions).await
        else {
            panic!("the offsets of a former member were not refused");
        };
        assert_eq!(error.code(), Some(ErrorCode::UnknownMemberId));
        producer.abort().await.unwrap();
    }
}

#[tokio::test]
async fn open_transactions_commit_after_their_coordinator_is_killed() {
    let mut nodes = start_three(SETTINGS).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    let cluster = connect(&nodes).await;
    let mut producers = Vec::new();
    for protocol in [V1, V2] {
        let at = create(&cluster, format!("orders-{protocol:?}")).await;
        let mut producer = init(&cluster, &at, protocol).await;
        begin_with(&mut producer, &at, "before").await;
        producers.push((at, producer));
    }
    let admin = Admin::new(cluster.clone());
    let partitions: BTreeSet<_> = producers.iter().map(|(at, _)| at.clone()).collect();
    let search = admin.find_hanging_transactions(&partitions).await.unwrap();
    assert_eq!((search.coordinated.len(), search.hanging.len()), (2, 0));

    let listed = admin.list_transactions(&TransactionFilter::default()).await.unwrap();
    let coordinator = usize::try_from(listed[0].coordinator.0).unwrap();
    let _host = nodes.remove(coordinator - 1).kill().await;
    for (at, mut producer) in producers {
        producer.send(record(&at, "after")).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(read_until(&cluster, &at, "after").await, ["before", "after"]);
    }
}
