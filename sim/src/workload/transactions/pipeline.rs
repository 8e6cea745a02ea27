//! An exactly-once pipeline. The members of a consumer group turn each input record into output
//! records, and commit those together with their offsets (KIP-447).

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Cluster, ConsumerOptions, ConsumerRecord, GroupConsumer, GroupOptions, Isolation,
    OffsetReset, Offsets, Producer, ProducerOptions, ProducerRecord,
};
use jepsen::transactions::{Event, Group, Source};
use protocol::TopicPartition;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    application::{Application, Instance},
    producer::{Protocols, RecordedProducer, Transaction},
    sleep_below,
};
use crate::{
    choices,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    history::{
        History,
        transactions::{decode, encode},
    },
    workload::{StopSignal, consume::ends, members::RebalanceProtocol},
    world::World,
};

pub(crate) const GROUP_ID: &str = "copiers";

/// The group's name in the history.
const GROUP: Group = Group(0);

const MEMBERS: u32 = 3;

const SESSION_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_TIME_MAX: Duration = Duration::from_millis(200);

/// The delivery timeout of the input, which outlasts any outage.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(600);

/// The time limit for the group to process all input once faults have ended.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(60);

/// The pipeline's partitions and settings.
#[derive(Clone, Debug)]
pub(crate) struct Pipeline {
    pub(crate) input: Vec<TopicPartition>,
    pub(crate) output: Vec<TopicPartition>,
    pub(crate) protocols: Protocols,
    pub(crate) rebalancing: RebalanceProtocol,
    /// Whether every process has its own transactional id, as in Kafka Streams. Only the group then
    /// fences a zombie, and only a timeout ends the transaction of a crashed process.
    pub(crate) has_id_per_process: bool,
}

impl Pipeline {
    /// Starts the members.
    pub(crate) fn start(&self, world: &World) -> Application {
        world.history.transactions(|log| {
            for partition in &self.input {
                let key = log.key(partition);
                log.events.push(Event::Pipeline { group: GROUP, key });
            }
        });
        let pipeline = self.clone();
        Application::start(world, MEMBERS, move |instance| Box::pin(pipeline.clone().run(instance)))
    }

    /// Writes to the input partitions in turn, until `stop` is signalled.
    pub(crate) fn start_input(
        &self,
        history: &History,
        cluster: &Cluster,
        stop: &StopSignal,
    ) -> JoinHandle<Result<()>> {
        let (history, input, stop) = (history.clone(), self.input.clone(), stop.clone());
        let options = ProducerOptions {
            ack_timeout: Duration::from_secs(2),
            delivery_timeout: DELIVERY_TIMEOUT,
            block_max: DELIVERY_TIMEOUT,
            ..ProducerOptions::default()
        };
        let producer = Producer::new(cluster.clone(), options);
        entity::spawn_as("input writer", async move {
            let mut pending = Vec::new();
            while !stop.is_stopped() {
                for to in &input {
                    let (key, value) = history.transactions(|log| {
                        let (key, value) = (log.key(to), log.new_value());
                        log.events.push(Event::PlainSend { key, value });
                        (key, value)
                    });
                    let record = ProducerRecord::new(to.topic.clone(), encode(value));
                    pending.push((
                        key,
                        value,
                        producer.queue(record.with_partition(to.partition)).await?,
                    ));
                }
                sleep_below(250).await;
            }
            for (key, value, delivery) in pending {
                let offset =
                    delivery.delivery().await?.offset.map(|offset| jepsen::Offset(offset.0));
                history
                    .transactions(|log| log.events.push(Event::Acknowledge { key, value, offset }));
            }
            Ok(())
        })
    }

    /// Waits until the group's committed offsets have reached the end of the input.
    pub(crate) async fn wait_for_consumption(&self, cluster: &Cluster) -> Result<()> {
        let ends = ends(cluster, &self.input).await?;
        // With this setting, each write of a transaction waits for the followers' fetches to expire.
        let slowdown = if choices::has_made("replica.fetch.min.bytes") { 4 } else { 1 };
        let deadline = Instant::now() + CATCH_UP_TIME_MAX * slowdown;
        loop {
            let committed = committed_offsets(cluster).await?;
            if ends
                .iter()
                .all(|(at, end)| committed.get(at).is_some_and(|next| next.offset == *end))
            {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "the input ends at {ends:?}, but the group is at {committed:?}"
            );
            sleep(POLL_TIME_MAX).await;
        }
    }

