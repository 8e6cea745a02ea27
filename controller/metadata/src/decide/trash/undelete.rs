//! Undeletes a topic: it comes back with its id, assignment, configuration and remote log.
//!
//! Each broker may have erased or lost its logs meanwhile. So the partitions start without a leader,
//! an ISR and an ELR, and [`crate::log_comparison`] elects the best copy.

use std::collections::BTreeSet;

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId, TopicName,
    api::{
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        manage_trash::{ManageTrashRequest, ManageTrashResponse},
    },
};

use super::{TrashDecision, invalid};
use crate::{
    ClusterImage, ConfigResource, DecideContext, Decision, DeletedTopic, LeaderRecoveryState,
    MetadataRecord, Partition, Refusal, Topic, TopicState,
    config::Overrides,
    generation::EPOCH_MARGIN,
    record::{
        MirrorTopicRecord, PartitionRecord, RemoteLogRecord, RemoteLogState, RestoredPartition,
        RestoredTopicRecord, TopicRecord,
    },
};

/// The most former names of a topic. They are dropped with its restoration.
pub(super) const FORMER_NAMES_MAX: usize = 32;

impl ClusterImage {
    pub(super) fn undelete_topic(
        &self,
        request: &ManageTrashRequest,
        context: &mut DecideContext<'_>,
    ) -> TrashDecision {
        let &[topic_id] = request.topic_ids.as_slice() else {
            return Err(invalid("An undelete takes exactly one topic id."));
        };
        if let Some(name) = &request.name {
            super::check_may_restore_as(name.as_str())?;
        }

        let (deleted, state) = self.topic_to_undelete(topic_id)?;
        let name = request.name.as_ref().unwrap_or(&deleted.name);

        // The lost history of a disaster recovery may have undeleted it, and added records.
        self.check_no_kept_logs(&deleted.name)?;

        let replaced = self.topic_to_replace(name, request.replace, context)?;
        let mut records =
            replaced.map(|topic| self.topic_removal(topic, context)).unwrap_or_default();
        let mut image = self.clone();
        for record in &records {
            image.replay(record);
        }
        image.check_as_new_topic(name, &state.configs, context)?;

        records.extend(self.topic_revival(state, name));
        let mut restored = RestoredTopicRecord {
            topic_id,
            restored_at: context.now,
            partitions: Vec::new(),
            former_names: former_names(state, name)?,
            next_producer_id: state.next_producer_id,
        };
        for (index, partition) in state.topic.partitions() {
            let record = self.undeleted_partition((topic_id, index), partition);
            restored.partitions.push(RestoredPartition {
                first_leader_epoch: record.leader_epoch,
                ..RestoredPartition::default()
            });
            records.push(record.into());
        }
        records.push(restored.into());

        let response = ManageTrashResponse {
            topics: vec![self.describe_deleted(deleted, true, context.settings)],
            topic_id,
            replaced_topic_id: replaced.map_or(TopicId::ZERO, |topic| topic.id),
            ..ManageTrashResponse::default()
        };
        Ok(Decision { records, response })
    }

    /// Whether a partition has had no leader since its topic was undeleted.
    #[must_use]
    pub fn awaits_restored_logs(&self, (topic_id, index): (TopicId, PartitionIndex)) -> bool {
        let restored = self.restorations().partition(topic_id, index);
        let partition = self.topics().partition(topic_id, index);
        restored.zip(partition).is_some_and(|(restored, partition)| {
            // Each disaster recovery since has advanced the partition's epoch by the margin.
            let advance = partition.leader_epoch.0 - restored.first_leader_epoch.0;
            partition.leader.is_none() && advance % EPOCH_MARGIN == 0
        })
    }

    fn topic_to_undelete(&self, id: TopicId) -> Result<(&DeletedTopic, &TopicState), Refusal> {
        if let Some(topic) = self.topics().by_id(id) {
            let message = format!("The topic with id {id} exists, as '{}'.", topic.name);
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
        }

        let deleted = self.deleted_topics().by_id(id);
        deleted.and_then(|deleted| Some((deleted, deleted.state()?))).ok_or_else(|| {
            let message = format!(
                "The trash has no topic with id {id}. It has expired, was purged, or never existed."
            );
            Refusal::new(ErrorCode::UnknownTopicId, message)
        })
    }

    /// The topic that has the name now, if the request may delete it.
    fn topic_to_replace(
        &self,
        name: &TopicName,
        replace: bool,
        context: &DecideContext<'_>,
    ) -> Result<Option<&Topic>, Refusal> {
        let Some(topic) = self.topics().get(name.as_str()) else { return Ok(None) };
        if !replace {
            let message = format!(
                "Another topic, with id {}, has the name '{name}'. Choose another name with \
                 `--as`, or move that topic to the trash with `--replace`.",
                topic.id
            );
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
        }

        if !self.allows_topic_deletion(context.settings) {
            let message = "Topic deletion is disabled.";
            return Err(Refusal::new(ErrorCode::TopicDeletionDisabled, message));
        }
        if self.deleted_topic_retention_ms(&context.settings.static_config) == 0 {
            return Err(invalid(format!(
                "The present topic '{name}' would be erased, because \
                 ottla.deleted.topic.retention.ms is 0. Choose another name with `--as`."
            )));
        }
        self.check_unused_by_registry(topic)?;
        Ok(Some(topic))
    }

