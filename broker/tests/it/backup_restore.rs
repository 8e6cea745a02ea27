//! The broker's side of a backup's restore, through raw requests.

use bytes::Bytes;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, ScramMechanism,
    Secret, Sequence, Timestamp, Uuid,
    api::{
        append_restored::{
            AppendRestoredRequest, PARTITIONS_MAX, RestoredBatches, RestoredPartition,
        },
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
        fetch::FetchRequest,
        list_offsets::{EARLIEST, LATEST},
        manage_restore::{BEGIN, FINISH, ManageRestoreRequest, RestorableConfig, RestorableTopic},
        restore_users::{RestoreUsersRequest, StoredCredential},
    },
    records::{BatchBuilder, BatchOptions, gap_batches},
};

use crate::{
    client::{Client, Topic, fetch_request, only_partition},
    cluster::wait_for,
    node::TestNode,
    records::{batch, batch_at, overwrite, values},
};

const RESTORE_ID: Uuid = Uuid([95; 16]);

/// The leader epoch of the backup's batches.
const SOURCE_EPOCH: LeaderEpoch = LeaderEpoch(3);

/// As the expected end offset, it only asks for the state.
const PROBE: i64 = -1;

/// A backup's batch, with records from 1970.
fn stored_with(offset: i64, values: &[&str], options: BatchOptions) -> Bytes {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder.append(Timestamp(1), Some(b"key"), Some(value.as_bytes()), &[]);
    }
    let base_offset = Offset(offset);
    builder.finish(&BatchOptions { base_offset, partition_leader_epoch: SOURCE_EPOCH, ..options })
}

fn stored(offset: i64, values: &[&str]) -> Bytes {
    stored_with(offset, values, BatchOptions::default())
}

async fn manage(client: &mut Client, action: i8, topic: RestorableTopic) -> Topic {
    let topics = vec![topic];
    let request =
        ManageRestoreRequest { restore_id: RESTORE_ID, action, topics, validate_only: false };
    let mut response = client.call(0, &request).await;
    assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);

    let result = response.topics.remove(0);
    assert_eq!(result.error_code, ErrorCode::None, "{:?}", result.error_message);
    Topic { name: result.name, id: result.topic_id }
}

/// Creates a topic of one partition, which keeps its records for an hour.
async fn begin(client: &mut Client) -> Topic {
    let retention = RestorableConfig { name: "retention.ms".into(), value: "3600000".into() };
    let topic = RestorableTopic {
        name: "t".into(),
        source_name: "t".into(),
        source_leader_epoch: SOURCE_EPOCH,
        partition_count: 1,
        configs: vec![retention],
        ..RestorableTopic::default()
    };
    manage(client, BEGIN, topic).await
}

async fn finish(client: &mut Client, topic: &Topic) {
    let topic =
        RestorableTopic { name: topic.name.clone(), topic_id: topic.id, ..Default::default() };
    manage(client, FINISH, topic).await;
}

async fn append(
    client: &mut Client,
    topic: &Topic,
    expected_end: i64,
    log_start: i64,
    records: Bytes,
) -> RestoredPartition {
    let partitions = vec![RestoredBatches {
        topic_id: topic.id,
        partition: PartitionIndex(0),
        expected_end_offset: Offset(expected_end),
        log_start_offset: Offset(log_start),
        records,
    }];
    let request = AppendRestoredRequest {
        restore_id: RESTORE_ID,
        timeout_ms: 10_000,
        accepts_unreadable: false,
        partitions,
    };
    client.call(0, &request).await.partitions.remove(0)
}

async fn wait_for_start(client: &mut Client, topic: &Topic, start: i64) -> RestoredPartition {
    wait_for("the log starts where the backup does", async || {
        let state = append(client, topic, PROBE, 0, Bytes::new()).await;
        (state.log_start_offset == Offset(start)).then_some(state)
    })
    .await
}

fn outcome(result: &RestoredPartition) -> (ErrorCode, i64) {
    (result.error_code, result.end_offset.0)
}

#[tokio::test]
async fn topic_is_closed_until_its_batches_are_restored_at_their_offsets() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;

    // The log start offset lies inside the first batch, and compaction has left a hole.
    let batches = Bytes::from([stored(100, &["a", "b"]), stored(110, &["c"])].concat());
    let appended = append(&mut client, &topic, 0, 101, batches.clone()).await;
    assert_eq!(outcome(&appended), (ErrorCode::None, 111));
    let repeated = append(&mut client, &topic, 0, 101, batches.clone()).await;
    assert_eq!(outcome(&repeated), (ErrorCode::OffsetOutOfRange, 111));
    assert_eq!(wait_for_start(&mut client, &topic, 101).await.high_watermark, Offset(111));

    let refused = client.produce(&topic, batch(&["early"])).await;
    assert_eq!(refused.error_code, ErrorCode::InvalidTopicException);
    assert!(refused.error_message.unwrap().contains("ottla backup restore"));
    assert_eq!(client.fetch(&topic, 101).await.error_code, ErrorCode::NotLeaderOrFollower);
    let latest = client.list_offset(7, &topic, LATEST).await;
    assert_eq!(latest.error_code, ErrorCode::NotLeaderOrFollower);

    finish(&mut client, &topic).await;
    assert_eq!(client.fetch(&topic, 101).await.records, Some(batches));
    assert_eq!(client.append(&topic, batch(&["new"])).await, Offset(111));

    let late = append(&mut client, &topic, 112, 101, stored(112, &["late"])).await;
    assert_eq!(late.error_code, ErrorCode::InvalidTopicException);
    let state = append(&mut client, &topic, PROBE, 0, Bytes::new()).await;
    assert_eq!(outcome(&state), (ErrorCode::None, 111));
}

