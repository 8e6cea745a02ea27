//! The leader's rules for reads: the followers that no throttle may delay (KIP-73), and the
//! follower that serves a consumer (KIP-392).

use protocol::{BrokerId, Offset};

use super::Leader;

impl Leader {
    /// Whether the high watermark waits for a follower, or will as soon as it is proposed for the
    /// ISR. Throttling such a follower would delay producers.
    #[must_use]
    pub fn is_in_sync(&self, broker: BrokerId, high_watermark: Offset) -> bool {
        self.maximal_isr().any(|member| member == broker)
            || self.followers.get(&broker).is_some_and(|follower| {
                follower.is_isr_candidate || follower.log_end_offset >= Some(high_watermark)
            })
    }

    /// The eligible ISR follower that has `offset` and the longest log, as Kafka's
    /// `RackAwareReplicaSelector` chooses among the replicas of a rack.
    #[must_use]
    pub fn preferred_read_replica(
        &self,
        offset: Offset,
        is_eligible: impl Fn(BrokerId) -> bool,
    ) -> Option<BrokerId> {
        let candidates = self.followers.iter().filter_map(|(broker, follower)| {
            let start = follower.log_start_offset?;
            let end = follower.log_end_offset?;
            let can_serve = self.isr.contains(broker)
                && (start..=end).contains(&offset)
                && !follower.is_stalled()
                && is_eligible(*broker);
            can_serve.then_some((end, *broker))
        });

        // Among logs of equal length, the highest broker id wins.
        candidates.max().map(|(_, broker)| broker)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::{BrokerEpoch, LeaderEpoch, PartitionEpoch};

    use super::*;
    use crate::Assignment;

    /// Broker 1 leads the replicas 1 to 4, of which 4 is outside the ISR.
    fn leader() -> Leader {
        let assignment = Assignment {
            partition_epoch: PartitionEpoch(0),
            leader_epoch: LeaderEpoch(0),
            leader: BrokerId(1),
            replicas: [1, 2, 3, 4].map(BrokerId).to_vec(),
            adding_replicas: Vec::new(),
            isr: [1, 2, 3].map(BrokerId).to_vec(),
            is_recovering: false,
        };
        Leader::new(BrokerId(1), &assignment, Offset(0), Duration::ZERO)
    }

    fn fetch(leader: &mut Leader, broker: i32, (start, end): (i64, i64), leader_end: i64) {
        let (broker, epoch, now) = (BrokerId(broker), BrokerEpoch(1), Duration::ZERO);
        leader
            .update_follower_fetch_state(broker, epoch, Offset(end), Offset(leader_end), now)
            .unwrap();
        leader.update_follower_log_start_offset(broker, Offset(start));
    }

    #[test]
    fn only_a_lagging_follower_outside_the_isr_may_be_throttled() {
        let mut leader = leader();
        assert!(leader.is_in_sync(BrokerId(2), Offset(90)));
        fetch(&mut leader, 4, (0, 50), 100);
        assert!(!leader.is_in_sync(BrokerId(4), Offset(90)));
        assert!(leader.is_in_sync(BrokerId(4), Offset(50)));
        fetch(&mut leader, 4, (0, 100), 200);
        assert!(leader.is_in_sync(BrokerId(4), Offset(190)), "the high watermark waits for it");
    }

    #[test]
    fn read_replica_is_an_eligible_isr_member_that_has_the_offset() {
        let mut leader = leader();
        assert_eq!(leader.preferred_read_replica(Offset(0), |_| true), None);
        fetch(&mut leader, 2, (10, 90), 100);
        fetch(&mut leader, 3, (5, 80), 100);
        fetch(&mut leader, 4, (0, 100), 100);
        let chosen =
            |offset| leader.preferred_read_replica(Offset(offset), |_| true).map(|id| id.0);
        assert_eq!([4, 5, 10, 90, 91].map(chosen), [None, Some(3), Some(2), Some(2), None]);
        let other_rack = leader.preferred_read_replica(Offset(50), |broker| broker != BrokerId(2));
        assert_eq!(other_rack, Some(BrokerId(3)));
    }
}
