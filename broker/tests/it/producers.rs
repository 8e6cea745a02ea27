//! Idempotent producers: retried batches are stored once and in order, also across broker restarts.

use protocol::{
    ErrorCode, Offset, ProducerId, TopicId,
    records::{BatchOptions, Compression},
};

use crate::{
    client::{Client, Topic},
    node::TestNode,
    records::{batch_with, headers, sequenced},
};

async fn send(
    client: &mut Client,
    topic: &Topic,
    id: ProducerId,
    (epoch, sequence): (i16, i32),
) -> (ErrorCode, Offset) {
    let response = client.produce(topic, sequenced(id, epoch, sequence)).await;
    (response.error_code, response.base_offset)
}

fn appended_at(offset: i64) -> (ErrorCode, Offset) {
    (ErrorCode::None, Offset(offset))
}

fn refused(error: ErrorCode) -> (ErrorCode, Offset) {
    (error, Offset(-1))
}

/// Starts a node with a topic and a producer that has sent seven single-record batches.
async fn setup() -> (TestNode, Client, Topic, ProducerId) {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let id = client.producer_id().await;
    for sequence in 0..7 {
        assert_eq!(
            send(&mut client, &topic, id, (0, sequence)).await,
            appended_at(sequence.into())
        );
    }
    (node, client, topic, id)
}

/// Asserts that the last five batches are duplicates, and that older batches and gaps are out of
/// order.
async fn assert_duplicate_window(client: &mut Client, topic: &Topic, id: ProducerId) {
    for sequence in 2..7 {
        assert_eq!(send(client, topic, id, (0, sequence)).await, appended_at(sequence.into()));
    }
    for sequence in [0, 1, 8, 100] {
        let expected = refused(ErrorCode::OutOfOrderSequenceNumber);
        assert_eq!(send(client, topic, id, (0, sequence)).await, expected, "{sequence}");
    }
}

#[tokio::test]
async fn last_five_batches_are_deduplicated_and_a_gap_is_rejected() {
    let (_node, mut client, topic, id) = setup().await;
    assert_duplicate_window(&mut client, &topic, id).await;
    assert_eq!(send(&mut client, &topic, id, (0, 7)).await, appended_at(7));
    let data = client.fetch(&topic, 0).await;
    let sequences = headers(data.records.as_ref()).into_iter().map(|h| h.base_sequence.0);
    assert_eq!(sequences.collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5, 6, 7]);
}

/// If a restart lost part of the duplicate window, a retry would look like a gap and the client
/// would send it again under a new epoch.
#[tokio::test]
async fn producer_state_survives_a_clean_restart() {
    let (node, client, topic, id) = setup().await;
    drop(client);
    let node = node.restart().await;
    let mut client = node.connect().await;
    assert_duplicate_window(&mut client, &topic, id).await;
    assert_eq!(send(&mut client, &topic, id, (0, 7)).await, appended_at(7));
}

#[tokio::test]
async fn producer_state_survives_a_crash() {
    let (node, client, topic, id) = setup().await;
    drop(client);
    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    assert_duplicate_window(&mut client, &topic, id).await;
    assert_eq!(send(&mut client, &topic, id, (0, 7)).await, appended_at(7));
}

#[tokio::test]
async fn new_epoch_starts_at_sequence_0_and_fences_the_old_epoch() {
    let (_node, mut client, topic, id) = setup().await;
    let gap = refused(ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(send(&mut client, &topic, id, (1, 5)).await, gap);
    assert_eq!(send(&mut client, &topic, id, (1, 0)).await, appended_at(7));
    let fenced = refused(ErrorCode::InvalidProducerEpoch);
    assert_eq!(send(&mut client, &topic, id, (0, 7)).await, fenced);
    assert_eq!(
        send(&mut client, &topic, id, (1, 0)).await,
        appended_at(7),
        "a retry is a duplicate"
    );
    assert_eq!(send(&mut client, &topic, id, (1, 1)).await, appended_at(8));
}

/// A client pipelines its batches. If the broker accepted the second as the producer's first, the
/// rejected batch would be lost silently.
#[tokio::test]
async fn batch_after_a_rejected_first_batch_is_out_of_order() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let id = client.producer_id().await;
    let topic = Topic { name: "t".into(), id: TopicId::ZERO };
    // Produce v12 is the last version that identifies topics by name.
    let mut sent = Vec::new();
    for sequence in [0, 1, 0, 1] {
        let batch = sequenced(id, 0, sequence);
        let response = client.produce_at(12, -1, &topic, batch).await;
        sent.push((response.error_code, response.base_offset));
        if sent.len() == 1 {
            client.create_topic("t", 1, &[]).await;
        }
    }
    let (unknown, gap) = (ErrorCode::UnknownTopicOrPartition, ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(sent, [refused(unknown), refused(gap), appended_at(0), appended_at(1)]);
}

#[tokio::test]
async fn sequences_wrap_around() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let id = client.producer_id().await;
    // This producer has no state on the partition, so its first sequence need not be 0.
    assert_eq!(send(&mut client, &topic, id, (0, i32::MAX)).await, appended_at(0));
    assert_eq!(send(&mut client, &topic, id, (0, 0)).await, appended_at(1));
    assert_eq!(
        send(&mut client, &topic, id, (0, i32::MAX)).await,
        appended_at(0),
        "a retry is a duplicate"
    );
}

#[tokio::test]
async fn producers_have_independent_sequences() {
    let (_node, mut client, topic, _) = setup().await;
    let other = client.producer_id().await;
    assert_eq!(send(&mut client, &topic, other, (0, 0)).await, appended_at(7));
    assert_eq!(send(&mut client, &topic, other, (0, 1)).await, appended_at(8));
}

#[tokio::test]
async fn recompressed_batch_keeps_its_producer_id_and_sequence() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("compression.type", "lz4")]).await;
    let id = client.producer_id().await;
    let options = BatchOptions {
        compression: Compression::Gzip,
        producer_id: id,
        producer_epoch: protocol::ProducerEpoch(0),
        base_sequence: protocol::Sequence(0),
        ..BatchOptions::default()
    };
    let sent = batch_with(&["a", "b"], &options);
    for _ in 0..2 {
        assert_eq!(client.append(&topic, sent.clone()).await, Offset(0));
    }
    let data = client.fetch(&topic, 0).await;
    let headers = headers(data.records.as_ref());
    assert_eq!(headers.len(), 1);
    assert_eq!((headers[0].producer_id, headers[0].record_count), (id, 2));
}

#[tokio::test]
async fn idle_producers_expire() {
    let settings = ["producer.id.expiration.ms=1", "producer.id.expiration.check.interval.ms=20"];
    let node = TestNode::start(&settings).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let id = client.producer_id().await;
    assert_eq!(send(&mut client, &topic, id, (0, 0)).await, appended_at(0));
    let expired = async {
        // A gap is accepted once the producer's state has expired.
        while send(&mut client, &topic, id, (0, 50)).await != appended_at(1) {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(10), expired).await.unwrap();
}
