//! Scenarios of a mirror with open transactions: DeleteRecords that overtakes it, a promotion and a failover. The
//! run's own cluster is the target.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, ConfigResource, GroupConsumer, GroupOptions, GroupProtocol, Offsets, admin::ConfigChange,
};
use protocol::{ApiKey, ErrorCode, Offset, TransactionProtocol};
use tokio::{select, time::sleep};

use super::{
    group_fixture::require,
    mirror_checks::{
        check_colliding_producers, check_visible_records, source_ends, wait_for_mirror,
        wait_for_promotion, watch_offsets,
    },
    mirror_sources::{other_cluster, replace_leader},
    partition_fixture::{reliable_options, send, sleep_up_to},
    raw_producer::RawProducer,
    transaction_fixture::{TransactionFixture, create_internal_topics},
};
use crate::{
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    history::History,
    machine::Machine,
    net::NetworkPartition,
    property::{MIRROR_CONVERGES, MIRROR_READ_ONLY, PROMOTION_LOSES_NOTHING},
    workload::{
        commit_first, mirror::Mirror, tiered_topics::delete_records, transactions::readers::Readers,
    },
    world::World,
};

const GROUP: &str = "readers";

/// A mirror, and the same partition in both clusters.
struct Fixture {
    mirror: Mirror,
    source: TransactionFixture,
    target: TransactionFixture,
}

impl Fixture {
    async fn start(world: World, configs: &[(&str, &str)]) -> Result<Self> {
        let source = TransactionFixture::start(other_cluster(&world, 0)?).await?;
        // With `retention.bytes` set, the checks allow replicas to start at different offsets.
        let retention = vec![ConfigChange::set("retention.bytes", "1000000000")];
        let changes =
            BTreeMap::from([(ConfigResource::Topic(source.partition.topic.clone()), retention)]);
        Admin::new(source.cluster.clone()).incremental_alter_configs(&changes, false).await?;
        world.start().await?;
        let cluster = world.client().await?;
        create_internal_topics(&world, &cluster).await?;
        let mirror = Mirror::create(&source.world, &world, configs).await?;
        Ok(Self { mirror, target: TransactionFixture { world, cluster, ..source.clone() }, source })
    }

    /// Writes records to the source, with a new idempotent producer.
    async fn write(&self, numbers: Range<usize>) -> Result<()> {
        let TransactionFixture { cluster, partition, .. } = &self.source;
        for (_, result) in
            send(&History::default(), cluster.clone(), partition, numbers, reliable_options()).await
        {
            result.context("a record was not acknowledged")?;
        }
        Ok(())
    }

    async fn producer(&self) -> Result<RawProducer> {
        let protocol =
            [TransactionProtocol::V1, TransactionProtocol::V2][task_rng().gen_range(0..2)];
        RawProducer::init(&self.source, protocol).await
    }

    fn source_end(&self) -> Offset {
        self.source.world.observer.committed_end(&self.source.partition)
    }

    /// Ends the producer's transaction, and waits for its marker.
    async fn end(&self, producer: &mut RawProducer, commits: bool) -> Result<()> {
        producer.end(commits).await?;
        self.source.wait_until_complete().await
    }

    /// Deletes all records of the source.
    async fn delete_records(&self) -> Result<()> {
        let TransactionFixture { world, cluster, partition, .. } = &self.source;
        let before = BTreeMap::from([(partition.clone(), self.source_end())]);
        let errors = delete_records(world, &Admin::new(cluster.clone()), &before).await?;
        ensure!(errors.is_empty(), "DeleteRecords failed: {errors:?}");
        Ok(())
    }

    /// Starts `read_committed` fetches from the mirror, which the observer checks.
    fn start_readers(&self) -> Readers {
        let TransactionFixture { world, cluster, partition, .. } = &self.target;
        Readers::start(world, cluster, &[], &vec![partition.clone(); 4])
    }

