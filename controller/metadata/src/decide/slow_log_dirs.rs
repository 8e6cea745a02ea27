//! Keeps leadership off log directories whose device is slow.
//!
//! The controller decides which directories are slow, and records them in their broker's
//! registration. A replica there leads only if no other ISR member can. Its leader decides whether it
//! stays in the ISR.

use protocol::{BrokerEpoch, BrokerId, DirectoryId, PartitionIndex, TopicId};

use super::{
    Decision,
    elect_leaders::ELECTIONS_PER_ROUND_MAX,
    full_log_dirs::{FullLogDirs, has_free_space},
};
use crate::{
    ClusterImage, MetadataRecord, Partition,
    election::ElectionTrigger,
    record::{BrokerRegistrationChangeRecord, PartitionChangeRecord},
};

impl ClusterImage {
    /// Replaces a broker's list of slow log directories, and moves leadership off them. The
    /// response is the number of partitions moved, or `None` if the list stays as it is.
    pub fn set_slow_log_dirs(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        mut slow: Vec<DirectoryId>,
        full: &FullLogDirs,
    ) -> Decision<Option<usize>> {
        let Ok(broker) = self.check_broker_epoch(id, epoch) else {
            return Decision::unchanged(None);
        };

        slow.retain(|directory| broker.log_dirs.contains(directory));
        slow.sort();
        slow.dedup();
        if slow == broker.slow_log_dirs {
            return Decision::unchanged(None);
        }

        let change = MetadataRecord::from(BrokerRegistrationChangeRecord {
            broker_id: id,
            broker_epoch: epoch,
            slow_log_dirs: Some(slow),
            ..BrokerRegistrationChangeRecord::default()
        });

        // Leadership moves in the same decision, on an image that has the new list.
        let mut after = self.clone();
        after.replay(&change);
        let Decision { mut records, response } = after.move_leaders_off_slow_dirs(full);
        records.insert(0, change);
        Decision { records, response: Some(response) }
    }

    /// Moves leadership from slow directories to ISR members in directories that are neither slow
    /// nor full, for a limited number of partitions per call. The response is the number moved.
    pub fn move_leaders_off_slow_dirs(&self, full: &FullLogDirs) -> Decision<usize> {
        if self.brokers().iter().all(|broker| broker.slow_log_dirs.is_empty()) {
            return Decision::unchanged(0);
        }

        let partitions = self.topics().iter().flat_map(|topic| {
            topic.partitions().map(move |(index, partition)| (topic.id, index, partition))
        });
        let records: Vec<MetadataRecord> = partitions
            .filter(|(.., before)| before.leader.is_some_and(|id| self.is_in_slow_dir(before, id)))
            .filter_map(|(topic_id, partition, before)| {
                let leader = before.replicas.iter().copied().find(|id| {
                    self.is_fast_candidate(&ElectionTrigger::Reevaluate, before, *id)
                        && has_free_space(before, *id, full)
                        && self.is_reachable(before, *id)
                })?;
                let change = PartitionChangeRecord {
                    topic_id,
                    partition,
                    leader: Some(leader),
                    ..PartitionChangeRecord::default()
                };
                Some(change.into())
            })
            .take(ELECTIONS_PER_ROUND_MAX)
            .collect();

        let response = records.len();
        Decision { records, response }
    }

    /// Whether an election passes over replica `id` for a better ISR member. The reasons rank in this
    /// order, so that one member always remains: its log is impaired; followers cannot connect to it;
    /// its directory is slow or its broker lags.
    ///
    /// The current leader is never passed over: it leaves a slow directory only through
    /// [`Self::move_leaders_off_slow_dirs`], which also knows the full directories.
    pub(crate) fn is_passed_over(
        &self,
        trigger: &ElectionTrigger,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        id: BrokerId,
    ) -> bool {
        if partition.leader == Some(id) {
            return false;
        }

        let cut_off = |id| self.cut_off_followers(trigger, partition, id);
        let is_better_reached = |other: &BrokerId| {
            cut_off(*other) < cut_off(id)
                && trigger.may_lead(self.brokers(), partition, *other)
                && partition.impairment(*other) <= partition.impairment(id)
        };
        if cut_off(id) > 0 && partition.isr.iter().any(is_better_reached) {
            return true;
        }

        let is_better = |other: &BrokerId| {
            self.is_fast_candidate(trigger, partition, *other)
                && cut_off(*other) <= cut_off(id)
                && !self.lags(*other, key)
                && partition.impairment(*other) <= partition.impairment(id)
        };
        let is_slow = self.is_in_slow_dir(partition, id) || self.lags(id, key);
        let has_faster_member = is_slow && partition.isr.iter().any(is_better);
        has_faster_member || self.less_impaired(trigger, partition, id).is_some()
    }

