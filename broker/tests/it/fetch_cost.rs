//! The work of a fetch follows the partitions that changed, not those in its session.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use broker::observer::{Event, Observer, ReplicaId};
use protocol::{ErrorCode, Offset};

use crate::{
    client::{fetch_request, only_partition, produce_request},
    cluster::{
        create_on, format, produce_until_acknowledged, start, three_hosts, wait_for_brokers,
    },
    node::Host,
    records::batch,
};

/// Partition 0 gets the records, and the others stay idle.
const PARTITIONS: usize = 20;

const RECORDS: usize = 100;

/// Counts the reads of idle partitions, by followers and consumers.
#[derive(Debug, Default)]
struct IdleReads(AtomicUsize);

impl IdleReads {
    fn of(host: &mut Host) -> Arc<Self> {
        let reads = Arc::<Self>::default();
        let observer = Arc::clone(&reads);
        host.override_env(move |env| env.observer = observer.clone());
        reads
    }

    fn take(&self) -> usize {
        self.0.swap(0, Ordering::SeqCst)
    }
}

impl controller::Observer for IdleReads {}

impl Observer for IdleReads {
    fn saw(&self, replica: ReplicaId, event: &Event<'_>) {
        let is_read = matches!(event, Event::FollowerFetched { .. } | Event::Served { .. });
        if is_read && replica.partition.0 != 0 {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }
}

#[tokio::test]
async fn waiting_consumer_reads_no_idle_partition() {
    let mut host = Host::new(&[]);
    let reads = IdleReads::of(&mut host);
    let node = host.start().await;
    let (mut producer, mut consumer) = (node.connect().await, node.connect().await);
    let topic = producer.create_topic("t", PARTITIONS.try_into().unwrap(), &[]).await;
    let all: Vec<_> = (0..).take(PARTITIONS).map(|index| (index, 0)).collect();
    let mut request = fetch_request(&topic, &all);
    request.session_epoch = 0;
    let session_id = consumer.call(18, &request).await.session_id;
    assert_eq!(reads.take(), PARTITIONS - 1);

    for (epoch, offset) in (1..).zip(0..).take(RECORDS) {
        let mut request = fetch_request(&topic, &[(0, offset)]);
        (request.session_id, request.session_epoch) = (session_id, epoch);
        (request.min_bytes, request.max_wait_ms) = (1, 60_000);
        let fetching = consumer.send(18, &request).await;
        producer.append(&topic, batch(&["value"])).await;
        let response = consumer.receive::<protocol::api::fetch::FetchRequest>(18, fetching).await;
        assert_eq!(only_partition(response).high_watermark, Offset(offset + 1));
    }
    // The controller's record of the log directory may change each partition once more.
    assert!(reads.take() < 2 * PARTITIONS);
}

#[tokio::test]
async fn leader_and_follower_skip_idle_partitions() {
    let mut hosts = three_hosts(&[]);
    let reads = IdleReads::of(&mut hosts[0]);
    hosts[1].log().trace_only("broker::replica_manager::replica_fetcher");
    format(&hosts);
    let nodes = start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2][..]; PARTITIONS], &[]).await;
    for index in (0..).take(PARTITIONS) {
        produce_until_acknowledged(&nodes[0], &topic, index, "first").await;
    }
    let checks = || -> usize {
        let log = nodes[1].log().to_string();
        let lines = log.lines().filter(|line| line.contains("checking partitions"));
        lines.map(|line| line.rsplit_once("count=").unwrap().1.parse::<usize>().unwrap()).sum()
    };
    let (_, checks_before) = (reads.take(), checks());

    let mut producer = nodes[0].connect().await;
    for _ in 0..RECORDS {
        let request = produce_request(-1, &topic, &[(0, batch(&["value"]))]);
        let response = producer.call(13, &request).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    }
    // Each record takes a fetch, and at most one more for its high watermark. The slack is for late
    // metadata; visiting every partition in each fetch would count 2,000.
    let (reads, checks, slack) = (reads.take(), checks() - checks_before, 5 * PARTITIONS);
    assert!(reads < slack, "{reads} reads of idle partitions");
    assert!((RECORDS..2 * RECORDS + slack).contains(&checks), "{checks} checks by the follower");
}
