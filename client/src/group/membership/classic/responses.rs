//! Response and error handling in the classic group protocol.

use super::*;
use crate::group::{consumer_protocol, leader};

/// The metadata refresh interval while a subscribed topic does not exist.
const MISSING_TOPIC_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

impl Classic {
    pub(in super::super) fn on_join_response(
        &mut self,
        state: &mut MemberState,
        response: JoinGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        if response.error_code == ErrorCode::MemberIdRequired {
            // KIP-394: a new member must join again with the id that it was given.
            state.metadata.member_id = response.member_id;
            return Ok(());
        }
        state.check(response.error_code, None)?;
        let is_leader = response.leader == response.member_id;
        state.metadata.member_id = response.member_id;
        state.metadata.generation_id = response.generation_id;
        self.assignor = response.protocol_name.unwrap_or_default();
        state.heartbeat_due_at = Some(now + state.options.heartbeat_interval);
        self.assignment_metadata = None;
        if self.joined_topics == state.topics {
            self.rejoin_reason = None;
        }
        self.stage = if is_leader {
            Stage::Assigning {
                members: response.members,
                skip_assignment: response.skip_assignment,
            }
        } else {
            Stage::Syncing(Vec::new())
        };
        Ok(())
    }

    /// Handles fetched metadata: computes the assignment as leader, or detects the need to rejoin.
    pub(in super::super) fn on_metadata(
        &mut self,
        state: &mut MemberState,
        existing: &[Arc<Topic>],
        age_max: Duration,
        now: Instant,
    ) -> Result<(), Error> {
        state.metadata_due_at = Some(after(now, age_max));
        let topics = state.subscription.topics(existing);
        if topics != state.topics {
            state.topics = topics;
            self.rejoin_reason = Some("the topics matching the subscription changed");
        }
        let counts = |topics: &BTreeSet<TopicName>| -> Topics {
            let subscribed = existing.iter().filter(|topic| topics.contains(&topic.name));
            let count = |topic: &Arc<Topic>| i32::try_from(topic.partitions.len());
            subscribed.filter_map(|topic| Some((topic.name.clone(), count(topic).ok()?))).collect()
        };
        if let Stage::Assigning { members, skip_assignment } = &self.stage {
            let topics = leader::topics(members);
            let counts = counts(&topics);
            let assignors = &state.options.assignors;
            let assignments = match skip_assignment {
                // KIP-814: a static leader rejoined, and the existing assignment stays.
                true => Vec::new(),
                false => leader::assign(assignors, &self.assignor, members, &counts)?,
            };
            self.stage = Stage::Syncing(assignments);
            self.assignment_metadata = Some(AssignmentMetadata { topics, counts });
        } else if let Some(metadata) = &self.assignment_metadata
            && metadata.counts != counts(&metadata.topics)
        {
            self.rejoin_reason = Some("the partition counts of the subscribed topics changed");
        }
        if self
            .assignment_metadata
            .as_ref()
            .is_some_and(|metadata| metadata.counts.len() < metadata.topics.len())
        {
            state.metadata_due_at = Some(now + age_max.min(MISSING_TOPIC_REFRESH_INTERVAL));
        }
        Ok(())
    }

    pub(in super::super) fn on_sync_response(
        &mut self,
        state: &mut MemberState,
        response: SyncGroupResponse,
        now: Instant,
    ) -> Result<(), Error> {
        state.check(response.error_code, None)?;
        let owned = consumer_protocol::decode_assignment(response.assignment).map_err(|error| {
            let message = format!("malformed assignment from the group leader: {error}");
            Error::from_code(ErrorCode::InconsistentGroupProtocol, state.subject(), Some(&message))
        })?;
        self.stage = Stage::Stable;
        state.heartbeat_due_at = Some(now + state.options.heartbeat_interval);
        if !state.owned.is_subset(&owned) {
            // KIP-429: rejoin without the revoked partitions so that they can be reassigned, even
            // if the application never started consuming them.
            self.rejoin_reason = Some("need to revoke partitions and re-join");
        }
        if owned.iter().any(|partition| !state.topics.contains(&partition.topic)) {
            // A static member inherited the assignment of an instance with other topics (KIP-345).
            self.rejoin_reason = Some("the assignment does not match the subscription");
        }
        state.start_offsets.retain(|partition, _| owned.contains(partition));
        let generation = state.metadata.generation_id;
        self.last_assignment = LastAssignment { partitions: owned.clone(), generation };
        state.owned = owned;
        Ok(())
    }

    pub(in super::super) fn on_error(&mut self, state: &mut MemberState, error: Error) -> bool {
        match error.code() {
            Some(ErrorCode::RebalanceInProgress) => {
                self.stage = Stage::Stable;
                // Back off if already rejoining: the coordinator also returns this error when it
                // could not write the group's state.
                self.rejoin_reason.replace("group is already rebalancing").is_some()
            }
            Some(ErrorCode::IllegalGeneration) => {
                self.reset_membership(state);
                false
            }
            // A group without offsets is deleted when its last member leaves.
            Some(ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound) => {
                // A former member rejoins at once; a rejected join backs off.
                let was_member = state.is_member();
                self.reset_membership(state);
                state.metadata.member_id = MemberId::default();
                !was_member
            }
            _ if error.is_retriable() => {
                state.heartbeat_due_at = None;
                true
            }
            code => {
                if code == Some(ErrorCode::FencedInstanceId) {
                    self.reset_membership(state);
                    state.metadata.member_id = MemberId::default();
                }
                if !matches!(std::mem::take(&mut self.stage), Stage::Stable) {
                    self.rejoin_reason = Some("the previous rebalance failed");
                }
                state.fail(error);
                true
            }
        }
    }

    /// Resets the membership and marks the partitions as lost.
    pub(super) fn reset_membership(&mut self, state: &mut MemberState) {
        state.reset_membership();
        self.stage = Stage::Stable;
        self.assignment_metadata = None;
        if !state.subscription.is_empty() {
            self.rejoin_reason = Some("the member was removed from the group");
        }
    }
}