#[tokio::test]
async fn refused_request_appends_nothing() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;
    let (first, second) = (stored(10, &["a"]), stored(11, &["b"]));

    for (case, invalid) in [
        ("damaged", overwrite(&second, second.len() - 2, b"x")),
        ("incomplete", second.slice(..second.len() - 1)),
        ("overlapping", first.clone()),
        ("gap", gap_batches(Offset(11)..Offset(20), SOURCE_EPOCH)),
        ("local epoch", overwrite(&second, 12, &i32::MAX.to_be_bytes())),
    ] {
        let batches = Bytes::from([first.clone(), invalid].concat());
        let refused = append(&mut client, &topic, 0, 10, batches).await;
        assert_eq!(outcome(&refused), (ErrorCode::InvalidRecord, 0), "{case}");
    }

    let ordinary = client.create_topic("ordinary", 1, &[]).await;
    let refused = append(&mut client, &ordinary, 0, 0, first).await;
    assert_eq!(refused.error_code, ErrorCode::InvalidTopicException);
    assert_eq!(client.list_offset(7, &ordinary, LATEST).await.offset, Offset(0));
}

#[tokio::test]
async fn request_with_too_many_partitions_is_refused_whole() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;
    wait_for_start(&mut client, &topic, 0).await;

    let entry = RestoredBatches {
        topic_id: topic.id,
        partition: PartitionIndex(0),
        expected_end_offset: Offset(0),
        log_start_offset: Offset(0),
        records: stored(0, &["a"]),
    };
    for (count, expected) in [
        (PARTITIONS_MAX + 1, (ErrorCode::InvalidRequest, -1)),
        (PARTITIONS_MAX, (ErrorCode::None, 1)),
    ] {
        let request = AppendRestoredRequest {
            restore_id: RESTORE_ID,
            timeout_ms: 10_000,
            accepts_unreadable: false,
            partitions: vec![entry.clone(); count],
        };
        let results = client.call(0, &request).await.partitions;
        assert_eq!((results.len(), outcome(&results[0])), (count, expected));
    }
}

#[tokio::test]
async fn partition_without_records_starts_where_its_source_ended() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;

    let skipped = append(&mut client, &topic, 0, 500, Bytes::new()).await;
    assert_eq!(outcome(&skipped), (ErrorCode::None, 500));
    wait_for_start(&mut client, &topic, 500).await;

    finish(&mut client, &topic).await;
    assert_eq!(client.list_offset(7, &topic, EARLIEST).await.offset, Offset(500));
    assert_eq!(client.append(&topic, batch(&["new"])).await, Offset(500));
}

#[tokio::test]
async fn transaction_that_was_open_at_the_cut_is_aborted() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;

    let options = BatchOptions {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        transactional: true,
        ..BatchOptions::default()
    };
    let appended = append(&mut client, &topic, 0, 0, stored_with(0, &["open"], options)).await;
    assert_eq!(appended.open_transactions, 1);

    finish(&mut client, &topic).await;
    let state = wait_for("the transaction is aborted", async || {
        let state = append(&mut client, &topic, PROBE, 0, Bytes::new()).await;
        (state.error_code.is_none() && state.open_transactions == 0).then_some(state)
    })
    .await;
    assert_eq!((state.end_offset, state.high_watermark), (Offset(1), Offset(2)));

    let request = FetchRequest { isolation_level: 1, ..fetch_request(&topic, &[(0, 0)]) };
    let aborted = only_partition(client.call(18, &request).await).aborted_transactions.unwrap();
    assert_eq!(Vec::from_iter(aborted.iter().map(|open| open.producer_id)), [ProducerId(7)]);
}

#[tokio::test]
async fn old_records_count_from_the_restore_even_without_arrival_times() {
    let settings = ["log.retention.check.interval.ms=20", crate::retention::BY_TIMESTAMPS];
    let node = TestNode::start(&settings).await;
    let mut client = node.connect().await;
    let topic = begin(&mut client).await;
    append(&mut client, &topic, 0, 0, stored(0, &["old"])).await;
    finish(&mut client, &topic).await;

    // The same record expires in an ordinary topic. The second expiry shows that a whole pass has run.
    let ordinary = client.create_topic("ordinary", 1, &[("retention.ms", "3600000")]).await;
    for _ in 0..2 {
        let offset = client.append(&ordinary, batch_at(Timestamp(1), "old")).await;
        wait_for("the ordinary record expires", async || {
            (client.list_offset(7, &ordinary, EARLIEST).await.offset > offset).then_some(())
        })
        .await;
    }

    let fetched = client.fetch(&topic, 0).await;
    assert_eq!(values(fetched.records.as_ref()), [(Offset(0), "old".to_owned())]);
}

#[tokio::test]
async fn user_is_restored_once_and_never_replaced() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;

    for (key_byte, expected) in
        [(1_u8, ErrorCode::None), (1, ErrorCode::None), (2, ErrorCode::DuplicateResource)]
    {
        let key = || Secret::new(Bytes::from(vec![key_byte; 32]));
        let credentials = vec![StoredCredential {
            name: "alice".to_owned(),
            mechanism: ScramMechanism::Sha256.code(),
            iterations: 4096 * i32::from(key_byte),
            salt: key(),
            stored_key: key(),
            server_key: key(),
        }];
        let request = RestoreUsersRequest { credentials, validate_only: false };
        assert_eq!(client.call(0, &request).await.results[0].error_code, expected);
    }

    let described = client.call(0, &DescribeUserScramCredentialsRequest::default()).await;
    assert_eq!(described.results[0].credential_infos[0].iterations, 4096);
}
