//! Scenarios in which replicas are shortened or damaged, and the best copy must win.

use std::{path::PathBuf, slice, time::Duration};

use anyhow::{Context, Result, ensure};
use client::Admin;
use protocol::{Offset, TopicPartition, TransactionProtocol::V2};
use storage::{
    disk::{Disk, Mode},
    trash::TrashClass,
};
use tokio::time::{sleep, timeout};

use super::{
    checks::as_violation,
    group_fixture::require,
    partition_fixture::{self, PartitionFixture, sleep_up_to},
    raw_producer::RawProducer,
    reassignment::state,
    three_brokers,
    transaction_fixture::TransactionFixture,
    unclean::request_unclean_election,
};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, seq::SliceRandom, task_rng},
    history::DurabilityGuarantee,
    machine::Machine,
    nemesis::{
        Fault,
        file_damage::{self, Damage},
        offline_damage,
    },
    observer::trash::EntryName,
    property::{DAMAGE_REPAIRED, TIMELY_FAILOVER, TRANSACTION_ATOMICITY},
    workload::{Flush, consume::read_log, create, small_topic},
    world::World,
};

/// The time within which a healthy replica serves a consumer that has met damage.
const READ_TIME_MAX: Duration = Duration::from_secs(5);

/// The time within which a replica on a hung file system leaves the ISR.
const HANG_TIME_MAX: Duration = Duration::from_secs(10);

/// Three brokers whose leaders would wait for a lagging follower far longer than any scenario takes.
pub(super) fn three_brokers_with_long_lag() -> ClusterSpec {
    three_brokers().with("replica.lag.time.max.ms=600000")
}

/// A replica's files with this extension, in order.
pub(super) fn files(
    machine: &Machine,
    partition: &TopicPartition,
    extension: &str,
) -> Result<Vec<PathBuf>> {
    let log = machine.log_of(partition).context("no such log")?;
    Ok(file_damage::files_in(machine, &log, |name| name.ends_with(extension)))
}

pub(super) async fn start_in_any_order(world: &World) -> Result<()> {
    let mut machines: Vec<_> = world.brokers().filter(|machine| !machine.is_running()).collect();
    machines.shuffle(&mut task_rng());
    for machine in machines {
        sleep_up_to(2000).await;
        machine.start();
    }
    world.wait_until_all_serve().await
}

/// Kills the followers, which keep their page caches, and cuts the leader's power. Returns the leader.
pub(super) async fn lose_power_on_the_last_leader(
    fixture: &mut PartitionFixture,
) -> Result<Machine> {
    fixture.write(60).await?;
    // A roll syncs the log, so only the records after it are unsynced.
    sleep(Duration::from_secs(1)).await;
    fixture.write(3).await?;
    let (world, partition) = (&fixture.world, &fixture.partition);
    let leader = world.leader(partition).await?;
    world.followers(partition).await?.iter().for_each(Machine::kill);
    world.wait_for_isr_size(partition, 1).await?;
    leader.lose_power();
    Ok(leader)
}

