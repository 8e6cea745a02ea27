//! Reads from the bucket, compared with those from an untiered topic that has the same batches.

use bytes::Bytes;
use protocol::{
    ErrorCode, Offset, Sequence, Timestamp,
    api::{
        describe_configs::RESOURCE_GROUP,
        end_txn::EndTxnRequest,
        fetch::{FetchRequest, PartitionData},
        find_coordinator::{FindCoordinatorRequest, KEY_TRANSACTION},
        init_producer_id::InitProducerIdRequest,
        list_offsets::{EARLIEST_LOCAL, LATEST, MAX_TIMESTAMP},
        produce::ProduceRequest,
        share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest},
        share_group_heartbeat::ShareGroupHeartbeatRequest,
    },
    records::{BatchBuilder, BatchOptions, Batches, Compression},
};

use super::{
    ONLY_TAIL_IS_LOCAL, admin_port, create_offloaded, create_tiered, delete_records, fetch,
    fetch_with, offset, start, value_at, wait_for_offset,
};
use crate::{
    client::{Client, Topic, fetch_request, produce_request},
    cluster::wait_for,
    dynamic_keys::{change, eventually},
    groups::wait_for_coordinator,
    operators::http,
    records::{MAGIC, batch, batch_with, headers, now, values},
};

/// A tiered topic, and an untiered one with a single segment.
struct Twins {
    client: Client,
    tiered: Topic,
    untiered: Topic,
}

impl Twins {
    async fn create(mut client: Client) -> Self {
        let tiered = create_tiered(&mut client, "tiered", &[ONLY_TAIL_IS_LOCAL]).await;
        let untiered = client.create_topic("untiered", 1, &[]).await;
        Self { client, tiered, untiered }
    }

    async fn append(&mut self, transactional_id: Option<&str>, batch: Bytes) {
        for topic in [&self.tiered, &self.untiered] {
            let request = ProduceRequest {
                transactional_id: transactional_id.map(str::to_owned),
                ..produce_request(-1, topic, &[(0, batch.clone())])
            };
            eventually("the batch is appended", async || {
                let response = self.client.call(13, &request).await;
                response.responses[0].partition_responses[0].error_code.is_none()
            })
            .await;
        }
    }

    /// Appends a batch that takes a segment of its own, and waits until no earlier one is local.
    async fn offload(&mut self, timestamp: Timestamp) -> i64 {
        let end = offset(&mut self.client, &self.tiered, LATEST).await;
        let mut builder = BatchBuilder::new();
        builder.append(timestamp, None, Some(&[b'x'; 1050]), &[]);
        self.append(None, builder.finish(&BatchOptions::default())).await;
        wait_for_offset(&mut self.client, &self.tiered, EARLIEST_LOCAL, end).await;
        end + 1
    }

    /// Both topics may return fewer batches than fit, so the untiered one gets the limit that the
    /// tiered one has used.
    async fn compare_fetch(&mut self, offset: i64, isolation_level: i8, limit: usize) -> usize {
        let request = |topic, limit| {
            let mut request = fetch_request(topic, &[(0, offset)]);
            request.topics[0].partitions[0].partition_max_bytes = i32::try_from(limit).unwrap();
            FetchRequest { isolation_level, ..request }
        };
        let context = format!("offset {offset}, isolation {isolation_level}, limit {limit}");
        let tiered = fetch_with(&mut self.client, request(&self.tiered, limit)).await;
        let size = tiered.records.as_ref().map_or(0, Bytes::len);
        assert!(size <= limit || headers(tiered.records.as_ref()).len() == 1, "{context}");
        let untiered = fetch_with(&mut self.client, request(&self.untiered, size)).await;
        let aborted = tiered.aborted_transactions.as_ref().map_or(0, Vec::len);
        assert_eq!(comparable(tiered), comparable(untiered), "{context}");
        aborted
    }

    async fn compare_search(&mut self, query: Timestamp) -> i64 {
        let tiered = self.client.list_offset(11, &self.tiered, query).await;
        assert_eq!(tiered, self.client.list_offset(11, &self.untiered, query).await, "{query}");
        assert_eq!(tiered.error_code, ErrorCode::None);
        tiered.offset.0
    }

