//! TxnOffsetCommit: stores a group's consumed positions as part of a transaction (KIP-447).

use protocol::{
    ErrorCode, Timestamp,
    api::txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitResponse,
        TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
    },
    group_record::{GroupRecord, OffsetCommitKey, OffsetCommitValue},
};

use super::{Groups, classic::check_group_id};
use crate::{Effects, Now, RequestId, Response, effects::EffectsBuilder};

/// The first version whose clients know STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-1319).
const GROUP_ERRORS_FROM: i16 = 6;

impl Groups {
    /// TxnOffsetCommit. The caller removes unknown and unauthorized topics, fills in the names and
    /// ids of the rest, and appends the records as a batch of the producer's transaction. The
    /// response waits until that batch is committed.
    pub fn txn_offset_commit(
        &self,
        request_id: RequestId,
        api_version: i16,
        request: TxnOffsetCommitRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Err(error) = self.check_txn_offset_commit(api_version, &request) {
            effects.respond(request_id, respond(&request, |_| error));
            return effects.build();
        }
        let is_too_large = |partition: &TxnOffsetCommitRequestPartition| {
            self.is_metadata_too_large(partition.committed_metadata.as_deref())
        };
        let response = respond(&request, |partition| match is_too_large(partition) {
            true => ErrorCode::OffsetMetadataTooLarge,
            false => ErrorCode::None,
        });
        for topic in request.topics {
            for partition in
                topic.partitions.into_iter().filter(|partition| !is_too_large(partition))
            {
                let key = OffsetCommitKey {
                    group: request.group_id.clone(),
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                let value = OffsetCommitValue {
                    offset: partition.committed_offset,
                    leader_epoch: partition.committed_leader_epoch,
                    metadata: partition.committed_metadata.unwrap_or_default(),
                    commit_timestamp: now.timestamp,
                    expire_timestamp: Timestamp(-1),
                    topic_id: topic.topic_id,
                };
                effects.append(GroupRecord::OffsetCommit(key, Some(value)));
            }
        }
        effects.respond_when_committed(request_id, response);
        effects.build()
    }

    /// One partition of WriteTxnMarkers. The write has no records: the caller appends the marker in
    /// their place, and the response waits until it is committed.
    pub fn write_txn_marker(&self, request_id: RequestId, now: Now) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        effects.respond_when_committed(request_id, Response::WriteTxnMarker(ErrorCode::None));
        effects.build()
    }

    fn check_txn_offset_commit(
        &self,
        api_version: i16,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        check_group_id(&request.group_id)?;
        let result = match self.groups.get(&request.group_id) {
            Some(group) => group.check_txn_offset_commit(request),
            None if request.generation_id_or_member_epoch < 0 => Ok(()),
            None => Err(ErrorCode::GroupIdNotFound),
        };
        result.map_err(|error| match error {
            ErrorCode::StaleMemberEpoch | ErrorCode::GroupIdNotFound
                if api_version < GROUP_ERRORS_FROM =>
            {
                ErrorCode::IllegalGeneration
            }
            other => other,
        })
    }
}

fn respond(
    request: &TxnOffsetCommitRequest,
    error_code: impl Fn(&TxnOffsetCommitRequestPartition) -> ErrorCode,
) -> Response {
    let mut response = TxnOffsetCommitResponse::default();
    for topic in &request.topics {
        let result =
            |partition: &TxnOffsetCommitRequestPartition| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error_code(partition),
            };
        response.topics.push(TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(result).collect(),
        });
    }
    Response::TxnOffsetCommit(response)
}
