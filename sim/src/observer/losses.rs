//! The data loss that replication permits.
//!
//! Only an unsafe election may lose committed records, and only the leader that it elects may lack
//! them. There are three kinds:
//!
//! - An unclean election. `unclean-only-if-allowed` checks that it is allowed.
//! - The election of the last known leader (KIP-966), if at least `min.insync.replicas` replicas
//!   have shut down uncleanly since they were last in the ISR, and one of them may really have lost
//!   data. Process kills alone must lose nothing. An election counts as this kind if all logs together
//!   show that committed records are lost. So does one whose leader lacks committed records because it
//!   took the log of a former ELR member as complete, although that broker's disks were rolled back.
//! - The election of the most complete log of all replicas, under the same condition. It loses only
//!   records that no replica has any more, which `best-copy-leads` checks. The election of a disaster
//!   recovery that has all reports is of this kind, if its leader lacks committed records.
//!
//! All kinds discard the logs of all other replicas. Until the ISR has grown again, fewer replicas
//! than the minimum hold the committed records, so fewer unclean shutdowns suffice.
//!
//! In a run without the fault budget, every unsafe election may lose records.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, LeaderEpoch};

/// The kinds of leader election, from the safest to the least safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Election {
    /// The leader was in the ISR.
    InSync,
    /// The leader was in the ELR (KIP-966).
    Eligible,
    /// The ISR and the ELR were empty, and the logs of all replicas were compared.
    MostComplete,
    /// The ISR and the ELR had no candidate, and the last known leader was elected, or the best of
    /// logs that are all known to be incomplete.
    LastKnown,
    /// Any other replica was elected.
    Unclean,
}

/// The state that determines which data a partition may lose.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses {
    /// The brokers that shut down uncleanly since they were last in the ISR. The value is whether
    /// they may have lost data, through a power loss or a disk failure.
    stopped_uncleanly: BTreeMap<BrokerId, bool>,
    /// The brokers whose disks were rolled back since they last joined the ISR.
    rolled_back: BTreeSet<BrokerId>,
    /// The unsafe election whose leader has not taken over yet.
    unsafe_election: Option<(LeaderEpoch, Election)>,
    /// The largest ISR size since the last unsafe election, if there was one.
    isr_size_max: Option<usize>,
    /// An unsafe election has invalidated the actions of leaders before this epoch.
    pub(crate) void_before: LeaderEpoch,
    /// The brokers that a reassignment removed. Their failures excuse no loss.
    pub(crate) former_replicas: BTreeSet<BrokerId>,
    /// The replicas that have been closed ever since the partition lost its leader. The controller
    /// cannot know their logs.
    pub(crate) unseen_replicas: BTreeSet<BrokerId>,
}

impl Losses {
    pub(crate) fn stopped_uncleanly(&mut self, broker: BrokerId, may_have_lost_data: bool) {
        if !self.former_replicas.contains(&broker) {
            *self.stopped_uncleanly.entry(broker).or_default() |= may_have_lost_data;
        }
    }

    pub(crate) fn rolled_back(&mut self, broker: BrokerId) {
        self.rolled_back.insert(broker);
    }

    /// Whether one of these brokers may have lost synced records without a sign of damage.
    pub(crate) fn is_any_rolled_back(&self, brokers: &[BrokerId]) -> bool {
        brokers.iter().any(|broker| self.rolled_back.contains(broker))
    }

    /// Records that a broker has joined the ISR, which now has `isr_size` members.
    pub(crate) fn rejoined_isr(&mut self, broker: BrokerId, isr_size: usize) {
        self.stopped_uncleanly.remove(&broker);
        self.rolled_back.remove(&broker);
        self.isr_size_max = self.isr_size_max.map(|most| most.max(isr_size));
    }

    /// Records that a running broker was elected. Its log is the reference from now on.
    pub(crate) fn leads(&mut self, broker: BrokerId) {
        self.rolled_back.remove(&broker);
    }

    pub(crate) fn elected(&mut self, leader_epoch: LeaderEpoch, election: Election) {
        if election < Election::MostComplete {
            return;
        }
        let worst = self.unsafe_election.map_or(election, |(_, before)| before.max(election));
        self.unsafe_election = Some((leader_epoch, worst));
        if worst == Election::Unclean {
            self.void_before = leader_epoch;
        }
    }

    /// Whether an unsafe election is pending. Its losses are unknown until the new leader takes
    /// over.
    pub(crate) fn is_election_pending(&self) -> bool {
        self.unsafe_election.is_some()
    }

    /// The leader epoch of the pending unsafe election.
    pub(crate) fn pending_since(&self) -> Option<LeaderEpoch> {
        self.unsafe_election.map(|(since, _)| since)
    }

    /// Whether all pending unsafe elections have compared the logs of all replicas.
    pub(crate) fn has_compared_all_logs(&self) -> bool {
        self.unsafe_election.is_some_and(|(_, election)| election == Election::MostComplete)
    }

    /// Whether the leader of an unsafe election has ever taken over.
    pub(crate) fn had_unsafe_election(&self) -> bool {
        self.isr_size_max.is_some()
    }

    /// Whether the leader of this epoch may lack committed records.
    pub(crate) fn permits_loss(
        &self,
        leader_epoch: LeaderEpoch,
        min_insync_replicas: usize,
    ) -> bool {
        let holders = min_insync_replicas.min(self.isr_size_max.unwrap_or(usize::MAX));
        self.unsafe_election.is_some_and(|(since, election)| {
            leader_epoch >= since
                && (election == Election::Unclean
                    || self.stopped_uncleanly.len() >= holders
                        && self
                            .stopped_uncleanly
                            .values()
                            .any(|may_have_lost_data| *may_have_lost_data))
        })
    }

    /// Records that the leader of this epoch has taken over. Its log now defines the committed
    /// records.
    pub(crate) fn settled(&mut self, leader_epoch: LeaderEpoch) {
        if self.unsafe_election.is_some_and(|(since, _)| leader_epoch >= since) {
            self.unsafe_election = None;
            self.void_before = self.void_before.max(leader_epoch);
            self.stopped_uncleanly.clear();
            self.isr_size_max = Some(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_counts_until_the_broker_rejoins_the_isr_or_leads() {
        let [first, second, third] = [1, 2, 3].map(BrokerId);
        let mut losses = Losses::default();
        losses.stopped_uncleanly(third, true);
        losses.rolled_back(first);
        losses.rolled_back(second);
        assert!(!losses.is_any_rolled_back(&[third]), "a power loss keeps synced records");

        losses.leads(first);
        assert!(!losses.is_any_rolled_back(&[first]));
        assert!(losses.is_any_rolled_back(&[first, second]));

        losses.rejoined_isr(second, 2);
        assert!(!losses.is_any_rolled_back(&[first, second]));
    }
}
