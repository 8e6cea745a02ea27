//! The sizes of partitions and the free space of brokers. They are not in the metadata log: brokers
//! report them to the active controller.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicId, api::report_disk_usage::ReportDiskUsageRequest,
};

use crate::ClusterImage;

/// The latest reports. A broker or partition without one has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskUsage {
    /// The bytes that each broker can still store in the directories that take new replicas,
    /// before they count as full.
    pub free_bytes: BTreeMap<BrokerId, u64>,
    /// The size of each partition's log on its leader.
    pub partition_bytes: BTreeMap<(TopicId, PartitionIndex), u64>,
}

impl DiskUsage {
    /// Records a broker's report. Only a partition's leader can change its size, so the last known
    /// size remains during a change of leader or an outage.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH if the sender is not the registered incarnation.
    pub fn record(
        &mut self,
        image: &ClusterImage,
        report: &ReportDiskUsageRequest,
    ) -> Result<(), ErrorCode> {
        let id = report.broker_id;
        if image.brokers().get(id).is_none_or(|broker| broker.epoch != report.broker_epoch) {
            return Err(ErrorCode::StaleBrokerEpoch);
        }
        self.free_bytes.insert(id, u64::try_from(report.free_bytes).unwrap_or(0));
        for reported in &report.topics {
            let Some(topic) = image.topics().by_id(reported.topic_id) else { continue };
            for size in &reported.partitions {
                let index = size.partition_index;
                if topic.partition(index).is_some_and(|it| it.leader == Some(id)) {
                    let bytes = u64::try_from(size.bytes).unwrap_or(0);
                    self.partition_bytes.insert((topic.id, index), bytes);
                }
            }
        }
        Ok(())
    }

    /// Drops the entries of deleted topics and of unregistered brokers.
    pub fn prune(&mut self, image: &ClusterImage) {
        self.free_bytes.retain(|id, _| image.brokers().get(*id).is_some());
        let topics: BTreeSet<TopicId> = image.topics().iter().map(|topic| topic.id).collect();
        self.partition_bytes.retain(|(topic, _), _| topics.contains(topic));
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        BrokerEpoch,
        api::report_disk_usage::{PartitionUsage, TopicUsage},
    };

    use super::*;
    use crate::{record::RemoveTopicRecord, test_cluster::TestCluster};

    #[test]
    fn only_current_leaders_report_sizes_and_deleted_topics_are_pruned() {
        let mut cluster = TestCluster::with_brokers(2);
        let topic_id = cluster.create_on("t", &[&[1, 2], &[2, 1]]);
        let size = |index| PartitionUsage { partition_index: PartitionIndex(index), bytes: 7 };
        let mut report = ReportDiskUsageRequest {
            broker_id: BrokerId(1),
            broker_epoch: cluster.epoch(1),
            free_bytes: 100,
            topics: vec![TopicUsage { topic_id, partitions: [0, 1, 2, -1].map(size).into() }],
        };
        let mut usage = DiskUsage::default();
        assert_eq!(usage.record(&cluster.image, &report), Ok(()));
        assert_eq!(usage.partition_bytes, [((topic_id, PartitionIndex(0)), 7)].into());

        (report.broker_epoch, report.free_bytes) = (BrokerEpoch(99), 0);
        assert_eq!(usage.record(&cluster.image, &report), Err(ErrorCode::StaleBrokerEpoch));
        cluster.commit(vec![RemoveTopicRecord { topic_id }.into()]);
        usage.prune(&cluster.image);
        assert!(usage.partition_bytes.is_empty());
        assert_eq!(usage.free_bytes, [(BrokerId(1), 100)].into());
    }
}
