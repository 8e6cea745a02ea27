//! Every wait of a healthy cluster ends with its wakeup. The timers that would cover for a lost one
//! are far longer than the time that a step may take.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Offsets};
use protocol::{
    BrokerId, ErrorCode, GroupId, LeaderEpoch, Offset, TransactionProtocol,
    api::fetch::{FetchPartition, FetchRequest, FetchTopic},
    records::{BatchOptions, Batches},
    sync::Mutex,
};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::raw_client::RawClient;
use crate::{
    cluster_spec::ClusterSpec,
    entity::{self, Rng, task_rng},
    env::true_time,
    property::TIMELY_RESPONSE,
    scenario::{
        checks::as_violation,
        elections::move_leader,
        raw_producer::{RawProducer, call, produce_error, produce_request},
        transaction_fixture::{TransactionFixture, three_brokers_with_transactions},
    },
    workload::tiered_topics::delete_records,
    world::World,
};

/// The `max_wait_ms` of all fetches, also those of the followers.
const FETCH_WAIT: Duration = Duration::from_secs(3);

/// The time for a step, and then for its effect on the fetches.
const STEP_TIME_MAX: Duration = Duration::from_millis(300);

const STEPS_PER_LEADER: usize = 25;

/// A `min_bytes` that any four batches reach.
const FOUR_BATCHES: i32 = 270;

pub(in crate::scenario) fn with_long_waits() -> ClusterSpec {
    three_brokers_with_transactions()
        .with(format!("replica.fetch.wait.max.ms={}", FETCH_WAIT.as_millis()))
        .with("replica.lag.time.max.ms=30000")
        .with("ottla.transaction.producer.epoch.max=1000")
        .with(format!("ottla.log.journal.bytes={}", [0, 32_768][task_rng().gen_range(0..2)]))
}

