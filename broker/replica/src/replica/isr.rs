//! The leader side of replication: follower fetches and ISR changes.

use std::collections::BTreeMap;

use super::*;
use crate::{CommittedIsr, IsrProposal, leader::LagLimit};

impl Replica {
    /// Records a follower's fetch, which acknowledges everything before `fetch_offset`. The caller
    /// has checked the leader epoch, and that the follower's log doesn't diverge (KAFKA-8400).
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, OFFSET_OUT_OF_RANGE; UNKNOWN_LEADER_EPOCH for a
    /// broker that is not in the local assignment.
    pub fn follower_fetched(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        fetch_offset: Offset,
        now: Duration,
    ) -> Result<Option<Advance>, ErrorCode> {
        let before = self.visible_offsets();

        self.leader()?;
        let end = self.log.log_end_offset;
        if fetch_offset > end {
            return Err(ErrorCode::OffsetOutOfRange);
        }

        let active = self.isr_eligible_brokers();
        let leader = self.leader_mut()?;
        leader.update_follower_fetch_state(broker, broker_epoch, fetch_offset, end, now)?;

        // The high watermark must not wait for a follower that the controller would reject.
        leader.remove_isr_candidates(|leader, broker| leader.is_ineligible(broker, &active));
        Ok(self.maybe_increment_high_watermark(before))
    }

    /// Records that a fetch which [`Replica::follower_fetched`] accepted was sent after
    /// `sent_after`. That confirms the leadership as of that time.
    pub fn follower_confirmed(&mut self, broker: BrokerId, sent_after: Duration) {
        if let Ok(leader) = self.leader_mut() {
            leader.confirm(broker, sent_after);
        }
    }

    /// Whether a follower is in the ISR and at the log end. Until either changes, its fetches
    /// change only its fetch times, and [`Replica::idle_follower_fetched`] may record them later.
    #[must_use]
    pub fn is_follower_idle(&self, broker: BrokerId) -> bool {
        self.leader().is_ok_and(|leader| leader.is_follower_idle(broker, self.log.log_end_offset))
    }

    /// Records a fetch that an idle follower sent `at` an earlier time. The caller reports its last
    /// fetch before an append and before it asks for an ISR change. A fetch that is reported again
    /// is ignored.
    pub fn idle_follower_fetched(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        at: Duration,
    ) {
        if let Role::Leader(leader) = &mut self.role {
            leader.update_idle_follower(broker, broker_epoch, self.log.log_end_offset, at);
        }
    }

    /// Records that a follower cannot append at `offset`, as when its disk is full. Until it makes
    /// progress, [`Replica::isr_change`] treats it as lagging. The high watermark still waits for
    /// an ISR member until the controller has committed the shrink, so a false or late report
    /// loses nothing.
    pub fn follower_stalled(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        leader_epoch: LeaderEpoch,
        offset: Offset,
    ) -> Option<Advance> {
        let before = self.visible_offsets();
        if leader_epoch == self.leader_epoch
            && let Role::Leader(leader) = &mut self.role
        {
            leader.follower_stalled(broker, broker_epoch, offset);
        }
        self.maybe_increment_high_watermark(before)
    }

    /// Records the log start offset from a follower's fetch.
    pub fn update_follower_log_start_offset(&mut self, broker: BrokerId, log_start_offset: Offset) {
        if let Role::Leader(leader) = &mut self.role {
            leader.update_follower_log_start_offset(broker, log_start_offset);
        }
    }

    /// The smallest log start offset among the replicas on active brokers (KIP-107) and the bucket.
    /// -1 until each of them has reported one.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        let leader = self.leader()?;

        // A replica that can be elected without the new start would serve deleted records again.
        let must_wait_for =
            |broker: &BrokerId| self.active.contains_key(broker) || self.electable.contains(broker);

