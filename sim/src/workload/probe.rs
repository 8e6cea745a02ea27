//! Sends single Fetch, ListOffsets and OffsetForLeaderEpoch requests about random places of every topic that may
//! be tiered. The observer compares each answer with the committed log.

use std::{collections::BTreeMap, time::Duration};

use client::cluster::Pool;
use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp, TopicPartition,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        list_offsets::{
            EARLIEST, LATEST_TIERED, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
            MAX_TIMESTAMP,
        },
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::{
    entity::{self, Rng, seq::IteratorRandom, task_rng},
    observer::answers::{Answer, Before},
    world::World,
};

/// The number of requests in flight.
const PROBES: usize = 2;

/// How long a partition is probed after its last change. The chunks that probes leave half read fill a small
/// cache, and would hold up a scenario's final read.
pub(crate) const IDLE_TIME: Duration = Duration::from_secs(3);

/// The last Fetch version that identifies topics by name.
pub(crate) const VERSION_WITH_TOPIC_NAMES: i16 = 12;

/// The running probes. Dropping this stops them.
#[derive(Debug)]
pub(crate) struct Probes(Vec<JoinHandle<()>>);

impl Probes {
    /// Starts the probes. They wait for the cluster and its topics.
    pub(crate) fn start(world: &World) -> Self {
        Self((0..PROBES).map(|_| entity::spawn_as("probe", run(world.clone()))).collect())
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

async fn run(world: World) {
    let (mut pool, mut changes) = (None, BTreeMap::new());
    loop {
        sleep(Duration::from_millis(task_rng().gen_range(1..150))).await;
        // A topic stays in the map when its tiering is disabled.
        world.tiered_partitions().into_iter().for_each(|at| _ = changes.entry(at).or_insert(None));
        let Some((at, change)) = changes.iter_mut().choose(&mut task_rng()) else { continue };
        let state =
            world.observer.before_request(at).map(|it| (it.leader_epoch, it.start_min, it.end));
        change.take_if(|(known, _)| *known != state);
        let is_idle = change.get_or_insert_with(|| (state, Instant::now())).1.elapsed() > IDLE_TIME;
        match &pool {
            Some(_) if is_idle => {}
            Some(pool) => _ = probe(&world, pool, at).await,
            None => pool = world.client().await.ok().map(Pool::new),
        }
    }
}

/// Sends one random request, and has its answer checked. `None` if there is no answer.
pub(crate) async fn probe(world: &World, pool: &Pool, at: &TopicPartition) -> Option<Answer> {
    let before = world.observer.before_request(at)?;
    let Before { leader, leader_epoch: current_leader_epoch, start_min, end, .. } = before;
    let start = world.observer.highest_manifest(at).map_or(start_min, |it| it.start_offset);
    let (mut rng, connection) = (task_rng(), pool.connection(leader).await.ok()?);

    let near = [start, world.observer.local_start(at, leader), end][rng.gen_range(0..3)];
    let offset = match rng.gen_bool(0.5) {
        true => Offset((near.0 + rng.gen_range(-8..8)).clamp(0, end.0)),
        false => Offset(rng.gen_range(start.min(end).0..=end.0)),
    };
    let (batch, topic, partition) =
        (world.observer.committed_batch(at, offset), at.topic.clone(), at.partition);

    let answer = match (rng.gen_range(0..10), batch) {
        (0..2, Some(batch)) => {
            let leader_epoch = LeaderEpoch((batch.epoch.0 - rng.gen_range(0..2)).max(0));
            let partitions =
                vec![OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }];
            let topics = vec![OffsetForLeaderTopic { topic, partitions }];
            let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
            Answer::EpochEnd(
                leader_epoch,
                connection.call(&request).await.ok()?.topics.pop()?.partitions.pop()?,
            )
        }
        (2..6, Some(batch)) => {
            let time = Timestamp((batch.max_timestamp.0 + rng.gen_range(-1..=1)).max(0));
            let timestamp =
                [EARLIEST, LATEST_TIERED, MAX_TIMESTAMP, time, time, time][rng.gen_range(0..6)];
            let partitions = vec![ListOffsetsPartition {
                partition_index: partition,
                current_leader_epoch,
                timestamp,
            }];
            let topics = vec![ListOffsetsTopic { name: topic, partitions }];
            let request = ListOffsetsRequest {
                replica_id: BrokerId(-1),
                isolation_level: 0,
                topics,
                timeout_ms: 3_000,
            };
            Answer::ListOffsets(
                timestamp,
                connection.call(&request).await.ok()?.topics.pop()?.partitions.pop()?,
            )
        }
        _ => {
            let partitions = vec![FetchPartition {
                partition,
                current_leader_epoch,
                fetch_offset: offset,
                partition_max_bytes: 1 << rng.gen_range(0..14),
                ..Default::default()
            }];
            let topics = vec![FetchTopic { topic, partitions, ..Default::default() }];
            let isolation_level = rng.gen_range(0..2);
            let request = FetchRequest {
                max_wait_ms: 100,
                min_bytes: 1,
                isolation_level,
                topics,
                ..Default::default()
            };
            let mut response = connection.call_at(&request, VERSION_WITH_TOPIC_NAMES).await.ok()?;
            let response = response.responses.pop()?.partitions.pop()?;
            Answer::Fetch {
                offset,
                is_read_committed: isolation_level == 1,
                response: Box::new(response),
            }
        }
    };

    world.observer.check_answer(at, &before, &answer);
    Some(answer)
}
