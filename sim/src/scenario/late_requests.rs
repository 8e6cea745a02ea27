//! Scenarios in which a request of an ended transaction arrives late: a Produce, a marker or an
//! EndTxn.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::{
    ApiKey, ErrorCode,
    TransactionProtocol::{V1, V2},
};
use tokio::time::sleep;

use super::{
    group_fixture::require,
    raw_producer::RawProducer,
    transaction_fixture::{TransactionFixture, check_history},
};
use crate::{
    choices, convergence, entity,
    property::{MARKERS_MATCH_DECISION, TRANSACTION_ATOMICITY, WRITE_IN_TRANSACTION},
    workload::transactions::producer::{Protocols, RecordedProducer},
    world::World,
};

/// Long enough for a request to reach a broker, and for that broker's request to reach another.
const TWO_HOPS: Duration = Duration::from_millis(500);

/// A batch arrives after its transaction was aborted (KAFKA-14402). In protocol 1 its epoch and its
/// sequence are still valid, so only the coordinator can refuse it.
pub(super) async fn late_produce_opens_no_transaction(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let mut producer = RawProducer::init(&fixture, V1).await?;
    producer.write("aborted").await?;
    producer.end(false).await?;
    fixture.wait_until_complete().await?;
    let code = producer.produce("late").await?;
    let details = format!("expected TRANSACTION_ABORTABLE for a late batch, got {code:?}");
    require(code == ErrorCode::TransactionAbortable, WRITE_IN_TRANSACTION, &details)?;
    producer.write("next").await?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["next"]).await
}

/// The coordinator confirms a partition, but its response reaches the leader only after the abort
/// marker (KAFKA-14884). The batch must not open a transaction that nothing would end.
pub(super) async fn verification_does_not_survive_a_marker(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V1).await?;
    producer.add_partition().await?;
    world.network.stall_responses(ApiKey::AddPartitionsToTxn);
    let produce =
        |producer: RawProducer| entity::spawn(async move { producer.produce("late").await });
    let first = produce(producer.clone());
    sleep(TWO_HOPS).await;
    producer.end(false).await?;
    fixture.wait_until_complete().await?;
    // A retry begins another verification, which the first request must not take for its own.
    let retry = produce(producer.clone());
    sleep(TWO_HOPS).await;
    world.network.heal();
    for request in [first, retry] {
        let code = request.await.context("cancelled")??;
        require(
            code != ErrorCode::None,
            WRITE_IN_TRANSACTION,
            "a batch was appended after its abort marker",
        )?;
    }
    producer.write("next").await?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["next"]).await
}

/// The same in protocol 2, whose marker has a higher epoch. The batch must be refused for that epoch,
/// since a producer cannot recover from INVALID_TXN_STATE (KAFKA-19690).
pub(super) async fn batch_overtaken_by_its_marker_is_fenced(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V2).await?;
    world.network.stall_responses(ApiKey::AddPartitionsToTxn);
    let late = producer.clone();
    let late = entity::spawn(async move { late.produce("late").await });
    sleep(TWO_HOPS).await;
    producer.end(false).await?;
    fixture.wait_until_complete().await?;
    world.network.heal();
    let code = late.await.context("cancelled")??;
    let details = format!("expected INVALID_PRODUCER_EPOCH for a late batch, got {code:?}");
    require(code == ErrorCode::InvalidProducerEpoch, WRITE_IN_TRANSACTION, &details)?;
    producer.write("next").await?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["next"]).await
}

/// In protocol 1 the producer epoch does not show that a marker is old. The coordinator epoch must,
/// once the partition has a marker of the next coordinator.
pub(super) async fn marker_of_deposed_coordinator_is_refused(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V1).await?;
    producer.write("aborted").await?;
    producer.end(false).await?;
    let deposed = coordinator_epoch(&fixture)?;
    fixture.fail_over(&fixture.state_partition).await?;
    producer.write("first").await?;
    producer.end(true).await?;
    producer.write("second").await?;
    expect_refusal(
        producer.send_abort_marker(deposed).await?,
        ErrorCode::TransactionCoordinatorFenced,
    )?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["first", "second"]).await
}

/// A protocol 2 marker has the epoch of the producer's next transaction, which it must not end
/// (KAFKA-19446).
pub(super) async fn late_marker_does_not_end_next_transaction_in_protocol_2(
    world: World,
) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let mut producer = RawProducer::init(&fixture, V2).await?;
    producer.write("aborted").await?;
    producer.end(false).await?;
    producer.write("next").await?;
    let code = producer.send_abort_marker(coordinator_epoch(&fixture)?).await?;
    expect_refusal(code, ErrorCode::InvalidProducerEpoch)?;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["next"]).await
}

