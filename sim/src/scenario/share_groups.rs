//! Directed scenarios of share groups. Each ends with the checks of the whole history.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join;
use protocol::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::{
    Offset, PartitionIndex,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
            AlterShareGroupOffsetsRequestTopic,
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        share_fetch::{ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE},
    },
};
use tokio::time::sleep;

use super::{
    checks::{as_violation, eventually},
    group_fixture::require,
    share_fixture::{STEP_TIME_MAX, ShareFixture, settle},
    transaction_fixture::OFFSETS,
};
use crate::{
    entity::{Rng, task_rng},
    property::{DELIVERY_COUNTS, GROUP_PROGRESS, NO_RECORD_SKIPPED, ONE_RECORD_HOLDER},
    trace::now,
    workload::{
        Flush,
        coordinator_link::CoordinatorLink,
        queue::{
            GROUP, Queue, QueueSettings, UNFINISHED_MAX, describe_members,
            history::{Acknowledgements, Fetch},
        },
    },
    world::World,
};

const LATEST: QueueSettings = QueueSettings { offset_reset: "latest", ..QueueSettings::DEFAULT };
const DEAD_LETTERS: QueueSettings =
    QueueSettings { has_dead_letters: true, ..QueueSettings::DEFAULT };

/// Records that were only acquired are a hole in the stored ranges (KAFKA-18494).
pub(super) async fn held_records_are_delivered_after_leader_crash(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    fixture.write(10).await?;
    let holder = fixture.acquire("holder", 0..5).await?;
    let mut worker = fixture.acquire("worker", 5..10).await?;
    fixture.acknowledge(&mut worker, 5..10, ACKNOWLEDGE_ACCEPT).await?;
    fixture.kill_leader(&fixture.partition).await?;
    let mut successor = fixture.session("successor").await?;
    fixture.expect(&mut successor, (0..5, 1), NO_RECORD_SKIPPED).await?;
    drop((holder, worker, successor));
    fixture.finish().await
}

/// A leader that cannot reach the share coordinator receives an accept, and then crashes.
pub(super) async fn unstored_accept_is_not_confirmed(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world.clone(), QueueSettings::DEFAULT).await?;
    fixture.write(5).await?;
    let mut worker = fixture.acquire("worker", 0..5).await?;
    let leader = world.leader(&fixture.partition).await?;
    let _cut = world.isolate_from(&leader, [&fixture.share_coordinator]);
    let result = fixture.acknowledge(&mut worker, 0..5, ACKNOWLEDGE_ACCEPT).await;
    world
        .trace
        .note(format_args!("the accept ends with {:?}", result.map_err(|it| it.to_string())));
    leader.kill();
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    drop(worker);
    fixture.finish().await
}

/// A leader that no controller reaches still has its locks, and reaches the share coordinator.
pub(super) async fn deposed_leader_neither_delivers_nor_confirms(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world.clone(), QueueSettings::DEFAULT).await?;
    fixture.write(10).await?;
    let mut stale = fixture.acquire("stale", 0..5).await?;
    let deposed = world.leader(&fixture.partition).await?;
    let cut = world.isolate_from(&deposed, world.controllers());
    world.wait_for_new_leader(&fixture.partition, deposed.id()).await?;
    let mut current = fixture.acquire("current", 0..10).await?;
    fixture.acknowledge(&mut current, 5..10, ACKNOWLEDGE_ACCEPT).await?;

    // The history has both results, and the final checks compare them with the other deliveries.
    settle().await;
    let _recorded = fixture.fetch(&mut stale, 5).await;
    let result = fixture.acknowledge(&mut stale, 0..5, ACKNOWLEDGE_ACCEPT).await;
    world
        .trace
        .note(format_args!("the accept ends with {:?}", result.map_err(|it| it.to_string())));
    fixture.acknowledge(&mut current, 0..5, ACKNOWLEDGE_RELEASE).await?;
    fixture.expect(&mut current, (0..5, 2), GROUP_PROGRESS).await?;
    drop((cut, stale, current));
    world.wait_for_metadata_propagation().await?;
    fixture.finish().await
}

