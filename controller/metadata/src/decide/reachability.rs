//! Keeps leadership on brokers that their followers can connect to.
//!
//! Joining the ISR proves only that a broker reaches the leader. Each broker therefore reports the
//! peers that it cannot connect to, and the controller records that in those peers' registrations.

use protocol::{BrokerId, PartitionIndex, TopicId, api::broker_heartbeat::UnconfirmedPeer, bug};

use super::{
    Decision, Settings,
    elect_leaders::ELECTIONS_PER_ROUND_MAX,
    full_log_dirs::{FullLogDirs, has_free_space},
};
use crate::{
    BrokerRegistration, ClusterImage, MetadataRecord, Partition,
    election::{Election, ElectionTrigger},
    record::BrokerRegistrationChangeRecord,
};

impl ClusterImage {
    /// Records which brokers `reporter` cannot connect to. It reaches all that `peers` does not
    /// list. The response has the brokers that have become unreachable for it.
    pub fn record_reachability(
        &self,
        reporter: BrokerId,
        peers: &[UnconfirmedPeer],
    ) -> Decision<Vec<BrokerId>> {
        let mut decision = Decision::unchanged(Vec::new());

        for broker in self.brokers().iter().filter(|broker| broker.id != reporter) {
            let was_unreachable = broker.unreachable_from.contains(&reporter);
            let is_unreachable = match peers.iter().find(|peer| peer.broker_id == broker.id) {
                None => false,
                Some(peer) if is_conclusive(peer, broker) => true,
                Some(_) => was_unreachable,
            };
            if is_unreachable == was_unreachable {
                continue;
            }

            let mut unreachable_from = broker.unreachable_from.clone();
            unreachable_from.retain(|id| *id != reporter && self.brokers().get(*id).is_some());
            if is_unreachable {
                unreachable_from.push(reporter);
                unreachable_from.sort();
                decision.response.push(broker.id);
            }
            let change = BrokerRegistrationChangeRecord {
                broker_id: broker.id,
                broker_epoch: broker.epoch,
                unreachable_from: Some(unreachable_from),
                ..BrokerRegistrationChangeRecord::default()
            };
            decision.records.push(change.into());
        }
        decision
    }

