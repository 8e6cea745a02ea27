//! ISR shrink and expansion: the leader proposes changes through AlterPartition, and the controller
//! commits them (KIP-497).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionEpoch, bug};

use super::{ActiveBrokers, Follower, Leader};

/// A proposed ISR change: the content of an AlterPartition request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    /// The new ISR, with the broker epoch of each member's last fetch; -1 if it hasn't fetched in
    /// this leader epoch. The caller fills in the leader's own broker epoch (KIP-903).
    pub isr: BTreeMap<BrokerId, BrokerEpoch>,
    /// The proposer's leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: PartitionEpoch,
}

/// How the leader treats a proposal for which AlterPartition returned an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrRejection {
    /// No controller can have committed the proposal, so the leader drops it.
    Definite,
    /// The controller has newer partition state, which may be this proposal. The proposal stays
    /// pending until that state arrives.
    Outdated,
    /// The outcome is unknown. The proposal stays pending and must be retried unchanged.
    Unknown,
}

impl IsrRejection {
    /// Classifies the error code of an AlterPartition response.
    #[must_use]
    pub fn from_error(error: ErrorCode) -> Self {
        match error {
            // No duplicate of the proposal can be committed later: the replica cannot return with
            // the same broker epoch, or the partition epoch has been bumped.
            ErrorCode::IneligibleReplica => Self::Definite,
            ErrorCode::InvalidUpdateVersion
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::NewLeaderElected
            | ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::InvalidRequest => Self::Outdated,
            _ => Self::Unknown,
        }
    }
}

/// The lag that a follower may have at the time of an ISR check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LagLimit {
    pub(crate) now: Duration,
    /// `replica.lag.time.max.ms`.
    pub(crate) lag_time_max: Duration,
}

impl Leader {
    /// The ISR to propose. `None` if it equals the current ISR, or if a proposal is pending.
    pub(crate) fn target_isr(
        &self,
        log_end_offset: Offset,
        high_watermark: Offset,
        active: &ActiveBrokers,
        lag_limit: LagLimit,
        slow: impl Iterator<Item = BrokerId>,
    ) -> Option<BTreeMap<BrokerId, BrokerEpoch>> {
        // A second proposal would lose track of replicas that the first may have added.
        if self.pending_isr.is_some() {
            return None;
        }

        let mut isr = self.isr.clone();
        self.maybe_shrink_isr(&mut isr, log_end_offset, lag_limit);
        // Without a member that lags, the slow ones may be needed.
        if isr == self.isr {
            isr = &isr - &slow.collect();
        }
        self.maybe_expand_isr(&mut isr, high_watermark, active);
        if isr == self.isr {
            return None;
        }

        // The epochs let the controller refuse a broker that restarted after its fetch (KIP-903).
        let with_epoch = |broker| (broker, self.follower_or_default(broker).broker_epoch);
        Some(isr.into_iter().map(with_epoch).collect())
    }

    /// A follower's progress. Any other broker, such as the leader, counts as never having fetched.
    fn follower_or_default(&self, broker: BrokerId) -> Follower {
        self.followers.get(&broker).map(|follower| **follower).unwrap_or_default()
    }

    /// Whether the members of the ISR are at the log end, and no other follower is fetching.
    pub(crate) fn is_isr_settled(&self, log_end_offset: Offset) -> bool {
        let is_idle = |broker: &BrokerId| {
            *broker == self.local || self.is_follower_idle(*broker, log_end_offset)
        };
        let is_fetching = |follower: &Follower| follower.may_rejoin || follower.is_isr_candidate;

        let mut outside_isr =
            self.followers.iter().filter(|(broker, _)| !self.isr.contains(*broker));
        self.isr.iter().all(is_idle) && !outside_isr.any(|(_, follower)| is_fetching(follower))
    }

    pub(crate) fn has_pending_isr(&self) -> bool {
        self.pending_isr.is_some()
    }

    /// Removes the out-of-sync followers from `isr`.
    fn maybe_shrink_isr(
        &self,
        isr: &mut BTreeSet<BrokerId>,
        log_end_offset: Offset,
        lag_limit: LagLimit,
    ) {
        isr.retain(|broker| {
            *broker == self.local
                || !self.is_follower_out_of_sync(*broker, log_end_offset, lag_limit)
        });
    }

    /// Adds the followers that qualify for the ISR to `isr`.
    fn maybe_expand_isr(
        &self,
        isr: &mut BTreeSet<BrokerId>,
        high_watermark: Offset,
        active: &ActiveBrokers,
    ) {
        for &broker in self.followers.keys() {
            if self.needs_expand_isr(broker, high_watermark, active) {
                isr.insert(broker);
            }
        }
    }