/// The expiry of the last attempt's lock archives the record (KAFKA-19476).
pub(super) async fn expired_record_is_dead_lettered_at_the_limit(world: World) -> Result<()> {
    let lock = Duration::from_secs(1);
    let settings = QueueSettings { lock, delivery_limit: 2, ..DEAD_LETTERS };
    let fixture = ShareFixture::start(world, settings).await?;
    Queue::create_dead_letter_topic(&fixture.cluster, Flush::Sometime).await?;
    fixture.write(1).await?;
    let mut idler = fixture.acquire("idler", 0..1).await?;
    fixture.expect(&mut idler, (0..1, 2), DELIVERY_COUNTS).await?;
    sleep(lock * 2).await;
    drop(idler);
    fixture.finish().await
}

/// The release reaches past another member's records (KAFKA-19953), and the attempts count
/// (KAFKA-19972).
pub(super) async fn closed_share_session_releases_its_records(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    fixture.write(4).await?;
    let mut staying = fixture.acquire("staying", 0..2).await?;
    fixture.acquire("leaving", 2..4).await?.close(Acknowledgements::new()).await?;
    fixture.expect(&mut staying, (2..4, 2), DELIVERY_COUNTS).await?;
    drop(staying);
    fixture.finish().await
}

/// A member reconnects, and its old connection closes only afterwards (KAFKA-19950).
pub(super) async fn share_session_outlives_its_old_connection(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    fixture.write(4).await?;
    let old = fixture.acquire("worker", 0..2).await?;
    let mut new = fixture.acquire("worker", 2..4).await?;
    drop(old);
    settle().await;
    as_violation(ONE_RECORD_HOLDER, fixture.acknowledge(&mut new, 0..4, ACKNOWLEDGE_ACCEPT).await)?;
    drop(new);
    fixture.finish().await
}

/// A fetch waits at the limit of unfinished records, until another member accepts them (KAFKA-19227).
pub(super) async fn waiting_share_fetch_wakes_below_the_limit(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    fixture.write(usize::try_from(UNFINISHED_MAX)? + 5).await?;
    let window = 0..i64::from(UNFINISHED_MAX);
    let mut holder = fixture.acquire("holder", window.clone()).await?;
    let mut waiter = fixture.session("waiter").await?;
    let acquired = fixture.fetch(&mut waiter, 5).await?.acquired();
    ensure!(acquired.is_empty(), "the limit is reached, but a fetch acquired {acquired:?}");

    let (fetch, started_at) = (Fetch { wait_max: STEP_TIME_MAX, ..fixture.fetch_of(5) }, now());
    let accepting = async {
        settle().await;
        fixture.acknowledge(&mut holder, window, ACKNOWLEDGE_ACCEPT).await
    };
    let (reply, ()) = try_join(waiter.fetch(fetch, Acknowledgements::new()), accepting).await?;
    let (waited, acquired) = (reply.at - started_at, reply.acquired());
    let details =
        format!("the accept came after 1 s, but the fetch got {acquired:?} in {waited:?}");
    require(waited < STEP_TIME_MAX && !acquired.is_empty(), GROUP_PROGRESS, &details)?;
    drop((holder, waiter));
    fixture.finish().await
}

