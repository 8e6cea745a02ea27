//! What a leader knows of the other replicas, and how far all of them are.

mod follower;
mod isr;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{BrokerEpoch, BrokerId, ErrorCode, Offset, bug, effective_min_insync_replicas};

use crate::Assignment;
use follower::Follower;
pub use isr::{IsrProposal, IsrRefusal};

/// The brokers that may become in sync, neither fenced nor shutting down, each with its
/// registration.
pub type ActiveBrokers = BTreeMap<BrokerId, BrokerEpoch>;

/// The state of a leader, for one leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    local: BrokerId,
    /// Where this epoch starts in the log.
    epoch_start: Offset,
    isr: BTreeSet<BrokerId>,
    /// In-sync replicas that were proposed to the controller, which hasn't decided yet.
    proposed_isr: Option<BTreeSet<BrokerId>>,
    followers: BTreeMap<BrokerId, Follower>,
}

impl Leader {
    /// A leader whose followers haven't fetched yet.
    pub(crate) fn new(
        local: BrokerId,
        assignment: &Assignment,
        epoch_start: Offset,
        now: Duration,
    ) -> Self {
        let followers =
            assignment.isr.iter().map(|broker| (*broker, Follower::in_sync(now))).collect();
        let isr = BTreeSet::new();
        let mut leader = Self { local, epoch_start, isr, proposed_isr: None, followers };
        leader.reassign(assignment);
        leader
    }

    /// Takes over replicas and in-sync replicas of the same leader epoch; what followers have
    /// fetched stays known.
    pub(crate) fn reassign(&mut self, assignment: &Assignment) {
        assert!(assignment.isr.contains(&self.local), "a leader is in sync with itself");
        let isr: BTreeSet<_> = assignment.isr.iter().copied().collect();
        for dropped in self.isr.difference(&isr) {
            self.followers.entry(*dropped).and_modify(Follower::was_left_out);
        }
        self.isr = isr;
        self.proposed_isr = None;
        let known = std::mem::take(&mut self.followers);
        self.followers = assignment
            .replicas
            .iter()
            .filter(|broker| **broker != self.local)
            .map(|broker| (*broker, known.get(broker).copied().unwrap_or_default()))
            .collect();
    }

    /// The in-sync replicas, as the controller has decided.
    #[must_use]
    pub fn isr(&self) -> &BTreeSet<BrokerId> {
        &self.isr
    }

    /// The replicas, this one included.
    #[must_use]
    pub fn replication_factor(&self) -> usize {
        self.followers.len() + 1
    }

    /// Where a follower's log ends, as far as is known.
    #[must_use]
    pub fn follower_end_offset(&self, broker: BrokerId) -> Option<Offset> {
        self.followers.get(&broker)?.log_end_offset
    }

    /// Whether enough replicas are in sync. A proposed one doesn't count before the controller has
    /// decided.
    #[must_use]
    pub fn has_min_isr(&self, min_insync_replicas: usize) -> bool {
        self.isr.len()
            >= effective_min_insync_replicas(min_insync_replicas, self.replication_factor())
    }

    /// Whether no other leader was elected before a moment: whoever is elected was in sync with this
    /// one, and doesn't fetch from it any more. Where fewer than must be are in sync, one of those that
    /// no longer are may be elected (KIP-966), and nobody can tell.
    #[must_use]
    pub fn was_followed_since(&self, then: Duration, min_insync_replicas: usize) -> bool {
        let follows = |broker: BrokerId| {
            let followed_at = self.followers.get(&broker).and_then(Follower::followed_at);
            broker == self.local || followed_at >= Some(then)
        };
        self.has_min_isr(min_insync_replicas) && self.maximal_isr().all(follows)
    }

    /// A follower fetches from an offset, and so acknowledges everything before it.
    pub(crate) fn follower_fetched(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        fetch_offset: Offset,
        leader_end_offset: Offset,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        // The leader epochs agree, and yet we don't know this replica: our metadata is behind.
        let follower = self.followers.get_mut(&broker).ok_or(ErrorCode::UnknownLeaderEpoch)?;
        // A request from before the broker's last restart says nothing of its disk (KAFKA-15221).
        if broker_epoch < follower.broker_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        follower.fetched(broker_epoch, fetch_offset, leader_end_offset, now);
        Ok(())
    }

    /// A follower reports that it cannot append at an offset. A report from before its last restart is ignored.
    pub(crate) fn follower_stalled(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        offset: Offset,
    ) {
        if let Some(follower) = self.followers.get_mut(&broker)
            && broker_epoch >= follower.broker_epoch
        {
            follower.stalled(offset);
        }
    }

    /// A follower has told where its log begins.
    pub(crate) fn follower_begins_at(&mut self, broker: BrokerId, log_start_offset: Offset) {
        if let Some(follower) = self.followers.get_mut(&broker) {
            follower.log_start_offset = Some(log_start_offset);
        }
    }

    /// Where the logs of the followers in service begin; -1 = it hasn't told.
    pub(crate) fn followers_begin_at(
        &self,
        active: &ActiveBrokers,
    ) -> impl Iterator<Item = Offset> {
        let in_service = self.followers.iter().filter(|(broker, _)| active.contains_key(*broker));
        in_service.map(|(_, follower)| follower.log_start_offset.unwrap_or(Offset(-1)))
    }

    /// Where this epoch starts in the log.
    #[must_use]
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// The offset that all in-sync replicas have reached, given where the leader's own
    /// acknowledgement ends. `None` while it may not move.
    ///
    /// The replicas are those of the maximal set (KIP-497), and those that have caught up and are
    /// about to be proposed: if the high watermark ran away from them, they'd never join.
    pub(crate) fn replicated_end(
        &self,
        local_end: Offset,
        min_insync_replicas: usize,
    ) -> Option<Offset> {
        if !self.has_min_isr(min_insync_replicas)
            && !bug!(LastReplicaCommitsAlone)
            && !bug!(MinIsrCheckedOnlyOnAppend)
        {
            return None;
        }
        let in_sync = self.maximal_isr().filter(|broker| *broker != self.local);
        let end = in_sync
            .map(|broker| self.follower_end_offset(broker))
            .try_fold(local_end, |end, follower| Some(end.min(follower?)))?;
        let awaited = self
            .followers
            .values()
            .filter(|follower| follower.is_awaited && !bug!(HighWatermarkIgnoresPendingIsr));
        Some(awaited.filter_map(|follower| follower.log_end_offset).fold(end, Offset::min))
    }
}
