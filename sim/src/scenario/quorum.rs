//! Scenarios of the controller quorum: isolated leaders, failed and wiped stores, and snapshots.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, NewTopic, admin::ConfigChange};
use protocol::{ErrorCode, TopicName};
use tokio::time::sleep;

use super::{
    group_fixture::require,
    partition_fixture::{PartitionFixture, sleep_up_to},
};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis,
    property::{ACKED_CHANGE_DURABLE, METADATA_LINEARIZABLE},
    workload::Flush,
    world::World,
};

/// The number of metadata log entries between snapshots in the snapshot scenario.
const SNAPSHOT_ENTRIES: u64 = 20;

/// Controllers take snapshots often and keep few log entries.
pub(super) fn with_frequent_snapshots() -> ClusterSpec {
    ClusterSpec::combined(3)
        .with("replica.lag.time.max.ms=2000")
        .with(format!("ottla.metadata.snapshot.entries={SNAPSHOT_ENTRIES}"))
        .with("ottla.metadata.log.entries.kept=5")
}

/// Each broker in turn receives metadata late, and gets a DescribeConfigs request right after a
/// change.
pub(super) async fn config_change_is_visible_on_all_brokers(world: World) -> Result<()> {
    const KEY: &str = "log.retention.ms";
    const DELAY: Duration = Duration::from_millis(200);
    world.start().await?;
    world.wait_for_metadata_propagation().await?;
    let admin = Admin::new(world.client().await?);
    for (hours, late) in (1..).zip(world.brokers()) {
        for controller in world.controllers() {
            world.network.slow_down(controller.address(), late.address(), DELAY);
        }
        let value = (hours * 3_600_000).to_string();
        let change = vec![ConfigChange::set(KEY, value.clone())];
        let changes = BTreeMap::from([(ConfigResource::EveryBroker, change)]);
        let altered = admin.incremental_alter_configs(&changes, false).await?;
        altered.into_values().collect::<Result<(), _>>()?;
        let reported = admin.describe_configs(&ConfigResource::Broker(late.id())).await?;
        let reported =
            reported.iter().find(|entry| entry.name == KEY).and_then(|entry| entry.value.as_ref());
        let details =
            format!("{KEY} was set to {value}, but node {} returned {reported:?}", late.id());
        require(reported == Some(&value), METADATA_LINEARIZABLE, &details)?;
        for controller in world.controllers() {
            world.network.speed_up(controller.address(), late.address());
        }
    }
    Ok(())
}

/// The active controller is reachable by brokers but isolated from the other controllers. It
/// commits nothing more, and the brokers move to its successor.
pub(super) async fn controller_without_quorum_loses_its_brokers(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let zombie = world.active_controller()?.clone();
    let others = world.controllers().filter(|other| other.id() != zombie.id());
    let isolation = world.isolate_from(&zombie, others);
    // Send a request before the controller can notice that it has lost its quorum.
    sleep_up_to(300).await;
    let request = entity::spawn(create_topic(world.clone(), TopicName::from("asked-at-once")));
    let is_replaced = || world.view.active_controller() != Some(zombie.id());
    world.wait_for("another active controller", is_replaced).await?;
    let committed = world.view.applied_by(zombie.id());

    let leader = world.leader(&fixture.partition).await?;
    leader.kill();
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    fixture.write(30).await?;
    let late = TopicName::from("asked-late");
    ensure!(create_topic(world.clone(), late.clone()).await?, "topic creation failed");
    world.wait_for_metadata_propagation().await?;
    sleep_up_to(2_000).await;
    leader.start();
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let now = world.view.applied_by(zombie.id());
    ensure!(now == committed, "the isolated controller advanced from index {committed} to {now}");

    drop(isolation);
    let index = world.view.applied();
    let has_caught_up = || world.view.applied_by(zombie.id()) >= index;
    world.wait_for("the isolated controller to catch up", has_caught_up).await?;
    nemesis::heal(&world).await?;
    let mut created = vec![late];
    created.extend(request.await??.then(|| TopicName::from("asked-at-once")));
    let topics = Admin::new(fixture.cluster.clone()).list_topics().await?;
    for name in created {
        let is_present = topics.iter().any(|topic| topic.name == name);
        require(
            is_present,
            ACKED_CHANGE_DURABLE,
            &format!("topic {name} was created but is missing"),
        )?;
    }
    fixture.expect_acked_records().await
}

