//! `read_committed` readers that start at arbitrary offsets, also inside transactions.
//!
//! The library's consumer records its polls in the history. Raw fetches go to the observer, which
//! checks the last stable offset and the aborted list of each response.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, ConsumerRecord, Isolation, OffsetReset, OffsetSpec,
    cluster::Pool,
};
use jepsen::{
    Process,
    transactions::{Event, Reader},
};
use protocol::{
    BrokerId, ErrorCode, Offset, TopicPartition,
    api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData},
};
use tokio::{task::JoinHandle, time::timeout};

use super::sleep_below;
use crate::{
    entity::{self, Rng, task_rng},
    history::{History, transactions::decode},
    world::World,
};

const POLL_TIME_MAX: Duration = Duration::from_millis(300);

/// The time limit for reading a partition once faults have ended.
const READ_TIME_MAX: Duration = Duration::from_secs(60);

/// The last Fetch version that identifies topics by name.
const VERSION_WITH_TOPIC_NAMES: i16 = 12;

/// The consumer's process in the history. Those of the producers count up from zero.
const CONSUMER: Process = Process::Client(1_000_000);

/// The running readers. Dropping this stops them.
#[derive(Debug)]
pub(crate) struct Readers(Vec<JoinHandle<()>>);

impl Readers {
    /// Starts a consumer of `recorded`, and raw fetches of those and of `others`.
    pub(crate) fn start(
        world: &World,
        cluster: &Cluster,
        recorded: &[TopicPartition],
        others: &[TopicPartition],
    ) -> Self {
        let fetchers = recorded.iter().chain(others);
        let fetchers = fetchers.map(|at| {
            entity::spawn_as(
                "fetcher",
                fetch_repeatedly(world.clone(), cluster.clone(), at.clone()),
            )
        });
        let consumer = entity::spawn_as(
            "consumer",
            consume(world.clone(), cluster.clone(), recorded.to_vec()),
        );
        Self(fetchers.chain([consumer]).collect())
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

async fn consume(world: World, cluster: Cluster, partitions: Vec<TopicPartition>) {
    let mut consumer =
        read_committed(&cluster, OffsetReset::None, task_rng().gen_range(200..4_000));
    consumer.assign(partitions.iter().cloned());
    loop {
        let mut positions = BTreeMap::new();
        for at in &partitions {
            let offset = random_offset(&world, at);
            consumer.seek(at, OffsetSpec::At(offset)).expect("the partition is assigned");
            positions.insert(at, offset);
        }
        for _ in 0..task_rng().gen_range(1..30) {
            sleep_below(200).await;
            // A corrupt batch is an error, and so is an offset that a deposed leader lacks.
            let Ok(records) = consumer.poll(POLL_TIME_MAX).await else { break };
            for (at, position) in &mut positions {
                let polled: Vec<_> =
                    records.iter().filter(|it| it.partition == **at).map(decode).collect();
                let Some(last) = polled.last() else { continue };
                let from = std::mem::replace(position, Offset(last.offset.0 + 1));
                world.history.transactions(|log| {
                    let (key, from) = (log.key(at), Some(jepsen::Offset(from.0)));
                    log.events.push(Event::Poll {
                        reader: Reader::Process(CONSUMER),
                        key,
                        from,
                        records: polled,
                    });
                });
            }
        }
    }
}

async fn fetch_repeatedly(world: World, cluster: Cluster, at: TopicPartition) {
    let pool = Pool::new(cluster);
    loop {
        sleep_below(150).await;
        // Any other broker may be a deposed leader.
        let leader = world.view.leader_of(&at).filter(|_| task_rng().gen_bool(0.9));
        let broker = leader.unwrap_or_else(|| world.any_broker().id());
        let (from, bytes_max) = (random_offset(&world, &at), task_rng().gen_range(1..3_000));
        if let Some(response) = fetch(&pool, broker, &at, from, bytes_max).await
            && response.error_code == ErrorCode::None
        {
            world.observer.check_read_committed(&at, &response);
        }
    }
}

/// Sends one `read_committed` fetch. `None` without a response.
pub(crate) async fn fetch(
    pool: &Pool,
    broker: BrokerId,
    at: &TopicPartition,
    fetch_offset: Offset,
    partition_max_bytes: i32,
) -> Option<PartitionData> {
    let partition = FetchPartition {
        partition: at.partition,
        fetch_offset,
        partition_max_bytes,
        ..Default::default()
    };
    let topic =
        FetchTopic { topic: at.topic.clone(), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest {
        max_wait_ms: 300,
        min_bytes: 1,
        isolation_level: 1,
        topics: vec![topic],
        ..Default::default()
    };
    let connection = pool.connection(broker).await.ok()?;
    let response = connection.call_at(&request, VERSION_WITH_TOPIC_NAMES).await.ok()?;
    response.responses.into_iter().flat_map(|topic| topic.partitions).next()
}

/// The last stable offset, at which a fetch waits; an offset just below it; or any earlier one.
fn random_offset(world: &World, at: &TopicPartition) -> Offset {
    let Offset(end) = world.observer.last_stable_offset(at);
    let distance_max = [0, end.min(20), end][task_rng().gen_range(0..3)];
    Offset(end - task_rng().gen_range(0..=distance_max))
}

fn read_committed(
    cluster: &Cluster,
    offset_reset: OffsetReset,
    partition_max_bytes: i32,
) -> Consumer {
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        offset_reset,
        partition_max_bytes,
        ..ConsumerOptions::kafka_defaults()
    };
    Consumer::new(cluster.clone(), options)
}

/// Reads a partition from offset 0 to its last stable offset.
pub(crate) async fn read_all(
    cluster: &Cluster,
    at: &TopicPartition,
) -> Result<Vec<ConsumerRecord>> {
    read_from(cluster, at, OffsetSpec::At(Offset(0))).await
}

/// Reads a partition up to its last stable offset. A read from the beginning follows the log start offset.
pub(crate) async fn read_from(
    cluster: &Cluster,
    at: &TopicPartition,
    from: OffsetSpec,
) -> Result<Vec<ConsumerRecord>> {
    let reset =
        if from == OffsetSpec::Beginning { OffsetReset::Earliest } else { OffsetReset::None };
    let reading = async {
        let spec = BTreeMap::from([(at.clone(), OffsetSpec::End)]);
        let ends =
            Admin::new(cluster.clone()).list_offsets(&spec, Isolation::ReadCommitted).await?;
        let end =
            ends.get(at).and_then(|end| end.offset).context("ListOffsets returned no offset")?;
        let (mut consumer, mut records) = (read_committed(cluster, reset, 1 << 20), Vec::new());
        consumer.assign([at.clone()]);
        consumer.seek(at, from)?;
        while consumer.position(at).await? < end {
            records.extend(consumer.poll(POLL_TIME_MAX).await?);
        }
        anyhow::Ok(records)
    };
    timeout(READ_TIME_MAX, reading).await.with_context(|| format!("timed out reading {at}"))?
}

/// Records the final read of every partition in the history, which completes it.
pub(crate) async fn record_final_reads(
    history: &History,
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<()> {
    for at in partitions {
        let records = read_all(cluster, at).await?.iter().map(decode).collect();
        history.transactions(|log| {
            let key = log.key(at);
            log.events.push(Event::FinalRead { key, records });
        });
    }
    history.transactions(|log| log.is_complete = true);
    Ok(())
}