    /// Whether broker `id` keeps its replica of the partition in a slow directory.
    #[must_use]
    pub fn is_in_slow_dir(&self, partition: &Partition, id: BrokerId) -> bool {
        let Some(broker) = self.brokers().get(id) else { return false };
        self.is_in_dirs(partition, id, &|directory| broker.slow_log_dirs.contains(&directory))
    }

    /// Whether replica `id` is an ISR member that may lead, is not in a slow directory, and is no
    /// more impaired than the current leader.
    fn is_fast_candidate(
        &self,
        trigger: &ElectionTrigger,
        partition: &Partition,
        id: BrokerId,
    ) -> bool {
        partition.isr.contains(&id)
            && trigger.may_lead(self.brokers(), partition, id)
            && !self.is_in_slow_dir(partition, id)
            && partition
                .leader
                .is_none_or(|leader| partition.impairment(id) <= partition.impairment(leader))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Event,
        test_cluster::{TestCluster, directory, no_full_dirs},
    };

    fn cluster(replicas: &[i32]) -> TestCluster {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_on("t", &[replicas]);
        cluster
    }

    fn all_dirs(cluster: &TestCluster, id: i32) -> Vec<DirectoryId> {
        cluster.image.brokers().get(BrokerId(id)).unwrap().log_dirs.clone()
    }

    fn mark(cluster: &mut TestCluster, id: i32, is_slow: bool) -> Option<usize> {
        let slow = if is_slow { all_dirs(cluster, id) } else { Vec::new() };
        let (epoch, full) = (cluster.epoch(id), no_full_dirs(3));
        let moved =
            cluster.decide(|image, _| image.set_slow_log_dirs(BrokerId(id), epoch, slow, &full));
        cluster.check();
        moved
    }

    fn balance(cluster: &mut TestCluster) -> usize {
        cluster.decide(|image, context| image.balance_leaders(context.settings, &no_full_dirs(3)))
    }

    fn leader(cluster: &TestCluster) -> Option<i32> {
        cluster.partition("t", 0).leader.map(|leader| leader.0)
    }

    #[test]
    fn leadership_leaves_a_slow_directory_and_returns_once_it_has_recovered() {
        let mut cluster = cluster(&[1, 2, 3]);
        assert_eq!(mark(&mut cluster, 1, true), Some(1));
        assert_eq!((leader(&cluster), cluster.partition("t", 0).isr.len()), (Some(2), 3));
        assert_eq!(mark(&mut cluster, 1, true), None);
        assert_eq!(balance(&mut cluster), 0);
        assert_eq!(mark(&mut cluster, 1, false), Some(0));
        assert_eq!((balance(&mut cluster), leader(&cluster)), (1, Some(1)));
    }

    #[test]
    fn failover_passes_over_a_slow_replica_unless_it_is_the_last() {
        let mut cluster = cluster(&[1, 2, 3]);
        mark(&mut cluster, 2, true);
        cluster.fence(1);
        assert_eq!(leader(&cluster), Some(3));
        cluster.fence(3);
        assert_eq!(leader(&cluster), Some(2));
    }

    #[test]
    fn leadership_does_not_move_to_a_full_directory() {
        let mut cluster = cluster(&[1, 2]);
        let mut full = no_full_dirs(3);
        full.insert(BrokerId(2), all_dirs(&cluster, 2));
        let (epoch, slow) = (cluster.epoch(1), all_dirs(&cluster, 1));
        cluster.decide(|image, _| image.set_slow_log_dirs(BrokerId(1), epoch, slow, &full));
        assert_eq!(leader(&cluster), Some(1));
        cluster.decide(|image, _| image.move_leaders_off_slow_dirs(&no_full_dirs(3)));
        assert_eq!(leader(&cluster), Some(2));
    }

    #[test]
    fn unknown_directory_and_stale_epoch_change_nothing() {
        let cluster = cluster(&[1, 2]);
        let (epoch, full) = (cluster.epoch(1), no_full_dirs(3));
        let set = |epoch, slow| cluster.image.set_slow_log_dirs(BrokerId(1), epoch, slow, &full);
        assert_eq!(set(epoch, vec![directory(2, 1)]).records, []);
        assert_eq!(set(BrokerEpoch(epoch.0 + 1), all_dirs(&cluster, 1)).records, []);
        let marked = set(epoch, vec![directory(1, 1)]).records;
        let event = Event::SlowDirectories { broker: BrokerId(1), before: 0, after: 1 };
        assert_eq!(cluster.image.event(&marked[0]), Some(event));
    }
}
