//! ManageRestore: creates the topics for the restore of a backup, and opens them once they are complete.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, LeaderEpoch, TopicId, TopicName, Uuid,
    api::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        manage_restore::{
            BEGIN, FINISH, ManageRestoreRequest, ManageRestoreResponse, RestorableTopic,
            RestorableTopicResult,
        },
    },
};

use super::{as_mirror_topics, first_local_epoch, invalid};
use crate::{
    ClusterImage, DecideContext, Decision, MetadataRecord, Refusal,
    generation::reports::INTERNAL_TOPICS, record::MirrorTopicRecord, validate_topic_name,
};

/// The most topics in one request. The records that finish them fit in one log entry.
const TOPICS_PER_REQUEST_MAX: usize = 100_000;

/// A requested topic that has passed the checks of `BEGIN`.
enum Target<'a> {
    /// An earlier attempt has created it.
    Existing(&'a MirrorTopicRecord),
    /// It has this first local leader epoch.
    New(LeaderEpoch),
}

impl ClusterImage {
    /// Decides a ManageRestore request.
    pub fn manage_restore(
        &self,
        request: &ManageRestoreRequest,
        context: &mut DecideContext<'_>,
    ) -> Decision<ManageRestoreResponse> {
        let decided = self.check_restore_request(request).and_then(|()| match request.action {
            BEGIN => Ok(self.begin_restore(request, context)),
            FINISH => self.finish_restore(request, context),
            action => Err(invalid(format!("Unknown action {action} on a restore."))),
        });

        match decided {
            Ok(Decision { records, response: topics }) => Decision {
                records,
                response: ManageRestoreResponse { topics, ..ManageRestoreResponse::default() },
            },
            Err(Refusal { error, message }) => Decision::unchanged(ManageRestoreResponse {
                error_code: error,
                error_message: Some(message),
                topics: Vec::new(),
            }),
        }
    }

    fn check_restore_request(&self, request: &ManageRestoreRequest) -> Result<(), Refusal> {
        // A mirror would take the topics for its own.
        let id = request.restore_id;
        if id == Uuid::ZERO || self.mirrors().iter().any(|mirror| mirror.id == id) {
            return Err(invalid("A restore's id can be neither zero nor the id of a mirror."));
        }

        if request.topics.len() > TOPICS_PER_REQUEST_MAX {
            let message = format!("A request can have at most {TOPICS_PER_REQUEST_MAX} topics.");
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        let mut names = BTreeSet::new();
        match request.topics.iter().find(|topic| !names.insert(&topic.name)) {
            Some(topic) => Err(invalid(format!("The request names topic '{}' twice.", topic.name))),
            None => Ok(()),
        }
    }

    fn begin_restore(
        &self,
        request: &ManageRestoreRequest,
        context: &mut DecideContext<'_>,
    ) -> Decision<Vec<RestorableTopicResult>> {
        let validate_only = request.validate_only;
        let mut creation = CreateTopicsRequest { validate_only, ..CreateTopicsRequest::default() };
        let mut growth = CreatePartitionsRequest { validate_only, ..Default::default() };
        let (mut results, mut new_topics, mut growing) = (Vec::new(), Vec::new(), Vec::new());
        for topic in &request.topics {
            let mut result = result_for(&topic.name);
            match self.restore_target(request.restore_id, topic) {
                Ok(Target::Existing(state)) => {
                    (result.topic_id, result.is_finished) = (state.topic_id, state.is_stopped);
                    if !state.is_stopped && self.lacks_partitions(topic) {
                        let (name, count) = (topic.name.clone(), topic.partition_count);
                        growth.topics.push(CreatePartitionsTopic {
                            name,
                            count,
                            assignments: None,
                        });
                        growing.push(results.len());
                    }
                }
                Ok(Target::New(first_local_epoch)) => {
                    creation.topics.push(creatable(topic));
                    new_topics.push((results.len(), first_local_epoch));
                }
                Err(Refusal { error, message }) => {
                    (result.error_code, result.error_message) = (error, Some(message));
                }
            }
            results.push(result);
        }

        // The names are distinct, so there is one result for each new topic, in order.
        let Decision { records, response } = self.create_topics(&creation, context);
        let mut states = BTreeMap::new();
        for ((position, first_local_epoch), created) in new_topics.into_iter().zip(response.topics)
        {
            let (topic, result) = (&request.topics[position], &mut results[position]);
            (result.error_code, result.error_message) = (created.error_code, created.error_message);
            if validate_only || !result.error_code.is_none() {
                continue;
            }

            result.topic_id = created.topic_id;
            let state = MirrorTopicRecord {
                topic_id: result.topic_id,
                mirror: origin(topic),
                mirror_id: request.restore_id,
                source_topic_id: topic.source_topic_id,
                first_local_epoch,
                created_at: context.now,
                is_stopped: false,
            };
            states.insert(state.topic_id, state);
        }
        let mut records = as_mirror_topics(records, states);

        let Decision { records: partitions, response } = self.grow_topics(&growth, true);
        records.extend(partitions);
        for (position, grown) in growing.into_iter().zip(response.results) {
            let result = &mut results[position];
            (result.error_code, result.error_message) = (grown.error_code, grown.error_message);
        }
        Decision { records, response: results }
    }

    fn lacks_partitions(&self, topic: &RestorableTopic) -> bool {
        let wanted = usize::try_from(topic.partition_count).unwrap_or(0);
        let existing = self.topics().get(topic.name.as_str());
        existing.is_some_and(|existing| existing.partition_count() < wanted)
    }

    fn restore_target(&self, id: Uuid, topic: &RestorableTopic) -> Result<Target<'_>, Refusal> {
        let name = &topic.name;
        validate_topic_name(topic.source_name.as_str())?;
        if INTERNAL_TOPICS.contains(&name.as_str()) {
            let message = format!("The name '{name}' belongs to an internal topic.");
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }
        // CreateTopics would take -1 for the cluster's default.
        if topic.partition_count < 1 {
            return Err(Refusal::new(ErrorCode::InvalidPartitions, "The topic has no partitions."));
        }

        if self.topics().get(name.as_str()).is_none() {
            return first_local_epoch(topic.source_leader_epoch).map(Target::New);
        }
        match self.restored_topic(id, name) {
            Some(state) if state.mirror == origin(topic) => Ok(Target::Existing(state)),
            Some(_) => Err(Refusal::new(
                ErrorCode::TopicAlreadyExists,
                format!("Topic '{name}' exists, and is the copy of another topic of this backup."),
            )),
            None => Err(Refusal::new(
                ErrorCode::TopicAlreadyExists,
                format!("Topic '{name}' exists, and was not restored from this backup."),
            )),
        }
    }

