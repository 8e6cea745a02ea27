//! Commits, aborts, fencing and timeouts on one node.

use protocol::{
    ErrorCode, Message, Offset, PartitionIndex,
    TransactionProtocol::{self, V1, V2},
    api::{
        describe_producers::{DescribeProducersRequest, TopicRequest},
        end_txn::EndTxnRequest,
        list_transactions::ListTransactionsRequest,
        produce::ProduceRequest,
    },
};

use super::{PROTOCOLS, node_with_topic, producer::Producer, read_committed, stable_values};
use crate::{
    client::produce_request,
    records::{batch, batch_with},
};

#[tokio::test]
async fn only_committed_records_are_read_also_after_a_crash() {
    for protocol in PROTOCOLS {
        let (node, topic) = node_with_topic(&[]).await;
        let mut producer = Producer::init(&node, "shop", protocol).await;
        for (value, committed) in [("a", true), ("b", false), ("c", true)] {
            producer.send(&node, &topic, value).await;
            producer.end(committed).await;
        }
        assert_eq!(producer.epoch.0, if protocol.is_v2() { 3 } else { 0 });
        producer.send(&node, &topic, "open").await;
        let mut client = node.connect().await;
        client.append(&topic, batch(&["plain"])).await;
        let (values, is_stable) = read_committed(&mut client, &topic).await.unwrap();
        assert_eq!((values, is_stable), (vec!["a".to_owned(), "c".to_owned()], false));

        let node = node.kill().await.start().await;
        producer.coordinator = node.connect().await;
        producer.end(false).await;
        assert_eq!(stable_values(&node, &topic).await, ["a", "c", "plain"]);
        let node = node.restart().await;
        assert_eq!(stable_values(&node, &topic).await, ["a", "c", "plain"]);
    }
}

#[tokio::test]
async fn produce_right_after_end_txn_waits_for_the_marker_instead_of_failing() {
    let (node, topic) =
        node_with_topic(&["add.partitions.to.txn.retry.backoff.max.ms=20000"]).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    producer.send(&node, &topic, "first").await;
    let mut leader = node.connect().await;
    for _ in 0..50 {
        producer.end(true).await;
        let request = ProduceRequest {
            transactional_id: Some(producer.transactional_id.clone()),
            ..produce_request(-1, &topic, &[(0, batch_with(&["next"], &producer.batch_options()))])
        };
        let response = leader.call(TransactionProtocol::PRODUCE_V2_FROM, &request).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    }
}

#[tokio::test]
async fn transaction_commits_at_every_version() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    for version in EndTxnRequest::VERSIONS {
        assert_eq!(producer.add_at(version.min(3), &topic).await, ErrorCode::None);
        let value = version.to_string();
        assert_eq!(producer.produce_at(3 + version, &node, &topic, &value).await, ErrorCode::None);
        assert_eq!(producer.end_at(version, true).await, ErrorCode::None);
    }
    assert_eq!(stable_values(&node, &topic).await, ["0", "1", "2", "3", "4", "5"]);
}

#[tokio::test]
async fn zombie_is_fenced_with_the_error_of_its_version() {
    use ErrorCode::{InvalidProducerEpoch, ProducerFenced};

    let (node, topic) = node_with_topic(&[]).await;
    let mut zombie = Producer::init(&node, "shop", V1).await;
    zombie.send(&node, &topic, "zombie").await;
    let mut successor = Producer::init(&node, "shop", V1).await;
    for (version, expected) in [(1, InvalidProducerEpoch), (2, ProducerFenced)] {
        assert_eq!(zombie.add_at(version, &topic).await, expected);
        assert_eq!(zombie.add_offsets_at(version).await, expected);
        assert_eq!(zombie.end_at(version, true).await, expected);
    }
    for version in [7, 11, 13] {
        assert_eq!(zombie.produce_at(version, &node, &topic, "late").await, InvalidProducerEpoch);
    }
    assert_eq!(zombie.commit_offset_at(3, &node, &topic, 1).await, InvalidProducerEpoch);
    successor.send(&node, &topic, "successor").await;
    successor.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["successor"]);
}

