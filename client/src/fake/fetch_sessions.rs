//! A minimal broker-side implementation of fetch sessions (KIP-227).

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicId, TopicName,
    api::fetch::{
        EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
    },
};

/// A partition in a session. A request sets either the topic name or the topic id.
type Key = (TopicName, TopicId, PartitionIndex);

#[derive(Debug, Default)]
pub(crate) struct FetchSessions {
    sessions: BTreeMap<i32, Session>,
    last_id: i32,
}

#[derive(Debug)]
pub(crate) struct Session {
    /// The epoch expected in the next request.
    pub(crate) epoch: i32,
    by_id: bool,
    pub(crate) partitions: BTreeMap<Key, FetchPartition>,
    sent_high_watermarks: BTreeMap<Key, Offset>,
}

/// A Fetch request resolved against its session.
#[derive(Debug)]
pub(crate) struct FetchContext {
    /// 0 for a sessionless fetch.
    pub(crate) session_id: i32,
    is_incremental: bool,
    /// All partitions to read, including those that an incremental request omits.
    pub(crate) topics: Vec<FetchTopic>,
}

impl FetchSessions {
    pub(crate) fn new_context(
        &mut self,
        request: &FetchRequest,
        by_id: bool,
        may_create_session: bool,
    ) -> Result<FetchContext, ErrorCode> {
        if request.session_epoch <= 0 {
            self.sessions.remove(&request.session_id);
            let topics = request.topics.clone();
            let mut context = FetchContext { session_id: 0, is_incremental: false, topics };
            if request.session_epoch == 0 && may_create_session {
                self.last_id += 1;
                context.session_id = self.last_id;
                let partitions = requested_partitions(request).collect();
                let session =
                    Session { epoch: 1, by_id, partitions, sent_high_watermarks: BTreeMap::new() };
                self.sessions.insert(self.last_id, session);
            }
            return Ok(context);
        }
        let session = self.sessions.get_mut(&request.session_id);
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.epoch != request.session_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.by_id != by_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.epoch = request.session_epoch.checked_add(1).unwrap_or(1);
        session.partitions.extend(requested_partitions(request));
        for topic in &request.forgotten_topics_data {
            for partition in &topic.partitions {
                let key = (topic.topic.clone(), topic.topic_id, *partition);
                assert!(
                    session.partitions.remove(&key).is_some(),
                    "forgotten partition {key:?} is not in the session"
                );
                session.sent_high_watermarks.remove(&key);
            }
        }
        let partitions =
            session.partitions.iter().map(|((topic, topic_id, _), partition)| FetchTopic {
                topic: topic.clone(),
                topic_id: *topic_id,
                partitions: vec![partition.clone()],
            });
        let topics = partitions.collect();
        Ok(FetchContext { session_id: request.session_id, is_incremental: true, topics })
    }

    /// Removes unchanged partitions from an incremental response.
    pub(crate) fn finish(
        &mut self,
        context: &FetchContext,
        mut response: FetchResponse,
    ) -> FetchResponse {
        response.session_id = context.session_id;
        let Some(session) = self.sessions.get_mut(&context.session_id) else { return response };
        for topic in &mut response.responses {
            let (name, id) = (&topic.topic, topic.topic_id);
            topic.partitions.retain(|data| {
                let key = (name.clone(), id, data.partition_index);
                let before = session.sent_high_watermarks.insert(key, data.high_watermark);
                !context.is_incremental || before != Some(data.high_watermark) || must_respond(data)
            });
        }
        response.responses.retain(|topic| !topic.partitions.is_empty());
        response
    }

    pub(crate) fn evict_all(&mut self) {
        self.sessions.clear();
    }

    pub(crate) fn sessions(&mut self) -> &mut BTreeMap<i32, Session> {
        &mut self.sessions
    }
}

fn must_respond(data: &PartitionData) -> bool {
    data.records.is_some()
        || !data.error_code.is_none()
        || data.diverging_epoch != EpochEndOffset::default()
}

fn requested_partitions(request: &FetchRequest) -> impl Iterator<Item = (Key, FetchPartition)> {
    request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let key = (topic.topic.clone(), topic.topic_id, partition.partition);
            (key, partition.clone())
        })
    })
}
