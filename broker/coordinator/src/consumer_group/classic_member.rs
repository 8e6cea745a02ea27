//! Classic protocol members of a consumer group, during an online migration.
//!
//! Such a member rejoins for each reconciliation step, prompted by REBALANCE_IN_PROGRESS. It
//! doesn't wait for other members, there is no leader, and its generation is its member epoch. Within the
//! assignment interval it keeps the previous target assignment, and is prompted once the next is due.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::{
    ErrorCode, GenerationId, GroupEpoch, GroupInstanceId, MemberEpoch, MemberId, Versioned,
    api::{
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupResponse},
        leave_group::{MemberIdentity, MemberResponse},
        sync_group::{SyncGroupRequest, SyncGroupResponse},
    },
    bug,
    consumer_protocol::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription},
    group_record::{
        ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue, CoordinatorRecord,
    },
};

use super::{
    ConsumerGroup, MigrationPolicy,
    assignment::{Assignment, by_topic},
    member::{Member, Sender},
    update::Update,
};
use crate::{
    Cause, ClientContext, GroupConfig, GroupEvent, Now, Topics, classic_group::PROTOCOLS_MAX,
    consumer_group::Rejection, membership::State,
};

/// The protocol type that classic members must use.
pub(super) const PROTOCOL_TYPE: &str = "consumer";

impl ConsumerGroup {
    /// JoinGroup: one reconciliation step. The response must be held until the records are
    /// committed.
    pub(crate) fn join(
        &mut self,
        context: &ClientContext,
        request: &JoinGroupRequest,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
        events: &mut Vec<GroupEvent>,
    ) -> Result<(Vec<CoordinatorRecord>, JoinGroupResponse), JoinGroupResponse> {
        let error = |error_code, member_id: &MemberId| JoinGroupResponse {
            error_code,
            member_id: member_id.clone(),
            ..Default::default()
        };
        let rejected = |rejection: Rejection| error(rejection.error_code(), &request.member_id);
        if config.consumer_migration_policy == MigrationPolicy::Disabled {
            return Err(error(ErrorCode::InconsistentGroupProtocol, &request.member_id));
        }
        let instance = request.group_instance_id.as_ref();
        self.check_max_size(&request.member_id, instance, config).map_err(rejected)?;
        let subscription = self.check_protocols(request);
        let subscription = subscription.map_err(|code| error(code, &request.member_id))?;
        let is_new = request.member_id.as_str().is_empty();
        let claims_partitions =
            subscription.owned_partitions.iter().any(|topic| !topic.partitions.is_empty())
                && !bug!(RemovedMemberRejoinsWithPartitions);
        // A new member that claims partitions joins at once, or the next check would refuse its id.
        if is_new && instance.is_none() && context.api_version >= 4 && !claims_partitions {
            return Err(error(ErrorCode::MemberIdRequired, &context.new_member_id()));
        }
        // A removed member must learn that it has lost its partitions. If it rejoined under its old
        // id, it could commit their offsets in its new generation, over those of their new owners.
        if !is_new && claims_partitions {
            self.member(&request.member_id, instance).map_err(rejected)?;
        }
        let sender = self.resolve_classic_member(context, request).map_err(rejected)?;
        let changes_protocol = sender.replaces.is_some() && sender.member.classic().is_none();

        let metadata = metadata(&sender.member.metadata, context, request, &subscription);
        let owned = resolve_topic_ids(&subscription.owned_partitions, topics);
        self.refresh_hash(topics);
        let mut update = Update::new(self, topics, sender);
        update
            .update_member_metadata(metadata, context.topic_access.as_deref(), now)
            .map_err(rejected)?;
        update.maybe_bump_group_epoch(config.consumer_assignors, events);
        // A change of protocol may downgrade the group, whose assignment must then be current.
        if changes_protocol || !update.delays_assignment(config.consumer_assignment_interval, now) {
            update.maybe_update_target_assignment(config.consumer_assignors);
        }
        update.reconcile(Some(&owned));
        let Update { mut records, member, member_id, .. } = update;
        if changes_protocol {
            let downgrade = self.downgrade_after(&records, topics, config, now);
            records.extend(downgrade);
        }

        self.members.update(&member_id, |known| {
            known.renew_session(now.elapsed, config);
            known.rebalance_deadline = Some(now.elapsed + member.rebalance_timeout());
        });
        let response = JoinGroupResponse {
            generation_id: GenerationId(member.current.epoch.0),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: request.protocols.first().map(|protocol| protocol.name.clone()),
            member_id,
            ..Default::default()
        };
        Ok((records, response))
    }

