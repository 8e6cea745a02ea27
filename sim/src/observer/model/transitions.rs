//! The changes that an entry of the metadata log, or a whole image, makes to the partitions.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{
    ClusterImage, MetadataRecord, Partition as Decided,
    record::{LeaderRecoveryState, LogComparison},
};
use protocol::BrokerId;

use super::Model;
use crate::observer::{
    invariant::PartitionTransition,
    partition::{PartitionId, apply_change},
};

impl Model {
    /// Computes the partition changes of an entry from its records alone.
    pub(super) fn steps(
        &self,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) -> Vec<PartitionTransition> {
        let mut now: BTreeMap<PartitionId, Option<Decided>> = BTreeMap::new();
        let mut steps = Vec::new();
        let reregisters = |broker| {
            records.iter().any(|record| {
                matches!(record, MetadataRecord::RegisterBroker(record) if record.broker_id == broker)
            })
        };
        let mut step =
            |at: usize,
             partition_id: PartitionId,
             change: &dyn Fn(Option<&Decided>) -> Option<Decided>| {
                let known =
                    || self.partitions.get(&partition_id).and_then(|known| known.decided.clone());
                let state = now.entry(partition_id).or_insert_with(known);
                let after = change(state.as_ref());
                let before = std::mem::replace(state, after.clone());
                steps.push(PartitionTransition::new(
                    at,
                    partition_id,
                    before,
                    after,
                    image,
                    reregisters,
                    |broker| self.is_unregistered_at(records, at, partition_id, broker),
                ));
            };
        for (at, record) in records.iter().enumerate() {
            match record {
                MetadataRecord::Partition(record) => {
                    let partition_id =
                        PartitionId { topic: record.topic_id, partition: record.partition };
                    let mut created = Decided::from(record);
                    if !created.is_protected() {
                        created.protected_from = created.leader_epoch;
                    }
                    step(at, partition_id, &|_| Some(created.clone()));
                }
                MetadataRecord::PartitionChange(record) => {
                    let partition_id =
                        PartitionId { topic: record.topic_id, partition: record.partition };
                    step(at, partition_id, &|before| {
                        before.map(|before| apply_change(before, record))
                    });
                }
                MetadataRecord::RemoveTopic(record) => {
                    let removed = self.partitions.keys().copied();
                    for partition_id in
                        removed.filter(|partition_id| partition_id.topic == record.topic_id)
                    {
                        step(at, partition_id, &|_| None);
                    }
                }
                _ => {}
            }
        }

        let mut awaiting_reports = BTreeSet::new();
        for step in &mut steps {
            if let MetadataRecord::PartitionChange(change) = &records[step.record] {
                step.comparison = change.comparison;
            }

            if step.before.as_ref().is_some_and(|before| image.awaits_log_reports(before)) {
                awaiting_reports.insert(step.partition_id);
            }
            step.ends_recovery =
                step.election().is_some() && awaiting_reports.remove(&step.partition_id);
        }
        steps
    }

    /// Whether a broker has no registration at record `at` of an entry. An entry can hold several
    /// decisions, so the image after it does not tell.
    fn is_unregistered_at(
        &self,
        records: &[MetadataRecord],
        at: usize,
        partition_id: PartitionId,
        broker: BrokerId,
    ) -> bool {
        let unregisters = |record: &MetadataRecord| match record {
            MetadataRecord::RegisterBroker(record) if record.broker_id == broker => Some(false),
            MetadataRecord::UnregisterBroker(record) if record.broker_id == broker => Some(true),
            _ => None,
        };
        let (earlier, later) = records.split_at(at);

        // An unregistration takes the broker out of the ISR and the ELR before its own record.
        let known = self.partitions.get(&partition_id).and_then(|known| known.decided.as_ref());
        let was_complete =
            known.is_some_and(|known| known.isr.contains(&broker) || known.elr.contains(&broker));
        if was_complete && later.iter().find_map(unregisters) == Some(true) {
            return true;
        }

        let latest = earlier.iter().rev().find_map(unregisters);
        latest.unwrap_or_else(|| self.quorum.image.brokers().get(broker).is_none())
    }

    /// Adopts an image whose last entries were never reported as applied, because the first
    /// controller to apply them died.
    pub(super) fn adopt(&mut self, image: &ClusterImage) {
        let mut steps = Vec::new();
        let may_have_reregistered = |broker: BrokerId| !image.brokers().is_active(broker);
        let is_unregistered = |broker: BrokerId| image.brokers().get(broker).is_none();
        for topic in image.topics().iter() {
            for (index, decided) in topic.partitions() {
                let partition_id = PartitionId { topic: topic.id, partition: index };
                let known =
                    self.partitions.get(&partition_id).and_then(|known| known.decided.clone());
                let after = Some(decided.clone());
                let step = PartitionTransition::new(
                    0,
                    partition_id,
                    known,
                    after,
                    image,
                    may_have_reregistered,
                    is_unregistered,
                );
                // The elections of a recovery and of a topic that allows unclean ones are lossy too.
                let allows_unclean =
                    self.topics.get(&topic.id).is_some_and(|known| known.is_unclean_allowed);
                let is_unclean = allows_unclean
                    || step.before.as_ref().is_some_and(|before| image.awaits_log_reports(before));
                let comparison = match decided.leader_recovery_state {
                    LeaderRecoveryState::Recovered => LogComparison::Complete,
                    _ if decided.lossy_epoch == decided.leader_epoch && !is_unclean => {
                        LogComparison::Incomplete
                    }
                    _ => LogComparison::None,
                };
                steps.push(step.with_comparison(comparison));
            }
        }

        let is_gone = |partition_id: &&PartitionId| {
            image.topics().partition(partition_id.topic, partition_id.partition).is_none()
        };
        for partition_id in self.partitions.keys().filter(is_gone) {
            let known = self.partitions[partition_id].decided.clone();
            steps.push(PartitionTransition::new(
                0,
                *partition_id,
                known,
                None,
                image,
                may_have_reregistered,
                is_unregistered,
            ));
        }
        steps.iter().filter(|step| step.before != step.after).for_each(|step| self.decided(step));
    }
}
