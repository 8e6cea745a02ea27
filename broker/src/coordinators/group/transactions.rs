//! The group coordinator's part in transactions: TxnOffsetCommit, and the markers that resolve it.

use std::sync::Arc;

use coordinator::Response;
use metadata::ClusterImage;
use protocol::{
    ErrorCode, GroupId, PartitionIndex, TransactionProtocol,
    api::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse},
};
use replica_manager::partition::{Partition, TransactionMarker, VerificationGuard};

use super::GroupCoordinator;
use crate::coordinators::runtime::{BatchKind, Work};

impl GroupCoordinator {
    /// The hosted `__consumer_offsets` partition of a group.
    ///
    /// # Errors
    /// As [`Self::shard_for`].
    pub(crate) fn partition_of(
        &self,
        image: &ClusterImage,
        group: &GroupId,
    ) -> Result<Arc<Partition>, ErrorCode> {
        Ok(Arc::clone(self.shard_for(image, group)?.partition()))
    }

    /// Adds offsets to a producer's transaction, and waits until they are replicated. The caller
    /// has authorized the topics, set their names and ids, and verified the transaction.
    ///
    /// # Errors
    /// Those of `Shard::submit_when_settled`. All other errors are in the response.
    pub(crate) async fn commit_transactional_offsets(
        &self,
        image: &ClusterImage,
        request: TxnOffsetCommitRequest,
        version: i16,
        verification: Option<VerificationGuard>,
    ) -> Result<TxnOffsetCommitResponse, ErrorCode> {
        let TxnOffsetCommitRequest { producer_id, producer_epoch, .. } = request;
        let protocol = TransactionProtocol::of_request(
            version,
            TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM,
        );
        let kind = BatchKind::Transactional { producer_id, producer_epoch, protocol, verification };
        let shard = self.shard_for(image, &request.group_id)?;
        let group = request.group_id.clone();
        let response = shard.submit_when_settled(&group, Work::Short, |shard, request_id, now| {
            let effects = shard.with_offsets(|groups, offsets| {
                groups.txn_offset_commit(request_id, version, request, offsets, now)
            })?;
            Ok(shard.effects(effects, kind))
        });
        match response.await? {
            Response::TxnOffsetCommit(response) => Ok(response),
            other => unreachable!("unexpected response to TxnOffsetCommit: {other:?}"),
        }
    }

    /// Appends a marker, and waits until it is committed. OffsetFetch then returns the
    /// transaction's offsets (KAFKA-17507).
    ///
    /// # Errors
    /// The partition's errors for a marker. NOT_LEADER_OR_FOLLOWER stands for those of a
    /// coordinator, which the sender of a marker does not expect.
    pub(crate) async fn write_marker(
        &self,
        partition: PartitionIndex,
        marker: TransactionMarker,
    ) -> Result<(), ErrorCode> {
        let shard = self.runtime.shard(partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let response = shard.submit(Work::Short, |shard, request_id, now| {
            let effects = shard.groups().write_txn_marker(request_id, now);
            Ok(shard.effects(effects, BatchKind::Marker(marker)))
        });
        let error = match response.await {
            Ok(Response::WriteTxnMarker(error)) | Err(error) => error,
            Ok(other) => unreachable!("unexpected response to a marker: {other:?}"),
        };
        match error {
            ErrorCode::None => Ok(()),
            ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator => Err(ErrorCode::NotLeaderOrFollower),
            other => Err(other),
        }
    }
}