    /// Moves the leaderships of broker `id` that no follower in the ISR can connect to, for a
    /// limited number of partitions per call. The response is the number moved.
    pub fn move_leaders_off_unreachable_broker(
        &self,
        id: BrokerId,
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<usize> {
        let unreachable_from = self.unreachable_from(id);
        if unreachable_from.is_empty() {
            return Decision::unchanged(0);
        }

        let is_cut_off = |partition: &Partition| {
            let mut followers = partition.isr.iter().filter(|member| **member != id);
            partition.leader == Some(id)
                && followers.all(|member| unreachable_from.contains(member))
        };
        let partitions = self.topics().iter().flat_map(|topic| {
            topic.partitions().map(move |(index, partition)| (topic, index, partition))
        });
        let records: Vec<MetadataRecord> = partitions
            .filter(|(.., before)| is_cut_off(before))
            .filter_map(|(topic, index, before)| {
                let successor = self.reachable_successor((topic.id, index), before, id, full)?;
                let config = self.topic_config(topic, settings);
                let may_lead = |candidate: BrokerId| candidate == successor;
                let outcome = Election::new(before, &config, &may_lead)
                    .elect_leader(before.isr.clone(), None);

                // The ELR no longer counts if the minimum ISR has been lowered to the leader alone.
                let is_clean = outcome.leader == Some(successor)
                    && outcome.leader_recovery_state == before.leader_recovery_state;
                if is_clean { outcome.into_record(topic.id, index, before) } else { None }
            })
            .map(MetadataRecord::from)
            .take(ELECTIONS_PER_ROUND_MAX)
            .collect();

        let response = records.len();
        Decision { records, response }
    }

    /// The best replica that is cut off from `leader`, has all committed records, is reached by the
    /// ISR, and can serve what `leader` can.
    ///
    /// The leader may have removed its followers from the ISR before their reports arrived. If it
    /// commits nothing since, they are in the ELR.
    fn reachable_successor(
        &self,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        leader: BrokerId,
        full: &FullLogDirs,
    ) -> Option<BrokerId> {
        let trigger = ElectionTrigger::Reevaluate;
        let complete = if partition.isr.len() > 1 { &partition.isr } else { &partition.elr };
        let candidates = partition.replicas.iter().copied().filter(|id| {
            complete.contains(id)
                && self.unreachable_from(leader).contains(id)
                && trigger.may_lead(self.brokers(), partition, *id)
                && self.is_reachable(partition, *id)
                && has_free_space(partition, *id, full)
                && partition.impairment(*id) <= partition.impairment(leader)
        });
        candidates.min_by_key(|id| self.is_passed_over(&trigger, key, partition, *id))
    }

    /// Whether every other ISR member could fetch from replica `id`, as far as is known.
    pub(crate) fn is_reachable(&self, partition: &Partition, id: BrokerId) -> bool {
        self.cut_off_followers(&ElectionTrigger::Reevaluate, partition, id) == 0
    }

    /// The number of ISR members that remain after `trigger`, and cannot connect to replica `id`.
    pub(crate) fn cut_off_followers(
        &self,
        trigger: &ElectionTrigger,
        partition: &Partition,
        id: BrokerId,
    ) -> usize {
        let is_follower = |other: &&BrokerId| {
            partition.isr.contains(other) && trigger.may_lead(self.brokers(), partition, **other)
        };
        self.unreachable_from(id).iter().filter(is_follower).count()
    }

    fn unreachable_from(&self, id: BrokerId) -> &[BrokerId] {
        let reporters = self.brokers().get(id).map(|broker| broker.unreachable_from.as_slice());
        let reporters = reporters.unwrap_or_default();
        if !reporters.is_empty() && bug!(UnreachableBrokerLeads) { &[] } else { reporters }
    }
}

/// Whether a report shows that a broker is unreachable. One about a fenced broker or an earlier
/// registration does not: that process may simply have stopped.
fn is_conclusive(peer: &UnconfirmedPeer, broker: &BrokerRegistration) -> bool {
    peer.has_failed && peer.broker_epoch == broker.epoch && !broker.fenced
}

#[cfg(test)]
mod tests {
    use protocol::BrokerEpoch;

    use super::*;
    use crate::test_cluster::{TestCluster, brokers, no_full_dirs};

    fn cluster(replicas: &[i32]) -> TestCluster {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.create_on("t", &[replicas]);
        cluster
    }

    fn failed(cluster: &TestCluster, id: i32) -> UnconfirmedPeer {
        UnconfirmedPeer {
            broker_id: BrokerId(id),
            broker_epoch: cluster.epoch(id),
            has_failed: true,
        }
    }

    /// Reports that `reporter` reaches all brokers but `unreachable`.
    fn report(cluster: &mut TestCluster, reporter: i32, unreachable: &[i32]) {
        let peers: Vec<_> = unreachable.iter().map(|id| failed(cluster, *id)).collect();
        cluster.decide(|image, _| image.record_reachability(BrokerId(reporter), &peers));
    }

    fn move_off(cluster: &mut TestCluster, id: i32) -> usize {
        let full = no_full_dirs(4);
        let moved = cluster.decide(|image, context| {
            image.move_leaders_off_unreachable_broker(BrokerId(id), &full, context.settings)
        });
        cluster.check();
        moved
    }

    fn balance(cluster: &mut TestCluster) -> usize {
        cluster.decide(|image, context| image.balance_leaders(context.settings, &no_full_dirs(4)))
    }

    fn leader(cluster: &TestCluster) -> Option<i32> {
        cluster.partition("t", 0).leader.map(|leader| leader.0)
    }

