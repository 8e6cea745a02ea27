//! Mirroring between two clusters, most of them single nodes.

mod comparing;
mod copying;
mod failures;
mod following;
mod management;
mod stopping;

use std::{collections::BTreeMap, time::Duration};

use ::client::{
    Admin, Cluster, ClusterOptions, Consumer, ConsumerOptions, Endpoint, Env, Isolation,
    OffsetReset, ProducerRecord, TransactionOptions, TransactionalProducer,
};
use bytes::Bytes;
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicPartition,
    api::{
        describe_mirrors::{DescribedMirror, MirrorPartition, MirrorProblem},
        fetch::FetchRequest,
        list_offsets::{EARLIEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
        manage_mirror::{CREATE, ManageMirrorRequest, ManageMirrorResponse, MirrorConfigEntry},
    },
    records::Batches,
};
use tokio::time::sleep;

use crate::{
    client::{Topic, fetch_request, only_partition},
    cluster::{find_topic, wait_for},
    node::TestNode,
    records::batch,
};

/// The name of every test's mirror.
const NAME: &str = "standby";

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
    "log.retention.check.interval.ms=20",
    "replica.fetch.backoff.ms=20",
    "replica.fetch.wait.max.ms=50",
];

/// The limit for one attempt to read a partition.
const FETCHES_MAX: usize = 100;

const SHORT_INTERVALS: [(&str, &str); 3] = [
    ("mirror.metadata.refresh.interval.ms", "100"),
    ("mirror.offsets.interval.ms", "100"),
    ("mirror.promote.quiet.ms", "100"),
];

/// Starts a source and a destination, each with its own additional settings.
async fn start_with(source: &[&str], destination: &[&str]) -> (TestNode, TestNode) {
    let (source, destination) = ([SETTINGS, source].concat(), [SETTINGS, destination].concat());
    tokio::join!(Box::pin(TestNode::start(&source)), Box::pin(TestNode::start(&destination)))
}

/// Starts a source, whose topic `orders` has `a` and `b` in one batch, and an empty destination.
async fn start() -> (TestNode, TestNode) {
    let (source, destination) = start_with(&[], &[]).await;
    create_topic(&source, "orders", &["a", "b"]).await;
    (source, destination)
}

fn address(node: &TestNode) -> String {
    format!("127.0.0.1:{}", node.host().broker_port())
}

async fn cluster(node: &TestNode) -> Cluster {
    let bootstrap = Endpoint::parse_list(&address(node)).unwrap();
    Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await.unwrap()
}

async fn admin(node: &TestNode) -> Admin {
    Admin::new(cluster(node).await)
}

fn first_partition(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
}

/// Waits until the node has the topic.
async fn topic(node: &TestNode, name: &str) -> Topic {
    wait_for(&format!("the topic {name} exists"), async || find_topic(node, name).await).await
}

/// Creates a topic with one partition and one batch.
async fn create_topic(node: &TestNode, name: &str, values: &[&str]) {
    node.connect().await.create_topic(name, 1, &[]).await;
    append(node, name, batch(values)).await;
}

async fn delete_topic(node: &TestNode, name: &str) {
    let results = admin(node).await.delete_topics(&[name.into()]).await.unwrap();
    results.into_values().for_each(Result::unwrap);
}

/// Produces to partition 0 until the result is final. Returns the base offset, or the refusal.
async fn try_append(node: &TestNode, name: &str, batch: Bytes) -> Result<i64, (ErrorCode, String)> {
    let (topic, mut client) = (topic(node, name).await, node.connect().await);
    let response = wait_for("a produce request gets a final response", async || {
        Some(client.produce(&topic, batch.clone()).await).filter(|it| !it.error_code.is_retriable())
    })
    .await;
    match response.error_code {
        ErrorCode::None => Ok(response.base_offset.0),
        code => Err((code, response.error_message.unwrap_or_default())),
    }
}

async fn append(node: &TestNode, name: &str, batch: Bytes) -> i64 {
    try_append(node, name, batch).await.unwrap()
}

async fn assert_read_only(node: &TestNode, name: &str) {
    let (code, message) = try_append(node, name, batch(&["refused"])).await.unwrap_err();
    assert_eq!(code, ErrorCode::InvalidTopicException);
    assert!(message.contains("read-only") && message.contains(NAME), "{message}");
}

async fn delete_records(node: &TestNode, name: &str, before: i64) -> Result<(), ::client::Error> {
    let before = BTreeMap::from([(first_partition(name), Offset(before))]);
    let mut results = admin(node).await.delete_records(&before).await?;
    results.pop_first().unwrap().1.map(drop)
}

