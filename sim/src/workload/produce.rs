//! Producer workloads. Each writer sends numbered records and tracks their acknowledgements.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Acks, Delivery, ProducerOptions, ProducerRecord, partitioner::partition_of};
use protocol::{Offset, Timestamp, TopicPartition, records::Compression, sync::Mutex};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{StopSignal, sender::Sender};
use crate::{
    entity::{self, Rng, task_rng},
    trace::now,
    world::World,
};

/// The maximum number of records in flight for one writer.
const IN_FLIGHT_MAX: usize = 40;

/// The time limit for a writer's last results once faults have ended. It covers detecting and
/// retrying a lost request.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(20);

/// How long an acks=0 record may be in flight on a healthy network.
const ARRIVAL_TIME: Duration = Duration::from_secs(1);

/// The configuration of a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Writer {
    /// Identifies the writer in its records.
    pub(crate) number: u32,
    /// The producer's `acks`.
    pub(crate) acks: Acks,
    /// The producer's `enable.idempotence`.
    pub(crate) is_idempotent: bool,
    /// How it chooses partitions.
    pub(crate) addressing: Addressing,
    /// The compression of its batches.
    pub(crate) compression: Compression,
    /// The producer's `linger.ms`.
    pub(crate) linger: Duration,
    /// The producer's `delivery.timeout.ms`.
    pub(crate) delivery_timeout: Duration,
}

impl Writer {
    /// An idempotent acks=all writer with a long delivery timeout and explicit partitions.
    pub(crate) const SAFE: Self = Self {
        number: 1,
        acks: Acks::All,
        is_idempotent: true,
        addressing: Addressing::Explicit,
        compression: Compression::None,
        linger: Duration::from_millis(5),
        delivery_timeout: Duration::from_secs(120),
    };
}

/// How a writer chooses the partition of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// The record names its partition.
    Explicit,
    /// The record's key determines the partition.
    Keyed,
    /// The client's partitioner chooses.
    Anywhere,
}

/// The unique prefix of a record's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordId {
    /// The writer's number.
    pub(crate) writer: u32,
    /// The record's number, counted per writer.
    pub(crate) number: u64,
}

impl RecordId {
    /// Parses the prefix of a value.
    #[must_use]
    pub(crate) fn of(value: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(value).ok()?;
        let (writer, rest) = text.split_once('/')?;
        let (number, _) = rest.split_once(' ')?;
        Some(Self { writer: writer.parse().ok()?, number: number.parse().ok()? })
    }

    fn value(self, padding: usize) -> Bytes {
        format!("{self} {}", ".".repeat(padding)).into()
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.writer, self.number)
    }
}

/// A record that was sent.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    /// The writer that sent it.
    pub(crate) writer: Writer,
    /// The record.
    pub(crate) record: ProducerRecord,
    /// The expected partition, or `None` if the client's partitioner chooses.
    pub(crate) partition: Option<TopicPartition>,
    /// `None` until the record is acknowledged. Such a record may still be in the log, now or
    /// later.
    pub(crate) acknowledged: Option<Acknowledged>,
}

/// The acknowledgement of a record.
#[derive(Clone, Debug)]
pub(crate) struct Acknowledged {
    /// The record's partition.
    pub(crate) partition: TopicPartition,
    /// The record's offset. `None` with acks=0, or for a duplicate whose offset the broker no
    /// longer has.
    pub(crate) offset: Option<Offset>,
    /// The record's timestamp.
    pub(crate) timestamp: Timestamp,
    /// The time at which the acknowledgement arrived.
    pub(crate) at: Duration,
    /// The number of power losses that the broker had had when it acknowledged, if known.
    pub(crate) power_losses: Option<u32>,
}

/// All records that were sent.
pub(crate) type Sends = BTreeMap<RecordId, Sent>;

/// The running writers.
#[derive(Debug)]
pub(crate) struct ProducerWorkload {
    sends: Arc<Mutex<Sends>>,
    tasks: Vec<JoinHandle<Result<()>>>,
}

impl ProducerWorkload {
    /// Starts writers, which run until `stop` is signalled.
    #[must_use]
    pub(crate) fn start(
        world: &World,
        partitions: &[TopicPartition],
        writers: &[Writer],
        stop: &StopSignal,
    ) -> Self {
        let sends = Arc::default();
        let start = |writer: &Writer| {
            let task = WriterTask {
                world: world.clone(),
                writer: *writer,
                sends: Arc::clone(&sends),
                in_flight: Arc::default(),
            };
            entity::spawn_as(
                &format!("writer {}", writer.number),
                task.run(partitions.to_vec(), stop.clone()),
            )
        };
        let tasks = writers.iter().map(start).collect();
        Self { sends, tasks }
    }

    /// The number of records acknowledged so far.
    #[must_use]
    pub(crate) fn acknowledged(&self) -> usize {
        let sends = self.sends.lock();
        sends.values().filter(|sent| sent.acknowledged.is_some()).count()
    }