    /// Checks that the member shares a protocol with all classic members, and parses its
    /// subscription.
    fn check_protocols(
        &self,
        request: &JoinGroupRequest,
    ) -> Result<ConsumerProtocolSubscription, ErrorCode> {
        let is_common = |name: &str| self.classic_protocols.is_common(name);
        let first = request.protocols.first().ok_or(ErrorCode::InconsistentGroupProtocol)?;
        if request.protocol_type != PROTOCOL_TYPE
            || request.protocols.len() > PROTOCOLS_MAX
            || !request.protocols.iter().any(|protocol| is_common(&protocol.name))
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let subscription = ConsumerProtocolSubscription::from_bytes(first.metadata.clone());
        subscription.map_err(|_| ErrorCode::InconsistentGroupProtocol)
    }

    fn resolve_classic_member(
        &self,
        context: &ClientContext,
        request: &JoinGroupRequest,
    ) -> Result<Sender, Rejection> {
        let instance = request.group_instance_id.as_ref();
        let member_id = request.member_id.clone();
        if member_id.as_str().is_empty() {
            return self.members.get_or_create(context.new_member_id(), instance, true);
        }
        if instance.is_some() {
            let member = self.member(&member_id, instance)?.clone();
            return Ok(Sender { member_id, member, replaces: None });
        }
        self.members.get_or_create(member_id, None, true)
    }

