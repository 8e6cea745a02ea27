//! Controller metrics: cluster-wide counts, the Raft quorum, elections and fencing.
//!
//! A standby controller reports 0 for the cluster-wide counts, so that their sum over all nodes is
//! correct.

use std::{collections::BTreeMap, sync::Arc};

use base::metrics::count;
use controller::Controller;
use metadata::{ClusterImage, ElectionKind, record::FenceReason};

use crate::admin::{catalog, exposition::Exposition};

#[derive(Debug, Default)]
struct ClusterCounts {
    topics: u64,
    partitions: u64,
    offline_partitions: u64,
    preferred_replica_imbalance: u64,
    active_brokers: u64,
    fenced_brokers: u64,
}

impl ClusterCounts {
    fn from_image(image: &ClusterImage) -> Self {
        let mut cluster = Self::default();
        for topic in image.topics().iter() {
            cluster.topics += 1;
            for (_, partition) in topic.partitions() {
                cluster.partitions += 1;
                cluster.offline_partitions +=
                    u64::from(image.serving_leader(topic.id, partition).is_none());
                cluster.preferred_replica_imbalance += u64::from(!partition.has_preferred_leader());
            }
        }
        let unfenced = image.brokers().unfenced().count();
        cluster.active_brokers = count(unfenced);
        cluster.fenced_brokers = count(image.brokers().len() - unfenced);
        cluster
    }
}

/// Writes all controller metrics.
pub(super) fn write(controller: &Controller, page: &mut Exposition) {
    let is_active = controller.is_active();
    let image = if is_active { controller.image() } else { Arc::default() };
    let cluster = ClusterCounts::from_image(&image);
    for (metric, value) in [
        (catalog::ACTIVE_CONTROLLER, u64::from(is_active)),
        (catalog::OFFLINE_PARTITIONS, cluster.offline_partitions),
        (catalog::PREFERRED_REPLICA_IMBALANCE, cluster.preferred_replica_imbalance),
        (catalog::GLOBAL_TOPICS, cluster.topics),
        (catalog::GLOBAL_PARTITIONS, cluster.partitions),
        (catalog::ACTIVE_BROKERS, cluster.active_brokers),
        (catalog::FENCED_BROKERS, cluster.fenced_brokers),
    ] {
        page.family(&metric).value(value);
    }
    let slow_log_dirs = image.brokers().iter().map(|broker| broker.slow_log_dirs.len());
    page.family(&catalog::SLOW_LOG_DIRS).value(count(slow_log_dirs.sum::<usize>()));
    page.family(&catalog::CONTROLLER_APPLIED_OFFSET).value(controller.applied_index());
    write_quorum(controller, page);
    write_decisions(controller, page);
}

fn write_quorum(controller: &Controller, page: &mut Exposition) {
    let quorum = controller.quorum();
    page.family(&catalog::RAFT_LEADER).value(quorum.leader.map_or(-1, |key| key.node_id.0));
    page.family(&catalog::RAFT_EPOCH).value(quorum.term);
    page.family(&catalog::RAFT_HIGH_WATERMARK).value(quorum.high_watermark);
    page.family(&catalog::RAFT_VOTERS).value(count(quorum.voters.len()));
    let times = controller.raft_times();
    page.family(&catalog::RAFT_COMMIT_DURATION).histogram(&[], &times.commit);
    page.family(&catalog::RAFT_SYNC_DURATION).histogram(&[], &times.sync);
}

/// Writes the elections and fencings that this node decided while it was the active controller.
fn write_decisions(controller: &Controller, page: &mut Exposition) {
    let counts = controller.decision_counts();

    page.family(&catalog::UNCLEAN_ELECTIONS).value(lossy_elections(&counts.elections));
    let mut family = page.family(&catalog::LEADER_ELECTIONS);
    for (kind, elected) in &counts.elections {
        family.sample(&[election_label(*kind)], *elected);
    }
    page.family(&catalog::LEADERLESS_PARTITIONS).value(counts.leaderless);

    let mut family = page.family(&catalog::BROKER_FENCINGS);
    for (reason, fenced) in &counts.fencings {
        family.sample(&[fence_label(*reason)], *fenced);
    }
    page.family(&catalog::BROKER_UNFENCINGS).value(counts.unfencings);
    page.family(&catalog::SLOW_LOG_DIR_DEMOTIONS).value(counts.slow_log_dirs);
}

/// Kafka's metric of unclean elections raises the alert for lost records. So it counts every election
/// that may lose some, also those that need no `unclean.leader.election.enable`.
fn lossy_elections(elections: &BTreeMap<ElectionKind, u64>) -> u64 {
    let lossy = elections.iter().filter(|(kind, _)| kind.may_lose_records());
    lossy.map(|(_, elected)| elected).sum()
}

fn election_label(kind: ElectionKind) -> &'static str {
    match kind {
        ElectionKind::InSync => "in_sync",
        ElectionKind::Eligible => "eligible",
        ElectionKind::MostComplete => "most_complete",
        ElectionKind::BestAvailable => "best_available",
        ElectionKind::LastKnownLeader => "last_known_leader",
        ElectionKind::Unclean => "unclean",
    }
}

fn fence_label(reason: FenceReason) -> &'static str {
    match reason {
        FenceReason::Unknown => "unknown",
        FenceReason::Starting => "starting",
        FenceReason::Silent => "silent",
        FenceReason::Gone => "gone",
        FenceReason::Wish => "wish",
        FenceReason::ShutDown => "shut_down",
        FenceReason::Unresponsive => "unresponsive",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_election_that_may_lose_records_counts_as_unclean() {
        let elections = BTreeMap::from([
            (ElectionKind::InSync, 1),
            (ElectionKind::Eligible, 2),
            (ElectionKind::MostComplete, 4),
            (ElectionKind::BestAvailable, 8),
            (ElectionKind::LastKnownLeader, 16),
            (ElectionKind::Unclean, 32),
        ]);
        assert_eq!(lossy_elections(&elections), 8 + 16 + 32);
    }
}
