//! Leader state: the ISR and the replication progress of each follower.

mod follower;
mod isr;
mod reads;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, Offset, bug, effective_min_insync_replicas, sometimes,
};

use crate::Assignment;
use follower::Follower;
pub(crate) use isr::LagLimit;
pub use isr::{IsrProposal, IsrRejection};

/// The brokers eligible for the ISR (neither fenced nor shutting down), with their broker epochs.
pub type ActiveBrokers = BTreeMap<BrokerId, BrokerEpoch>;

/// The state of a leader, for one leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    local: BrokerId,
    /// The start offset of this leader epoch.
    epoch_start_offset: Offset,
    isr: BTreeSet<BrokerId>,
    /// The ISR proposed through AlterPartition, until the controller commits or rejects it.
    pending_isr: Option<BTreeSet<BrokerId>>,
    /// Boxed, because a `BTreeMap` node allocates space for eleven values.
    followers: BTreeMap<BrokerId, Box<Follower>>,
    replication_factor: usize,
    /// Whether this leader has lost contact with both its followers and the controller quorum.
    pub(crate) is_cut_off: bool,
}

impl Leader {
    /// A leader whose followers haven't fetched yet.
    pub(crate) fn new(
        local: BrokerId,
        assignment: &Assignment,
        epoch_start_offset: Offset,
        now: Duration,
    ) -> Self {
        // The ISR members start as caught up, so that they have time to send their first fetch.
        let followers = assignment
            .isr
            .iter()
            .map(|broker| (*broker, Box::new(Follower::in_sync(now))))
            .collect();

        let mut leader = Self {
            local,
            epoch_start_offset,
            isr: BTreeSet::new(),
            pending_isr: None,
            followers,
            replication_factor: 0,
            is_cut_off: false,
        };
        leader.update_assignment(assignment);
        leader
    }

    /// Updates the replica set and the ISR within the same leader epoch, keeping follower progress.
    pub(crate) fn update_assignment(&mut self, assignment: &Assignment) {
        assert!(assignment.isr.contains(&self.local), "the ISR must contain the leader");

        // A follower that the controller has removed must fetch again before it can rejoin.
        let isr: BTreeSet<_> = assignment.isr.iter().copied().collect();
        for removed in self.isr.difference(&isr) {
            if let Some(follower) = self.followers.get_mut(removed) {
                follower.on_excluded_from_isr();
            }
        }

        // The newer partition epoch settles a pending proposal: it is either committed or stale.
        self.isr = isr;
        self.pending_isr = None;

        // Adding replicas don't raise the effective minimum ISR until their reassignment completes.
        self.replication_factor =
            assignment.replicas.len().saturating_sub(assignment.adding_replicas.len());

        let mut previous = std::mem::take(&mut self.followers);
        self.followers = assignment
            .replicas
            .iter()
            .filter(|broker| **broker != self.local)
            .map(|broker| (*broker, previous.remove(broker).unwrap_or_default()))
            .collect();
    }

    /// The ISR committed by the controller.
    #[must_use]
    pub fn isr(&self) -> &BTreeSet<BrokerId> {
        &self.isr
    }

    /// The number of replicas, including the leader, without those that a reassignment is adding.
    #[must_use]
    pub fn replication_factor(&self) -> usize {
        self.replication_factor
    }

    /// A follower's log end offset, or `None` before its first fetch in this leader epoch.
    #[must_use]
    pub fn follower_end_offset(&self, broker: BrokerId) -> Option<Offset> {
        self.followers.get(&broker)?.log_end_offset
    }

    /// Whether the ISR meets the effective `min.insync.replicas`. Pending additions don't count.
    #[must_use]
    pub fn has_min_isr(&self, min_insync_replicas: usize) -> bool {
        self.isr.len()
            >= effective_min_insync_replicas(min_insync_replicas, self.replication_factor())
    }

    /// Whether every follower in the maximal ISR has sent a fetch since `since`, which proves that
    /// no other leader was elected before then: a new leader comes from the ISR and stops fetching.
    /// Always false below the minimum ISR, where an eligible leader replica outside the ISR may be
    /// elected (KIP-966).
    #[must_use]
    pub fn is_confirmed_since(&self, since: Duration, min_insync_replicas: usize) -> bool {
        let has_fetched = |broker: BrokerId| {
            let confirmed_at =
                self.followers.get(&broker).and_then(|follower| follower.confirmed_at());
            broker == self.local || confirmed_at >= Some(since)
        };
        self.has_min_isr(min_insync_replicas) && self.maximal_isr().all(has_fetched)
    }

