//! The life of a deleted topic, and ManageTrash.
//!
//! | stage | the metadata has | brokers | ends with |
//! |---|---|---|---|
//! | restorable | the topic's last state | keep its logs in the trash | an undelete, a purge, or its expiry |
//! | purged | its id, name and brokers | erase its logs | all of those brokers being active |

mod describe;
mod expiry;
mod outcomes;
mod restore_entries;
mod undelete;

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, Timestamp, TopicId,
    api::manage_trash::{
        DESCRIBE, ManageTrashRequest, ManageTrashResponse, PURGE, RESTORE_ENTRIES, UNDELETE,
    },
    bug,
};

pub use self::{expiry::ExpiredTrash, outcomes::MissedPartition};
use super::{DecideContext, Decision, Refusal};
use crate::{
    ClusterImage, DeletedTopic, MetadataRecord, Topic,
    generation::reports::INTERNAL_TOPICS,
    record::{
        PurgeReason, PurgedTopicRecord, RemoteLogRecord, RemoteLogState, RemoveTopicRecord,
        TrashTopicRecord,
    },
};

type TrashDecision = Result<Decision<ManageTrashResponse>, Refusal>;

impl ClusterImage {
    /// The records that delete a topic. Every deletion uses them, whatever its cause.
    pub(crate) fn topic_removal(
        &self,
        topic: &Topic,
        context: &DecideContext<'_>,
    ) -> Vec<MetadataRecord> {
        let (topic_id, now) = (topic.id, context.now);
        let remote_log = self.remote_logs().active(topic_id);
        let mut records: Vec<MetadataRecord> = Vec::new();

        // The coordinators start again with an empty topic, which its old records would contradict.
        let is_internal = INTERNAL_TOPICS.contains(&topic.name.as_str());
        if !is_internal && self.deleted_topic_retention_ms(&context.settings.static_config) > 0 {
            records.push(TrashTopicRecord { topic_id, deleted_at: now }.into());
            let state = if bug!(DeletionPurgesObjects) {
                RemoteLogState::Deleting
            } else {
                RemoteLogState::Trashed
            };
            records.extend(remote_log.map(|log| {
                let epochs = topic.partitions().map(|(_, partition)| partition.leader_epoch);
                RemoteLogRecord { trashed_in: epochs.collect(), ..log.in_state(state) }.into()
            }));
            records.push(RemoveTopicRecord { topic_id }.into());
            return records;
        }

        records.extend(remote_log.map(|log| log.in_state(RemoteLogState::Deleting).into()));
        records.push(RemoveTopicRecord { topic_id }.into());

        let purged = PurgedTopicRecord {
            topic_id,
            name: topic.name.clone(),
            deleted_at: now,
            purged_at: now,
            brokers: topic.brokers(),
            reason: PurgeReason::Requested,
        };
        records.push(purged.into());
        records
    }

    /// The records that give up a restorable topic, and have its objects purged.
    fn topic_purge(
        &self,
        topic: &DeletedTopic,
        now: Timestamp,
        reason: PurgeReason,
    ) -> Vec<MetadataRecord> {
        let remote_log = self.remote_logs().trashed(topic.id);
        let deleting = remote_log.map(|log| log.in_state(RemoteLogState::Deleting).into());
        deleting.into_iter().chain([topic.purged_record(now, reason).into()]).collect()
    }

    /// Decides a ManageTrash request.
    pub fn manage_trash(
        &self,
        request: &ManageTrashRequest,
        context: &mut DecideContext<'_>,
    ) -> Decision<ManageTrashResponse> {
        let decided = match request.action {
            DESCRIBE => Ok(Decision::unchanged(self.describe_trash(request, context.settings))),
            UNDELETE => self.undelete_topic(request, context),
            RESTORE_ENTRIES => self.restore_entries(request, context),
            PURGE => self.purge_topics(request, context),
            action => Err(invalid(format!("The action {action} is unknown."))),
        };

        let mut decision = decided.unwrap_or_else(|Refusal { error, message }| {
            Decision::unchanged(ManageTrashResponse {
                error_code: error,
                error_message: Some(message),
                ..ManageTrashResponse::default()
            })
        });
        decision.response.retention_ms =
            self.deleted_topic_retention_ms(&context.settings.static_config);
        if request.validate_only {
            decision.records.clear();
        }
        decision
    }

    fn purge_topics(
        &self,
        request: &ManageTrashRequest,
        context: &DecideContext<'_>,
    ) -> TrashDecision {
        if let Some(topic) = request.topic_ids.iter().find_map(|id| self.topics().by_id(*id)) {
            return Err(invalid(format!(
                "Topic '{}' with id {} exists, and only a deleted topic can be purged.",
                topic.name, topic.id
            )));
        }

        let mut decision = Decision::unchanged(ManageTrashResponse::default());
        for topic in self.restorable_among(&request.topic_ids) {
            if self.may_have_kept_logs(topic) {
                let message = format!(
                    "Brokers have kept logs of a topic '{}', which may have been undeleted before \
                     the disaster recovery. Adopt or discard them with `ottla cluster recovery`.",
                    topic.name
                );
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }

            decision.records.extend(self.topic_purge(topic, context.now, PurgeReason::Requested));
            let description =
                self.describe_deleted(topic, request.include_details, context.settings);
            decision.response.topics.push(description);
        }
        Ok(decision)
    }

    /// Whether the lost history of a disaster recovery may have undeleted the topic, and the operator
    /// has not decided about its logs. A purge would erase its tiered records.
    fn may_have_kept_logs(&self, topic: &DeletedTopic) -> bool {
        self.recovery().reserved_names.contains(&topic.name)
    }

    /// The restorable topics with these ids, each once, the latest deletion first.
    fn restorable_among(&self, ids: &[TopicId]) -> Vec<&DeletedTopic> {
        let ids = BTreeSet::from_iter(ids.iter().copied());
        let known = ids.into_iter().filter_map(|id| self.deleted_topics().by_id(id));

        let mut topics: Vec<_> = known.filter(|topic| topic.is_restorable()).collect();
        topics.sort_by_key(|topic| std::cmp::Reverse((topic.deleted_at, topic.id)));
        topics
    }
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// Refuses to give a topic from the trash the name of an internal topic.
fn check_may_restore_as(name: &str) -> Result<(), Refusal> {
    if INTERNAL_TOPICS.contains(&name) {
        let message = format!("The name '{name}' belongs to an internal topic.");
        return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
