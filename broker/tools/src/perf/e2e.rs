//! `ottla perf e2e`: measures end-to-end latency from a producer to a consumer.

use std::{num::NonZeroU64, sync::Arc, time::Duration};

use clap::Args;
use client::{
    Cluster, Consumer, ConsumerOptions, OffsetReset, OffsetSpec, Producer, ProducerRecord,
    env::{Entropy as _, SystemEntropy},
    metadata_cache::Topic,
};
use futures_util::future::try_join;
use protocol::{TopicName, TopicPartition, sync::Mutex};
use tokio::{sync::oneshot, time::Instant};

use super::{
    cpu,
    generator::{CompletedRecord, generate},
    latencies::Latencies,
    options::{Limits, TopicCreation, steady_rate},
    pacer::{Pacer, StopFlag},
    payload::{Payload, Stamp},
    produce_stats::ProduceStats,
    report::{self, EndToEndReport, Throughput},
    schedule::Schedule,
    tally::Tally,
    watch::{each_second, watch},
};
use crate::{
    Context, Error,
    connect::{Connect, TopicArgument},
    output::Output,
    producer_flags::ProducerFlags,
};

/// The timeout of one poll, which bounds the delay until the end of the run is noticed.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// An acknowledged record counts as lost if it is still missing this long after the last
/// acknowledgement or receipt.
const LOST_AFTER: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "\
Examples:
  A thousand records a second for ten seconds:
    ottla perf e2e load --create
  Ten thousand a second, for a minute, acknowledged by the leader alone:
    ottla perf e2e load --rate 10000 --duration 1m --acks 1";

/// Produces at a fixed rate, consumes concurrently, and reports the latencies.
///
/// Latency is measured from the time at which a record was due, even if it was sent later. Lost and
/// duplicated records are counted.
#[derive(Debug, Args)]
// Linger defaults to 0, so that the latency is the cluster's and not the batching delay.
#[command(after_help = EXAMPLES, mut_arg("linger", |linger| linger.default_value("0")))]
pub(super) struct E2e {
    #[command(flatten)]
    topic: TopicArgument,
    #[command(flatten)]
    creation: TopicCreation,
    #[command(flatten)]
    amount: Limits,
    /// Records per second.
    #[arg(
        long,
        visible_alias = "throughput",
        value_name = "N",
        value_parser = steady_rate,
        default_value = "1000"
    )]
    rate: NonZeroU64,
    /// Size of a record's value: a 24-byte identifier, followed by random bytes.
    #[arg(
        long,
        short = 's',
        value_name = "BYTES",
        default_value_t = 100,
        value_parser = record_size
    )]
    record_size: usize,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    sending: ProducerFlags,
}

const _: () = assert!(Stamp::SIZE == 24, "the help text states this size");

/// The measurements of the producer and the consumer.
struct Results {
    sent: ProduceStats,
    receive_latencies: Latencies,
    tally: Tally,
    /// The time of the latest acknowledgement or receipt.
    last_at: Instant,
}

type Shared = Arc<Mutex<Results>>;

/// One run. Its records carry its id.
#[derive(Clone, Copy, Debug)]
struct Run {
    id: u64,
    start: Instant,
}

impl E2e {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let options = self.sending.options(self.connect.timeout.explicit())?;
        let payload = Payload::random(self.record_size, &SystemEntropy);
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let topic = self.creation.topic(&cluster, self.topic.name()).await?;
            let consumer = consumer_at_the_end(&cluster, &topic).await?;
            Ok((cluster, topic, consumer))
        };
        let (cluster, topic, consumer) = self.connect.within(setup).await?;
        let producer = Producer::new(cluster, options);

        let (run, cpu_start) =
            (Run { id: SystemEntropy.number(), start: Instant::now() }, cpu::process_time());
        let results = Arc::new(Mutex::new(Results {
            sent: ProduceStats::new(),
            receive_latencies: Latencies::new(),
            tally: Tally::default(),
            last_at: run.start,
        }));
        let stop_flag = StopFlag::default();
        let pacer = self.turns(run.start, &stop_flag);
        let (sending, sent) = oneshot::channel();
        let producing = produce(producer, pacer, topic.name.clone(), payload, run, results.clone());
        let producing = tokio::spawn(async move {
            let result = producing.await;
            drop(sending);
            result
        });
        let consuming = tokio::spawn(consume(consumer, run, results.clone(), sent));
        let line = each_second(|| results.lock().sent.acknowledged);
        let both = try_join(producing, consuming);
        let joined = watch(&mut context, &stop_flag, line, both).await;

        let results = results.lock();
        let report = report(&results, &topic.name, run.start, cpu_start, stop_flag.is_set());
        report::print(&report, &self.output, &mut *context.output)?;
        if let Some(joined) = joined {
            let (produced, consumed) = joined.expect("the producer or consumer task panicked");
            produced?;
            consumed?;
        }
        results.sent.first_error.clone().map_or(Ok(()), Err)?;
        stop_flag.result()
    }

    fn turns(&self, start: Instant, stop_flag: &StopFlag) -> Pacer {
        let schedule = Schedule::new(self.rate, 0, NonZeroU64::MIN);
        let duration = self.amount.duration_or_default();
        let due = duration.map_or(u64::MAX, |duration| schedule.due_before(duration));
        let count = self.amount.count.unwrap_or(u64::MAX).min(due);
        Pacer::scheduled(start, schedule, count, stop_flag.clone())
    }
}

