//! Scenarios of a mirror whose source changes in a way that it must report, or that is hard to follow. The run's own
//! cluster is the target.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Connection, ConnectionOptions};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, TopicPartition,
    api::{
        describe_mirrors::MirrorProblem,
        update_mirror::{SourceTopic, UpdateMirrorRequest},
    },
};
use storage::disk::{Disk, Mode};
use tokio::time::sleep;

use super::{
    checks::eventually,
    compaction,
    group_fixture::require,
    mirror_checks::{check_visible_records, source_ends, wait_for_mirror, wait_for_promotion},
    partition_fixture::{PartitionFixture, reliable_options, sleep_up_to, topic},
    transaction_fixture::three_brokers_with_transactions,
    unclean::{make_one_replica_lag, start_and_elect_uncleanly, start_without_guarantee},
};
use crate::{
    cluster_spec::{CONTROLLER_PORT, ClusterSpec},
    entity::{Rng, task_rng},
    history::History,
    machine::Machine,
    property::{MIRROR_CONVERGES, PROMOTION_LOSES_NOTHING},
    workload::{Flush, consume::read_without_history, mirror::Mirror},
    world::World,
};

/// The time limit for a mirror to report a problem.
const REPORT_TIME_MAX: Duration = Duration::from_secs(60);

/// The shape of every cluster: three brokers, and one controller that stays up.
pub(super) fn three_brokers() -> ClusterSpec {
    let mut spec = three_brokers_with_transactions();
    spec.nodes.truncate(4);
    spec
}

/// Another cluster. Its clients have a history of their own, which is not checked.
pub(super) fn other_cluster(world: &World, number: u8) -> Result<World> {
    let mut other = world.neighbour(number, three_brokers())?;
    other.history = History::default();
    Ok(other)
}

/// Starts `target`, and a mirror in it, and waits until that has caught up.
pub(super) async fn start_mirror(source: &World, target: &World) -> Result<Mirror> {
    target.start().await?;
    let mirror = Mirror::create(source, target, &[]).await?;
    wait_for_mirror(&mirror).await?;
    Ok(mirror)
}

/// Kills the leader of a partition, and restarts it once another broker leads.
pub(super) async fn replace_leader(world: &World, at: &TopicPartition) -> Result<()> {
    let leader = world.leader(at).await?;
    leader.kill();
    world.wait_for_new_leader(at, leader.id()).await?;
    leader.start();
    Ok(())
}

/// Waits until every partition reports a problem with a cause and a remedy, and returns one.
async fn wait_for_problem(mirror: &Mirror) -> Result<MirrorProblem> {
    let mut found = MirrorProblem::default();
    let check = async || {
        let described = mirror.describe().await?;
        for partition in described.topics.iter().flat_map(|topic| &topic.partitions) {
            let problem = partition.problem.as_ref().filter(|_| partition.leader_id.0 >= 0);
            found = problem.with_context(|| format!("no problem in {described:?}"))?.clone();
        }
        ensure!(!found.cause.is_empty() && !found.remedy.is_empty(), "{described:?} is incomplete");
        Ok(())
    };
    eventually(MIRROR_CONVERGES, REPORT_TIME_MAX, check).await?;
    mirror.target.trace.note(format_args!("the mirror reports: {}", found.cause));
    Ok(found)
}

/// The partition must report a problem and copy nothing more, also under another leader. It must stay readable, and a
/// new mirror topic must catch up.
async fn expect_stop_and_copy_again(mirror: &Mirror, at: TopicPartition) -> Result<()> {
    let Mirror { source, target, .. } = mirror;
    wait_for_problem(mirror).await?;
    let end = target.observer.committed_end(&at);
    replace_leader(target, &at).await?;
    sleep(Duration::from_secs(3)).await;
    wait_for_problem(mirror).await?;
    let now = target.observer.committed_end(&at);
    require(now == end, MIRROR_CONVERGES, &format!("a failed mirror goes on from {end} to {now}"))?;
    check_visible_records(mirror).await?;
    mirror.copy_again(&at.topic).await?;
    wait_for_mirror(mirror).await?;
    let [copied, expected] = [target, source].map(|it| it.observer.committed_end(&at));
    require(
        copied == expected,
        MIRROR_CONVERGES,
        &format!("{copied} of {expected} are copied again"),
    )
}

