//! The client side of a fetch session (KIP-227). The broker caches the fetched partitions, so
//! requests and responses list only those that changed.
//!
//! A sans-IO state machine modelled on Kafka's `FetchSessionHandler`. Only one request may be in
//! flight: it must complete or fail before the next is built.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::fetch::{
        FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic, PartitionData,
    },
    fetching::FetchMetadata,
};

/// The session epoch that closes a session.
const EPOCH_FINAL: i32 = -1;

/// The fetch parameters of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FetchParams {
    pub(super) offset: Offset,
    /// The current leader epoch, or -1 if unknown.
    pub(super) leader_epoch: LeaderEpoch,
    /// The leader epoch of the record before `offset`, or -1 if unknown.
    pub(super) last_epoch: LeaderEpoch,
    pub(super) topic_id: Option<TopicId>,
    pub(super) bytes_max: i32,
    /// Whether the broker is a preferred read replica, and not the leader.
    pub(super) is_follower: bool,
}

/// A Fetch response by partition, with the parameters that each was requested with.
pub(super) type FetchResults = BTreeMap<TopicPartition, (FetchParams, PartitionData)>;

/// The reason why a Fetch response is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseError {
    /// The session was evicted or is out of sync. A full fetch is needed.
    Session(ErrorCode),
    /// Another top-level error code.
    Broker(ErrorCode),
    /// The response's partitions or session id do not match the request.
    Mismatch,
}

/// The client's copy of a fetch session's state.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    next: FetchMetadata,
    /// Whether requests use topic ids. A session cannot switch between ids and names (KIP-516).
    by_id: bool,
    /// The partitions in the broker's session once it has received the last request.
    partitions: BTreeMap<TopicPartition, FetchParams>,
    names: BTreeMap<TopicId, TopicName>,
}

impl FetchSession {
    /// Fills in `request` so that the session contains exactly the given partitions. In a full
    /// fetch their order is their priority under the byte limit; afterwards the broker rotates
    /// them.
    pub(super) fn build_request(
        &mut self,
        requested: &[(TopicPartition, FetchParams)],
        by_id: bool,
        request: &mut FetchRequest,
    ) {
        if by_id != self.by_id {
            self.reset();
        }
        if self.is_full_fetch() {
            self.names.clear();
            self.partitions.clear();
        }
        self.by_id = by_id;
        let next: BTreeMap<_, _> = requested.iter().cloned().collect();
        let changed =
            requested.iter().filter(|(at, requested)| self.partitions.get(at) != Some(requested));
        request.topics = topics(changed);
        request.forgotten_topics_data = forgotten(self.partitions.iter().filter(|(at, before)| {
            // With topic ids, a re-created topic is a different one, so remove the old partition.
            next.get(at).is_none_or(|now| by_id && now.topic_id != before.topic_id)
        }));
        request.session_id = self.next.id;
        request.session_epoch = self.next.epoch;
        for (at, requested) in requested {
            if let Some(id) = requested.topic_id
                && !self.names.contains_key(&id)
            {
                self.names.insert(id, at.topic.clone());
            }
        }
        self.partitions = next;
    }

    /// Handles a response. An incremental response omits unchanged partitions.
    ///
    /// # Errors
    /// If the response is unusable. The next request is then a full fetch.
    pub(super) fn handle_response(
        &mut self,
        response: FetchResponse,
    ) -> Result<FetchResults, ResponseError> {
        let results = self.read(response);
        if results.is_err() {
            self.reset();
        }
        results
    }

    fn read(&mut self, response: FetchResponse) -> Result<FetchResults, ResponseError> {
        let (error, is_full) = (response.error_code, self.is_full_fetch());
        if is_full
            && error.is_none()
            && response.responses.is_empty()
            && response.throttle_time_ms > 0
        {
            // KIP-219: a throttled fetch returns at once with an empty response.
            return Ok(FetchResults::new());
        }
        let id = response.session_id;
        let results =
            self.by_partition(response).filter(|it| !is_full || it.len() == self.partitions.len());
        let is_valid = (results.is_some() || !error.is_none()) && self.next.advance(error, id);
        results.filter(|_| is_valid).ok_or(match error {
            ErrorCode::None => ResponseError::Mismatch,
            ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
            | ErrorCode::FetchSessionIdNotFound => ResponseError::Session(error),
            _ => ResponseError::Broker(error),
        })
    }

    /// Indexes the response by partition. Returns `None` if it has one that was not requested.
    fn by_partition(&self, response: FetchResponse) -> Option<FetchResults> {
        let mut results = FetchResults::new();
        for topic in response.responses {
            let name = if self.by_id { self.names.get(&topic.topic_id)? } else { &topic.topic };
            for data in topic.partitions {
                let partition = data.partition_index;
                let at = TopicPartition { topic: name.clone(), partition };
                let requested = self.partitions.get(&at)?;
                if self.by_id && requested.topic_id != Some(topic.topic_id) {
                    return None;
                }
                let requested = *requested;
                results.insert(at, (requested, data));
            }
        }
        Some(results)
    }

    /// Call after a request or response was lost, which leaves the broker's state unknown. The next
    /// request closes the session and opens a new one.
    pub(super) fn reset(&mut self) {
        self.next.reset();
    }

    /// Whether the next request is a full fetch.
    pub(super) fn is_full_fetch(&self) -> bool {
        self.next.is_full()
    }

    /// The request that closes the session, if there is one.
    pub(super) fn close_request(&self) -> Option<FetchRequest> {
        (self.next.id != 0).then(|| FetchRequest {
            session_id: self.next.id,
            session_epoch: EPOCH_FINAL,
            ..Default::default()
        })
    }
}

/// Groups consecutive partitions of one topic, preserving the order.
fn topics<'a>(
    partitions: impl Iterator<Item = &'a (TopicPartition, FetchParams)>,
) -> Vec<FetchTopic> {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (TopicPartition { topic, partition }, requested) in partitions {
        if topics.last().is_none_or(|last| last.topic != *topic) {
            let topic_id = requested.topic_id.unwrap_or_default();
            topics.push(FetchTopic { topic: topic.clone(), topic_id, partitions: Vec::new() });
        }
        let group = topics.last_mut().expect("pushed above");
        group.partitions.push(FetchPartition {
            partition: *partition,
            current_leader_epoch: requested.leader_epoch,
            fetch_offset: requested.offset,
            // A follower that lags, or lacks an epoch without records, would report a divergence.
            last_fetched_epoch: match requested.is_follower {
                true => LeaderEpoch::default(),
                false => requested.last_epoch,
            },
            partition_max_bytes: requested.bytes_max,
            ..Default::default()
        });
    }
    topics
}

fn forgotten<'a>(
    partitions: impl Iterator<Item = (&'a TopicPartition, &'a FetchParams)>,
) -> Vec<ForgottenTopic> {
    let mut topics: BTreeMap<(&TopicName, TopicId), BTreeSet<PartitionIndex>> = BTreeMap::new();
    for (at, requested) in partitions {
        let key = (&at.topic, requested.topic_id.unwrap_or_default());
        topics.entry(key).or_default().insert(at.partition);
    }
    let forgotten = |((topic, topic_id), partitions): ((&TopicName, _), BTreeSet<_>)| {
        let partitions = partitions.into_iter().collect();
        ForgottenTopic { topic: topic.clone(), topic_id, partitions }
    };
    topics.into_iter().map(forgotten).collect()
}

#[cfg(test)]
mod tests;
