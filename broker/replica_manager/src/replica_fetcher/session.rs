//! The follower's side of a fetch session (KIP-227), like Kafka's `FetchSessionHandler`. The leader
//! caches the fetched partitions, so that requests and responses carry only the changes.
//!
//! This is a state machine without I/O. It assumes one request at a time: each gets a response, or
//! is declared lost, before the next.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, PartitionIndex, TopicId,
    api::fetch::{
        FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic, PartitionData,
    },
    fetching::FetchMetadata,
};

use super::Key;
use crate::partition::FollowerFetch;

/// The session state that the follower and the leader share.
#[derive(Debug, Default)]
pub struct FetchSessionHandler {
    next: FetchMetadata,
    /// The partitions to fetch.
    partitions: BTreeMap<Key, FollowerFetch>,
    /// The keys at which `partitions` differs from the leader's cache, once it has received the last
    /// request.
    changed: BTreeSet<Key>,
}

/// One partition of a response, with the fetch parameters that it responds to.
#[derive(Debug)]
pub struct PartitionResponse {
    pub key: Key,
    pub requested: FollowerFetch,
    pub data: PartitionData,
}

impl FetchSessionHandler {
    /// Adds a partition to the following requests, or updates it.
    pub fn set(&mut self, key: Key, fetch: FollowerFetch) {
        // A changed high watermark alone is not sent: the leader caches the one that it returned.
        if self.partitions.insert(key, fetch).is_none_or(|cached| !is_unchanged(&cached, &fetch)) {
            self.changed.insert(key);
        }
    }

    /// Leaves a partition out of the following requests.
    pub fn remove(&mut self, key: Key) {
        if self.partitions.remove(&key).is_some() {
            self.changed.insert(key);
        }
    }

    /// Makes sure that the next response has a partition that is about to be set. If the leader may still have it
    /// in its cache, an incremental response would omit it while it is idle.
    pub fn add_for_response(&mut self, key: Key) {
        if self.partitions.contains_key(&key) || self.changed.contains(&key) {
            self.reset();
        }
    }

    /// Fills in the session fields of a request, and the changes since the last one.
    pub fn build_request(&mut self, partition_bytes_max: i32, request: &mut FetchRequest) {
        request.session_id = self.next.id;
        request.session_epoch = self.next.epoch;

        if self.next.is_full() {
            self.changed = self.partitions.keys().copied().collect();
        }
        // Unlike a drain, this keeps the last node of the set for the next request.
        while let Some(key) = self.changed.pop_first() {
            match self.partitions.get(&key) {
                Some(fetch) => add_partition(&mut request.topics, key, fetch, partition_bytes_max),
                None => add_forgotten(&mut request.forgotten_topics_data, key.0, key.1),
            }
        }
    }

    /// Advances the session, and pairs each partition in the response with its fetch parameters.
    /// Omitted partitions are unchanged.
    ///
    /// # Errors
    /// The response's top-level error, or INVALID_FETCH_SESSION_EPOCH for a response of another
    /// session. The next request is then a full fetch.
    pub fn handle_response(
        &mut self,
        response: FetchResponse,
    ) -> Result<Vec<PartitionResponse>, ErrorCode> {
        let error = response.error_code;
        if !self.next.advance(error, response.session_id) {
            self.reset();
            return Err(if error.is_none() { ErrorCode::InvalidFetchSessionEpoch } else { error });
        }
        let mut responses = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                if let Some(requested) = self.partitions.get(&key) {
                    responses.push(PartitionResponse { key, requested: *requested, data });
                }
            }
        }
        Ok(responses)
    }

    /// Resets the session after a lost request or response, which leaves the leader's cache
    /// unknown. The next request is a full fetch that replaces the session.
    pub fn reset(&mut self) {
        self.next.reset();
        self.changed.clear();
    }
}

fn is_unchanged(cached: &FollowerFetch, fetch: &FollowerFetch) -> bool {
    let mut position = fetch.position;
    position.high_watermark = cached.position.high_watermark;
    *cached == FollowerFetch { position, ..*fetch }
}

fn add_partition(topics: &mut Vec<FetchTopic>, key: Key, fetch: &FollowerFetch, bytes_max: i32) {
    let (topic_id, partition) = key;
    if topics.last().is_none_or(|last| last.topic_id != topic_id) {
        topics.push(FetchTopic { topic_id, ..FetchTopic::default() });
    }
    let group = topics.last_mut().expect("pushed above");
    group.partitions.push(FetchPartition {
        partition,
        current_leader_epoch: fetch.position.leader_epoch,
        fetch_offset: fetch.position.offset,
        last_fetched_epoch: fetch.last_fetched_epoch,
        log_start_offset: fetch.log_start_offset,
        partition_max_bytes: bytes_max,
        high_watermark: fetch.position.high_watermark,
        ..FetchPartition::default()
    });
}

