//! `ottla perf produce`: measures produce throughput, or latency at a given rate.

use std::{num::NonZeroU64, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use client::{Producer, ProducerRecord, env::SystemEntropy};
use futures_util::future::try_join_all;
use protocol::{TopicName, sync::Mutex};
use tokio::time::Instant;

use super::{
    cpu, files,
    generator::generate,
    options::{Limits, Rate, TopicCreation, rate},
    pacer::{Pacer, StopFlag},
    payload::{PAYLOAD_FILE_BYTES_MAX, Payload},
    produce_stats::ProduceStats,
    report::{self, ProduceReport, Throughput},
    schedule::{Schedule, share},
    watch::{each_second, watch},
};
use crate::{
    Context, Error,
    connect::{Connect, TopicArgument},
    output::Output,
    producer_flags::ProducerFlags,
};

const EXAMPLES: &str = "\
Examples:
  Maximum throughput over 10 s, with records of 1000 bytes:
    ottla perf produce load --create --partitions 6
  Acknowledgement latency at 5000 records a second, for a minute:
    ottla perf produce load --rate 5000 --duration 1m --linger 0
  The lines of a file, compressed, by four producers, as JSON:
    ottla perf produce load -n 1000000 --payload-file events.json -z zstd --producers 4 -o json";

/// Produces at full speed or at a fixed rate, and reports throughput and latency.
///
/// With --rate, latency is measured from the time at which a record was due, even if it was sent
/// later. This avoids coordinated omission when the cluster slows the producer down.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Produce {
    #[command(flatten)]
    topic: TopicArgument,
    #[command(flatten)]
    creation: TopicCreation,
    #[command(flatten)]
    amount: Limits,
    /// Records per second, across all producers; max = no limit.
    #[arg(
        long,
        visible_alias = "throughput",
        value_name = "N",
        value_parser = rate,
        default_value = "max",
        allow_negative_numbers = true
    )]
    rate: Rate,
    /// Size of a record's value, which is random bytes.
    #[arg(long, short = 's', value_name = "BYTES", default_value_t = 1000)]
    record_size: usize,
    /// Send the lines of this file, round robin, instead of random bytes.
    #[arg(long, value_name = "FILE", conflicts_with = "record_size")]
    payload_file: Option<PathBuf>,
    /// Number of producers, each with its own connections.
    #[arg(long, value_name = "N", default_value = "1")]
    producers: NonZeroU64,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    sending: ProducerFlags,
}

impl Produce {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let options = self.sending.options(self.connect.timeout.explicit())?;
        let payload = self.payload()?;
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let topic = self.creation.topic(&cluster, self.topic.name()).await?.name;
            Ok((cluster, topic))
        };
        let (cluster, topic) = self.connect.within(setup).await?;

        let stats = Arc::new(Mutex::new(ProduceStats::new()));
        let stop_flag = StopFlag::default();
        let (start, cpu_start) = (Instant::now(), cpu::process_time());
        let producers = (0..self.producers.get()).map(|index| {
            let pacer = self.pacer(index, start, &stop_flag);
            let producer = Producer::new(cluster.clone(), options.clone());
            let load = run_producer(producer, pacer, topic.clone(), payload.clone(), stats.clone());
            tokio::spawn(load)
        });
        let producers = try_join_all(producers.collect::<Vec<_>>());
        let stats = || stats.lock();
        let line = each_second(|| stats().acknowledged);
        let joined = watch(&mut context, &stop_flag, line, producers).await;

        let stats = stats();
        let report = self.report(&stats, &topic, start, cpu_start, stop_flag.is_set());
        report::print(&report, &self.output, &mut *context.output)?;
        let results =
            joined.into_iter().flat_map(|joined| joined.expect("a producer task panicked"));
        results.collect::<Result<(), _>>()?;
        stats.first_error.clone().map_or(Ok(()), Err)?;
        stop_flag.result()
    }

    fn payload(&self) -> Result<Payload, Error> {
        let Some(path) = &self.payload_file else {
            return Ok(Payload::random(self.record_size, &SystemEntropy));
        };
        let file = files::read_start(path, PAYLOAD_FILE_BYTES_MAX)?;
        let empty = || Error::Usage(format!("--payload-file {} is empty", path.display()));
        Payload::lines(file).ok_or_else(empty)
    }

    fn pacer(&self, producer: u64, start: Instant, stop_flag: &StopFlag) -> Pacer {
        let duration = self.amount.duration_or_default();
        let count = self.amount.count.unwrap_or(u64::MAX);
        let count = share(count, producer, self.producers);
        let Rate(Some(rate)) = self.rate else {
            let until = duration.map(|duration| start + duration);
            return Pacer::Unthrottled { next: 0, count, until, stop_flag: stop_flag.clone() };
        };
        let schedule = Schedule::new(rate, producer, self.producers);
        let due = duration.map_or(u64::MAX, |duration| schedule.due_before(duration));
        Pacer::scheduled(start, schedule, count.min(due), stop_flag.clone())
    }

    fn report(
        &self,
        stats: &ProduceStats,
        topic: &TopicName,
        start: Instant,
        cpu_start: Duration,
        interrupted: bool,
    ) -> ProduceReport {
        let elapsed = stats.elapsed(start);
        let cpu = cpu::process_time().saturating_sub(cpu_start);
        let acknowledged = stats.acknowledged;
        let sent = stats.send_latencies.percentiles();
        ProduceReport {
            topic: topic.to_string(),
            throughput: Throughput::new(acknowledged.records, acknowledged.bytes, elapsed, cpu),
            failed: stats.failed,
            sent: sent.filter(|_| self.rate.0.is_some()),
            acknowledged: stats.ack_latencies.percentiles(),
            interrupted,
        }
    }
}

/// Runs one producer's share of the load.
async fn run_producer(
    producer: Producer,
    pacer: Pacer,
    topic: TopicName,
    payload: Payload,
    stats: Arc<Mutex<ProduceStats>>,
) -> Result<(), client::Error> {
    let record = |number, _due| ProducerRecord::new(topic.clone(), payload.value(number));
    let on_completed = move |completed: Vec<_>| {
        stats.lock().record_all(&completed);
    };
    generate(&producer, pacer, record, on_completed).await
}
