//! The classic group protocol: all members send JoinGroup, the leader computes the assignment, and
//! SyncGroup distributes it. Any membership change makes all members rejoin.

mod answers;
mod requests;

use protocol::api::{join_group::JoinGroupResponseMember, sync_group::SyncGroupRequestAssignment};

use super::*;
use crate::assignor::{LastAssignment, Topics};

#[derive(Debug, Default)]
pub(super) struct Classic {
    /// The subscribed topics in the last JoinGroup request.
    joined_for: BTreeSet<TopicName>,
    /// The name of the assignor that the group selected.
    assignor: String,
    stage: Stage,
    /// Whether a JoinGroup request is in flight.
    pub(super) is_joining: bool,
    /// The reason to rejoin, if a rejoin is needed.
    pub(super) joins_because: Option<&'static str>,
    last: LastAssignment,
    /// Set on the leader: the metadata that it used for the assignment.
    led: Option<Led>,
}

/// The member's progress in a rebalance.
#[derive(Debug, Default)]
enum Stage {
    /// Not between JoinGroup and SyncGroup.
    #[default]
    Settled,
    /// JoinGroup made this member the leader, so it must compute the assignment.
    Leading { members: Vec<JoinGroupResponseMember>, skips: bool },
    /// SyncGroup is next. The leader includes all members' assignments.
    Syncing(Vec<SyncGroupRequestAssignment>),
}

/// The metadata behind an assignment. The leader triggers a rebalance when it changes.
#[derive(Debug)]
struct Led {
    topics: BTreeSet<TopicName>,
    counts: Topics,
}

impl Classic {
    /// Whether the application may consume this partition.
    pub(super) fn may_read(&self, place: &Place, partition: &TopicPartition) -> bool {
        let stays = self.joins_because.is_none()
            || place.options.is_cooperative() && place.topics.contains(&partition.topic);
        stays && place.is_member() && place.owned.contains(partition)
    }

    /// Whether SyncGroup has completed in the current generation. Until then, the member keeps
    /// consuming but starts no new partitions, because its old assignment may have moved.
    pub(super) fn has_its_part(&self, place: &Place) -> bool {
        self.last.generation == place.metadata.generation_id
    }

    pub(super) fn next(&mut self, place: &mut Place, now: Instant) -> Step {
        self.is_joining = false;
        match &self.stage {
            Stage::Settled => {}
            Stage::Leading { .. } => return Step::LookUp(self.topics_to_look_up(place)),
            Stage::Syncing(assignments) => {
                return Step::Sync(self.sync(place, assignments.clone()));
            }
        }
        if place.is_member() && place.beats_at.is_none_or(|at| at <= now) {
            place.beats_at = Some(now + place.options.heartbeat_interval);
            return Step::Heartbeat(heartbeat(place));
        }
        let is_watching =
            self.led.is_some() || matches!(place.subscription, Subscription::Matching(_));
        if is_watching && place.looks_at.is_none_or(|at| at <= now) {
            return Step::LookUp(self.topics_to_look_up(place));
        }
        // Commit before rejoining, after which the partitions may belong to another member.
        if let Some(commit) = place.commit_what_waits() {
            return commit;
        }
        let has_let_go = place.read.iter().all(|partition| self.may_read(place, partition));
        if let Some(reason) = self.joins_because
            && has_let_go
        {
            if place.subscription.is_nothing() {
                self.joins_because = None;
                return self.leave(place, "the consumer unsubscribed from all topics");
            }
            self.is_joining = true;
            return Step::Join(self.join(place, reason));
        }
        if !place.is_member() {
            return Step::Wait(None);
        }
        if let Some(question) = place.ask_for_beginnings(|at| self.may_read(place, at)) {
            return question;
        }
        let looks_at = place.looks_at.filter(|_| is_watching);
        Step::Wait(place.beats_at.into_iter().chain(looks_at).chain([place.polls_by()]).min())
    }
}

fn heartbeat(place: &Place) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: place.metadata.group_id.clone(),
        generation_id: place.metadata.generation_id,
        member_id: place.metadata.member_id.clone(),
        group_instance_id: place.metadata.instance_id.clone(),
    }
}
