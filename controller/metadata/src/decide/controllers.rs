//! Keeps the controllers' static configurations in the metadata. Unlike brokers, they do not register.

use std::collections::BTreeMap;

use protocol::BrokerId;

use super::{Decision, ELECTION_KEYS, Settings};
use crate::{
    ClusterImage, MetadataRecord, MetadataVersion, Topic,
    config::shared_values,
    election::{ElectionTrigger, TopicConfigs},
    reassignment::Reassignment,
    record::{ControllerRecord, StaticValue},
};

/// Another member of the quorum, as the active controller has just found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FoundController {
    /// It has responded with its [`Settings::controller_record`].
    Running(ControllerRecord),
    /// A voter that has not responded.
    SilentVoter,
    /// An observer that has not responded.
    SilentObserver,
}

impl Settings {
    /// The record of the node with these settings, before it registers as a broker.
    #[must_use]
    pub fn controller_record(&self, node_id: BrokerId) -> ControllerRecord {
        let all = self.static_config.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let values =
            shared_values(all).into_iter().map(|(name, value)| StaticValue { name, value });
        let roles = self.static_config.get("process.roles");

        ControllerRecord {
            node_id,
            is_starting_broker: roles.is_some_and(|roles| roles.contains("broker")),
            values: values.collect(),
        }
    }
}

impl ClusterImage {
    /// The records that the metadata needs of the active controller's own settings. They must precede
    /// every decision: a leader that used a lower `min.insync.replicas` than the controller could
    /// acknowledge records that an ELR member lacks (KIP-966).
    #[must_use]
    pub fn record_own_settings(&self, node: BrokerId, settings: &Settings) -> Vec<MetadataRecord> {
        if self.metadata_version() < MetadataVersion::CURRENT {
            return Vec::from_iter(self.init_cluster_min_insync_replicas(settings));
        }

        let own = self.controller_change(settings.controller_record(node));
        self.controller_changes(Vec::from_iter(own), settings)
    }

    /// Records the other members of the quorum, and forgets former ones. `found` has all that are not
    /// registered as brokers.
    pub fn record_controllers(
        &self,
        node: BrokerId,
        found: &BTreeMap<BrokerId, FoundController>,
        settings: &Settings,
    ) -> Decision<()> {
        if self.metadata_version() < MetadataVersion::CURRENT {
            return Decision::unchanged(());
        }

        // A new cluster's silent voter counts as a starting broker, if all the other members are brokers.
        let is_dedicated = |member: &FoundController| match member {
            FoundController::Running(record) => !record.is_starting_broker,
            FoundController::SilentVoter | FoundController::SilentObserver => false,
        };
        let presumes_brokers = self.brokers().last_epoch().0 < 0
            && settings.controller_record(node).is_starting_broker
            && !found.values().any(is_dedicated);

        let blank = |node_id| ControllerRecord { node_id, ..ControllerRecord::default() };
        let mut wanted = Vec::new();
        for (&node_id, member) in found {
            let is_known = self.controller_records().any(|record| record.node_id == node_id);
            match member {
                FoundController::Running(record) => {
                    wanted.push(ControllerRecord { node_id, ..record.clone() });
                }
                FoundController::SilentVoter if presumes_brokers && !is_known => {
                    wanted.push(ControllerRecord { is_starting_broker: true, ..blank(node_id) });
                }
                FoundController::SilentVoter | FoundController::SilentObserver => {}
            }
        }
        let recorded = self.controller_records().map(|record| record.node_id);
        wanted.extend(recorded.filter(|id| !found.contains_key(id)).map(blank));

        // A registration is at least as recent as the survey.
        wanted.retain(|record| {
            record.node_id != node && self.brokers().get(record.node_id).is_none()
        });
        let changes = wanted.into_iter().filter_map(|record| self.controller_change(record));
        Decision { records: self.controller_changes(changes.collect(), settings), response: () }
    }

    /// The record, unless the metadata has its content already.
    fn controller_change(&self, mut record: ControllerRecord) -> Option<ControllerRecord> {
        let id = record.node_id;
        record.is_starting_broker &= self.brokers().get(id).is_none();

        let values = record.values.iter().map(|entry| (entry.name.as_str(), entry.value.as_str()));
        let is_recorded = shared_values(values) == self.static_values_of(id)
            && record.is_starting_broker == self.starting_brokers().any(|other| other == id);
        (!is_recorded).then_some(record)
    }

    /// The controllers' records, with the partition changes that follow from them.
    fn controller_changes(
        &self,
        changes: Vec<ControllerRecord>,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        // Such a voter has turned out to be no broker, or has left the quorum without ever starting.
        let is_absent = |id: &BrokerId| {
            changes.iter().any(|change| change.node_id == *id && !change.is_starting_broker)
        };
        let absent: Vec<_> = self.starting_brokers().filter(is_absent).collect();

        let mut records: Vec<_> = changes.into_iter().map(MetadataRecord::from).collect();
        if !absent.is_empty() {
            records.extend(self.remove_absent_replicas(&absent, settings));
        }
        self.with_elections(records, settings)
    }

    /// Shrinks the topics whose factor was derived from a count that included the `absent` nodes. A
    /// stated factor stays: its minimum ISR must not fall, and the balancer replaces the replica.
    fn remove_absent_replicas(
        &self,
        absent: &[BrokerId],
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let is_derived = |topic: &&Topic| {
            let configured =
                self.configured_replication_factor(topic.name.as_str(), &settings.static_config);
            self.growth_target(topic).is_some() && configured.is_none()
        };

        let (mut records, mut configs) = (Vec::new(), TopicConfigs::new(self, settings));
        for topic in self.topics().iter().filter(is_derived) {
            let config = configs.of(topic);
            for (index, partition) in topic.partitions() {
                if self.awaits_log_reports(partition) {
                    continue;
                }

                let may_lead =
                    &|id| ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, id);
                let reassignment =
                    Reassignment { topic_id: topic.id, index, partition, config, may_lead };
                records.extend(reassignment.remove_absent(absent).map(MetadataRecord::from));
            }
        }
        records
    }

    /// Extends records that may change the cluster's static values by the partition changes that
    /// follow, as they do from a dynamic value.
    pub(super) fn with_elections(
        &self,
        mut records: Vec<MetadataRecord>,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        if records.is_empty() {
            return records;
        }

        let mut after = self.clone();
        records.iter().for_each(|record| after.replay(record));

        let (old, new) = (self.configs().static_cluster(), after.configs().static_cluster());
        if ELECTION_KEYS.iter().any(|key| old.get(*key) != new.get(*key)) {
            records.extend(after.partition_changes(&ElectionTrigger::Reevaluate, settings));
        }
        records
    }
}

#[cfg(test)]
mod tests;
