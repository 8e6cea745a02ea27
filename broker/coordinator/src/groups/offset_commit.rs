//! OffsetCommit: stores a group's consumed positions.

use protocol::{
    ErrorCode, GroupId, Timestamp, TopicPartition,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
    },
    group_record::{OffsetCommitKey, OffsetCommitValue},
    sometimes,
};

use super::Groups;
use crate::{
    CommittedOffsets, Effects, Now, OffsetRecord, RequestId, Response, effects::EffectsBuilder,
};

/// The first version that returns GROUP_ID_NOT_FOUND for an unknown group (KIP-848).
const GROUP_ID_NOT_FOUND_FROM: i16 = 9;

impl Groups {
    /// OffsetCommit. The caller removes unknown and unauthorized topics, and fills in the names of
    /// the rest. The response waits until the records are committed.
    pub fn offset_commit(
        &mut self,
        request_id: RequestId,
        api_version: i16,
        request: OffsetCommitRequest,
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);

        // An error of the group or the member fails every partition, and writes no record.
        if let Err(error) = self.check_offset_commit(api_version, &request, &effects) {
            sometimes!(
                "a commit has a stale generation or member epoch",
                matches!(error, ErrorCode::IllegalGeneration | ErrorCode::StaleMemberEpoch)
            );
            sometimes!("a commit comes from a removed member", error == ErrorCode::UnknownMemberId);

            let response = respond(&request.topics, |_| error);
            effects.respond(request_id, Response::OffsetCommit(response));
            return effects.build();
        }

        // Only versions 2 to 4 can set a retention. With -1, the broker's configured one applies.
        let expire_timestamp = match request.retention_time_ms {
            -1 => Timestamp(-1),
            retention_ms => Timestamp(now.timestamp.0.saturating_add(retention_ms)),
        };

        let response = self.append_offsets(
            &request.group_id,
            request.topics,
            expire_timestamp,
            offsets,
            &mut effects,
        );
        effects.respond_when_committed(request_id, Response::OffsetCommit(response));
        effects.build()
    }

    /// Appends a record for each valid offset of a plain or a transactional commit. Returns the
    /// response to send once those records are committed.
    pub(super) fn append_offsets(
        &self,
        group: &GroupId,
        topics: Vec<OffsetCommitRequestTopic>,
        expire_timestamp: Timestamp,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) -> OffsetCommitResponse {
        // Oversized metadata fails only its own partition.
        let is_too_large = |partition: &OffsetCommitRequestPartition| {
            self.is_metadata_too_large(partition.committed_metadata.as_deref())
        };
        let response = respond(&topics, |partition| {
            if is_too_large(partition) {
                ErrorCode::OffsetMetadataTooLarge
            } else {
                ErrorCode::None
            }
        });

        for topic in topics {
            let name = self.name_for_commit(&topic.name, topic.topic_id);
            for partition in topic.partitions {
                if is_too_large(&partition) {
                    continue;
                }

                let key = OffsetCommitKey {
                    group: group.clone(),
                    topic: name.clone(),
                    partition: partition.partition_index,
                };
                let value = OffsetCommitValue {
                    offset: partition.committed_offset,
                    leader_epoch: partition.committed_leader_epoch,
                    metadata: partition.committed_metadata.unwrap_or_default(),
                    commit_timestamp: effects.now.timestamp,
                    expire_timestamp,
                    topic_id: topic.topic_id,
                    is_copied: false,
                    rewound_from: self.rewound_from(
                        &key,
                        topic.topic_id,
                        partition.committed_offset,
                        offsets,
                    ),
                };

                let OffsetCommitKey { group: group_id, topic, partition } = key;
                let partition = TopicPartition { topic, partition };
                effects.append(OffsetRecord { group_id, partition, value: Some(value) }.into());
            }
        }

        response
    }

    fn is_metadata_too_large(&self, metadata: Option<&str>) -> bool {
        let metadata = metadata.unwrap_or_default();
        let max = self.config.offset_metadata_max;

        // Kafka measures the length in UTF-16 code units, as Java does. There are never more of
        // those than bytes, so short metadata needs no count.
        metadata.len() > max && metadata.encode_utf16().count() > max
    }

    /// Checks that the sender may commit offsets for the group.
    fn check_offset_commit(
        &mut self,
        api_version: i16,
        request: &OffsetCommitRequest,
        effects: &EffectsBuilder,
    ) -> Result<(), ErrorCode> {
        match self.groups.get_mut(&request.group_id) {
            Some(group) => group.validate_offset_commit(api_version, request, effects),
            // A client that isn't a member may commit offsets under any group id.
            None if request.generation_id_or_member_epoch < 0 => Ok(()),
            None if api_version >= GROUP_ID_NOT_FOUND_FROM => Err(ErrorCode::GroupIdNotFound),
            None => Err(ErrorCode::IllegalGeneration),
        }
    }
}

/// A response with an entry for each requested partition.
pub(super) fn respond(
    topics: &[OffsetCommitRequestTopic],
    error_code: impl Fn(&OffsetCommitRequestPartition) -> ErrorCode,
) -> OffsetCommitResponse {
    let mut response = OffsetCommitResponse::default();
    for topic in topics {
        let result = |partition: &OffsetCommitRequestPartition| OffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: error_code(partition),
        };
        response.topics.push(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(result).collect(),
        });
    }
    response
}