async fn set_partition_count(
    node: &TestNode,
    name: &str,
    count: i32,
) -> Result<(), ::client::Error> {
    let counts = BTreeMap::from([(name.into(), count)]);
    admin(node).await.create_partitions(&counts, false).await?.pop_first().unwrap().1
}

/// Starts a producer, and leaves its transaction open after one record.
async fn begin(node: &TestNode, id: &str, topic: &str, value: &str) -> TransactionalProducer {
    let options = TransactionOptions::new(id);
    let mut producer = TransactionalProducer::init(cluster(node).await, options).await.unwrap();
    producer.begin().unwrap();
    producer.send(ProducerRecord::new(topic, value.to_owned())).await.unwrap();
    producer
}

/// Commits a group's offset for partition 0.
async fn commit(node: &TestNode, group: &str, topic: &str, offset: i64) {
    let offsets = BTreeMap::from([(first_partition(topic), Offset(offset).into())]);
    admin(node).await.alter_consumer_group_offsets(&group.into(), &offsets).await.unwrap();
}

async fn committed(node: &TestNode, group: &str, topic: &str) -> Option<i64> {
    let offsets = admin(node).await.list_consumer_group_offsets(&group.into()).await.unwrap();
    offsets.get(&first_partition(topic)).map(|committed| committed.offset.0)
}

/// Gives the mirror time for a step that it must not take. A slow machine only weakens the check.
async fn let_mirror_run() {
    sleep(Duration::from_millis(300)).await;
}

/// A partition as a `read_uncommitted` consumer sees it.
#[derive(Debug, PartialEq)]
struct Log {
    start: i64,
    last_stable_offset: i64,
    end: i64,
    batches: Vec<Bytes>,
}

impl Log {
    /// `None` if the node cannot serve the partition.
    async fn read(node: &TestNode, name: &str, index: i32) -> Option<Self> {
        let (topic, mut client) = (find_topic(node, name).await?, node.connect().await);
        let partitions = vec![ListOffsetsPartition {
            partition_index: PartitionIndex(index),
            timestamp: EARLIEST,
            ..Default::default()
        }];
        let topics = vec![ListOffsetsTopic { name: name.into(), partitions }];
        let mut listed =
            client.call(11, &ListOffsetsRequest { topics, ..Default::default() }).await;
        let earliest = listed.topics.remove(0).partitions.remove(0);
        let start = earliest.error_code.is_none().then_some(earliest.offset.0)?;
        let (mut batches, mut position) = (Vec::new(), start);
        for _ in 0..FETCHES_MAX {
            // A read from the object store needs the wait.
            let request = fetch_request(&topic, &[(index, position)]);
            let request = FetchRequest { min_bytes: 1, max_wait_ms: 20, ..request };
            let data = only_partition(client.call(18, &request).await);
            let records = data.records.filter(|_| data.error_code.is_none())?;
            for (header, bytes) in Batches::new(&records).map(Result::unwrap) {
                position = header.next_offset().0;
                batches.push(Bytes::copy_from_slice(bytes));
            }
            let (last_stable_offset, end) = (data.last_stable_offset.0, data.high_watermark.0);
            if position >= end {
                return Some(Self { start, last_stable_offset, end, batches });
            }
        }
        None
    }

    /// Waits until the partition has exactly these offsets.
    async fn wait_for(node: &TestNode, name: &str, index: i32, (start, end): (i64, i64)) -> Self {
        wait_for(&format!("{name}-{index} has the offsets {start}..{end}"), async || {
            Self::read(node, name, index).await.filter(|log| (log.start, log.end) == (start, end))
        })
        .await
    }

    fn bytes(&self) -> Bytes {
        self.batches.concat().into()
    }
}

/// Waits until partition 0 has these offsets on both nodes, and compares every byte.
async fn assert_copied(
    source: &TestNode,
    destination: &TestNode,
    name: &str,
    offsets: (i64, i64),
) -> Log {
    let original = Log::wait_for(source, name, 0, offsets).await;
    assert_eq!(Log::wait_for(destination, name, 0, offsets).await, original, "{name}");
    original
}

fn request(action: i8) -> ManageMirrorRequest {
    ManageMirrorRequest { name: NAME.to_owned(), action, ..Default::default() }
}

fn entry(name: &str, value: Option<&str>) -> MirrorConfigEntry {
    MirrorConfigEntry { name: name.to_owned(), value: value.map(str::to_owned) }
}

