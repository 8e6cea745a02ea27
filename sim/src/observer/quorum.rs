//! The model of the metadata log: the image that every node must reach at each index.

use std::collections::{BTreeMap, BTreeSet};

use controller::{HardState, Milestone};
use metadata::ClusterImage;
use protocol::{BrokerEpoch, BrokerId, TopicId};

/// The committed metadata, and the state of each controller.
#[derive(Debug, Default)]
pub(crate) struct Quorum {
    /// The latest committed image.
    pub(crate) image: ClusterImage,
    /// The index of that image. `None` before the first entry.
    pub(crate) index: Option<u64>,
    /// The result of each entry, as reported by the first controller to apply it.
    entries: BTreeMap<u64, Outcome>,
    /// The indexes of each controller's current process.
    pub(crate) progress: BTreeMap<BrokerId, Progress>,
    /// The latest term with an active controller, and that controller.
    pub(crate) active: Option<(u64, BrokerId)>,
    /// The persistent state that each voter has reported.
    pub(crate) voter_states: BTreeMap<BrokerId, VoterState>,
    /// The number of voters, until a membership entry is known.
    pub(crate) voters: usize,
    /// The latest applied membership entry: its index and voters.
    applied_voters: Option<(u64, Vec<BrokerId>)>,
    /// The later membership entries in any controller's log.
    pending_voters: BTreeSet<(u64, Vec<BrokerId>)>,
    /// The ids of all topics, including deleted ones.
    pub(crate) topic_ids: BTreeSet<TopicId>,
    /// The highest broker epoch assigned so far.
    pub(crate) last_broker_epoch: BrokerEpoch,
    /// The epoch of each broker's latest registration, even if it is unregistered since.
    pub(crate) broker_epochs: BTreeMap<BrokerId, BrokerEpoch>,
}

/// A controller's applied, commit, snapshot and purge indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) applied: Option<u64>,
    pub(crate) committed: Option<u64>,
    pub(crate) in_snapshot: Option<u64>,
    pub(crate) purged: Option<u64>,
}

impl Progress {
    pub(crate) fn reach(&mut self, milestone: Milestone, index: u64) {
        let known = match milestone {
            Milestone::Committed => &mut self.committed,
            Milestone::InSnapshot => &mut self.in_snapshot,
            Milestone::Purged => &mut self.purged,
        };
        *known = (*known).max(Some(index));
    }
}

/// A voter's persistent state: its last vote and the end of its log. `lost` is the log end on a
/// lost disk, which still counted towards earlier commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoterState {
    pub(crate) vote: Option<HardState>,
    pub(crate) log_end: Option<HardState>,
    lost: Option<HardState>,
}

impl VoterState {
    pub(crate) fn update(&mut self, hard_state: HardState) {
        match hard_state {
            HardState::Vote { .. } => self.vote = Some(hard_state),
            HardState::LogEnd { .. } => self.log_end = Some(hard_state),
        }
    }

    /// The index after the last entry.
    pub(crate) fn end(&self) -> u64 {
        match self.log_end {
            Some(HardState::LogEnd { end, .. }) => end,
            _ => 0,
        }
    }

    /// Whether the voter may have, or have had, this entry.
    pub(crate) fn may_have(&self, term: u64, index: u64) -> bool {
        [self.log_end, self.lost].into_iter().any(|log_end| match log_end {
            Some(HardState::LogEnd { term: last_term, end }) => {
                index + 1 < end || (index + 1 == end && last_term == term)
            }
            _ => false,
        })
    }
}

/// The term of an entry, and the digest of the image after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// `None` for an image that was only seen restored.
    pub(crate) term: Option<u64>,
    pub(crate) digest: u64,
}

impl Quorum {
    pub(crate) fn new(voters: usize) -> Self {
        Self { voters, ..Self::default() }
    }

    /// The voters of the latest applied membership entry.
    pub(crate) fn applied_voters(&self) -> impl Iterator<Item = BrokerId> {
        self.applied_voters.iter().flat_map(|(_, voters)| voters.iter().copied())
    }

    pub(crate) fn progress_of(&self, node: BrokerId) -> Progress {
        self.progress.get(&node).copied().unwrap_or_default()
    }

    pub(crate) fn update_voter(&mut self, node: BrokerId, hard_state: HardState) {
        self.voter_states.entry(node).or_default().update(hard_state);
    }

    pub(crate) fn voters_appended(&mut self, index: u64, voters: &[BrokerId]) {
        if self.applied_voters.as_ref().is_none_or(|(applied, _)| index > *applied) {
            self.pending_voters.insert((index, voters.to_vec()));
        }
    }

    pub(crate) fn voters_applied(&mut self, index: u64, voters: &[BrokerId]) {
        if self.applied_voters.as_ref().is_none_or(|(applied, _)| index >= *applied) {
            self.applied_voters = Some((index, voters.to_vec()));
            self.pending_voters.retain(|(pending, _)| *pending > index);
        }
    }

    /// The controllers that may have, or have had, this entry.
    pub(crate) fn holders(&self, term: u64, index: u64) -> Vec<BrokerId> {
        let holders = self.voter_states.iter().filter(|(_, state)| state.may_have(term, index));
        holders.map(|(node, _)| *node).collect()
    }

    /// The voter sets with which a leader may commit now: it counts those of its last membership
    /// entry, committed or not.
    pub(crate) fn voter_sets(&self) -> Vec<&[BrokerId]> {
        let entries = self.applied_voters.iter().chain(&self.pending_voters);
        entries.map(|(_, voters)| voters.as_slice()).collect()
    }

    /// Whether `nodes` include a majority of one of the [`Self::voter_sets`].
    pub(crate) fn is_majority(&self, nodes: &[BrokerId]) -> bool {
        let sets = self.voter_sets();
        let has_majority = |voters: &&[BrokerId]| {
            voters.iter().filter(|voter| nodes.contains(voter)).count() > voters.len() / 2
        };
        if sets.is_empty() { nodes.len() > self.voters / 2 } else { sets.iter().any(has_majority) }
    }

    /// Records that a voter lost its disk, and with it all persistent state.
    pub(crate) fn voter_lost_disk(&mut self, node: BrokerId) {
        let state = self.voter_states.entry(node).or_default();
        *state = VoterState { lost: state.log_end.or(state.lost), ..VoterState::default() };
    }

    /// The last known entry at or before `index`.
    pub(crate) fn at(&self, index: u64) -> Option<(u64, Outcome)> {
        let (index, outcome) = self.entries.range(..=index).next_back()?;
        Some((*index, *outcome))
    }

    /// Whether any controller has applied this index.
    pub(crate) fn is_applied(&self, index: u64) -> bool {
        self.index.is_some_and(|last| index <= last)
    }

    pub(crate) fn record(&mut self, index: u64, outcome: Outcome, image: &ClusterImage) {
        self.entries.insert(index, outcome);
        if !self.is_applied(index) {
            self.index = Some(index);
            self.topic_ids.extend(image.topics().iter().map(|topic| topic.id));
            self.last_broker_epoch = self.last_broker_epoch.max(image.brokers().last_epoch());
            self.broker_epochs.extend(image.brokers().iter().map(|known| (known.id, known.epoch)));
            self.image = image.clone();
        }
    }
}
