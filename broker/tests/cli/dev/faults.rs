//! The faults of `ottla dev`, and the guards of its control URL.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use protocol::{
    CorrelationId, ErrorCode, Message as _, PartitionIndex, Reader, Request, RequestHeader,
    ResponseHeader, Sequence, Timestamp,
    api::{
        init_producer_id::InitProducerIdRequest,
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    },
    records::{BatchBuilder, BatchOptions},
};
use serde_json::{Value, json};
use testkit::wait;

use super::{Dev, WAIT_MAX};

impl Dev {
    fn with_orders(options: &[&str]) -> Self {
        let mut dev = Self::with(&[&["--ephemeral"], options].concat());
        dev.cli.command_config = dev.cluster.ready()["java_config"].as_str().map(Into::into);
        dev.run("topic create orders");
        dev
    }

    #[track_caller]
    fn produce(&self, value: &str) {
        self.cli.run_with_input("produce orders --timeout 60", value).unwrap();
    }

    fn orders(&self) -> String {
        self.run("consume orders --from-beginning --exit --timeout 60").replace('\n', " ")
    }

    fn leader(&self) -> u16 {
        self.cluster.leader("orders", 0).unwrap()
    }

    fn state(&self, id: u16) -> Value {
        self.cluster.status().unwrap()["nodes"][usize::from(id - 1)]["state"].take()
    }
}

#[test]
fn leader_is_replaced_after_each_fault_and_no_record_is_lost() {
    use ottla_fixture::Cluster;
    type Fault = fn(&Cluster, u16) -> std::io::Result<()>;
    let faults: [(&str, Fault, &str); 5] = [
        ("kill", Cluster::kill, "down"),
        ("stop", Cluster::stop, "down"),
        ("pause", Cluster::pause, "paused"),
        ("isolate", Cluster::isolate, "running"),
        ("wipe", Cluster::wipe, "down"),
    ];
    let dev = Dev::with_orders(&[]);
    for (name, fault, state) in faults {
        let leader = dev.leader();
        fault(&dev.cluster, leader).unwrap();
        assert_eq!(dev.state(leader), state, "{name}");
        assert_ne!(dev.leader(), leader, "{name}");
        let other = dev.of_node(dev.leader().into(), "address").as_str().unwrap();
        dev.cli.run_with_input(&format!("produce orders -b {other}"), name).unwrap();
        dev.cluster.heal().unwrap();
        assert_eq!(dev.state(leader), "running", "{name}");
    }
    assert_eq!(dev.orders(), "kill stop pause isolate wipe ");
    dev.stop();
}

#[test]
fn wiped_node_has_lost_its_data_and_an_added_node_takes_replicas() {
    let dev = Dev::with_orders(&["-n1"]);
    dev.produce("lost");
    dev.cluster.kill(1).unwrap();
    dev.cluster.start_node(1).unwrap();
    assert_eq!(dev.orders(), "lost ");
    assert_eq!(dev.cluster.add_node().unwrap(), 2);
    dev.run("topic create payments --replica-assignment 2:1");
    dev.cli.run_with_input("produce payments", "one").unwrap();
    dev.cluster.wipe(2).unwrap();
    let directory = dev.cluster.status().unwrap()["nodes"][1]["dir"].take();
    assert!(!std::path::Path::new(directory.as_str().unwrap()).join("payments-0").exists());
    let refusal = dev.cluster.wipe(1).unwrap_err().to_string();
    assert!(refusal.contains("controller"), "{refusal}");
}

fn requests_are_lost_delayed_and_failed(options: &[&str]) {
    let dev = Dev::with_orders(options);
    let produce = dev.cluster.requests("Produce", 1);
    // The broker has appended the record, so a producer without idempotence writes it twice.
    produce.lose().unwrap();
    dev.cli.run_with_input("produce orders --acks 1", "twice").unwrap();
    produce.lose().unwrap();
    dev.produce("once");
    produce.fail("TOPIC_AUTHORIZATION_FAILED").unwrap();
    dev.cli.expect_refusal("produce orders", "never", "AUTHORIZATION_FAILED").unwrap();
    dev.cluster.requests("Produce", 3).fail("NOT_ENOUGH_REPLICAS").unwrap();
    dev.produce("retried");
    let (delay, started_at) = (Duration::from_millis(700), Instant::now());
    produce.delay(delay).unwrap();
    dev.produce("late");
    assert!(started_at.elapsed() >= delay);
    assert_eq!(dev.cluster.status().unwrap()["request_faults"], json!([]));

    produce.of_client("another").fail("TOPIC_AUTHORIZATION_FAILED").unwrap();
    dev.produce("unaffected");
    assert_eq!(dev.orders(), "twice twice once retried late unaffected ");
    dev.stop();
}

#[test]
fn request_faults_reach_plaintext_clients() {
    requests_are_lost_delayed_and_failed(&[]);
}

#[test]
fn request_faults_reach_clients_over_tls() {
    requests_are_lost_delayed_and_failed(&["--secure", "-n1"]);
}

/// Sends all requests before it reads their responses.
fn pipeline<R: Request>(
    stream: &mut TcpStream,
    api_version: i16,
    requests: &[R],
) -> Vec<R::Response> {
    let (api_key, correlation_id) = (R::KEY as i16, CorrelationId(0));
    for request in requests {
        let mut frame = BytesMut::new();
        RequestHeader { api_key, api_version, correlation_id, client_id: None }
            .write::<R>(&mut frame);
        request.write(api_version, &mut frame);
        stream.write_all(&u32::try_from(frame.len()).unwrap().to_be_bytes()).unwrap();
        stream.write_all(&frame).unwrap();
    }

    let receive = |_: &R| {
        let mut size = [0; 4];
        stream.read_exact(&mut size).unwrap();
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        stream.read_exact(&mut frame).unwrap();

        let mut reader = Reader::new(Bytes::from(frame));
        ResponseHeader::read::<R::Response>(&mut reader, api_version).unwrap();
        R::Response::read(&mut reader, api_version).unwrap()
    };
    requests.iter().map(receive).collect()
}

