//! The leader side of replication: follower fetches and ISR changes.

use super::*;
use crate::IsrProposal;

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
        let before = self.visible();
        self.leader()?;
        let end = self.log.log_end_offset;
        if fetch_offset > end {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let active = Arc::clone(&self.active);
        let leader = self.leader_mut()?;
        leader.follower_fetched(broker, broker_epoch, fetch_offset, end, now)?;
        leader.stop_awaiting(|leader, broker| leader.is_ineligible(broker, &active));
        Ok(self.advance(before))
    }

    /// A follower reports that it cannot append at an offset, as when its disk is full. Until it makes progress,
    /// [`Replica::isr_change`] treats it as lagging. The high watermark still waits for an ISR member until the
    /// controller has committed the shrink, so a false or late report loses nothing.
    pub fn follower_stalled(
        &mut self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        leader_epoch: LeaderEpoch,
        offset: Offset,
    ) -> Option<Advance> {
        let before = self.visible();
        if leader_epoch == self.leader_epoch
            && let Role::Leader(leader) = &mut self.role
        {
            leader.follower_stalled(broker, broker_epoch, offset);
        }
        self.advance(before)
    }

    /// Records the log start offset from a follower's fetch.
    pub fn follower_begins_at(&mut self, broker: BrokerId, log_start_offset: Offset) {
        if let Role::Leader(leader) = &mut self.role {
            leader.follower_begins_at(broker, log_start_offset);
        }
    }

    /// The smallest log start offset among the replicas on active brokers (KIP-107). -1 until each
    /// of them has reported one.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        let leader = self.leader()?;
        Ok(leader.followers_begin_at(&self.active).fold(self.log.log_start_offset, Offset::min))
    }

    /// Whether a follower qualifies for the ISR, so that [`Replica::isr_change`] would add it.
    #[must_use]
    pub fn may_join_isr(&self, broker: BrokerId) -> bool {
        let leader = self.leader();
        leader.is_ok_and(|leader| leader.may_join(broker, self.high_watermark, &self.active))
    }

    /// Whether any follower qualifies for the ISR.
    #[must_use]
    pub fn may_anyone_join_isr(&self) -> bool {
        let leader = self.leader();
        leader.is_ok_and(|leader| leader.may_anyone_join(self.high_watermark, &self.active))
    }

    /// Updates the set of active brokers.
    pub fn brokers_changed(&mut self, active: Arc<ActiveBrokers>) -> Option<Advance> {
        let before = self.visible();
        if let Role::Leader(leader) = &mut self.role {
            leader.stop_awaiting(|leader, broker| leader.is_ineligible(broker, &active));
        }
        self.active = active;
        self.advance(before)
    }

    /// Stops the high watermark from waiting for ISR candidates that have lagged for longer than
    /// `replica.lag.time.max.ms`.
    pub fn time_passed(&mut self, now: Duration, lag_time_max: Duration) -> Option<Advance> {
        let before = self.visible();
        let end = self.log.log_end_offset;
        if let Role::Leader(leader) = &mut self.role {
            leader.stop_awaiting(|leader, broker| leader.lags(broker, end, (now, lag_time_max)));
        }
        self.advance(before)
    }

    /// The ISR change to propose: a shrink by lagging followers and an expansion by caught-up ones.
    /// `None` if no change is needed, a proposal is pending, or this replica is not the leader.
    #[must_use]
    pub fn isr_change(&self, now: Duration, lag_time_max: Duration) -> Option<IsrProposal> {
        let leader = self.leader().ok()?;
        let (end, high_watermark) = (self.log.log_end_offset, self.high_watermark);
        let isr = leader.wanted_isr(end, high_watermark, &self.active, (now, lag_time_max))?;
        let partition_epoch = self.partition_epoch?;
        Some(IsrProposal { isr, leader_epoch: self.leader_epoch, partition_epoch })
    }

    /// Records that an ISR was proposed to the controller. While the proposal is pending, the high
    /// watermark waits for both the old and the new members.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn isr_proposed(&mut self, isr: BTreeSet<BrokerId>) -> Result<Option<Advance>, ErrorCode> {
        let before = self.visible();
        self.leader_mut()?.propose_isr(isr);
        Ok(self.advance(before))
    }

    /// Drops a proposal that the controller definitely rejected, unless newer partition state has
    /// arrived since. A timeout is not a rejection: the proposal may still be committed.
    pub fn isr_refused(
        &mut self,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
    ) -> Option<Advance> {
        let before = self.visible();
        let is_latest =
            leader_epoch == self.leader_epoch && Some(partition_epoch) == self.partition_epoch;
        if is_latest && let Role::Leader(leader) = &mut self.role {
            leader.withdraw_isr();
        }
        self.advance(before)
    }
}
