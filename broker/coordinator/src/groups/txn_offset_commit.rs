//! TxnOffsetCommit: stores a group's consumed positions as part of a transaction (KIP-447).

use protocol::{
    ErrorCode, Timestamp,
    api::{
        offset_commit::{
            OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
        },
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
            TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
        },
    },
};

use super::{Groups, classic::check_group_id, offset_commit::respond};
use crate::{CommittedOffsets, Effects, Now, RequestId, Response, effects::EffectsBuilder};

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
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let checked = self.check_txn_offset_commit(api_version, &request);
        let topics: Vec<_> = request.topics.into_iter().map(plain_topic).collect();
        if let Err(error) = checked {
            effects.respond(request_id, transactional_response(respond(&topics, |_| error)));
            return effects.build();
        }
        let response =
            self.append_offsets(&request.group_id, topics, Timestamp(-1), offsets, &mut effects);
        effects.respond_when_committed(request_id, transactional_response(response));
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

/// The same offsets, as OffsetCommit has them.
fn plain_topic(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|partition| OffsetCommitRequestPartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        committed_metadata: partition.committed_metadata,
    });
    let (name, topic_id) = (topic.name, topic.topic_id);
    OffsetCommitRequestTopic { name, topic_id, partitions: partitions.collect() }
}

fn transactional_response(response: OffsetCommitResponse) -> Response {
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|result| TxnOffsetCommitResponsePartition {
            partition_index: result.partition_index,
            error_code: result.error_code,
        });
        let (name, topic_id) = (topic.name, topic.topic_id);
        TxnOffsetCommitResponseTopic { name, topic_id, partitions: partitions.collect() }
    });
    let topics = topics.collect();
    Response::TxnOffsetCommit(TxnOffsetCommitResponse { topics, ..Default::default() })
}
