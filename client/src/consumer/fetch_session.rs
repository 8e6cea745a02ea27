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
};

/// Special session epochs: the final one closes a session, the initial one requests a new session.
const EPOCH_FINAL: i32 = -1;
const EPOCH_INITIAL: i32 = 0;

/// The fetch parameters of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) offset: Offset,
    /// The current leader epoch, or -1 if unknown.
    pub(super) leader_epoch: LeaderEpoch,
    /// The leader epoch of the record before `offset`, or -1 if unknown.
    pub(super) last_epoch: LeaderEpoch,
    pub(super) topic_id: Option<TopicId>,
    pub(super) bytes_max: i32,
}

/// A Fetch response by partition, with the parameters that each was requested with.
pub(super) type Answers = BTreeMap<TopicPartition, (Wanted, PartitionData)>;

/// The reason why a Fetch response is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// The session was evicted or is out of sync. A full fetch is needed.
    Session(ErrorCode),
    /// Another top-level error code.
    Answer(ErrorCode),
    /// The response's partitions or session id do not match the request.
    Mismatch,
}

/// The client's copy of a fetch session's state.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    /// 0 if there is no session.
    id: i32,
    /// The epoch of the next request.
    epoch: i32,
    /// Whether requests use topic ids. A session cannot switch between ids and names (KIP-516).
    by_id: bool,
    /// The partitions in the broker's session once it has received the last request.
    partitions: BTreeMap<TopicPartition, Wanted>,
    names: BTreeMap<TopicId, TopicName>,
}

impl FetchSession {
    /// Fills in `request` so that the session contains exactly the given partitions. In a full
    /// fetch their order is their priority under the byte limit; afterwards the broker rotates
    /// them.
    pub(super) fn ask(
        &mut self,
        wanted: &[(TopicPartition, Wanted)],
        by_id: bool,
        request: &mut FetchRequest,
    ) {
        if by_id != self.by_id {
            self.lost();
        }
        if self.is_new() {
            self.names.clear();
            self.partitions.clear();
        }
        self.by_id = by_id;
        let next: BTreeMap<_, _> = wanted.iter().cloned().collect();
        let changed = wanted.iter().filter(|(at, wanted)| self.partitions.get(at) != Some(wanted));
        request.topics = topics(changed);
        request.forgotten_topics_data = forgotten(self.partitions.iter().filter(|(at, before)| {
            // With topic ids, a re-created topic is a different one, so remove the old partition.
            next.get(at).is_none_or(|now| by_id && now.topic_id != before.topic_id)
        }));
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        for (at, wanted) in wanted {
            if let Some(id) = wanted.topic_id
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
    pub(super) fn answered(&mut self, response: FetchResponse) -> Result<Answers, Refusal> {
        let answers = self.read(response);
        if answers.is_err() {
            self.lost();
        }
        answers
    }

    fn read(&mut self, response: FetchResponse) -> Result<Answers, Refusal> {
        match response.error_code {
            ErrorCode::None => {}
            code @ (ErrorCode::InvalidFetchSessionEpoch | ErrorCode::FetchSessionTopicIdError) => {
                return Err(Refusal::Session(code));
            }
            code @ ErrorCode::FetchSessionIdNotFound => {
                self.id = 0;
                return Err(Refusal::Session(code));
            }
            code => return Err(Refusal::Answer(code)),
        }
        if self.is_new() && response.responses.is_empty() && response.throttle_time_ms > 0 {
            // KIP-219: a throttled fetch returns at once with an empty response.
            return Ok(Answers::new());
        }
        let session_id = response.session_id;
        let answers = self.by_partition(response).ok_or(Refusal::Mismatch)?;
        let is_complete = answers.len() == self.partitions.len();
        let is_same = session_id == self.id || session_id == 0;
        if if self.is_new() { !is_complete } else { !is_same } {
            return Err(Refusal::Mismatch);
        }
        self.id = session_id;
        self.epoch = match session_id {
            // The broker did not create a session, or has closed it.
            0 => EPOCH_INITIAL,
            _ => self.epoch.checked_add(1).unwrap_or(1),
        };
        Ok(answers)
    }

    /// Indexes the response by partition. Returns `None` if it has one that was not requested.
    fn by_partition(&self, response: FetchResponse) -> Option<Answers> {
        let mut answers = Answers::new();
        for topic in response.responses {
            let name = if self.by_id { self.names.get(&topic.topic_id)? } else { &topic.topic };
            for data in topic.partitions {
                let partition = data.partition_index;
                let at = TopicPartition { topic: name.clone(), partition };
                let wanted = self.partitions.get(&at)?;
                if self.by_id && wanted.topic_id != Some(topic.topic_id) {
                    return None;
                }
                let wanted = *wanted;
                answers.insert(at, (wanted, data));
            }
        }
        Some(answers)
    }

    /// Call after a request or response was lost, which leaves the broker's state unknown. The next
    /// request closes the session and opens a new one.
    pub(super) fn lost(&mut self) {
        self.epoch = EPOCH_INITIAL;
    }

    /// Whether the next request is a full fetch.
    pub(super) fn is_new(&self) -> bool {
        self.epoch == EPOCH_INITIAL
    }

    /// The request that closes the session, if there is one.
    pub(super) fn end(&self) -> Option<FetchRequest> {
        (self.id != 0).then(|| FetchRequest {
            session_id: self.id,
            session_epoch: EPOCH_FINAL,
            ..Default::default()
        })
    }
}

/// Groups consecutive partitions of one topic, preserving the order.
fn topics<'a>(partitions: impl Iterator<Item = &'a (TopicPartition, Wanted)>) -> Vec<FetchTopic> {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (TopicPartition { topic, partition }, wanted) in partitions {
        if topics.last().is_none_or(|last| last.topic != *topic) {
            let topic_id = wanted.topic_id.unwrap_or_default();
            topics.push(FetchTopic { topic: topic.clone(), topic_id, partitions: Vec::new() });
        }
        let group = topics.last_mut().expect("pushed above");
        group.partitions.push(FetchPartition {
            partition: *partition,
            current_leader_epoch: wanted.leader_epoch,
            fetch_offset: wanted.offset,
            last_fetched_epoch: wanted.last_epoch,
            partition_max_bytes: wanted.bytes_max,
            ..Default::default()
        });
    }
    topics
}

fn forgotten<'a>(
    partitions: impl Iterator<Item = (&'a TopicPartition, &'a Wanted)>,
) -> Vec<ForgottenTopic> {
    let mut topics: BTreeMap<(&TopicName, TopicId), BTreeSet<PartitionIndex>> = BTreeMap::new();
    for (at, wanted) in partitions {
        let key = (&at.topic, wanted.topic_id.unwrap_or_default());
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
