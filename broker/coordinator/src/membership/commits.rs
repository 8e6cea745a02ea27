//! The fencing of offset commits and fetches by member epoch.

use protocol::{
    ErrorCode, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex, TopicId, TopicName,
    api::{offset_commit::OffsetCommitRequest, txn_offset_commit::TxnOffsetCommitRequest},
    bug,
};

use super::{Member, MemberMetadata, Members};

impl<M: MemberMetadata> Member<M> {
    pub(crate) fn check_epoch(&self, epoch: MemberEpoch) -> Result<(), ErrorCode> {
        match self.metadata.is_classic() {
            _ if epoch == self.current.epoch => Ok(()),
            true => Err(ErrorCode::IllegalGeneration),
            false => Err(ErrorCode::StaleMemberEpoch),
        }
    }

    /// Checks the epoch of an offset commit. An earlier epoch is valid if the member has held all
    /// the partitions since then: no other member can have committed them meanwhile (KIP-1251).
    fn check_commit_epoch(
        &self,
        epoch: MemberEpoch,
        mut partitions: impl Iterator<Item = Option<M::Partition>>,
    ) -> Result<(), ErrorCode> {
        let has_held =
            |at: Option<M::Partition>| at.is_some_and(|at| self.current.has_held_since(&at, epoch));
        if epoch < self.current.epoch && partitions.all(has_held) {
            return Ok(());
        }
        self.check_epoch(epoch)
    }
}

impl<M: MemberMetadata> Members<M> {
    /// Checks that an offset commit comes from a member with a valid epoch, or that the group is
    /// empty. `assigned_as` maps a topic's partition to the group's unit of assignment.
    pub(crate) fn check_offset_commit(
        &self,
        api_version: i16,
        request: &OffsetCommitRequest,
        assigned_as: impl Fn(&TopicName, TopicId, PartitionIndex) -> Option<M::Partition>,
    ) -> Result<(), ErrorCode> {
        let member_epoch = MemberEpoch(request.generation_id_or_member_epoch);
        let (member_id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        if (member_epoch < MemberEpoch(0) && self.is_empty()) || bug!(OffsetCommitSkipsFencing) {
            return Ok(());
        }
        let member = self.committing_member(member_id, instance)?;
        // Before version 9 a client can't handle STALE_MEMBER_EPOCH, only generation errors.
        if api_version < 9 && !member.metadata.is_classic() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let partitions = request.topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            indexes.map(|index| assigned_as(&topic.name, topic.topic_id, index))
        });
        member.check_commit_epoch(member_epoch, partitions)
    }

    /// Checks that a transactional offset commit comes from a member with a valid epoch.
    pub(crate) fn check_txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
        assigned_as: impl Fn(&TopicName, TopicId, PartitionIndex) -> Option<M::Partition>,
    ) -> Result<(), ErrorCode> {
        let member =
            self.committing_member(&request.member_id, request.group_instance_id.as_ref())?;
        let partitions = request.topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            indexes.map(|index| assigned_as(&topic.name, topic.topic_id, index))
        });
        member.check_commit_epoch(MemberEpoch(request.generation_id_or_member_epoch), partitions)
    }

    fn committing_member(
        &self,
        member_id: &MemberId,
        instance: Option<&GroupInstanceId>,
    ) -> Result<&Member<M>, ErrorCode> {
        self.get(member_id).ok_or_else(|| {
            // A replaced classic member must get FENCED_INSTANCE_ID. Otherwise it rejoins and
            // evicts its replacement, and the two evict each other forever.
            match instance.and_then(|instance| self.static_member(instance)) {
                Some(_) => ErrorCode::FencedInstanceId,
                None => ErrorCode::UnknownMemberId,
            }
        })
    }

    /// Checks that an offset fetch comes from a member with its current epoch, or names no member.
    pub(crate) fn check_offset_fetch(
        &self,
        member_epoch: MemberEpoch,
        member_id: Option<&MemberId>,
    ) -> Result<(), ErrorCode> {
        let Some(member_id) = member_id else {
            return if member_epoch < MemberEpoch(0) {
                Ok(())
            } else {
                Err(ErrorCode::UnknownMemberId)
            };
        };
        self.get(member_id).ok_or(ErrorCode::UnknownMemberId)?.check_epoch(member_epoch)
    }
}
