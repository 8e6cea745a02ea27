//! The requests of the consumer protocol's members (KIP-848), and of whoever wants to know of them.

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
    Effects, Joiner, Now, Response, Ticket, Topics,
    consumer_group::{ConsumerGroup, Rejection, check_heartbeat, upgrade},
    effects::Turn,
    group::Group,
};

impl Groups {
    /// Topics were created or deleted, or have got more partitions. Who reads them hears of it by the
    /// next heartbeats. To be called before [`Groups::loaded`] too.
    pub fn topics_changed(&mut self, topics: Arc<dyn Topics>) {
        self.topics = topics;
    }

    /// ConsumerGroupHeartbeat. Topics that the client may not read are not to be in the request.
    pub fn consumer_group_heartbeat(
        &mut self,
        ticket: Ticket,
        joiner: &Joiner,
        request: &ConsumerGroupHeartbeatRequest,
        now: Now,
    ) -> Effects {
        let mut turn = Turn::new(now, self.config);
        match self.heartbeat_in_consumer_group(joiner, request, &mut turn) {
            Ok(response) => {
                turn.answer_when_committed(ticket, Response::ConsumerGroupHeartbeat(response));
            }
            Err(rejection) => {
                let response = Response::ConsumerGroupHeartbeat(rejection.into_response());
                turn.answer(ticket, response);
            }
        }
        turn.into_effects()
    }

    fn heartbeat_in_consumer_group(
        &mut self,
        joiner: &Joiner,
        request: &ConsumerGroupHeartbeatRequest,
        turn: &mut Turn,
    ) -> Result<ConsumerGroupHeartbeatResponse, Rejection> {
        check_heartbeat(joiner.api_version, request, &turn.config)?;
        let mut new = ConsumerGroup::new(request.group_id.clone());
        let joins = request.member_epoch == MemberEpoch(0);
        let mut records = Vec::new();
        let group = match self.groups.get_mut(&request.group_id) {
            Some(Group::Consumer(group)) => group,
            None if joins => &mut new,
            Some(Group::Classic(classic)) if joins && classic.is_empty() => {
                records.push(classic.tombstone());
                new = ConsumerGroup::after(classic, request.group_id.clone());
                &mut new
            }
            Some(Group::Classic(classic)) if joins => {
                records = upgrade(&request.group_id, classic, &*self.topics, &turn.config)?;
                let now = turn.now.elapsed;
                records.iter().for_each(|record| new.replay(record, now, &turn.config));
                &mut new
            }
            _ => {
                // Kafka says GROUP_ID_NOT_FOUND. That ends a Java consumer whose group changed or expired while it was
                // away, and librdkafka's asks for ever; told this, both join again.
                let message = format!("There is no consumer group {} any more.", request.group_id);
                return Err(Rejection::new(ErrorCode::UnknownMemberId, message));
            }
        };
        let (changes, response) =
            group.heartbeat(joiner, request, &*self.topics, &turn.config, turn.now)?;
        records.extend(changes);
        // Whoever waits for others in a classic group joins the one that it becomes.
        if let Some(Group::Classic(before)) = self.groups.get_mut(&request.group_id) {
            before.dismiss_all(ErrorCode::RebalanceInProgress, turn);
        }
        records.into_iter().for_each(|record| turn.append(record));
        Ok(response)
    }

    /// ConsumerGroupDescribe, one group of it. What the client may do with the group is the shell's to
    /// say, and whether it may hear of all topics in it.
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
            error_message: Some(format!("There is no consumer group {group_id}.")),
            ..Default::default()
        }
    }

    /// Checks that the sender of an OffsetFetch is who it says, where it says that it's a member. What
    /// the group has committed is read elsewhere.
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
            _ => Ok(()),
        }
    }
}
