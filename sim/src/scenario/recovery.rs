//! Scenarios in which the quorum loses its majority for good, and is recovered.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use broker::recover::RecoverOptions;
use client::{
    Admin, Cluster,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use controller::disaster_recovery::{
    backup::{Backup, MetadataBackupRequest},
    generation::{ManageRecoveryRequest, ManageRecoveryResponse},
};
use futures_util::future::try_join;
use protocol::{ErrorCode, TopicId};
use tokio::time::{sleep, timeout};

use super::{
    damage::has_set_records_aside,
    group_fixture::require,
    partition_fixture::{PartitionFixture, reliable_options, send, sleep_up_to, topic},
    unclean::start_without_guarantee,
};
use crate::{
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{self, Fault, Impact, operations::give_up_lost_replicas, schedule::FaultPlan},
    property::{ACKED_RECORDS_PRESENT, UNDELETE_RESTORES},
    workload::churn,
    workload::{Flush, consume::read_log, create, small_topic, trash},
    world::World,
};

/// The length of each period of faults in the swarm.
const FAULT_TIME: Duration = Duration::from_secs(12);

/// How long the operator repeats a step.
const STEP_TIME_MAX: Duration = Duration::from_secs(120);

/// The survivor's ISR lists a replica that has since fallen behind, and that replica is the first
/// to return. It must not lead.
pub(super) async fn stale_survivor_elects_the_most_complete_log(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(5).await?;
    let (survivor, lost) = up_to_date_survivor_and_others(&world).await?;
    survivor.kill();
    let behind = world.leader(&fixture.partition).await?;
    behind.stop().await?;
    fixture.write(5).await?;

    let complete: Vec<_> = world.brokers().filter(|it| it.id() != behind.id()).collect();
    lost.iter().chain(complete.iter().copied()).for_each(Machine::kill);
    sleep_up_to(2).await;
    survivor.recover_quorum(RecoverOptions::default()).await?;
    for machine in [&survivor, &behind] {
        machine.start();
        machine.wait_until_serving().await?;
    }
    sleep(Duration::from_secs(3)).await;
    let leader = world.view.leader_of(&fixture.partition);
    ensure!(leader.is_none(), "{leader:?} leads before all replicas have reported");
    complete.into_iter().for_each(Machine::start);
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// Two of the old controllers return while the recovered one is down. They form a majority, but no
/// broker follows them, and they stop. Then they join the new quorum.
pub(super) async fn old_controllers_return_and_stop(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(5).await?;
    let (survivor, lost) = survivor_and_others(&world);
    survivor.stop().await?;
    let refusal = survivor.recover_quorum(RecoverOptions::default()).await;
    ensure!(refusal.is_err(), "a quorum with a majority was recovered");
    lost.iter().for_each(Machine::kill);
    recover(&survivor, RecoverOptions::default()).await?;
    survivor.start();
    wait_for_reports(&world).await?;
    fixture.write(5).await?;
    world.wait_for_metadata_propagation().await?;

    // The brokers must remember the generation by themselves.
    let restarted = world.followers(&fixture.partition).await?.remove(0);
    survivor.kill();
    restarted.kill();
    let isolations: Vec<_> =
        lost.iter().map(|it| world.isolate_from(it, world.brokers())).collect();
    lost.iter().for_each(Machine::start);
    sleep(Duration::from_secs(5)).await;
    restarted.start();
    drop(isolations);
    for old in &lost {
        let error = old.wait_for_exit_error().await?;
        ensure!(error.contains("--rejoin"), "an old controller exited with: {error}");
    }
    sleep_up_to(2).await;
    survivor.start();
    for old in &lost {
        old.rejoin_quorum().await?;
    }
    nemesis::heal(&world).await?;
    grow_quorum(&world).await?;
    survivor.kill();
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// All controllers are lost, and the backup predates a topic and a block of producer ids. The
/// topic's logs are kept until the operator adopts them.
pub(super) async fn old_backup_is_restored_and_loses_no_log(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let backup = take_backup(&fixture.cluster).await?;
    fixture.write(5).await?;
    let topic = small_topic("later", 1, Flush::Sometime).replication_factor(3);
    let later = create(&fixture.cluster, topic).await?.remove(0);
    let cluster = fixture.cluster.clone();
    let sent = send(&world.history, cluster, &later, 100..105, reliable_options()).await;
    ensure!(sent.iter().all(|(_, result)| result.is_ok()), "a send failed: {sent:?}");

    // One broker meets the older metadata when it starts, and the others while they run.
    let restarted = world.any_broker();
    restarted.kill();
    let (target, others) = survivor_and_others(&world);
    others.iter().for_each(Machine::kill);
    restore_backup(&target, backup).await?;
    restarted.start();
    let kept = wait_for_reports(&world).await?.kept_topics;
    let is_kept =
        matches!(&kept[..], [only] if only.name == later.topic && only.brokers.len() == 3);
    require(is_kept, ACKED_RECORDS_PRESENT, &format!("the kept logs are {kept:?}"))?;
    let creation = create(&fixture.cluster, small_topic("later", 1, Flush::Sometime)).await;
    let is_unknown = world.view.leader_epoch_of(&later).is_none();
    ensure!(is_unknown, "a new topic took the name of the kept logs: {creation:?}");

    let adopt = ManageRecoveryRequest { adopt: Some("later".to_owned()), ..Default::default() };
    manage(&world, &adopt).await?;
    manage(&world, &ManageRecoveryRequest { finish: true, ..Default::default() }).await?;
    fixture.write(5).await?;
    fixture.expect_acked_records().await?;
    let log = read_log(&world.history, &fixture.cluster, &later).await?;
    let values = log.iter().filter_map(|record| record.value.as_ref());
    let is_complete = values.eq(sent.iter().map(|(value, _)| value));
    require(is_complete, ACKED_RECORDS_PRESENT, "the adopted topic lacks records")
}

/// A broker's first image of the new generation already lacks a topic that the operator has deleted
/// after the recovery. The undelete must find that broker's log too.
pub(super) async fn topic_deleted_during_a_recovery_is_undeleted(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    fixture.write(5).await?;
    let id = world.view.image().topics().get(at.topic.as_str()).context("no such topic")?.id;

    let late = world.any_broker();
    let (survivor, lost) = up_to_date_survivor_and_others(&world).await?;
    lost.iter().chain([&survivor, &late]).for_each(Machine::kill);
    recover(&survivor, RecoverOptions::default()).await?;
    survivor.start();

    let delete = || async {
        if !world.view.image().deleted_topics().is_restorable(id) {
            trash::delete(&world, &world.client().await?, id).await?;
        }
        anyhow::Ok(())
    };
    Box::pin(repeat("the deletion", delete)).await?;
    late.start();
    let kept = wait_for_reports(&world).await?.kept_topics;
    ensure!(kept.is_empty(), "the recovery has kept the logs of {kept:?}");

    trash::undelete(&world, &world.client().await?, id, &at.topic).await?;
    world.wait_for_isr_size(&at, 3).await?;
    let left = late.trash();
    require(left.is_empty(), UNDELETE_RESTORES, &format!("the trash still has {left:?}"))?;
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// The survivor has missed a reassignment, so the only replica that it knows has no log. The
/// partition continues on the broker that has it.
pub(super) async fn recovery_follows_a_lost_reassignment(world: World) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let at = fixture.partition.clone();
    fixture.write(5).await?;
    let (survivor, lost) = up_to_date_survivor_and_others(&world).await?;
    survivor.kill();

    let source = world.leader(&at).await?.id();
    let target = world.brokers().find(|it| it.id() != source).context("no other broker")?;
    let targets = ReassignmentTargets::from([(at.clone(), Some(vec![target.id()]))]);
    let admin = Admin::new(fixture.cluster.clone());
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    results.await?.remove(&at).context("no result for the partition")??;
    convergence::wait_for_convergence(&world).await?;
    fixture.write(5).await?;

    lost.iter().for_each(Machine::kill);
    let mut options = RecoverOptions::default();
    options.use_own_store = true;
    recover(&survivor, options).await?;
    survivor.start();
    wait_for_reports(&world).await?;
    let leader = world.leader(&at).await?.id();
    ensure!(leader == target.id(), "{leader} leads, but {} has the log", target.id());
    fixture.write(5).await?;
    fixture.expect_acked_records().await
}

/// The only in-sync replica crashes together with the quorum, and the operator gives up on it. It
/// returns with a high watermark that predates its last records, and must still set those aside.
pub(super) async fn lost_broker_returns_and_sets_its_records_aside(world: World) -> Result<()> {
    let mut fixture = start_without_guarantee(&world, topic(Flush::Sometime)).await?;
    let at = fixture.partition.clone();
    let lost = world.leader(&at).await?;
    let followers = world.followers(&at).await?;
    followers.iter().for_each(Machine::kill);
    world.wait_for_isr_size(&at, 1).await?;

    let (survivor, _) = up_to_date_survivor_and_others(&world).await?;
    fixture.write(20).await?;
    lost.kill();
    world.controllers().for_each(Machine::kill);

    let mut options = RecoverOptions::default();
    options.use_own_store = true;
    options.lost_brokers = vec![lost.id()];
    world.observer.unclean_election_requested(&at.topic);
    recover(&survivor, options).await?;
    survivor.start();
    followers.iter().for_each(Machine::start);
    wait_for_reports(&world).await?;
    fixture.write(5).await?;

    lost.start();
    world.wait_for_isr_size(&at, 3).await?;
    let lost_offsets = fixture.take_lost_offsets().await?;
    ensure!(lost_offsets.len() == 20, "the offsets {lost_offsets:?} are lost");
    let details = "the returning broker has truncated the only copy of acknowledged records";
    require(has_set_records_aside(&lost), ACKED_RECORDS_PRESENT, details)
}

/// Loses the quorum and recovers it, with faults during the rewrite and while the brokers report their logs.
/// A stale survivor misses a period of faults, and with it any change that an admin makes. Without the fault
/// budget, the operator also gives up a broker that has the only copy of its last records, and it returns later.
pub(super) async fn lose_quorum(world: &World, faults: &FaultPlan, is_stale: bool) -> Result<()> {
    // With corrupt or unreadable logs the operator has to decide which brokers to give up on.
    let mut faults = faults.clone();
    faults.faults.retain(|it| {
        let fills_disk = matches!(it, Fault::FullDisk | Fault::NoInodes);
        *it == Fault::Wipe || it.impact() < Impact::SyncedLoss && !fills_disk
    });

    convergence::wait_for_replication(world.clone()).await?;
    let given_up = world.observer.ignores_fault_budget().then(|| world.any_broker());
    let reservation = given_up.as_ref().and_then(Machine::try_reserve);
    let missed = (is_stale && given_up.is_none()).then_some(&faults);
    lose_quorum_and_recover(world, missed, given_up.as_ref()).await?;

    let disturbed = async {
        faults.run(world, FAULT_TIME).await?;
        drop(reservation);
        nemesis::heal(world).await
    };
    try_join(Box::pin(disturbed), Box::pin(maybe_take_store_over(world))).await?;
    if given_up.is_some() {
        Box::pin(give_up_lost_replicas(world, faults.flush)).await?;
    }

    // The brokers may have missed a topic's deletion. Its kept logs then block its name.
    for kept in wait_for_reports(world)
        .await?
        .kept_topics
        .iter()
        .filter(|it| it.name.as_str() == churn::NAME)
    {
        let discard = Some(kept.topic_id.to_string());
        manage(world, &ManageRecoveryRequest { discard, ..Default::default() }).await?;
    }

    grow_quorum(world).await?;
    manage(world, &ManageRecoveryRequest { finish: true, ..Default::default() }).await.map(drop)
}

/// In half of the seeds, the brokers write to the bucket again during the faults. Otherwise they do once the recovery is
/// finished.
async fn maybe_take_store_over(world: &World) -> Result<()> {
    if world.bucket.is_some() && task_rng().gen_bool(0.5) {
        manage(world, &ManageRecoveryRequest { take_over: true, ..Default::default() }).await?;
    }
    Ok(())
}

/// Leaves the survivor running, and the other controllers ready to join it.
async fn lose_quorum_and_recover(
    world: &World,
    missed: Option<&FaultPlan>,
    given_up: Option<&Machine>,
) -> Result<()> {
    if let Some(broker) = given_up {
        leave_only_copies_on(world, broker).await;
    }

    let (survivor, lost) = survivor_and_others(world);
    world
        .wait_for("the survivor", || world.view.applied_by(survivor.id()) == world.view.applied())
        .await?;
    survivor.kill();
    let reservation = survivor.try_reserve();
    if let Some(faults) = missed {
        faults.run(world, FAULT_TIME).await?;
    }
    world.network.heal();
    world.machines().iter().for_each(Machine::recover);
    lost.iter().chain([&survivor]).for_each(Machine::kill);
    sleep_up_to(2).await;
    drop(reservation);

    let mut options = RecoverOptions::default();
    options.use_own_store = task_rng().gen_bool(0.7) || given_up.is_some();
    options.lost_brokers.extend(given_up.map(Machine::id));
    if task_rng().gen_bool(0.3) {
        // The rewrite loses power, unless the command ends first. It is run again in either case.
        survivor.disk().crash_after(task_rng().gen_range(0..4));
        _ = survivor.recover_quorum(options.clone()).await;
        survivor.lose_power();
        survivor.recover();
    }
    recover(&survivor, options).await?;
    survivor.start();
    for old in &lost {
        Box::pin(repeat("the rejoin", || old.rejoin_quorum())).await?;
        old.start();
    }
    Ok(())
}

/// Lets a broker acknowledge records alone for a while, and leaves all brokers stopped.
async fn leave_only_copies_on(world: &World, broker: &Machine) {
    world.brokers().filter(|other| other.id() != broker.id()).for_each(Machine::kill);
    // After a short time, the checkpoint of its high watermark precedes those records.
    let time_max_ms = if task_rng().gen_bool(0.5) { 400 } else { 3_000 };
    sleep_up_to(time_max_ms).await;
    broker.kill();

    for (at, _) in world.view.partitions() {
        world.observer.unclean_election_requested(&at.topic);
    }
}

/// A random one of the controllers that every node's configuration names, and the others.
fn survivor_and_others(world: &World) -> (Machine, Vec<Machine>) {
    let mut controllers: Vec<_> = world.controllers().cloned().collect();
    controllers.shuffle(&mut task_rng());
    controllers.sort_by_key(|it| it.spec().is_spare());
    (controllers.remove(0), controllers)
}

/// Also waits until the survivor has applied the metadata that is committed now.
pub(super) async fn up_to_date_survivor_and_others(
    world: &World,
) -> Result<(Machine, Vec<Machine>)> {
    let (survivor, others) = survivor_and_others(world);
    let index = world.view.applied();
    world.wait_for("the survivor", || world.view.applied_by(survivor.id()) >= index).await?;
    Ok((survivor, others))
}

/// Repeats the recovery until the brokers have noticed that no controller is active.
pub(super) async fn recover(machine: &Machine, options: RecoverOptions) -> Result<()> {
    Box::pin(repeat("the recovery", || machine.recover_quorum(options.clone()))).await
}

pub(super) async fn take_backup(cluster: &Cluster) -> Result<Backup> {
    let request = MetadataBackupRequest { catch_up: true };
    Ok(Backup::decode(&cluster.any().await?.call(&request).await?.file)?)
}

/// Replaces a controller's disks, and starts it as the only voter, with the metadata of a backup.
pub(super) async fn restore_backup(controller: &Machine, backup: Backup) -> Result<()> {
    controller.replace()?;
    let mut options = RecoverOptions::default();
    options.restore = Some(("backup".to_owned(), backup));

    recover(controller, options).await?;
    controller.start();
    Ok(())
}

async fn grow_quorum(world: &World) -> Result<()> {
    for id in world.controllers().map(Machine::id) {
        let add = || async move {
            let is_voter = world.view.voters().contains(&id) || world.add_voter(id).await?;
            is_voter.then_some(()).context("refused")
        };
        repeat("the addition of a voter", add).await?;
    }
    Ok(())
}

/// Waits until every broker has reported and every partition has had a leader.
pub(super) async fn wait_for_reports(world: &World) -> Result<ManageRecoveryResponse> {
    let describe = || async {
        let state = manage(world, &ManageRecoveryRequest::default()).await?;
        let is_complete = state.recovery.generation.is_recovered()
            && !state.recovery.is_collecting
            && state.waiting_partition_count == 0;
        ensure!(is_complete, "{state:?}");
        Ok(state)
    };
    repeat("the log reports", describe).await
}

pub(super) async fn manage(
    world: &World,
    request: &ManageRecoveryRequest,
) -> Result<ManageRecoveryResponse> {
    repeat("ManageRecovery", || manage_once(world, request)).await
}

async fn manage_once(
    world: &World,
    request: &ManageRecoveryRequest,
) -> Result<ManageRecoveryResponse> {
    let response = world.client().await?.any().await?.call(request).await?;
    ensure!(response.error_code == ErrorCode::None, "{response:?}");
    Ok(response)
}

/// Decides about the kept logs that reserve the name of a deleted topic, which until then does not expire,
/// and can be neither purged nor undeleted. Those of the `wanted` topics are adopted, and the others
/// discarded. It repeats no request, since a second decision is refused: call it again after an error.
pub(super) async fn release_deleted_topics(world: &World, wanted: &[TopicId]) -> Result<()> {
    let image = world.view.image();
    let reserved: Vec<_> = image
        .deleted_topics()
        .restorable()
        .filter(|topic| image.recovery().reserved_names.contains(&topic.name))
        .map(|topic| (topic.id, topic.name.clone()))
        .collect();

    for (id, name) in reserved {
        let state = manage_once(world, &ManageRecoveryRequest::default()).await?;
        ensure!(state.awaited_brokers.is_empty(), "{:?} have not reported", state.awaited_brokers);
        let kept = state.kept_topics.iter().find(|kept| kept.topic_id == id || kept.name == name);

        let mut request = ManageRecoveryRequest::default();
        match kept.map(|kept| kept.topic_id) {
            Some(kept) if wanted.contains(&kept) => {
                request.adopt = Some(kept.to_string());
                request.replace = true;
            }
            Some(kept) => request.discard = Some(kept.to_string()),
            // A name stays reserved after a fault has destroyed its kept logs.
            None => request.discard = Some(name.to_string()),
        }
        world.trace.note(format_args!("the deleted topic {name} is released: {request:?}"));
        manage_once(world, &request).await?;
    }
    Ok(())
}

/// Repeats a step of the operator until it succeeds.
async fn repeat<T, F>(name: &str, step: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut last = None;
    let attempts = async {
        loop {
            sleep(Duration::from_millis(200)).await;
            match step().await {
                Ok(value) => return value,
                Err(error) => last = Some(error),
            }
        }
    };
    let result = timeout(STEP_TIME_MAX, attempts).await;
    result.with_context(|| format!("{name} did not succeed: {last:?}"))
}
