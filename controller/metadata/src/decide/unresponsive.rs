//! Fences a broker that has stopped responding, before its session expires.
//!
//! The controller gathers the evidence. This file names the brokers that replicate with the
//! unresponsive one, and declines an early fencing that could lose records.

use std::collections::BTreeSet;

use protocol::{BrokerEpoch, BrokerId};

use super::{Decision, Settings};
use crate::{ClusterImage, LeaderChange, election::ElectionTrigger, record::FenceReason};

/// The outcome of [`ClusterImage::fence_unresponsive_broker`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlyFencing {
    /// The records fence the broker.
    Fenced,
    /// The broker is already fenced or replaced.
    NotApplicable,
    /// Fencing would start an unclean election, so the broker gets its whole session to return.
    WouldLoseRecords,
}

impl ClusterImage {
    /// The other brokers in the ISRs that broker `id` belongs to. Their partitions stall if it does
    /// not respond.
    #[must_use]
    pub fn isr_peers(&self, id: BrokerId) -> BTreeSet<BrokerId> {
        let partitions = self.topics().iter().flat_map(|topic| topic.partitions());
        let shared = partitions.filter(|(_, partition)| partition.isr.contains(&id));
        let members = shared.flat_map(|(_, partition)| partition.isr.iter().copied());
        members.filter(|member| *member != id).collect()
    }

    /// Fences a broker that responds to neither the controller nor other brokers.
    pub fn fence_unresponsive_broker(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        settings: &Settings,
    ) -> Decision<EarlyFencing> {
        let records = self.fence_broker(id, epoch, FenceReason::Unresponsive, settings).records;
        if records.is_empty() {
            return Decision::unchanged(EarlyFencing::NotApplicable);
        }
        let mut changes = records.iter().filter_map(|record| self.leader_change(record));
        if changes.any(|change| self.leads_to_unclean_election(&change, id, settings)) {
            return Decision::unchanged(EarlyFencing::WouldLoseRecords);
        }
        Decision { records, response: EarlyFencing::Fenced }
    }

    /// Whether the change elects a leader that may lack records, or the log reports then will.
    fn leads_to_unclean_election(
        &self,
        change: &LeaderChange,
        fenced: BrokerId,
        settings: &Settings,
    ) -> bool {
        if let Some((_, kind)) = change.to {
            return kind.may_lose_records();
        }
        let Some(topic) = self.topics().get(change.topic.as_str()) else { return false };
        let trigger = ElectionTrigger::BrokerInactive(fenced);
        self.topic_config(topic, settings).unclean_leader_election_enable
            && topic.partition(change.partition).is_some_and(|partition| {
                partition.replicas.iter().any(|id| trigger.may_lead(self.brokers(), partition, *id))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        record::ConfigRecord,
        test_cluster::{TestCluster, brokers},
    };

    fn fence(cluster: &mut TestCluster, id: i32) -> EarlyFencing {
        let epoch = cluster.epoch(id);
        cluster.decide(|image, context| {
            image.fence_unresponsive_broker(BrokerId(id), epoch, context.settings)
        })
    }

    fn reason(cluster: &TestCluster, id: i32) -> FenceReason {
        cluster.image.brokers().get(BrokerId(id)).unwrap().fence_reason
    }

    #[test]
    fn broker_loses_its_leaderships_and_leaves_every_isr() {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.create_on("t", &[&[1, 2], &[3, 1], &[3, 4]]);
        assert_eq!(Vec::from_iter(cluster.image.isr_peers(BrokerId(1))), brokers(&[2, 3]));
        assert_eq!(fence(&mut cluster, 1), EarlyFencing::Fenced);
        assert_eq!(reason(&cluster, 1), FenceReason::Unresponsive);
        assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(2)));
        assert_eq!(cluster.partition("t", 1).isr, brokers(&[3]));
        assert_eq!(fence(&mut cluster, 1), EarlyFencing::NotApplicable);
    }

    #[test]
    fn last_isr_member_is_not_fenced_early_if_an_unclean_election_would_follow() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_on("t", &[&[1, 2]]);
        cluster.fence(2);
        cluster.unfence(2);
        let unclean = ConfigRecord {
            resource_type: crate::ResourceType::Topic.code(),
            resource_name: "t".to_owned(),
            name: "unclean.leader.election.enable".to_owned(),
            value: Some("true".to_owned()),
        };
        cluster.commit(vec![unclean.into()]);
        assert_eq!(fence(&mut cluster, 1), EarlyFencing::WouldLoseRecords);
        assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    }
}
