//! The remote logs of tiered topics, and those that are being purged.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{TopicId, Uuid};

use crate::{
    MetadataRecord,
    record::{RemoteLogRecord, RemoteLogState},
};

/// The remote logs, by topic and generation. Only a topic's last one can be active or trashed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteLogs {
    pub(super) logs: BTreeMap<(TopicId, i32), Arc<RemoteLogRecord>>,
}

impl RemoteLogs {
    /// The remote log of a tiered topic.
    #[must_use]
    pub fn active(&self, topic_id: TopicId) -> Option<&Arc<RemoteLogRecord>> {
        self.last(topic_id).filter(|log| log.state == RemoteLogState::Active)
    }

    /// The remote logs of all tiered topics.
    pub fn all_active(&self) -> impl Iterator<Item = &Arc<RemoteLogRecord>> {
        self.iter().filter(|log| log.state == RemoteLogState::Active)
    }

    /// The remote log of a deleted topic that can be undeleted.
    #[must_use]
    pub fn trashed(&self, topic_id: TopicId) -> Option<&Arc<RemoteLogRecord>> {
        self.last(topic_id).filter(|log| log.state == RemoteLogState::Trashed)
    }

    /// The remote logs of all topics that can be undeleted.
    pub fn all_trashed(&self) -> impl Iterator<Item = &Arc<RemoteLogRecord>> {
        self.iter().filter(|log| log.state == RemoteLogState::Trashed)
    }

    /// The remote logs whose objects have yet to be purged.
    pub fn deleting(&self) -> impl Iterator<Item = &Arc<RemoteLogRecord>> {
        self.iter().filter(|log| log.state == RemoteLogState::Deleting)
    }

    /// One remote log, in any state.
    #[must_use]
    pub fn get(&self, topic_id: TopicId, generation: i32) -> Option<&Arc<RemoteLogRecord>> {
        self.logs.get(&(topic_id, generation))
    }

    /// All remote logs, sorted by topic id and generation.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<RemoteLogRecord>> {
        self.logs.values()
    }

    /// The id of the cluster's object store. There is none until the first manifest, and after the last purge.
    #[must_use]
    pub fn store_id(&self) -> Option<Uuid> {
        self.iter().map(|log| log.store_id).find(|id| *id != Uuid::ZERO)
    }

    /// Whether a store without an id may hold records. Only a leader that finds its manifest then knows which store that is.
    #[must_use]
    pub fn has_unidentified_store(&self) -> bool {
        self.store_id().is_none() && self.all_active().any(|log| !log.has_recorded_manifests)
    }

    /// The topic's remote log with the highest generation.
    pub(crate) fn last(&self, topic_id: TopicId) -> Option<&Arc<RemoteLogRecord>> {
        self.logs.range((topic_id, 0)..=(topic_id, i32::MAX)).next_back().map(|(_, log)| log)
    }

    /// The part of a snapshot that has the remote logs. It must follow the topics.
    pub(crate) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.iter().map(|log| RemoteLogRecord::clone(log).into())
    }

    pub(super) fn set(&mut self, record: &RemoteLogRecord, has_topic: bool) {
        let (id, generation) = (record.topic_id, record.generation);
        self.logs.insert((id, generation), Arc::new(record.clone()));
        self.drop_deleted(id, has_topic);
    }

    /// Forgets a topic's deleted remote logs. The last one stays as long as the topic exists or can
    /// be undeleted, because the next generation follows from it.
    pub(super) fn drop_deleted(&mut self, topic_id: TopicId, has_topic: bool) {
        let kept = self.last(topic_id).map(|log| log.generation).filter(|_| has_topic);
        let of_topic = self.logs.range((topic_id, 0)..=(topic_id, i32::MAX)).map(|(_, log)| log);
        let deleted = of_topic.filter(|log| log.state == RemoteLogState::Deleted);
        let dropped: Vec<_> =
            deleted.map(|log| log.generation).filter(|it| Some(*it) != kept).collect();
        for generation in dropped {
            self.logs.remove(&(topic_id, generation));
        }
    }
}
