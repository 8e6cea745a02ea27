//! ShareGroupHeartbeat: a member reports its subscription, and receives its assignment.

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    ErrorCode, GroupEpoch, MemberEpoch, MemberId,
    api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    group_record::ShareGroupMemberMetadataValue,
};

use super::{Assignable, Member, ShareGroup, assignor, subscription_of};
use crate::{
    Cause, ClientContext, GroupEvent, Topics,
    consumer_group::{
        Rejection,
        assignment::{Assignment, to_response},
    },
    effects::EffectsBuilder,
    membership::{
        JOIN_GROUP_MEMBER_EPOCH as JOIN, LEAVE_GROUP_MEMBER_EPOCH as LEAVE, NAME_BYTES_MAX,
    },
    topics::hash_partition_counts,
};

/// Clients generate a UUID.
const MEMBER_ID_BYTES_MAX: usize = 36;

/// The heartbeat interval of a member whose assignment is about to change. With the usual interval, a
/// new group would wait 5 s for its first record.
const PENDING_ASSIGNMENT_INTERVAL: Duration = Duration::from_millis(250);

/// Validates a heartbeat request, independently of any group state.
pub(crate) fn check_heartbeat(request: &ShareGroupHeartbeatRequest) -> Result<(), Rejection> {
    let fits = |id: &str, bytes_max| !id.trim().is_empty() && id.len() <= bytes_max;
    let has_topics = request.subscribed_topic_names.as_ref().is_some_and(|it| !it.is_empty());
    let message = if !fits(request.member_id.as_str(), MEMBER_ID_BYTES_MAX) {
        "MemberId must have 1 to 36 characters."
    } else if !fits(request.group_id.as_str(), NAME_BYTES_MAX) {
        "GroupId can't be empty, or longer than 32767 bytes."
    } else if request.rack_id.as_deref().is_some_and(|rack| rack.trim().is_empty()) {
        "RackId can't be empty."
    } else if request.member_epoch == JOIN && !has_topics {
        "SubscribedTopicNames must be set in first request."
    } else if request.member_epoch < LEAVE {
        "MemberEpoch is invalid."
    } else {
        return Ok(());
    };
    Err(Rejection::new(ErrorCode::InvalidRequest, message))
}

impl ShareGroup {
    /// Handles a validated heartbeat. `sequence` is that of any state change that it starts.
    pub(crate) fn heartbeat(
        &mut self,
        context: &ClientContext,
        request: &ShareGroupHeartbeatRequest,
        topics: &dyn Topics,
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) -> Result<ShareGroupHeartbeatResponse, Rejection> {
        let (config, now, member_id) =
            (effects.config.share, effects.now.elapsed, &request.member_id);
        let mut member = self.resolve_member(request, config.max_size)?;
        let mut response = ShareGroupHeartbeatResponse {
            member_id: Some(member_id.clone()),
            member_epoch: LEAVE,
            ..Default::default()
        };
        if request.member_epoch == LEAVE {
            self.remove(&[member_id.clone()].into(), Cause::LEFT, effects);
            return Ok(response);
        }

        // A retry gets the lost response again. A further step would drop the epoch that it has.
        let is_retry = ![JOIN, member.epoch].contains(&request.member_epoch);
        let metadata = metadata(&member.metadata, context, request);
        let is_resubscribed =
            metadata.subscribed_topic_names != member.metadata.subscribed_topic_names;
        if metadata != member.metadata {
            effects.append(self.metadata_record(member_id, Some(metadata.clone())));
            member.metadata = metadata;
        }

        let (epoch, is_initializing) =
            self.update_epoch((member_id, &member), is_resubscribed, topics, sequence, effects);
        // KIP-1263. A member must not keep partitions of a topic that it has just unsubscribed from.
        let assignment_interval = self.size().assignment_interval(config.assignment_interval);
        let is_delayed = self.assigned_at.is_some_and(|at| now < at + assignment_interval)
            && self.members.target_size() > 0
            && (!is_resubscribed || member.target.is_empty());
        let mut assignment_epoch = self.assignment_epoch;
        if assignment_epoch < epoch && !is_delayed {
            member.target = self.update_targets((member_id, &member), topics, effects);
            assignment_epoch = epoch;
            effects.append(self.assignment_epoch_record(epoch));
        }

        let mut sends_assignment = is_retry || request.subscribed_topic_names.is_some();
        if !is_retry && member.epoch.0 != assignment_epoch.0 {
            sends_assignment |= member.assigned != member.target;
            (member.previous_epoch, member.epoch) = (member.epoch, MemberEpoch(assignment_epoch.0));
            member.assigned.clone_from(&member.target);
            effects.append(self.current_assignment_record(member_id, Some(&member)));
        }
        self.members
            .update(member_id, |member| member.session_deadline = now + config.session_timeout);

        let interval = match is_initializing || member.epoch.0 < epoch.0 {
            true => config.heartbeat_interval.min(PENDING_ASSIGNMENT_INTERVAL),
            false => config.heartbeat_interval,
        };
        response.member_epoch = member.epoch;
        response.heartbeat_interval_ms = i32::try_from(interval.as_millis()).unwrap_or(i32::MAX);
        response.assignment = sends_assignment.then(|| to_response(&member.assigned));
        Ok(response)
    }