#[tokio::test]
async fn transaction_that_times_out_is_aborted() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::with_timeout(&node, "shop", V1, 1).await;
    assert_eq!(producer.add_at(3, &topic).await, ErrorCode::None);
    producer.wait_for_state("CompleteAbort").await;
    assert_eq!(producer.end_at(4, true).await, ErrorCode::ProducerFenced);
    assert_eq!(
        producer.produce_at(11, &node, &topic, "late").await,
        ErrorCode::InvalidProducerEpoch
    );
}

#[tokio::test]
async fn exhausted_epoch_gives_a_new_producer_id() {
    let (node, topic) = node_with_topic(&["ottla.transaction.producer.epoch.max=2"]).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    let first_id = producer.id;
    let values = ["a", "b", "c", "d", "e"];
    for value in values {
        producer.send(&node, &topic, value).await;
        producer.end(true).await;
    }
    assert_ne!(producer.id, first_id);
    assert_eq!(stable_values(&node, &topic).await, values);
}

#[tokio::test]
async fn late_end_txn_from_an_older_connection_does_not_end_the_next_transaction() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    producer.send(&node, &topic, "first").await;
    let mut abandoned = std::mem::replace(&mut producer.coordinator, node.connect().await);
    producer.end(true).await;
    producer.send(&node, &topic, "second").await;
    abandoned.send(4, &producer.end_request(true)).await;
    assert!(abandoned.is_closed().await);
    producer.end(false).await;
    assert_eq!(stable_values(&node, &topic).await, ["first"]);
}

/// Flink commits a checkpointed transaction from a new connection, in protocol 1, and maybe twice.
#[tokio::test]
async fn protocol_2_transaction_is_committed_repeatedly_in_protocol_1() {
    let (node, topic) = node_with_topic(&[]).await;
    for (id, was_committed) in [("open", false), ("committed", true)] {
        let mut producer = Producer::init(&node, id, V2).await;
        producer.send(&node, &topic, id).await;
        let checkpointed = producer.epoch;
        if was_committed {
            producer.end(true).await;
        }
        for _ in 0..2 {
            (producer.epoch, producer.coordinator) = (checkpointed, node.connect().await);
            assert_eq!(producer.end_at(4, true).await, ErrorCode::None, "{id}");
        }
    }
    assert_eq!(stable_values(&node, &topic).await, ["open", "committed"]);
}

#[tokio::test]
async fn open_transaction_is_listed_and_described() {
    let (node, topic) = node_with_topic(&[]).await;
    Producer::init(&node, "idle", V2).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    producer.send(&node, &topic, "a").await;
    producer.wait_for_state("Ongoing").await;
    let mut client = node.connect().await;
    for version in ListTransactionsRequest::VERSIONS {
        let state_filters = vec!["Ongoing".to_owned(), "Unheard".to_owned()];
        let request = ListTransactionsRequest { state_filters, ..Default::default() };
        let response = client.call(version, &request).await;
        let ids: Vec<_> = response.transaction_states.iter().map(|it| it.producer_id).collect();
        assert_eq!(
            (ids, response.unknown_state_filters),
            (vec![producer.id], vec!["Unheard".into()])
        );
    }
    let partition_indexes = vec![PartitionIndex(0), PartitionIndex(1)];
    let topics = vec![TopicRequest { name: topic.name.clone(), partition_indexes }];
    let response = client.call(0, &DescribeProducersRequest { topics }).await;
    let [known, unknown] = &response.topics[0].partitions[..] else { panic!("{response:?}") };
    let state = &known.active_producers[0];
    assert_eq!((state.producer_id, state.current_txn_start_offset), (producer.id, Offset(0)));
    assert_eq!(unknown.error_code, ErrorCode::UnknownTopicOrPartition);
}
