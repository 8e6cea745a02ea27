//! Static members (KIP-345): a restarted process replaces the member with the same
//! `group.instance.id`.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, MemberId, PartitionIndex, TopicName, Versioned,
    api::join_group::JoinGroupRequest,
    bug,
    consumer_protocol::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartitions,
    },
};

use super::{ClassicGroup, Member, PendingChange, member::PendingRequest, rebalance::State};
use crate::{Cause, ClientContext, RequestId, Response, effects::EffectsBuilder};

/// The replacement of a static member without a rebalance, pending the commit of its record.
#[derive(Clone, Debug)]
pub(crate) struct StaticMemberReplacement {
    /// The version of the new member's JoinGroup.
    api_version: i16,
    member_id: MemberId,
    /// The replaced member and the leader at that time, to undo the replacement.
    old_member_id: MemberId,
    old_member: Member,
    old_leader: Option<MemberId>,
}

impl ClassicGroup {
    /// Replaces a static member with a new one that has the same `group.instance.id`.
    pub(super) fn replace_static_member(
        &mut self,
        old_member_id: MemberId,
        member_id: MemberId,
        request_id: RequestId,
        context: &ClientContext,
        request: JoinGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        // KAFKA-8500: the old process is fenced from here on, in every group state.
        let member_id = if bug!(StaticMemberNotFenced) { old_member_id.clone() } else { member_id };
        let mut old_member = self.take_member(&old_member_id).expect("the static member exists");
        old_member.fail_pending_request(
            old_member_id.clone(),
            ErrorCode::FencedInstanceId,
            effects,
        );
        let old_leader = self.leader.clone();
        if self.is_leader(&old_member_id) {
            self.leader = Some(member_id.clone());
        }
        let mut member = old_member.clone();
        member.update(request);
        member.is_new = false;
        member.pending_request = Some(PendingRequest::Join(request_id));
        member.renew_session(effects.now.elapsed);
        let subscription_changed = self.subscription_changed(&member, &old_member);
        self.insert_member(member_id.clone(), member);

        match self.state {
            State::Stable
                if self.select_protocol() == self.protocol_name
                    && !subscription_changed
                    && !self.has_pending_revocation(&old_member) =>
            {
                let api_version = context.api_version;
                let replacement = StaticMemberReplacement {
                    api_version,
                    member_id,
                    old_member_id,
                    old_member,
                    old_leader,
                };
                let change = PendingChange::StaticRejoin(Box::new(replacement));
                effects.append_with_change(change, self.id.clone(), self.to_record());
            }
            // Also in CompletingRebalance: the leader may be assigning partitions to the old member
            // id.
            _ => self.rebalance(Cause::of(&member_id, "a static member restarted"), effects),
        }
    }

    /// Whether the replacement subscribes to different topics. Without a rebalance it would never
    /// be assigned their partitions (KAFKA-12759).
    fn subscription_changed(&self, member: &Member, before: &Member) -> bool {
        self.protocol_type.as_deref() == Some("consumer")
            && self.topics_of(member) != self.topics_of(before)
    }

    /// Whether a cooperative member (KIP-429) still had to rejoin: it was assigned fewer partitions
    /// than it owned, and the rest stay unassigned until it rejoins. Its replacement doesn't know
    /// that.
    fn has_pending_revocation(&self, member: &Member) -> bool {
        if self.protocol_type.as_deref() != Some("consumer") || member.assignment.is_empty() {
            return false;
        }
        let metadata = member.metadata(self.protocol_name.as_deref());
        let subscription = ConsumerProtocolSubscription::from_bytes(metadata);
        let assigned = ConsumerProtocolAssignment::from_bytes(member.assignment.clone());
        // Formats that the coordinator can't parse are left to the members.
        let (Ok(subscription), Ok(assigned)) = (subscription, assigned) else { return false };
        let assigned: BTreeSet<_> = flatten_partitions(&assigned.assigned_partitions).collect();
        !flatten_partitions(&subscription.owned_partitions)
            .all(|partition| assigned.contains(&partition))
    }

    /// Responds once the new member id is committed. The member keeps its predecessor's assignment.
    pub(super) fn complete_static_rejoin(
        &mut self,
        replacement: &StaticMemberReplacement,
        effects: &mut EffectsBuilder,
    ) {
        let Some(member) = self.rejoining_member(replacement) else { return };
        let Some(PendingRequest::Join(request_id)) = member.pending_request else { return };
        self.members.update(&replacement.member_id, |member| {
            member.pending_request = None;
            member.renew_session(effects.now.elapsed);
        });

        let mut response = self.join_response(&replacement.member_id);
        if let Response::JoinGroup(response) = &mut response {
            let is_leader = self.is_leader(&replacement.member_id);
            if replacement.api_version >= 9 {
                response.skip_assignment = is_leader;
            } else if is_leader {
                // KIP-814: an older client would compute a new assignment if it saw itself as
                // leader.
                response.leader = replacement.old_leader.clone().unwrap_or_default();
                response.members.clear();
            }
        }
        effects.respond(request_id, response);
    }

    /// Fails the JoinGroup without a member id. The client retries and gets another id.
    pub(super) fn static_rejoin_timed_out(
        &mut self,
        replacement: &StaticMemberReplacement,
        error: ErrorCode,
        effects: &mut EffectsBuilder,
    ) {
        if self.rejoining_member(replacement).is_some() {
            self.members.update(&replacement.member_id, |member| {
                member.fail_pending_request(MemberId::default(), error, effects);
            });
        }
    }

    /// The new member, unless a rebalance has started since; the rebalance then responds to its
    /// JoinGroup.
    fn rejoining_member(&self, replacement: &StaticMemberReplacement) -> Option<&Member> {
        if self.state == State::Stable { self.members.get(&replacement.member_id) } else { None }
    }

    /// Restores the old member, because the new member id could not be appended.
    pub(super) fn revert_static_rejoin(
        &mut self,
        replacement: StaticMemberReplacement,
        error: ErrorCode,
        effects: &mut EffectsBuilder,
    ) {
        if let Some(mut member) = self.take_member(&replacement.member_id) {
            member.fail_pending_request(MemberId::default(), error, effects);
        }
        self.insert_member(replacement.old_member_id, replacement.old_member);
        self.leader = replacement.old_leader;
    }
}

fn flatten_partitions(
    topics: &[TopicPartitions],
) -> impl Iterator<Item = (&TopicName, PartitionIndex)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(move |at| (&topic.topic, *at)))
}