    #[test]
    fn leader_leaves_once_no_follower_reaches_it_and_returns_once_all_do() {
        let mut cluster = cluster(&[1, 2, 3]);
        report(&mut cluster, 2, &[1]);
        report(&mut cluster, 4, &[1]);
        assert_eq!(move_off(&mut cluster, 1), 0, "broker 3 still fetches");

        report(&mut cluster, 3, &[1]);
        assert_eq!((move_off(&mut cluster, 1), leader(&cluster)), (1, Some(2)));

        report(&mut cluster, 2, &[]);
        assert_eq!(balance(&mut cluster), 0);
        report(&mut cluster, 3, &[]);
        assert_eq!((balance(&mut cluster), leader(&cluster)), (1, Some(1)));
    }

    /// A cluster whose leader, broker 1, has removed both followers from the ISR at once.
    fn cluster_with_lone_leader(min_isr: &str) -> TestCluster {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.create_with("t", &[&[1, 2, 3]], &[("min.insync.replicas", min_isr)]);
        cluster.propose_isr("t", &[1]);
        cluster
    }

    #[test]
    fn elr_member_takes_over_if_the_isr_has_shrunk_before_its_report() {
        let mut cluster = cluster_with_lone_leader("2");
        report(&mut cluster, 4, &[1]);
        assert_eq!(move_off(&mut cluster, 1), 0, "the followers may only be slow");

        report(&mut cluster, 3, &[1]);
        assert_eq!((move_off(&mut cluster, 1), leader(&cluster)), (1, Some(3)));
        let partition = cluster.partition("t", 0);
        assert_eq!(partition.isr, brokers(&[3]));
        assert_eq!(partition.elr, brokers(&[1, 2]));
    }

    #[test]
    fn leader_that_commits_alone_stays() {
        let mut cluster = cluster_with_lone_leader("1");
        report(&mut cluster, 2, &[1]);
        report(&mut cluster, 3, &[1]);
        assert_eq!((move_off(&mut cluster, 1), leader(&cluster)), (0, Some(1)));
    }

    #[test]
    fn leader_stays_if_its_successor_is_unreachable_too() {
        let mut cluster = cluster(&[1, 2]);
        report(&mut cluster, 1, &[2]);
        report(&mut cluster, 2, &[1]);
        assert_eq!(move_off(&mut cluster, 1), 0);
    }

    #[test]
    fn failover_passes_over_an_unreachable_replica_unless_it_is_the_last() {
        let mut cluster = cluster(&[1, 2, 3]);
        report(&mut cluster, 3, &[2]);
        cluster.fence(1);
        assert_eq!(leader(&cluster), Some(3));
        cluster.fence(3);
        assert_eq!(leader(&cluster), Some(2));
    }

    #[test]
    fn failover_prefers_a_slow_replica_to_an_unreachable_one() {
        let mut cluster = cluster(&[1, 2, 3]);
        report(&mut cluster, 3, &[2]);
        let (epoch, full) = (cluster.epoch(3), no_full_dirs(4));
        let slow = cluster.image.brokers().get(BrokerId(3)).unwrap().log_dirs.clone();
        cluster.decide(|image, _| image.set_slow_log_dirs(BrokerId(3), epoch, slow, &full));

        cluster.fence(1);
        assert_eq!(leader(&cluster), Some(3));
        assert_eq!(cluster.image.move_leaders_off_slow_dirs(&full).response, 0);
    }

    #[test]
    fn inconclusive_report_changes_nothing() {
        let mut cluster = cluster(&[1, 2]);
        let stale = UnconfirmedPeer { broker_epoch: BrokerEpoch(-1), ..failed(&cluster, 1) };
        assert_eq!(cluster.image.record_reachability(BrokerId(2), &[stale]).records, []);

        report(&mut cluster, 2, &[1]);
        let unchecked = UnconfirmedPeer { has_failed: false, ..failed(&cluster, 1) };
        assert_eq!(cluster.image.record_reachability(BrokerId(2), &[unchecked]).records, []);
        assert_eq!(cluster.image.unreachable_from(BrokerId(1)), brokers(&[2]));
    }
}
