//! ConsumerGroupHeartbeat: a member reports its subscription and owned partitions, and receives its
//! assignment.

use protocol::{
    ErrorCode, GroupInstanceId, MemberEpoch, MemberId,
    api::consumer_group_heartbeat::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    },
    bug,
    group_record::{ConsumerGroupMemberMetadataValue, GroupRecord},
};

use super::{
    ConsumerGroup, Rejection,
    assignment::{from_request, to_response},
    member::{
        JOIN_GROUP_MEMBER_EPOCH, LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH, Member,
    },
    update::Update,
};
use crate::{Cause, ClientContext, GroupConfig, GroupEvent, Now, topics::Topics};

/// The longest string that a record key can hold.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// Validates a heartbeat request, independently of any group state.
pub(crate) fn check_heartbeat(
    api_version: i16,
    request: &ConsumerGroupHeartbeatRequest,
    config: &GroupConfig,
) -> Result<(), Rejection> {
    let invalid = |message: &str| Err(Rejection::new(ErrorCode::InvalidRequest, message));
    let is_blank = |text: &str| text.trim().is_empty();
    let epoch = request.member_epoch;
    let instance = request.instance_id.as_ref().map(|instance| instance.as_str());
    let regex = request.subscribed_topic_regex.as_deref();
    // KIP-1082: since version 1 the client generates its member id, so a lost response leaves no
    // orphaned member.
    if (api_version >= 1 || epoch != JOIN_GROUP_MEMBER_EPOCH)
        && is_blank(request.member_id.as_str())
    {
        return invalid("MemberId can't be empty.");
    }
    if is_blank(request.group_id.as_str()) {
        return invalid("GroupId can't be empty.");
    }
    if instance.is_some_and(is_blank) {
        return invalid("InstanceId can't be empty.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return invalid("RackId can't be empty.");
    }
    let names = [request.group_id.as_str(), request.member_id.as_str(), regex.unwrap_or_default()];
    if names.iter().any(|name| name.len() > NAME_BYTES_MAX) {
        return invalid(&format!(
            "GroupId, MemberId and SubscribedTopicRegex can't be longer than {NAME_BYTES_MAX} bytes."
        ));
    }
    if epoch == JOIN_GROUP_MEMBER_EPOCH {
        if request.rebalance_timeout_ms == -1 {
            return invalid("RebalanceTimeoutMs must be set when joining.");
        }
        if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) {
            return invalid("TopicPartitions must be empty when joining.");
        }
        // Either may be empty, for a member with no subscription yet.
        if request.subscribed_topic_names.is_none() && regex.is_none() {
            return invalid(
                "SubscribedTopicNames or SubscribedTopicRegex must be set when joining.",
            );
        }
    }
    if epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH && instance.is_none() {
        return invalid("InstanceId must be set when MemberEpoch is -2.");
    }
    if epoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH {
        return invalid("MemberEpoch can't be below -2.");
    }
    match &request.server_assignor {
        Some(name) if !config.consumer_assignors.iter().any(|known| known.name() == name) => {
            let known: Vec<&str> = config.consumer_assignors.iter().map(|a| a.name()).collect();
            let message = format!(
                "ServerAssignor {name} is not supported. Supported assignors: {}.",
                known.join(", ")
            );
            Err(Rejection::new(ErrorCode::UnsupportedAssignor, message))
        }
        _ => Ok(()),
    }
}

/// The result of a heartbeat: the records, and the response to send once they are committed.
pub(super) type Outcome = Result<(Vec<GroupRecord>, ConsumerGroupHeartbeatResponse), Rejection>;

/// The member that sent a heartbeat.
pub(super) struct Sender {
    pub(super) member_id: MemberId,
    /// The member's state before the heartbeat.
    pub(super) member: Member,
    /// The static member that this one replaces.
    pub(super) replaces: Option<MemberId>,
}

