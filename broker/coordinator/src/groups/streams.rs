//! Routes the requests of Streams groups (KIP-1071) to their group.

use protocol::{
    ErrorCode, GroupEpoch, GroupId,
    api::{
        streams_group_describe::DescribedGroup,
        streams_group_heartbeat::StreamsGroupHeartbeatRequest,
        streams_group_topology_description_update::{
            StreamsGroupTopologyDescriptionUpdateRequest,
            StreamsGroupTopologyDescriptionUpdateResponse,
        },
    },
    group_record::CoordinatorRecord,
};

use super::{Groups, classic::check_group_id};
use crate::{
    ClientContext, Effects, Now, RequestId, Response, StreamsHeartbeat,
    consumer_group::Rejection,
    effects::EffectsBuilder,
    group::Group,
    membership::{JOIN_GROUP_MEMBER_EPOCH, check_ids},
    streams_group::{StreamsGroup, check_heartbeat},
};

impl Groups {
    /// StreamsGroupHeartbeat. The caller must already have validated and authorized the topology's
    /// topics.
    pub fn streams_group_heartbeat(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        request: &StreamsGroupHeartbeatRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.configs.of(&request.group_id, self.config));
        match self.heartbeat_in_streams_group(context, request, &mut effects) {
            Ok(result) => {
                effects.respond_when_committed(request_id, Response::StreamsGroupHeartbeat(result));
            }
            Err(rejection) => {
                let (error_code, message) = rejection.into_fields();
                let result = StreamsHeartbeat::error(error_code, message);
                effects.respond(request_id, Response::StreamsGroupHeartbeat(result));
            }
        }
        effects.build()
    }

    fn heartbeat_in_streams_group(
        &mut self,
        context: &ClientContext,
        request: &StreamsGroupHeartbeatRequest,
        effects: &mut EffectsBuilder,
    ) -> Result<StreamsHeartbeat, Rejection> {
        check_heartbeat(request)?;
        let group_id = &request.group_id;
        let mut new;
        let (group, replaced) = match self.groups.get_mut(group_id) {
            Some(Group::Streams(group)) => (&mut **group, None),
            // Kafka returns GROUP_ID_NOT_FOUND, which stops the application.
            _ if request.member_epoch != JOIN_GROUP_MEMBER_EPOCH => {
                let message =
                    format!("Streams group {group_id} no longer exists. The member must rejoin.");
                return Err(Rejection::new(ErrorCode::UnknownMemberId, message));
            }
            None => {
                new = StreamsGroup::new(group_id.clone(), GroupEpoch(0));
                (&mut new, None)
            }
            Some(Group::Classic(classic)) if classic.is_empty() => {
                new = StreamsGroup::new(group_id.clone(), GroupEpoch(classic.generation_id().0));
                (&mut new, Some(classic.tombstone()))
            }
            Some(Group::Classic(_)) => {
                let message = format!(
                    "Group {group_id} is not a Streams group. Stop its classic members first."
                );
                return Err(Rejection::new(ErrorCode::GroupIdNotFound, message));
            }
            Some(_) => {
                let message = format!("Group {group_id} is not a Streams group.");
                return Err(Rejection::new(ErrorCode::GroupIdNotFound, message));
            }
        };
        let tags = self.configs.required_client_tags(group_id);
        let result = group.heartbeat(context, request, &*self.topics, &tags, replaced, effects)?;
        if let Some(Group::Classic(before)) = self.groups.get_mut(group_id) {
            before.fail_pending_requests(ErrorCode::RebalanceInProgress, effects);
        }
        Ok(result)
    }

    /// Whether the caller may now create the missing topics of a heartbeat. It must then call
    /// [`Groups::end_topic_creation`] within [`TOPIC_CREATION_TIME_MAX`](crate::TOPIC_CREATION_TIME_MAX).
    pub fn begin_topic_creation(&mut self, group_id: &GroupId, now: Now) -> bool {
        match self.groups.get_mut(group_id) {
            Some(Group::Streams(group)) => group.begin_topic_creation(now.elapsed),
            _ => false,
        }
    }

    /// Ends an attempt. The members see its error in their status until the next attempt has ended.
    pub fn end_topic_creation(&mut self, group_id: &GroupId, error: Option<String>, now: Now) {
        if let Some(Group::Streams(group)) = self.groups.get_mut(group_id) {
            group.end_topic_creation(error, now.elapsed, &self.configs.of(group_id, self.config));
        }
    }

    /// StreamsGroupDescribe for one group. The caller fills in the authorized operations, and checks
    /// that the client may describe the topics.
    ///
    /// # Errors
    /// INVALID_GROUP_ID, GROUP_ID_NOT_FOUND.
    pub fn describe_streams_group(
        &self,
        group_id: &GroupId,
        with_description: bool,
    ) -> Result<DescribedGroup, ErrorCode> {
        check_group_id(group_id)?;
        match self.groups.get(group_id) {
            Some(Group::Streams(group)) => Ok(group.describe(&*self.topics, with_description)),
            _ => Err(ErrorCode::GroupIdNotFound),
        }
    }

    /// StreamsGroupTopologyDescriptionUpdate. The description is stored in the topology's record.
    pub fn update_topology_description(
        &mut self,
        request_id: RequestId,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let checked = check_ids(&request.group_id, Some(&request.member_id), None, None);
        let result = checked.and_then(|()| match self.groups.get_mut(&request.group_id) {
            Some(Group::Streams(group)) => group.update_description(request),
            _ => {
                let message = format!("Streams group {} not found.", request.group_id);
                Err(Rejection::new(ErrorCode::GroupIdNotFound, message))
            }
        });
        let mut response = StreamsGroupTopologyDescriptionUpdateResponse::default();
        match result {
            Ok(record) => {
                record.into_iter().for_each(|record| effects.append(record));
                effects.respond_when_committed(request_id, Response::TopologyDescription(response));
            }
            Err(rejection) => {
                (response.error_code, response.error_message) = rejection.into_fields();
                effects.respond(request_id, Response::TopologyDescription(response));
            }
        }
        effects.build()
    }

    pub(super) fn replay_streams_group(
        &mut self,
        (group_id, is_tombstone): (&GroupId, bool),
        record: &CoordinatorRecord,
        now: Now,
    ) {
        let config = self.configs.of(group_id, self.config);
        match (self.groups.get_mut(group_id), record) {
            (Some(Group::Streams(_)), CoordinatorRecord::StreamsGroupMetadata(_, None)) => {
                self.groups.remove(group_id);
            }
            (Some(Group::Streams(group)), _) => group.replay(record, now.elapsed, &config),
            // A classic group has replaced the Streams group.
            _ if is_tombstone => {}
            // KAFKA-20254: this replaces the classic group that loading the offsets has created.
            _ => {
                let mut group = StreamsGroup::new(group_id.clone(), GroupEpoch(0));
                group.replay(record, now.elapsed, &config);
                self.groups.insert(group_id.clone(), Group::Streams(Box::new(group)));
            }
        }
    }
}
