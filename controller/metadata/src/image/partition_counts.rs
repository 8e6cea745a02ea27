//! Counts over all partitions, which follow each change so that no reader has to visit them.

use std::collections::BTreeMap;

use protocol::BrokerId;

use super::Partition;

/// No map has a zero, so that the same partitions always have equal counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionCounts {
    leaderless: usize,
    by_preferred_leader: BTreeMap<BrokerId, usize>,
    /// The entries of [`Partition::damage`].
    damage_by_broker: BTreeMap<BrokerId, usize>,
}

impl PartitionCounts {
    /// Whether any partition has no leader.
    #[must_use]
    pub fn has_leaderless(&self) -> bool {
        self.leaderless > 0
    }

    /// The number of partitions whose preferred leader is this broker.
    #[must_use]
    pub fn with_preferred_leader(&self, broker: BrokerId) -> usize {
        self.by_preferred_leader.get(&broker).copied().unwrap_or(0)
    }

    /// Whether any partition lists damage of this broker.
    #[must_use]
    pub fn has_damage_of(&self, broker: BrokerId) -> bool {
        self.damage_by_broker.contains_key(&broker)
    }

    pub(crate) fn add(&mut self, partition: &Partition) {
        self.leaderless += usize::from(partition.leader.is_none());
        if let Some(preferred) = partition.replicas.first() {
            *self.by_preferred_leader.entry(*preferred).or_default() += 1;
        }
        for damage in &partition.damage {
            *self.damage_by_broker.entry(damage.broker).or_default() += 1;
        }
    }

    /// Takes back [`Self::add`] of an equal partition.
    pub(super) fn remove(&mut self, partition: &Partition) {
        self.leaderless -= usize::from(partition.leader.is_none());
        if let Some(preferred) = partition.replicas.first() {
            decrement(&mut self.by_preferred_leader, *preferred);
        }
        for damage in &partition.damage {
            decrement(&mut self.damage_by_broker, damage.broker);
        }
    }
}

fn decrement(counts: &mut BTreeMap<BrokerId, usize>, broker: BrokerId) {
    let count = counts.get_mut(&broker).expect("the partition was counted");
    *count -= 1;
    if *count == 0 {
        counts.remove(&broker);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{record::RemoveTopicRecord, test_cluster::TestCluster};

    #[test]
    fn counts_follow_elections_and_deletions() {
        let mut cluster = TestCluster::with_brokers(2);
        let topic_id = cluster.create_on("t", &[&[1], &[1], &[2]]);
        let counts = cluster.image.topics().counts();
        assert_eq!([1, 2, 3].map(|id| counts.with_preferred_leader(BrokerId(id))), [2, 1, 0]);
        assert!(!counts.has_leaderless());

        cluster.fence(1);
        assert!(cluster.image.topics().counts().has_leaderless());

        let mut topics = cluster.image.topics().clone();
        topics.remove(&RemoveTopicRecord { topic_id });
        assert_eq!(*topics.counts(), PartitionCounts::default());
    }
}
