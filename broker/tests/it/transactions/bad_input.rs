//! Requests that a correct client never sends. Each gets Kafka's error, and blocks no consumer.

use protocol::{
    ErrorCode, LeaderEpoch, ProducerEpoch, ProducerId,
    TransactionProtocol::{V1, V2},
    api::{
        init_producer_id::InitProducerIdRequest, metadata::MetadataRequest,
        produce::ProduceRequest, write_txn_markers::WritableTxnMarker,
    },
    records::{BatchOptions, ControlRecord, EndTransactionMarker},
};

use super::{
    node_with_topic,
    producer::{Producer, init_request, write_marker},
    read_committed, stable_values,
};
use crate::{
    client::{Topic, produce_request},
    records::{batch, batch_with, now},
};

#[tokio::test]
async fn transactional_batch_without_a_transaction_is_refused() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut client = node.connect().await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    for (version, expected) in
        [(10, ErrorCode::InvalidTxnState), (11, ErrorCode::TransactionAbortable)]
    {
        assert_eq!(producer.produce_at(version, &node, &topic, "not added").await, expected);
    }
    let without_id = client.produce(&topic, batch_with(&["x"], &producer.batch_options())).await;
    assert_eq!(without_id.error_code, ErrorCode::TransactionalIdAuthorizationFailed);
    producer.id = ProducerId(producer.id.0 + 1);
    for id in ["shop", "never initialised", ""] {
        producer.transactional_id = id.to_owned();
        let error = producer.produce_at(13, &node, &topic, "forged").await;
        assert_eq!(error, ErrorCode::InvalidProducerIdMapping, "{id}");
    }
    client.append(&topic, batch(&["plain"])).await;
    assert_eq!(read_committed(&mut client, &topic).await, Some((vec!["plain".to_owned()], true)));
}

#[tokio::test]
async fn batch_after_the_end_of_its_transaction_is_refused() {
    let (node, topic) = node_with_topic(&[]).await;
    for (protocol, version, expected) in
        [(V1, 11, ErrorCode::TransactionAbortable), (V2, 13, ErrorCode::InvalidProducerEpoch)]
    {
        let mut producer = Producer::init(&node, "shop", protocol).await;
        producer.send(&node, &topic, "aborted").await;
        let during = (producer.epoch, producer.sequence);
        producer.end(false).await;
        producer.wait_for_state("CompleteAbort").await;
        (producer.epoch, producer.sequence) = during;
        assert_eq!(producer.produce_at(version, &node, &topic, "late").await, expected);
    }
    assert_eq!(read_committed(&mut node.connect().await, &topic).await, Some((vec![], true)));
}

#[tokio::test]
async fn forged_marker_does_not_end_a_transaction() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    producer.send(&node, &topic, "first").await;
    producer.end(true).await;
    producer.send(&node, &topic, "second").await;

    let abort = EndTransactionMarker { committed: false, coordinator_epoch: 0 };
    let options = BatchOptions { control: true, ..producer.batch_options() };
    let control = ControlRecord::EndTransaction(abort).to_batch(now(), options);
    let request = ProduceRequest {
        transactional_id: Some("shop".to_owned()),
        ..produce_request(-1, &topic, &[(0, control)])
    };
    let response = node.connect().await.call(13, &request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::InvalidRecord);

    let marker = producer.abort_marker(&topic);
    let state_topic = Topic { name: "__transaction_state".into(), ..topic.clone() };
    for (forged, expected) in [
        (
            WritableTxnMarker { producer_epoch: ProducerEpoch(0), ..marker.clone() },
            ErrorCode::InvalidProducerEpoch,
        ),
        (
            WritableTxnMarker { transaction_version: 2, ..marker.clone() },
            ErrorCode::InvalidProducerEpoch,
        ),
        (
            WritableTxnMarker { coordinator_epoch: -1, transaction_result: true, ..marker.clone() },
            ErrorCode::TransactionCoordinatorFenced,
        ),
        (
            WritableTxnMarker { producer_id: ProducerId(-1), ..marker.clone() },
            ErrorCode::InvalidRequest,
        ),
        (producer.abort_marker(&Topic::unknown()), ErrorCode::UnknownTopicOrPartition),
        (producer.abort_marker(&state_topic), ErrorCode::InvalidTopicException),
    ] {
        assert_eq!(write_marker(&node, forged.clone()).await, expected, "{forged:?}");
    }
    producer.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["first", "second"]);
}