/// An unclean election removes records that the mirror has. The source's new log ends below, at or above the mirror's
/// end when the mirror first sees it.
pub(super) async fn mirror_stops_where_its_source_diverged(world: World) -> Result<()> {
    let source = other_cluster(&world, 0)?;
    let mut fixture = start_without_guarantee(&source, topic(Flush::Sometime)).await?;
    let [lagging, leader, other] = make_one_replica_lag(&mut fixture).await?;
    let mirror = start_mirror(&source, &world).await?;
    if task_rng().gen_bool(0.7) {
        mirror.pause().await?;
    }
    leader.kill();
    other.kill();
    sleep_up_to(10).await;
    start_and_elect_uncleanly(&fixture, &lagging).await?;
    fixture.write([0, 10, 50, 120][task_rng().gen_range(0..4)]).await?;
    leader.start();
    other.start();
    mirror.resume().await?;
    wait_for_problem(&mirror).await?;
    fixture.write(120).await?;
    expect_stop_and_copy_again(&mirror, fixture.partition).await
}

/// The source's topic is deleted and created again, with the same leader epoch and more records.
pub(super) async fn mirror_stops_at_a_recreated_topic(world: World) -> Result<()> {
    let source = other_cluster(&world, 0)?;
    let mut fixture = PartitionFixture::start(source.clone(), Flush::Sometime).await?;
    fixture.write([0, 20][task_rng().gen_range(0..2)]).await?;
    let mirror = start_mirror(&source, &world).await?;
    if task_rng().gen_bool(0.5) {
        mirror.pause().await?;
    }
    fixture.recreate(Flush::Sometime).await?;
    fixture.write(60).await?;
    mirror.resume().await?;
    expect_stop_and_copy_again(&mirror, fixture.partition).await
}

/// The source compacts a tombstone away while the mirror is paused or cut off. The mirror would keep the key for ever.
pub(super) async fn mirror_stops_after_a_missed_tombstone(world: World) -> Result<()> {
    use compaction::{DELETE_RETENTION, KEPT, REPLACED, delete, wait_for_compaction, write};

    let source = other_cluster(&world, 0)?;
    let fixture = compaction::start(&source).await?;
    write(&fixture, KEPT, 1).await?;
    let mirror = start_mirror(&source, &world).await?;
    let cut = match task_rng().gen_bool(0.5) {
        true => mirror.pause().await.map(|()| None)?,
        false => Some(mirror.cut()),
    };
    // A fetch that is waiting in the source must not get the tombstone.
    sleep(DELETE_RETENTION).await;
    delete(&fixture, KEPT).await?;
    let has_key = async |cluster| {
        let log = read_without_history(cluster, &fixture.partition).await?;
        anyhow::Ok(log.iter().any(|record| record.key.as_deref() == Some(KEPT.as_bytes())))
    };
    while has_key(&fixture.cluster).await? {
        write(&fixture, REPLACED, 150).await?;
        wait_for_compaction(&fixture).await?;
        sleep(DELETE_RETENTION).await;
    }
    if task_rng().gen_bool(0.5) {
        replace_leader(&world, &fixture.partition).await?;
    }
    drop(cut);
    mirror.resume().await?;
    mirror.promote(None).await?;
    let (topic, expected) =
        (&fixture.partition.topic, format!("deleted-keys:{}", fixture.partition.topic));
    // The finding outlasts its leader.
    for _ in 0..2 {
        let is_reported = async || {
            let found = mirror.blocking_differences().await?;
            ensure!(found == [expected.as_str()], "the differences are {found:?}");
            Ok(())
        };
        eventually(MIRROR_CONVERGES, REPORT_TIME_MAX, is_reported).await?;
        replace_leader(&world, &fixture.partition).await?;
    }
    mirror.copy_again(topic).await?;
    wait_for_promotion(&mirror, &source_ends(&mirror), &[]).await?;
    require(
        !has_key(&mirror.target_cluster).await?,
        PROMOTION_LOSES_NOTHING,
        "the deleted key is back",
    )
}

/// The source's addresses lead to another cluster, which has a longer topic of the same name. The mirror continues
/// once they lead to the source again.
pub(super) async fn mirror_refuses_another_cluster_at_its_address(world: World) -> Result<()> {
    let (source, stranger) = (other_cluster(&world, 0)?, other_cluster(&world, 1)?);
    let mut fixture = PartitionFixture::start(source.clone(), Flush::Sometime).await?;
    PartitionFixture::start(stranger.clone(), Flush::Sometime).await?.write(60).await?;
    fixture.write(20).await?;
    let mirror = start_mirror(&source, &world).await?;
    let wrong: Vec<_> = stranger.brokers().map(Machine::address).collect();
    for (own, address) in mirror.links() {
        world.network.misdirect(own, address, &wrong);
        world.network.reset(own, address);
    }
    sleep(Duration::from_secs(5)).await;
    let MirrorProblem { cause, .. } = wait_for_problem(&mirror).await?;
    let names_it = cause.contains(stranger.observer.cluster_id());
    require(
        names_it,
        MIRROR_CONVERGES,
        &format!("the cause lacks the other cluster's id: {cause}"),
    )?;
    world.network.heal();
    fixture.write(20).await?;
    wait_for_mirror(&mirror).await
}

