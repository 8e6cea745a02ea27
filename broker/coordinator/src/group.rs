//! A group of any kind, and what all kinds are asked.

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    ErrorCode, GenerationId, TopicName,
    api::{list_groups::ListedGroup, offset_commit::OffsetCommitRequest},
    group_record::GroupRecord,
};

use crate::{
    Topics, classic_group::ClassicGroup, consumer_group::ConsumerGroup, effects::Turn,
    offset_expiry::OffsetExpiry,
};

/// A group of any kind.
#[derive(Clone, Debug)]
pub(crate) enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
}

impl Group {
    /// Whether it has no members.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
        }
    }

    /// When it wants to be called.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Classic(group) => group.deadline(),
            Self::Consumer(group) => group.deadline(),
        }
    }

    pub(crate) fn time_passed(&mut self, topics: &dyn Topics, turn: &mut Turn) {
        match self {
            Self::Classic(group) => group.time_passed(turn),
            Self::Consumer(group) => group.time_passed(topics, turn),
        }
    }

    /// It has been read from the log, and begins to live.
    pub(crate) fn loaded(&mut self, turn: &mut Turn) {
        match self {
            Self::Classic(group) => group.loaded(turn),
            Self::Consumer(group) => group.loaded(turn),
        }
    }

    /// Has all sessions begin anew.
    pub(crate) fn excuse_silence(&mut self, turn: &Turn) {
        match self {
            Self::Classic(group) => group.excuse_silence(turn),
            Self::Consumer(group) => group.loaded(turn),
        }
    }

    /// Tells everybody who waits for other members that it's over.
    pub(crate) fn dismiss_all(&mut self, error: ErrorCode, turn: &mut Turn) {
        match self {
            Self::Classic(group) => group.dismiss_all(error, turn),
            Self::Consumer(_) => {}
        }
    }

    /// Checks that somebody may commit offsets. In a classic group that prolongs its session.
    pub(crate) fn offset_commit(
        &mut self,
        api_version: i16,
        request: &OffsetCommitRequest,
        turn: &Turn,
    ) -> Result<(), ErrorCode> {
        match self {
            Self::Classic(group) => {
                let (epoch, member_id) =
                    (request.generation_id_or_member_epoch, &request.member_id);
                let instance = request.group_instance_id.as_ref();
                group.check_offset_commit(GenerationId(epoch), member_id, instance)?;
                group.touch(member_id, turn);
                Ok(())
            }
            Self::Consumer(group) => group.check_offset_commit(api_version, request),
        }
    }

    /// Checks that OffsetDelete applies to the group, and returns the subscribed topics, whose
    /// offsets must stay. `None` = the subscriptions are unknown, so all offsets must stay.
    pub(crate) fn check_offset_delete(&self) -> Result<Option<BTreeSet<TopicName>>, ErrorCode> {
        match self {
            Self::Classic(group) => group.check_offset_delete(),
            Self::Consumer(group) => Ok(Some(group.subscribed_topics())),
        }
    }

    /// One line about it.
    pub(crate) fn list(&self) -> ListedGroup {
        match self {
            Self::Classic(group) => group.list(),
            Self::Consumer(group) => group.list(),
        }
    }

    /// Which of its offsets may expire, and from when on that counts.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        match self {
            Self::Classic(group) => group.offset_expiry(),
            Self::Consumer(group) => group.offset_expiry(),
        }
    }

    /// The records that delete it, when it has no members.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        match self {
            Self::Classic(group) => vec![group.tombstone()],
            Self::Consumer(group) => group.tombstones(),
        }
    }
}