        Ok(leader
            .follower_log_start_offsets(must_wait_for)
            .chain(self.tier().and_then(Tier::low_watermark))
            .fold(self.log.log_start_offset, Offset::min))
    }

    /// Whether a follower qualifies for the ISR, so that [`Replica::isr_change`] would add it.
    #[must_use]
    pub fn needs_expand_isr(&self, broker: BrokerId) -> bool {
        let Ok(leader) = self.leader() else { return false };
        leader.needs_expand_isr(broker, self.high_watermark, &self.isr_eligible_brokers())
    }

    /// Whether a follower qualifies for the ISR, or a slow one has to leave it.
    #[must_use]
    pub fn is_isr_change_due(&self) -> bool {
        let Ok(leader) = self.leader() else { return false };
        leader.any_follower_needs_expand_isr(self.high_watermark, &self.isr_eligible_brokers())
            || self.dispensable_followers().any(|broker| leader.isr().contains(&broker))
    }

    /// Sets the replicas whose disks are slow. The caller runs [`Replica::update_active_brokers`] next.
    pub fn set_slow_replicas(&mut self, slow: Vec<BrokerId>) {
        self.slow_replicas = slow;
    }

    /// The followers that stay out of the ISR, because every commit would wait for their slow disks. That
    /// needs enough other members to take writes, and at least two, so that no record has a single copy.
    fn dispensable_followers(&self) -> impl Iterator<Item = BrokerId> {
        let is_slow = |broker: &&BrokerId| self.slow_replicas.contains(broker);
        let has_enough_others = |leader: &Leader| {
            let others = leader.isr().iter().filter(|broker| !is_slow(broker)).count();
            others >= self.min_insync_replicas().max(2)
        };

        let are_dispensable = !self.slow_replicas.is_empty()
            && (self.config.acknowledge_synced || self.transactional_end > Offset(0))
            && self.leader().is_ok_and(has_enough_others);

        // A reassignment ends only once its new replicas have been in the ISR.
        let is_adding = |broker: &BrokerId| {
            self.assignment().is_some_and(|assignment| assignment.adding_replicas.contains(broker))
        };
        let slow = self.slow_replicas.iter().copied();
        slow.filter(move |broker| are_dispensable && *broker != self.local && !is_adding(broker))
    }

    /// The brokers that may join the ISR.
    fn isr_eligible_brokers(&self) -> Arc<ActiveBrokers> {
        let mut eligible = Arc::clone(&self.active);
        for broker in self.dispensable_followers() {
            Arc::make_mut(&mut eligible).remove(&broker);
        }
        eligible
    }

    /// Updates the set of active brokers. A broker with a damaged replica counts as inactive,
    /// unless writes need it in the ISR.
    pub fn update_active_brokers(&mut self, mut active: Arc<ActiveBrokers>) -> Option<Advance> {
        for broker in self.damage.kept_out_of_isr(self.min_insync_replicas()) {
            Arc::make_mut(&mut active).remove(broker);
        }

        self.active = active;

        let (before, eligible) = (self.visible_offsets(), self.isr_eligible_brokers());
        if let Role::Leader(leader) = &mut self.role {
            leader.remove_isr_candidates(|leader, broker| leader.is_ineligible(broker, &eligible));
        }
        self.maybe_increment_high_watermark(before)
    }

    /// Stops the high watermark from waiting for ISR candidates that have lagged for longer than
    /// `replica.lag.time.max.ms`.
    pub fn expire_isr_candidates(
        &mut self,
        now: Duration,
        lag_time_max: Duration,
    ) -> Option<Advance> {
        let before = self.visible_offsets();
        let end = self.log.log_end_offset;
        let lag_limit = LagLimit { now, lag_time_max };

        if let Role::Leader(leader) = &mut self.role {
            leader.remove_isr_candidates(|leader, broker| {
                leader.is_follower_out_of_sync(broker, end, lag_limit)
            });
        }
        self.maybe_increment_high_watermark(before)
    }

    /// Whether the periodic ISR checks must visit this replica. If not, time alone cannot give
    /// [`Replica::isr_change`] or [`Replica::expire_isr_candidates`] an effect.
    #[must_use]
    pub fn needs_isr_checks(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        !leader.is_isr_settled(self.log.log_end_offset) || self.recovery_end(leader).is_some()
    }

    /// The ISR change to propose: a shrink by lagging or slow followers, and an expansion by caught-up ones.
    /// `None` if no change is needed, a proposal is pending, or this replica is not the leader.
    #[must_use]
    pub fn isr_change(&self, now: Duration, lag_time_max: Duration) -> Option<IsrProposal> {
        let leader = self.leader().ok()?;

        let lag_limit = LagLimit { now, lag_time_max };
        let (eligible, end) = (self.isr_eligible_brokers(), self.log.log_end_offset);
        let isr = leader
            .target_isr(
                end,
                self.high_watermark,
                &eligible,
                lag_limit,
                self.dispensable_followers(),
            )
            .or_else(|| self.recovery_end(leader))?;

        let partition_epoch = self.partition_epoch()?;
        Some(IsrProposal { isr, leader_epoch: self.leader_epoch, partition_epoch })
    }

    /// The ISR with which the leader of a tiered partition ends its recovery (KIP-704), without
    /// waiting for a follower. Until then the partition counts as offline, and each later election
    /// waits for the object store.
    fn recovery_end(&self, leader: &Leader) -> Option<BTreeMap<BrokerId, BrokerEpoch>> {
        let is_recovering = self.assignment().is_some_and(|assignment| assignment.is_recovering);
        if self.tier.is_none() || !is_recovering || leader.has_pending_isr() {
            return None;
        }

        // The caller fills in the leader's broker epoch.
        Some(BTreeMap::from([(self.local, BrokerEpoch(-1))]))
    }

    /// Records the ISR of an AlterPartition response, ahead of the metadata image that will contain
    /// it. The caller runs [`Replica::update_role`] next.
    pub fn isr_committed(
        &mut self,
        proposal: &IsrProposal,
        committed: CommittedIsr,
    ) -> Option<Advance> {
        if committed.is_unchanged(proposal) {
            return self.isr_rejected(proposal.leader_epoch, proposal.partition_epoch);
        }

        // Without an early assignment, the proposal stays pending until the image arrives.
        let current = self.assignment()?;
        let early = committed.early_assignment(current, self.effective_min_insync_replicas())?;
        self.receive(early);
        None
    }

    /// Records that an ISR was proposed to the controller. While the proposal is pending, the high
    /// watermark waits for both the old and the new members.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn isr_proposed(&mut self, isr: BTreeSet<BrokerId>) -> Result<Option<Advance>, ErrorCode> {
        let before = self.visible_offsets();
        self.leader_mut()?.propose_isr(isr);
        Ok(self.maybe_increment_high_watermark(before))
    }

    /// Drops a proposal that the controller definitely rejected, unless newer partition state has
    /// arrived since. A timeout is not a rejection: the proposal may still be committed.
    pub fn isr_rejected(
        &mut self,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
    ) -> Option<Advance> {
        let before = self.visible_offsets();
        let is_latest =
            leader_epoch == self.leader_epoch && Some(partition_epoch) == self.partition_epoch();
        if is_latest && let Role::Leader(leader) = &mut self.role {
            leader.clear_pending_isr();
        }
        self.maybe_increment_high_watermark(before)
    }
}