    /// Waits for the writers to end after the stop signal, and returns their records.
    ///
    /// # Errors
    /// A writer fails, or still waits for a response although the faults have ended.
    pub(crate) async fn finish(self) -> Result<Sends> {
        for task in self.tasks {
            let ended =
                timeout(SETTLE_TIME_MAX, task).await.context("timed out waiting for a writer")?;
            ended.context("a writer was cancelled")??;
        }
        // Let acks=0 records arrive, so that the logs no longer grow when they are read.
        sleep(ARRIVAL_TIME).await;
        Ok(std::mem::take(&mut self.sends.lock()))
    }
}

#[derive(Clone)]
struct WriterTask {
    world: World,
    writer: Writer,
    sends: Arc<Mutex<Sends>>,
    in_flight: Arc<()>,
}

impl WriterTask {
    async fn run(self, partitions: Vec<TopicPartition>, stop: StopSignal) -> Result<()> {
        let options = ProducerOptions {
            acks: self.writer.acks,
            idempotence: self.writer.is_idempotent,
            compression: self.writer.compression,
            linger: self.writer.linger,
            delivery_timeout: self.writer.delivery_timeout,
            ack_timeout: Duration::from_secs(3),
            batch_bytes: 4 << 10,
            ..ProducerOptions::default()
        };
        let sender = Sender::new(&self.world.history, self.world.client().await?, options);
        let mut number = 0;
        while !stop.is_stopped() {
            let id = RecordId { writer: self.writer.number, number };
            self.send(&sender, id, &partitions).await;
            number += 1;
            sleep(next_delay()).await;
            while Arc::strong_count(&self.in_flight) > IN_FLIGHT_MAX && !stop.is_stopped() {
                sleep(Duration::from_millis(10)).await;
            }
        }
        sender.flush().await;
        while Arc::strong_count(&self.in_flight) > 1 {
            sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    async fn send(&self, sender: &Sender, id: RecordId, partitions: &[TopicPartition]) {
        let (record, partition) = self.writer.record(id, partitions);
        let sent = Sent {
            writer: self.writer,
            record: record.clone(),
            partition: partition.clone(),
            acknowledged: None,
        };
        self.sends.lock().insert(id, sent);
        match sender.queue(record, partition).await {
            Err(error) => self.world.trace.note(format_args!("{id} not queued: {error}")),
            Ok(sending) => {
                let this = self.clone();
                entity::spawn(async move { this.record_result(id, sending.delivery().await) });
            }
        }
    }

    fn record_result(&self, id: RecordId, result: Result<Delivery, client::Error>) {
        let World { trace, .. } = &self.world;
        match result {
            Err(error) => trace.note(format_args!("{id} failed: {error}")),
            Ok(Delivery { topic, partition, offset, timestamp }) => {
                let partition = TopicPartition { topic, partition };
                trace.note(format_args!(
                    "{id} acknowledged at {:?} of {partition}",
                    offset.map(|o| o.0)
                ));
                let power_losses = self.world.power_losses_of_sender();
                let acknowledged =
                    Acknowledged { partition, offset, timestamp, at: now(), power_losses };
                let mut sends = self.sends.lock();
                let sent = sends.get_mut(&id).expect("the record was inserted before it was sent");
                sent.acknowledged = Some(acknowledged);
            }
        }
    }
}

impl Writer {
    /// Builds a record, and returns it with its expected partition.
    fn record(
        &self,
        id: RecordId,
        partitions: &[TopicPartition],
    ) -> (ProducerRecord, Option<TopicPartition>) {
        let mut rng = task_rng();
        let padding = if rng.gen_bool(0.02) { 5_000 } else { 300 };
        let value = id.value(rng.gen_range(0..padding));
        let mut record = ProducerRecord::new(partitions[0].topic.clone(), value);
        if rng.gen_bool(0.1) {
            let value = Some(Bytes::from(id.to_string()));
            record.headers.push(("id".to_owned(), value));
        }
        match self.addressing {
            Addressing::Explicit => {
                let partition = &partitions[rng.gen_range(0..partitions.len())];
                (record.with_partition(partition.partition), Some(partition.clone()))
            }
            Addressing::Keyed => {
                let key = format!("truck-{}", rng.gen_range(0..20));
                let index = partition_of(key.as_bytes(), partitions.len());
                let partition = partitions.iter().find(|at| at.partition == index).cloned();
                (record.with_key(key), partition)
            }
            Addressing::Anywhere => (record, None),
        }
    }
}

/// The delay before the next record: mostly bursts, with occasional longer gaps.
fn next_delay() -> Duration {
    let mut rng = task_rng();
    let millis = if rng.gen_bool(0.1) { rng.gen_range(20..300) } else { rng.gen_range(1..8) };
    Duration::from_millis(millis)
}
