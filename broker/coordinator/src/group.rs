//! The operations common to all types of group.

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    ErrorCode, GenerationId, TopicName,
    api::{
        list_groups::ListedGroup, offset_commit::OffsetCommitRequest,
        txn_offset_commit::TxnOffsetCommitRequest,
    },
    group_record::CoordinatorRecord,
};

use crate::{
    Topics, classic_group::ClassicGroup, consumer_group::ConsumerGroup, effects::EffectsBuilder,
    offset_expiry::OffsetExpiry, share_group::ShareGroup, streams_group::StreamsGroup,
};

/// A group of any type.
#[derive(Clone, Debug)]
pub(crate) enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(Box<StreamsGroup>),
}

impl Group {
    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
            Self::Share(group) => group.is_empty(),
            Self::Streams(group) => group.is_empty(),
        }
    }

    /// The group's earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Classic(group) => group.deadline(),
            Self::Consumer(group) => group.deadline(),
            Self::Share(group) => group.deadline(),
            Self::Streams(group) => group.deadline(),
        }
    }

    pub(crate) fn process_timeouts(&mut self, topics: &dyn Topics, effects: &mut EffectsBuilder) {
        match self {
            Self::Classic(group) => group.process_timeouts(effects),
            Self::Consumer(group) => group.process_timeouts(topics, effects),
            Self::Share(group) => group.process_timeouts(topics, effects),
            Self::Streams(group) => group.process_timeouts(effects),
        }
    }

    /// Starts the group's timeouts after it was loaded from the log.
    pub(crate) fn on_loaded(&mut self, effects: &mut EffectsBuilder) {
        match self {
            Self::Classic(group) => group.on_loaded(effects),
            Self::Consumer(group) => group.on_loaded(effects),
            Self::Share(group) => group.on_loaded(effects),
            Self::Streams(group) => group.on_loaded(effects),
        }
    }

    /// Restarts the members' session timeouts.
    pub(crate) fn reset_sessions(&mut self, effects: &EffectsBuilder) {
        match self {
            Self::Classic(group) => group.reset_sessions(effects),
            Self::Consumer(group) => group.on_loaded(effects),
            Self::Share(group) => group.on_loaded(effects),
            Self::Streams(group) => group.on_loaded(effects),
        }
    }

    /// Fails every request that waits for other members.
    pub(crate) fn fail_pending_requests(&mut self, error: ErrorCode, effects: &mut EffectsBuilder) {
        match self {
            Self::Classic(group) => group.fail_pending_requests(error, effects),
            Self::Consumer(_) | Self::Share(_) | Self::Streams(_) => {}
        }
    }

    /// Validates an offset commit. In a classic group, this also renews the member's session.
    pub(crate) fn validate_offset_commit(
        &mut self,
        api_version: i16,
        request: &OffsetCommitRequest,
        effects: &EffectsBuilder,
    ) -> Result<(), ErrorCode> {
        match self {
            Self::Classic(group) => {
                let (epoch, member_id) =
                    (request.generation_id_or_member_epoch, &request.member_id);
                let instance = request.group_instance_id.as_ref();
                group.check_offset_commit(GenerationId(epoch), member_id, instance)?;
                group.renew_session(member_id, effects);
                Ok(())
            }
            Self::Consumer(group) => group.check_offset_commit(api_version, request),
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
            Self::Streams(group) => group.check_offset_commit(api_version, request),
        }
    }

    /// Validates a transactional offset commit. It need not name a member, even if the group has
    /// some: before version 3 it cannot (KIP-447).
    pub(crate) fn check_txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        let (epoch, member_id) = (request.generation_id_or_member_epoch, &request.member_id);
        let instance = request.group_instance_id.as_ref();
        let names_member = !member_id.as_str().is_empty() || instance.is_some();
        if epoch < 0 && (self.is_empty() || !names_member) && !matches!(self, Self::Share(_)) {
            return Ok(());
        }
        match self {
            Self::Classic(group) => {
                group.check_txn_offset_commit(GenerationId(epoch), member_id, instance)
            }
            Self::Consumer(group) => group.check_txn_offset_commit(request),
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
            Self::Streams(group) => group.check_txn_offset_commit(request),
        }
    }

    /// Checks that OffsetDelete applies to the group, and returns the subscribed topics, whose
    /// offsets must stay. `None` = the subscriptions are unknown, so all offsets must stay.
    pub(crate) fn check_offset_delete(&self) -> Result<Option<BTreeSet<TopicName>>, ErrorCode> {
        match self {
            Self::Classic(group) => group.check_offset_delete(),
            Self::Consumer(group) => Ok(Some(group.subscribed_topics())),
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
            Self::Streams(group) => Ok(Some(group.subscribed_topics())),
        }
    }

    /// The group's ListGroups entry.
    pub(crate) fn list(&self) -> ListedGroup {
        match self {
            Self::Classic(group) => group.list(),
            Self::Consumer(group) => group.list(),
            Self::Share(group) => group.list(),
            Self::Streams(group) => group.list(),
        }
    }

    /// The group's offset expiration rule.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        match self {
            Self::Classic(group) => group.offset_expiry(),
            Self::Consumer(group) => group.offset_expiry(),
            Self::Share(_) => OffsetExpiry::Never,
            Self::Streams(group) => group.offset_expiry(),
        }
    }

    /// The records that delete an empty group.
    pub(crate) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        match self {
            Self::Classic(group) => vec![group.tombstone()],
            Self::Consumer(group) => group.tombstones(),
            Self::Share(group) => group.tombstones(),
            Self::Streams(group) => group.tombstones(),
        }
    }
}
