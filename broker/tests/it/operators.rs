//! Metrics, the admin port and cluster events while brokers fail and recover.

use std::{collections::BTreeMap, time::Duration};

use ::client::{Admin, Cluster, ClusterOptions, Endpoint, Env};
use controller::events::{ClusterEvent, ClusterEventsRequest};
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicPartition,
    api::produce::{PartitionProduceResponse, ProduceResponse},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{Instant, sleep},
};

use crate::{
    client::{Topic, produce_request},
    cluster::{
        active_controller, create_on, formatted_hosts, produce_until_acknowledged, read, start,
        wait_for, wait_for_brokers, wait_for_isr,
    },
    node::{Host, TestNode, free_port},
    records::batch,
};

/// The limit for metrics to reach their expected values.
const TIME_MAX: Duration = Duration::from_secs(60);

/// Sends a raw request to the admin port and returns the whole response, headers included.
pub(crate) async fn http(port: u16, request: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

/// The metrics of several nodes, summed by series.
#[derive(Debug)]
struct Metrics(BTreeMap<String, i64>);

impl Metrics {
    async fn scrape(ports: &[u16]) -> Self {
        let mut metrics = BTreeMap::new();
        for port in ports {
            let page = http(*port, "GET /metrics HTTP/1.1\r\nHost: here\r\n\r\n").await;
            let (head, body) = page.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{head}");
            for line in body.lines().filter(|line| !line.starts_with('#')) {
                let (name, value) = line.rsplit_once(' ').unwrap();
                // Only times have decimals.
                if !(name.contains("_seconds") && value.contains('.')) {
                    *metrics.entry(name.to_owned()).or_default() += value.parse::<i64>().unwrap();
                }
            }
        }
        Self(metrics)
    }

    fn get(&self, name: &str) -> i64 {
        *self.0.get(name).unwrap_or_else(|| panic!("no {name} in {:#?}", self.0))
    }

    /// Returns the first series that differs from its expected value, with its actual value.
    fn first_mismatch(&self, expected: &[(&str, i64)]) -> Option<(String, i64)> {
        let wrong = expected.iter().find(|(name, value)| self.get(name) != *value);
        wrong.map(|(name, _)| ((*name).to_owned(), self.get(name)))
    }
}

pub(crate) async fn wait_for_metrics(ports: &[u16], expected: &[(&str, i64)]) {
    let deadline = Instant::now() + TIME_MAX;
    while let Some(mismatch) = Metrics::scrape(ports).await.first_mismatch(expected) {
        assert!(Instant::now() < deadline, "found {mismatch:?}, expected {expected:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

const PARTITIONS: &str = "kafka_server_replicamanager_partitioncount";
const LEADERS: &str = "kafka_server_replicamanager_leadercount";
const UNDER_REPLICATED: &str = "kafka_server_replicamanager_underreplicatedpartitions";
const UNDER_MIN_ISR: &str = "kafka_server_replicamanager_underminisrpartitioncount";
const AT_MIN_ISR: &str = "kafka_server_replicamanager_atminisrpartitioncount";
const SHRINKS: &str = "kafka_server_replicamanager_isrshrinks_total";
const EXPANDS: &str = "kafka_server_replicamanager_isrexpands_total";
const MAX_LAG: &str = "kafka_server_replicafetchermanager_maxlag{clientid=\"Replica\"}";
const ACTIVE: &str = "kafka_controller_kafkacontroller_activecontrollercount";
const OFFLINE: &str = "kafka_controller_kafkacontroller_offlinepartitionscount";
const GLOBAL_PARTITIONS: &str = "kafka_controller_kafkacontroller_globalpartitioncount";
const FENCED: &str = "kafka_controller_kafkacontroller_fencedbrokercount";
const IN_SYNC: &str = "ottla_leader_elections_total{kind=\"in_sync\"}";
const UNCLEAN: &str = "kafka_controller_controllerstats_uncleanleaderelections_total";
const LEADERLESS: &str = "ottla_leaderless_partitions_total";
const GONE: &str = "ottla_broker_fencings_total{reason=\"gone\"}";
const SILENT: &str = "ottla_broker_fencings_total{reason=\"silent\"}";
const UNFENCINGS: &str = "ottla_broker_unfencings_total";
const LAG_OF_3: &str = "ottla_replica_lag_max{follower=\"3\"}";
const METADATA_LAG: &str = "ottla_metadata_lag";
const MESSAGES: &str = "kafka_server_brokertopicmetrics_messagesin_total";
const BYTES_IN: &str = "kafka_server_brokertopicmetrics_bytesin_total";
const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total";
const REPLICATION_IN: &str = "kafka_server_brokertopicmetrics_replicationbytesin_total";
const REPLICATION_OUT: &str = "kafka_server_brokertopicmetrics_replicationbytesout_total";
const PRODUCE: &str = "kafka_network_requestmetrics_requests_total{request=\"Produce\"}";

/// Starts three nodes, and returns them with their admin ports.
async fn start_with_admin_ports() -> (Vec<TestNode>, Vec<u16>) {
    let mut hosts = formatted_hosts(&[]);
    let ports: Vec<_> = hosts.iter_mut().map(open_admin_port).collect();
    let nodes = start(hosts).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    (nodes, ports)
}

pub(crate) fn open_admin_port(host: &mut Host) -> u16 {
    let port = free_port();
    host.set(&format!("ottla.admin.listener=127.0.0.1:{port}"));
    port
}

/// Produces with acks=1, which succeeds regardless of the ISR size.
async fn produce_to_leader(node: &TestNode, topic: &Topic, index: i32, values: &[&str]) {
    let request = produce_request(1, topic, &[(index, batch(values))]);
    let ProduceResponse { responses, .. } = node.connect().await.call(13, &request).await;
    let PartitionProduceResponse { error_code, .. } = responses[0].partition_responses[0];
    assert_eq!(error_code, ErrorCode::None);
}

#[tokio::test]
async fn coordinator_exports_consumer_group_lag() {
    let (nodes, ports) = start_with_admin_ports().await;
    let topic =
        create_on(&nodes[0], "orders", &[&[1], &[2], &[3]], &[("flush.messages", "1")]).await;
    for (index, node) in nodes.iter().enumerate() {
        produce_until_acknowledged(node, &topic, i32::try_from(index).unwrap(), "a").await;
    }
    let port = nodes[0].host().broker_port();
    let bootstrap = vec![Endpoint { host: "127.0.0.1".to_owned(), port }];
    let connecting = Cluster::connect(Env::system(), bootstrap, ClusterOptions::default());
    let at = |index| TopicPartition { topic: "orders".into(), partition: PartitionIndex(index) };
    let offsets = (0..3).map(|index| (at(index), Offset((index / 2).into()).into()));
    let admin = Admin::new(connecting.await.unwrap());
    admin.alter_consumer_group_offsets(&"billing".into(), &offsets.collect()).await.unwrap();

    // Each partition has a different leader, and one of those brokers coordinates the group.
    let lag = |index: i32| {
        let labels = format!("consumergroup=\"billing\",topic=\"orders\",partition=\"{index}\"");
        format!("kafka_consumergroup_lag{{{labels}}}")
    };
    let deadline = Instant::now() + TIME_MAX;
    let metrics = loop {
        let metrics = Metrics::scrape(&ports).await;
        if (0..3).all(|index| metrics.0.contains_key(&lag(index))) {
            break metrics;
        }
        assert!(Instant::now() < deadline, "no lag in {metrics:#?}");
        sleep(Duration::from_millis(20)).await;
    };
    assert_eq!([0, 1, 2].map(|index| metrics.get(&lag(index))), [1, 1, 0]);
    let groups = "kafka_coordinator_group_groupmetadatamanager_numgroups";
    assert_eq!((metrics.get(groups), metrics.get(&format!("{groups}empty"))), (1, 1));

    if cfg!(feature = "cli") {
        // Only node 2 has this topic.
        let remote = create_on(&nodes[0], "remote", &[&[2]], &[]).await;
        wait_for("node 1 charts the traffic of node 2", async || {
            produce_until_acknowledged(&nodes[1], &remote, 0, "a").await;
            let traffic = console_api(ports[0], "traffic?topic=remote").await;
            let is_partial = traffic["is_partial"].as_array()?.last()?.as_bool()?;
            (traffic["records_in"].as_array()?.last()?.as_f64()? > 0.0 && !is_partial).then_some(())
        })
        .await;
        for port in ports {
            wait_for("each node charts the lag", async || {
                let chart = console_api(port, "lag?group=billing").await;
                (*chart["lag"].as_array()?.last()? == 2).then_some(())
            })
            .await;
        }
    }
}

/// The JSON of one of the console's routes.
async fn console_api(port: u16, route: &str) -> serde_json::Value {
    let request = format!("GET /api/{route} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    serde_json::from_str(http(port, &request).await.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[tokio::test]
async fn metrics_track_a_broker_failure_and_recovery() {
    let (mut nodes, ports) = start_with_admin_ports().await;
    let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
    let topic = create_on(&nodes[0], "orders", &replicas, &[("min.insync.replicas", "3")]).await;
    let alone = create_on(&nodes[0], "alone", &[&[3]], &[]).await;
    for index in 0..3 {
        wait_for_isr(&nodes[0], &topic, index, &[1, 2, 3]).await;
    }
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    wait_for_metrics(
        &ports,
        &[
            (PARTITIONS, 10),
            (LEADERS, 4),
            (GLOBAL_PARTITIONS, 4),
            (ACTIVE, 1),
            (UNDER_REPLICATED, 0),
            (UNDER_MIN_ISR, 0),
            // The three partitions of `orders`, and the single-replica partition.
            (AT_MIN_ISR, 4),
            (OFFLINE, 0),
            (SHRINKS, 0),
            (EXPANDS, 0),
            (IN_SYNC, 0),
            (UNFENCINGS, 3),
            (FENCED, 0),
            (MAX_LAG, 0),
            (METADATA_LAG, 0),
            (MESSAGES, 1),
            (PRODUCE, 1),
            (BYTES_OUT, 0),
        ],
    )
    .await;
    let metrics = Metrics::scrape(&ports).await;
    let one = metrics.get(BYTES_IN);
    assert!(one > 0);
    assert_eq!(metrics.get("kafka_server_brokertopicmetrics_bytesin_total{topic=\"orders\"}"), one);
    assert_eq!((metrics.get(REPLICATION_IN), metrics.get(REPLICATION_OUT)), (2 * one, 2 * one));
    assert_eq!(read(&nodes[0], &topic, 0).await, ["a"]);
    wait_for_metrics(&ports, &[(BYTES_OUT, one)]).await;

    // Take the baseline from nodes 1 and 2 only: if node 3 is the active controller, its election
    // counters are lost with it.
    let before = Metrics::scrape(&ports[..2]).await;
    let host = nodes.pop().unwrap().kill().await;
    let rest = &ports[..2];
    wait_for_metrics(
        rest,
        &[
            (PARTITIONS, 6),
            (LEADERS, 3),
            (ACTIVE, 1),
            (UNDER_REPLICATED, 3),
            (UNDER_MIN_ISR, 3),
            (AT_MIN_ISR, 0),
            (OFFLINE, 1),
            (SHRINKS, 3),
            (EXPANDS, 0),
            (FENCED, 1),
            (IN_SYNC, before.get(IN_SYNC) + 1),
            (LEADERLESS, before.get(LEADERLESS) + 1),
            (UNCLEAN, 0),
        ],
    )
    .await;
    let metrics = Metrics::scrape(rest).await;
    assert_eq!(metrics.get(GONE) + metrics.get(SILENT), 1);
    produce_to_leader(&nodes[0], &topic, 0, &["b", "c"]).await;
    let lag = "ottla_replica_lag{topic=\"orders\",partition=\"0\",follower=\"3\"}";
    wait_for_metrics(rest, &[(lag, 2), (MESSAGES, 3)]).await;
    assert!(Metrics::scrape(rest).await.get(LAG_OF_3) >= 2);

    nodes.push(host.start().await);
    wait_for_metrics(
        &ports,
        &[
            (PARTITIONS, 10),
            (LEADERS, 4),
            (UNDER_REPLICATED, 0),
            (UNDER_MIN_ISR, 0),
            (AT_MIN_ISR, 4),
            (OFFLINE, 0),
            (SHRINKS, 3),
            (EXPANDS, 3),
            (FENCED, 0),
            (LAG_OF_3, 0),
            (MAX_LAG, 0),
        ],
    )
    .await;
    wait_for_isr(&nodes[0], &alone, 0, &[3]).await;
}

/// Fetches the cluster events through `node`.
async fn events(node: &TestNode) -> Vec<ClusterEvent> {
    wait_for("a controller returns the cluster events", async || {
        let response = node.connect().await.call(0, &ClusterEventsRequest::default()).await;
        response.error_code.is_none().then_some(response.events)
    })
    .await
}

fn broker_event_kinds(events: &[ClusterEvent], id: i32) -> Vec<&str> {
    let own = events.iter().filter(|event| event.topic.is_none() && event.broker.0 == id);
    own.map(|event| event.kind.as_str()).filter(|kind| *kind != "controller-changed").collect()
}

#[tokio::test]
async fn cluster_events_survive_a_controller_failover() {
    let (mut nodes, _) = start_with_admin_ports().await;
    let topic = create_on(&nodes[0], "orders", &[&[3, 1, 2]], &[]).await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 3]).await;
    let host = nodes.pop().unwrap().kill().await;
    wait_for_brokers(&nodes[0], &[1, 2]).await;
    nodes.push(host.start().await);
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    let history = events(&nodes[0]).await;
    let startup = ["broker-registered", "broker-unfenced"];
    assert_eq!(broker_event_kinds(&history, 1), startup);
    let all = [&startup[..], &["broker-fenced"], &startup].concat();
    assert_eq!(broker_event_kinds(&history, 3), all, "{history:#?}");
    let moved = history.iter().find(|event| event.kind == "leader-changed").unwrap();
    assert_eq!((moved.previous_leader.0, moved.leader.0), (3, 1));
    assert_eq!(moved.reason.as_deref(), Some("in sync"));
    let fenced = history.iter().find(|event| event.kind == "broker-fenced").unwrap();
    assert_eq!(fenced.index, moved.index);
    assert!(fenced.reason.is_some());
    assert!(history.iter().all(|event| event.timestamp.0 > 0), "{history:#?}");
    assert!(history.iter().any(|event| event.kind == "controller-changed"), "{history:#?}");

    // The next controller has the same events from its own log, and so does a restarted one.
    let active = active_controller(&nodes[0]).await;
    let victim = usize::try_from(active - 1).unwrap();
    let host = nodes.remove(victim).kill().await;
    wait_for_brokers(
        &nodes[0],
        &[1, 2, 3].into_iter().filter(|id| *id != active).collect::<Vec<_>>(),
    )
    .await;
    let later = events(&nodes[1]).await;
    assert_eq!(later[..history.len()], history);
    assert_eq!(broker_event_kinds(&later, active).last(), Some(&"broker-fenced"));
    let restarted = host.start().await;
    wait_for_brokers(&restarted, &[1, 2, 3]).await;
    let after_restart = events(&restarted).await;
    assert_eq!(after_restart[..later.len()], later);
}