    fn finish_restore(
        &self,
        request: &ManageRestoreRequest,
        context: &mut DecideContext<'_>,
    ) -> Result<Decision<Vec<RestorableTopicResult>>, Refusal> {
        let (mut records, mut results) = (Vec::new(), Vec::new());
        for RestorableTopic { name, topic_id, .. } in &request.topics {
            // A topic that was deleted and created again lacks the records that the sender has appended.
            let state = self.restored_topic(request.restore_id, name);
            let Some(state) = state.filter(|state| state.topic_id == *topic_id) else {
                let message = format!(
                    "This restore has no topic '{name}' with id {topic_id}. It may have been deleted."
                );
                return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
            };

            let is_finished = state.is_stopped || !request.validate_only;
            if is_finished != state.is_stopped {
                let finished = MirrorTopicRecord {
                    is_stopped: true,
                    created_at: context.now,
                    ..state.clone()
                };
                records.push(MetadataRecord::from(finished));
            }
            results.push(RestorableTopicResult {
                topic_id: *topic_id,
                is_finished,
                ..result_for(name)
            });
        }

        // The restore's id would give the same range to every cluster that restores this backup.
        if !records.is_empty()
            && let Some(range) = self.own_producer_id_range((context.new_id)())
        {
            records.insert(0, range.into());
        }
        Ok(Decision { records, response: results })
    }

    /// The state of the topic with this name, if that restore has created it.
    fn restored_topic(&self, restore_id: Uuid, name: &TopicName) -> Option<&MirrorTopicRecord> {
        let topic_id = self.topics().get(name.as_str())?.id;
        let state: &MirrorTopicRecord = self.mirrors().topic(topic_id)?;
        (state.is_restore() && state.mirror_id == restore_id).then_some(state)
    }
}

/// The `mirror` of the topic's record.
fn origin(topic: &RestorableTopic) -> String {
    format!("{}{}", MirrorTopicRecord::RESTORE_PREFIX, topic.source_name)
}

fn creatable(topic: &RestorableTopic) -> CreatableTopic {
    let configs = topic.configs.iter().map(|config| CreatableTopicConfig {
        name: config.name.clone(),
        value: Some(config.value.clone()),
    });
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        configs: configs.collect(),
        ..CreatableTopic::default()
    }
}

fn result_for(name: &TopicName) -> RestorableTopicResult {
    RestorableTopicResult {
        name: name.clone(),
        topic_id: TopicId::ZERO,
        ..RestorableTopicResult::default()
    }
}

#[cfg(test)]
mod tests;