    /// Has every replica of the mirror lead in turn, and serve the committed records.
    async fn check_every_replica(&self) -> Result<()> {
        let TransactionFixture { world, partition, .. } = &self.target;
        check_visible_records(&self.mirror).await?;
        for _ in 0..2 {
            let leader = world.leader(partition).await?;
            let mut stopped = world.followers(partition).await?;
            stopped.truncate(usize::from(task_rng().gen_bool(0.5)));
            stopped.push(leader.clone());
            for machine in &stopped {
                machine.stop().await?;
            }
            world.wait_for_new_leader(partition, leader.id()).await?;
            stopped.iter().for_each(Machine::start);
            world.wait_until_all_serve().await?;
            check_visible_records(&self.mirror).await?;
        }
        Ok(())
    }
}

/// The source aborts a transaction that the paused mirror has open, and deletes the marker. The records must neither
/// become visible nor hold back the last stable offset, also if the mirror's leader dies at its gap batch.
pub(super) async fn overtaken_mirror_drops_its_open_transaction(world: World) -> Result<()> {
    let fixture = Fixture::start(world.clone(), &[]).await?;
    let (mirror, at) = (&fixture.mirror, &fixture.target.partition);
    let mut producer = fixture.producer().await?;
    fixture.write(0..10).await?;
    producer.write("aborted").await?;
    wait_for_mirror(mirror).await?;
    mirror.pause().await?;
    let copied = fixture.source_end();
    fixture.end(&mut producer, false).await?;
    fixture.write(10..20).await?;
    fixture.delete_records().await?;
    let skipped = fixture.source_end().0 - copied.0;
    fixture.write(0..task_rng().gen_range(0..2) * 10).await?;
    let _readers = fixture.start_readers();
    mirror.resume().await?;
    if task_rng().gen_bool(0.5) {
        world.wait_for("the gap batch", || world.observer.committed_end(at) > copied).await?;
        replace_leader(&world, at).await?;
        wait_for_mirror(mirror).await?;
    } else {
        wait_for_mirror(mirror).await?;
        let described = mirror.describe().await?;
        let partitions = described.topics.iter().flat_map(|topic| &topic.partitions);
        let is_reported = partitions.map(|it| it.skipped_offsets).sum::<i64>() == skipped;
        require(
            is_reported,
            MIRROR_CONVERGES,
            &format!("{skipped} offsets are skipped: {described:?}"),
        )?;
    }
    fixture.check_every_replica().await
}

/// A deposed leader of the mirror has records or a gap batch that its successor lacks, and the successor writes another
/// gap batch over those offsets, in the same leader epoch of the source.
pub(super) async fn mirror_replicas_agree_after_different_gaps(world: World) -> Result<()> {
    let fixture = Fixture::start(world.clone(), &[]).await?;
    let (mirror, at) = (&fixture.mirror, &fixture.target.partition);
    let (mut producer, _readers) = (fixture.producer().await?, fixture.start_readers());
    fixture.write(0..10).await?;
    for _ in 0..3 {
        wait_for_mirror(mirror).await?;
        convergence::wait_for_quiescence(&world).await?;
        let leader = world.leader(at).await?;
        let mut links = mirror.links();
        let own = links.extract_if(.., |(own, _)| *own == leader.address()).collect();
        let cut = |links: Vec<_>| NetworkPartition::of_links(&world.network, links);
        let (others_cut, isolated) = (cut(links), world.isolate_from_nodes(&leader));
        // The fetch that is waiting in the source returns meanwhile.
        let is_overtaken = task_rng().gen_bool(0.5).then(|| cut(Vec::clone(&own)));
        sleep(Duration::from_secs(1)).await;
        if is_overtaken.is_some() {
            fixture.write(0..10).await?;
            fixture.delete_records().await?;
        }
        drop(is_overtaken);
        if task_rng().gen_bool(0.7) {
            producer.write("open").await?;
            sleep_up_to(1_000).await;
            let _behind = cut(Vec::clone(&own));
            sleep(Duration::from_secs(1)).await;
            fixture.end(&mut producer, task_rng().gen_bool(0.5)).await?;
        }
        sleep_up_to(500).await;
        let leader_cut = cut(own);
        fixture.write(0..task_rng().gen_range(0..2) * 10).await?;
        fixture.delete_records().await?;
        fixture.write(0..task_rng().gen_range(0..2) * 10).await?;
        world.wait_for_new_leader(at, leader.id()).await?;
        drop(others_cut);
        sleep_up_to(2_000).await;
        drop((isolated, leader_cut));
    }
    wait_for_mirror(mirror).await?;
    fixture.check_every_replica().await
}