#[tokio::test]
async fn late_protocol_1_marker_does_not_end_the_next_transaction() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    producer.send(&node, &topic, "first").await;
    producer.end(false).await;
    producer.send(&node, &topic, "second").await;

    let described = node
        .connect()
        .await
        .call(12, &MetadataRequest { topics: None, ..Default::default() })
        .await;
    let mut topics = described.topics.iter();
    let state_topic =
        topics.find(|found| found.name == Some("__transaction_state".into())).unwrap();

    // The coordinator's first marker had sequence 0.
    for (leader_epoch, expected) in [(0, ErrorCode::None), (-1, ErrorCode::NotLeaderOrFollower)] {
        let mut marker = WritableTxnMarker {
            sequence: 0,
            coordinator_topic_id: state_topic.topic_id,
            coordinator_partition: protocol::PartitionIndex(0),
            ..producer.abort_marker(&topic)
        };
        marker.topics[0].leader_epochs = vec![LeaderEpoch(leader_epoch)];
        assert_eq!(write_marker(&node, marker).await, expected);
    }

    // The leader cannot tell a duplicate if the coordinator's partition does not exist.
    let mut marker = WritableTxnMarker {
        sequence: 100,
        coordinator_topic_id: protocol::Uuid([7; 16]),
        ..producer.abort_marker(&topic)
    };
    marker.topics[0].leader_epochs = vec![LeaderEpoch(0)];
    assert_eq!(write_marker(&node, marker).await, ErrorCode::RequestTimedOut);

    producer.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["second"]);
}

#[tokio::test]
async fn invalid_init_producer_id_is_refused() {
    let (node, _) = node_with_topic(&["transaction.max.timeout.ms=600000"]).await;
    let mut client = Producer::init(&node, "shop", V2).await.coordinator;
    let naming = |id, epoch| InitProducerIdRequest {
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        ..init_request("shop", 1000)
    };
    for (request, expected) in [
        (init_request("shop", 600_001), ErrorCode::InvalidTransactionTimeout),
        (init_request("shop", 0), ErrorCode::InvalidTransactionTimeout),
        (init_request("", 1000), ErrorCode::InvalidRequest),
        (naming(0, -1), ErrorCode::InvalidRequest),
        (naming(-1, 0), ErrorCode::InvalidRequest),
        (naming(0, 99), ErrorCode::ProducerFenced),
    ] {
        let response = client.call(5, &request).await;
        assert_eq!((response.error_code, response.producer_id.0), (expected, -1), "{request:?}");
    }
    assert_eq!(client.call(3, &naming(0, 99)).await.error_code, ErrorCode::InvalidProducerEpoch);
}

#[tokio::test]
async fn one_bad_partition_adds_none() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    let offsets = Topic { name: "__consumer_offsets".into(), ..topic.clone() };
    assert_eq!(producer.add_at(3, &offsets).await, ErrorCode::TopicAuthorizationFailed);
    let request = producer.add_request(&topic, &[0, 7]);
    let response = producer.coordinator.call(3, &request).await;
    let results = &response.results_by_topic_v3_and_below[0].results_by_partition;
    let errors: Vec<_> = results.iter().map(|it| it.partition_error_code).collect();
    assert_eq!(errors, [ErrorCode::OperationNotAttempted, ErrorCode::UnknownTopicOrPartition]);
    assert_eq!(producer.end_at(4, true).await, ErrorCode::InvalidTxnState);
}
