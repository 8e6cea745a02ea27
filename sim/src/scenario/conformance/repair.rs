//! Several replicas are damaged at nearby offsets, and restart or crash during their repairs. Every record
//! that one of them still has must return to all. In the last round the operator discards the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{Admin, ConfigResource, Isolation, OffsetSpec};
use metadata::record::{DamageKind, ReplicaDamage};
use protocol::{
    ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    api::{
        describe_producers::{DescribeProducersRequest, TopicRequest},
        discard_damage::DiscardDamageRequest,
    },
    records::{BatchOptions, Batches},
};
use simdisk::Crash;
use tokio::time::sleep;

use super::raw_client::{RawClient, sleep_ms};
use crate::{
    choices, convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    env::true_time,
    machine::Machine,
    nemesis::file_damage::{self, Damage, files_in, scrub},
    property::DAMAGE_REPAIRED,
    scenario::{
        checks::eventually,
        compaction::{self, DELETE_RETENTION, REPLACED},
        damage::files,
        partition_fixture::{PartitionFixture, topic},
        raw_producer::{call_leader, produce_error, produce_request},
        reassignment::state,
    },
    workload::Flush,
    world::World,
};

const ROUNDS: i32 = 8;

/// Each record is a batch, and a segment has about five. Each producer writes `RECORDS_PER_PRODUCER`.
const RECORDS_PER_ROUND: i32 = 16;
const RECORDS_PER_PRODUCER: i32 = 4;
const SEGMENT_BYTES: &str = "400";
const KEYS: u8 = 24;

const REPAIR_TIME_MAX: Duration = Duration::from_secs(90);

pub(in crate::scenario) async fn repair_conforms_to_model(world: World) -> Result<()> {
    let mut run = Run::start(world, "delete").await?;
    for round in 1..=ROUNDS {
        run.write().await?;
        let lost = run.damage(3, round == ROUNDS).await?;
        if !lost.is_empty() {
            run.discard(&lost).await?;
        }
        run.expect_all_but(&lost).await?;
        run.check_searches_by_time(&lost).await?;
        for broker in run.fixture.world.brokers() {
            if lost.is_empty() {
                eventually(DAMAGE_REPAIRED, REPAIR_TIME_MAX, async || {
                    run.check_producers(broker).await
                })
                .await?;
            }
        }
    }
    Ok(())
}

/// One replica lacks its first segment, which retention could explain. The others have lost only one record
/// of it. That one needs the operator's decision, and the rest must stay.
pub(in crate::scenario) async fn missing_first_segment_keeps_the_records_that_others_have(
    world: World,
) -> Result<()> {
    let mut run = Run::start(world.clone(), "delete").await?;
    run.write().await?;
    let (stopped, lost) = (world.any_broker(), Offset(2 * task_rng().gen_range(0..2)));
    stopped.stop().await?;
    for broker in world.brokers() {
        let Place { segment, bytes: batch } = &run.batches(broker)?[&lost];
        let mut bytes = broker.disk().look_at(segment).context("no segment")?;
        bytes[batch.end - 2] ^= 1;
        let damage = if broker.is_running() { Damage::RolledBack(bytes) } else { Damage::Deleted };
        file_damage::apply(&world, broker, segment, &damage)?;
    }
    stopped.start();
    stopped.wait_until_serving().await?;
    run.discard(&[lost].into()).await?;
    run.expect_all_but(&[lost].into()).await
}

/// A replica lacks its first segment and its producer snapshots, and is scrubbed before it can reach the others. The
/// scrub must not write snapshots that lack the producers of that segment.
pub(in crate::scenario) async fn scrub_keeps_the_producers_of_a_missing_first_segment(
    world: World,
) -> Result<()> {
    let mut run = Run::start(world.clone(), "delete").await?;
    run.write().await?;

    let (damaged, partition) = (world.any_broker(), &run.fixture.partition);
    damaged.stop().await?;
    let first_segment = files(&damaged, partition, ".log")?.remove(0);
    for file in files(&damaged, partition, ".snapshot")?.into_iter().chain([first_segment]) {
        file_damage::apply(&world, &damaged, &file, &Damage::Deleted)?;
    }

    let others = world.brokers().filter(|broker| broker.id() != damaged.id());
    let broken_links = world.isolate_from(&damaged, others);
    damaged.start();
    damaged.wait_until_serving().await?;
    ensure!(scrub(&world, &damaged).await.is_err(), "the log was repaired before its scrub");
    drop(broken_links);

    run.expect_all_but(&BTreeSet::new()).await?;
    eventually(DAMAGE_REPAIRED, REPAIR_TIME_MAX, async || run.check_producers(&damaged).await).await
}