    /// Whether a follower qualifies for the ISR. It must:
    /// - have reached the high watermark, and also the start of this leader epoch, because a new
    ///   leader's high watermark may be stale (KAFKA-7128);
    /// - have fetched in this leader epoch, and since its last removal from the ISR;
    /// - not be stalled;
    /// - be on an active broker, with the broker epoch in which it fetched (KIP-841, KIP-903).
    pub(crate) fn needs_expand_isr(
        &self,
        broker: BrokerId,
        high_watermark: Offset,
        active: &ActiveBrokers,
    ) -> bool {
        let Some(follower) = self.followers.get(&broker) else { return false };
        let Some(end) = follower.log_end_offset else { return false };

        !self.isr.contains(&broker)
            && self.pending_isr.is_none()
            && follower.may_rejoin
            && !follower.is_stalled()
            && end >= high_watermark
            && (end >= self.epoch_start_offset || bug!(ExpandIsrBeforeEpochStart))
            && !self.is_ineligible(broker, active)
    }

    pub(crate) fn any_follower_needs_expand_isr(
        &self,
        high_watermark: Offset,
        active: &ActiveBrokers,
    ) -> bool {
        self.followers.keys().any(|broker| self.needs_expand_isr(*broker, high_watermark, active))
    }

    /// Whether local metadata shows that the controller would reject a follower: its broker is
    /// fenced, is shutting down, or has registered again since the fetch.
    pub(crate) fn is_ineligible(&self, broker: BrokerId, active: &ActiveBrokers) -> bool {
        let fetch_broker_epoch = self.followers.get(&broker).map(|follower| follower.broker_epoch);
        active.get(&broker).copied() != fetch_broker_epoch
    }

    /// Stops the high watermark from waiting for the ISR candidates that match the predicate.
    pub(crate) fn remove_isr_candidates(
        &mut self,
        should_remove: impl Fn(&Self, BrokerId) -> bool,
    ) {
        let candidates = self.followers.iter().filter(|(_, follower)| follower.is_isr_candidate);
        let removed: Vec<_> = candidates
            .map(|(broker, _)| *broker)
            .filter(|broker| should_remove(self, *broker))
            .collect();

        for broker in removed {
            if let Some(follower) = self.followers.get_mut(&broker) {
                follower.is_isr_candidate = false;
            }
        }
    }

    /// Whether a follower is not caught up within `replica.lag.time.max.ms`.
    pub(crate) fn is_follower_out_of_sync(
        &self,
        broker: BrokerId,
        log_end_offset: Offset,
        lag_limit: LagLimit,
    ) -> bool {
        let follower = self.follower_or_default(broker);
        !follower.is_caught_up(log_end_offset, lag_limit.now, lag_limit.lag_time_max)
    }

    /// Records a proposal as pending, until the controller commits or rejects it.
    pub(crate) fn propose_isr(&mut self, isr: BTreeSet<BrokerId>) {
        assert!(isr.contains(&self.local), "the ISR must contain the leader");
        // A second proposal would lose track of replicas that the first may have added.
        assert!(self.pending_isr.is_none(), "an ISR proposal is already pending");
        self.pending_isr = Some(isr);
    }

    /// Drops a rejected proposal. The controller doesn't name the ineligible replica, so every
    /// proposed addition must fetch again first. A dead follower then cannot block the others from
    /// joining.
    pub(crate) fn clear_pending_isr(&mut self) {
        let rejected = self.pending_isr.take().unwrap_or_default();
        for broker in rejected.difference(&self.isr) {
            if let Some(follower) = self.followers.get_mut(broker) {
                follower.on_excluded_from_isr();
            }
        }
    }

    /// The replicas that may be elected leader: the committed ISR plus the pending one, which the
    /// controller may have committed already (KIP-497).
    pub(super) fn maximal_isr(&self) -> impl Iterator<Item = BrokerId> {
        let proposed = self.pending_isr.as_ref();
        let committed = self.isr.iter().filter(move |broker| {
            let stays = proposed.is_none_or(|proposed| proposed.contains(broker));
            stays || !bug!(ShrinkIsrBeforeCommit)
        });
        let joining =
            proposed.into_iter().flatten().filter(|_| !bug!(HighWatermarkIgnoresPendingIsr));
        committed.chain(joining).copied()
    }
}