    /// Records the group's final offsets. No transaction may be open.
    pub(crate) async fn record_final_offsets(
        &self,
        history: &History,
        cluster: &Cluster,
    ) -> Result<()> {
        let committed = committed_offsets(cluster).await?;
        history.transactions(|log| {
            for partition in &self.input {
                let offset = committed.get(partition).map(|next| jepsen::Offset(next.offset.0));
                let key = log.key(partition);
                log.events.push(Event::FinalOffset { group: GROUP, key, offset });
            }
        });
        Ok(())
    }

    async fn run(self, Instance { world, slot, restarts, healed, stop }: Instance) -> Result<()> {
        let id = match self.has_id_per_process {
            true => format!("copier-{slot}-{restarts}"),
            false => format!("copier-{slot}"),
        };
        let (cluster, options) = (world.client().await?, self.protocols.options(&id));
        let mut consumer = GroupConsumer::new(cluster.clone(), self.group_options());
        consumer.subscribe([self.input[0].topic.clone()]);
        let mut records = next_records(&mut consumer, &stop).await?;
        // Only now, because an idle id may expire in less time than it takes to join the group.
        let mut producer = RecordedProducer::init(&world.history, cluster, options).await?;
        while !records.is_empty() {
            let mut transaction = producer.begin()?;
            for record in &records {
                self.transform(&world.history, record, &mut transaction).await;
            }
            // A rebalance may happen while the offsets are unsent, and while they are pending.
            let is_disrupted = |chance| !healed.is_stopped() && task_rng().gen_bool(chance);
            sleep_below(if is_disrupted(0.03) { 3_000 } else { 30 }).await;
            transaction.send_offsets(GROUP, consumer.group_metadata(), &consumer.positions()).await;
            sleep_below(if is_disrupted(0.03) { 3_000 } else { 30 }).await;
            let has_committed = match is_disrupted(0.15) {
                true => transaction.abort().await.map(|()| false)?,
                false => transaction.commit().await?,
            };
            if !has_committed {
                consumer.rewind_to_committed().await?;
            }
            records = next_records(&mut consumer, &stop).await?;
        }
        Ok(consumer.close().await?)
    }

    /// Sends the output of a record to one or two partitions.
    async fn transform(
        &self,
        history: &History,
        record: &ConsumerRecord,
        transaction: &mut Transaction<'_>,
    ) {
        let key = history.transactions(|log| log.key(&record.partition));
        let source = Source::new(GROUP, key, decode(record).value);
        let count = task_rng().gen_range(1..=2);
        for to in self.output.choose_multiple(&mut task_rng(), count) {
            transaction.send(to, Some(source)).await;
        }
    }

    fn group_options(&self) -> GroupOptions {
        self.rebalancing.options(GroupOptions {
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: SESSION_TIMEOUT / 6,
            max_poll_interval: SESSION_TIMEOUT,
            auto_commit: None,
            consumer: ConsumerOptions {
                isolation: Isolation::ReadCommitted,
                offset_reset: OffsetReset::Earliest,
                poll_records_max: task_rng().gen_range(3..30),
                ..ConsumerOptions::kafka_defaults()
            },
            ..GroupOptions::new(GROUP_ID)
        })
    }
}

/// Polls until there are records. Returns none once `stop` is signalled.
async fn next_records(
    consumer: &mut GroupConsumer,
    stop: &StopSignal,
) -> Result<Vec<ConsumerRecord>> {
    let mut records = Vec::new();
    while records.is_empty() && !stop.is_stopped() {
        records = consumer.poll(POLL_TIME_MAX).await?;
    }
    Ok(records)
}

pub(crate) async fn committed_offsets(cluster: &Cluster) -> Result<Offsets> {
    let admin = Admin::new(cluster.clone());
    admin
        .list_consumer_group_offsets(&GROUP_ID.into())
        .await
        .context("fetching the group's offsets")
}