/// One replica has lost a record, and the others also the next. They cannot reach it when the operator discards the
/// damage, and must wait for it, unless it is stopped.
pub(in crate::scenario) async fn discard_waits_for_a_running_replica(world: World) -> Result<()> {
    let mut run = Run::start(world.clone(), "delete").await?;
    run.write().await?;
    let (holder, lost, kept) = (world.any_broker(), Offset(7), Offset(8));
    let others = Vec::from_iter(world.brokers().filter(|broker| broker.id() != holder.id()));

    run.flip_records(&holder, &[lost])?;
    for broker in &others {
        run.flip_records(broker, &[lost, kept])?;
    }
    run.wait_for_no_copy(&[lost]).await?;

    let broken_links = world.isolate_from(&holder, others.iter().copied());
    run.discard_listed_damage().await?;
    sleep(REPAIR_TIME_MAX).await;
    drop(broken_links);
    run.expect_all_but(&[lost].into()).await?;

    let lost_again = Offset(2);
    for broker in world.brokers() {
        run.flip_records(broker, &[lost_again])?;
    }
    run.wait_for_no_copy(&[lost_again]).await?;

    holder.kill();
    run.discard_listed_damage().await?;
    eventually(DAMAGE_REPAIRED, REPAIR_TIME_MAX, async || {
        let listed = run.listed_damage();
        ensure!(listed.iter().all(|damage| damage.broker == holder.id()), "damage: {listed:?}");
        Ok(())
    })
    .await?;

    holder.start();
    run.expect_all_but(&[lost_again, lost].into()).await
}

/// A segment has more holes than its log remembers. One discard must cover them all, and no intact record.
pub(in crate::scenario) async fn discard_covers_more_holes_than_a_log_lists(
    world: World,
) -> Result<()> {
    choices::minimize_limits_of("storage::log::damage");
    let mut run = Run::start(world.clone(), "delete").await?;
    run.write().await?;

    let lost = [Offset(5), Offset(7), Offset(9)];
    for broker in world.brokers() {
        run.flip_records(broker, &lost)?;
    }
    run.discard(&lost.into()).await?;
    run.expect_all_but(&lost.into()).await
}

/// The replicas compact on their own, so the model is the one that stays intact in a round.
pub(in crate::scenario) async fn compacted_repair_conforms_to_model(world: World) -> Result<()> {
    let mut run = Run::start(world.clone(), "compact").await?;
    for _ in 0..ROUNDS {
        run.write().await?;
        run.damage(2, false).await?;
        file_damage::expect_repaired(&world).await?;
    }
    convergence::wait_for_quiescence(&world).await
}

/// One replica has removed a tombstone, and loses a live record. The others have not compacted at all, and lose that
/// tombstone. After a discard all must have the same records, without the deleted key.
pub(in crate::scenario) async fn discard_leaves_differently_compacted_replicas_equal(
    world: World,
) -> Result<()> {
    let run = Run { fixture: compaction::start(&world).await?, end: 0, timestamps: Vec::new() };
    let compacted = world.any_broker();
    let others = Vec::from_iter(world.brokers().filter(|broker| broker.id() != compacted.id()));

    // This backoff outlasts the run, so only one cleaner works.
    let admin = Admin::new(run.fixture.cluster.clone());
    for broker in &others {
        let resource = ConfigResource::Broker(broker.id());
        world.set_config(&admin, resource, "log.cleaner.backoff.ms", "86400000").await?;
    }

    let (first, live, tombstone, last) = (Offset(0), Offset(2), Offset(4), Offset(5));
    for key in ["first", "deleted", "live", "between"] {
        compaction::write(&run.fixture, key, 1).await?;
    }
    compaction::delete(&run.fixture, "deleted").await?;
    compaction::write(&run.fixture, "last", 1).await?;
    for _ in 0..2 {
        compaction::write(&run.fixture, REPLACED, 100).await?;
        sleep(4 * DELETE_RETENTION).await;
    }
    ensure!(!run.batches(&compacted)?.contains_key(&tombstone), "the tombstone is not removed");

    run.flip_records(&compacted, &[live])?;
    for broker in &others {
        run.flip_records(broker, &[tombstone])?;
    }
    run.wait_for_no_copy(&[live, tombstone]).await?;
    run.discard_listed_damage().await?;
    file_damage::expect_repaired(&world).await?;

    for broker in world.brokers() {
        let offsets = run.batches(broker)?.into_keys().filter(|offset| *offset <= last);
        expect!(Vec::from_iter(offsets), [first, live.plus(1), last]);
    }
    for broker in others {
        ensure!(is_in_trash(broker, live), "node {} has erased the live record", broker.id());
    }
    Ok(())
}