    async fn delete_records(&mut self, before: i64) {
        for topic in [&self.tiered, &self.untiered] {
            assert_eq!(delete_records(&mut self.client, topic, before, 10_000).await, Ok(before));
        }
    }
}

/// Cuts the markers down to their offset, size and epoch, because each has the time of its own append.
fn comparable(mut data: PartitionData) -> PartitionData {
    let records = data.records.unwrap_or_default();
    let batches = Batches::new(&records).map(Result::unwrap).flat_map(|(header, batch)| {
        if header.attributes.is_control() { &batch[..MAGIC] } else { batch }
    });
    data.records = Some(batches.copied().collect());
    data.aborted_transactions.iter_mut().for_each(|all| all.sort_by_key(|it| it.first_offset));
    data
}

/// A transaction on both topics.
struct Transaction {
    id: &'static str,
    options: BatchOptions,
}

impl Transaction {
    async fn begin(client: &mut Client, id: &'static str) -> Self {
        let key = id.to_owned();
        let find = FindCoordinatorRequest { key, key_type: KEY_TRANSACTION, ..Default::default() };
        let init = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let producer = wait_for("InitProducerId succeeds", async || {
            client.call(3, &find).await;
            Some(client.call(5, &init).await).filter(|it| it.error_code.is_none())
        })
        .await;
        let options = BatchOptions {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            base_sequence: Sequence(0),
            transactional: true,
            ..BatchOptions::default()
        };
        Self { id, options }
    }

    async fn send(&mut self, twins: &mut Twins, batches: usize) {
        for _ in 0..batches {
            twins.append(Some(self.id), batch_with(&[self.id, self.id], &self.options)).await;
            self.options.base_sequence.0 += 2;
        }
    }

    /// Returns when both topics have the marker.
    async fn end(self, Twins { client, tiered, untiered }: &mut Twins, committed: bool) {
        let end = offset(client, tiered, LATEST).await;
        let request = EndTxnRequest {
            transactional_id: self.id.into(),
            producer_id: self.options.producer_id,
            producer_epoch: self.options.producer_epoch,
            committed,
        };
        assert_eq!(client.call(5, &request).await.error_code, ErrorCode::None);
        for topic in [tiered, untiered] {
            wait_for_offset(client, topic, LATEST, end + 1).await;
        }
    }
}

#[tokio::test]
async fn fetch_at_every_offset_equals_that_of_an_untiered_topic() {
    let (_node, client, store) = start().await;
    let mut twins = Twins::create(client).await;
    twins.append(None, batch(&["a", "b", "c"])).await;
    let mut long = Transaction::begin(&mut twins.client, "long").await;
    let mut committed = Transaction::begin(&mut twins.client, "committed").await;
    let mut short = Transaction::begin(&mut twins.client, "short").await;
    // The long transaction spans three segments, and has no batch in the second.
    long.send(&mut twins, 2).await;
    committed.send(&mut twins, 10).await;
    short.send(&mut twins, 2).await;
    short.end(&mut twins, false).await;
    committed.send(&mut twins, 10).await;
    committed.end(&mut twins, true).await;
    long.send(&mut twins, 2).await;
    long.end(&mut twins, false).await;
    twins.append(None, batch(&["a batch that is larger than a chunk"; 10])).await;
    let end = twins.offload(now()).await;
    for kind in ["/page/", ".00001.log"] {
        assert!(!store.objects(&twins.tiered, kind).is_empty(), "no key with {kind}");
    }

    let mut aborted_max = 0;
    for offset in 0..end {
        for (isolation_level, limit) in [(0, 1), (1, 1), (0, 150), (1, 1 << 20)] {
            aborted_max =
                twins.compare_fetch(offset, isolation_level, limit).await.max(aborted_max);
        }
    }
    assert_eq!(aborted_max, 2);

    // The log start offset moves into a batch of the long transaction.
    twins.delete_records(4).await;
    assert_eq!(twins.compare_fetch(4, 1, 250).await, 1);
    for offset in [3, end + 1] {
        let refused = fetch(&mut twins.client, &twins.tiered, offset).await;
        assert_eq!(refused.error_code, ErrorCode::OffsetOutOfRange, "at offset {offset}");
    }
}