/// No replica is known to be complete, and the last known leader has the shortest log.
pub(super) async fn most_complete_log_leads_after_power_loss(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    lose_power_on_the_last_leader(&mut fixture).await?;
    start_in_any_order(&world).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// Only the last known leader returns, with a short log, and an operator elects it. The others keep
/// the records that they must truncate beside their logs.
pub(super) async fn late_replica_sets_its_extra_records_aside(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let leader = lose_power_on_the_last_leader(&mut fixture).await?;
    let last = files(&leader, &fixture.partition, ".log")?.pop().context("no segment")?;
    file_damage::apply(&world, &leader, &last, &Damage::Deleted)?;
    // The followers leave the ELR when they register, and then they are gone again.
    let followers: Vec<_> = world.brokers().filter(|it| it.id() != leader.id()).collect();
    for follower in &followers {
        follower.start();
        follower.wait_until_serving().await?;
        follower.kill();
    }
    leader.start();
    leader.wait_until_serving().await?;
    request_unclean_election(&world, &fixture.partition).await?;
    let is_marked =
        || state(&world, &fixture.partition).is_some_and(|it| it.lossy_epoch == it.leader_epoch);
    world.wait_for("an election that may have lost records", is_marked).await?;

    start_in_any_order(&world).await?;
    let lost = fixture.take_lost_offsets().await?;
    for follower in followers {
        let has_copy = has_set_records_aside(follower);
        ensure!(
            has_copy != lost.is_empty(),
            "node {} has lost {lost:?}, copy: {has_copy}",
            follower.id()
        );
    }
    Ok(())
}

/// A crashed follower has the empty segment of a roll, but not the last writes before that roll.
pub(super) async fn recovery_drops_an_empty_segment_after_a_gap(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let follower = world.followers(&fixture.partition).await?.pop().context("no follower")?;
    follower.kill();
    fixture.write(5).await?;
    let log = follower.log_of(&fixture.partition).context("no such log")?;
    let rolled = log.join(format!("{:020}.log", fixture.end().0));
    drop(follower.files().open(&rolled, Mode::Write)?);
    follower.start();
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// The last leader loses the end of its log, or all of it, while all brokers are cleanly stopped.
pub(super) async fn shortened_log_does_not_lead_after_a_clean_stop(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(60).await?;
    let leader = world.leader(&fixture.partition).await?;
    for machine in world.followers(&fixture.partition).await?.iter().chain([&leader]) {
        machine.stop().await?;
    }
    let segments = files(&leader, &fixture.partition, ".log")?;
    let damage = if task_rng().gen_bool(0.5) { Damage::Deleted } else { Damage::Emptied };
    for segment in &segments[task_rng().gen_range(0..segments.len() - 1)..] {
        file_damage::apply(&world, &leader, segment, &damage)?;
    }
    leader.start();
    start_in_any_order(&world).await?;
    fixture.write(20).await?;
    fixture.expect_acked_records().await
}

/// The preferred leader is hit, and then leads again.
pub(super) async fn slips_and_decay_on_stopped_brokers_lose_no_record(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&fixture.partition).await?;
    for _ in 0..3 {
        fixture.write(30).await?;
        let hit = async {
            match task_rng().gen_bool(0.7) {
                true => offline_damage::slip(&world, &leader).await,
                false => offline_damage::decay_everywhere(&world, &leader).await,
            }
        };
        timeout(file_damage::REPAIR_TIME_MAX, hit)
            .await
            .context("the damage is not repaired")??;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
        Fault::Election.inject(&world, &leader).await?;
    }
    fixture.expect_acked_records().await
}

/// The last batch of a cleanly stopped log is damaged, and there is no other replica. The records before
/// it are served, its bytes are set aside, and writes go on.
pub(super) async fn only_replica_leads_without_its_damaged_end(world: World) -> Result<()> {
    let topic = partition_fixture::topic(Flush::Sometime).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    fixture.write(20).await?;
    fixture.write(1).await?;
    let machine = world.leader(&fixture.partition).await?;
    machine.stop().await?;
    let last = files(&machine, &fixture.partition, ".log")?.pop().context("no segment")?;
    let mut bytes = machine.disk().look_at(&last).context("no segment")?;
    bytes.pop();
    file_damage::apply(&world, &machine, &last, &Damage::RolledBack(bytes))?;
    start_in_any_order(&world).await?;

    let lost = fixture.take_lost_offsets().await?;
    ensure!(lost == [Offset(20)], "the offsets {lost:?} are lost");
    ensure!(has_set_records_aside(&machine), "the damaged batch was deleted");
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

pub(super) fn has_set_records_aside(machine: &Machine) -> bool {
    let entries = machine.trash();
    let mut names = entries.iter().filter_map(|entry| EntryName::of(entry));
    names.any(|name| name.class() == TrashClass::PossibleLastCopy)
}

/// A consumer meets damage on the leader. For half of the seeds, every replica has damage elsewhere.
pub(super) async fn damaged_records_are_served_and_repaired_from_other_replicas(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(120).await?;
    fixture.final_log().await?;
    let mut machines = vec![world.leader(&fixture.partition).await?];
    if task_rng().gen_bool(0.5) {
        machines.extend(world.followers(&fixture.partition).await?);
    }
    let mut places = Vec::from_iter(0..files(&machines[0], &fixture.partition, ".log")?.len() - 1);
    places.shuffle(&mut task_rng());
    for (machine, place) in machines.iter().zip(places) {
        let damage = [Damage::Deleted, Damage::Emptied, Damage::Cut, Damage::Flipped];
        let segments = files(machine, &fixture.partition, ".log")?;
        let segment = segments.get(place).context("the replicas have rolled differently")?;
        file_damage::apply(
            &world,
            machine,
            segment,
            &damage[task_rng().gen_range(0..damage.len())],
        )?;
    }
    let limit = READ_TIME_MAX * u32::try_from(machines.len())?;
    let reading = timeout(limit, read_log(&world.history, &fixture.cluster, &fixture.partition));
    let read = reading
        .await
        .context("the consumer is blocked")
        .and_then(|log| fixture.expect_acked_records_in(&log?));
    as_violation(DAMAGE_REPAIRED, read)?;
    file_damage::expect_repaired(&world).await?;
    fixture.expect_acked_records().await
}

/// A bit flips on the leader, in a segment that a follower has yet to fetch. The observer validates each
/// batch that the follower syncs.
pub(super) async fn lagging_follower_copies_no_corrupt_batch(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let follower = world.followers(&fixture.partition).await?.remove(0);
    follower.stop().await?;
    fixture.write(60).await?;
    let (at, leader) = (&fixture.partition, world.leader(&fixture.partition).await?);
    file_damage::apply(&world, &leader, &files(&leader, at, ".log")?[0], &Damage::Flipped)?;
    follower.start();
    world.wait_for_isr_size(at, 3).await?;
    file_damage::expect_repaired(&world).await?;
    fixture.expect_acked_records().await
}

/// A broker stops cleanly before it learns of a new topic, and enters its ELR. The final checks fail if
/// it then reports lost records.
pub(super) async fn log_that_was_never_created_is_no_damage(world: World) -> Result<()> {
    let fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let late = world.followers(&fixture.partition).await?.remove(0);
    let cluster = world.client_of(&world.leader(&fixture.partition).await?).await?;
    let isolation = world.isolate_from(&late, world.controllers());
    let topic = small_topic("new", 1, Flush::Sometime).replication_factor(3);
    let at = create(&cluster, topic.config("min.insync.replicas", "3")).await?.remove(0);
    late.stop().await?;
    let is_eligible = || state(&world, &at).is_some_and(|it| it.elr.contains(&late.id()));
    world.wait_for("the stopped broker to enter the ELR", is_eligible).await?;
    ensure!(late.log_of(&at).is_none(), "the log was created");
    drop(isolation);
    late.start();
    world.wait_for_isr_size(&at, 3).await
}

/// A broker is killed after it has deleted a log, and before its checkpoints show that. After a clean
/// restart it gets a log of the same name. The final checks fail if it then reports lost records.
pub(super) async fn log_deleted_before_a_crash_is_no_damage(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(5).await?;
    let (at, broker) = (&fixture.partition, world.any_broker());
    broker.stop().await?;
    start_in_any_order(&world).await?;
    Admin::new(fixture.cluster.clone()).delete_topics(slice::from_ref(&at.topic)).await?;
    world.history.mark_recreated(&at.topic);
    world.wait_for("the log to be deleted", || broker.log_of(at).is_none()).await?;
    broker.kill();
    start_in_any_order(&world).await?;
    broker.stop().await?;
    start_in_any_order(&world).await?;
    create(&fixture.cluster, partition_fixture::topic(Flush::Sometime)).await?;
    world.wait_for_metadata_propagation().await?;
    world.wait_for_isr_size(at, 3).await
}

/// The transaction index of every replica is damaged while its broker is cleanly stopped.
pub(super) async fn damaged_transaction_index_reveals_no_aborted_record(
    world: World,
) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let mut producer = RawProducer::init(&fixture, V2).await?;
    for (value, is_committed) in [("aborted", false), ("committed", true)] {
        producer.write(value).await?;
        producer.end(is_committed).await?;
    }
    fixture.expect_values(TRANSACTION_ATOMICITY, &["committed"]).await?;
    let damage = [Damage::Deleted, Damage::Emptied, Damage::Cut, Damage::Flipped];
    for machine in world.brokers() {
        machine.stop().await?;
        let index = files(machine, &fixture.partition, ".txnindex")?.pop().context("no index")?;
        file_damage::apply(
            &world,
            machine,
            &index,
            &damage[task_rng().gen_range(0..damage.len())],
        )?;
        start_in_any_order(&world).await?;
        world.wait_for("full replication", || world.view.is_fully_replicated()).await?;
    }
    fixture.expect_values(TRANSACTION_ATOMICITY, &["committed"]).await
}

/// The file system of a leader or a follower hangs, while no record is written that could show it.
pub(super) async fn hung_file_system_costs_its_isr_places_within_10_s(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    sleep(Duration::from_secs(2)).await;
    let victim = world.any_broker();
    victim.latency().stall(10 * HANG_TIME_MAX);
    sleep(HANG_TIME_MAX).await;
    let isr = world.view.isr_of(&fixture.partition);
    let details =
        format!("the file system of broker {} hangs, but the ISR is {isr:?}", victim.id());
    require(isr.len() == 2 && !isr.contains(&victim.id()), TIMELY_FAILOVER, &details)?;
    fixture.write(60).await?;
    victim.latency().reset();
    fixture.expect_acked_records().await
}
