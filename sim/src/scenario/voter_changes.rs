//! Scenarios that change the voters of the quorum.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use client::Admin;
use protocol::{BrokerId, TopicName, api::add_raft_voter::AddRaftVoterListener};
use tokio::time::sleep;

use super::{
    checks::eventually,
    group_fixture::require,
    partition_fixture::{PartitionFixture, sleep_up_to},
    quorum::create_topic,
    swarm::monitoring::check_ready,
};
use crate::{
    cluster_spec::{CONTROLLER_PORT, ClusterSpec},
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    property::REPORTS_MATCH,
    property::{ACKED_CHANGE_DURABLE, CONTROLLER_ELECTED},
    workload::Flush,
    world::World,
};

/// How often a change is requested. An attempt fails while a controller restarts or catches up.
const ATTEMPTS_MAX: u32 = 20;

/// The initial voter is configured with or without `controller.quorum.voters`.
pub(super) fn one_voter_and_four_spares() -> ClusterSpec {
    let spec = ClusterSpec::separate(1, 3).with_spare_controllers(4).with_snapshots(10, 2);
    if task_rng().gen_bool(0.5) { spec.with_initial_controllers() } else { spec }
}

pub(super) fn one_voter_and_one_spare() -> ClusterSpec {
    ClusterSpec::separate(1, 1).with_spare_controllers(1).with_initial_controllers()
}

/// The quorum grows from 1 to 5 voters and shrinks to another single one. Controllers crash during
/// the changes, while records are written and topics are created.
pub(super) async fn voters_grow_and_shrink_under_crashes(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let initial = world.active_controller()?.clone();
    let mut spares: Vec<_> = world.observers().map(Machine::id).collect();
    let added = spares.clone();
    spares.shuffle(&mut task_rng());
    let last = spares.pop().context("no spare controller")?;
    spares.push(initial.id());
    spares.shuffle(&mut task_rng());
    let steps = added.into_iter().map(|id| (id, true)).chain(spares.iter().map(|id| (*id, false)));
    let mut created = Vec::new();
    for (step, (id, is_voter)) in steps.enumerate() {
        let name = TopicName::from(format!("step-{step}").as_str());
        let (changed, crashed, written, is_created) = tokio::join!(
            set_voter(&world, id, is_voter),
            crash_during_change(&world, id),
            fixture.write(3),
            create_topic(world.clone(), name.clone()),
        );
        changed.and(crashed).and(written)?;
        created.extend(is_created?.then_some(name));
    }
    ensure!(world.view.voters() == BTreeSet::from([last]), "voters: {:?}", world.view.voters());

    // No broker's configuration names the remaining controller.
    world.observers().for_each(Machine::kill);
    let broker = world.any_broker();
    world.wait_for_metadata_propagation().await?;
    broker.kill();
    broker.start();
    broker.wait_until_serving().await?;
    let topics = Admin::new(world.client_of(&broker).await?).list_topics().await?;
    for name in created {
        let is_present = topics.iter().any(|topic| topic.name == name);
        require(is_present, ACKED_CHANGE_DURABLE, &format!("topic {name} is missing"))?;
    }
    fixture.write(3).await?;
    fixture.expect_acked_records().await
}

/// In two of three changes, the leader or the changed controller crashes or loses power.
async fn crash_during_change(world: &World, changed: BrokerId) -> Result<()> {
    let leader = world.active_controller()?.clone();
    let (choice, loses_power) = (task_rng().gen_range(0..3), task_rng().gen_bool(0.5));
    let victim = match choice {
        0 => return Ok(()),
        1 => leader.clone(),
        _ => world.machine(changed).clone(),
    };
    let before = world.view.voters();
    let has_begun = || world.view.voters_in_log_of(leader.id()) != before;
    world.wait_for("the change to be appended", has_begun).await?;
    sleep_up_to(10).await;
    match loses_power {
        true => victim.lose_power(),
        false => victim.kill(),
    }
    sleep_up_to(1_500).await;
    victim.start();
    victim.wait_until_serving().await
}

/// The new controller responds, but its disk is too slow to take the log. As one of two voters it
/// would stall every commit.
pub(super) async fn lagging_controller_does_not_become_a_voter(world: World) -> Result<()> {
    world.start().await?;
    let spare = world.observers().next().context("no spare controller")?;
    spare.latency().slow_down_syncs(Duration::from_secs(8));
    let (name, host) = ("CONTROLLER".to_owned(), spare.address().to_string());
    let listeners = vec![AddRaftVoterListener { name, host, port: CONTROLLER_PORT }];
    let admin = Admin::new(world.client().await?);
    let added = admin.add_raft_voter(spare.id(), spare.spec().controllers_directory(), listeners);
    let refusal = added.await.err().context("a lagging controller was added")?.to_string();
    ensure!(refusal.contains("has not caught up"), "refused for another reason: {refusal}");
    ensure!(world.voters().count() == 1, "voters: {:?}", world.view.voters());
    spare.latency().reset();
    set_voter(&world, spare.id(), true).await
}

