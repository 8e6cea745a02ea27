//! The rows of the APIs for producer ids and transactions.

use protocol::{
    ErrorCode,
    acl::{
        Operation::{Alter, ClusterAction, Describe, IdempotentWrite, Read, Write},
        ResourceType::{Cluster, Group, Topic, TransactionalId},
    },
    api,
};

use crate::permissions::{
    requests::{self, FIRST, STRANGER},
    row::{Row, row},
    world::{TOPIC, TRANSACTION, World},
};

pub(super) fn init_producer_id() -> Vec<Row> {
    let idempotent = || {
        row("without a transactional id", api::init_producer_id::InitProducerIdRequest::default())
    };
    vec![
        row("", requests::init_transactions("table-other")).needs(Write, TransactionalId),
        idempotent().needs_or(Write, Topic, ErrorCode::ClusterAuthorizationFailed),
        idempotent().needs(IdempotentWrite, Cluster),
    ]
}

pub(super) fn add_partitions_to_txn(world: &World) -> Vec<Row> {
    let request = || requests::add_partition(world.transaction, STRANGER, &world.topic);
    vec![
        row("up to version 3", request())
            .needs(Write, TransactionalId)
            .needs(Write, Topic)
            .up_to(3)
            .may_fail(),
        row("from version 4", request()).needs(ClusterAction, Cluster).since(4).may_fail(),
    ]
}

pub(super) fn add_offsets_to_txn(world: &World) -> Vec<Row> {
    let request = api::add_offsets_to_txn::AddOffsetsToTxnRequest {
        transactional_id: world.transaction.into(),
        producer_id: STRANGER.0,
        producer_epoch: STRANGER.1,
        group_id: world.group.into(),
    };
    vec![row("", request).needs(Write, TransactionalId).needs(Read, Group).may_fail()]
}

pub(super) fn end_txn(world: &World) -> Vec<Row> {
    let request = api::end_txn::EndTxnRequest {
        transactional_id: world.transaction.into(),
        producer_id: STRANGER.0,
        producer_epoch: STRANGER.1,
        committed: false,
    };
    vec![row("", request).needs(Write, TransactionalId).may_fail()]
}

pub(super) fn write_txn_markers(world: &World) -> Vec<Row> {
    use api::write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
    };
    let topic = new!(WritableTxnMarkerTopic {
        name: world.topic.name.clone(),
        partition_indexes: vec![FIRST]
    });
    let (producer_id, producer_epoch) = STRANGER;
    let markers =
        vec![new!(WritableTxnMarker { producer_id, producer_epoch, topics: vec![topic] })];
    let request = WriteTxnMarkersRequest { markers };
    [ClusterAction, Alter]
        .map(|right| row("", request.clone()).needs(right, Cluster).may_fail())
        .into()
}

pub(super) fn txn_offset_commit(world: &World) -> Vec<Row> {
    use api::txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    };
    let partitions = vec![new!(TxnOffsetCommitRequestPartition { partition_index: FIRST })];
    let (name, topic_id) = (world.topic.name.clone(), world.topic.id);
    let request = new!(TxnOffsetCommitRequest {
        transactional_id: world.transaction.into(),
        group_id: world.group.into(),
        producer_id: STRANGER.0,
        producer_epoch: STRANGER.1,
        topics: vec![TxnOffsetCommitRequestTopic { name, topic_id, partitions }]
    });
    vec![
        row("", request)
            .needs(Write, TransactionalId)
            .needs(Read, Group)
            .needs(Read, Topic)
            .may_fail(),
    ]
}

pub(super) fn describe_transactions(world: &World) -> Vec<Row> {
    let transactional_ids = vec![world.transaction.into()];
    let request = api::describe_transactions::DescribeTransactionsRequest { transactional_ids };
    vec![row("", request).needs(Describe, TransactionalId).lists(TOPIC, Describe, Topic)]
}

pub(super) fn list_transactions() -> Vec<Row> {
    let request = api::list_transactions::ListTransactionsRequest::default();
    vec![row("", request).lists(TRANSACTION, Describe, TransactionalId)]
}