    /// The heartbeat's member, or a new one for a join.
    fn resolve_member(
        &self,
        request: &ShareGroupHeartbeatRequest,
        max_size: usize,
    ) -> Result<Member, Rejection> {
        let ShareGroupHeartbeatRequest { member_id, member_epoch: epoch, .. } = request;
        let (error_code, message) = match self.members.get(member_id) {
            Some(it) if [JOIN, LEAVE, it.epoch, it.previous_epoch].contains(epoch) => {
                return Ok(it.clone());
            }
            Some(Member { epoch: current, .. }) => (
                ErrorCode::FencedMemberEpoch,
                format!(
                    "The member epoch {epoch} is not the current one, {current}. The member must rejoin."
                ),
            ),
            None if *epoch != JOIN => (
                ErrorCode::UnknownMemberId,
                format!("{member_id} is not a member of group {}.", self.id),
            ),
            None if self.members.len() < max_size => return Ok(Member::default()),
            None => (
                ErrorCode::GroupMaxSizeReached,
                format!("Group {} is full: group.share.max.size is {max_size}.", self.id),
            ),
        };
        Err(Rejection::new(error_code, message))
    }

    /// Starts to initialize the subscribed partitions that have no state, and summarizes the others.
    /// `resubscribed` is the sender, if its subscription has changed.
    fn update_partitions(
        &mut self,
        resubscribed: Option<(&MemberId, &Member)>,
        topics: &dyn Topics,
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) -> Assignable {
        let subscriptions = match resubscribed {
            Some((member_id, member)) => {
                let before = self.members.get(member_id).map(|old| subscription_of(&old.metadata));
                let after = subscription_of(&member.metadata);
                self.subscriptions.view_after(before.into_iter(), Some(after))
            }
            None => self.subscriptions.view(),
        };
        let keeps_topics = !subscriptions.is_changed();
        if let Some(known) = self.assignable
            && known.topics_version == topics.version()
            && keeps_topics
        {
            return known;
        }

        let subscribed: Vec<_> =
            subscriptions.names().into_iter().filter_map(|name| topics.by_name(name)).collect();
        let has_new_partitions = self.change_partitions(effects, |partitions| {
            subscribed.iter().for_each(|topic| partitions.initialize_missing(topic, sequence));
        });
        let counts = subscribed.iter().map(|topic| {
            let initialized = self.partitions.initialized(topic.id).len();
            (topic.id, i32::try_from(initialized).unwrap_or(i32::MAX))
        });
        let assignable = Assignable {
            topics_version: topics.version(),
            hash: hash_partition_counts(counts),
            is_initializing: has_new_partitions || self.partitions.changes().next().is_some(),
        };

        // The summary is only kept if it depends on no record of this heartbeat, whose append may fail.
        if keeps_topics && !has_new_partitions {
            self.assignable = Some(assignable);
        }
        assignable
    }

    /// Starts to initialize newly subscribed partitions, and bumps the group epoch if a subscription or
    /// the assignable partitions have changed. Returns the epoch, and whether any partition waits for
    /// the share coordinator.
    fn update_epoch(
        &mut self,
        sender: (&MemberId, &Member),
        is_resubscribed: bool,
        topics: &dyn Topics,
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) -> (GroupEpoch, bool) {
        let resubscribed = is_resubscribed.then_some(sender);
        let Assignable { hash, is_initializing, .. } =
            self.update_partitions(resubscribed, topics, sequence, effects);
        if !is_resubscribed && hash == self.metadata_hash {
            return (self.epoch, is_initializing);
        }

        let cause = match (is_resubscribed, self.members.contains_key(sender.0)) {
            (false, _) => Cause::new("the subscribed topics changed"),
            (true, false) => Cause::of(sender.0, Cause::JOINED),
            (true, true) => Cause::of(sender.0, "a member changed its subscription"),
        };
        let (group, generation) = (self.id.clone(), self.epoch.0);
        effects.events.push(GroupEvent::RebalanceStarted {
            group_type: "share",
            group,
            generation,
            cause,
        });
        let epoch = GroupEpoch(generation + 1);
        effects.append(self.epoch_record(epoch, hash));
        (epoch, is_initializing)
    }

    /// Computes the target assignment, separately for each set of members with the same subscription.
    /// Returns the sender's target.
    fn update_targets(
        &self,
        sender: (&MemberId, &Member),
        topics: &dyn Topics,
        effects: &mut EffectsBuilder,
    ) -> Assignment {
        let (sender_id, sender) = sender;
        let own = subscription_of(&sender.metadata);

        let mut senders_target = Assignment::new();
        for (subscription, member_ids) in self.subscriptions.with_members(sender_id, &own, None) {
            let subscribed = subscription.names.iter().filter_map(|name| topics.by_name(name));
            let partitions: Assignment =
                subscribed.flat_map(|topic| self.partitions.initialized(topic.id)).collect();
            let members = member_ids.iter().map(|member_id| match *member_id == sender_id {
                true => sender,
                false => &self.members[*member_id],
            });
            let previous: Vec<&Assignment> = members.map(|member| &member.target).collect();

            let targets = assignor::assign(&partitions, &previous);
            for ((member_id, before), target) in member_ids.into_iter().zip(previous).zip(targets) {
                if target != *before {
                    effects.append(self.target_record(member_id, Some(&target)));
                }
                if member_id == sender_id {
                    senders_target = target;
                }
            }
        }
        senders_target
    }
}

/// The member's metadata, updated from a heartbeat. Null fields are unchanged.
fn metadata(
    before: &ShareGroupMemberMetadataValue,
    context: &ClientContext,
    request: &ShareGroupHeartbeatRequest,
) -> ShareGroupMemberMetadataValue {
    let names = request.subscribed_topic_names.as_ref().unwrap_or(&before.subscribed_topic_names);
    ShareGroupMemberMetadataValue {
        rack_id: request.rack_id.clone().or_else(|| before.rack_id.clone()),
        client_id: context.client_id.clone(),
        client_host: context.client_host.clone(),
        subscribed_topic_names: names
            .iter()
            .collect::<BTreeSet<_>>()
            .into_iter()
            .cloned()
            .collect(),
    }
}