/// The leader of two voters removes itself. It must hand over, although openraft would let it lead.
pub(super) async fn removed_leader_hands_over(world: World) -> Result<()> {
    let (leader, other) = start_two_voters(&world).await?;
    set_voter(&world, leader.id(), false).await?;
    sleep(Duration::from_secs(5)).await;
    let active = world.view.active_controller();
    let details = format!("controller {active:?} is active, but {} is the only voter", other.id());
    require(active == Some(other.id()), CONTROLLER_ELECTED, &details)?;
    ensure!(!world.remove_voter(other.id()).await?, "the last voter was removed");
    set_voter(&world, leader.id(), true).await
}

/// The leader of two voters is cut off once the other has the entry that removes it. The other
/// elects itself, so the leader's lease must have ended by then, even if the other restarts.
pub(super) async fn leader_cut_off_during_its_removal_loses_its_lease(world: World) -> Result<()> {
    let (leader, other) = start_two_voters(&world).await?;
    world.network.slow_down(other.address(), leader.address(), Duration::from_millis(100));
    let cut = async {
        let is_alone = || world.view.voters_in_log_of(other.id()) == BTreeSet::from([other.id()]);
        world.wait_for("the removal to reach the other voter", is_alone).await?;
        let _isolation = world.isolate_from(&leader, [&other]);
        if task_rng().gen_bool(0.5) {
            sleep(Duration::from_millis(50)).await;
            other.kill();
            sleep_up_to(2).await;
            other.start();
        }
        let is_replaced = || world.view.active_controller() == Some(other.id());
        world.wait_for("the other voter to be active", is_replaced).await?;
        sleep(Duration::from_secs(1)).await;
        anyhow::Ok(())
    };
    let (removed, cut) = tokio::join!(world.remove_voter(leader.id()), cut);
    removed.and(cut)?;
    world.network.speed_up(other.address(), leader.address());
    set_voter(&world, leader.id(), true).await
}

pub(super) fn one_voter_and_two_spares() -> ClusterSpec {
    ClusterSpec::separate(1, 1).with_spare_controllers(2).with_initial_controllers()
}

/// The first voter of a grown quorum loses its disk. While it catches up, its log passes through
/// the time when it was the only voter, and it restarts then. It must not elect itself.
pub(super) async fn wiped_first_voter_does_not_lead_from_its_old_log(world: World) -> Result<()> {
    world.start().await?;
    let first = world.active_controller()?.clone();
    for spare in world.observers().map(Machine::id).collect::<Vec<_>>() {
        set_voter(&world, spare, true).await?;
    }
    let index = world.view.applied();
    let has_all = |voter: &Machine| world.view.applied_by(voter.id()) >= index;
    world.wait_for("all voters to have the log", || world.voters().all(has_all)).await?;
    first.replace()?;
    first.start();
    let is_alone = || world.view.voters_in_log_of(first.id()) == BTreeSet::from([first.id()]);
    let has_new_entry = || world.view.applied_by(first.id()) > index;
    world.wait_for("the first entries", || is_alone() || has_new_entry()).await?;
    sleep_up_to(10).await;
    first.kill();
    sleep_up_to(2).await;
    first.start();
    world.wait_for("the wiped voter to catch up", has_new_entry).await?;
    // The removal needs the wiped voter for its majority.
    let leader = world.active_controller()?.id();
    set_voter(&world, leader, false).await
}

/// Returns the leader and the other voter.
async fn start_two_voters(world: &World) -> Result<(Machine, Machine)> {
    world.start().await?;
    let leader = world.active_controller()?.clone();
    let other = world.observers().next().context("no spare controller")?.clone();
    set_voter(world, other.id(), true).await?;
    Ok((leader, other))
}

/// Requests a change until the controller is, or is not, a voter.
async fn set_voter(world: &World, id: BrokerId, is_voter: bool) -> Result<()> {
    for _ in 0..ATTEMPTS_MAX {
        let is_acknowledged = match is_voter {
            true => world.add_voter(id).await?,
            false => world.remove_voter(id).await?,
        };
        if world.view.voters().contains(&id) == is_voter {
            return Ok(());
        }
        let details = format!("the change of voter {id} was acknowledged, but is not applied");
        require(!is_acknowledged, ACKED_CHANGE_DURABLE, &details)?;
        sleep(Duration::from_millis(500)).await;
    }
    bail!("controller {id} was not added or removed in {ATTEMPTS_MAX} attempts")
}

/// Kubernetes waits for a new controller's readiness before it goes on with a rollout.
pub(super) async fn added_voter_becomes_ready_without_a_restart(world: World) -> Result<()> {
    world.start().await?;
    let spare = world.observers().next().context("no spare controller")?;
    sleep(Duration::from_secs(5)).await;
    ensure!(check_ready(&world, spare).await.is_err(), "an observer is ready");
    ensure!(world.add_voter(spare.id()).await?, "the voter was not added");
    eventually(REPORTS_MATCH, Duration::from_secs(5), async || check_ready(&world, spare).await)
        .await
}