/// Under `latest`, a new partition has records before the group learns of it (KAFKA-20742).
pub(super) async fn new_partition_is_shared_from_its_start(world: World) -> Result<()> {
    let mut fixture = ShareFixture::start(world.clone(), LATEST).await?;
    let name = fixture.queue.topic.clone();
    let topics = vec![CreatePartitionsTopic { name, count: 2, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: false };
    let results = fixture.cluster.any().await?.call(&request).await?.results;
    ensure!(results[0].error_code.is_none(), "CreatePartitions: {results:?}");
    world.wait_for_metadata_propagation().await?;
    fixture.cluster.invalidate(&fixture.queue.topic);
    fixture.partition.partition = PartitionIndex(1);
    fixture.write(3).await?;
    fixture.join("second").await?.leave().await;
    let mut worker = fixture.session("worker").await?;
    fixture.expect(&mut worker, (0..3, 1), NO_RECORD_SKIPPED).await?;
    drop(worker);
    fixture.finish().await
}

/// Under `latest`, records arrive between an empty fetch and the member's next session.
pub(super) async fn idle_share_group_skips_no_record(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, LATEST).await?;
    let mut idle = fixture.session("worker").await?;
    let resolving = eventually(GROUP_PROGRESS, STEP_TIME_MAX, async || {
        let error = fixture.fetch(&mut idle, 1).await?.partition_error();
        ensure!(error.is_none(), "the first fetch fails with {error:?}");
        Ok(())
    });
    resolving.await?;
    idle.close(Acknowledgements::new()).await?;
    settle().await;
    fixture.write(3).await?;
    let mut worker = fixture.session("worker").await?;
    fixture.expect(&mut worker, (0..3, 1), NO_RECORD_SKIPPED).await?;
    drop(worker);
    fixture.finish().await
}

/// A member dies together with its coordinator (KAFKA-18931).
pub(super) async fn loaded_share_member_expires(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    drop(fixture.join("dead").await?);
    fixture.kill_leader(&OFFSETS.first_partition()).await?;
    let mut link = CoordinatorLink::new(&fixture.cluster, GROUP);
    let expiry = eventually(GROUP_PROGRESS, STEP_TIME_MAX * 2, async || {
        let members = describe_members(&mut link).await?;
        ensure!(members.is_empty(), "the new coordinator keeps {members:?}");
        Ok(())
    });
    expiry.await?;
    fixture.finish().await
}

/// An idle session keeps the share-partition loaded while its offset is altered (KAFKA-20910).
pub(super) async fn altered_share_offset_replaces_the_loaded_state(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, QueueSettings::DEFAULT).await?;
    fixture.write(3).await?;
    let mut idle = fixture.acquire("idle", 0..3).await?;
    fixture.acknowledge(&mut idle, 0..3, ACKNOWLEDGE_ACCEPT).await?;

    let (partition_index, start_offset) = (fixture.partition.partition, Offset(0));
    let topics = vec![AlterShareGroupOffsetsRequestTopic {
        topic_name: fixture.queue.topic.clone(),
        partitions: vec![AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }],
    }];
    let request = AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics };
    let mut link = CoordinatorLink::new(&fixture.cluster, GROUP);
    let altering = eventually(GROUP_PROGRESS, STEP_TIME_MAX, async || {
        let response = link.call(&request, |it| it.error_code).await;
        let error = response.context("no coordinator responds")?.error_code;
        ensure!(error.is_none(), "AlterShareGroupOffsets: {error}");
        Ok(())
    });
    altering.await?;
    // The earlier accepts no longer count.
    fixture.queue.history.lock().clear();
    let mut worker = fixture.session("worker").await?;
    fixture.expect(&mut worker, (0..3, 1), NO_RECORD_SKIPPED).await?;
    drop((idle, worker));
    fixture.finish().await
}

/// The dead-letter topic is created only after the reject.
pub(super) async fn rejected_record_waits_for_its_dead_letter_topic(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world, DEAD_LETTERS).await?;
    fixture.write(3).await?;
    let mut worker = fixture.acquire("worker", 0..3).await?;
    fixture.acknowledge(&mut worker, 0..3, ACKNOWLEDGE_REJECT).await?;
    settle().await;
    Queue::create_dead_letter_topic(&fixture.cluster, Flush::Sometime).await?;
    drop(worker);
    fixture.finish().await
}

