//! Failover scenarios on three nodes: a node fails at the worst moment, and no acknowledged record
//! is lost.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, Isolation, OffsetReset, Place, ProducerOptions,
    offsets::Found,
};
use madsim::rand::{Rng, thread_rng};
use protocol::{TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use super::{
    ledger::demand,
    quorum::create_topic,
    story::{SHORTLY, Story, acknowledged, moments, patiently},
};
use crate::{
    nemesis,
    property::COMMITTED_OFFSET_DURABLE,
    workload::{Flush, sender::Sender},
    world::World,
};

/// How often to check whether the controller has an unapplied entry.
const GLANCE: Duration = Duration::from_micros(50);

/// The next leader has every acknowledged record.
pub(super) async fn acked_records_survive_leader_crash(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        story.write(50).await?;
        let leader = world.leader(&story.partition).await?;
        leader.kill();
        world.until_led_by_another(&story.partition, leader.id()).await?;
        story.write(50).await?;
        leader.start();
        leader.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.expect_what_was_promised().await
}

/// An isolated leader is replaced, and rejoins as a follower.
pub(super) async fn acked_records_survive_leader_isolation(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(50).await?;
    let leader = world.leader(&story.partition).await?;
    let isolation = world.isolate(&leader);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    story.write(50).await?;
    drop(isolation);
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

/// The other replicas have the records that one node had not synced. This holds for a leader or a
/// follower, even if it restarts at once.
pub(super) async fn acked_records_survive_one_power_loss(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..4 {
        story.write(50).await?;
        let leader = world.leader(&story.partition).await?;
        let followers = world.followers(&story.partition).await?;
        let unlucky = match thread_rng().gen_range(0..3) {
            0 => &followers[0],
            _ => &leader,
        };
        unlucky.lose_power();
        if thread_rng().gen_bool(0.5) {
            sleep(Duration::from_millis(thread_rng().gen_range(2..200))).await;
        } else if unlucky.id() == leader.id() {
            world.until_led_by_another(&story.partition, leader.id()).await?;
            story.write(20).await?;
        }
        sleep(Duration::from_millis(2)).await;
        unlucky.start();
        unlucky.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.expect_what_was_promised().await
}

/// A leader that is reachable by clients but isolated from all other nodes acknowledges nothing.
pub(super) async fn deposed_leader_cannot_acknowledge(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let isolation = world.isolate_from_nodes(&leader);
    // Mute the other brokers, so that clients cannot find the successor and any acknowledgement
    // comes from the old leader.
    let others = world.brokers().filter(|other| other.id() != leader.id());
    let muteness: Vec<_> = others.map(|other| world.mute_towards_clients(other)).collect();
    let lonely = world.client_of(&leader).await?;
    // The isolated leader may have no producer ids to allocate.
    let once = ProducerOptions { idempotence: false, retries: 0, ..patiently() };
    let sent = story.send_through(lonely.clone(), 10, once.clone()).await;
    let taken = acknowledged(sent).count();
    ensure!(taken == 0, "a leader without followers acknowledged {taken} records");
    world.until_led_by_another(&story.partition, leader.id()).await?;
    for (_, answer) in story.send_through(lonely, 10, once).await {
        let is_refused = answer.as_ref().is_err_and(|error| error.code().is_some());
        ensure!(is_refused, "expected an error code from the deposed leader, got {answer:?}");
    }
    drop((isolation, muteness));
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// A deposed leader that only clients can reach does not know its successor's log end offset. A
/// consumer that fetches beyond its log must wait, not get OFFSET_OUT_OF_RANGE and reset.
pub(super) async fn deposed_leader_does_not_report_out_of_range(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let lonely = world.client_of(&leader).await?;
    let isolation = world.isolate_from_nodes(&leader);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    // Write through a client that has current metadata.
    story.cluster = world.client_of(&world.leader(&story.partition).await?).await?;
    story.write(20).await?;
    let end = story.end();

    let latest = find(&story.cluster, &story.partition, Place::LatestTime).await?;
    let latest = latest.timestamp.context("the last record has no timestamp")?;
    let asking = find(&lonely, &story.partition, Place::Time(latest));
    let told = timeout(SHORTLY, asking).await;
    let is_denied = matches!(&told, Ok(Ok(found)) if found.offset.is_none());
    demand(
        !is_denied,
        COMMITTED_OFFSET_DURABLE,
        &format!("ListOffsets for timestamp {latest} returned {told:?}"),
    )?;

    let options = ConsumerOptions { offset_reset: OffsetReset::None, ..Default::default() };
    let mut consumer = Consumer::new(lonely, options);
    consumer.assign([story.partition.clone()]);
    consumer.seek(&story.partition, Place::At(end))?;
    let told = consumer.poll(SHORTLY).await;
    let is_kept_waiting = told.as_ref().is_ok_and(Vec::is_empty);
    demand(
        is_kept_waiting,
        COMMITTED_OFFSET_DURABLE,
        &format!("a poll at offset {end} returned {told:?}"),
    )?;
    drop(isolation);
    story.write(1).await?;
    let read = consumer.poll(patiently().delivery_timeout).await?;
    ensure!(
        read.first().is_some_and(|first| first.offset == end),
        "did not resume at offset {end}"
    );
    story.expect_what_was_promised().await
}

/// A leader that only clients can reach never returns NOT_LEADER_OR_FOLLOWER, only
/// REQUEST_TIMED_OUT. That error alone must make the producer look for the successor (found by seed
/// 2768).
pub(super) async fn producer_leaves_isolated_leader(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&story.partition).await?;
    story.cluster = world.client_of(&leader).await?;
    let sender = Sender::new(&world.history, story.cluster.clone(), patiently());
    // After one send the producer has its id and the leader, and needs no more metadata.
    story.begin_to_send(&sender).await?.delivery().await?;
    let isolation = world.isolate_from_nodes(&leader);
    let delivery = story.begin_to_send(&sender).await?.delivery().await;
    delivery.context("the producer did not find the new leader")?;
    drop(isolation);
    story.write(1).await?;
    story.expect_what_was_promised().await
}

/// Sends ListOffsets to the leader in this client's metadata.
async fn find(cluster: &Cluster, of: &TopicPartition, place: Place) -> Result<Found> {
    let places = BTreeMap::from([(of.clone(), place)]);
    let found = Admin::new(cluster.clone()).list_offsets(&places, Isolation::default()).await;
    found?.remove(of).context("no result for the partition")
}

/// A leader replicates some batches and crashes before acknowledging them. Its successor must
/// recognise the retries as duplicates, however many batches the producer has queued since.
pub(super) async fn in_flight_batches_are_deduplicated_after_failover(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(10).await?;
    let leader = world.leader(&story.partition).await?;
    // The request timeout is longer than the failover.
    let options = ProducerOptions { ack_timeout: Duration::from_secs(20), ..patiently() };
    let sender = Sender::new(&world.history, story.cluster.clone(), options);
    // One acknowledged batch puts the producer's state on the leader and its followers.
    story.begin_to_send(&sender).await?.delivery().await?;
    let muteness = world.mute_towards_clients(&leader);
    let mut under_way = Vec::new();
    for _ in 0..thread_rng().gen_range(1..5) {
        under_way.push(story.begin_to_send(&sender).await?);
        sleep(Duration::from_millis(50)).await;
    }
    leader.lose_power();
    drop(muteness);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    world.until_everybody_knows().await?;
    story.cluster.invalidate(&story.partition.topic);
    while story.cluster.refresh(std::slice::from_ref(&story.partition.topic)).await.is_err() {}
    for _ in 0..20 {
        under_way.push(story.begin_to_send(&sender).await?);
        moments(50).await;
    }
    for sending in under_way {
        sending.delivery().await.context("a record was not acknowledged")?;
    }
    leader.start();
    leader.until_it_serves().await?;
    story.expect_what_was_promised().await
}

/// Two successive leaders each have unreplicated records (KIP-279).
pub(super) async fn double_failover_leaves_equal_logs(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        story.write(20).await?;
        let first = world.leader(&story.partition).await?;
        let isolation = world.isolate_from_nodes(&first);
        // Clients can reach the leader, but its followers cannot.
        let _taken = story.write_to_the_leader_alone(5).await;
        let second = world.until_led_by_another(&story.partition, first.id()).await?;
        story.try_to_write(5, SHORTLY).await;
        second.kill();
        drop(isolation);
        world.until_led_by_another(&story.partition, second.id()).await?;
        story.try_to_write(5, Duration::from_secs(10)).await;
        second.start();
        second.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.expect_what_was_promised().await
}

/// Nodes restart one at a time, so the ISR never falls below its minimum.
pub(super) async fn rolling_restart_loses_nothing(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for machine in world.machines() {
        story.write(30).await?;
        machine.stop().await?;
        story.write(30).await?;
        machine.start();
        machine.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.write(30).await?;
    story.expect_what_was_promised().await
}

/// An acknowledged change survives. An unacknowledged one takes effect on all nodes or on none.
pub(super) async fn controller_failover_during_metadata_change(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let mut created = Vec::new();
    for round in 0..4 {
        story.write(10).await?;
        let active = world.active_controller()?.clone();
        let name = TopicName::from(format!("made-{round}").as_str());
        let asking = tokio::spawn(create_topic(world.clone(), name.clone()));
        if thread_rng().gen_bool(0.5) {
            moments(40).await;
        } else {
            // Wait until the change is in the controller's log but not yet applied.
            while !world.cast.is_undecided(active.id()) && !asking.is_finished() {
                sleep(GLANCE).await;
            }
        }
        active.kill();
        if asking.await?? {
            created.push(name);
        }
        sleep(Duration::from_millis(thread_rng().gen_range(2..1_000))).await;
        active.start();
        active.until_it_serves().await?;
    }
    nemesis::heal(&world).await?;
    let topics = Admin::new(story.cluster.clone()).list_topics().await?;
    for name in created {
        let is_there = topics.iter().any(|topic| topic.name == name);
        ensure!(is_there, "topic {name} was created but is missing");
    }
    story.expect_what_was_promised().await
}
