//! The descriptions of deleted topics, from which the tools predict the result of an undelete.

use protocol::{
    BrokerId, PartitionIndex, TopicId,
    api::manage_trash::{
        DeletedPartitionDescription, DeletedTopicConfig, DeletedTopicDescription,
        ManageTrashRequest, ManageTrashResponse, RecordedOutcome,
    },
};

use crate::{ClusterImage, DeletedTopic, Partition, Settings};

impl ClusterImage {
    pub(super) fn describe_trash(
        &self,
        request: &ManageTrashRequest,
        settings: &Settings,
    ) -> ManageTrashResponse {
        let topics = match &request.name {
            _ if !request.topic_ids.is_empty() => self.restorable_among(&request.topic_ids),
            Some(name) => self.deleted_topics().by_name(name.as_str()).collect(),
            None => self.deleted_topics().restorable().rev().collect(),
        };

        let describe = |topic| self.describe_deleted(topic, request.include_details, settings);
        let topics = topics.into_iter().map(describe).collect();
        ManageTrashResponse { topics, ..ManageTrashResponse::default() }
    }

    pub(super) fn describe_deleted(
        &self,
        deleted: &DeletedTopic,
        include_details: bool,
        settings: &Settings,
    ) -> DeletedTopicDescription {
        let state = deleted.state().expect("only restorable topics are described");
        let copying_mirror =
            state.mirror.as_ref().filter(|mirror| !mirror.is_stopped && !mirror.is_restore());
        let current = self.topics().get(deleted.name.as_str());

        let mut description = DeletedTopicDescription {
            topic_id: deleted.id,
            name: deleted.name.clone(),
            deleted_at: deleted.deleted_at,
            expires_at: self.deleted_topic_expiry(deleted.deleted_at, &settings.static_config),
            partition_count: i32::try_from(state.topic.partition_count()).unwrap_or(i32::MAX),
            current_topic_id: current.map_or(TopicId::ZERO, |topic| topic.id),
            is_tiered: self.remote_logs().trashed(deleted.id).is_some(),
            mirror: copying_mirror.map(|mirror| mirror.mirror.clone()),
            lacks_outcomes: self.restorations().lacks_outcomes(deleted.id),
            ..DeletedTopicDescription::default()
        };
        if !include_details {
            return description;
        }

        for (name, value) in &state.configs {
            let config = DeletedTopicConfig { name: name.clone(), value: value.clone() };
            description.configs.push(config);
        }
        for (index, partition) in state.topic.partitions() {
            description.partitions.push(self.describe_partition((deleted.id, index), partition));
        }
        description
    }

    fn describe_partition(
        &self,
        (topic_id, index): (TopicId, PartitionIndex),
        partition: &Partition,
    ) -> DeletedPartitionDescription {
        let is_offline = |id: &BrokerId| !self.may_lead(partition, *id);
        let outcomes =
            self.restorations().outcomes(topic_id, index).map(|outcome| RecordedOutcome {
                producer_id: outcome.producer_id,
                producer_epoch: outcome.producer_epoch,
                is_committed: outcome.is_committed,
                leader_epoch: outcome.leader_epoch,
            });

        DeletedPartitionDescription {
            partition_index: index,
            replicas: partition.replicas.clone(),
            directories: partition.directories.clone(),
            leader: partition.leader.unwrap_or_default(),
            leader_epoch: partition.leader_epoch,
            isr: partition.isr.clone(),
            elr: partition.elr.clone(),
            offline_replicas: partition.replicas.iter().copied().filter(is_offline).collect(),
            outcomes: outcomes.collect(),
        }
    }
}
