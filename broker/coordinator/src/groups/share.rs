//! Routes the requests of share groups (KIP-932) to their group.

use protocol::{
    ErrorCode, GroupEpoch, GroupId, Offset, PartitionIndex, TopicId,
    api::{
        share_group_describe::DescribedGroup,
        share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    },
    group_record::CoordinatorRecord,
};

use super::{Groups, classic::check_group_id};
use crate::{
    ClientContext, Effects, Now, RequestId, Response, StateChange, Topic,
    consumer_group::Rejection,
    effects::EffectsBuilder,
    group::Group,
    membership::{JOIN_GROUP_MEMBER_EPOCH, NAME_BYTES_MAX},
    share_group::{ShareGroup, check_heartbeat},
};

/// A step in the change of a share group's state at the share coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareStateStep {
    /// No step: the response only lists the recorded changes.
    List,
    /// AlterShareGroupOffsets, for partitions that exist. It creates a missing group.
    AlterOffsets(Vec<(Topic, PartitionIndex, Offset)>),
    /// DeleteShareGroupOffsets.
    DeleteOffsets(Vec<TopicId>),
    /// Deletes the state of topics that no longer exist, and cannot be undeleted. The topics must be
    /// known to be current.
    DeleteMissingTopics,
    /// The share coordinator has committed these changes.
    Complete(Vec<((TopicId, PartitionIndex), StateChange)>),
}

/// The changes of a share group's state that were recorded before a step, and are now committed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareStateChanges {
    /// The group epoch, which becomes the state epoch.
    pub epoch: GroupEpoch,
    /// The changes that the share coordinator may not have yet.
    pub changes: Vec<((TopicId, PartitionIndex), StateChange)>,
    /// Whether the group has state for a topic that this broker does not know.
    pub has_missing_topics: bool,
}

impl Groups {
    /// Sets the end offset of the log, during loading and after each append.
    pub fn set_log_end_offset(&mut self, offset: Offset) {
        self.log_end_offset = offset;
    }

    /// ShareGroupHeartbeat. The caller must already have authorized the subscribed topics.
    pub fn share_group_heartbeat(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        request: &ShareGroupHeartbeatRequest,
        now: Now,
    ) -> Effects {
        let group_id = &request.group_id;
        let mut effects = EffectsBuilder::new(now, self.configs.of(group_id, self.config));
        let result = check_heartbeat(request).and_then(|()| {
            let mut new = ShareGroup::new(group_id.clone());
            let group = match self.groups.get_mut(group_id) {
                Some(Group::Share(group)) => group,
                // A member of a deleted group gets UNKNOWN_MEMBER_ID, and rejoins.
                None => &mut new,
                Some(_) if request.member_epoch != JOIN_GROUP_MEMBER_EPOCH => &mut new,
                Some(_) => {
                    let message = format!("Group {group_id} is not a share group.");
                    return Err(Rejection::new(ErrorCode::GroupIdNotFound, message));
                }
            };
            group.heartbeat(context, request, &*self.topics, self.log_end_offset.0, &mut effects)
        });
        match result {
            Ok(response) => {
                effects.respond_when_committed(request_id, Response::ShareGroupHeartbeat(response));
            }
            Err(rejection) => {
                let (error_code, error_message) = rejection.into_fields();
                let response =
                    ShareGroupHeartbeatResponse { error_code, error_message, ..Default::default() };
                effects.respond(request_id, Response::ShareGroupHeartbeat(response));
            }
        }
        effects.build()
    }

    /// ShareGroupDescribe for one group. The caller fills in the authorized operations, and checks
    /// that the client may describe the topics.
    ///
    /// # Errors
    /// INVALID_GROUP_ID, GROUP_ID_NOT_FOUND.
    pub fn describe_share_group(&self, group_id: &GroupId) -> Result<DescribedGroup, ErrorCode> {
        Ok(self.share_group(group_id)?.describe(&*self.topics))
    }

