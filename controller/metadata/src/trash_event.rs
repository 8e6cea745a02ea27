//! A topic's way into and out of the trash, and its restore from a backup, as events for operators.

use std::fmt;

use protocol::{TopicId, TopicName, Uuid};

use crate::{ClusterImage, MetadataRecord, record::PurgeReason};

/// The deletion, the return, the purge or the restore of a topic. It names no other topic and no former name,
/// which a viewer may not be allowed to see.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrashEvent {
    /// The event type, such as `topic-undeleted`.
    pub kind: &'static str,
    /// The topic's name. After an undelete, it is the new one.
    pub topic: TopicName,
    /// The topic's id, which tells apart the topics of one name.
    pub topic_id: TopicId,
}

impl fmt::Display for TrashEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: id {}", self.topic, self.topic_id)
    }
}

impl ClusterImage {
    pub(crate) fn trash_event(&self, record: &MetadataRecord) -> Option<TrashEvent> {
        let name_of = |id| self.topics().by_id(id).map(|topic| &topic.name);

        let (kind, topic, topic_id) = match record {
            MetadataRecord::TrashTopic(trashed) => {
                ("topic-deleted", name_of(trashed.topic_id)?, trashed.topic_id)
            }
            MetadataRecord::RestoredTopic(restored) => {
                let has_entries = restored.partitions.first()?.entry_id != Uuid::ZERO;
                let kind = if has_entries { "topic-restored" } else { "topic-undeleted" };
                (kind, name_of(restored.topic_id)?, restored.topic_id)
            }
            MetadataRecord::PurgedTopic(purged) => {
                let kind = match purged.reason {
                    _ if !self.deleted_topics().is_restorable(purged.topic_id) => "topic-erased",
                    PurgeReason::Requested => "topic-purged",
                    PurgeReason::Expired => "topic-expired",
                    PurgeReason::OverLimit => "topic-purged-early",
                };
                (kind, &purged.name, purged.topic_id)
            }
            MetadataRecord::MirrorTopic(state) if state.is_restore() => {
                let kind = match (self.mirrors().is_restoring(state.topic_id), state.is_stopped) {
                    (false, false) => "topic-restore-started",
                    (true, true) => "topic-restore-finished",
                    _ => return None,
                };
                (kind, name_of(state.topic_id)?, state.topic_id)
            }
            _ => return None,
        };
        Some(TrashEvent { kind, topic: topic.clone(), topic_id })
    }
}
