//! Takes the replicas in a log directory whose file system hangs out of their ISRs.
//!
//! Their logs are intact, so they stay eligible below the minimum ISR. A replica leaves only for an
//! ISR member whose own directory responds, so storage that stalls under all brokers shrinks no
//! ISR.

use protocol::{BrokerId, DirectoryId, bug};

use crate::{
    ClusterImage, Decision, MetadataRecord, Partition, Settings, election::ElectionTrigger,
};

impl ClusterImage {
    /// Removes broker `id` from the ISRs of its replicas in the `hung` directories. `is_stalled`
    /// selects the directories that cannot take over. The response is the number of partitions.
    pub fn leave_hung_log_dirs(
        &self,
        id: BrokerId,
        hung: &[DirectoryId],
        is_stalled: &dyn Fn(DirectoryId) -> bool,
        settings: &Settings,
    ) -> Decision<usize> {
        let mut decision = Decision::unchanged(0);
        if bug!(HungReplicaStaysInIsr) {
            return decision;
        }

        // The logs are intact, so the replicas leave as if their broker were fenced.
        let trigger = ElectionTrigger::BrokerInactive(id);
        let must_leave = |partition: &Partition| {
            let can_take_over = |other: &BrokerId| {
                trigger.may_lead(self.brokers(), partition, *other)
                    && !self.is_in_dirs(partition, *other, is_stalled)
            };
            partition.isr.contains(&id)
                && self.is_in_dirs(partition, id, &|dir| hung.contains(&dir))
                && partition.isr.iter().any(can_take_over)
        };

        for topic in self.topics().iter() {
            let leaving = topic.partitions().filter(|(_, partition)| must_leave(partition));
            for (index, partition) in leaving {
                let config = self.topic_config(topic, settings);
                let changes = self.changes_of(topic.id, index, partition, &config, &trigger);
                decision.records.extend(changes.into_iter().map(MetadataRecord::from));
                decision.response += 1;
            }
        }
        decision
    }

    /// Whether a broker's replica is certainly in one of the selected directories.
    pub(crate) fn is_in_dirs(
        &self,
        partition: &Partition,
        id: BrokerId,
        is_selected: &dyn Fn(DirectoryId) -> bool,
    ) -> bool {
        match partition.directory(id).filter(|directory| *directory != DirectoryId::ZERO) {
            Some(directory) => is_selected(directory),
            // The broker has not reported where the replica is.
            None => self.brokers().get(id).is_some_and(|broker| {
                !broker.log_dirs.is_empty() && broker.log_dirs.iter().copied().all(is_selected)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cluster::{TestCluster, brokers, directory};

    /// The ISR after broker 1's directory has hung, while those of `stalled` do not respond either.
    fn isr_after_hang(stalled: &[i32]) -> Vec<BrokerId> {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_on("t", &[&[1, 2, 3]]);
        let is_stalled = |dir| stalled.iter().any(|id| directory(*id, 1) == dir);
        cluster.decide(|image, context| {
            image.leave_hung_log_dirs(
                BrokerId(1),
                &[directory(1, 1)],
                &is_stalled,
                context.settings,
            )
        });
        cluster.check();
        cluster.partition("t", 0).isr.clone()
    }

    #[test]
    fn replica_leaves_only_for_a_member_whose_directory_responds() {
        assert_eq!(isr_after_hang(&[1, 2]), brokers(&[2, 3]));
        assert_eq!(isr_after_hang(&[1, 2, 3]), brokers(&[1, 2, 3]));
    }
}