/// Whether a segment in the broker's trash has a batch at this offset.
fn is_in_trash(broker: &Machine, offset: Offset) -> bool {
    let segments_of = |entry: PathBuf| files_in(broker, &entry, |name| name.ends_with(".log"));
    broker.trash().into_iter().flat_map(segments_of).any(|segment| {
        let bytes = broker.disk().look_at(&segment).unwrap_or_default();
        Batches::new(&bytes).map_while(Result::ok).any(|(header, _)| header.base_offset == offset)
    })
}

struct Run {
    fixture: PartitionFixture,
    end: i32,
    /// Those of the records, which are not in order.
    timestamps: Vec<Timestamp>,
}

/// The place of a batch in a replica's files.
#[derive(Clone, Debug)]
struct Place {
    segment: PathBuf,
    bytes: std::ops::Range<usize>,
}

/// The damage to one segment, and the offsets that its replica loses by it.
struct Loss {
    broker: Machine,
    segment: PathBuf,
    damage: Damage,
    offsets: BTreeSet<Offset>,
}

impl Run {
    async fn start(world: World, cleanup_policy: &str) -> Result<Self> {
        let topic = topic(Flush::Sometime)
            .config("internal.segment.bytes", SEGMENT_BYTES)
            .config("index.interval.bytes", "150")
            .config("cleanup.policy", cleanup_policy);
        Ok(Self {
            fixture: PartitionFixture::start_with(world, topic).await?,
            end: 0,
            timestamps: Vec::new(),
        })
    }

    async fn write(&mut self) -> Result<()> {
        let PartitionFixture { world, cluster, partition, .. } = &self.fixture;
        for number in self.end..self.end + RECORDS_PER_ROUND {
            let options = BatchOptions {
                producer_id: ProducerId((number / RECORDS_PER_PRODUCER).into()),
                producer_epoch: ProducerEpoch(0),
                base_sequence: Sequence(number % RECORDS_PER_PRODUCER),
                ..BatchOptions::default()
            };
            let timestamp = Timestamp(true_time().0 - task_rng().gen_range(0..100));
            self.timestamps.push(timestamp);
            let key = [task_rng().gen_range(0..KEYS)];
            let request =
                produce_request(partition, timestamp, Some(&key), &number.to_string(), &options);
            let sent = call_leader((world, cluster), partition, &request, 11, produce_error);
            expect!(sent.await?.0, ErrorCode::None);
        }
        self.end += RECORDS_PER_ROUND;
        // Until its recovery point is checkpointed, a damaged segment passes for a torn write.
        sleep_ms(2_500).await;
        convergence::wait_for_quiescence(world).await
    }

    fn batches(&self, broker: &Machine) -> Result<BTreeMap<Offset, Place>> {
        let mut batches = BTreeMap::new();
        for segment in files(broker, &self.fixture.partition, ".log")? {
            let mut start = 0;
            for batch in Batches::new(&broker.disk().look_at(&segment).unwrap_or_default()) {
                let (header, bytes) = batch?;
                let bytes = start..start + bytes.len();
                start = bytes.end;
                if header.record_count > 0 {
                    batches.insert(header.base_offset, Place { segment: segment.clone(), bytes });
                }
            }
        }
        Ok(batches)
    }

