//! `ottla perf consume`: measures consume throughput.

use std::{cell::Cell, collections::BTreeMap, time::Duration};

use clap::Args;
use client::{Admin, Cluster, Consumer, ConsumerOptions, Isolation, OffsetReset, OffsetSpec};
use protocol::{Offset, TopicPartition};
use tokio::time::Instant;

use super::{
    cpu,
    options::Limits,
    pacer::StopFlag,
    report::{self, ConsumeReport, Throughput},
    watch::{Volume, each_second, watch},
};
use crate::{
    Context, Error,
    advice::describe_topic,
    connect::{Connect, TopicArgument},
    output::Output,
    time::duration,
};

/// The timeout of one poll, which bounds the delay until a stop is noticed.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of records per poll. It is large, so that per-call overhead is negligible.
const POLL_RECORDS_MAX: usize = 10_000;

const EXAMPLES: &str = "\
Examples:
  Throughput over all existing records:
    ottla perf consume load
  Only new records, for one minute:
    ottla perf consume load --from-end --duration 1m
  The first million records, as JSON:
    ottla perf consume load -n 1000000 -o json";

/// Consumes records, and reports the throughput.
///
/// Without limits, it reads the records that exist at the start, or reads for ten seconds with
/// --from-end.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Consume {
    #[command(flatten)]
    topic: TopicArgument,
    /// Start at the end of each partition, instead of at the earliest record.
    #[arg(long)]
    from_end: bool,
    #[command(flatten)]
    amount: Limits,
    /// Stop when no record has arrived for this long.
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s")]
    idle_timeout: Duration,
    /// Bytes that the broker waits for before it responds, for at most half a second.
    #[arg(long, value_name = "BYTES", default_value_t = ConsumerOptions::default().min_bytes)]
    fetch_min_bytes: i32,
    /// Maximum bytes per partition in one fetch response.
    #[arg(
        long,
        visible_alias = "fetch-size",
        value_name = "BYTES",
        default_value_t = ConsumerOptions::default().partition_max_bytes
    )]
    partition_max_bytes: i32,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// A consumer and its stop conditions.
struct ConsumeRun {
    consumer: Consumer,
    count: u64,
    until: Option<Instant>,
    /// The end offsets of the unfinished partitions, if the run stops at the end offsets.
    ends: Option<BTreeMap<TopicPartition, Offset>>,
    idle_timeout: Duration,
    stop_flag: StopFlag,
}

/// The arrival times of the first and the last record.
#[derive(Clone, Copy, Debug, Default)]
struct ArrivalTimes {
    first: Option<Instant>,
    last: Option<Instant>,
}

