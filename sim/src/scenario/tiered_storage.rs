//! Directed scenarios of tiered storage. The observer checks the bucket, and probes read the topic throughout.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Consumer, ConsumerOptions, NewTopic, OffsetSpec, cluster::Pool};
use protocol::{ErrorCode, Offset};
use tiering::Kind;
use tokio::time::{Instant, sleep, timeout};

use super::{
    checks::as_violation,
    checks::probed,
    group_fixture::require,
    partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to, topic},
    three_brokers_and_controllers,
    unclean::request_unclean_election,
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, task_rng},
    history::DurabilityGuarantee,
    machine::Machine,
    nemesis::file_damage::{self, Damage},
    object_store::{Effect, Fault, Verb},
    observer::answers::Answer,
    property::{
        REMOTE_LOG_COMMITTED, REPLICAS_CONVERGE, SAFE_RETENTION, STORE_OFF_PRODUCE_PATH,
        TIERED_READS_MATCH,
    },
    workload::{
        Flush,
        probe::probe,
        tiered_topics::{delete_records, tiered_if_possible},
    },
    world::World,
};

/// Enough records for several segments.
const RECORDS: usize = 60;

/// Long enough for a leader to copy, to apply retention and to delete objects, if it can.
const TASK_TIME: Duration = Duration::from_secs(4);

/// The number of requests with which a scenario probes one state.
const PROBES: usize = 100;

pub(super) fn three_brokers_with_bucket() -> ClusterSpec {
    three_brokers_and_controllers(1).with("broker.session.timeout.ms=2000").with_tiering()
}

pub(super) fn tiered_topic(world: &World) -> NewTopic {
    tiered_if_possible(world, topic(Flush::Sometime))
        .config("internal.segment.bytes", "2500")
        .config("local.retention.bytes", "2000")
}

/// Starts the cluster, and writes records of which the first ones are only in the bucket.
pub(super) async fn start(world: &World, topic: NewTopic) -> Result<PartitionFixture> {
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    write_and_tier(&mut fixture).await?;
    Ok(fixture)
}

/// Writes records, and waits until the leader has dropped all earlier ones from its disk.
pub(super) async fn write_and_tier(fixture: &mut PartitionFixture) -> Result<()> {
    let before = fixture.end();
    fixture.write(RECORDS).await?;
    let PartitionFixture { world, partition, .. } = fixture;
    let leader = world.leader(partition).await?.id();
    world
        .wait_for("local retention", || world.observer.local_start(partition, leader) > before)
        .await
}

fn tiered_offset(fixture: &PartitionFixture) -> Offset {
    let manifest = fixture.world.observer.highest_manifest(&fixture.partition);
    manifest.map_or(Offset(0), |manifest| manifest.end_offset)
}

async fn probe_often(fixture: &PartitionFixture) -> Vec<Answer> {
    let (pool, mut answers) = (Pool::new(fixture.cluster.clone()), Vec::new());
    for _ in 0..PROBES {
        answers.extend(probe(&fixture.world, &pool, &fixture.partition).await);
    }
    answers
}

/// Restarts the leader, with its disk or without, once another broker leads.
async fn fail_over(fixture: &PartitionFixture, is_wiped: bool) -> Result<Machine> {
    let PartitionFixture { world, partition, .. } = fixture;
    let leader = world.leader(partition).await?;
    match is_wiped {
        true => leader.wipe()?,
        false => leader.kill(),
    }
    world.wait_for_new_leader(partition, leader.id()).await?;
    leader.start();
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(partition, 3).await?;
    Ok(leader)
}