#[test]
fn batches_in_flight_do_not_overtake_a_new_producers_failed_batch() {
    let dev = Dev::with_orders(&["-n1"]);
    dev.produce("earlier");
    let mut stream = TcpStream::connect(dev.of_node(1, "address").as_str().unwrap()).unwrap();
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    let producer = pipeline(&mut stream, 1, &[InitProducerIdRequest::default()]).remove(0);
    assert_eq!(producer.error_code, ErrorCode::None);

    let requests = [0, 1, 2].map(|sequence: i32| {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(0), None, Some(sequence.to_string().as_bytes()), &[]);
        let batch = builder.finish(&BatchOptions {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            base_sequence: Sequence(sequence),
            ..BatchOptions::default()
        });

        let records = Some(batch);
        let topic = TopicProduceData {
            name: "orders".into(),
            partition_data: vec![PartitionProduceData { index: PartitionIndex(0), records }],
            ..TopicProduceData::default()
        };
        ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: 60_000,
            topic_data: vec![topic],
        }
    });
    let mut errors = || {
        let responses = pipeline(&mut stream, 9, &requests).into_iter();
        Vec::from_iter(
            responses.map(|response| response.responses[0].partition_responses[0].error_code),
        )
    };

    dev.cluster.requests("Produce", 1).fail("NOT_ENOUGH_REPLICAS").unwrap();
    let behind = ErrorCode::OutOfOrderSequenceNumber;
    assert_eq!(errors(), [ErrorCode::NotEnoughReplicas, behind, behind]);
    assert_eq!(errors(), [ErrorCode::None; 3]);
    assert_eq!(dev.orders(), "earlier 0 1 2 ");
    dev.stop();
}

/// Produces until that many faults have ended, and reads all records back.
fn survive_chaos(seed: u64, faults: usize) {
    let dev = Dev::with_orders(&[&format!("--chaos={seed}")]);
    let mut written = String::new();
    for fault in 1..=faults {
        wait::until(format_args!("fault {fault} of seed {seed} has ended"), WAIT_MAX, || {
            let values = Vec::from_iter((0..200).map(|index| format!("{}.{index}", written.len())));
            dev.produce(&values.join("\n"));
            written += &(values.join(" ") + " ");
            Ok(dev.log().contains(&format!("chaos {}: ", fault + 1)))
        })
        .unwrap();
    }
    assert!(dev.orders() == written, "seed {seed} lost, repeated or reordered records");
    assert!(dev.log().contains("faults | chaos 1: "), "{}", dev.log());
    dev.stop();
}

#[test]
fn chaos_prints_each_fault_and_loses_nothing() {
    survive_chaos(1, 2);
}

#[test]
#[ignore = "takes ten minutes; the step `test kit: chaos` runs it"]
fn three_seeds_survive_60_faults() {
    std::thread::scope(|scope| {
        (1..=3).for_each(|seed| drop(scope.spawn(move || survive_chaos(seed, 60))))
    });
}

#[test]
fn twice_wiped_controller_stays_a_voter() {
    let dev = Dev::with_orders(&[]);
    for _ in 0..2 {
        dev.cluster.wipe(3).unwrap();
        dev.cluster.heal().unwrap();
    }
    dev.cluster.kill(1).unwrap();
    dev.run("topic create later --replication-factor 1");
    dev.stop();
}

#[test]
fn control_url_refuses_foreign_pages_and_invalid_faults() {
    let dev = Dev::with(&["--ephemeral", "-n1"]);
    let (host, token) = dev.cluster.control()["http://".len()..].split_once('/').unwrap();
    let status = |line: &str, headers: &str| {
        let (mut stream, mut response) = (TcpStream::connect(host).unwrap(), String::new());
        stream.write_all(format!("{line} HTTP/1.0\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        response.split(' ').nth(1).unwrap().to_owned()
    };
    let (kill, own) = (format!("POST /{token}/nodes/1/kill"), format!("Host: {host}"));
    for foreign in [
        "Host: example.com".to_owned(),
        format!("{own}\r\nOrigin: https://example.com"),
        format!("{own}\r\nOrigin: null"),
        format!("{own}\r\nSec-Fetch-Site: cross-site"),
    ] {
        assert_eq!(status(&kill, &foreign), "403", "{foreign}");
    }
    for (line, expected) in [
        ("POST /guessed/nodes/1/kill".to_owned(), "403"),
        (kill.replace("POST", "GET"), "404"),
        (kill.replace("/1/", "/7/"), "404"),
        (format!("POST /{token}/requests/Produse/lose"), "404"),
        (format!("POST /{token}/requests/Produce/lose?count=-1"), "400"),
        (format!("POST /{token}/requests/Produce/lose?cuont=2"), "400"),
        (format!("POST /{token}/requests/Produce/delay"), "400"),
        (format!("POST /{token}/requests/Produce/fail?error=BAD_LUCK"), "400"),
    ] {
        assert_eq!(status(&line, &own), expected, "{line}");
    }
    assert_eq!(dev.state(1), "running");
    assert_eq!(status(&kill, &own), "200");
    assert_eq!(dev.state(1), "down");
}
