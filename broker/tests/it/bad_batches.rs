//! Batches that are malformed or violate the topic's configuration: each is rejected with Kafka's
//! error code and leaves the log unchanged.

use bytes::Bytes;
use protocol::{
    ErrorCode, Offset, Timestamp,
    api::{list_offsets::LATEST, produce::ProduceRequest},
    records::{BatchOptions, Compression},
};

use crate::{
    client::{Client, Topic, UNSYNCED, produce_request},
    node::TestNode,
    records::{
        ATTRIBUTES, CRC, LAST_OFFSET_DELTA, LENGTH, MAGIC, RECORD_COUNT, batch, batch_at,
        batch_of_size, batch_with, batch_without_key, compressed, forge, now, overwrite, values,
    },
};

/// Produces each batch and expects its error, then checks that a valid batch still gets offset 0.
async fn assert_refused(client: &mut Client, topic: &Topic, cases: Vec<(&str, Bytes, ErrorCode)>) {
    for (case, batch, expected) in cases {
        let response = client.produce(topic, batch).await;
        assert_eq!(response.error_code, expected, "{case}: {:?}", response.error_message);
        assert_eq!(response.base_offset, Offset(-1), "{case}");
    }
    assert_eq!(client.list_offset(11, topic, LATEST).await.offset, Offset(0));
    assert_eq!(client.append(topic, batch(&["good"])).await, Offset(0));
}

#[tokio::test]
async fn malformed_batch_is_rejected_and_not_appended() {
    let node = TestNode::start(&[]).await;
    let (mut client, mut other) = (node.connect().await, node.connect().await);
    let topic = client.create_topic("t", 1, &[]).await;
    let good = batch(&["one", "two"]);
    let twice = Bytes::from([&good[..], &good[..]].concat());
    let trailing = Bytes::from([&good[..], b"x"].concat());
    let last = good.len() - 1;
    let length = i32::try_from(good.len() - 12).unwrap();
    let with_length = |length: i32| overwrite(&good, LENGTH, &length.to_be_bytes());
    let with_counts = |count: i32| {
        let forged = forge(&good, RECORD_COUNT, &count.to_be_bytes());
        forge(&forged, LAST_OFFSET_DELTA, &(count - 1).to_be_bytes())
    };
    use ErrorCode::{CorruptMessage, InvalidRecord, InvalidTimestamp, UnsupportedCompressionType};
    let cases = vec![
        ("wrong checksum", overwrite(&good, CRC, &[0; 4]), CorruptMessage),
        ("damaged record", overwrite(&good, last, &[0x55]), CorruptMessage),
        (
            "count disagrees with last offset delta",
            forge(&good, RECORD_COUNT, &7_i32.to_be_bytes()),
            InvalidRecord,
        ),
        ("record count too high", with_counts(3), InvalidRecord),
        ("record count too low", with_counts(1), InvalidRecord),
        ("negative count", forge(&good, RECORD_COUNT, &(-1_i32).to_be_bytes()), InvalidRecord),
        ("length too large", with_length(length + 1), InvalidRecord),
        ("length too small", with_length(length - 1), InvalidRecord),
        ("length negative", with_length(-1), CorruptMessage),
        ("length below the header size", with_length(10), CorruptMessage),
        ("trailing bytes", trailing, InvalidRecord),
        ("two batches", twice, InvalidRecord),
        ("no bytes", Bytes::new(), InvalidRecord),
        ("half a header", good.slice(..30), InvalidRecord),
        ("magic 0", overwrite(&good, MAGIC, &[0]), InvalidRecord),
        ("magic 1", overwrite(&good, MAGIC, &[1]), InvalidRecord),
        ("magic 3", overwrite(&good, MAGIC, &[3]), CorruptMessage),
        ("unknown codec", forge(&good, ATTRIBUTES, &[0, 5]), UnsupportedCompressionType),
        ("LogAppendTime", forge(&good, ATTRIBUTES, &[0, 0x08]), InvalidTimestamp),
        ("control batch", forge(&good, ATTRIBUTES, &[0, 0x20]), InvalidRecord),
        ("nonzero base offset", overwrite(&good, 0, &5_i64.to_be_bytes()), InvalidRecord),
        ("garbage", Bytes::from(vec![0xaa; 200]), CorruptMessage),
    ];
    assert_refused(&mut client, &topic, cases).await;
    other.assert_served().await;
}

