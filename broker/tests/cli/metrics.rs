//! The request, connection, storage and process metrics of a real node, and its slow-request log.

use std::{
    collections::BTreeMap,
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    process::Stdio,
    time::Duration,
};

use protocol::{
    BrokerId, CorrelationId, PartitionIndex, Request, RequestHeader,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
};

use crate::{
    node::{Node, ottla},
    session::Session,
};

/// How long a test waits for a response, or for a metric to reach a value.
const WAIT_MAX: Duration = Duration::from_secs(60);

const ERRORS: &str = "kafka_network_requestmetrics_errors_total";

/// A node with an admin port and the topic `orders`.
struct Scraped {
    node: Node,
    admin: String,
}

/// The value of each series.
type Samples = BTreeMap<String, f64>;

impl Scraped {
    fn start(settings: &[&str]) -> Self {
        let admin = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let listener = format!("ottla.admin.listener={admin}");
        let node = Node::start_with(&[settings, &[listener.as_str()]].concat());
        Session::with(&node).run("topic create orders --partitions 1");
        Self { node, admin }
    }

    fn page(&self) -> String {
        let mut stream = TcpStream::connect(&self.admin).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    /// Scrapes until a series exists and its value is as expected. Returns that scrape.
    #[track_caller]
    fn wait_for(&self, series: &str, is_expected: impl Fn(f64) -> bool) -> Samples {
        let attempt = || {
            let page = self.page();
            let lines = page.lines().filter(|line| !line.starts_with('#'));
            let samples: Samples = lines
                .map(|line| line.rsplit_once(' ').unwrap())
                .map(|(name, value)| (name.to_owned(), value.parse().unwrap()))
                .collect();
            let value = samples.get(series).copied();
            anyhow::ensure!(value.is_some_and(&is_expected), "it is {value:?}");
            Ok(samples)
        };
        testkit::wait::retry(format_args!("{series} is as expected"), WAIT_MAX, attempt).unwrap()
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.node.address()).unwrap();
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
        stream
    }
}

/// Sends a request in version 9, which names topics, and which Fetch and Produce both have.
fn send<R: Request>(stream: &mut TcpStream, client_id: &str, request: &R) {
    let header = RequestHeader {
        api_key: R::KEY as i16,
        api_version: 9,
        correlation_id: CorrelationId(7),
        client_id: Some(client_id.to_owned()),
    };
    let mut frame = Vec::new();
    header.write::<R>(&mut frame);
    request.write(9, &mut frame);
    let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
    stream.write_all(&[&length[..], &frame].concat()).unwrap();
}

fn call<R: Request>(stream: &mut TcpStream, client_id: &str, request: &R) {
    send(stream, client_id, request);
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    stream.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize]).unwrap();
}

/// A consumer's long poll for the first partitions of `orders`.
fn fetch(partitions: i32) -> FetchRequest {
    let partition =
        |index| FetchPartition { partition: PartitionIndex(index), ..Default::default() };
    let partitions = (0..partitions).map(partition).collect();
    FetchRequest {
        replica_id: BrokerId(-1),
        max_wait_ms: 200,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic { topic: "orders".into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

/// Produces to two partitions of a topic that does not exist.
fn misdirected_produce(acks: i16) -> ProduceRequest {
    let partition = |index| PartitionProduceData { index: PartitionIndex(index), records: None };
    let partition_data = (0..2).map(partition).collect();
    let topic = TopicProduceData { name: "none".into(), partition_data, ..Default::default() };
    ProduceRequest { acks, topic_data: vec![topic], ..Default::default() }
}

/// The release binary has no way to block a worker, so the reports are tested beside the watchdog.
#[cfg(target_os = "linux")]
#[test]
fn a_node_runs_the_watchdog() {
    let node = Node::start();
    let find_thread = || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid()))?;
        let mut names = threads
            .filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("comm")).ok());
        anyhow::ensure!(names.any(|name| name == "ottla-watchdog\n"), "no thread has its name");
        Ok(())
    };
    testkit::wait::retry(format_args!("the watchdog runs"), WAIT_MAX, find_thread).unwrap();
}