    /// Whether a follower's last fetch arrived at or after `since`. For an ISR member that hasn't
    /// fetched yet, the election counts as its last fetch.
    pub(crate) fn has_fetched_since(&self, broker: BrokerId, since: Duration) -> bool {
        self.followers.get(&broker).and_then(|follower| follower.last_seen_at()) >= Some(since)
    }

    /// Records that a follower sent a fetch after `sent_after`, and so still followed this leader.
    pub(crate) fn confirm(&mut self, broker: BrokerId, sent_after: Duration) {
        if let Some(follower) = self.followers.get_mut(&broker) {
            follower.confirm(sent_after);
        }
    }

    /// Records a follower's fetch, which acknowledges everything before `fetch_offset`.
    pub(crate) fn update_follower_fetch_state(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        fetch_offset: Offset,
        leader_end_offset: Offset,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        // The leader epochs match but the replica is unknown, so the local metadata is stale.
        let follower = self.followers.get_mut(&broker).ok_or(ErrorCode::UnknownLeaderEpoch)?;

        // A fetch from before the broker's last restart may claim records that it has lost
        // (KAFKA-15221).
        if broker_epoch < follower.broker_epoch {
            sometimes!("a fetch from before a restart is refused");
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        follower.update_fetch_state(broker_epoch, fetch_offset, leader_end_offset, now);
        if self.isr.contains(&broker) {
            self.is_cut_off = false;
        }
        Ok(())
    }

    /// Records a fetch at an unchanged offset, for which the caller did not read the log.
    pub(crate) fn update_idle_follower(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        leader_end_offset: Offset,
        at: Duration,
    ) {
        if let Some(follower) = self.followers.get_mut(&broker) {
            follower.update_idle_fetch_state(broker_epoch, leader_end_offset, at);
        }
    }

    /// Whether a follower is an ISR member at `leader_end_offset`, and has reported no stall since.
    pub(crate) fn is_follower_idle(&self, broker: BrokerId, leader_end_offset: Offset) -> bool {
        self.isr.contains(&broker)
            && self.followers.get(&broker).is_some_and(|follower| {
                follower.log_end_offset == Some(leader_end_offset) && !follower.is_stalled()
            })
    }

    /// Records that a follower cannot append at `offset`. A report from before its last restart is
    /// ignored.
    pub(crate) fn follower_stalled(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        offset: Offset,
    ) {
        if let Some(follower) = self.followers.get_mut(&broker)
            && broker_epoch >= follower.broker_epoch
        {
            follower.mark_stalled(offset);
        }
    }

    /// Records the log start offset that a follower reported.
    pub(crate) fn update_follower_log_start_offset(
        &mut self,
        broker: BrokerId,
        log_start_offset: Offset,
    ) {
        if let Some(follower) = self.followers.get_mut(&broker) {
            follower.log_start_offset = Some(log_start_offset);
        }
    }

    /// The log start offsets of the selected followers; -1 if not reported yet.
    pub(crate) fn follower_log_start_offsets(
        &self,
        is_selected: impl Fn(&BrokerId) -> bool,
    ) -> impl Iterator<Item = Offset> {
        self.followers
            .iter()
            .filter(move |(broker, _)| is_selected(broker))
            .map(|(_, follower)| follower.log_start_offset.unwrap_or(Offset(-1)))
    }

    /// The start offset of this leader epoch.
    #[must_use]
    pub fn epoch_start_offset(&self) -> Offset {
        self.epoch_start_offset
    }

    /// The candidate high watermark: the minimum of `local_end` and the followers' log end offsets.
    /// `None` below the minimum ISR, or while an ISR member hasn't fetched in this epoch.
    ///
    /// It covers the maximal ISR (KIP-497) and the caught-up followers that are about to be
    /// proposed. Those could never join the ISR if the high watermark kept moving ahead of them.
    pub(crate) fn high_watermark_candidate(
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

        // Any member of the maximal ISR may be elected, so each must have every committed record.
        let mut replicated_end = local_end;
        for broker in self.maximal_isr().filter(|broker| *broker != self.local) {
            replicated_end = replicated_end.min(self.follower_end_offset(broker)?);
        }

        let candidate_ends = self
            .followers
            .values()
            .filter(|follower| follower.is_isr_candidate && !bug!(HighWatermarkIgnoresPendingIsr))
            .filter_map(|follower| follower.log_end_offset);
        Some(candidate_ends.fold(replicated_end, Offset::min))
    }
}