    /// Damages that many replicas. Returns the offsets that all have lost, which are some if `is_final`.
    async fn damage(&self, replicas: usize, is_final: bool) -> Result<BTreeSet<Offset>> {
        let world = &self.fixture.world;
        let mut brokers = Vec::from_iter(world.brokers());
        brokers.shuffle(&mut task_rng());
        let (losses, lost) = loop {
            let near = if task_rng().gen_bool(0.2) { 0 } else { task_rng().gen_range(0..self.end) };
            let losses = brokers[..replicas].iter().map(|it| self.draw_loss(it, near.into()));
            let losses = losses.collect::<Result<Vec<_>>>()?;
            let mut lost = losses[0].offsets.clone();
            lost.retain(|it| {
                replicas == brokers.len() && losses.iter().all(|loss| loss.offsets.contains(it))
            });
            // A first segment that is missing everywhere counts as deleted on purpose.
            let is_deleted = |it: &Loss| matches!(it.damage, Damage::Deleted);
            if lost.is_empty() != is_final
                && !(lost.contains(&Offset(0)) && losses.iter().all(is_deleted))
            {
                break (losses, lost);
            }
        };
        for Loss { broker, segment, damage, offsets } in &losses {
            world.trace.note(format_args!("node {} loses {offsets:?}", broker.id()));
            file_damage::apply(world, broker, segment, damage)?;
        }
        // A process can still read a deleted file that it has open.
        let deleted = losses.iter().filter(|it| is_final && matches!(it.damage, Damage::Deleted));
        deleted.clone().for_each(|loss| loss.broker.kill());
        sleep_ms(10).await;
        deleted.for_each(|loss| loss.broker.start());
        world.wait_until_all_serve().await?;
        self.disturb(brokers[0]).await?;
        Ok(lost)
    }

    /// Deletes or cuts a closed segment, or flips bits in its records.
    fn draw_loss(&self, broker: &Machine, near: i64) -> Result<Loss> {
        let (mut batches, mut rng) = (self.batches(broker)?, task_rng());
        let active = batches.last_key_value().context("an empty log")?.1.segment.clone();
        batches.retain(|_, place| place.segment != active);
        let wanted = near + rng.gen_range(-2..=2);
        let closest = batches.iter().min_by_key(|(offset, _)| offset.0.abs_diff(wanted));
        let Place { segment, bytes: hit } = closest.context("no closed segment")?.1.clone();
        batches.retain(|_, place| place.segment == segment);
        let mut bytes = broker.disk().look_at(&segment).context("no segment")?;
        let damage = match rng.gen_range(0..5) {
            0 => Damage::Deleted,
            1 => {
                bytes.truncate(if rng.gen_bool(0.5) { hit.start } else { rng.gen_range(hit) });
                batches.retain(|_, place| place.bytes.end > bytes.len());
                Damage::RolledBack(bytes)
            }
            _ => {
                batches.retain(|_, place| place.bytes == hit || rng.gen_bool(0.2));
                batches.values().for_each(|place| bytes[place.bytes.end - 2] ^= 1);
                Damage::RolledBack(bytes)
            }
        };
        Ok(Loss { broker: broker.clone(), segment, damage, offsets: batches.into_keys().collect() })
    }

    /// Flips a bit in each of these records of a replica.
    fn flip_records(&self, broker: &Machine, offsets: &[Offset]) -> Result<()> {
        let batches = self.batches(broker)?;
        for offset in offsets {
            let Place { segment, bytes } = &batches[offset];
            let damage = Damage::FlippedAt(8 * (bytes.end - 2));
            file_damage::apply(&self.fixture.world, broker, segment, &damage)?;
        }
        Ok(())
    }

    /// Restarts a damaged broker before its repair or during it, in most rounds.
    async fn disturb(&self, broker: &Machine) -> Result<()> {
        let PartitionFixture { world, partition, .. } = &self.fixture;
        match task_rng().gen_range(0..5) {
            0 => return Ok(()),
            1 => broker.stop().await?,
            2 => broker.kill(),
            _ => {
                let _found = scrub(world, broker).await;
                let changes = task_rng().gen_range(0..30);
                broker.crash_within(changes, Duration::from_secs(1), Crash::Power).await;
            }
        }
        sleep_ms(10).await;
        if task_rng().gen_bool(0.5) {
            // The replay of the producer state then crosses the damage.
            for snapshot in files(broker, partition, ".snapshot")? {
                file_damage::apply(world, broker, &snapshot, &Damage::Deleted)?;
            }
        }
        broker.start();
        broker.wait_until_serving().await
    }

