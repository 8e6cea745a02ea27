//! Stories of controllers: one that nobody follows any more, or too few, and one that was away for long.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, NewTopic, admin::ConfigChange};
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::{ErrorCode, TopicName};
use tokio::time::sleep;

use super::{
    ledger::demand,
    story::{Story, moments},
};
use crate::{
    machine::Machine,
    nemesis,
    property::{ACKED_CHANGE_DURABLE, METADATA_LINEARIZABLE},
    shape::Shape,
    workload::Flush,
    world::World,
};

/// After so many entries of the metadata log a controller makes a snapshot, in the stories of them.
const SNAPSHOT_ENTRIES: u64 = 20;

/// A few changes, and a controller forgets how they came about.
pub(super) fn with_short_memory() -> Shape {
    Shape::combined(3)
        .with("replica.lag.time.max.ms=2000")
        .with(format!("ottla.metadata.snapshot.entries={SNAPSHOT_ENTRIES}"))
        .with("ottla.metadata.log.entries.kept=5")
}

/// One broker after the other hears late what the controllers say, and is asked at once.
pub(super) async fn config_change_is_visible_on_all_brokers(world: World) -> Result<()> {
    const KEY: &str = "log.retention.ms";
    const LATENESS: Duration = Duration::from_millis(200);
    world.start().await?;
    world.until_everybody_knows().await?;
    let admin = Admin::new(world.client().await?);
    for (hours, late) in (1..).zip(world.brokers()) {
        for controller in world.controllers() {
            world.network.slow_down(controller.address(), late.address(), LATENESS);
        }
        let value = (hours * 3_600_000).to_string();
        let change = vec![ConfigChange::set(KEY, value.clone())];
        let changes = BTreeMap::from([(ConfigResource::EveryBroker, change)]);
        let altered = admin.incremental_alter_configs(&changes, false).await?;
        altered.into_values().collect::<Result<(), _>>()?;
        let told = admin.describe_configs(&ConfigResource::Broker(late.id())).await?;
        let told =
            told.iter().find(|entry| entry.name == KEY).and_then(|entry| entry.value.as_ref());
        let details = format!("{KEY} is {value}, and node {} tells {told:?}", late.id());
        demand(told == Some(&value), METADATA_LINEARIZABLE, &details)?;
        for controller in world.controllers() {
            world.network.speed_up(controller.address(), late.address());
        }
    }
    Ok(())
}

/// Brokers reach it, and it reaches no other controller: it decides nothing any more, and they
/// don't stay with it.
pub(super) async fn controller_without_quorum_loses_its_brokers(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(20).await?;
    let zombie = world.active_controller()?.clone();
    let others = world.controllers().filter(|other| other.id() != zombie.id());
    let isolation = world.cut(&zombie, others);
    // It's asked before it can have noticed.
    moments(300).await;
    let asking = tokio::spawn(create_topic(world.clone(), TopicName::from("asked-at-once")));
    let is_replaced = || world.cast.active_controller() != Some(zombie.id());
    world.until("another active controller", is_replaced).await?;
    let committed = world.cast.applied_by(zombie.id());

    let leader = world.leader(&story.partition).await?;
    leader.kill();
    world.until_led_by_another(&story.partition, leader.id()).await?;
    story.write(30).await?;
    let late = TopicName::from("asked-late");
    ensure!(create_topic(world.clone(), late.clone()).await?, "no topic is created any more");
    world.until_everybody_knows().await?;
    moments(2_000).await;
    leader.start();
    leader.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    let now = world.cast.applied_by(zombie.id());
    ensure!(now == committed, "who is cut off has applied {now}, and {committed} before");

    drop(isolation);
    let index = world.cast.applied();
    let has_caught_up = || world.cast.applied_by(zombie.id()) >= index;
    world.until("it to catch up", has_caught_up).await?;
    nemesis::heal(&world).await?;
    let mut created = vec![late];
    created.extend(asking.await??.then(|| TopicName::from("asked-at-once")));
    let topics = Admin::new(story.cluster.clone()).list_topics().await?;
    for name in created {
        let is_there = topics.iter().any(|topic| topic.name == name);
        demand(
            is_there,
            ACKED_CHANGE_DURABLE,
            &format!("topic {name} was created, and isn't there"),
        )?;
    }
    story.expect_what_was_promised().await
}