#[tokio::test]
async fn timestamp_search_equals_that_of_an_untiered_topic() {
    let (_node, client, _store) = start().await;
    let mut twins = Twins::create(client).await;
    let base = now().0 - 60_000;
    // The timestamps rise, but not in order. The largest three are early, each within a batch.
    let time_of = |offset: i64| match offset {
        40 => 300,
        70 | 100 => 200,
        _ => offset + offset * 7 % 11,
    };
    for (first, compression) in (0..120).step_by(3).zip(Compression::ALL.into_iter().cycle()) {
        let mut builder = BatchBuilder::new();
        for offset in first..first + 3 {
            let value = value_at(offset);
            builder.append(Timestamp(base + time_of(offset)), None, Some(value.as_bytes()), &[]);
        }
        twins
            .append(None, builder.finish(&BatchOptions { compression, ..Default::default() }))
            .await;
    }
    twins.offload(Timestamp(base + 150)).await;

    // Each deletion ends within a batch, after the record with the largest timestamp.
    for (log_start, largest) in [(0, 40), (41, 70), (71, 100), (101, 120)] {
        twins.delete_records(log_start).await;
        assert_eq!(twins.compare_search(MAX_TIMESTAMP).await, largest);
        for time in (0..135).step_by(3).chain([150, 151, 200, 201, 300, 301]) {
            twins.compare_search(Timestamp(base + time)).await;
        }
    }
}

#[tokio::test]
async fn share_group_reads_from_the_bucket() {
    let (_node, mut client, _store) = start().await;
    let topic = create_offloaded(&mut client, "jobs", 25).await;
    wait_for_coordinator(&mut client, "g").await;
    change(&mut client, (RESOURCE_GROUP, "g"), "share.auto.offset.reset", Some("earliest")).await;
    let join = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec![topic.name.clone()]),
        ..Default::default()
    };
    wait_for("the member has an assignment", async || {
        client.call(1, &join).await.assignment.filter(|it| !it.topic_partitions.is_empty())
    })
    .await;

    let partitions = vec![FetchPartition::default()];
    let mut request = ShareFetchRequest {
        group_id: Some("g".into()),
        member_id: Some("m".into()),
        max_wait_ms: 100,
        max_records: 100,
        batch_size: 100,
        topics: vec![FetchTopic { topic_id: topic.id, partitions }],
        ..Default::default()
    };
    let mut delivered = Vec::new();
    eventually("all records are delivered", async || {
        let response = client.call(2, &request).await;
        assert_eq!(response.error_code, ErrorCode::None);
        request.share_session_epoch += 1;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            for range in &data.acquired_records {
                let acquired = range.first_offset..=range.last_offset;
                let records = values(data.records.as_ref()).into_iter();
                delivered.extend(records.filter(|(offset, _)| acquired.contains(offset)));
            }
        }
        delivered.len() >= 25
    })
    .await;
    assert_eq!(delivered, Vec::from_iter((0..25).map(|it| (Offset(it), value_at(it)))));
}

/// A fetch is empty while the leader downloads, which must not pass for a compacted range.
#[tokio::test]
async fn console_search_covers_the_bucket() {
    let (node, mut client, _store) = start().await;
    create_offloaded(&mut client, "t", 35).await;
    for (from, offset) in [("newest", 12), ("oldest", 3)] {
        let target = format!("/api/records?topic=t&from={from}&q={}", value_at(offset));
        let request = format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let response = wait_for("the search ends within its time", async || {
            let response = http(admin_port(&node), &request).await;
            response.contains(r#""stopped":"end""#).then_some(response)
        })
        .await;
        assert!(response.contains(&format!(r#""offset":"{offset}""#)), "{response}");
        assert!(response.contains(r#""scanned_records":35"#), "{response}");
    }
}