impl ConsumerGroup {
    /// Handles a validated heartbeat.
    pub(crate) fn heartbeat(
        &mut self,
        context: &ClientContext,
        request: &ConsumerGroupHeartbeatRequest,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
        events: &mut Vec<GroupEvent>,
    ) -> Outcome {
        if request.member_epoch < JOIN_GROUP_MEMBER_EPOCH {
            return self.leave(request, topics, config, now, events);
        }
        let sender = self.resolve_member(context, request, config)?;
        let previous_assignment = sender.member.current.assigned.clone();
        let owned = request.topic_partitions.as_deref().map(from_request);
        // A retry with the previous epoch gets the lost response again. A further step would drop
        // that epoch from the record, and a second lost response would then fence the member.
        let is_retry =
            ![JOIN_GROUP_MEMBER_EPOCH, sender.member.current.epoch].contains(&request.member_epoch);

        let mut update = Update::new(self, topics, sender);
        let metadata = metadata(&update.member.metadata, context, request);
        update.update_member_metadata(metadata, context.topic_access.as_deref(), now)?;
        update.maybe_bump_group_epoch(config.consumer_assignors, events);
        if !update.delays_assignment(config.consumer_assignment_interval, now) {
            update.maybe_update_target_assignment(config.consumer_assignors);
        }
        if !is_retry || bug!(RetriedHeartbeatAdvancesEpoch) {
            update.reconcile(owned.as_ref());
        }
        let Update { records, member, member_id, epoch, .. } = update;

        if epoch == self.epoch {
            self.known_topics_version = Some(topics.version());
        }
        if let Some(member) = self.members.get_mut(&member_id) {
            member.renew_session(now.elapsed, config);
        }
        let current = &member.current;
        let sends_assignment =
            current.assigned != previous_assignment || is_retry || is_full_request(request);
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id),
            member_epoch: current.epoch,
            heartbeat_interval_ms: i32::try_from(config.consumer_heartbeat_interval.as_millis())
                .unwrap_or(i32::MAX),
            assignment: sends_assignment.then(|| to_response(&current.assigned)),
            ..Default::default()
        };
        Ok((records, response))
    }

    /// Looks up the heartbeat's member, or admits a joining one.
    fn resolve_member(
        &self,
        context: &ClientContext,
        request: &ConsumerGroupHeartbeatRequest,
        config: &GroupConfig,
    ) -> Result<Sender, Rejection> {
        let member_id = request.member_id.clone();
        let instance = request.instance_id.as_ref();
        self.check_max_size(&member_id, instance, config)?;
        if request.member_epoch == JOIN_GROUP_MEMBER_EPOCH {
            let member_id =
                if member_id.as_str().is_empty() { context.new_member_id() } else { member_id };
            return self.get_or_create_member(member_id, instance, false);
        }
        let member = self.member(&member_id, instance)?.clone();
        check_epoch(&member, request)?;
        Ok(Sender { member_id, member, replaces: None })
    }

    /// Checks `group.consumer.max.size`. Known members and their static replacements always pass.
    pub(super) fn check_max_size(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
        config: &GroupConfig,
    ) -> Result<(), Rejection> {
        if self.members.len() < config.consumer_max_size
            || self.members.contains_key(member_id)
            || instance.is_some_and(|instance| self.static_member(instance).is_some())
        {
            return Ok(());
        }
        let message = format!(
            "Group {} is full: group.consumer.max.size is {}.",
            self.id, config.consumer_max_size
        );
        Err(Rejection::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Admits a member of either protocol. A repeated join after a lost response resolves to the
    /// same member, and a static member's replacement inherits its predecessor's state.
    pub(super) fn get_or_create_member(
        &self,
        member_id: MemberId,
        instance: Option<&GroupInstanceId>,
        is_classic: bool,
    ) -> Result<Sender, Rejection> {
        let predecessor = instance.and_then(|instance| self.static_member(instance));
        let predecessor = predecessor.filter(|predecessor| **predecessor != member_id);
        let mut member =
            self.members.get(predecessor.unwrap_or(&member_id)).cloned().unwrap_or_default();
        let has_left = member.current.epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH;
        if let Some(predecessor) = predecessor
            && !(has_left || is_classic || member.classic().is_some())
        {
            let message = format!(
                "The instance id is still owned by member {predecessor}, which must leave first."
            );
            return Err(Rejection::new(ErrorCode::UnreleasedInstanceId, message));
        }
        if has_left || predecessor.is_some() {
            (member.current.epoch, member.current.previous_epoch) =
                (JOIN_GROUP_MEMBER_EPOCH, JOIN_GROUP_MEMBER_EPOCH);
        }
        Ok(Sender { member_id, member, replaces: predecessor.cloned() })
    }

    /// Handles a leave: permanent (epoch -1), or a static member's temporary leave (epoch -2).
    fn leave(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        topics: &dyn Topics,
        config: &GroupConfig,
        now: Now,
        events: &mut Vec<GroupEvent>,
    ) -> Outcome {
        let member_id = &request.member_id;
        let member = self.member(member_id, request.instance_id.as_ref())?;
        let records = match request.member_epoch {
            LEAVE_GROUP_MEMBER_EPOCH => {
                self.remove([member_id].into(), |_| Cause::LEFT, topics, config, now, events)
            }
            _ => vec![self.static_leave_record(member_id, member)],
        };
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id.clone()),
            member_epoch: request.member_epoch,
            ..Default::default()
        };
        Ok((records, response))
    }
}