/// The store fails all requests, or only the writes of manifests or of segments. Produce, a failover and reads of
/// the tail go on, and the disks keep the records until they are copied.
pub(super) async fn produce_and_tail_reads_outlast_a_store_outage(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture = start(&world, tiered_topic(&world)).await?;
        let effect =
            [Effect::Unavailable, Effect::Denied, Effect::Stalled][task_rng().gen_range(0..3)];
        for kind in [Some(Kind::Manifest), Some(Kind::Data), None] {
            let effect = if kind.is_some() { Effect::Unavailable } else { effect };
            let outage = world.bucket()?.inject(Fault {
                kind,
                verb: kind.map(|_| Verb::Put),
                ..Fault::new(effect)
            });
            as_violation(STORE_OFF_PRODUCE_PATH, write_and_read_tail(&mut fixture).await)?;
            sleep(TASK_TIME).await;
            as_violation(STORE_OFF_PRODUCE_PATH, fail_over(&fixture, false).await.map(drop))?;
            as_violation(STORE_OFF_PRODUCE_PATH, write_and_read_tail(&mut fixture).await)?;
            drop(outage);
            write_and_tier(&mut fixture).await?;
        }
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

async fn write_and_read_tail(fixture: &mut PartitionFixture) -> Result<()> {
    let mut consumer = Consumer::new(fixture.cluster.clone(), ConsumerOptions::kafka_defaults());
    consumer.assign([fixture.partition.clone()]);
    consumer.seek(&fixture.partition, OffsetSpec::At(fixture.end()))?;
    let acknowledged = fixture.try_to_write(RECORDS, SHORT_TIMEOUT).await;
    ensure!(acknowledged == RECORDS, "only {acknowledged} records are acknowledged");
    while consumer.position(&fixture.partition).await? < fixture.end() {
        ensure!(
            !consumer.poll(SHORT_TIMEOUT).await?.is_empty(),
            "a read of the tail gets no records"
        );
    }
    Ok(())
}

/// Leaders with new disks answer for old leader epochs, after DeleteRecords within a remote segment, and under
/// `retention.bytes`.
pub(super) async fn tiered_log_answers_like_an_untiered_one(world: World) -> Result<()> {
    let scenario = async {
        let topic = tiered_topic(&world)
            .config("retention.bytes", "50000")
            .config("local.retention.bytes", "8000");
        let mut fixture = start(&world, topic).await?;
        world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
        let admin = Admin::new(fixture.cluster.clone());
        for round in 0..5 {
            fail_over(&fixture, task_rng().gen_bool(0.5)).await?;
            write_and_tier(&mut fixture).await?;
            if round < 2 {
                let before = BTreeMap::from([(
                    fixture.partition.clone(),
                    Offset(task_rng().gen_range(5..40)),
                )]);
                let errors = delete_records(&world, &admin, &before).await?;
                ensure!(errors.is_empty(), "DeleteRecords failed: {errors:?}");
            }
            probe_often(&fixture).await;
        }
        let manifest =
            world.observer.highest_manifest(&fixture.partition).context("no manifest")?;
        ensure!(
            manifest.start_offset > Offset(40),
            "retention has left the log start at {}",
            manifest.start_offset
        );
        convergence::wait_for_quiescence(&world).await
    };
    probed(&world, scenario).await
}

/// The leader loses power after its first change of the bucket, the next leader after its second, and so on.
pub(super) async fn leader_loses_power_after_each_step_of_an_upload(world: World) -> Result<()> {
    /// Two parts, the index, a page, the manifest, and the deletion of the previous manifest.
    const CHANGES_PER_SEGMENT_MAX: usize = 6;
    let scenario = async {
        let (mut fixture, bucket) = (start(&world, tiered_topic(&world)).await?, world.bucket()?);
        for changes in 1..=CHANGES_PER_SEGMENT_MAX {
            sleep(TASK_TIME).await;
            let stall =
                bucket.inject(Fault { verb: Some(Verb::Put), ..Fault::new(Effect::Stalled) });
            fixture.write(2 * RECORDS).await?;
            let leader = world.leader(&fixture.partition).await?;
            drop(stall);
            bucket.wait_for_changes(changes).await;
            leader.lose_power();
            world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
            leader.start();
            leader.wait_until_serving().await?;
            world.wait_for_isr_size(&fixture.partition, 3).await?;
        }
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// A read of a missing or damaged object fails with KAFKA_STORAGE_ERROR, and succeeds once the object is back.
pub(super) async fn missing_or_damaged_object_is_never_skipped(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture = start(&world, tiered_topic(&world)).await?;
        for effect in [Effect::Missing, Effect::FlippedBit, Effect::ShortBody] {
            // Some objects of a segment are affected, and the next segment may be readable.
            let _fault = world.bucket()?.inject(Fault {
                kind: Some(Kind::Data),
                probability: 0.7,
                ..Fault::new(effect)
            });
            write_and_tier(&mut fixture).await?;
            // The new leader has an empty cache.
            fail_over(&fixture, false).await?;
            let is_reported = probe_often(&fixture).await.iter().any(|answer| {
                matches!(answer, Answer::Fetch { response, .. } if response.error_code == ErrorCode::KafkaStorageError)
            });
            require(
                is_reported || effect != Effect::Missing,
                TIERED_READS_MATCH,
                "no fetch reports a missing object",
            )?;
        }
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// A leader that is cut off from the cluster still reaches the store. It searches for orphans, or resumes a
/// copy, after its successor has written a manifest. It must delete no object of the successor, and no local record.
pub(super) async fn deposed_leader_with_a_store_deletes_nothing(world: World) -> Result<()> {
    let scenario = async {
        let (mut fixture, bucket) = (start(&world, tiered_topic(&world)).await?, world.bucket()?);
        let grace = world.spec().orphan_grace().context("the cluster is not tiered")?;
        for is_copying in [false, true] {
            let (at, leader) = (fixture.partition.clone(), world.leader(&fixture.partition).await?);
            let stalled = Fault { broker: Some(leader.id()), ..Fault::new(Effect::Stalled) };
            let stall = is_copying.then(|| bucket.inject(stalled));
            fixture.write(RECORDS).await?;
            sleep(TASK_TIME / 2).await;
            // The successor's tiered offset stays behind.
            let no_copy = |it: &Machine| Fault {
                broker: Some(it.id()),
                verb: Some(Verb::Put),
                kind: Some(Kind::Data),
                ..Fault::new(Effect::Unavailable)
            };
            let refusals: Vec<_> =
                world.followers(&at).await?.iter().map(|it| bucket.inject(no_copy(it))).collect();
            let isolation = world.isolate_from_nodes(&leader);
            world.wait_for_new_leader(&at, leader.id()).await?;
            let written_in = || world.observer.highest_manifest(&at).map(|it| it.id.leader_epoch);
            world
                .wait_for("the successor's manifest", || {
                    written_in() == world.view.leader_epoch_of(&at)
                })
                .await?;
            drop(stall);
            sleep(if is_copying { TASK_TIME } else { grace }).await;
            drop((isolation, refusals));
            world.wait_for_isr_size(&at, 3).await?;
            write_and_tier(&mut fixture).await?;
        }
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// A replica that lacks tiered records is elected uncleanly. Only the records above the tiered offset are lost.
pub(super) async fn unclean_leader_keeps_the_tiered_records(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture =
            start(&world, tiered_topic(&world).config("min.insync.replicas", "1")).await?;
        world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
        let lagging = world.followers(&fixture.partition).await?.remove(0);
        match task_rng().gen_bool(0.5) {
            true => lagging.wipe()?,
            false => lagging.kill(),
        }
        write_and_tier(&mut fixture).await?;
        let others: Vec<_> = world.brokers().filter(|other| other.is_running()).collect();
        others.iter().for_each(|other| other.kill());
        let tiered = tiered_offset(&fixture);
        lagging.start();
        lagging.wait_until_serving().await?;
        request_unclean_election(&world, &fixture.partition).await?;
        fixture.write(RECORDS).await?;
        others.iter().for_each(|other| other.start());
        let lost = fixture.take_lost_offsets().await?;
        let details =
            format!("the offsets {lost:?} are lost, but those below {tiered} were tiered");
        require(lost.iter().all(|lost| *lost >= tiered), REMOTE_LOG_COMMITTED, &details)
    };
    probed(&world, scenario).await
}

/// A broker with a new disk copies only the tail, and has the state of producers whose records it never saw.
pub(super) async fn new_replica_starts_at_the_tiered_offset(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture = start(&world, tiered_topic(&world)).await?;
        let first_end = fixture.end();
        write_and_tier(&mut fixture).await?;
        let replaced = fail_over(&fixture, true).await?;
        let start = world.observer.local_start(&fixture.partition, replaced.id());
        ensure!(start > first_end, "the new replica starts at {start}");
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// An outage of the store raises a new replica's backoff to its maximum, in which the leader's local
/// retention passes the tiered offset. The replica must still join the ISR while the writes go on.
pub(super) async fn new_replica_overtakes_the_leaders_local_retention(world: World) -> Result<()> {
    let topic = tiered_topic(&world).config("local.retention.bytes", "1");
    let mut fixture = start(&world, topic).await?;
    let follower = world.followers(&fixture.partition).await?.remove(0);
    let outage = world
        .bucket()?
        .inject(Fault { broker: Some(follower.id()), ..Fault::new(Effect::Unavailable) });
    follower.wipe()?;
    world.wait_for_isr_size(&fixture.partition, 2).await?;
    follower.start();
    sleep(2 * TASK_TIME).await;
    let (mut outage, started_at) = (Some(outage), Instant::now());
    while !world.view.is_fully_replicated() {
        outage.take_if(|_| started_at.elapsed() > TASK_TIME / 2);
        let is_in_time = started_at.elapsed() < 2 * TASK_TIME;
        require(is_in_time, REPLICAS_CONVERGE, "the new replica keeps restarting")?;
        fixture.write(RECORDS / 4).await?;
        sleep_up_to(100).await;
    }
    fixture.expect_acked_records().await
}

/// No write fails, but manifests land a second time after they were deleted.
pub(super) async fn duplicated_writes_leave_no_orphans(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture = start(&world, tiered_topic(&world)).await?;
        // A new leader's search for orphans is over.
        sleep(world.spec().orphan_grace().context("the cluster is not tiered")?).await;
        let _fault = world
            .bucket()?
            .inject(Fault { verb: Some(Verb::Put), ..Fault::new(Effect::LandsTwice) });
        for _ in 0..4 {
            write_and_tier(&mut fixture).await?;
        }
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// The only replica repairs a damaged segment from the bucket.
pub(super) async fn damaged_segment_is_repaired_from_the_bucket(world: World) -> Result<()> {
    let scenario = async {
        let topic =
            tiered_topic(&world).replication_factor(1).config("local.retention.bytes", "-2");
        let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
        fixture.write(2 * RECORDS).await?;
        world.wait_for("the copies", || tiered_offset(&fixture).0 > fixture.end().0 / 2).await?;
        let leader = world.leader(&fixture.partition).await?;
        let segments = super::damage::files(&leader, &fixture.partition, ".log")?;
        let damage =
            [Damage::Flipped, Damage::Cut, Damage::Emptied][task_rng().gen_range(0..3)].clone();
        if task_rng().gen_bool(0.5) {
            leader.stop().await?;
        }
        file_damage::apply(&world, &leader, &segments[task_rng().gen_range(0..3)], &damage)?;
        sleep_up_to(500).await;
        file_damage::expect_repaired(&world).await?;
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// Only the controller can record the log start offset while the store is full. A restore would not find it there, so
/// DeleteRecords is not acknowledged.
pub(super) async fn delete_records_waits_for_a_full_store(world: World) -> Result<()> {
    let mut fixture = start(&world, tiered_topic(&world)).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let admin = Admin::new(fixture.cluster.clone());
    let before = BTreeMap::from([(fixture.partition.clone(), tiered_offset(&fixture))]);

    let fault = world.bucket()?.inject(Fault::new(Effect::Full));
    let deletion = timeout(3 * TASK_TIME, delete_records(&world, &admin, &before)).await;
    let is_acknowledged = matches!(deletion, Ok(Ok(errors)) if errors.is_empty());
    let details = "DeleteRecords is acknowledged, but no manifest has its offset";
    require(!is_acknowledged, SAFE_RETENTION, details)?;

    drop(fault);
    write_and_tier(&mut fixture).await
}

/// The store is a foreign, a full or a narrow one, first for a running leader and then for a new one. Retention goes on
/// in the full store, and no record is lost in the foreign one.
pub(super) async fn leaders_outlast_a_foreign_full_or_narrow_store(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture =
            start(&world, tiered_topic(&world).config("retention.bytes", "12000")).await?;
        world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
        for effect in [Effect::Foreign, Effect::Full, Effect::Narrow] {
            let fault = world.bucket()?.inject(Fault::new(effect));
            for _ in 0..2 {
                let end = fixture.end();
                fixture.write(3 * RECORDS).await?;
                sleep(TASK_TIME).await;
                let has_expired = || {
                    world
                        .observer
                        .highest_manifest(&fixture.partition)
                        .is_some_and(|it| it.start_offset > end)
                };
                world.wait_for("retention", || effect != Effect::Full || has_expired()).await?;
                fail_over(&fixture, false).await?;
            }
            drop(fault);
            write_and_tier(&mut fixture).await?;
        }
        convergence::wait_for_quiescence(&world).await
    };
    probed(&world, scenario).await
}

/// The store is replaced between a segment and the page that takes its predecessors.
pub(super) async fn page_in_a_foreign_store_is_written_again(world: World) -> Result<()> {
    let (mut fixture, bucket) = (start(&world, tiered_topic(&world)).await?, world.bucket()?);
    let no_pages = bucket.inject(Fault { kind: Some(Kind::Page), ..Fault::new(Effect::ReadOnly) });
    fixture.write(3 * RECORDS).await?;
    sleep(TASK_TIME).await;
    let foreign = bucket.inject(Fault::new(Effect::Foreign));
    sleep(TASK_TIME).await;
    drop((no_pages, foreign));
    write_and_tier(&mut fixture).await?;
    fixture.expect_acked_records().await
}

/// The only replica is killed again and again during an outage of the store, and goes on. With a new disk it waits.
pub(super) async fn only_replica_waits_for_the_store_only_after_a_loss(world: World) -> Result<()> {
    let mut fixture = start(&world, tiered_topic(&world).replication_factor(1)).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    let leader = world.leader(&fixture.partition).await?;
    let outage = world.bucket()?.inject(Fault::new(Effect::Stalled));
    for is_intact in [true, true, false, false] {
        if is_intact {
            leader.kill()
        } else {
            leader.wipe()?
        }
        leader.start();
        leader.wait_until_serving().await?;
        sleep(TASK_TIME).await;
        let written = fixture.try_to_write(1, SHORT_TIMEOUT).await;
        require(
            written == usize::from(is_intact),
            STORE_OFF_PRODUCE_PATH,
            &format!("{written} writes"),
        )?;
    }
    drop(outage);
    fixture.write(RECORDS).await?;
    convergence::wait_for_quiescence(&world).await
}

pub(super) async fn backfill_and_slow_replay_have_bounded_costs(world: World) -> Result<()> {
    world.start().await?;
    super::store_costs::check(&world, Flush::Sometime).await
}
