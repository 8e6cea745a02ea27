//! Scenarios in which a coordinator fails over in the middle of a transaction.

use anyhow::Result;
use client::{Admin, Offsets};
use protocol::{
    ApiKey, ErrorCode, GroupId, Offset,
    TransactionProtocol::{V1, V2},
    api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
};

use super::{
    cluster::as_violation,
    group_fixture::require,
    raw_producer::{RawProducer, call},
    transaction_fixture::{EPOCH_MAX, TransactionFixture},
};
use crate::{
    entity::{Rng, task_rng},
    property::{
        COMMITTED_OFFSET_DURABLE, EXACTLY_ONCE, TRANSACTION_ATOMICITY, TRANSACTIONS_COMPLETE,
    },
    world::World,
};

/// A commit in the last epoch gives the producer a new id, and the coordinator fails before that
/// transaction is complete (KAFKA-20310). The next coordinator must complete it, repeat the response
/// and accept the new id.
pub(super) async fn epoch_overflow_survives_coordinator_failover(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V2).await?;
    while producer.producer_epoch.0 < EPOCH_MAX {
        producer.write("aborted").await?;
        producer.end(false).await?;
    }
    producer.write("last").await?;
    world.network.stall_responses(ApiKey::WriteTxnMarkers);
    let mut retrying = producer.clone();
    producer.end(true).await?;
    fixture.fail_over(&fixture.state_partition).await?;
    world.network.heal();
    fixture.wait_until_complete().await?;

    as_violation(TRANSACTIONS_COMPLETE, retrying.end(true).await)?;
    let [first, second] = [&producer, &retrying].map(|it| (it.producer_id, it.producer_epoch));
    let details = format!("EndTxn returned {first:?}, and its retry {second:?}");
    require(first == second, TRANSACTIONS_COMPLETE, &details)?;
    as_violation(TRANSACTIONS_COMPLETE, producer.write("first").await)?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["last", "first"]).await
}

/// A transaction's offset is pending until its marker, also on the next group coordinator. A commit
/// marker applies it, unless a plain commit has followed it in the log.
pub(super) async fn pending_offset_waits_for_its_marker(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let (group, protocol) =
        (GroupId::from("readers"), if task_rng().gen_bool(0.5) { V1 } else { V2 });
    let mut producer = RawProducer::init(&fixture, protocol).await?;
    commit(&fixture, &group, Offset(1)).await?;

    producer.send_offset(&group, Offset(2)).await?;
    expect_pending(&fixture, &group, Offset(1)).await?;
    fixture.fail_over(&fixture.offsets_partition).await?;
    expect_pending(&fixture, &group, Offset(1)).await?;
    producer.end(true).await?;
    expect_stable(&fixture, &group, Offset(2), EXACTLY_ONCE).await?;

    producer.send_offset(&group, Offset(3)).await?;
    producer.end(false).await?;
    expect_stable(&fixture, &group, Offset(2), EXACTLY_ONCE).await?;

    producer.send_offset(&group, Offset(4)).await?;
    commit(&fixture, &group, Offset(5)).await?;
    producer.end(true).await?;
    expect_stable(&fixture, &group, Offset(5), COMMITTED_OFFSET_DURABLE).await?;
    fixture.fail_over(&fixture.offsets_partition).await?;
    expect_stable(&fixture, &group, Offset(5), COMMITTED_OFFSET_DURABLE).await
}

async fn commit(fixture: &TransactionFixture, group: &GroupId, offset: Offset) -> Result<()> {
    let offsets = Offsets::from([(fixture.partition.clone(), offset.into())]);
    Ok(Admin::new(fixture.cluster.clone()).alter_consumer_group_offsets(group, &offsets).await?)
}

/// Requires that OffsetFetch returns `committed`, and with `require_stable` no offset.
async fn expect_pending(
    fixture: &TransactionFixture,
    group: &GroupId,
    committed: Offset,
) -> Result<()> {
    let found = [fetch(fixture, group, false).await?, fetch(fixture, group, true).await?];
    let details =
        format!("an offset is pending after {committed}, but OffsetFetch returned {found:?}");
    require(found == [Ok(committed), Err(ErrorCode::UnstableOffsetCommit)], EXACTLY_ONCE, &details)
}

async fn expect_stable(
    fixture: &TransactionFixture,
    group: &GroupId,
    expected: Offset,
    property: &'static str,
) -> Result<()> {
    fixture.wait_until_complete().await?;
    let found = fetch(fixture, group, true).await?;
    require(
        found == Ok(expected),
        property,
        &format!("expected offset {expected}, but OffsetFetch returned {found:?}"),
    )
}

async fn fetch(
    fixture: &TransactionFixture,
    group: &GroupId,
    require_stable: bool,
) -> Result<Result<Offset, ErrorCode>> {
    let at = &fixture.partition;
    let topic = OffsetFetchRequestTopic {
        name: at.topic.clone(),
        partition_indexes: vec![at.partition],
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        group_id: group.clone(),
        topics: Some(vec![topic]),
        require_stable,
        ..Default::default()
    };
    let (code, response) =
        call(fixture, &fixture.offsets_partition, &request, 7, |it| it.error_code).await?;
    let partition = response.topics.iter().flat_map(|topic| &topic.partitions).next();
    Ok(match partition {
        Some(found) if found.error_code == ErrorCode::None => Ok(found.committed_offset),
        Some(found) => Err(found.error_code),
        None => Err(code),
    })
}