#[test]
fn a_node_exports_every_documented_metric() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("ottla.remote.storage.url=file://{}", bucket.path().display());
    let scraped = Scraped::start(&["remote.log.storage.system.enable=true", &url]);
    let page = scraped.page();
    let rows =
        include_str!("../../../docs/reference/metrics.md").split_once("<!-- Generated").unwrap().1;
    // Only a cluster with a mirror has the metrics of mirrors.
    for row in rows.lines().filter(|row| row.starts_with("| `") && !row.contains("ottla_mirror_")) {
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
        assert!(page.contains(&format!("# TYPE {} {}\n", cells[1], cells[2])), "no {row}");
    }
    assert!(!page.contains("_bucket{request=\"EndTxn\""), "an unused API has a histogram");

    let samples = scraped.wait_for("ottla_raft_commit_duration_seconds_count", |count| count > 0.0);
    assert!(samples["ottla_raft_sync_duration_seconds_count"] > 0.0);
    assert!(samples["process_resident_memory_bytes"] > 1e6);
    assert!(samples["process_start_time_seconds"] > 1e9);
    assert!((10.0..samples["process_max_fds"]).contains(&samples["process_open_fds"]));
}

#[test]
fn a_failing_store_shows_in_the_metrics_and_the_commands() {
    let bucket = tempfile::tempdir().unwrap();
    // No object can be created below a file.
    let file = bucket.path().join("file");
    std::fs::write(&file, "").unwrap();
    let url = format!("ottla.remote.storage.url=file://{}/bucket", file.display());
    let scraped = Scraped::start(&["remote.log.storage.system.enable=true", &url]);
    let mut session = Session::with(&scraped.node);
    session.run("topic alter orders --config remote.storage.enable=true");
    let samples = scraped.wait_for("ottla_remote_problem_partitions", |count| count == 1.0);
    let failing = samples.iter().filter(|(name, _)| name.starts_with("ottla_remote_store_failing"));
    assert!(failing.map(|(_, value)| value).sum::<f64>() > 0.0, "{samples:#?}");

    session.run("cluster status").run("topic describe orders").run("topic explain orders");
    let transcript = session.transcript();
    for expected in [
        "has a failing object store: failed to",
        "has a tiering problem in orders-0: failed to",
        "TIERED TOPIC",
        "TIERING PROBLEM: partition 0",
    ] {
        assert!(transcript.contains(expected), "no {expected} in {transcript}");
    }
}

#[test]
fn phases_add_up_and_a_long_poll_is_remote_time() {
    let scraped = Scraped::start(&[]);
    let mut stream = scraped.connect();
    call(&mut stream, "consumer", &fetch(1));
    let request = "request=\"FetchConsumer\"";
    let last = format!("ottla_request_phase_duration_seconds_count{{{request},phase=\"send\"}}");
    scraped.wait_for(&last, |count| count == 1.0);
    // The first scrape may have read the total before it was recorded.
    let samples = scraped.wait_for(&last, |count| count == 1.0);
    let [queue, local, remote, send] = ["queue", "local", "remote", "send"].map(|phase| {
        samples[&format!("ottla_request_phase_duration_seconds_sum{{{request},phase=\"{phase}\"}}")]
    });
    let total = samples[&format!("ottla_request_duration_seconds_sum{{{request}}}")];
    // Each sum is rounded to a microsecond.
    assert!((queue + local + remote + send - total).abs() < 3e-6, "{samples:#?}");
    assert!(local > 0.0 && local + remote >= 0.2, "{samples:#?}");

    call(&mut stream, "follower", &FetchRequest { replica_id: BrokerId(2), ..fetch(1) });
    let follower = "ottla_request_duration_seconds_count{request=\"FetchFollower\"}";
    let samples = scraped.wait_for(follower, |count| count == 1.0);
    assert_eq!(samples[&last], 1.0);
    assert_eq!(samples["kafka_network_requestmetrics_requests_total{request=\"Fetch\"}"], 2.0);
}

#[test]
fn errors_count_for_each_partition_even_without_a_response() {
    let scraped = Scraped::start(&[]);
    let unknown =
        |api| format!("{ERRORS}{{request=\"{api}\",error=\"UNKNOWN_TOPIC_OR_PARTITION\"}}");
    let mut stream = scraped.connect();
    call(&mut stream, "client", &fetch(4));
    scraped.wait_for(&unknown("Fetch"), |count| count == 3.0);
    call(&mut stream, "client", &misdirected_produce(1));
    scraped.wait_for(&unknown("Produce"), |count| count == 2.0);
    send(&mut stream, "client", &misdirected_produce(0));
    scraped.wait_for(&unknown("Produce"), |count| count == 4.0);
    scraped
        .wait_for("ottla_connections_failed_total{listener=\"PLAINTEXT\"}", |count| count == 1.0);
}

