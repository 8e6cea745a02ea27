//! The leader side of a partition: follower fetch state, and ISR shrink and expand.

use std::{sync::Arc, time::Duration};

use base::runtime::{log::debug, observer::Event};
use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch};
use replica::{ActiveBrokers, Assignment, CommittedIsr, IsrProposal};
use tokio::time::Instant;

use super::Partition;

/// A follower's broker id and broker epoch, from its Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    pub broker: BrokerId,
    pub epoch: BrokerEpoch,
}

/// The follower that sent a Fetch request, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchOrigin {
    pub follower: Follower,
    /// A time after which the follower certainly sent the request.
    pub sent_after: Option<Instant>,
}

impl Partition {
    pub fn is_leader(&self) -> bool {
        self.state().replica.leader().is_ok()
    }

    /// Whether this broker leads the partition in that leader epoch.
    pub fn is_leader_in(&self, epoch: LeaderEpoch) -> bool {
        let state = self.state();
        state.replica.leader().is_ok() && state.replica.leader_epoch() == epoch
    }

    /// Returns an ISR shrink or expansion to send to the controller, if one is due, and marks it as
    /// pending.
    pub(crate) fn propose_isr(&self, lag_time_max: Duration) -> Option<IsrProposal> {
        let mut state = self.state();
        state.record_idle_fetches();
        let now = state.age();
        let advance = state.replica.expire_isr_candidates(now, lag_time_max);
        state.on_external_advance(advance);
        let recovery_end =
            || state.replica.recovery_end().filter(|_| state.has_recovery_to_report());
        let proposal = state.replica.isr_change(now, lag_time_max).or_else(recovery_end)?;
        let isr = proposal.isr.keys().copied().collect();
        state.observer.emit(&Event::IsrProposed { isr: &isr, leader_epoch: proposal.leader_epoch });
        let advance = state.replica.isr_proposed(isr).ok()?;
        state.on_external_advance(advance);
        Some(proposal)
    }

    /// Handles the controller's definite rejection of a proposal.
    pub(crate) fn handle_isr_rejected(&self, proposal: &IsrProposal) {
        let mut state = self.state();
        let IsrProposal { leader_epoch, partition_epoch, .. } = *proposal;
        let advance = state.replica.isr_rejected(leader_epoch, partition_epoch);
        state.on_external_advance(advance);
    }

    /// Applies the ISR from an AlterPartition response, ahead of the metadata image that will
    /// contain it.
    pub(crate) fn handle_isr_committed(&self, proposal: &IsrProposal, committed: CommittedIsr) {
        if committed.is_unchanged(proposal) {
            return self.handle_isr_rejected(proposal);
        }
        let mut state = self.state();
        let Some(current) = &state.assignment else { return };
        let min_insync_replicas = state.replica.effective_min_insync_replicas();
        if let Some(assignment) = committed.early_assignment(current, min_insync_replicas) {
            self.apply_assignment(&mut state, &assignment);
        }
    }

    /// Updates the set of active brokers. Returns whether a follower may now join the ISR: it may
    /// have caught up before this broker learned that it was unfenced.
    pub(crate) fn brokers_changed(&self, active: &Arc<ActiveBrokers>) -> bool {
        let mut state = self.state();
        let eligible = state.eligible(active);
        let advance = state.replica.update_active_brokers(eligible);
        state.on_external_advance(advance);
        state.replica.any_follower_needs_expand_isr()
    }

    /// Records a follower's fetch offset. Returns whether the follower may now join the ISR.
    pub(super) fn update_follower_fetch_state(
        state: &mut super::PartitionState,
        origin: FetchOrigin,
        fetch_offset: protocol::Offset,
    ) -> Result<bool, ErrorCode> {
        state.record_idle_fetches();
        let now = state.age();
        let FetchOrigin { follower: Follower { broker, epoch }, sent_after } = origin;
        let high_watermark = state.replica.high_watermark();
        let fetch_offset =
            state.replica.producers().acknowledged_offset(fetch_offset, high_watermark);
        let advance = state.replica.follower_fetched(broker, epoch, fetch_offset, now)?;
        if let Some(sent_after) = sent_after.and_then(|at| now.checked_sub(at.elapsed())) {
            state.replica.follower_confirmed(broker, sent_after);
        }
        let fetched =
            Event::FollowerFetched { follower: broker, broker_epoch: epoch, fetch_offset };
        state.observer.emit(&fetched);
        state.on_external_advance(advance);
        Ok(state.replica.needs_expand_isr(broker))
    }

    /// Applies an assignment, or leaves it to the end of the truncation in progress.
    pub(super) fn apply_or_defer(&self, state: &mut super::PartitionState, assignment: Assignment) {
        if state.log.is_truncating() {
            state.deferred_assignment.get_or_insert(assignment);
        } else {
            self.apply_assignment(state, &assignment);
        }
    }

    pub(super) fn apply_assignment(
        &self,
        state: &mut super::PartitionState,
        assignment: &Assignment,
    ) {
        if !state.hold_assignment(assignment) {
            self.take_role(state, assignment);
        }
        state.update_tier_role();
        state.follow_source_start();
    }

    fn take_role(&self, state: &mut super::PartitionState, assignment: &Assignment) {
        let before = state.assignment.take();
        if !state.assign(assignment) {
            state.assignment = before;
            return;
        }
        self.check_lost_tail(state);
        let Assignment { leader, leader_epoch, partition_epoch, isr, .. } = assignment;
        if *leader >= BrokerId(0) {
            // From here on, this leader's log defines the committed records.
            state.damage.committed_end = protocol::Offset(0);
        }
        if let (Some(before), Ok(_)) = (&before, state.replica.leader()) {
            self.count_isr_change(&before.isr, isr);
        }
        if before.as_ref().is_none_or(|before| before.leader_epoch != *leader_epoch) {
            debug!(partition = %self.name, %leader, %leader_epoch, "leader epoch started");
        } else if state.replica.leader().is_ok()
            && let Some(before) = before.filter(|before| before.isr != *isr)
        {
            let high_watermark = state.replica.high_watermark();
            debug!(
                partition = %self.name,
                before = ?before.isr.iter().map(|broker| broker.0).collect::<Vec<_>>(),
                isr = ?isr.iter().map(|broker| broker.0).collect::<Vec<_>>(),
                %high_watermark,
                %leader_epoch,
                %partition_epoch,
                "ISR changed"
            );
        }
    }
}
