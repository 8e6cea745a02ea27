//! A failover and its way back, twice in a row, as the manual describes them. The primary has records and schemas that
//! the standby lacks, and producers keep their ids and sequences through every switch.
//!
//! No producer id or schema id may be given out twice, and the serving cluster must have every acknowledged record and
//! schema that was copied before a failover.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use client::{Cluster, cluster::Pool};
use futures_util::future::{try_join, try_join3};
use metadata::SCHEMAS_TOPIC;
use protocol::{
    BrokerId, ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, TopicPartition,
    api::init_producer_id::InitProducerIdRequest, records::BatchOptions,
};
use tokio::time::Instant;

use super::{
    FAULT_TIME, FIRST_IDS, STEP_TIME_MAX, Site, any_shape, disturb, heal, schema_ids::SchemaIds,
    with_settings,
};
use crate::{
    entity::{Rng, task_rng},
    env::true_time,
    machine::Machine,
    nemesis,
    property::{ACKED_RECORDS_PRESENT, RETRIES_SUCCEED, SCHEMAS_KEPT, UNIQUE_PRODUCER_IDS},
    scenario::{
        checks::eventually,
        group_fixture::require,
        mirror_checks::{PRODUCE_VERSION, source_ends, wait_for_mirror, wait_for_promotion},
        partition_fixture::{by_offset, sleep_up_to},
        raw_producer::{call_leader, produce_error, produce_request},
    },
    workload::{
        Flush, create,
        mirror::{EXCLUDE, Mirror},
        small_topic,
        transactions::readers::read_all,
        trash,
    },
    world::World,
};

const ROUNDS: usize = 2;

const TOPIC: &str = "orders";

/// The most producers that go on writing. Those of the first start are always among them.
const PRODUCERS_MAX: usize = 8;

pub(super) async fn run(site: &Site) -> Result<()> {
    let spec = with_settings(any_shape());
    let primary = site.world.new_life("primary", FIRST_IDS, spec.clone())?;
    let standby = primary.neighbour(0, spec)?;
    try_join(primary.start(), standby.start()).await?;

    let topic = small_topic(TOPIC, 1, Flush::Sometime);
    let partition = create(&primary.client().await?, topic).await?.remove(0);
    let mut applications = Applications::new(partition);
    applications.start_in(&primary).await?;

    for _ in 0..ROUNDS {
        let mirror = Box::pin(copy(site, &primary, &standby, &mut applications)).await?;
        Box::pin(fail_over(&mirror, &mut applications)).await?;
        applications.start_in(&standby).await?;

        heal(&primary).await?;
        let mirror = Box::pin(copy(site, &standby, &primary, &mut applications)).await?;
        Box::pin(promote(&mirror)).await?;
        applications.start_in(&primary).await?;
    }

    primary.lose_power();
    standby.lose_power();
    Ok(())
}

/// Empties `target`, and mirrors `source` into it under faults, while the applications write.
async fn copy(
    site: &Site,
    source: &World,
    target: &World,
    applications: &mut Applications,
) -> Result<Mirror> {
    // The observer cannot check a replica that still fetches the records of the last mirror.
    try_join(heal(source), heal(target)).await?;
    if let Some(id) = target.view.image().topics().get(TOPIC).map(|topic| topic.id) {
        trash::delete(target, &target.client().await?, id).await?;
    }

    let has_own_schemas = target.view.image().topics().get(SCHEMAS_TOPIC).is_some();
    let excludes_schemas = has_own_schemas && task_rng().gen_bool(0.5);
    let exclusion = excludes_schemas.then_some((EXCLUDE, "__.*|_schemas"));
    let mirror = Mirror::create(source, target, exclusion.as_slice()).await?;
    if excludes_schemas {
        applications.register(source).await?;
        expect_different_schema_ids(&mirror).await?;
        mirror.select_schemas().await?;
    }
    if has_own_schemas {
        mirror.replace_schemas().await?;
    }

    let links = async {
        nemesis::mirror::run(&mirror, FAULT_TIME).await;
        anyhow::Ok(())
    };
    let faults = try_join3(links, disturb(site, source), disturb(site, target));
    try_join(Box::pin(faults), Box::pin(applications.write_during_faults(source))).await?;

    applications.register(source).await?;
    wait_for_mirror(&mirror).await?;
    Ok(mirror)
}

/// An operator who cannot delete `_schemas` excludes it. The ids in the copied records then mean nothing in the target.
async fn expect_different_schema_ids(mirror: &Mirror) -> Result<()> {
    let is_blocked = async || -> Result<()> {
        let names = mirror.blocking_differences().await?;
        let is_named = names.iter().any(|name| name.starts_with("schema-ids"));
        ensure!(is_named, "the registries differ, but only {names:?} would stop a promotion");
        Ok(())
    };
    eventually(SCHEMAS_KEPT, STEP_TIME_MAX, is_blocked).await
}

/// The source takes producers, records and a schema that the mirror never sees, and dies.
async fn fail_over(mirror: &Mirror, applications: &mut Applications) -> Result<()> {
    let Mirror { source, target, .. } = mirror;
    let cut = mirror.cut();
    applications.add_producers(source).await?;
    applications.write(source, &mirror.source_cluster).await?;
    applications.schemas.register(source).await?;
    source.machines().iter().for_each(Machine::kill);

    mirror.fail_over().await?;
    target.wait_for_metadata_propagation().await?;
    drop(cut);

    let copied_end = target.observer.mirrored_end(&applications.partition);
    applications.records.retain(|(offset, _)| *offset < copied_end);
    mirror.delete().await
}