/// The duplicate of a protocol 1 marker has the producer epoch and the coordinator epoch of the
/// next transaction. It must not end that one, even after the leader has restarted.
pub(super) async fn late_marker_does_not_end_next_transaction_in_protocol_1(
    world: World,
) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V1).await?;
    producer.write("aborted").await?;
    producer.end(false).await?;
    fixture.wait_until_complete().await?;
    let coordinator = world.leader(&fixture.state_partition).await?;
    let marker = world.network.last_request(coordinator.address(), ApiKey::WriteTxnMarkers);
    let marker = marker.context("the coordinator sent no marker")?;
    producer.write("first").await?;
    world.network.send(marker.clone()).await;

    let leader = world.leader(&fixture.partition).await?;
    fixture.fail_over(&fixture.partition).await?;
    fixture.elect_preferred_leader(&fixture.partition, &leader).await?;
    producer.write("second").await?;
    world.network.send(marker).await;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["first", "second"]).await
}

/// The same, after the markers of other producers have made the leader forget the original.
pub(super) async fn forgotten_marker_does_not_end_next_transaction(world: World) -> Result<()> {
    choices::minimize_limits_of("broker::coordinators::markers::acknowledged");
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V1).await?;
    producer.write("aborted").await?;
    producer.end(false).await?;
    fixture.wait_until_complete().await?;
    let coordinator = world.leader(&fixture.state_partition).await?;
    let marker = world.network.last_request(coordinator.address(), ApiKey::WriteTxnMarkers);
    let marker = marker.context("the coordinator sent no marker")?;

    for id in ["second", "third"] {
        let options = Protocols::OnlyV1.options(id);
        let mut other =
            RecordedProducer::init(&world.history, world.client().await?, options).await?;
        let mut transaction = other.begin()?;
        transaction.send(&fixture.partition, None).await;
        transaction.flush().await;
        transaction.abort().await?;
        fixture.wait_until_complete().await?;
    }

    producer.write("next").await?;
    world.network.send(marker).await;
    producer.end(true).await?;
    fixture.expect_values(TRANSACTION_ATOMICITY, &["next"]).await
}

/// The duplicate of an EndTxn arrives in the middle of the next transaction (KAFKA-17754). Protocol
/// 2 refuses it. In protocol 1 it tears that transaction, and the anomaly must be traced to it.
pub(super) async fn late_end_txn_tears_a_transaction_only_in_protocol_1(
    world: World,
) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let at = &fixture.partition;
    for (id, protocols) in [("new", Protocols::Newest), ("old", Protocols::OnlyV1)] {
        let mut options = protocols.options(id);
        options.timeout = Duration::from_secs(60);
        let mut producer =
            RecordedProducer::init(&world.history, world.client().await?, options).await?;
        let mut aborted = producer.begin()?;
        aborted.send(at, None).await;
        aborted.flush().await;
        aborted.abort().await?;
        let end_txn = world.network.last_request(world.clients(), ApiKey::EndTxn);

        let mut next = producer.begin()?;
        next.send(at, None).await;
        next.flush().await;
        world.network.send(end_txn.context("the producer sent no EndTxn")?).await;
        // Adding another partition begins a new transaction at the coordinator.
        next.send(&fixture.other_partition, None).await;
        let result = next.commit().await;
        ensure!(result.as_ref().is_ok_and(|has_committed| *has_committed), "{id}: {result:?}");
    }
    convergence::wait_for_transactions(&world, &fixture.cluster).await?;
    let traced =
        check_history(&world, &fixture.cluster, &[at.clone(), fixture.other_partition.clone()])
            .await?;
    ensure!(traced == 1, "expected one torn transaction, but {traced} anomalies were traced");
    Ok(())
}

fn coordinator_epoch(fixture: &TransactionFixture) -> Result<i32> {
    let epoch = fixture.world.view.leader_epoch_of(&fixture.state_partition);
    Ok(epoch.context("the coordinator's partition does not exist")?.0)
}

fn expect_refusal(code: ErrorCode, expected: ErrorCode) -> Result<()> {
    let details = format!("expected {expected:?} for a late marker, got {code:?}");
    require(code == expected, MARKERS_MATCH_DECISION, &details)
}