/// A consumer positioned at the end of every partition.
async fn consumer_at_the_end(cluster: &Cluster, topic: &Topic) -> Result<Consumer, Error> {
    let options =
        ConsumerOptions { offset_reset: OffsetReset::Earliest, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(cluster.clone(), options);
    let at = |partition: &_| TopicPartition { topic: topic.name.clone(), partition: *partition };
    let partitions: Vec<_> = topic.partitions.keys().map(at).collect();
    consumer.assign(partitions.iter().cloned());
    for partition in &partitions {
        consumer.seek(partition, OffsetSpec::End)?;
    }
    for partition in &partitions {
        consumer.position(partition).await?;
    }
    Ok(consumer)
}

async fn produce(
    producer: Producer,
    pacer: Pacer,
    topic: TopicName,
    payload: Payload,
    run: Run,
    results: Shared,
) -> Result<(), client::Error> {
    let record = |sequence, due: Instant| {
        let stamp = Stamp { run: run.id, sequence, due: due - run.start };
        ProducerRecord::new(topic.clone(), stamp.overwrite_prefix(&payload.value(sequence)))
    };
    let on_completed = move |completed: Vec<CompletedRecord>| {
        let mut results = results.lock();
        results.sent.record_all(&completed);
        for record in completed.iter().filter(|record| record.result.is_ok()) {
            results.tally.acknowledged(record.number);
            results.last_at = results.last_at.max(record.acknowledged);
        }
    };
    generate(&producer, pacer, record, on_completed).await
}

/// Consumes until all records are sent, and each has been received or counts as lost.
async fn consume(
    mut consumer: Consumer,
    run: Run,
    results: Shared,
    mut sent: oneshot::Receiver<()>,
) -> Result<(), client::Error> {
    loop {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        let now = Instant::now();
        let is_all_sent = sent.try_recv() == Err(oneshot::error::TryRecvError::Closed);
        let mut results = results.lock();
        let values = records.iter().filter_map(|record| record.value.as_deref());
        for stamp in values.filter_map(|value| Stamp::parse(run.id, value)) {
            results.tally.received(stamp.sequence);
            results.receive_latencies.record(now.saturating_duration_since(run.start + stamp.due));
            results.last_at = now;
        }
        let has_timed_out = now - results.last_at >= LOST_AFTER;
        if is_all_sent && (results.tally.missing() == 0 || has_timed_out) {
            return Ok(());
        }
    }
}

fn record_size(text: &str) -> Result<usize, String> {
    let size = text.parse().ok().filter(|size| *size >= Stamp::SIZE);
    size.ok_or_else(|| format!("expected a number of bytes, at least {}", Stamp::SIZE))
}

fn report(
    results: &Results,
    topic: &TopicName,
    start: Instant,
    cpu_start: Duration,
    interrupted: bool,
) -> EndToEndReport {
    let sent = &results.sent;
    let cpu = cpu::process_time().saturating_sub(cpu_start);
    let elapsed = sent.elapsed(start);
    EndToEndReport {
        topic: topic.to_string(),
        throughput: Throughput::new(
            sent.acknowledged.records,
            sent.acknowledged.bytes,
            elapsed,
            cpu,
        ),
        failed: sent.failed,
        lost: results.tally.missing(),
        duplicated: results.tally.duplicated(),
        sent: sent.send_latencies.percentiles(),
        acknowledged: sent.ack_latencies.percentiles(),
        received: results.receive_latencies.percentiles(),
        interrupted,
    }
}