/// The active controller's inbound ports are blocked. Its outbound connections work, so it keeps
/// its quorum, but it receives no broker heartbeats.
pub(super) async fn unreachable_controller_resigns(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..3 {
        fixture.write(20).await?;
        let unreachable = world.active_controller()?.clone();
        world.network.make_unreachable(unreachable.address());
        let active = || world.view.active_controller();
        let is_replaced = || active().is_some_and(|active| active != unreachable.id());
        world.wait_for("another active controller", is_replaced).await?;

        let leader = world.leader(&fixture.partition).await?;
        leader.kill();
        world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
        fixture.write(20).await?;
        leader.start();
        leader.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        nemesis::heal(&world).await?;
    }
    fixture.expect_acked_records().await
}

/// The device that holds a controller's log and vote fails. The controller can persist nothing, so
/// it exits and its supervisor notices. The other controllers continue.
pub(super) async fn controller_exits_on_store_failure(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for round in 0..4 {
        fixture.write(5).await?;
        let controllers: Vec<_> = world.controllers().collect();
        let victim = controllers[task_rng().gen_range(0..controllers.len())];
        victim.stores().fail_after(task_rng().gen_range(0..4));
        // Every controller must write, but one that is catching up writes many entries at once.
        let mut names = (0..50).map(|topic| format!("made-{round}-{topic}"));
        while victim.is_running() && !victim.stores().has_failed() {
            let name = names.next().context("the controller never hit the store failure")?;
            let is_created = create_topic(world.clone(), name.as_str().into()).await?;
            ensure!(is_created, "topic creation failed");
        }
        victim.wait_for_exit_error().await?;
        victim.start();
        victim.wait_until_serving().await?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// Healing happens just before the controllers' stores would fail. They must not fail afterwards,
/// when nothing restarts a process any more (found by seed 73, and by seed 100704 of the group
/// swarm).
pub(super) async fn healing_cancels_pending_store_failure(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    world.controllers().for_each(|controller| controller.stores().fail_after(0));
    nemesis::heal(&world).await?;
    ensure!(create_topic(world.clone(), "later".into()).await?, "topic creation failed");
    fixture.write(5).await?;
    ensure!(world.controllers().all(Machine::serves), "a controller has exited");
    fixture.expect_acked_records().await
}

/// One controller is partitioned from the leader and keeps requesting votes. The third refuses
/// while it has contact with the leader, and is then restarted. It must not vote at once, because
/// the leader's lease still counts on it.
pub(super) async fn restarted_voter_respects_leader_lease(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    for _ in 0..6 {
        fixture.write(5).await?;
        let active = world.active_controller()?.clone();
        let mut others: Vec<_> =
            world.controllers().filter(|other| other.id() != active.id()).collect();
        others.shuffle(&mut task_rng());
        let [voter, candidate] = others[..] else { unreachable!("there are three controllers") };
        let _candidate_cut = world.isolate_from(&active, [candidate]);
        sleep_up_to(2_000).await;
        voter.kill();
        let _voter_cut = world.isolate_from(&active, [voter]);
        sleep_up_to(2).await;
        voter.start();
        let is_replaced = || world.view.active_controller() != Some(active.id());
        world.wait_for("another active controller", is_replaced).await?;
        nemesis::heal(&world).await?;
    }
    fixture.expect_acked_records().await
}

pub(super) fn five_controllers() -> ClusterSpec {
    ClusterSpec::separate(5, 3)
}

/// One of five controllers is down, and the leader reaches only one other. That one forms a quorum
/// with the remaining two, so it must not stay with a leader that cannot commit.
pub(super) async fn minority_controller_yields_to_quorum(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let active = world.active_controller()?.clone();
    let others: Vec<_> = world.controllers().filter(|other| other.id() != active.id()).collect();
    let [down, out_of_reach @ .., _in_reach] = &others[..] else {
        unreachable!("there are five controllers")
    };
    down.kill();
    let isolation = world.isolate_from(&active, out_of_reach.iter().copied());
    let is_replaced = || world.view.active_controller() != Some(active.id());
    world.wait_for("another active controller", is_replaced).await?;
    ensure!(create_topic(world.clone(), "late".into()).await?, "topic creation failed");
    fixture.write(10).await?;
    drop(isolation);
    down.start();
    down.wait_until_serving().await?;
    nemesis::heal(&world).await?;
    fixture.expect_acked_records().await
}

/// Controllers are formatted with each other's directory ids, so one that loses its disk can be
/// replaced.
pub(super) fn three_initial_controllers() -> ClusterSpec {
    ClusterSpec::separate(3, 3).with_initial_controllers()
}

/// Two of three controllers have a topic. One of them stops, and the other loses its disk. The
/// third lacks the topic and must not be elected before the first returns.
pub(super) async fn wiped_voter_does_not_elect_stale_controller(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let mut created = Vec::new();
    for round in 0..4 {
        fixture.write(5).await?;
        let active = world.active_controller()?.clone();
        let mut others: Vec<_> =
            world.controllers().filter(|other| other.id() != active.id()).collect();
        others.shuffle(&mut task_rng());
        let [replaced, lagging] = others[..] else { unreachable!("there are three controllers") };
        lagging.kill();
        let name = TopicName::from(format!("known-to-two-{round}").as_str());
        ensure!(create_topic(world.clone(), name.clone()).await?, "topic creation failed");
        created.push(name);
        active.kill();
        replaced.replace()?;
        for machine in [replaced, lagging] {
            machine.start();
            sleep_up_to(1_000).await;
        }
        sleep_up_to(20_000).await;
        let applied_before = world.view.applied();
        active.start();
        world.wait_until_all_serve().await?;
        // The other two elect a leader, which replicates its log to the new disk.
        let has_caught_up = || world.view.applied_by(replaced.id()) > applied_before;
        world.wait_for("the wiped controller to catch up", has_caught_up).await?;
        // It becomes a voter shortly afterwards.
        sleep(Duration::from_secs(1)).await;
    }
    expect_topics(&world, &world.machines()[0], &created).await?;
    fixture.expect_acked_records().await
}

/// The log entries that a node lacks have been purged, so it receives a snapshot while the cluster
/// keeps serving.
pub(super) async fn lagging_node_catches_up_from_snapshot(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let admin = Admin::new(fixture.cluster.clone());
    let mut created = Vec::new();
    for round in 0..2 {
        let offline = if task_rng().gen_bool(0.5) {
            world.active_controller()?.clone()
        } else {
            let machines = world.machines();
            machines[task_rng().gen_range(0..machines.len())].clone()
        };
        offline.kill();
        let applied_before = world.view.applied_by(offline.id());
        let name = TopicName::from(format!("made-meanwhile-{round}").as_str());
        ensure!(create_topic(world.clone(), name.clone()).await?, "topic creation failed");
        created.push(name);
        while world.view.applied() < applied_before + 3 * SNAPSHOT_ENTRIES {
            fixture.write(2).await?;
            let segment_bytes = task_rng().gen_range(6_000..60_000);
            configure(&admin, &fixture.partition.topic, segment_bytes).await?;
        }
        offline.start();
        let has_snapshot =
            || world.view.restored_by(offline.id()) > applied_before + SNAPSHOT_ENTRIES;
        let serving = async {
            while !has_snapshot() || !offline.serves() {
                fixture.write(2).await?;
            }
            anyhow::Ok(())
        };
        let installed = world.wait_for("a snapshot to be installed", has_snapshot);
        let (served, installed) = tokio::join!(serving, installed);
        served?;
        installed?;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        // The node must have every topic that was created while it was offline.
        world.wait_for_metadata_propagation().await?;
        expect_topics(&world, &offline, &created).await?;
    }
    fixture.expect_acked_records().await
}

/// Creates a topic. Returns whether it definitely exists.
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

/// Checks that a node's metadata lists these topics.
async fn expect_topics(world: &World, machine: &Machine, names: &[TopicName]) -> Result<()> {
    let topics = Admin::new(world.client_of(machine).await?).list_topics().await?;
    for name in names {
        let is_present = topics.iter().any(|topic| topic.name == *name);
        ensure!(is_present, "topic {name} is missing on node {}", machine.id());
    }
    Ok(())
}
