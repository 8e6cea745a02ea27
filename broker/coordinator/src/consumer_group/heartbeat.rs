//! ConsumerGroupHeartbeat: a member reports its subscription and owned partitions, and receives its
//! assignment.

use std::time::Duration;

use protocol::{
    ErrorCode, GroupInstanceId, MemberId,
    api::consumer_group_heartbeat::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    },
    bug,
    group_record::{ConsumerGroupMemberMetadataValue, CoordinatorRecord},
};

use super::{
    ConsumerGroup, Rejection,
    assignment::{Assignment, from_request, to_response},
    member::Sender,
    update::Update,
};
use crate::{
    Cause, ClientContext, GroupConfig, GroupEvent, Now,
    membership::{
        JOIN_GROUP_MEMBER_EPOCH, LEAVE_GROUP_MEMBER_EPOCH, NAME_BYTES_MAX, State, check_ids,
        check_leave_epoch,
    },
    topics::Topics,
};

/// The longest heartbeat interval of a large group's member that waits for its assignment, or for other
/// members' partitions. With the usual interval, each of those steps would take 5 s.
const WAITING_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Validates a heartbeat request, independently of any group state.
pub(crate) fn check_heartbeat(
    api_version: i16,
    request: &ConsumerGroupHeartbeatRequest,
    config: &GroupConfig,
) -> Result<(), Rejection> {
    let invalid = |message: &str| Err(Rejection::invalid(message));
    let epoch = request.member_epoch;
    let instance = request.instance_id.as_ref();
    let regex = request.subscribed_topic_regex.as_deref();
    // KIP-1082: since version 1 the client generates its member id, so a lost response leaves no
    // orphaned member.
    let member_id =
        Some(&request.member_id).filter(|_| api_version >= 1 || epoch != JOIN_GROUP_MEMBER_EPOCH);
    check_ids(&request.group_id, member_id, instance, request.rack_id.as_deref())?;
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
    check_leave_epoch(epoch, instance)?;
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
pub(super) type Outcome =
    Result<(Vec<CoordinatorRecord>, ConsumerGroupHeartbeatResponse), Rejection>;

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
        self.refresh_hash(topics);
        if request.member_epoch < JOIN_GROUP_MEMBER_EPOCH {
            return self.leave(request, topics, config, now, events);
        }
        let owned = request.topic_partitions.as_deref().map(from_request);
        let sender = self.resolve_member(context, request, owned.as_ref(), config)?;
        let previous_assignment = sender.member.current.assigned.clone();
        let is_retry = sender.member.current.is_retry(request.member_epoch);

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

        self.members.update(&member_id, |member| member.renew_session(now.elapsed, config));

        let current = &member.current;
        let is_waiting = current.epoch.0 < epoch.0 || current.state != State::Stable;
        let interval = match is_waiting && self.size().is_large() {
            true => config.consumer_heartbeat_interval.min(WAITING_HEARTBEAT_INTERVAL),
            false => config.consumer_heartbeat_interval,
        };
        let sends_assignment =
            current.assigned != previous_assignment || is_retry || is_full_request(request);
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id),
            member_epoch: current.epoch,
            heartbeat_interval_ms: i32::try_from(interval.as_millis()).unwrap_or(i32::MAX),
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
        owned: Option<&Assignment>,
        config: &GroupConfig,
    ) -> Result<Sender, Rejection> {
        let member_id = request.member_id.clone();
        let instance = request.instance_id.as_ref();
        self.check_max_size(&member_id, instance, config)?;
        if request.member_epoch == JOIN_GROUP_MEMBER_EPOCH {
            let member_id =
                if member_id.as_str().is_empty() { context.new_member_id() } else { member_id };
            return self.members.get_or_create(member_id, instance, false);
        }
        let member = self.member(&member_id, instance)?.clone();
        member.current.check_heartbeat_epoch(request.member_epoch, owned)?;
        Ok(Sender { member_id, member, replaces: None })
    }

    /// Checks `group.consumer.max.size`. Known members and their static replacements always pass.
    pub(super) fn check_max_size(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
        config: &GroupConfig,
    ) -> Result<(), Rejection> {
        let limit = ("group.consumer.max.size", config.consumer_max_size);
        self.members.check_max_size(&self.id, member_id, instance, limit)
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
            _ => vec![
                self.current_assignment_record(member_id, &member.current.after_static_leave()),
            ],
        };
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id.clone()),
            member_epoch: request.member_epoch,
            ..Default::default()
        };
        Ok((records, response))
    }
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
