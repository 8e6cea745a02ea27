//! Incremental fetch sessions (KIP-227): a response lists only the partitions that changed.

use protocol::{
    ErrorCode, PartitionIndex,
    api::fetch::{FetchRequest, FetchResponse, ForgottenTopic},
};

use crate::{
    client::{Client, Topic, fetch_request, produce_request},
    node::TestNode,
    records::batch,
};

/// A fetch session over three partitions, with its node and client.
struct Session {
    node: TestNode,
    client: Client,
    topic: Topic,
    version: i16,
    id: i32,
    epoch: i32,
}

impl Session {
    async fn open(version: i16) -> Self {
        let node = TestNode::start(&[]).await;
        let mut client = node.connect().await;
        let topic = client.create_topic("t", 3, &[]).await;
        let mut request = fetch_request(&topic, &[(0, 0), (1, 0), (2, 0)]);
        request.session_epoch = 0;
        let response = client.call(version, &request).await;
        assert_eq!(indexes(&response), [0, 1, 2], "a full fetch lists every partition");
        assert!(response.session_id > 0);
        Self { node, client, topic, version, id: response.session_id, epoch: 1 }
    }

    async fn append(&mut self, partition: i32) {
        let request = produce_request(-1, &self.topic, &[(partition, batch(&["value"]))]);
        self.client.call(13, &request).await;
    }

    /// Sends the next incremental fetch, with changed (partition, offset) pairs and forgotten
    /// partitions.
    async fn next(&mut self, changed: &[(i32, i64)], forgotten: &[i32]) -> FetchResponse {
        let mut request = fetch_request(&self.topic, changed);
        request.topics.retain(|topic| !topic.partitions.is_empty());
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        if !forgotten.is_empty() {
            request.forgotten_topics_data = vec![ForgottenTopic {
                topic: self.topic.name.clone(),
                topic_id: self.topic.id,
                partitions: forgotten.iter().copied().map(PartitionIndex).collect(),
            }];
        }
        self.epoch += 1;
        self.client.call(self.version, &request).await
    }
}

fn indexes(response: &FetchResponse) -> Vec<i32> {
    assert_eq!(response.error_code, ErrorCode::None);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|data| data.partition_index.0).collect()
}

#[tokio::test]
async fn unchanged_partition_is_omitted() {
    for version in [7, 12, 13, 18] {
        let mut session = Session::open(version).await;
        assert_eq!(indexes(&session.next(&[], &[]).await), [0_i32; 0]);
        session.append(1).await;
        let response = session.next(&[], &[]).await;
        assert_eq!(indexes(&response), [1], "fetched at {version}");
        assert_eq!(response.session_id, session.id);
        // The consumer advances past the fetched record, so nothing is new.
        assert_eq!(indexes(&session.next(&[(1, 1)], &[]).await), [0_i32; 0]);
    }
}

#[tokio::test]
async fn forgotten_partition_is_not_read() {
    let mut session = Session::open(18).await;
    session.append(1).await;
    session.append(2).await;
    assert_eq!(indexes(&session.next(&[], &[1]).await), [2]);
    assert_eq!(indexes(&session.next(&[(1, 0)], &[2]).await), [1], "it can be added again");
}

#[tokio::test]
async fn wrong_epoch_unknown_session_and_closed_session_are_rejected() {
    let mut session = Session::open(18).await;
    let request_with = |epoch, id| FetchRequest {
        session_id: id,
        session_epoch: epoch,
        ..FetchRequest::default()
    };
    let response = session.client.call(18, &request_with(5, session.id)).await;
    assert_eq!(response.error_code, ErrorCode::InvalidFetchSessionEpoch);
    let response = session.client.call(18, &request_with(1, session.id ^ 1)).await;
    assert_eq!(response.error_code, ErrorCode::FetchSessionIdNotFound);
    let response = session.client.call(12, &request_with(1, session.id)).await;
    assert_eq!(response.error_code, ErrorCode::FetchSessionTopicIdError);

    assert_eq!(indexes(&session.next(&[], &[]).await), [0_i32; 0], "the session should survive");
    let response = session.client.call(18, &request_with(-1, session.id)).await;
    assert_eq!((response.error_code, response.session_id), (ErrorCode::None, 0));
    let response = session.next(&[], &[]).await;
    assert_eq!(response.error_code, ErrorCode::FetchSessionIdNotFound);
}

#[tokio::test]
async fn session_survives_a_reconnect() {
    let mut session = Session::open(18).await;
    session.client = session.node.connect().await;
    session.append(0).await;
    assert_eq!(indexes(&session.next(&[], &[]).await), [0]);
}

#[tokio::test]
async fn partition_error_is_repeated_until_it_clears() {
    let mut session = Session::open(18).await;
    for _ in 0..2 {
        let response = session.next(&[(0, 99)], &[]).await;
        assert_eq!(indexes(&response), [0]);
        let error = response.responses[0].partitions[0].error_code;
        assert_eq!(error, ErrorCode::OffsetOutOfRange);
    }
    assert_eq!(indexes(&session.next(&[(0, 0)], &[]).await), [0], "a cleared error is a change");
    assert_eq!(indexes(&session.next(&[], &[]).await), [0_i32; 0]);
}

#[tokio::test]
async fn zero_cache_slots_disable_sessions() {
    let node = TestNode::start(&["max.incremental.fetch.session.cache.slots=0"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for _ in 0..2 {
        let mut request = fetch_request(&topic, &[(0, 0)]);
        request.session_epoch = 0;
        let response = client.call(18, &request).await;
        assert_eq!(response.session_id, 0);
        assert_eq!(indexes(&response), [0]);
    }
}
