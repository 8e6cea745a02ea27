//! The quorum's members, and the log entries that change them.
//!
//! A member is a voter, or an observer, which receives the log but counts in no majority (openraft's
//! learner). An entry adds or removes at most one voter, as in KIP-853. Any majority of the old
//! voters then intersects any majority of the new ones, so no joint configuration is needed, and a
//! leader that crashes leaves nothing to finish. openraft writes such an entry only once the
//! previous one, and an entry of the leader's own term, are committed.

use std::{collections::BTreeSet, sync::Arc};

use openraft::{ChangeMembers, Precondition, metrics::RaftMetrics};
use openraft_rt::WatchReceiver;

use super::{
    Quorum, QuorumInfo, Rejected, VoterEndpoint, VoterKey,
    network::Moved,
    type_config::{Membership, Payload, TypeConfig},
};

/// One change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberChange {
    /// Adds an observer, or changes a member's endpoint.
    SetEndpoint(VoterKey, VoterEndpoint),
    /// Turns an observer into a voter.
    Promote(VoterKey),
    /// Turns a voter into an observer.
    Demote(VoterKey),
    /// Removes these observers.
    Forget(BTreeSet<VoterKey>),
}

/// Whether this node alone is a majority, so that no other leader can exist.
pub(super) fn is_sole_voter(metrics: &RaftMetrics<TypeConfig>) -> bool {
    voter_count(metrics) == 1 && metrics.membership_config.voter_ids().eq([metrics.id])
}

/// This runs at every heartbeat, and `voter_ids` builds a set.
pub(super) fn voter_count(metrics: &RaftMetrics<TypeConfig>) -> usize {
    match &metrics.membership_config.membership().get_joint_config()[..] {
        [voters] => voters.len(),
        _ => metrics.membership_config.voter_ids().count(),
    }
}

/// Whether this node is a voter, or its removal is not known to be committed. Until then the other
/// voters may lack that entry, and be unable to elect a leader among themselves.
pub(super) fn may_lead(metrics: &RaftMetrics<TypeConfig>) -> bool {
    let memberships = [&metrics.membership_config, &metrics.committed_membership_config];
    memberships
        .iter()
        .flat_map(|it| it.membership().get_joint_config())
        .any(|voters| voters.contains(&metrics.id))
}

impl Quorum {
    /// The initial voters, which identify the quorum however its voters change. Empty while this
    /// node has not applied enough of the log to know them.
    pub(crate) fn initial_voters(&self) -> Arc<[VoterKey]> {
        let applied = Arc::clone(&self.published.current().initial_voters);
        if !applied.is_empty() {
            return applied;
        }
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let is_initial = members.log_id().is_some_and(|id| id.index == 0);
        members.voter_ids().filter(|_| is_initial).collect()
    }

    /// Whether the members have ever changed.
    pub(crate) fn have_members_changed(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.log_id().is_some_and(|id| id.index > 0)
    }

    /// Whether the latest change of the members is not known to be committed.
    pub(crate) fn is_change_uncommitted(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.log_id() != metrics.committed_membership_config.log_id()
    }

    /// The address at which this node contacts a member.
    pub(crate) fn endpoint_of(&self, key: VoterKey, in_log: &VoterEndpoint) -> VoterEndpoint {
        self.network.endpoint_of(key, in_log)
    }

    /// Contacts a member at `to` for as long as the log has `from`.
    pub(crate) fn record_move(&self, key: VoterKey, from: VoterEndpoint, to: VoterEndpoint) {
        self.network.moved.lock().insert(key, Moved { from, to });
    }

    /// Contacts a member at its address in the log again.
    pub(crate) fn forget_move(&self, key: VoterKey) {
        self.network.moved.lock().remove(&key);
    }

    /// The recorded moves that the log still lacks. Forgets the others.
    pub(crate) fn pending_moves(&self) -> Vec<(VoterKey, VoterEndpoint)> {
        let info = self.info();
        let mut moved = self.network.moved.lock();
        moved.retain(|key, moved| info.member(key).is_some_and(|it| it.endpoint == moved.from));
        moved.iter().map(|(key, moved)| (*key, moved.to.clone())).collect()
    }

    /// Closes the connections to nodes that are no longer members.
    pub(crate) fn close_unused_links(&self, info: &QuorumInfo) {
        self.network.links.retain(|key| info.member(key).is_some());
    }

    /// Appends a change, and waits until it is committed and applied here.
    ///
    /// # Errors
    /// [`Rejected::NotLeader`] also if another change is uncommitted, or has come first. The entry
    /// may still be committed.
    pub(crate) async fn change_members(&self, change: MemberChange) -> Result<(), Rejected> {
        let current = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let mut voters: BTreeSet<_> = current.voter_ids().collect();
        let changes = match change {
            MemberChange::SetEndpoint(key, endpoint) => {
                Some(ChangeMembers::SetNodes([(key, endpoint)].into()))
            }
            MemberChange::Forget(keys) => Some(ChangeMembers::RemoveNodes(keys)),
            MemberChange::Promote(key) => {
                voters.insert(key);
                None
            }
            MemberChange::Demote(key) => {
                voters.remove(&key);
                None
            }
        };
        let write = async {
            let written = match changes {
                // These leave the voters as they are, so openraft writes a single entry.
                Some(changes) => self.raft.change_membership(changes, true).await,
                None => {
                    let nodes = current.membership().nodes().map(|(key, at)| (*key, at.clone()));
                    let nodes: std::collections::BTreeMap<_, _> = nodes.collect();
                    let members =
                        Membership::new(vec![voters], nodes).map_err(|_| Rejected::NotLeader)?;
                    let unchanged = Precondition::LastMembershipLogId {
                        last_membership_log_id: *current.log_id(),
                    };
                    self.raft.append_membership(members, Payload::Blank, [unchanged]).await
                }
            };
            written.map(drop).map_err(|error| {
                tracing::debug!(%error, "membership change failed");
                Rejected::NotLeader
            })
        };
        tokio::select! {
            biased;
            written = write => written?,
            () = self.wait_for_replacement() => return Err(Rejected::NotLeader),
        }
        // The caller's next step reads the metrics, which openraft publishes after it responds.
        let mut metrics = self.raft.metrics();
        while metrics.borrow_and_update().committed_membership_config.log_id() <= current.log_id() {
            metrics.changed().await.map_err(|_| Rejected::Stopped)?;
        }
        Ok(())
    }
}
