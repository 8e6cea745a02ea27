//! Moves leadership off log directories that are almost full, because a leader there rejects
//! produce requests.
//!
//! Full directories are not recorded in the metadata log. Brokers report them in every heartbeat.

use std::collections::BTreeMap;

use protocol::{BrokerId, DirectoryId};

use super::{Decision, elect_leaders::ELECTIONS_PER_ROUND_MAX};
use crate::{
    ClusterImage, MetadataRecord, Partition, election::ElectionTrigger,
    record::PartitionChangeRecord,
};

/// The log directories that are too full for produce requests, for each broker that has reported.
pub type FullLogDirs = BTreeMap<BrokerId, Vec<DirectoryId>>;

impl ClusterImage {
    /// Moves leadership of the partitions that broker `id` leads in a full directory to ISR members
    /// with free space, for a limited number of partitions per call. The response is the number of
    /// partitions moved.
    pub fn move_leaders_off_full_dirs(&self, id: BrokerId, full: &FullLogDirs) -> Decision<usize> {
        let partitions = self.topics().iter().flat_map(|topic| {
            topic.partitions().map(move |(index, partition)| (topic.id, index, partition))
        });

        let records: Vec<MetadataRecord> = partitions
            .filter(|(.., partition)| {
                partition.leader == Some(id) && !has_free_space(partition, id, full)
            })
            .filter_map(|(topic_id, partition, before)| {
                let leader = Some(self.leader_with_free_space(before, full)?);
                let change = PartitionChangeRecord {
                    topic_id,
                    partition,
                    leader,
                    ..PartitionChangeRecord::default()
                };
                Some(change.into())
            })
            .take(ELECTIONS_PER_ROUND_MAX)
            .collect();

        let response = records.len();
        Decision { records, response }
    }

    /// The first ISR member, in replica order, that may lead, is reachable and can accept produce
    /// requests.
    fn leader_with_free_space(
        &self,
        partition: &Partition,
        full: &FullLogDirs,
    ) -> Option<BrokerId> {
        partition.replicas.iter().copied().find(|id| {
            partition.isr.contains(id)
                && ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, *id)
                && has_free_space(partition, *id, full)
                && self.is_reachable(partition, *id)
                && !partition.has_damage(*id, crate::record::DamageKind::Unwritable)
        })
    }
}

/// Whether a replica's directory has space for produce requests. False if its broker has not
/// reported yet.
pub(super) fn has_free_space(partition: &Partition, id: BrokerId, full: &FullLogDirs) -> bool {
    let directory = partition.directory(id).unwrap_or_default();
    full.get(&id).is_some_and(|full| !full.contains(&directory))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cluster::{TestCluster, directory, no_full_dirs};

    /// Three brokers, and topic `t` with one partition on these replicas.
    fn cluster(replicas: &[i32]) -> TestCluster {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_on("t", &[replicas]);
        cluster
    }

    /// The reports of the three brokers, with the directories of `brokers` full.
    fn full(brokers: &[i32]) -> FullLogDirs {
        let mut reported = no_full_dirs(3);
        reported.extend(brokers.iter().map(|id| (BrokerId(*id), vec![directory(*id, 1)])));
        reported
    }

    fn leader_after_move(cluster: &mut TestCluster, of: i32, full: &FullLogDirs) -> Option<i32> {
        cluster.decide(|image, _| image.move_leaders_off_full_dirs(BrokerId(of), full));
        cluster.check();
        cluster.partition("t", 0).leader.map(|leader| leader.0)
    }

    #[test]
    fn leadership_moves_to_an_isr_member_with_free_space() {
        let mut cluster = cluster(&[1, 2, 3]);
        let leader_epoch = cluster.partition("t", 0).leader_epoch;
        assert_eq!(leader_after_move(&mut cluster, 1, &full(&[1, 2])), Some(3));
        let partition = cluster.partition("t", 0);
        assert_eq!(partition.leader_epoch.0, leader_epoch.0 + 1);
        assert_eq!(partition.isr.len(), 3, "a replica with a full disk stays in the ISR");
    }

    #[test]
    fn leadership_stays_if_other_replicas_are_full_or_out_of_sync() {
        let mut cluster = cluster(&[1, 2]);
        assert_eq!(leader_after_move(&mut cluster, 1, &full(&[1, 2])), Some(1));
        cluster.fence(2);
        assert_eq!(leader_after_move(&mut cluster, 1, &full(&[1])), Some(1));
        assert_eq!(leader_after_move(&mut cluster, 1, &full(&[])), Some(1));
    }

    /// A new controller has no reports from the other brokers yet.
    #[test]
    fn leadership_does_not_move_to_a_broker_that_has_not_reported() {
        let mut cluster = cluster(&[1, 2]);
        let only = FullLogDirs::from([(BrokerId(1), vec![directory(1, 1)])]);
        assert_eq!(leader_after_move(&mut cluster, 1, &only), Some(1));
    }

    #[test]
    fn leadership_returns_when_space_is_freed() {
        let mut cluster = cluster(&[1, 2]);
        leader_after_move(&mut cluster, 1, &full(&[1]));
        let balance = |cluster: &mut TestCluster, full: &FullLogDirs| {
            cluster.decide(|image, context| image.balance_leaders(context.settings, full))
        };
        assert_eq!(balance(&mut cluster, &full(&[1])), 0);
        assert_eq!(balance(&mut cluster, &full(&[])), 1);
        assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    }
}
