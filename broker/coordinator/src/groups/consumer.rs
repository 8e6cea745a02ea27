//! Routes consumer protocol requests (KIP-848) to their group.

use std::sync::Arc;

use protocol::{
    ErrorCode, GroupId, MemberEpoch, MemberId,
    api::{
        consumer_group_describe::DescribedGroup,
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse},
    },
};

use super::{Groups, classic::check_group_id};
use crate::{
    ClientContext, Effects, GroupConfigs, Now, RequestId, Response, Topics,
    consumer_group::{ConsumerGroup, Rejection, check_heartbeat, upgrade},
    effects::EffectsBuilder,
    group::Group,
};

impl Groups {
    /// Updates the topic metadata. Subscribers see the change in their next heartbeats. Must also
    /// be called before [`Groups::on_loaded`].
    pub fn topics_changed(&mut self, topics: Arc<dyn Topics>) {
        self.index.topics_changed(&topics);
        self.topics = topics;
    }

    /// Updates the groups' own configurations. A member's next heartbeat uses them. Must also be
    /// called before [`Groups::on_loaded`].
    pub fn configs_changed(&mut self, configs: Arc<dyn GroupConfigs>) {
        self.configs = configs;
    }

    /// ConsumerGroupHeartbeat. The caller must already have authorized the subscribed topics.
    pub fn consumer_group_heartbeat(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        request: &ConsumerGroupHeartbeatRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.configs.of(&request.group_id, self.config));
        match self.heartbeat_in_consumer_group(context, request, &mut effects) {
            Ok(response) => {
                effects
                    .respond_when_committed(request_id, Response::ConsumerGroupHeartbeat(response));
            }
            Err(rejection) => {
                let response = Response::ConsumerGroupHeartbeat(rejection.into_response());
                effects.respond(request_id, response);
            }
        }
        effects.build()
    }

    fn heartbeat_in_consumer_group(
        &mut self,
        context: &ClientContext,
        request: &ConsumerGroupHeartbeatRequest,
        effects: &mut EffectsBuilder,
    ) -> Result<ConsumerGroupHeartbeatResponse, Rejection> {
        check_heartbeat(context.api_version, request, &effects.config)?;

        let mut new = ConsumerGroup::new(request.group_id.clone());
        let is_joining = request.member_epoch == MemberEpoch(0);
        let mut records = Vec::new();
        let group = match self.groups.get_mut(&request.group_id) {
            Some(Group::Consumer(group)) => group,
            None if is_joining => &mut new,
            Some(Group::Classic(classic)) if is_joining && classic.is_empty() => {
                records.push(classic.tombstone());
                new = ConsumerGroup::replacing(classic, request.group_id.clone());
                &mut new
            }
            Some(Group::Classic(classic)) if is_joining => {
                records = upgrade(&request.group_id, classic, &*self.topics, &effects.config)?;
                let now = effects.now.elapsed;
                records.iter().for_each(|record| new.replay(record, now, &effects.config));
                &mut new
            }
            Some(Group::Share(_) | Group::Streams(_)) if is_joining => {
                let message = format!("Group {} is not a consumer group.", request.group_id);
                return Err(Rejection::new(ErrorCode::GroupIdNotFound, message));
            }
            _ => {
                // Kafka returns GROUP_ID_NOT_FOUND. That is fatal to a Java consumer whose group
                // was converted or expired while it was away, and librdkafka retries forever. With
                // UNKNOWN_MEMBER_ID both rejoin.
                let message = format!(
                    "Consumer group {} no longer exists. The member must rejoin.",
                    request.group_id
                );
                return Err(Rejection::new(ErrorCode::UnknownMemberId, message));
            }
        };

        let (changes, response) = group.heartbeat(
            context,
            request,
            &*self.topics,
            &effects.config,
            effects.now,
            &mut effects.events,
        )?;
        records.extend(changes);

        // Pending requests of the classic group fail, so that their members rejoin the upgraded
        // group.
        if let Some(Group::Classic(before)) = self.groups.get_mut(&request.group_id) {
            before.fail_pending_requests(ErrorCode::RebalanceInProgress, effects);
        }
        records.into_iter().for_each(|record| effects.append(record));
        Ok(response)
    }

    /// ConsumerGroupDescribe for one group. The caller fills in the authorized operations, and
    /// checks that the client may describe the topics.
    #[must_use]
    pub fn describe_consumer_group(&self, group_id: &GroupId) -> DescribedGroup {
        if let Err(error_code) = check_group_id(group_id) {
            return DescribedGroup { error_code, ..Default::default() };
        }
        if let Some(Group::Consumer(group)) = self.groups.get(group_id) {
            return group.describe(&*self.topics, self.config.consumer_assignors);
        }
        DescribedGroup {
            group_id: group_id.clone(),
            error_code: ErrorCode::GroupIdNotFound,
            error_message: Some(format!("Consumer group {group_id} not found.")),
            ..Default::default()
        }
    }

    /// Validates the member id and epoch of an OffsetFetch, if it has any. The caller reads the
    /// offsets.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH.
    pub fn check_offset_fetch(
        &self,
        group_id: &GroupId,
        member_id: Option<&MemberId>,
        member_epoch: MemberEpoch,
    ) -> Result<(), ErrorCode> {
        match self.groups.get(group_id) {
            Some(Group::Consumer(group)) => group.check_offset_fetch(member_epoch, member_id),
            Some(Group::Streams(group)) => group.check_offset_fetch(member_epoch, member_id),
            _ => Ok(()),
        }
    }
}
