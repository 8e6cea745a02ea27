//! Tracks a restarted broker's return to the ISRs of its partitions, for its readiness.

use protocol::{BrokerId, PartitionIndex, TopicId};

use crate::{ClusterImage, PartitionSummary};

/// The replicas of a broker that have not been in their ISR since it started.
///
/// The set only shrinks, so a follower that later lags for a moment does not count, and neither
/// does a new partition, or a replica that a reassignment is adding or has removed.
#[derive(Debug)]
#[non_exhaustive]
pub struct IsrRejoin {
    broker: BrokerId,
    pending: Vec<(TopicId, PartitionIndex)>,
}

impl IsrRejoin {
    /// Starts with all replicas that `image` assigns to the broker.
    #[must_use]
    pub fn new(image: &ClusterImage, broker: BrokerId) -> Self {
        let mut pending = Vec::new();
        for topic in image.topics().iter() {
            let own = topic.partitions().filter(|(_, it)| it.replicas.contains(&broker));
            pending.extend(own.map(|(index, _)| (topic.id, index)));
        }
        Self { broker, pending }
    }

    /// Takes in a newer image, and returns the partitions that are worth waiting for.
    ///
    /// A replica cannot catch up while it is offline or its partition has no leader. That leader
    /// may be a broker that is started only once this one is ready.
    pub fn update(
        &mut self,
        image: &ClusterImage,
        is_online: impl Fn(TopicId, PartitionIndex) -> bool,
    ) -> PartitionSummary {
        let (broker, mut awaited) = (self.broker, PartitionSummary::default());
        self.pending.retain(|&(id, index)| {
            let Some(topic) = image.topics().by_id(id) else { return false };
            let Some(partition) = topic.partition(index) else { return false };
            let is_pending = partition.original_replicas().any(|id| id == broker)
                && !partition.isr.contains(&broker);
            if is_pending && partition.leader.is_some() && is_online(id, index) {
                awaited.add(format_args!("{}-{}", topic.name, index.0));
            }
            is_pending
        });
        awaited
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cluster::TestCluster;

    fn awaited(rejoin: &mut IsrRejoin, cluster: &TestCluster) -> String {
        rejoin.update(&cluster.image, |_, _| true).to_string()
    }

    #[test]
    fn only_online_replicas_with_a_leader_are_awaited() {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_on("t", &[&[1, 2], &[1, 3], &[2, 3]]);
        cluster.fence(1);
        cluster.fence(3);
        cluster.unfence(1);
        let mut rejoin = IsrRejoin::new(&cluster.image, BrokerId(1));
        assert_eq!(awaited(&mut rejoin, &cluster), "t-0");
        cluster.unfence(3);
        assert_eq!(awaited(&mut rejoin, &cluster), "t-0, t-1");
        assert_eq!(rejoin.update(&cluster.image, |_, index| index.0 == 1).to_string(), "t-1");
    }

    #[test]
    fn adding_and_removed_replicas_are_not_awaited() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_on("adding", &[&[2]]);
        cluster.create_with("removed", &[&[2, 1]], &[("min.insync.replicas", "2")]);
        cluster.reassign("adding", Some(&[1])).unwrap();
        cluster.fence(1);
        let mut rejoin = IsrRejoin::new(&cluster.image, BrokerId(1));
        assert_eq!(awaited(&mut rejoin, &cluster), "removed-0");
        cluster.reassign("removed", Some(&[2])).unwrap();
        assert_eq!(awaited(&mut rejoin, &cluster), "");
    }

    #[test]
    fn replica_that_has_been_in_the_isr_is_not_awaited_again() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_on("t", &[&[1, 2]]);
        let mut rejoin = IsrRejoin::new(&cluster.image, BrokerId(1));
        assert_eq!(awaited(&mut rejoin, &cluster), "");
        cluster.fence(1);
        assert_eq!(awaited(&mut rejoin, &cluster), "");
    }
}
