//! Scenarios in which a coordinator fails over in the middle of a transaction.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{Admin, NewTopic, Offsets};
use protocol::{
    ApiKey, ErrorCode, GroupId, Offset,
    TransactionProtocol::{V1, V2},
    api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
};
use tokio::time::sleep;

use super::{
    checks::as_violation,
    elections::move_leader,
    group_fixture::require,
    raw_producer::{RawProducer, call},
    transaction_fixture::{EPOCH_MAX, TransactionFixture},
};
use crate::{
    cluster_spec::BROKER_PORT,
    entity::{Rng, task_rng},
    nemesis,
    property::{
        COMMITTED_OFFSET_DURABLE, EXACTLY_ONCE, TRANSACTION_ATOMICITY, TRANSACTIONS_COMPLETE,
    },
    workload::create,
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

/// One image tells a broker of a topic and makes it the coordinator of a transaction in that topic. It
/// loads before it has published the image, and must not take the topic for deleted.
pub(super) async fn new_coordinator_sends_markers_to_a_topic_of_the_same_image(
    world: World,
) -> Result<()> {
    let mut fixture = TransactionFixture::start(world.clone()).await?;
    let (leader, coordinator) =
        (world.leader(&fixture.partition).await?, world.leader(&fixture.state_partition).await?);
    let mut followers = world.followers(&fixture.state_partition).await?.into_iter();
    let next = followers.find(|it| it.id() != leader.id()).context("no third broker")?;
    fixture.cluster = world.client_of(&coordinator).await?;
    RawProducer::init(&fixture, V2).await?;

    // The next coordinator is busy with the first topic's image until it is elected.
    next.latency().preempt(Duration::from_millis(500));
    for name in ["first", "second"] {
        let topic = NewTopic::new(name).assignments([vec![leader.id()]]);
        fixture.partition = create(&fixture.cluster, topic).await?.remove(0);
        sleep(Duration::from_millis(50)).await;
    }
    let mut producer = RawProducer::init(&fixture, V2).await?;
    producer.write("committed").await?;
    // Only the coordinator's own requests are held back, so its followers commit the decision.
    world.network.block_port(coordinator.address(), BROKER_PORT);
    producer.end(true).await?;
    move_leader((&world, &fixture.cluster), &fixture.state_partition, &next).await?;
    fixture.wait_until_complete().await?;
    nemesis::heal(&world).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["committed"]).await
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
