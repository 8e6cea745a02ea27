//! Records the brokers that would be slow to take over a partition, so that elections prefer others.

use protocol::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};

use crate::{
    ClusterImage, Decision,
    record::{BrokerLag, BrokerRegistrationChangeRecord},
};

/// The most views that a registration lists.
const VIEWS_MAX: usize = 200;

impl ClusterImage {
    /// Replaces a broker's lag. A fenced broker has none: it cannot be elected anyway.
    pub fn set_broker_lag(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        mut lag: BrokerLag,
    ) -> Decision<()> {
        lag.views.truncate(VIEWS_MAX);
        let broker = self.check_broker_epoch(id, epoch).ok().filter(|broker| !broker.fenced);
        if broker.is_none_or(|broker| broker.lag == lag) {
            return Decision::unchanged(());
        }
        let change = BrokerRegistrationChangeRecord {
            broker_id: id,
            broker_epoch: epoch,
            lag: Some(lag),
            ..BrokerRegistrationChangeRecord::default()
        };
        Decision { records: vec![change.into()], response: () }
    }

    /// Whether a broker's metadata lags, or it is rebuilding the view of this partition.
    pub(crate) fn lags(&self, id: BrokerId, key: (TopicId, PartitionIndex)) -> bool {
        self.brokers().get(id).is_some_and(|broker| {
            let BrokerLag { metadata, views } = &broker.lag;
            *metadata || views.iter().any(|view| (view.topic_id, view.partition_index) == key)
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::api::broker_heartbeat::LoadingPartition;

    use super::*;
    use crate::test_cluster::TestCluster;

    /// The successor of broker 1 in each partition, if broker 2 has this lag.
    fn successors(lag: impl FnOnce(TopicId) -> BrokerLag) -> [Option<i32>; 3] {
        let mut cluster = TestCluster::with_brokers(3);
        let (topic_id, epoch) =
            (cluster.create_on("t", &[&[1, 2, 3], &[1, 2, 3]]), cluster.epoch(2));
        cluster.create_on("pair", &[&[1, 2]]);
        cluster.decide(|image, _| image.set_broker_lag(BrokerId(2), epoch, lag(topic_id)));
        cluster.fence(1);
        [("t", 0), ("t", 1), ("pair", 0)]
            .map(|(topic, index)| Some(cluster.partition(topic, index).leader?.0))
    }

    #[test]
    fn lagging_broker_is_elected_only_without_a_choice() {
        assert_eq!(successors(|_| BrokerLag::default()), [Some(2); 3]);
        assert_eq!(
            successors(|_| BrokerLag { metadata: true, views: Vec::new() }),
            [Some(3), Some(3), Some(2)]
        );
        let view = |topic_id| LoadingPartition { topic_id, partition_index: PartitionIndex(1) };
        assert_eq!(
            successors(|id| BrokerLag { metadata: false, views: vec![view(id)] }),
            [Some(2), Some(3), Some(2)]
        );
    }
}