#[tokio::test]
async fn compressed_records_are_validated() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let mut cases = Vec::new();
    // Small batches are validated inline, large ones on the blocking pool.
    for value in ["small".to_owned(), "large".repeat(60_000)] {
        for codec in Compression::ALL.into_iter().skip(1) {
            let good = compressed(&[&value, &value], codec);
            let with_count = |count: i32| {
                let forged = forge(&good, RECORD_COUNT, &count.to_be_bytes());
                forge(&forged, LAST_OFFSET_DELTA, &(count - 1).to_be_bytes())
            };
            let length = i32::try_from(good.len() - 12 - 3).unwrap();
            let truncated = forge(&good.slice(..good.len() - 3), LENGTH, &length.to_be_bytes());
            cases.push(("record count too high", with_count(3), ErrorCode::InvalidRecord));
            cases.push(("record count too low", with_count(1), ErrorCode::InvalidRecord));
            cases.push(("truncated stream", truncated, ErrorCode::InvalidRecord));
        }
    }
    assert_refused(&mut client, &topic, cases).await;
}

#[tokio::test]
async fn topic_overrides_the_decompressed_size_limit() {
    let node = TestNode::start(&["max.decompressed.message.bytes=1000"]).await;
    let mut client = node.connect().await;
    let large = compressed(&[&"x".repeat(500_000)], Compression::Zstd);
    let topic = client.create_topic("brokers-limit", 1, &[]).await;
    let cases = vec![("too large", large.clone(), ErrorCode::InvalidRecord)];
    assert_refused(&mut client, &topic, cases).await;
    let configs = [("max.decompressed.message.bytes", "600000")];
    let topic = client.create_topic("own-limit", 1, &configs).await;
    assert_eq!(client.append(&topic, large).await, Offset(0));
}

#[tokio::test]
async fn compressed_batch_validation_can_be_disabled() {
    let node = TestNode::start(&["ottla.compressed.batch.validation.enable=false"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let not_gzip = forge(&batch(&["plain"]), ATTRIBUTES, &[0, 1]);
    assert_eq!(client.append(&topic, not_gzip).await, Offset(0));
}

#[tokio::test]
async fn null_records_are_rejected() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let mut request = produce_request(1, &topic, &[(0, Bytes::new())]);
    request.topic_data[0].partition_data[0].records = None;
    let response = client.call(13, &request).await;
    let error = response.responses[0].partition_responses[0].error_code;
    assert_eq!(error, ErrorCode::InvalidRecord);
}

#[tokio::test]
async fn bad_batch_does_not_affect_other_partitions() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 3, &[]).await;
    let bad = overwrite(&batch(&["bad"]), CRC, &[0; 4]);
    let batches = [(2, batch(&["two"])), (0, bad), (9, batch(&["nowhere"])), (1, batch(&["one"]))];
    let response = client.call(13, &produce_request(-1, &topic, &batches)).await;
    let partitions = &response.responses[0].partition_responses;
    let errors: Vec<_> = partitions.iter().map(|p| (p.index.0, p.error_code)).collect();
    let expected = [
        (2, ErrorCode::None),
        (0, ErrorCode::CorruptMessage),
        (9, ErrorCode::UnknownTopicOrPartition),
        (1, ErrorCode::None),
    ];
    assert_eq!(errors, expected);
    for (index, value) in [(2, "two"), (1, "one")] {
        let response = client.call(18, &crate::client::fetch_request(&topic, &[(index, 0)])).await;
        let data = crate::client::only_partition(response);
        assert_eq!(values(data.records.as_ref()), [(Offset(0), value.to_owned())]);
    }
}

#[tokio::test]
async fn compacted_topic_rejects_keyless_and_undecodable_batches() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("cleanup.policy", "compact")]).await;
    let mut cases = Vec::new();
    for codec in Compression::ALL {
        cases.push(("no key", batch_without_key(codec), ErrorCode::InvalidRecord));
    }
    // The header names a codec, but the records are not compressed.
    for codec in 1..=4 {
        let mislabelled = forge(&batch(&["plain"]), ATTRIBUTES, &[0, codec]);
        cases.push(("wrong codec in the header", mislabelled, ErrorCode::InvalidRecord));
    }
    assert_refused(&mut client, &topic, cases).await;
    for codec in Compression::ALL {
        client.append(&topic, compressed(&["value"], codec)).await;
    }
}