/// The leader dies with pending dead letters, and nobody fetches from its successor.
pub(super) async fn dead_letters_resume_without_a_consumer(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world.clone(), DEAD_LETTERS).await?;
    fixture.write(3).await?;
    let mut worker = fixture.acquire("worker", 0..3).await?;
    fixture.acknowledge(&mut worker, 0..3, ACKNOWLEDGE_REJECT).await?;
    drop(worker);
    let leader = world.leader(&fixture.partition).await?;
    fixture.kill_leader(&fixture.partition).await?;
    settle().await;
    leader.start();
    leader.wait_until_serving().await?;
    Queue::create_dead_letter_topic(&fixture.cluster, Flush::Sometime).await?;
    let are_written = async || {
        let letters = fixture.queue.dead_letters(&fixture.cluster).await?;
        ensure!(letters.len() >= 3, "the dead letters are {letters:?}");
        Ok(())
    };
    eventually(GROUP_PROGRESS, STEP_TIME_MAX, are_written).await?;
    fixture.finish().await
}

/// The leader dies at some point of the first dead letter, for which the group names no topic.
pub(super) async fn dead_letter_topic_is_created_through_a_failover(world: World) -> Result<()> {
    let settings = QueueSettings { names_dead_letter_topic: false, ..DEAD_LETTERS };
    let fixture = ShareFixture::start(world.clone(), settings).await?;
    let replicas_of_topic = || {
        let image = world.view.image();
        let topic = image.dead_letter_topic(fixture.queue.topic.as_str())?;
        topic.partition(PartitionIndex(0)).map(|partition| partition.replicas.len())
    };
    fixture.write(3).await?;
    let mut worker = fixture.acquire("worker", 0..3).await?;
    ensure!(replicas_of_topic().is_none(), "the topic exists before the first dead letter");

    fixture.acknowledge(&mut worker, 0..3, ACKNOWLEDGE_REJECT).await?;
    sleep(Duration::from_millis(task_rng().gen_range(0..30))).await;
    fixture.kill_leader(&fixture.partition).await?;
    drop(worker);

    let are_written = async || {
        let letters = fixture.queue.dead_letters(&fixture.cluster).await?;
        ensure!(letters.len() >= 3, "the dead letters are {letters:?}");
        Ok(())
    };
    eventually(GROUP_PROGRESS, STEP_TIME_MAX * 2, are_written).await?;
    let replicas = replicas_of_topic();
    ensure!(
        replicas == Some(3),
        "the source has three replicas, and its dead letters {replicas:?}"
    );
    fixture.finish().await
}

/// The end of a reassignment bumps the leader epoch, although the leader stays.
pub(super) async fn locks_outlast_the_removal_of_a_follower(world: World) -> Result<()> {
    let fixture = ShareFixture::start(world.clone(), QueueSettings::DEFAULT).await?;
    fixture.write(4).await?;
    let (mut holder, at) = (fixture.acquire("holder", 0..2).await?, &fixture.partition);
    let (epoch, replicas) = (
        world.view.leader_epoch_of(at),
        vec![world.leader(at).await?.id(), fixture.share_coordinator.id()],
    );
    let partitions =
        vec![ReassignablePartition { partition_index: at.partition, replicas: Some(replicas) }];
    let topics = vec![ReassignableTopic { name: at.topic.clone(), partitions }];
    fixture
        .cluster
        .any()
        .await?
        .call(&AlterPartitionReassignmentsRequest { topics, ..Default::default() })
        .await?;
    world.wait_for("a new leader epoch", || world.view.leader_epoch_of(at) > epoch).await?;
    world.wait_for_metadata_propagation().await?;
    let mut other = fixture.session("other").await?;
    fixture.expect(&mut other, (2..4, 1), ONE_RECORD_HOLDER).await?;
    as_violation(
        ONE_RECORD_HOLDER,
        fixture.acknowledge(&mut holder, 0..2, ACKNOWLEDGE_ACCEPT).await,
    )?;
    drop((holder, other));
    fixture.finish().await
}
