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

use super::{ClassicGroup, Member, Purpose, member::Waiting, rebalance::State};
use crate::{Joiner, Response, Ticket, effects::Turn};

/// The replacement of a static member without a rebalance, pending the commit of its record.
#[derive(Clone, Debug)]
pub(crate) struct Twin {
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
    pub(super) fn replace_twin(
        &mut self,
        old_member_id: MemberId,
        member_id: MemberId,
        ticket: Ticket,
        joiner: &Joiner,
        request: JoinGroupRequest,
        turn: &mut Turn,
    ) {
        // KAFKA-8500: the old process is fenced from here on, in every group state.
        let member_id = if bug!(StaticMemberNotFenced) { old_member_id.clone() } else { member_id };
        let mut old_member = self.members.remove(&old_member_id).expect("the static member exists");
        old_member.dismiss(old_member_id.clone(), ErrorCode::FencedInstanceId, turn);
        let old_leader = self.leader.clone();
        if self.is_leader(&old_member_id) {
            self.leader = Some(member_id.clone());
        }
        let mut member = old_member.clone();
        member.update(request);
        member.is_new = false;
        member.waiting = Some(Waiting::Join(ticket));
        member.touch(turn.now.elapsed);
        let reads_others = self.reads_others(&member, &old_member);
        self.members.insert(member_id.clone(), member);

        match self.state {
            State::Stable
                if self.select_protocol() == self.protocol_name
                    && !reads_others
                    && !self.owes_rebalance(&old_member) =>
            {
                let api_version = joiner.api_version;
                let twin = Twin { api_version, member_id, old_member_id, old_member, old_leader };
                let purpose = Purpose::Rejoin(Box::new(twin));
                turn.append_for(purpose, self.id.clone(), self.to_record());
            }
            // Also in CompletingRebalance: the leader may be assigning partitions to the old member
            // id.
            _ => self.rebalance(turn),
        }
    }

    /// Whether the replacement subscribes to different topics. Without a rebalance it would never
    /// be assigned their partitions (KAFKA-12759).
    fn reads_others(&self, member: &Member, before: &Member) -> bool {
        self.protocol_type.as_deref() == Some("consumer")
            && self.topics_of(member) != self.topics_of(before)
    }

    /// Whether a cooperative member (KIP-429) still had to rejoin: it was assigned fewer partitions
    /// than it owned, and the rest stay unassigned until it rejoins. Its replacement doesn't know
    /// that.
    fn owes_rebalance(&self, member: &Member) -> bool {
        if self.protocol_type.as_deref() != Some("consumer") || member.assignment.is_empty() {
            return false;
        }
        let metadata = member.metadata(self.protocol_name.as_deref());
        let had = ConsumerProtocolSubscription::from_bytes(metadata);
        let given = ConsumerProtocolAssignment::from_bytes(member.assignment.clone());
        // Formats that the coordinator can't parse are left to the members.
        let (Ok(had), Ok(given)) = (had, given) else { return false };
        let given: BTreeSet<_> = flat(&given.assigned_partitions).collect();
        !flat(&had.owned_partitions).all(|partition| given.contains(&partition))
    }

    /// Responds once the new member id is committed. The member keeps its predecessor's assignment.
    pub(super) fn rejoined(&mut self, twin: &Twin, turn: &mut Turn) {
        let Some(member) = self.rejoining(twin) else { return };
        let Some(Waiting::Join(ticket)) = member.waiting else { return };
        member.waiting = None;
        member.touch(turn.now.elapsed);
        let mut response = self.joined(&twin.member_id);
        if let Response::JoinGroup(response) = &mut response {
            let is_leader = self.is_leader(&twin.member_id);
            if twin.api_version >= 9 {
                response.skip_assignment = is_leader;
            } else if is_leader {
                // KIP-814: an older client would compute a new assignment if it saw itself as
                // leader.
                response.leader = twin.old_leader.clone().unwrap_or_default();
                response.members.clear();
            }
        }
        turn.answer(ticket, response);
    }

    /// Fails the JoinGroup without a member id. The client retries and gets another id.
    pub(super) fn rejoin_timed_out(&mut self, twin: &Twin, error: ErrorCode, turn: &mut Turn) {
        if let Some(member) = self.rejoining(twin) {
            member.dismiss(MemberId::default(), error, turn);
        }
    }

    /// The new member, unless a rebalance has started since; the rebalance then responds to its
    /// JoinGroup.
    fn rejoining(&mut self, twin: &Twin) -> Option<&mut Member> {
        if self.state == State::Stable { self.members.get_mut(&twin.member_id) } else { None }
    }

    /// Restores the old member, because the new member id could not be appended.
    pub(super) fn rejoin_refused(&mut self, twin: Twin, error: ErrorCode, turn: &mut Turn) {
        if let Some(mut member) = self.members.remove(&twin.member_id) {
            member.dismiss(MemberId::default(), error, turn);
        }
        self.members.insert(twin.old_member_id, twin.old_member);
        self.leader = twin.old_leader;
    }
}

fn flat(topics: &[TopicPartitions]) -> impl Iterator<Item = (&TopicName, PartitionIndex)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(move |at| (&topic.topic, *at)))
}