    /// The partitions for which a share group has state, except those of topics in the trash.
    ///
    /// # Errors
    /// INVALID_GROUP_ID, GROUP_ID_NOT_FOUND.
    pub fn share_partitions(
        &self,
        group_id: &GroupId,
    ) -> Result<Vec<(TopicId, PartitionIndex)>, ErrorCode> {
        let partitions = self.share_group(group_id)?.state_partitions();
        Ok(partitions.filter(|(topic_id, _)| !self.topics.is_restorable(*topic_id)).collect())
    }

    /// Takes a step. The response is [`Response::ShareState`], once the step's records are committed.
    pub fn step_share_state(
        &mut self,
        request_id: RequestId,
        group_id: &GroupId,
        step: &ShareStateStep,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        match self.try_step(group_id, step, &mut effects) {
            Ok(changes) => {
                effects.respond_when_committed(request_id, Response::ShareState(Ok(changes)))
            }
            Err(error) => effects.respond(request_id, Response::ShareState(Err(error))),
        }
        effects.build()
    }

    fn try_step(
        &self,
        group_id: &GroupId,
        step: &ShareStateStep,
        effects: &mut EffectsBuilder,
    ) -> Result<ShareStateChanges, ErrorCode> {
        let new = ShareGroup::new(group_id.clone());
        let group = match (self.share_group(group_id), step) {
            (Err(ErrorCode::GroupIdNotFound), ShareStateStep::AlterOffsets(_))
                if !self.groups.contains_key(group_id) =>
            {
                &new
            }
            (group, _) => group?,
        };

        let (topics, sequence) = (&*self.topics, self.log_end_offset.0);
        match step {
            ShareStateStep::List => {}
            ShareStateStep::AlterOffsets(_) | ShareStateStep::DeleteOffsets(_)
                if !group.is_empty() =>
            {
                return Err(ErrorCode::NonEmptyGroup);
            }
            ShareStateStep::AlterOffsets(offsets) => {
                group.alter_offsets(offsets, topics, sequence, effects)
            }
            ShareStateStep::DeleteOffsets(ids) => {
                if self.would_be_restored(
                    group_id,
                    group.mirrored_starts().filter(|(id, _)| ids.contains(id)),
                ) {
                    return Err(ErrorCode::PolicyViolation);
                }
                group.delete_state(|id| ids.contains(&id), sequence, effects);
            }
            ShareStateStep::DeleteMissingTopics => {
                group.delete_state(|id| !topics.exists_or_is_restorable(id), sequence, effects);
            }
            ShareStateStep::Complete(changes) => group.complete_state_changes(changes, effects),
        }

        Ok(ShareStateChanges {
            epoch: group.epoch(),
            changes: group.state_changes().collect(),
            has_missing_topics: group.has_deleted_topics(topics),
        })
    }

    fn share_group(&self, group_id: &GroupId) -> Result<&ShareGroup, ErrorCode> {
        check_group_id(group_id)?;
        match self.groups.get(group_id) {
            Some(Group::Share(group)) => Ok(group),
            None if group_id.as_str().len() > NAME_BYTES_MAX => Err(ErrorCode::InvalidGroupId),
            _ => Err(ErrorCode::GroupIdNotFound),
        }
    }

    pub(super) fn replay_share_group(
        &mut self,
        group_id: &GroupId,
        record: &CoordinatorRecord,
        now: Now,
    ) {
        let config = self.configs.of(group_id, self.config);
        match (self.groups.get_mut(group_id), record) {
            (Some(Group::Share(_)), CoordinatorRecord::ShareGroupMetadata(_, None)) => {
                self.groups.remove(group_id);
            }
            (Some(Group::Share(group)), _) => group.replay(record, now.elapsed, &config),
            _ => {
                let mut group = ShareGroup::new(group_id.clone());
                group.replay(record, now.elapsed, &config);
                self.groups.insert(group_id.clone(), Group::Share(group));
            }
        }
    }
}