    /// Waits until every replica reports that `lost` has no copy, and discards the reported ranges.
    async fn discard(&self, lost: &BTreeSet<Offset>) -> Result<()> {
        self.wait_for_no_copy(&[*lost.first().context("nothing is lost")?]).await?;
        self.discard_listed_damage().await
    }

    fn listed_damage(&self) -> Vec<ReplicaDamage> {
        let PartitionFixture { world, partition, .. } = &self.fixture;
        state(world, partition).map(|it| it.damage).unwrap_or_default()
    }

    /// Waits until every replica reports that one of these offsets has no copy.
    async fn wait_for_no_copy(&self, lost: &[Offset]) -> Result<()> {
        let world = &self.fixture.world;
        eventually(DAMAGE_REPAIRED, REPAIR_TIME_MAX, async || {
            for broker in world.brokers() {
                let _found = scrub(world, broker).await;
            }
            sleep_ms(1_000).await;

            let listed = self.listed_damage();
            let no_copy = listed.iter().filter(|it| it.kind == DamageKind::NoCopy);
            let replicas = no_copy.filter(|damage| {
                lost.iter().any(|offset| (damage.start_offset..damage.end_offset).contains(offset))
            });
            ensure!(replicas.count() == 3, "{lost:?} is lost, but the damage is {listed:?}");
            Ok(())
        })
        .await
    }

    /// Like `ottla topic discard-damage`, this leaves out the brokers that are down.
    async fn discard_listed_damage(&self) -> Result<()> {
        let PartitionFixture { world, partition, .. } = &self.fixture;
        let topic_id =
            world.view.image().topics().get(partition.topic.as_str()).context("no topic")?.id;
        let mut listed = self.listed_damage();
        listed.retain(|damage| world.machine(damage.broker).is_running());

        for damage in listed {
            let request = DiscardDamageRequest {
                topic_id,
                partition_index: partition.partition,
                start_offset: damage.start_offset,
                end_offset: damage.end_offset,
            };
            RawClient::of_broker_id(world, damage.broker)?.connect().await?.call(&request).await?;
        }
        Ok(())
    }

    /// Waits for the repairs, and checks the offsets that each replica then lacks.
    async fn expect_all_but(&self, lost: &BTreeSet<Offset>) -> Result<()> {
        file_damage::expect_repaired(&self.fixture.world).await?;
        for broker in self.fixture.world.brokers() {
            let (batches, all) = (self.batches(broker)?, (0..self.end).map(|it| Offset(it.into())));
            expect!(BTreeSet::from_iter(all.filter(|it| !batches.contains_key(it))), *lost);
        }
        Ok(())
    }

    /// Repairs and scrubs rebuild the time indexes.
    async fn check_searches_by_time(&self, lost: &BTreeSet<Offset>) -> Result<()> {
        let (admin, at) = (Admin::new(self.fixture.cluster.clone()), &self.fixture.partition);
        for time in &self.timestamps {
            let mut records = (0..).map(Offset).zip(&self.timestamps);
            let first = records.find(|(offset, it)| *it >= time && !lost.contains(offset));
            let specs = [(at.clone(), OffsetSpec::Time(*time))].into();
            let found = admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
            expect!(found[at].offset, first.map(|(offset, _)| offset));
        }
        Ok(())
    }

    async fn check_producers(&self, broker: &Machine) -> Result<()> {
        let PartitionFixture { world, partition: at, .. } = &self.fixture;
        let topics =
            vec![TopicRequest { name: at.topic.clone(), partition_indexes: vec![at.partition] }];
        let connection = RawClient::of_broker_id(world, broker.id())?.connect().await?;
        let response = connection.call(&DescribeProducersRequest { topics }).await?;
        let found = response.topics[0].partitions[0].active_producers.iter();
        let found = Vec::from_iter(found.map(|it| (it.producer_id.0, it.last_sequence.0)));
        let producers = 0..i64::from(self.end / RECORDS_PER_PRODUCER);
        expect!(found, Vec::from_iter(producers.map(|id| (id, RECORDS_PER_PRODUCER - 1))));
        Ok(())
    }
}