/// A promotion begins while the throttled mirror lags and a group is ahead of it. A transaction then stays open for
/// longer than the quiet period, and commits the group's last offset.
pub(super) async fn promotion_waits_for_records_and_offsets(world: World) -> Result<()> {
    let fixture = Fixture::start(world, &[("mirror.offsets.interval.ms", "4000")]).await?;
    select! {
        biased;
        violation = watch_offsets(&fixture.mirror, &[GROUP]) => Err(violation),
        result = Box::pin(promote_behind_source(&fixture)) => result,
    }
}

async fn promote_behind_source(fixture: &Fixture) -> Result<()> {
    let Fixture { mirror, source, target } = fixture;
    let mut producer = fixture.producer().await?;
    mirror.throttle(Some(2_000)).await?;
    for _ in 0..3 {
        fixture.write(0..60).await?;
        sleep(Duration::from_millis(500)).await;
    }
    producer.write("committed").await?;
    let offsets = Offsets::from([(source.partition.clone(), fixture.source_end().plus(-1).into())]);
    commit_first(&source.cluster, &GROUP.into(), &offsets).await?;
    mirror.promote(None).await?;
    sleep(Duration::from_secs(8)).await;
    mirror.release().await?;
    sleep(Duration::from_secs(5)).await;
    let is_waiting = mirror.record().promotion.is_some();
    require(is_waiting, PROMOTION_LOSES_NOTHING, "a promotion ignores an open transaction")?;
    producer.send_offset(&GROUP.into(), fixture.source_end()).await?;
    fixture.end(&mut producer, true).await?;
    if task_rng().gen_bool(0.3) {
        sleep_up_to(2_000).await;
        replace_leader(&target.world, &target.offsets_partition).await?;
    }
    wait_for_promotion(mirror, &source_ends(mirror), &[GROUP]).await?;
    check_visible_records(mirror).await?;
    ensure!(check_colliding_producers(mirror).await? > 0, "no producer id was reused");
    Ok(())
}

/// The mirror has no lag, but first a producer and then a consumer still use the source.
pub(super) async fn promotion_waits_for_the_clients_of_the_source(world: World) -> Result<()> {
    let fixture = Fixture::start(world, &[("mirror.promote.quiet.ms", "4000")]).await?;
    let Fixture { mirror, source, .. } = &fixture;
    let expect_waiting =
        |client| require(mirror.record().promotion.is_some(), PROMOTION_LOSES_NOTHING, client);
    fixture.write(0..1).await?;
    mirror.promote(None).await?;
    for number in 1..4 {
        fixture.write(number..number + 1).await?;
        sleep(Duration::from_secs(3)).await;
        expect_waiting("a promotion ignores a producer")?;
        for it in mirror.describe().await?.topics.iter().flat_map(|topic| &topic.partitions) {
            let is_current =
                (it.lag_records, it.lag_ms, it.source_end_offset) == (0, 0, it.high_watermark);
            require(is_current, MIRROR_CONVERGES, &format!("a current mirror reports {it:?}"))?;
        }
    }
    fixture.write(4..5).await?;
    let protocol = if task_rng().gen_bool(0.5) {
        GroupProtocol::Classic
    } else {
        GroupProtocol::Consumer { assignor: None }
    };
    let mut member = GroupConsumer::new(
        source.cluster.clone(),
        GroupOptions {
            protocol,
            consumer: client::ConsumerOptions::kafka_defaults(),
            ..GroupOptions::new(GROUP)
        },
    );
    member.subscribe([source.partition.topic.clone()]);
    for _ in 0..10 {
        member.poll(Duration::from_secs(1)).await?;
    }
    expect_waiting("a promotion ignores a consumer")?;
    member.close().await?;
    wait_for_promotion(mirror, &source_ends(mirror), &[GROUP]).await
}

