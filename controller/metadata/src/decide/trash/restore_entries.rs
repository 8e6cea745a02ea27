//! Creates a topic whose partitions are trash entries, so that their records can be read.
//!
//! The controller knows no entries. It places each partition on the entry's broker and directory, and
//! records the entry's id, by which that broker adopts it. An entry does not know its topic's
//! replication factor, so the new topic then grows to the default one.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, LeaderEpoch, PartitionIndex, Uuid,
    api::{
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
        manage_trash::{EntryToRestore, ManageTrashRequest, ManageTrashResponse},
    },
};

use super::{TrashDecision, invalid};
use crate::{
    ClusterImage, DecideContext, Decision, MetadataRecord, Refusal,
    generation::{actions::KEEP_ALL_RECORDS, advance::advanced_epoch},
    record::{RestoredPartition, RestoredTopicRecord},
};

impl ClusterImage {
    pub(super) fn restore_entries(
        &self,
        request: &ManageTrashRequest,
        context: &mut DecideContext<'_>,
    ) -> TrashDecision {
        let name = request.name.as_ref().ok_or_else(|| invalid("The new topic needs a name."))?;
        super::check_may_restore_as(name.as_str())?;
        let partitions = self.partitions_of_entries(&request.entries)?;

        let assignments =
            (0..).zip(&request.entries).map(|(index, entry)| CreatableReplicaAssignment {
                partition_index: PartitionIndex(index),
                broker_ids: vec![entry.broker_id],
            });
        let configs = KEEP_ALL_RECORDS.iter().map(|(name, value)| CreatableTopicConfig {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        });
        let topic = CreatableTopic {
            name: name.clone(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: assignments.collect(),
            configs: configs.collect(),
            ..CreatableTopic::default()
        };

        let creation = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let Decision { mut records, mut response } = self.create_topics(&creation, context);
        let created = response.topics.remove(0);
        if !created.error_code.is_none() {
            let message = created.error_message.unwrap_or_default();
            return Err(Refusal::new(created.error_code, message));
        }

        let new_partitions = records.iter_mut().filter_map(|record| match record {
            MetadataRecord::Partition(partition) => Some(partition),
            _ => None,
        });
        for ((record, entry), restored) in new_partitions.zip(&request.entries).zip(&partitions) {
            record.directories = vec![entry.directory_id];
            record.leader_epoch = restored.first_leader_epoch;
        }

        let topic_id = created.topic_id;
        let restored_at = context.now;
        let restored =
            RestoredTopicRecord { topic_id, restored_at, partitions, ..Default::default() };
        records.push(restored.into());
        records.extend(self.growth_record(name.as_str(), topic_id, true).map(MetadataRecord::from));
        Ok(Decision { records, response: ManageTrashResponse { topic_id, ..Default::default() } })
    }

    fn partitions_of_entries(
        &self,
        entries: &[EntryToRestore],
    ) -> Result<Vec<RestoredPartition>, Refusal> {
        if entries.is_empty() {
            return Err(invalid("A restore needs at least one trash entry."));
        }

        // The ids of entries that older versions have left are unique only in their directory.
        let mut listed = BTreeSet::new();
        let mut partitions = Vec::with_capacity(entries.len());
        for entry in entries {
            let entry_id = entry.entry_id;
            if entry_id == Uuid::ZERO || !listed.insert((entry.directory_id, entry_id)) {
                return Err(invalid(format!("The entry id {entry_id} is zero or listed twice.")));
            }
            self.check_entry_is_online(entry)?;

            if advanced_epoch(entry.last_epoch.0, 0).is_none() {
                return Err(invalid(format!(
                    "The leader epoch {} of entry {entry_id} is too high for further elections.",
                    entry.last_epoch
                )));
            }
            let first_leader_epoch = LeaderEpoch(entry.last_epoch.0.max(-1) + 1);
            partitions.push(RestoredPartition { first_leader_epoch, entry_id });
        }
        Ok(partitions)
    }

    fn check_entry_is_online(&self, entry: &EntryToRestore) -> Result<(), Refusal> {
        let EntryToRestore { entry_id, broker_id, directory_id, .. } = *entry;
        let Some(broker) = self.brokers().get(broker_id).filter(|broker| broker.is_active()) else {
            let message = format!("Broker {broker_id}, which has entry {entry_id}, is not active.");
            return Err(Refusal::new(ErrorCode::BrokerNotAvailable, message));
        };

        if !broker.log_dirs.contains(&directory_id) {
            let message = format!(
                "Broker {broker_id} has no online log directory {directory_id} for entry {entry_id}."
            );
            return Err(Refusal::new(ErrorCode::LogDirNotFound, message));
        }
        Ok(())
    }
}