async fn promote(mirror: &Mirror) -> Result<()> {
    let ends = source_ends(mirror);
    mirror.promote(None).await?;
    wait_for_promotion(mirror, &ends, &[]).await?;
    mirror.delete().await
}

/// An idempotent producer that does not notice when its address leads to another cluster.
struct Producer {
    id: ProducerId,
    epoch: ProducerEpoch,
    sequence: Sequence,
}

/// The clients, and what they were told.
struct Applications {
    partition: TopicPartition,
    producers: Vec<Producer>,
    /// Every id that either cluster has given out.
    producer_ids: BTreeSet<ProducerId>,
    /// The acknowledged records that no failover has lost.
    records: Vec<(Offset, String)>,
    records_sent: usize,
    schemas: SchemaIds,
    /// The ids of the schemas that no failover has lost.
    kept_schemas: Vec<i64>,
}

impl Applications {
    fn new(partition: TopicPartition) -> Self {
        Self {
            partition,
            producers: Vec::new(),
            producer_ids: BTreeSet::new(),
            records: Vec::new(),
            records_sent: 0,
            schemas: SchemaIds::default(),
            kept_schemas: Vec::new(),
        }
    }

    /// Starts new clients in a cluster that has taken over, beside those that have kept running.
    async fn start_in(&mut self, world: &World) -> Result<()> {
        world.wait_for_metadata_propagation().await?;
        let cluster = world.client().await?;

        self.add_producers(world).await?;
        for _ in 0..3 {
            self.write(world, &cluster).await?;
        }
        self.register(world).await?;

        self.schemas.expect(world, &self.kept_schemas).await?;
        eventually(ACKED_RECORDS_PRESENT, STEP_TIME_MAX, async || {
            self.check_records(&cluster).await
        })
        .await
    }

    async fn register(&mut self, world: &World) -> Result<()> {
        let id = self.schemas.register(world).await?;
        self.kept_schemas.push(id);
        Ok(())
    }

    /// Starts a producer with each broker, since each has a block of ids of its own.
    async fn add_producers(&mut self, world: &World) -> Result<()> {
        let pool = Pool::new(world.client().await?);
        for broker in world.brokers() {
            let id = init_producer(&pool, broker.id()).await?;
            let details = format!("broker {} gives out the producer id {id} again", broker.id());
            require(self.producer_ids.insert(id), UNIQUE_PRODUCER_IDS, &details)?;

            if self.producers.len() == PRODUCERS_MAX {
                self.producers.remove(task_rng().gen_range(PRODUCERS_MAX / 2..PRODUCERS_MAX));
            }
            self.producers.push(Producer { id, epoch: ProducerEpoch(0), sequence: Sequence(0) });
        }
        Ok(())
    }

    async fn write_during_faults(&mut self, world: &World) -> Result<()> {
        let (cluster, end) = (world.client().await?, Instant::now() + FAULT_TIME);
        while Instant::now() < end {
            self.write(world, &cluster).await?;
            sleep_up_to(1_000).await;
        }
        Ok(())
    }

    /// Sends one batch of each producer. One that is refused goes on in its next epoch, as Kafka's producer does.
    async fn write(&mut self, world: &World, cluster: &Cluster) -> Result<()> {
        let at = &self.partition;
        for producer in &mut self.producers {
            self.records_sent += 1;
            let value = format!("record {}", self.records_sent);
            let options = BatchOptions {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                base_sequence: producer.sequence,
                ..BatchOptions::default()
            };
            let request = produce_request(at, true_time(), None, &value, &options);

            let (code, response) =
                call_leader((world, cluster), at, &request, PRODUCE_VERSION, produce_error).await?;
            if code == ErrorCode::None {
                let offset = response.responses[0].partition_responses[0].base_offset;
                self.records.push((offset, value));
                producer.sequence = producer.sequence.plus(1);
            } else {
                producer.epoch = ProducerEpoch(producer.epoch.0 + 1);
                producer.sequence = Sequence(0);
            }
        }
        Ok(())
    }

    async fn check_records(&self, cluster: &Cluster) -> Result<()> {
        ensure!(!self.records.is_empty(), "no record was acknowledged");
        let log = by_offset(read_all(cluster, &self.partition).await?);

        for (offset, value) in &self.records {
            let found = log.get(offset).and_then(|record| record.value.as_deref());
            ensure!(
                found == Some(value.as_bytes()),
                "{value} was acknowledged at offset {offset}, but the log has {:?}",
                found.map(String::from_utf8_lossy)
            );
        }
        Ok(())
    }
}

/// Asks one broker of a healed cluster for a producer id.
async fn init_producer(pool: &Pool, broker: BrokerId) -> Result<ProducerId> {
    let request = InitProducerIdRequest {
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        ..InitProducerIdRequest::default()
    };

    let mut id = None;
    let init = async || -> Result<()> {
        let response = pool.connection(broker).await?.call(&request).await?;
        ensure!(response.error_code.is_none(), "broker {broker} responds with {response:?}");
        id = Some(response.producer_id);
        Ok(())
    };
    eventually(RETRIES_SUCCEED, STEP_TIME_MAX, init).await?;
    id.context("no producer id")
}