#[tokio::test]
async fn oversized_batch_is_rejected() {
    let node = TestNode::start(&["message.max.bytes=2000"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("own-limit", 1, &[("max.message.bytes", "1000")]).await;
    let cases = vec![("too large", batch_of_size(1000), ErrorCode::MessageTooLarge)];
    assert_refused(&mut client, &topic, cases).await;
    let topic = client.create_topic("brokers-limit", 1, &[]).await;
    let cases = vec![("too large", batch_of_size(2000), ErrorCode::MessageTooLarge)];
    assert_refused(&mut client, &topic, cases).await;
    client.append(&topic, batch_of_size(1000)).await;
}

#[tokio::test]
async fn zstd_needs_produce_v7_but_any_fetch_version() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let zstd = compressed(&["value"], Compression::Zstd);
    let too_old = client.produce_at(6, 1, &topic, zstd.clone()).await;
    assert_eq!(too_old.error_code, ErrorCode::UnsupportedCompressionType);
    assert_eq!(client.produce_at(7, -1, &topic, zstd).await.error_code, ErrorCode::None);
    // Old clients may support zstd too, such as kafka-python 2.0, which sends Fetch v4.
    for version in [4, 9, 10] {
        let fetched = client.fetch_at(version, &topic, 0).await;
        assert_eq!(values(fetched.records.as_ref()), [(Offset(0), "value".to_owned())]);
    }
}

#[tokio::test]
async fn out_of_range_timestamp_is_rejected() {
    const HOUR_MS: i64 = 3_600_000;
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let configs = [("message.timestamp.before.max.ms", "3600000")];
    let topic = client.create_topic("t", 1, &configs).await;
    let at = |ms| batch_at(Timestamp(now().0 + ms), "value");
    let cases = vec![
        ("two hours ago", at(-2 * HOUR_MS), ErrorCode::InvalidTimestamp),
        ("in two hours", at(2 * HOUR_MS), ErrorCode::InvalidTimestamp),
        ("Unix epoch", batch_at(Timestamp(0), "value"), ErrorCode::InvalidTimestamp),
        ("maximum timestamp", batch_at(Timestamp(i64::MAX), "value"), ErrorCode::InvalidTimestamp),
    ];
    assert_refused(&mut client, &topic, cases).await;
    client.append(&topic, at(-HOUR_MS / 2)).await;
    client.append(&topic, batch_at(Timestamp(-1), "no timestamp")).await;
}

#[tokio::test]
async fn invalid_acks_are_rejected() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for acks in [5, 2, -2, i16::MAX] {
        let response = client.produce_at(13, acks, &topic, batch(&["value"])).await;
        assert_eq!(response.error_code, ErrorCode::InvalidRequiredAcks);
    }
    assert_eq!(client.append(&topic, batch(&["value"])).await, Offset(0));
}

#[tokio::test]
async fn acks_0_has_no_response_and_an_error_closes_the_connection() {
    let node = TestNode::start(&[]).await;
    let (mut client, mut other) = (node.connect().await, node.connect().await);
    let topic = client.create_topic("t", 1, &[UNSYNCED]).await;
    client.send(13, &produce_request(0, &topic, &[(0, batch(&["kept"]))])).await;
    // The produce gets no response, so the next response belongs to the fetch.
    let fetched = client.fetch(&topic, 0).await;
    assert_eq!(values(fetched.records.as_ref()), [(Offset(0), "kept".to_owned())]);

    client.send(13, &produce_request(0, &Topic::unknown(), &[(0, batch(&["lost"]))])).await;
    assert!(client.is_closed().await);
    other.assert_served().await;
}

#[tokio::test]
async fn producer_id_without_sequence_is_rejected() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let options = BatchOptions {
        producer_id: client.producer_id().await,
        producer_epoch: protocol::ProducerEpoch(0),
        ..BatchOptions::default()
    };
    let cases = vec![("no sequence", batch_with(&["v"], &options), ErrorCode::InvalidRecord)];
    assert_refused(&mut client, &topic, cases).await;
}

#[tokio::test]
async fn empty_produce_request_gets_an_empty_response() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let response = client.call(13, &ProduceRequest { acks: 1, ..ProduceRequest::default() }).await;
    assert!(response.responses.is_empty());
}