/// The source's log starts beyond the range of an i32, so the mirror needs several gap batches and segments. A replica
/// with a new disk must follow too.
pub(super) async fn mirror_starts_at_a_high_offset(world: World) -> Result<()> {
    let mut source = world.neighbour(0, ClusterSpec::single())?;
    source.history = History::default();
    let topic =
        topic(Flush::Sometime).replication_factor(1).config("retention.bytes", "1000000000");
    let mut fixture = PartitionFixture::start_with(source.clone(), topic).await?;
    source.wait_for_metadata_propagation().await?;
    let start = Offset(task_rng().gen_range(1 << 31..1 << 34));
    start_empty_log_at(source.single_machine(), start).await?;
    fixture.write(30).await?;
    ensure!(fixture.end() == start.plus(30), "the source's log does not start at {start}");
    let mirror = start_mirror(&source, &world).await?;
    let follower = world.followers(&fixture.partition).await?.remove(0);
    follower.wipe()?;
    follower.start();
    fixture.write(30).await?;
    replace_leader(&world, &fixture.partition).await?;
    wait_for_mirror(&mirror).await?;
    check_visible_records(&mirror).await
}

/// Gives a node's only log, which has no segment yet, an empty one.
async fn start_empty_log_at(machine: &Machine, start: Offset) -> Result<()> {
    machine.stop().await?;
    let (files, log) = (machine.files(), machine.logs().pop().context("the node has no log")?);
    files.open(&log.join(format!("{:020}.log", start.0)), Mode::CreateNew)?;
    let crc = protocol::records::crc32c(format!("{start}-retention").as_bytes());
    files.open(&log.join(format!("log-start-{start}-retention-{crc:08x}.tmp")), Mode::CreateNew)?;
    files.sync_dir(&log)?;
    machine.start();
    machine.wait_until_serving().await
}

/// A mirror copies a mirror. The middle cluster then raises its leader epochs beyond the last one's first local
/// epoch, fails over, and gets records of its own, which the last one must still treat as copies.
pub(super) async fn chain_of_mirrors_follows_a_jump_of_leader_epochs(world: World) -> Result<()> {
    let (first, middle) = (other_cluster(&world, 0)?, other_cluster(&world, 1)?);
    let mut fixture = PartitionFixture::start(first.clone(), Flush::Sometime).await?;
    fixture.write(20).await?;
    let upper = start_mirror(&first, &middle).await?;
    let lower = start_mirror(&middle, &world).await?;
    fixture.write(20).await?;
    wait_for_mirror(&upper).await?;
    if task_rng().gen_bool(0.5) {
        lower.pause().await?;
    }
    let own_epoch = world.view.leader_epoch_of(&fixture.partition).context("no such partition")?;
    report_leader_epoch(&upper, &fixture.partition, own_epoch).await?;
    upper.fail_over().await?;
    middle.wait_for_metadata_propagation().await?;
    for (_, result) in
        fixture.send_through(upper.target_cluster.clone(), 20, reliable_options()).await
    {
        result.context("writing to the middle cluster")?;
    }
    wait_for_mirror(&lower).await?;
    let copied = world.observer.mirrored_end(&fixture.partition);
    require(copied == Offset(60), MIRROR_CONVERGES, &format!("{copied} of 60 records are copied"))?;
    check_visible_records(&lower).await
}

/// Sends the UpdateMirror request of a coordinator whose source has reached this leader epoch.
async fn report_leader_epoch(
    mirror: &Mirror,
    at: &TopicPartition,
    epoch: LeaderEpoch,
) -> Result<()> {
    let (world, record) = (&mirror.target, mirror.record());
    let topic = SourceTopic {
        name: at.topic.clone(),
        partition_count: 1,
        source_leader_epoch: epoch,
        ..Default::default()
    };
    let request = UpdateMirrorRequest {
        name: record.name.clone(),
        mirror_id: record.id,
        mirror_epoch: record.epoch,
        topics: vec![topic],
        ..Default::default()
    };
    let (host, options) =
        (world.active_controller()?.address().to_string(), ConnectionOptions::default());
    let connection =
        Connection::open(&*world.client_net(), &host, CONTROLLER_PORT, &options).await?;
    let response = connection.call(&request).await?;
    ensure!(response.error_code == ErrorCode::None && response.refused.is_empty(), "{response:?}");
    ensure!(world.view.leader_epoch_of(at) > Some(epoch), "the leader epoch is not raised");
    Ok(())
}
