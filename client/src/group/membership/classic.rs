//! The classic group protocol: all members send JoinGroup, the leader computes the assignment, and
//! SyncGroup distributes it. Any membership change makes all members rejoin.

mod requests;
mod responses;

use protocol::api::{join_group::JoinGroupResponseMember, sync_group::SyncGroupRequestAssignment};

use super::*;
use crate::assignor::{LastAssignment, Topics};

#[derive(Debug, Default)]
pub(super) struct Classic {
    /// The subscribed topics in the last JoinGroup request.
    joined_topics: BTreeSet<TopicName>,
    /// The name of the assignor that the group selected.
    assignor: String,
    stage: Stage,
    /// Whether a JoinGroup request is in flight.
    pub(super) is_joining: bool,
    /// The reason to rejoin, if a rejoin is needed.
    pub(super) rejoin_reason: Option<&'static str>,
    last_assignment: LastAssignment,
    /// Set on the leader: the metadata that it used for the assignment.
    assignment_metadata: Option<AssignmentMetadata>,
}

/// The member's progress in a rebalance.
#[derive(Debug, Default)]
enum Stage {
    /// Not between JoinGroup and SyncGroup.
    #[default]
    Stable,
    /// JoinGroup made this member the leader, so it must compute the assignment.
    Assigning { members: Vec<JoinGroupResponseMember>, skip_assignment: bool },
    /// SyncGroup is next. The leader includes all members' assignments.
    Syncing(Vec<SyncGroupRequestAssignment>),
}

/// The metadata behind an assignment. The leader triggers a rebalance when it changes.
#[derive(Debug)]
struct AssignmentMetadata {
    topics: BTreeSet<TopicName>,
    counts: Topics,
}

impl Classic {
    /// Whether the application may consume this partition.
    pub(super) fn may_consume(&self, state: &MemberState, partition: &TopicPartition) -> bool {
        let stays = self.rejoin_reason.is_none()
            || state.options.is_cooperative() && state.topics.contains(&partition.topic);
        stays && state.is_member() && state.owned.contains(partition)
    }

    /// Whether SyncGroup has completed in the current generation. Until then, the member keeps
    /// consuming but starts no new partitions, because its old assignment may have moved.
    pub(super) fn is_synced(&self, state: &MemberState) -> bool {
        self.last_assignment.generation == state.metadata.generation_id
    }

    pub(super) fn next(&mut self, state: &mut MemberState, now: Instant) -> Step {
        self.is_joining = false;
        match &self.stage {
            Stage::Stable => {}
            Stage::Assigning { .. } => return Step::FetchMetadata(self.topics_to_look_up(state)),
            Stage::Syncing(assignments) => {
                return Step::Sync(self.sync(state, assignments.clone()));
            }
        }
        if state.is_member() && state.heartbeat_due_at.is_none_or(|at| at <= now) {
            state.heartbeat_due_at = Some(now + state.options.heartbeat_interval);
            return Step::Heartbeat(heartbeat(state));
        }
        let watches_metadata = self.assignment_metadata.is_some()
            || matches!(state.subscription, Subscription::Matching(_));
        if watches_metadata && state.metadata_due_at.is_none_or(|at| at <= now) {
            return Step::FetchMetadata(self.topics_to_look_up(state));
        }
        // Commit before rejoining, after which the partitions may belong to another member.
        if let Some(commit) = state.start_pending_commits() {
            return commit;
        }
        let has_revoked =
            state.consuming.iter().all(|partition| self.may_consume(state, partition));
        if let Some(reason) = self.rejoin_reason
            && has_revoked
        {
            if state.subscription.is_empty() {
                self.rejoin_reason = None;
                return self.leave(state, "the consumer unsubscribed from all topics");
            }
            self.is_joining = true;
            return Step::Join(self.join(state, reason));
        }
        if !state.is_member() {
            return Step::Wait(None);
        }
        if let Some(step) = state.maybe_fetch_offsets(|at| self.may_consume(state, at)) {
            return step;
        }
        let metadata_due_at = state.metadata_due_at.filter(|_| watches_metadata);
        Step::Wait(
            state
                .heartbeat_due_at
                .into_iter()
                .chain(metadata_due_at)
                .chain([state.poll_deadline()])
                .min(),
        )
    }
}

fn heartbeat(state: &MemberState) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: state.metadata.group_id.clone(),
        generation_id: state.metadata.generation_id,
        member_id: state.metadata.member_id.clone(),
        group_instance_id: state.metadata.instance_id.clone(),
    }
}