#[test]
fn connections_are_counted_by_listener() {
    let scraped = Scraped::start(&["max.connections.per.ip=8"]);
    let open = "kafka_server_socket_server_metrics_connection_count{listener=\"PLAINTEXT\"}";
    scraped.wait_for(open, |count| count == 0.0);
    let streams: Vec<_> = (0..10).map(|_| scraped.connect()).collect();
    scraped
        .wait_for("ottla_connections_refused_total{listener=\"PLAINTEXT\"}", |count| count >= 2.0);
    scraped.wait_for(open, |count| count == 8.0);
    drop(streams);
    scraped.wait_for(open, |count| count == 0.0);
}

#[test]
fn logs_report_their_size_syncs_and_cleaner_backlog() {
    let scraped = Scraped::start(&["log.cleaner.enable=false"]);
    let mut session = Session::with(&scraped.node);
    session.run("topic create keys --config cleanup.policy=compact --config segment.ms=1");
    // The second batch starts a new segment.
    session.run_with_input("produce keys --key-separator :", "a:1\n");
    session.run_with_input("produce keys --key-separator :", "a:2\n");
    assert!(!session.transcript().contains("exit code"), "{}", session.transcript());
    let samples = scraped.wait_for("ottla_log_cleaner_backlog_bytes", |bytes| bytes > 0.0);
    let of_directory = |name| samples.iter().find(|(series, _)| series.starts_with(name)).unwrap();
    let size = samples["kafka_log_log_size{topic=\"keys\"}"];
    assert_eq!(size, 2.0 * samples["ottla_log_cleaner_backlog_bytes"]);
    assert_eq!(size, *of_directory("ottla_log_directory_size_bytes").1);
    assert_eq!(samples["kafka_log_logcleanermanager_max_dirty_percent"], 100.0);
    scraped.wait_for(of_directory("ottla_fsync_duration_seconds_count").0, |count| count > 0.0);
}

#[test]
fn an_open_transaction_has_an_age_and_holds_back_the_last_stable_offset() {
    let scraped = Scraped::start(&["transaction.state.log.num.partitions=1"]);
    let mut producer = ottla()
        .args(["produce", "orders", "--transactional-id", "t", "-b", scraped.node.address()])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    producer.stdin.as_mut().unwrap().write_all(b"a\nb\n").unwrap();
    scraped.wait_for("ottla_last_stable_offset_lag_max", |records| records == 2.0);
    scraped.wait_for("ottla_transaction_oldest_age_seconds", |age| age > 0.0);
    // This closes the input, which commits.
    assert!(producer.wait().unwrap().success());
    scraped.wait_for("ottla_last_stable_offset_lag_max", |records| records == 0.0);
    scraped.wait_for("ottla_transaction_oldest_age_seconds", |age| age == 0.0);
}

#[test]
fn slow_requests_are_logged_with_escaped_and_bounded_client_text() {
    let scraped = Scraped::start(&["ottla.request.slow.ms=0"]);
    let mut stream = scraped.connect();
    call(&mut stream, &format!("a\nERROR \"b\"\x1b[2J{}", "c".repeat(5000)), &fetch(1));
    let line = scraped.node.wait_for_log(&["slow request", "api=FetchConsumer", "send_ms="]);
    let peer = format!("peer={}", stream.local_addr().unwrap());
    let client_id = r#"client_id="a\nERROR \"b\"\u{1b}[2Jccc"#;
    for field in ["version=9", client_id, &peer, "principal=\"User:ANONYMOUS\"", "queue_ms="] {
        assert!(line.contains(field), "no {field} in {line}");
    }
    assert!(line.len() < 1000, "{line}");

    // The counter includes the lines that the rate limit suppresses.
    (0..200).for_each(|_| call(&mut stream, "client", &misdirected_produce(1)));
    scraped.wait_for("ottla_slow_requests_total{request=\"Produce\"}", |count| count == 200.0);
    scraped.node.wait_for_log(&["slow request", "api=Produce"]);
    assert!(scraped.node.log().matches("api=Produce").count() < 100);
}