/// Accepts the member's current epoch, or its previous one if it claims only assigned partitions:
/// the response with the new epoch may have been lost.
fn check_epoch(member: &Member, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Rejection> {
    let current = &member.current;
    let MemberEpoch(received_epoch) = request.member_epoch;
    let has_missed_response = || {
        let owned = request.topic_partitions.as_deref().map(from_request);
        request.member_epoch == current.previous_epoch
            && owned.is_some_and(|owned| owned.is_subset(&current.assigned))
    };
    if request.member_epoch == current.epoch
        || (received_epoch < current.epoch.0 && has_missed_response())
    {
        return Ok(());
    }
    let message = format!(
        "The member epoch {received_epoch} does not match the current member epoch {}. The member must \
         abandon all its partitions and rejoin.",
        current.epoch
    );
    Err(Rejection::new(ErrorCode::FencedMemberEpoch, message))
}

/// Whether this is a full request, which a member sends on joining or after an error. The response
/// must then include the assignment.
fn is_full_request(request: &ConsumerGroupHeartbeatRequest) -> bool {
    let has_subscription =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    request.rebalance_timeout_ms != -1 && has_subscription && request.topic_partitions.is_some()
}

/// The member's metadata, updated from a heartbeat. Null fields are unchanged.
fn metadata(
    before: &ConsumerGroupMemberMetadataValue,
    context: &ClientContext,
    request: &ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupMemberMetadataValue {
    let mut metadata = ConsumerGroupMemberMetadataValue {
        client_id: context.client_id.clone(),
        client_host: context.client_host.clone(),
        instance_id: request.instance_id.clone().or_else(|| before.instance_id.clone()),
        rack_id: request.rack_id.clone().or_else(|| before.rack_id.clone()),
        server_assignor: request.server_assignor.clone().or_else(|| before.server_assignor.clone()),
        classic_member_metadata: None,
        ..before.clone()
    };
    if request.rebalance_timeout_ms != -1 {
        metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(names) = &request.subscribed_topic_names {
        metadata.subscribed_topic_names.clone_from(names);
        metadata.subscribed_topic_names.sort_unstable();
        metadata.subscribed_topic_names.dedup();
    }
    if let Some(regex) = &request.subscribed_topic_regex {
        // An empty regular expression unsubscribes.
        metadata.subscribed_topic_regex = Some(regex.clone()).filter(|regex| !regex.is_empty());
    }
    metadata
}