    /// Makes the checks of CreateTopics for a name and a configuration.
    fn check_as_new_topic(
        &self,
        name: &TopicName,
        configs: &Overrides,
        context: &mut DecideContext<'_>,
    ) -> Result<(), Refusal> {
        let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
            name: name.clone(),
            value: Some(value.clone()),
        });
        let topic = CreatableTopic {
            name: name.clone(),
            num_partitions: 1,
            replication_factor: 1,
            configs: configs.collect(),
            ..CreatableTopic::default()
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], validate_only: true, ..Default::default() };

        let result = self.create_topics(&request, context).response.topics.remove(0);
        match result.error_code {
            // The placement is checked last, and an undeleted topic needs none.
            ErrorCode::None | ErrorCode::InvalidReplicationFactor => Ok(()),
            error => Err(Refusal::new(error, result.error_message.unwrap_or_default())),
        }
    }

    /// The records that bring back a restorable topic as `name`, except for its partitions.
    pub(crate) fn topic_revival(
        &self,
        state: &TopicState,
        name: &TopicName,
    ) -> Vec<MetadataRecord> {
        let topic_id = state.topic.id;
        let resource = ConfigResource::topic(name.as_str());
        let remote_log = self.remote_logs().trashed(topic_id);

        let mut records = vec![TopicRecord { name: name.clone(), topic_id }.into()];
        records.extend(resource.records(&state.configs).map(MetadataRecord::from));
        records.extend(remote_log.map(|log| {
            RemoteLogRecord { trashed_in: Vec::new(), ..log.in_state(RemoteLogState::Active) }
                .into()
        }));

        // The mirror may have ended, or created the topic again. The record still tells the mirrored
        // batches from the local ones. An unfinished restore stays so, because its records are incomplete.
        if let Some(mirror) = state.mirror.as_deref() {
            let is_stopped = !mirror.is_restoring();
            records.push(MirrorTopicRecord { is_stopped, ..mirror.clone() }.into());
        }
        records
    }

    /// The restoration of a deleted topic whose kept logs a disaster recovery adopts. It has the leader
    /// epochs of an undelete in the lost history, because a transaction that began after that one
    /// may still be running.
    pub(crate) fn adopted_restoration(
        &self,
        state: &TopicState,
        name: &TopicName,
    ) -> Result<RestoredTopicRecord, Refusal> {
        let topic_id = state.topic.id;
        let partitions = state.topic.partitions().map(|(index, partition)| {
            // The recovery has advanced the partition's epoch, but not those of its outcomes.
            let before_recovery = partition.leader_epoch.0 - EPOCH_MARGIN;
            let outcomes = self.restorations().outcomes(topic_id, index);
            let deleted_in =
                outcomes.map(|outcome| outcome.leader_epoch.0).fold(before_recovery, i32::max);
            RestoredPartition {
                first_leader_epoch: LeaderEpoch(deleted_in.max(0) + 1),
                ..RestoredPartition::default()
            }
        });

        Ok(RestoredTopicRecord {
            topic_id,
            restored_at: self.recovery().recovered_at,
            partitions: partitions.collect(),
            former_names: former_names(state, name)?,
            next_producer_id: state.next_producer_id,
        })
    }

    /// A partition in the state that follows an unclean shutdown of all its replicas. A reassignment
    /// in progress continues.
    pub(crate) fn undeleted_partition(
        &self,
        (topic_id, index): (TopicId, PartitionIndex),
        partition: &Partition,
    ) -> PartitionRecord {
        let former_elr = complete_replicas(partition);
        let last_known = *former_elr.first().unwrap_or(&partition.replicas[0]);

        // The bucket may have records that all brokers have erased.
        let leader_recovery_state = match self.remote_logs().trashed(topic_id) {
            Some(_) => LeaderRecoveryState::Recovering,
            None => partition.leader_recovery_state,
        };

        PartitionRecord {
            leader: BrokerId::default(),
            isr: Vec::new(),
            elr: Vec::new(),
            last_known_elr: vec![last_known],
            former_elr,
            leader_epoch: LeaderEpoch(partition.leader_epoch.0 + 1),
            partition_epoch: PartitionEpoch(partition.partition_epoch.0 + 1),
            leader_recovery_state,
            ..partition.to_record(topic_id, index)
        }
    }
}

/// The replicas that had all committed records at the deletion, the leader first.
fn complete_replicas(partition: &Partition) -> Vec<BrokerId> {
    let electable = partition.leader.iter().chain(&partition.isr).chain(&partition.elr);
    let candidates: Vec<_> = if partition.has_no_complete_replica() {
        partition.formerly_complete().collect()
    } else {
        electable.copied().collect()
    };

    let mut replicas = Vec::new();
    for id in candidates {
        if !replicas.contains(&id) {
            replicas.push(id);
        }
    }
    replicas
}

/// The former names of a topic that comes back as `name`. None is dropped for the limit, because a
/// transaction that knows the topic by it would be aborted although it commits.
fn former_names(state: &TopicState, name: &TopicName) -> Result<Vec<TopicName>, Refusal> {
    let all = state.former_names.iter().chain([&state.topic.name]);
    let others: BTreeSet<_> = all.filter(|former| *former != name).cloned().collect();
    if others.len() > FORMER_NAMES_MAX {
        let message = format!(
            "The topic has recently had {} names, which is the limit. Undelete it under one of \
             those, such as '{}'.",
            others.len(),
            state.topic.name
        );
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    Ok(others.into_iter().collect())
}