/// The mirror fetches from a deposed leader of the source, whose end stands still, and cannot reach the new one.
pub(super) async fn promotion_distrusts_a_deposed_source_leader(world: World) -> Result<()> {
    let fixture = Fixture::start(world.clone(), &[]).await?;
    let Fixture { mirror, source: TransactionFixture { world: source, partition, .. }, .. } =
        &fixture;
    fixture.write(0..10).await?;
    wait_for_mirror(mirror).await?;
    let deposed = source.leader(partition).await?;
    let mut links = mirror.links();
    links.retain(|(_, other)| *other != deposed.address());
    let mut faults =
        [NetworkPartition::of_links(&world.network, links), source.isolate_from_nodes(&deposed)];
    source.wait_for_new_leader(partition, deposed.id()).await?;
    fixture.write(10..20).await?;
    mirror.promote(None).await?;
    faults.shuffle(&mut task_rng());
    for fault in faults {
        sleep_up_to(10_000).await;
        drop(fault);
    }
    wait_for_promotion(mirror, &source_ends(mirror), &[]).await
}

/// A follower is ahead of the mirror's new leader, and truncates. The leader copies the same batches again, and then
/// gets a late copy of the follower's earlier fetch, which no longer diverges.
pub(super) async fn late_fetch_commits_no_recopied_batch(world: World) -> Result<()> {
    let fixture = Fixture::start(world.clone(), &[]).await?;
    let (mirror, at, network) = (&fixture.mirror, &fixture.target.partition, &world.network);
    fixture.write(0..10).await?;
    wait_for_mirror(mirror).await?;
    let (leader, mut followers) = (world.leader(at).await?, world.followers(at).await?);
    let (_, state) =
        world.view.partitions().into_iter().find(|(it, _)| it == at).context("no partition")?;
    followers.sort_by_key(|it| state.replicas.iter().position(|id| *id == it.id()));
    let (successor, ahead) = (&followers[0], &followers[1]);
    let behind = world.isolate_from(successor, [&leader]);
    fixture.write(10..20).await?;
    let pause = || sleep(Duration::from_millis(300));
    pause().await;
    let cut = mirror.cut();
    leader.lose_power();
    network.stall_responses(ApiKey::Fetch);
    world.wait_for_leadership(at, successor).await?;
    pause().await;
    network.reset(ahead.address(), successor.address());
    // The follower reconnects, and sends a full fetch, which no session can refuse later.
    sleep(Duration::from_millis(1200)).await;
    let late = network.last_request(ahead.address(), ApiKey::Fetch).context("no fetch")?;
    drop((behind, cut));
    network.heal();
    let cut = mirror.cut();
    pause().await;
    network.block_one_way(successor.address(), ahead.address());
    drop(cut);
    pause().await;
    world.trace.note("the late fetch arrives");
    network.send(late).await;
    network.heal();
    leader.start();
    wait_for_mirror(mirror).await
}

/// A local transaction commits in the read-only topic, often with the producer id of a copied one that is open. The
/// source then dies. The failover must abort the copied transaction, also if the mirror's leader dies too.
pub(super) async fn failover_aborts_copied_transactions(world: World) -> Result<()> {
    let fixture = Fixture::start(world.clone(), &[]).await?;
    let Fixture { mirror, source, target } = &fixture;
    let mut producer = fixture.producer().await?;
    producer.write("committed").await?;
    fixture.end(&mut producer, true).await?;
    producer.write("open").await?;
    fixture.write(0..10).await?;
    wait_for_mirror(mirror).await?;
    let _readers = fixture.start_readers();

    let mut local = RawProducer::init(target, TransactionProtocol::V1).await?;
    local.add_partition().await?;
    let code = local.produce("refused").await?;
    require(
        code == ErrorCode::InvalidTopicException,
        MIRROR_READ_ONLY,
        &format!("Produce gets {code:?}"),
    )?;
    local.end(true).await?;
    // The next transaction can begin only when the markers are acknowledged.
    local.add_partition().await?;
    local.end(false).await?;

    source.world.machines().iter().for_each(Machine::kill);
    mirror.fail_over().await?;
    if task_rng().gen_bool(0.5) {
        sleep_up_to(30).await;
        replace_leader(&world, &target.partition).await?;
    }
    check_visible_records(mirror).await?;
    ensure!(check_colliding_producers(mirror).await? > 0, "no producer id was reused");
    fixture.check_every_replica().await
}