/// Somebody has closed the ports of its machine. It reaches everybody, so that the other controllers are content with it,
/// and no broker's heartbeat comes.
pub(super) async fn unreachable_controller_resigns(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        story.write(20).await?;
        let unreachable = world.active_controller()?.clone();
        world.network.make_unreachable(unreachable.address());
        let active = || world.cast.active_controller();
        let is_replaced = || active().is_some_and(|active| active != unreachable.id());
        world.until("another active controller", is_replaced).await?;

        let leader = world.leader(&story.partition).await?;
        leader.kill();
        world.until_led_by_another(&story.partition, leader.id()).await?;
        story.write(20).await?;
        leader.start();
        leader.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
        nemesis::heal(&world).await?;
    }
    story.expect_what_was_promised().await
}

/// The device fails that it keeps its log and its vote on. It can keep no promise any more: it ends, so that whoever
/// started it hears of it, and the others go on.
pub(super) async fn controller_exits_on_store_failure(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for round in 0..4 {
        story.write(5).await?;
        let controllers: Vec<_> = world.controllers().collect();
        let unlucky = controllers[thread_rng().gen_range(0..controllers.len())];
        unlucky.stores().fail_after(thread_rng().gen_range(0..4));
        // None of them gets by without writing, but who catches up writes many entries at once.
        let mut names = (0..50).map(|topic| format!("made-{round}-{topic}"));
        while unlucky.is_running() && !unlucky.stores().has_failed() {
            let name = names.next().context("a controller writes nothing down")?;
            let is_created = create_topic(world.clone(), name.as_str().into()).await?;
            ensure!(is_created, "no topic is created any more");
        }
        unlucky.until_it_gives_up().await?;
        unlucky.start();
        unlucky.until_it_serves().await?;
        world.until_in_sync(&story.partition, 3).await?;
    }
    story.expect_what_was_promised().await
}

/// Everything is mended just before the controllers' devices would have failed. They don't do so afterwards, when
/// nobody starts a process any more (found by seed 73, and by seed 100704 of the groups' swarm).
pub(super) async fn healing_cancels_pending_store_failure(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    world.controllers().for_each(|controller| controller.stores().fail_after(0));
    nemesis::heal(&world).await?;
    ensure!(create_topic(world.clone(), "later".into()).await?, "no topic is created any more");
    story.write(5).await?;
    ensure!(world.controllers().all(Machine::serves), "a controller has ended");
    story.expect_what_was_promised().await
}

/// One of the controllers is cut off from the active one, and asks for votes again and again. The other one
/// refuses as long as it hears from that. When it comes back it hasn't heard from anybody yet, and yet the
/// active one relies on it for a moment.
pub(super) async fn restarted_voter_respects_leader_lease(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    for _ in 0..6 {
        story.write(5).await?;
        let active = world.active_controller()?.clone();
        let mut others: Vec<_> =
            world.controllers().filter(|other| other.id() != active.id()).collect();
        others.shuffle(&mut thread_rng());
        let [voter, rival] = others[..] else { unreachable!("there are three") };
        let _rivalry = world.cut(&active, [rival]);
        moments(2_000).await;
        voter.kill();
        let _silence = world.cut(&active, [voter]);
        moments(2).await;
        voter.start();
        let is_replaced = || world.cast.active_controller() != Some(active.id());
        world.until("another active controller", is_replaced).await?;
        nemesis::heal(&world).await?;
    }
    story.expect_what_was_promised().await
}

pub(super) fn five_controllers() -> Shape {
    Shape::separate(5, 3)
}

/// One controller is down, and the active one reaches only one other. The rest are a quorum with that one, which
/// mustn't stay with a leader that can't decide anything.
pub(super) async fn minority_controller_yields_to_quorum(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    story.write(10).await?;
    let active = world.active_controller()?.clone();
    let others: Vec<_> = world.controllers().filter(|other| other.id() != active.id()).collect();
    let [down, out_of_reach @ .., _in_reach] = &others[..] else { unreachable!("there are five") };
    down.kill();
    let isolation = world.cut(&active, out_of_reach.iter().copied());
    let is_replaced = || world.cast.active_controller() != Some(active.id());
    world.until("another active controller", is_replaced).await?;
    ensure!(create_topic(world.clone(), "late".into()).await?, "no topic is created any more");
    story.write(10).await?;
    drop(isolation);
    down.start();
    down.until_it_serves().await?;
    nemesis::heal(&world).await?;
    story.expect_what_was_promised().await
}

pub(super) fn three_introduced_controllers() -> Shape {
    Shape::separate(3, 3).introducing_controllers()
}