impl Consume {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let partitions = self.partitions(&cluster).await?;
            let ends = self.ends(&cluster, &partitions).await?;
            Ok((cluster, partitions, ends))
        };
        let (cluster, partitions, ends) = self.connect.within(setup).await?;
        let stop_flag = StopFlag::default();
        let spec = if self.from_end { OffsetSpec::End } else { OffsetSpec::Beginning };

        let (start, cpu_start) = (Instant::now(), cpu::process_time());
        let mut consumer = Consumer::new(cluster.clone(), self.options());
        consumer.assign(partitions.iter().cloned());
        for partition in &partitions {
            consumer.seek(partition, spec)?;
        }
        let reading = ConsumeRun {
            consumer,
            count: self.amount.count.unwrap_or(u64::MAX),
            until: self.duration().map(|duration| start + duration),
            ends,
            idle_timeout: self.idle_timeout,
            stop_flag: stop_flag.clone(),
        };
        let (volume, times) = (Cell::default(), Cell::default());
        let read = async { Ok(reading.read(&volume, &times).await?) };
        let read = Box::pin(self.connect.while_reachable(&cluster, read));
        let result = watch(&mut context, &stop_flag, each_second(|| volume.get()), read).await;

        let ArrivalTimes { first, last } = times.get();
        let (Volume { records, bytes }, elapsed) = (volume.get(), last.map(|last| last - start));
        let cpu = cpu::process_time().saturating_sub(cpu_start);
        let first = first.map(|first| u64::try_from((first - start).as_micros()));
        let report = ConsumeReport {
            topic: self.topic.name().to_string(),
            partitions: partitions.len(),
            throughput: Throughput::new(records, bytes, elapsed.unwrap_or_default(), cpu),
            first_record_us: first.map(|micros| micros.unwrap_or(u64::MAX)),
            interrupted: stop_flag.is_set(),
        };
        report::print(&report, &self.output, &mut *context.output)?;
        result.unwrap_or(Ok(()))?;
        stop_flag.result()
    }

    async fn partitions(&self, cluster: &Cluster) -> Result<Vec<TopicPartition>, Error> {
        let topic = describe_topic(&Admin::new(cluster.clone()), &self.topic.name()).await?;
        let at =
            |partition: &_| TopicPartition { topic: topic.name.clone(), partition: *partition };
        Ok(topic.partitions.keys().map(at).collect())
    }

    /// The partitions' end offsets, if no other limit is set.
    async fn ends(
        &self,
        cluster: &Cluster,
        partitions: &[TopicPartition],
    ) -> Result<Option<BTreeMap<TopicPartition, Offset>>, Error> {
        if self.from_end || self.amount.count.is_some() || self.amount.duration.is_some() {
            return Ok(None);
        }
        let specs =
            partitions.iter().map(|partition| (partition.clone(), OffsetSpec::End)).collect();
        let ends = Admin::new(cluster.clone()).list_offsets(&specs, Isolation::default()).await?;
        let ends = ends.into_iter();
        Ok(Some(ends.filter_map(|(partition, end)| Some((partition, end.offset?))).collect()))
    }

    fn duration(&self) -> Option<Duration> {
        if self.from_end { self.amount.duration_or_default() } else { self.amount.duration }
    }

    fn options(&self) -> ConsumerOptions {
        ConsumerOptions {
            offset_reset: OffsetReset::Earliest,
            min_bytes: self.fetch_min_bytes,
            partition_max_bytes: self.partition_max_bytes,
            poll_records_max: POLL_RECORDS_MAX,
            ..ConsumerOptions::default()
        }
    }
}

impl ConsumeRun {
    async fn read(
        mut self,
        volume: &Cell<Volume>,
        times: &Cell<ArrivalTimes>,
    ) -> Result<(), client::Error> {
        let mut idle_since = Instant::now();
        while !self.is_finished(volume.get().records).await? {
            let records = self.consumer.poll(POLL_TIMEOUT).await?;
            let now = Instant::now();
            if records.is_empty() {
                if now - idle_since >= self.idle_timeout {
                    return Ok(());
                }
                continue;
            }
            idle_since = now;
            let mut total = volume.get();
            let remaining = usize::try_from(self.count - total.records).unwrap_or(usize::MAX);
            for record in records.iter().take(remaining) {
                let parts = [&record.key, &record.value].into_iter().flatten();
                let size = parts.map(|part| part.len()).sum::<usize>();
                total.records += 1;
                total.bytes += u64::try_from(size).unwrap_or(u64::MAX);
            }
            volume.set(total);
            times.set(ArrivalTimes { first: times.get().first.or(Some(now)), last: Some(now) });
        }
        Ok(())
    }

    async fn is_finished(&mut self, records: u64) -> Result<bool, client::Error> {
        let is_past_deadline = self.until.is_some_and(|until| Instant::now() >= until);
        if is_past_deadline || self.stop_flag.is_set() || records >= self.count {
            return Ok(true);
        }
        let Some(ends) = &mut self.ends else { return Ok(false) };
        let mut reached = Vec::new();
        for (partition, end) in ends.iter() {
            if self.consumer.position(partition).await? >= *end {
                reached.push(partition.clone());
            }
        }
        for partition in reached {
            ends.remove(&partition);
        }
        Ok(ends.is_empty())
    }
}