    /// SyncGroup: returns the member's current assignment.
    pub(crate) fn sync(
        &mut self,
        request: &SyncGroupRequest,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Result<SyncGroupResponse, ErrorCode> {
        let instance = request.group_instance_id.as_ref();
        let member = self.classic_member(&request.member_id, instance, request.generation_id)?;
        let protocols = member.classic().map(|classic| &classic.supported_protocols);
        let first = protocols.and_then(|protocols| protocols.first());
        let differs = |requested: &Option<String>, known: Option<&str>| {
            requested.as_deref().is_some_and(|requested| Some(requested) != known)
        };
        if differs(&request.protocol_type, Some(PROTOCOL_TYPE))
            || differs(&request.protocol_name, first.map(|protocol| protocol.name.as_str()))
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        // A member that is behind must rejoin, unless it first has to learn of a revocation.
        let has_to_join = self.epoch_of_next_join(config, now).0 > member.current.epoch.0
            && member.current.state != State::UnrevokedPartitions;
        let assignment = classic_assignment(member, &member.current.assigned, topics);
        if has_to_join {
            self.members.update(&request.member_id, |member| member.schedule_join_timeout(now));
            return Err(ErrorCode::RebalanceInProgress);
        }

        self.members.update(&request.member_id, |member| {
            member.rebalance_deadline = None;
            member.renew_session(now.elapsed, config);
        });
        Ok(SyncGroupResponse {
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment,
            ..Default::default()
        })
    }

    /// Heartbeat: returns REBALANCE_IN_PROGRESS if the member must rejoin for its next step.
    pub(crate) fn classic_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
    ) -> Result<(), ErrorCode> {
        // There is no leader to detect new partitions, and possibly no consumer protocol member
        // either.
        let have_topics_changed = self.refresh_hash(topics) != self.metadata_hash;
        let (member_id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        let member = self.classic_member(member_id, instance, request.generation_id)?;
        let is_behind = member.current.epoch.0 < self.epoch_of_next_join(config, now).0;
        let has_to_join = match member.current.state {
            _ if is_behind || have_topics_changed => true,
            State::Stable => false,
            State::UnrevokedPartitions => true,
            State::UnreleasedPartitions => {
                let mut missing = member.target.difference(&member.current.assigned);
                missing.all(|partition| !self.owners.contains_key(partition))
            }
        };

        self.members.update(member_id, |member| member.renew_session(now.elapsed, config));
        if has_to_join {
            self.members.update(member_id, |member| member.schedule_join_timeout(now));
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// The epoch of the target assignment that a JoinGroup would get now. A member that is prompted for
    /// a later one would rejoin in a tight loop.
    fn epoch_of_next_join(&self, config: &GroupConfig, now: Now) -> GroupEpoch {
        if self.is_within_assignment_interval(config.consumer_assignment_interval, now.elapsed) {
            self.assignment_epoch
        } else {
            self.epoch
        }
    }

    /// LeaveGroup. Admin clients may remove members of either protocol.
    pub(crate) fn leave_classic(
        &self,
        members: Vec<MemberIdentity>,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
        events: &mut Vec<GroupEvent>,
    ) -> (Vec<CoordinatorRecord>, Vec<MemberResponse>) {
        let mut leaving = BTreeSet::new();
        let mut responses = Vec::with_capacity(members.len());
        for MemberIdentity { member_id, group_instance_id, .. } in members {
            let instance = group_instance_id.as_ref();
            // A request may give only the instance id. The response echoes the ids as they were
            // sent.
            let current = instance.and_then(|instance| self.members.static_member(instance));
            let current = current.filter(|_| member_id.as_str().is_empty()).unwrap_or(&member_id);
            let error_code = match self.member(current, instance) {
                Ok(_) => {
                    leaving.insert(current.clone());
                    ErrorCode::None
                }
                Err(rejection) => rejection.error_code(),
            };
            responses.push(MemberResponse { member_id, group_instance_id, error_code });
        }
        let records = match leaving.is_empty() {
            true => Vec::new(),
            false => {
                self.remove(leaving.iter().collect(), |_| Cause::LEFT, topics, config, now, events)
            }
        };
        (records, responses)
    }

    /// Looks up a classic protocol member and checks its generation.
    fn classic_member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
        generation_id: GenerationId,
    ) -> Result<&Member, ErrorCode> {
        let member = self.member(member_id, instance).map_err(|error| error.error_code())?;
        if member.classic().is_none() {
            return Err(ErrorCode::UnknownMemberId);
        }
        member.check_epoch(MemberEpoch(generation_id.0))?;
        Ok(member)
    }
}

impl Member {
    /// Starts the rejoin deadline, unless it is already running.
    fn schedule_join_timeout(&mut self, now: Now) {
        let deadline = now.elapsed + self.rebalance_timeout();
        self.rebalance_deadline.get_or_insert(deadline);
    }
}

pub(super) fn supports_protocol(member: &ClassicMemberMetadata, protocol_name: &str) -> bool {
    member.supported_protocols.iter().any(|protocol| protocol.name == protocol_name)
}

/// The member's metadata, updated from a JoinGroup.
fn metadata(
    before: &ConsumerGroupMemberMetadataValue,
    context: &ClientContext,
    request: &JoinGroupRequest,
    subscription: &ConsumerProtocolSubscription,
) -> ConsumerGroupMemberMetadataValue {
    let protocols = request.protocols.iter().map(|protocol| ClassicProtocol {
        name: protocol.name.clone(),
        metadata: protocol.metadata.clone(),
    });
    let classic = ClassicMemberMetadata {
        session_timeout_ms: request.session_timeout_ms,
        supported_protocols: protocols.collect(),
    };
    let names: BTreeSet<_> = subscription.topics.iter().cloned().collect();
    ConsumerGroupMemberMetadataValue {
        instance_id: request.group_instance_id.clone().or_else(|| before.instance_id.clone()),
        rack_id: subscription.rack_id.clone().or_else(|| before.rack_id.clone()),
        client_id: context.client_id.clone(),
        client_host: context.client_host.clone(),
        subscribed_topic_names: names.into_iter().collect(),
        subscribed_topic_regex: None,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        server_assignor: before.server_assignor.clone(),
        classic_member_metadata: Some(classic),
    }
}

/// Converts the classic protocol's partitions, which use topic names, to topic ids.
pub(super) fn resolve_topic_ids(
    topic_partitions: &[consumer_protocol::TopicPartitions],
    topics: &dyn Topics,
) -> Assignment {
    let mut assignment = Assignment::new();
    for named in topic_partitions {
        if let Some(topic) = topics.by_name(&named.topic) {
            assignment.extend(named.partitions.iter().map(|partition| (topic.id, *partition)));
        }
    }
    assignment
}

/// Encodes an assignment in the consumer protocol version of the member's subscription.
pub(super) fn classic_assignment(
    member: &Member,
    assignment: &Assignment,
    topics: &dyn Topics,
) -> Bytes {
    let protocols = member.classic().map(|classic| &classic.supported_protocols);
    let metadata = protocols.and_then(|protocols| protocols.first()).map(|first| &first.metadata);
    let version = metadata.and_then(|bytes| Some(i16::from_be_bytes(*bytes.first_chunk()?)));
    let named = by_topic(assignment).into_iter().filter_map(|(topic_id, partitions)| {
        let topic = topics.by_id(topic_id)?.name;
        Some(consumer_protocol::TopicPartitions { topic, partitions })
    });
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: named.collect(), user_data: None };
    let versions = ConsumerProtocolAssignment::VERSIONS;
    assignment.to_bytes(version.unwrap_or(0).clamp(*versions.start(), *versions.end()))
}