pub(in crate::scenario) async fn waiting_requests_conform_to_model(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world.clone()).await?;
    let producer = RawProducer::init(&fixture, TransactionProtocol::V2).await?;
    let zero = Offset(0);
    let log = LogOffsets { start: zero, stable: zero, end: zero };
    let mut run = Run { fixture, producer, log, consumers: Vec::new() };
    for is_last in [false, true] {
        // The followers' current fetches may lack the partition.
        sleep(FETCH_WAIT + STEP_TIME_MAX).await;
        run.start_consumers()?;
        for _ in 0..STEPS_PER_LEADER {
            run.step().await?;
        }
        run.end_leadership(is_last).await?;
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogOffsets {
    start: Offset,
    stable: Offset,
    end: Offset,
}

struct Run {
    fixture: TransactionFixture,
    producer: RawProducer,
    log: LogOffsets,
    consumers: Vec<(SharedConsumer, JoinHandle<Result<()>>)>,
}

impl Run {
    /// Starts every kind of consumer at every replica.
    fn start_consumers(&mut self) -> Result<()> {
        let TransactionFixture { world, partition, .. } = &self.fixture;
        let leader_epoch = world.view.leader_epoch_of(partition).context("no partition")?;
        for (broker, kind) in world.brokers().flat_map(|it| (0..8).map(|kind| (it.id(), kind))) {
            let consumer = Arc::new(Mutex::new(Consumer {
                broker,
                is_read_committed: kind & 1 > 0,
                has_session: kind & 2 > 0,
                min_bytes: if kind & 4 > 0 { FOUR_BATCHES } else { 1 },
                position: self.log.start,
                known: self.log,
            }));
            let task =
                entity::spawn(consume(self.fixture.clone(), Arc::clone(&consumer), leader_epoch));
            self.consumers.push((consumer, task));
        }
        Ok(())
    }

    async fn step(&mut self) -> Result<()> {
        let kind = task_rng().gen_range(0..8);
        let written = timeout(STEP_TIME_MAX, self.write(kind)).await;
        as_violation(TIMELY_RESPONSE, written.with_context(|| format!("step {kind}")).flatten())?;
        sleep(STEP_TIME_MAX).await;
        self.expect_consumers(Consumer::has_enough).await?;
        if task_rng().gen_bool(0.2) {
            sleep(FETCH_WAIT).await;
            self.expect_consumers(|consumer, log| consumer.known == log).await?;
            self.delete_stable_records().await?;
            sleep(FETCH_WAIT + STEP_TIME_MAX).await;
            self.expect_consumers(|consumer, log| consumer.known == log).await?;
        }
        Ok(())
    }

    async fn write(&mut self, kind: u8) -> Result<()> {
        let Self { fixture, producer, log, .. } = self;
        let (at, was_open) = (&fixture.partition, log.stable < log.end);
        let is_open = match kind {
            0 => {
                let (admin, group) =
                    (Admin::new(fixture.cluster.clone()), GroupId::from("readers"));
                let offsets = Offsets::from([(at.clone(), log.end.into())]);
                return Ok(admin.alter_consumer_group_offsets(&group, &offsets).await?);
            }
            1..4 if was_open => producer.end(kind > 1).await.map(|()| false)?,
            3 | 4 => producer.write("transactional").await.map(|()| true)?,
            _ => {
                let request =
                    produce_request(at, true_time(), None, "plain", &BatchOptions::default());
                let sent = call(fixture, at, &request, 11, produce_error);
                expect!(sent.await?.0, ErrorCode::None);
                was_open
            }
        };
        log.end = log.end.plus(1);
        log.stable = if is_open { log.stable } else { log.end };
        Ok(())
    }

    async fn delete_stable_records(&mut self) -> Result<()> {
        let TransactionFixture { world, cluster, partition, .. } = &self.fixture;
        self.log.start = self.log.stable;
        let before = BTreeMap::from([(partition.clone(), self.log.start)]);
        expect!(delete_records(world, &Admin::new(cluster.clone()), &before).await?.len(), 0);
        Ok(())
    }

    async fn expect_consumers(&mut self, holds: fn(&Consumer, LogOffsets) -> bool) -> Result<()> {
        let checked = async {
            for (consumer, task) in &mut self.consumers {
                let (consumer, log) = (*consumer.lock(), self.log);
                ensure!(!task.is_finished(), "{consumer:?} has ended: {:?}", task.await?);
                ensure!(holds(&consumer, log), "{consumer:?} is behind {log:?}");
            }
            Ok(())
        };
        as_violation(TIMELY_RESPONSE, checked.await)
    }

    /// Elects another leader, whose acknowledgements wait for syncs, or deletes the topic.
    async fn end_leadership(&mut self, deletes: bool) -> Result<()> {
        let TransactionFixture { world, cluster, partition, .. } = &self.fixture;
        if deletes {
            Admin::new(cluster.clone())
                .delete_topics(std::slice::from_ref(&partition.topic))
                .await?;
        } else {
            let topic = Some(partition.topic.as_str());
            RawClient::of_broker(world).set_config(topic, "flush.messages", "1").await?;
            move_leader((world, cluster), partition, &world.followers(partition).await?[0]).await?;
        }
        sleep(STEP_TIME_MAX).await;
        for (consumer, task) in self.consumers.drain(..) {
            let ended = timeout(Duration::ZERO, task).await;
            let ended = ended.with_context(|| format!("{:?} still waits", *consumer.lock()));
            as_violation(TIMELY_RESPONSE, ended.and_then(|joined| joined?))?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
struct Consumer {
    broker: BrokerId,
    is_read_committed: bool,
    has_session: bool,
    min_bytes: i32,
    position: Offset,
    /// The offsets in its last response.
    known: LogOffsets,
}

type SharedConsumer = Arc<Mutex<Consumer>>;

impl Consumer {
    /// Whether the records that it has not received are below its `min_bytes`.
    fn has_enough(&self, log: LogOffsets) -> bool {
        let end = if self.is_read_committed { log.stable } else { log.end };
        let unread_max = if self.min_bytes == FOUR_BATCHES { 3 } else { 0 };
        (0..=unread_max).contains(&(end.0 - self.position.0))
    }
}

/// Fetches until the partition has an error. Fails if a response without records comes early.
async fn consume(
    fixture: TransactionFixture,
    shared: SharedConsumer,
    leader_epoch: LeaderEpoch,
) -> Result<()> {
    let (mut consumer, at) = (*shared.lock(), &fixture.partition);
    let connection = RawClient::of_broker_id(&fixture.world, consumer.broker)?.connect().await?;
    let mut request = FetchRequest {
        max_wait_ms: FETCH_WAIT.as_millis().try_into()?,
        min_bytes: consumer.min_bytes,
        isolation_level: consumer.is_read_committed.into(),
        session_epoch: if consumer.has_session { 0 } else { -1 },
        ..Default::default()
    };
    let mut has_moved = true;
    loop {
        let partitions = vec![FetchPartition {
            partition: at.partition,
            current_leader_epoch: leader_epoch,
            fetch_offset: consumer.position,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        }];
        let topic = FetchTopic { topic: at.topic.clone(), partitions, ..Default::default() };
        request.topics = Vec::from_iter((has_moved || !consumer.has_session).then_some(topic));
        let (sent_at, position) = (Instant::now(), consumer.position);
        let response = connection.call_at(&request, 12).await?;
        expect!(response.error_code, ErrorCode::None);
        request.session_id = response.session_id;
        request.session_epoch += i32::from(consumer.has_session);
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            if data.error_code != ErrorCode::None {
                return Ok(());
            }
            let (start, stable, end) =
                (data.log_start_offset, data.last_stable_offset, data.high_watermark);
            consumer.known = LogOffsets { start, stable, end };
            for batch in Batches::new(&data.records.unwrap_or_default()) {
                consumer.position = batch?.0.next_offset();
            }
        }
        has_moved = consumer.position > position;
        ensure!(has_moved || sent_at.elapsed() >= FETCH_WAIT, "{consumer:?} has not waited");
        *shared.lock() = consumer;
    }
}