fn add_forgotten(topics: &mut Vec<ForgottenTopic>, topic_id: TopicId, partition: PartitionIndex) {
    if topics.last().is_none_or(|last| last.topic_id != topic_id) {
        topics.push(ForgottenTopic { topic_id, ..ForgottenTopic::default() });
    }
    topics.last_mut().expect("pushed above").partitions.push(partition);
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, LeaderEpoch, Offset, Uuid, api::fetch::FetchableTopicResponse};
    use replica::FetchPosition;

    use super::*;

    const TOPIC: TopicId = Uuid([7; 16]);

    fn key(index: i32) -> Key {
        (TOPIC, PartitionIndex(index))
    }

    fn fetch(offset: i64, high_watermark: i64) -> FollowerFetch {
        FollowerFetch {
            position: FetchPosition {
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(4),
                offset: Offset(offset),
                high_watermark: Offset(high_watermark),
                truncations: 0,
            },
            last_fetched_epoch: LeaderEpoch(3),
            log_start_offset: Offset(0),
        }
    }

    /// Builds a request for some of the partitions 0 and 1. Returns it with the indexes of the partitions that it lists.
    fn build_request(
        session: &mut FetchSessionHandler,
        partitions: &[(i32, FollowerFetch)],
    ) -> (FetchRequest, Vec<i32>) {
        let mut request = FetchRequest::default();
        for index in 0..2 {
            match partitions.iter().find(|(wanted, _)| *wanted == index) {
                Some((_, fetch)) => session.set(key(index), *fetch),
                None => session.remove(key(index)),
            }
        }
        session.build_request(1 << 20, &mut request);
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        let listed = partitions.map(|partition| partition.partition.0).collect();
        (request, listed)
    }

    fn fetch_response(session_id: i32, indexes: &[i32]) -> FetchResponse {
        let data = |index: &i32| PartitionData {
            partition_index: PartitionIndex(*index),
            ..PartitionData::default()
        };
        let topic = FetchableTopicResponse {
            topic_id: TOPIC,
            partitions: indexes.iter().map(data).collect(),
            ..FetchableTopicResponse::default()
        };
        FetchResponse { session_id, responses: vec![topic], ..FetchResponse::default() }
    }

    #[test]
    fn incremental_request_lists_changed_and_forgotten_partitions() {
        let mut session = FetchSessionHandler::default();
        let both = [(0, fetch(5, 1)), (1, fetch(5, 1))];
        let (request, listed) = build_request(&mut session, &both);
        assert_eq!((request.session_id, request.session_epoch, listed), (0, 0, vec![0, 1]));
        let responses = session.handle_response(fetch_response(9, &[1])).unwrap();
        assert_eq!(responses.len(), 1);
        assert_eq!((responses[0].key, responses[0].requested), (key(1), fetch(5, 1)));

        let (request, listed) = build_request(&mut session, &[(0, fetch(5, 3)), (1, fetch(6, 3))]);
        assert_eq!((request.session_id, request.session_epoch), (9, 1));
        assert_eq!(listed, [1], "a changed high watermark alone is not sent");
        session.handle_response(fetch_response(9, &[])).unwrap();

        let (request, listed) = build_request(&mut session, &[(0, fetch(5, 3))]);
        assert_eq!((request.session_epoch, listed), (2, vec![]));
        assert_eq!(request.forgotten_topics_data[0].partitions, [PartitionIndex(1)]);
    }

    #[test]
    fn lost_response_replaces_the_session() {
        let mut session = FetchSessionHandler::default();
        build_request(&mut session, &[(0, fetch(5, 1))]);
        session.handle_response(fetch_response(9, &[0])).unwrap();
        build_request(&mut session, &[(0, fetch(6, 1))]);
        session.reset();
        let (request, listed) = build_request(&mut session, &[(0, fetch(6, 1))]);
        assert_eq!((request.session_id, request.session_epoch, listed), (9, 0, vec![0]));
    }

    #[test]
    fn error_or_wrong_session_id_resets_the_session() {
        let mut session = FetchSessionHandler::default();
        for (response, id_after) in [
            (
                FetchResponse {
                    error_code: ErrorCode::InvalidFetchSessionEpoch,
                    ..fetch_response(9, &[])
                },
                9,
            ),
            (
                FetchResponse {
                    error_code: ErrorCode::FetchSessionIdNotFound,
                    ..fetch_response(9, &[])
                },
                0,
            ),
            (fetch_response(8, &[0]), 9),
        ] {
            session.reset();
            build_request(&mut session, &[(0, fetch(5, 1))]);
            session.handle_response(fetch_response(9, &[0])).unwrap();
            build_request(&mut session, &[(0, fetch(5, 1))]);
            assert!(session.handle_response(response).is_err());
            let (request, listed) = build_request(&mut session, &[(0, fetch(5, 1))]);
            assert_eq!((request.session_id, request.session_epoch), (id_after, 0));
            assert_eq!(listed, [0]);
        }
    }

    #[test]
    fn full_request_lists_the_unchanged_partitions_too() {
        let mut session = FetchSessionHandler::default();
        build_request(&mut session, &[(0, fetch(5, 1)), (1, fetch(5, 1))]);
        // The leader has no slot for a session.
        session.handle_response(fetch_response(0, &[])).unwrap();
        let mut request = FetchRequest::default();
        session.build_request(1 << 20, &mut request);
        assert_eq!((request.session_epoch, request.topics[0].partitions.len()), (0, 2));
    }

    #[test]
    fn unrequested_partition_is_ignored() {
        let mut session = FetchSessionHandler::default();
        build_request(&mut session, &[(0, fetch(5, 1))]);
        assert!(session.handle_response(fetch_response(9, &[3])).unwrap().is_empty());
    }
}