/// Two of three know of a topic. One of them goes, and the other one loses its disk: what the third would have to
/// hear from them it hears from nobody, and mustn't decide anything before the first is back.
pub(super) async fn wiped_voter_does_not_elect_stale_controller(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let mut created = Vec::new();
    for round in 0..4 {
        story.write(5).await?;
        let active = world.active_controller()?.clone();
        let mut others: Vec<_> =
            world.controllers().filter(|other| other.id() != active.id()).collect();
        others.shuffle(&mut thread_rng());
        let [replaced, behind] = others[..] else { unreachable!("there are three") };
        behind.kill();
        let name = TopicName::from(format!("known-to-two-{round}").as_str());
        ensure!(create_topic(world.clone(), name.clone()).await?, "no topic is created");
        created.push(name);
        active.kill();
        replaced.replace()?;
        for machine in [replaced, behind] {
            machine.start();
            moments(1_000).await;
        }
        moments(20_000).await;
        let known = world.cast.applied();
        active.start();
        world.until_all_serve().await?;
        // The others have elected somebody, who has filled it.
        let is_filled = || world.cast.applied_by(replaced.id()) > known;
        world.until("the new disk to be filled", is_filled).await?;
        // It votes a moment later.
        sleep(Duration::from_secs(1)).await;
    }
    expect_topics(&world, &world.machines()[0], &created).await?;
    story.expect_what_was_promised().await
}

/// The entries that it lacks are gone: it's given what they led to, while everybody goes on.
pub(super) async fn lagging_node_catches_up_from_snapshot(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let admin = Admin::new(story.cluster.clone());
    let mut created = Vec::new();
    for round in 0..2 {
        let away = if thread_rng().gen_bool(0.5) {
            world.active_controller()?.clone()
        } else {
            let machines = world.machines();
            machines[thread_rng().gen_range(0..machines.len())].clone()
        };
        away.kill();
        let known = world.cast.applied_by(away.id());
        let name = TopicName::from(format!("made-meanwhile-{round}").as_str());
        ensure!(create_topic(world.clone(), name.clone()).await?, "no topic is created");
        created.push(name);
        while world.cast.applied() < known + 3 * SNAPSHOT_ENTRIES {
            story.write(2).await?;
            let segment_bytes = thread_rng().gen_range(6_000..60_000);
            configure(&admin, &story.partition.topic, segment_bytes).await?;
        }
        away.start();
        let is_given_a_snapshot = || world.cast.restored_by(away.id()) > known + SNAPSHOT_ENTRIES;
        let serving = async {
            while !is_given_a_snapshot() || !away.serves() {
                story.write(2).await?;
            }
            anyhow::Ok(())
        };
        let given = world.until("a snapshot to be installed", is_given_a_snapshot);
        let (served, given) = tokio::join!(serving, given);
        served?;
        given?;
        world.until_in_sync(&story.partition, 3).await?;
        // It knows all that was made meanwhile.
        world.until_everybody_knows().await?;
        expect_topics(&world, &away, &created).await?;
    }
    story.expect_what_was_promised().await
}

/// Whether it was created for certain.
pub(super) async fn create_topic(world: World, name: TopicName) -> Result<bool> {
    let topic = NewTopic::new(name).partitions(3).replication_factor(3);
    let results = Admin::new(world.client().await?).create_topics(&[topic], false).await;
    Ok(results.is_ok_and(|results| {
        results.values().all(|result| match result {
            Ok(()) => true,
            Err(error) => error.code() == Some(ErrorCode::TopicAlreadyExists),
        })
    }))
}

async fn configure(admin: &Admin, topic: &TopicName, segment_bytes: u32) -> Result<()> {
    let change = ConfigChange::set("internal.segment.bytes", segment_bytes.to_string());
    let resource = ConfigResource::Topic(topic.clone());
    let changes = BTreeMap::from([(resource, vec![change])]);
    for (resource, result) in admin.incremental_alter_configs(&changes, false).await? {
        result.with_context(|| format!("changing {resource:?}"))?;
    }
    Ok(())
}

/// A node shows these topics to its clients.
async fn expect_topics(world: &World, machine: &Machine, names: &[TopicName]) -> Result<()> {
    let topics = Admin::new(world.client_of(machine).await?).list_topics().await?;
    for name in names {
        let is_there = topics.iter().any(|topic| topic.name == *name);
        ensure!(is_there, "node {} doesn't know of topic {name}", machine.id());
    }
    Ok(())
}
