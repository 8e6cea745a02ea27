//! Stories of a cluster of three: somebody is lost at the worst moment, and nothing that was
//! promised is.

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

/// How often it's looked whether a controller is in the middle of something.
const GLANCE: Duration = Duration::from_micros(50);

/// Whoever leads next has all that was acknowledged.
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

/// A leader that nobody reaches is replaced, and comes back as a follower.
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

/// What one machine hadn't synced, the others have: whichever it is, also if it's back at once.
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

/// Its clients reach it, and it reaches nobody else: it has to let them wait.
pub(super) async fn deposed_leader_cannot_acknowledge(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let isolation = world.isolate_from_nodes(&leader);
    // Its clients hear nobody else, or they would find its successor: whatever is acknowledged, is by it.
    let others = world.brokers().filter(|other| other.id() != leader.id());
    let muteness: Vec<_> = others.map(|other| world.mute_towards_clients(other)).collect();
    let lonely = world.client_of(&leader).await?;
    // It may have no producer ids to give.
    let once = ProducerOptions { idempotence: false, retries: 0, ..patiently() };
    let sent = story.send_through(lonely.clone(), 10, once.clone()).await;
    let taken = acknowledged(sent).count();
    ensure!(taken == 0, "a leader without followers acknowledged {taken} records");
    world.until_led_by_another(&story.partition, leader.id()).await?;
    for (_, answer) in story.send_through(lonely, 10, once).await {
        let is_refused = answer.as_ref().is_err_and(|error| error.code().is_some());
        ensure!(is_refused, "a deposed leader answered {answer:?}");
    }
    drop((isolation, muteness));
    story.write(20).await?;
    story.expect_what_was_promised().await
}

/// Its clients reach it, and it reaches nobody else. What its successor has, it can't know: whoever reads on there
/// has to wait, and mustn't be sent to begin anew.
pub(super) async fn deposed_leader_does_not_report_out_of_range(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let leader = world.leader(&story.partition).await?;
    let lonely = world.client_of(&leader).await?;
    let isolation = world.isolate_from_nodes(&leader);
    world.until_led_by_another(&story.partition, leader.id()).await?;
    // Others are told of the successor.
    story.cluster = world.client_of(&world.leader(&story.partition).await?).await?;
    story.write(20).await?;
    let end = story.end();

    let latest = find(&story.cluster, &story.partition, Place::LatestTime).await?;
    let latest = latest.timestamp.context("the last record has a time")?;
    let asking = find(&lonely, &story.partition, Place::Time(latest));
    let told = timeout(SHORTLY, asking).await;
    let is_denied = matches!(&told, Ok(Ok(found)) if found.offset.is_none());
    demand(
        !is_denied,
        COMMITTED_OFFSET_DURABLE,
        &format!("who asks for the records since {latest} is told: {told:?}"),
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
        &format!("who reads on at {end} is told: {told:?}"),
    )?;
    drop(isolation);
    story.write(1).await?;
    let read = consumer.poll(patiently().delivery_timeout).await?;
    ensure!(read.first().is_some_and(|first| first.offset == end), "not read on at {end}");
    story.expect_what_was_promised().await
}

/// Its clients reach it, and it reaches nobody else: it never says that it doesn't lead, only that its followers
/// didn't answer in time. Nothing else sends a producer to look for its successor. Found by seed 2768.
pub(super) async fn producer_leaves_isolated_leader(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&story.partition).await?;
    story.cluster = world.client_of(&leader).await?;
    let sender = Sender::new(&world.history, story.cluster.clone(), patiently());
    // It has its id and knows the leader: it has nothing left to ask.
    story.begin_to_send(&sender).await?.delivery().await?;
    let isolation = world.isolate_from_nodes(&leader);
    let delivery = story.begin_to_send(&sender).await?.delivery().await;
    delivery.context("the successor wasn't found")?;
    drop(isolation);
    story.write(1).await?;
    story.expect_what_was_promised().await
}

/// Where a place is, as the leader says that a client knows.
async fn find(cluster: &Cluster, of: &TopicPartition, place: Place) -> Result<Found> {
    let places = BTreeMap::from([(of.clone(), place)]);
    let found = Admin::new(cluster.clone()).list_offsets(&places, Isolation::default()).await;
    found?.remove(of).context("an answer about another partition")
}

/// A leader passes on what it's sent, and dies before it says so. Its successor has those records when
/// their producer sends them again, and knows them again however much it was sent meanwhile.
pub(super) async fn in_flight_batches_are_deduplicated_after_failover(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(10).await?;
    let leader = world.leader(&story.partition).await?;
    // It waits for longer than it takes to hear of the next leader.
    let options = ProducerOptions { ack_timeout: Duration::from_secs(20), ..patiently() };
    let sender = Sender::new(&world.history, story.cluster.clone(), options);
    // It's known to the leader, and to whoever follows it.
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
        sending.delivery().await.context("a record was given up")?;
    }
    leader.start();
    leader.until_it_serves().await?;
    story.expect_what_was_promised().await
}

/// Two leaders in turn, each with records that nobody else has (KIP-279).
pub(super) async fn double_failover_leaves_equal_logs(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        story.write(20).await?;
        let first = world.leader(&story.partition).await?;
        let isolation = world.isolate_from_nodes(&first);
        // Its followers don't reach it, and clients do.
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

/// One after the other, and always enough are there.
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

/// Whatever was answered is so, and whatever wasn't is so for everybody or for nobody.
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
            // It has written the change down, and nobody has done it.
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
        ensure!(is_there, "topic {name} was created, and isn't there");
    }
    story.expect_what_was_promised().await
}
