//! Failover scenarios on three nodes: a node fails at the worst moment, and no acknowledged record
//! is lost.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, Isolation, OffsetReset, OffsetSpec, ProducerOptions,
    offsets::ListedOffset,
};
use protocol::{TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use super::{
    group_fixture::require,
    partition_fixture::{
        PartitionFixture, SHORT_TIMEOUT, acknowledged, reliable_options, sleep_up_to,
    },
    quorum::create_topic,
};
use crate::{
    entity::{self, Rng, task_rng},
    nemesis,
    property::COMMITTED_OFFSET_DURABLE,
    workload::{Flush, sender::Sender},
    world::World,
};

/// How often to check whether the controller has an unapplied entry.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// The next leader has every acknowledged record.
pub(super) async fn acked_records_survive_leader_crash(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        fixture.write(50).await?;
        let leader = world.leader(&fixture.partition).await?;
        leader.kill();
        world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
        fixture.write(50).await?;
        leader.start();
        leader.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// An isolated leader is replaced, and rejoins as a follower.
pub(super) async fn acked_records_survive_leader_isolation(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(50).await?;
    let leader = world.leader(&fixture.partition).await?;
    let isolation = world.isolate(&leader);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    fixture.write(50).await?;
    drop(isolation);
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The other replicas have the records that one node had not synced. This holds for a leader or a
/// follower, even if it restarts at once.
pub(super) async fn acked_records_survive_one_power_loss(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..4 {
        fixture.write(50).await?;
        let leader = world.leader(&fixture.partition).await?;
        let followers = world.followers(&fixture.partition).await?;
        let victim = match task_rng().gen_range(0..3) {
            0 => &followers[0],
            _ => &leader,
        };
        victim.lose_power();
        if task_rng().gen_bool(0.5) {
            sleep(Duration::from_millis(task_rng().gen_range(2..200))).await;
        } else if victim.id() == leader.id() {
            world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
            fixture.write(20).await?;
        }
        sleep(Duration::from_millis(2)).await;
        victim.start();
        victim.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// A leader that is reachable by clients but isolated from all other nodes acknowledges nothing.
pub(super) async fn deposed_leader_cannot_acknowledge(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let isolation = world.isolate_from_nodes(&leader);
    // Mute the other brokers, so that clients cannot find the successor and any acknowledgement
    // comes from the old leader.
    let others = world.brokers().filter(|other| other.id() != leader.id());
    let muted: Vec<_> = others.map(|other| world.mute_towards_clients(other)).collect();
    let isolated_client = world.client_of(&leader).await?;
    // The isolated leader may have no producer ids to allocate.
    let no_retries = ProducerOptions { idempotence: false, retries: 0, ..reliable_options() };
    let sent = fixture.send_through(isolated_client.clone(), 10, no_retries.clone()).await;
    let accepted = acknowledged(sent).count();
    ensure!(accepted == 0, "a leader without followers acknowledged {accepted} records");
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    for (_, result) in fixture.send_through(isolated_client, 10, no_retries).await {
        let is_rejected = result.as_ref().is_err_and(|error| error.code().is_some());
        ensure!(is_rejected, "expected an error code from the deposed leader, got {result:?}");
    }
    drop((isolation, muted));
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// A deposed leader that only clients can reach does not know its successor's log end offset. A
/// consumer that fetches beyond its log must wait, not get OFFSET_OUT_OF_RANGE and reset.
pub(super) async fn deposed_leader_does_not_report_out_of_range(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let leader = world.leader(&fixture.partition).await?;
    let isolated_client = world.client_of(&leader).await?;
    let isolation = world.isolate_from_nodes(&leader);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    // Write through a client that has current metadata.
    fixture.cluster = world.client_of(&world.leader(&fixture.partition).await?).await?;
    fixture.write(20).await?;
    let end = fixture.end();

    let latest = list_offset(&fixture.cluster, &fixture.partition, OffsetSpec::LatestTime).await?;
    let latest = latest.timestamp.context("the last record has no timestamp")?;
    let request = list_offset(&isolated_client, &fixture.partition, OffsetSpec::Time(latest));
    let reported = timeout(SHORT_TIMEOUT, request).await;
    let is_not_found = matches!(&reported, Ok(Ok(found)) if found.offset.is_none());
    require(
        !is_not_found,
        COMMITTED_OFFSET_DURABLE,
        &format!("ListOffsets for timestamp {latest} returned {reported:?}"),
    )?;

    let options =
        ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::kafka_defaults() };
    let mut consumer = Consumer::new(isolated_client, options);
    consumer.assign([fixture.partition.clone()]);
    consumer.seek(&fixture.partition, OffsetSpec::At(end))?;
    let reported = consumer.poll(SHORT_TIMEOUT).await;
    let is_empty_poll = reported.as_ref().is_ok_and(Vec::is_empty);
    require(
        is_empty_poll,
        COMMITTED_OFFSET_DURABLE,
        &format!("a poll at offset {end} returned {reported:?}"),
    )?;
    drop(isolation);
    fixture.write(1).await?;
    let read = consumer.poll(reliable_options().delivery_timeout).await?;
    ensure!(
        read.first().is_some_and(|first| first.offset == end),
        "did not resume at offset {end}"
    );
    fixture.expect_acked_records().await
}

/// A leader that only clients can reach never returns NOT_LEADER_OR_FOLLOWER, only
/// REQUEST_TIMED_OUT. That error alone must make the producer look for the successor (found by seed
/// 2768).
pub(super) async fn producer_leaves_isolated_leader(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&fixture.partition).await?;
    fixture.cluster = world.client_of(&leader).await?;
    let sender = Sender::new(&world.history, fixture.cluster.clone(), reliable_options());
    // After one send the producer has its id and the leader, and needs no more metadata.
    fixture.queue(&sender).await?.delivery().await?;
    let isolation = world.isolate_from_nodes(&leader);
    let delivery = fixture.queue(&sender).await?.delivery().await;
    delivery.context("the producer did not find the new leader")?;
    drop(isolation);
    fixture.write(1).await?;
    fixture.expect_acked_records().await
}

/// Sends ListOffsets to the leader in this client's metadata.
async fn list_offset(
    cluster: &Cluster,
    of: &TopicPartition,
    place: OffsetSpec,
) -> Result<ListedOffset> {
    let places = BTreeMap::from([(of.clone(), place)]);
    let found = Admin::new(cluster.clone()).list_offsets(&places, Isolation::ReadUncommitted).await;
    found?.remove(of).context("no result for the partition")
}

/// A leader replicates some batches and crashes before acknowledging them. Its successor must
/// recognise the retries as duplicates, however many batches the producer has queued since.
pub(super) async fn in_flight_batches_are_deduplicated_after_failover(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let leader = world.leader(&fixture.partition).await?;
    // The request timeout is longer than the failover.
    let options = ProducerOptions { ack_timeout: Duration::from_secs(20), ..reliable_options() };
    let sender = Sender::new(&world.history, fixture.cluster.clone(), options);
    // One acknowledged batch puts the producer's state on the leader and its followers.
    fixture.queue(&sender).await?.delivery().await?;
    let muted = world.mute_towards_clients(&leader);
    let mut in_flight = Vec::new();
    for _ in 0..task_rng().gen_range(1..5) {
        in_flight.push(fixture.queue(&sender).await?);
        sleep(Duration::from_millis(50)).await;
    }
    leader.lose_power();
    drop(muted);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    world.wait_for_metadata_propagation().await?;
    fixture.cluster.invalidate(&fixture.partition.topic);
    while fixture.cluster.refresh(std::slice::from_ref(&fixture.partition.topic)).await.is_err() {}
    for _ in 0..20 {
        in_flight.push(fixture.queue(&sender).await?);
        sleep_up_to(50).await;
    }
    for sending in in_flight {
        sending.delivery().await.context("a record was not acknowledged")?;
    }
    leader.start();
    leader.wait_until_serving().await?;
    fixture.expect_acked_records().await
}

/// Two successive leaders each have unreplicated records (KIP-279).
pub(super) async fn double_failover_leaves_equal_logs(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        fixture.write(20).await?;
        let first = world.leader(&fixture.partition).await?;
        let isolation = world.isolate_from_nodes(&first);
        // Clients can reach the leader, but its followers cannot.
        let _taken = fixture.write_with_acks_1(5).await;
        let second = world.wait_for_new_leader(&fixture.partition, first.id()).await?;
        fixture.try_to_write(5, SHORT_TIMEOUT).await;
        second.kill();
        drop(isolation);
        world.wait_for_new_leader(&fixture.partition, second.id()).await?;
        fixture.try_to_write(5, Duration::from_secs(10)).await;
        second.start();
        second.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// Nodes restart one at a time, so the ISR never falls below its minimum.
pub(super) async fn rolling_restart_loses_nothing(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for machine in world.machines() {
        fixture.write(30).await?;
        machine.stop().await?;
        fixture.write(30).await?;
        machine.start();
        machine.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.write(30).await?;
    fixture.expect_acked_records().await
}

/// An acknowledged change survives. An unacknowledged one takes effect on all nodes or on none.
pub(super) async fn controller_failover_during_metadata_change(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let mut created = Vec::new();
    for round in 0..4 {
        fixture.write(10).await?;
        let active = world.active_controller()?.clone();
        let name = TopicName::from(format!("made-{round}").as_str());
        let request = entity::spawn(create_topic(world.clone(), name.clone()));
        if task_rng().gen_bool(0.5) {
            sleep_up_to(40).await;
        } else {
            // Wait until the change is in the controller's log but not yet applied.
            while !world.view.has_unapplied_entries(active.id()) && !request.is_finished() {
                sleep(POLL_INTERVAL).await;
            }
        }
        active.kill();
        if request.await?? {
            created.push(name);
        }
        sleep(Duration::from_millis(task_rng().gen_range(2..1_000))).await;
        active.start();
        active.wait_until_serving().await?;
    }
    nemesis::heal(&world).await?;
    let topics = Admin::new(fixture.cluster.clone()).list_topics().await?;
    for name in created {
        let is_present = topics.iter().any(|topic| topic.name == name);
        ensure!(is_present, "topic {name} was created but is missing");
    }
    fixture.expect_acked_records().await
}
