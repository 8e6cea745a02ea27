//! The data loss that replication permits.
//!
//! A committed record may vanish only by an election that the rules know to be dangerous, and none
//! but the leader elected by it may lack records:
//!
//! - an unclean election, where that is allowed (`unclean-only-if-allowed` sees to it);
//! - the election of the last known leader (KIP-966), if at least as many replicas as must be in
//!   sync have stopped uncleanly since they were last in sync, and one of them has really forgotten
//!   something: killing processes alone must not cost anything.
//!
//! Either election passes over all other replicas, whatever they have. Until enough of them are in sync
//! again, fewer than the minimum hold what was committed, and it's enough that those stop.

use std::collections::BTreeMap;

use protocol::{BrokerId, LeaderEpoch};

/// How a leader came to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Election {
    /// It was in sync.
    InSync,
    /// It was eligible (KIP-966).
    Eligible,
    /// Nobody was either, and it led last.
    LastKnown,
    /// It was none of these.
    Unclean,
}

/// What a partition may lose, and what it has lost.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses {
    /// Brokers that stopped uncleanly since they were last in sync, and whether they may have forgotten what
    /// they had: their power was lost, or their disk failed.
    stopped_uncleanly: BTreeMap<BrokerId, bool>,
    /// The dangerous election whose leader hasn't come to lead yet.
    dangerous: Option<(LeaderEpoch, Election)>,
    /// The most that were in sync at once since the last dangerous election, if there was one.
    in_sync_since: Option<usize>,
    /// What leaders of earlier epochs do is worth nothing: they were passed over.
    pub(crate) void_before: LeaderEpoch,
}

impl Losses {
    pub(crate) fn stopped_uncleanly(&mut self, broker: BrokerId, may_have_forgotten: bool) {
        *self.stopped_uncleanly.entry(broker).or_default() |= may_have_forgotten;
    }

    /// A broker has joined those in sync, who are so many with it.
    pub(crate) fn is_in_sync_again(&mut self, broker: BrokerId, in_sync: usize) {
        self.stopped_uncleanly.remove(&broker);
        self.in_sync_since = self.in_sync_since.map(|most| most.max(in_sync));
    }

    pub(crate) fn elected(&mut self, leader_epoch: LeaderEpoch, election: Election) {
        if election < Election::LastKnown {
            return;
        }
        let worst = self.dangerous.map_or(election, |(_, before)| before.max(election));
        self.dangerous = Some((leader_epoch, worst));
        if worst == Election::Unclean {
            self.void_before = leader_epoch;
        }
    }

    /// Whether a dangerous election is open: who has what will be known when its leader leads.
    pub(crate) fn is_open(&self) -> bool {
        self.dangerous.is_some()
    }

    /// Whether a leader of that epoch may lack what was committed.
    pub(crate) fn permit(&self, leader_epoch: LeaderEpoch, min_insync_replicas: usize) -> bool {
        let holders = min_insync_replicas.min(self.in_sync_since.unwrap_or(usize::MAX));
        self.dangerous.is_some_and(|(since, election)| {
            leader_epoch >= since
                && (election == Election::Unclean
                    || self.stopped_uncleanly.len() >= holders
                        && self
                            .stopped_uncleanly
                            .values()
                            .any(|may_have_forgotten| *may_have_forgotten))
        })
    }

    /// A leader of that epoch leads: what it has is the truth from now on.
    pub(crate) fn settled(&mut self, leader_epoch: LeaderEpoch) {
        if self.dangerous.is_some_and(|(since, _)| leader_epoch >= since) {
            self.dangerous = None;
            self.void_before = self.void_before.max(leader_epoch);
            self.stopped_uncleanly.clear();
            self.in_sync_since = Some(1);
        }
    }
}