/// The request that creates a mirror with short intervals.
fn creation(source: &TestNode, configs: &[(&str, &str)]) -> ManageMirrorRequest {
    let address = address(source);
    let all = [&[("bootstrap.servers", address.as_str())][..], &SHORT_INTERVALS, configs].concat();
    let all: BTreeMap<_, _> = all.into_iter().collect();
    let configs = all.into_iter().map(|(name, value)| entry(name, Some(value))).collect();
    ManageMirrorRequest { configs, ..request(CREATE) }
}

/// An administrator of the mirror [`NAME`].
struct Mirror(Admin);

impl Mirror {
    async fn create(source: &TestNode, destination: &TestNode, configs: &[(&str, &str)]) -> Self {
        let mirror = Self(admin(destination).await);
        mirror.send(creation(source, configs)).await;
        mirror
    }

    async fn send(&self, request: ManageMirrorRequest) -> ManageMirrorResponse {
        self.0.manage_mirror(&request).await.unwrap()
    }

    async fn act(&self, action: i8) -> ManageMirrorResponse {
        self.send(request(action)).await
    }

    async fn describe(&self) -> DescribedMirror {
        self.0.describe_mirrors(Some(NAME)).await.unwrap().remove(0)
    }

    /// Waits until `find` returns a value. After a timeout, the output has each description.
    #[allow(clippy::print_stderr)] // The test harness captures stderr.
    async fn wait_for<T>(
        &self,
        condition: &str,
        find: impl Fn(&DescribedMirror) -> Option<T>,
    ) -> T {
        let mut last = String::new();
        wait_for(condition, async || {
            let described = self.0.describe_mirrors(Some(NAME)).await.ok()?.remove(0);
            let state = format!("{:?} {:?}", described.promotion_waits, problems(&described));
            if state != last {
                eprintln!("{described:?}");
                last = state;
            }
            find(&described)
        })
        .await
    }

    async fn wait_until(&self, condition: &str, holds: impl Fn(&DescribedMirror) -> bool) {
        self.wait_for(condition, |described| holds(described).then_some(())).await;
    }

    /// Waits until partition 0 of a topic satisfies a condition, and returns it.
    async fn wait_for_partition(
        &self,
        topic: &str,
        holds: impl Fn(&MirrorPartition) -> bool,
    ) -> MirrorPartition {
        self.wait_for(&format!("{topic}-0 is as expected"), |described| {
            let topic = described.topics.iter().find(|it| it.name.as_str() == topic)?;
            topic.partitions.first().filter(|partition| holds(partition)).cloned()
        })
        .await
    }

    /// Waits for a problem whose cause contains `words`.
    async fn wait_for_problem(&self, words: &str) -> MirrorProblem {
        let condition = format!("a problem has {words:?}");
        let found = self.wait_for(&condition, |described| {
            problems(described).into_iter().find(|it| it.cause.contains(words)).cloned()
        });
        let problem = found.await;
        assert!(!problem.remedy.is_empty(), "{problem:?}");
        problem
    }

    /// Waits until one of the conditions of the promotion in progress contains `words`.
    async fn wait_until_promotion_waits_for(&self, words: &str) {
        self.wait_until(&format!("the promotion waits for {words:?}"), |described| {
            assert!(described.promotion.is_some(), "{described:?}");
            described.promotion_waits.iter().any(|wait| wait.contains(words))
        })
        .await;
    }

    async fn wait_until_stopped(&self) {
        self.wait_until("the mirror is stopped", |described| described.is_stopped).await;
    }
}

/// The problems of a mirror and of its partitions.
fn problems(mirror: &DescribedMirror) -> Vec<&MirrorProblem> {
    let partitions = mirror.topics.iter().flat_map(|topic| &topic.partitions);
    mirror.problems.iter().chain(partitions.filter_map(|it| it.problem.as_ref())).collect()
}

/// The values that a `read_committed` consumer gets from partition 0, up to and including `last`.
async fn consume(node: &TestNode, name: &str, last: &str) -> Vec<String> {
    let (isolation, offset_reset) = (Isolation::ReadCommitted, OffsetReset::Earliest);
    let options = ConsumerOptions { isolation, offset_reset, ..Default::default() };
    let mut consumer = Consumer::new(cluster(node).await, options);
    consumer.assign([first_partition(name)]);
    let mut values = Vec::new();
    wait_for(&format!("{last} is consumed"), async || {
        for record in consumer.poll(Duration::from_millis(20)).await.unwrap() {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        }
        values.iter().any(|value| value == last).then_some(())
    })
    .await;
    values
}
