//! Keeps an offset commit from overwriting one on a connection that began after it had arrived.
//!
//! A connection starts a commit only after the previous one is replicated, and also after its client has
//! disconnected. A commit on the client's next connection can overtake those that are still queued. Connections
//! that were already in use never overtake a commit, so clients that share an offset get no errors.
//!
//! The overtaken commit gets a retriable error. It is not skipped, because its time of arrival is only a
//! lower bound: a client that still waits for the response sends it again, and loses nothing.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Duration,
};

use protocol::{
    ErrorCode,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition,
        OffsetCommitResponseTopic,
    },
};
use tokio::time::Instant;

/// How long a commit is remembered at least. It is twice the time for which a closed connection is served.
const GENERATION_TIME_MAX: Duration = Duration::from_mins(1);

/// A generation ends early once it has this many offsets. It then takes about 2 MB.
const GENERATION_KEYS_MAX: usize = 1 << 15;

/// The hash of a group, a topic and a partition. A collision costs at most a retry.
type Key = u64;

/// The times that order a commit among those of other connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitTimes {
    /// When the first request of its connection arrived.
    pub(crate) connected_at: Instant,
    /// The earliest time at which it may have arrived. It is never before `connected_at`.
    pub(crate) arrived_at: Instant,
}

/// For each recently committed offset, when the newest connection that wrote it began. It has two
/// generations.
#[derive(Debug, Default)]
pub(super) struct CommitOrder {
    current: BTreeMap<Key, Instant>,
    previous: BTreeMap<Key, Instant>,
    current_since: Duration,
}

impl CommitOrder {
    /// Whether any of these offsets was written on a connection that began after `arrived_at`.
    pub(super) fn is_overtaken(&self, keys: &[Key], arrived_at: Instant) -> bool {
        keys.iter().filter_map(|key| self.newest_connection(*key)).any(|began| began > arrived_at)
    }

    /// Records a commit that was not overtaken, and is written.
    pub(super) fn record(&mut self, keys: &[Key], connected_at: Instant, now: Duration) {
        let is_old = now >= self.current_since + GENERATION_TIME_MAX;
        if is_old || self.current.len() >= GENERATION_KEYS_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.current_since = now;
        }

        for &key in keys {
            let known = self.newest_connection(key).unwrap_or(connected_at);
            self.current.insert(key, known.max(connected_at));
        }
    }

    fn newest_connection(&self, key: Key) -> Option<Instant> {
        self.current.get(&key).or_else(|| self.previous.get(&key)).copied()
    }
}

/// The keys of the offsets in a request whose topic ids are filled in.
pub(super) fn keys(request: &OffsetCommitRequest) -> Vec<Key> {
    let mut keys = Vec::new();
    for topic in &request.topics {
        let mut of_topic = DefaultHasher::new();
        (request.group_id.as_str(), topic.topic_id).hash(&mut of_topic);

        for partition in &topic.partitions {
            let mut hasher = of_topic.clone();
            partition.partition_index.0.hash(&mut hasher);
            keys.push(hasher.finish());
        }
    }
    keys
}

/// The response to an overtaken commit. Clients retry this error at the same coordinator.
pub(super) fn refusal(request: &OffsetCommitRequest) -> OffsetCommitResponse {
    let mut response = OffsetCommitResponse::default();
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|partition| OffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: ErrorCode::CoordinatorLoadInProgress,
        });
        response.topics.push(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        });
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_connection_that_wrote_the_same_offset_overtakes() {
        let earlier = Instant::now();
        let later = earlier + Duration::from_millis(1);
        let mut order = CommitOrder::default();
        order.record(&[1], later, Duration::ZERO);

        assert!(order.is_overtaken(&[2, 1], earlier));
        assert!(!order.is_overtaken(&[2], earlier));
        assert!(!order.is_overtaken(&[1], later), "the commits of one backlog share their time");
    }

    #[test]
    fn older_connection_neither_overtakes_nor_hides_a_newer_one() {
        let [older, arrived_at, newer] = {
            let start = Instant::now();
            [0, 1, 2].map(|millis| start + Duration::from_millis(millis))
        };
        let mut order = CommitOrder::default();

        order.record(&[1], older, Duration::ZERO);
        assert!(!order.is_overtaken(&[1], arrived_at));

        order.record(&[1], newer, Duration::ZERO);
        order.record(&[1], older, Duration::ZERO);
        assert!(order.is_overtaken(&[1], arrived_at));
    }

    #[test]
    fn commit_is_forgotten_after_two_generations() {
        let earlier = Instant::now();
        let later = earlier + Duration::from_millis(1);
        let mut order = CommitOrder::default();
        order.record(&[1], later, Duration::ZERO);

        order.record(&[2], later, GENERATION_TIME_MAX);
        assert!(order.is_overtaken(&[1], earlier));
        order.record(&[2], later, 2 * GENERATION_TIME_MAX);
        assert!(!order.is_overtaken(&[1], earlier));
    }
}
