//! Leader changes, and the kind of election behind each.
//!
//! A leader change depends only on a record and the image before it, so any node can derive the
//! history of elections from its log.

use std::fmt;

use protocol::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicName};

use crate::{ClusterImage, MetadataRecord, Partition, record::LogComparison};

/// A partition got a new leader or became leaderless.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition index.
    pub partition: PartitionIndex,
    /// The previous leader.
    pub from: Option<BrokerId>,
    /// The new leader and the kind of its election.
    pub to: Option<(BrokerId, ElectionKind)>,
    /// The new leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The new partition epoch.
    pub partition_epoch: PartitionEpoch,
}

/// The set that a new leader was elected from (KIP-966), ordered from safest to least safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ElectionKind {
    /// Elected from the ISR.
    InSync,
    /// Elected from the ELR, so it has all committed records.
    Eligible,
    /// ISR and ELR were empty, all replicas reported their logs, and this one is the most complete.
    MostComplete,
    /// The same, but committed records are known to be lost.
    BestAvailable,
    /// The last known leader, elected because ISR and ELR are empty. It shut down uncleanly, so it
    /// may have lost records.
    LastKnownLeader,
    /// Elected uncleanly although other replicas may have more records. The records that it lacks
    /// are lost.
    Unclean,
}

impl ElectionKind {
    /// Whether this kind of election can lose acknowledged records.
    #[must_use]
    pub fn may_lose_records(self) -> bool {
        self >= Self::BestAvailable
    }

    fn classify(candidate: BrokerId, before: &Partition, comparison: LogComparison) -> Self {
        if comparison == LogComparison::Complete {
            Self::MostComplete
        } else if comparison == LogComparison::Incomplete {
            Self::BestAvailable
        } else if before.isr.contains(&candidate) {
            Self::InSync
        } else if before.elr.contains(&candidate) {
            Self::Eligible
        } else if before.isr.is_empty()
            && before.elr.is_empty()
            && before.last_known_elr.first() == Some(&candidate)
        {
            Self::LastKnownLeader
        } else {
            Self::Unclean
        }
    }
}

impl fmt::Display for ElectionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InSync => "in sync",
            Self::Eligible => "eligible",
            Self::MostComplete => "most complete log",
            Self::BestAvailable => "best available log, may have lost records",
            Self::LastKnownLeader => "last known leader",
            Self::Unclean => "unclean",
        })
    }
}

impl ClusterImage {
    /// The leader change that applying `record` to this image causes, if any.
    #[must_use]
    pub fn leader_change(&self, record: &MetadataRecord) -> Option<LeaderChange> {
        let MetadataRecord::PartitionChange(record) = record else { return None };
        // Only a record that sets the leader starts a leader epoch.
        record.leader?;

        let topic = self.topics().by_id(record.topic_id)?;
        let before = topic.partition(record.partition)?;
        let mut after = before.clone();
        after.change(record);

        let classify = |leader| ElectionKind::classify(leader, before, record.comparison);
        Some(LeaderChange {
            topic: topic.name.clone(),
            partition: record.partition,
            from: before.leader,
            to: after.leader.map(|leader| (leader, classify(leader))),
            leader_epoch: after.leader_epoch,
            partition_epoch: after.partition_epoch,
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::BrokerEpoch;

    use super::*;
    use crate::test_cluster::TestCluster;

    /// Commits the records, and returns the leader change of the only partition.
    fn change(cluster: &mut TestCluster, records: &[MetadataRecord]) -> Option<LeaderChange> {
        let mut changes = records.iter().filter_map(|record| cluster.image.leader_change(record));
        let change = changes.next();
        assert_eq!(changes.next(), None);
        cluster.commit(records.to_vec());
        change
    }

    fn fence(cluster: &mut TestCluster, id: i32) -> Option<LeaderChange> {
        let (epoch, reason) = (cluster.epoch(id), crate::record::FenceReason::Silent);
        let decision = cluster.image.fence_broker(BrokerId(id), epoch, reason, &cluster.settings);
        change(cluster, &decision.records)
    }

    fn unfence(cluster: &mut TestCluster, id: i32) -> Option<LeaderChange> {
        let request = protocol::api::broker_heartbeat::BrokerHeartbeatRequest {
            broker_id: BrokerId(id),
            broker_epoch: cluster.epoch(id),
            current_metadata_offset: protocol::Offset(cluster.applied),
            ..Default::default()
        };
        let decision = cluster.image.heartbeat(&request, &cluster.settings);
        change(cluster, &decision.records)
    }

    fn new_leader(change: Option<LeaderChange>) -> Option<(i32, ElectionKind)> {
        change.expect("expected a leader change").to.map(|(id, kind)| (id.0, kind))
    }

    #[test]
    fn reports_the_kind_of_each_election() {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_with("t", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
        assert_eq!(fence(&mut cluster, 3), None);
        assert_eq!(new_leader(fence(&mut cluster, 1)), Some((2, ElectionKind::InSync)));
        let offline = fence(&mut cluster, 2).unwrap();
        assert_eq!((offline.from, offline.to), (Some(BrokerId(2)), None));
        assert_eq!(new_leader(unfence(&mut cluster, 1)), Some((1, ElectionKind::Eligible)));
    }

    #[test]
    fn reports_a_crashed_single_replica_as_last_known_leader() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_on("t", &[&[1]]);
        cluster.register(1, BrokerEpoch(-1)).unwrap();

        assert_eq!(new_leader(unfence(&mut cluster, 1)), Some((1, ElectionKind::LastKnownLeader)));
    }

    #[test]
    fn reports_unclean_election() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_with("t", &[&[1, 2]], &[("unclean.leader.election.enable", "true")]);
        fence(&mut cluster, 2);
        fence(&mut cluster, 1);
        let change = unfence(&mut cluster, 2).unwrap();
        assert_eq!(change.to, Some((BrokerId(2), ElectionKind::Unclean)));
        assert_eq!((change.leader_epoch.0, change.partition_epoch.0), (2, 3));
        assert!(
            ElectionKind::Unclean.may_lose_records() && !ElectionKind::Eligible.may_lose_records()
        );
    }
}
