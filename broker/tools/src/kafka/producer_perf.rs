//! `kafka-producer-perf-test`, on the pacer and the result collector of `ottla perf produce`.
//!
//! As in Kafka, a record's latency counts from the call that sends it, not from its due time.

mod records;
mod stats;

use std::{future, mem, num::NonZeroU64, sync::Arc, time::Duration};

use clap::Args;
use client::{
    Cluster, Producer, ProducerOptions, ProducerRecord, TransactionError, TransactionOptions,
    TransactionalProducer,
    env::{Entropy as _, SystemEntropy},
    producer::DeliveryFuture,
};
use protocol::sync::Mutex;
use tokio::{
    select,
    time::{Instant, sleep},
};

use self::{
    records::{RecordFlags, Records},
    stats::Stats,
};
use super::{connection::Connection, console_producer, text::message};
use crate::{
    Context, Error,
    perf::{
        generator::{CompletedRecord, InFlightRecord, spawn_collector},
        pacer::{Pacer, StopFlag},
        schedule::Schedule,
    },
    produce::unless_stopped,
};

const TRANSACTION_DURATION_DEFAULT_MS: u64 = 3000;

/// A schedule has a whole rate, so a fractional one is a share of a rate this many times higher.
const RATE_SCALE: NonZeroU64 = NonZeroU64::new(1000).expect("the scale is positive");

#[derive(Debug, Args)]
#[command(mut_arg("bootstrap_server", |flag| flag.required(false)))]
pub struct ProducerPerf {
    #[command(flatten)]
    connection: Connection,
    /// The topic.
    #[arg(long)]
    topic: String,
    /// The number of records.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    num_records: u64,
    /// Records per second; -1 for no limit.
    #[arg(long, value_parser = throughput, allow_negative_numbers = true)]
    throughput: Throughput,
    #[command(flatten)]
    records: RecordFlags,
    /// Producer properties, such as bootstrap.servers=localhost:9092 acks=1.
    #[arg(long, alias = "producer-props", value_name = "KEY=VALUE", num_args = 1..)]
    command_property: Vec<String>,
    /// Send the records in transactions with this id.
    #[arg(long)]
    transactional_id: Option<String>,
    /// Send the records in transactions of this duration [default: 3000].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    transaction_duration_ms: Option<u64>,
    /// Print a second summary, without this many first records.
    #[arg(long, default_value_t = 0)]
    warmup_records: u64,
    /// Milliseconds between progress lines.
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(1..))]
    reporting_interval: u64,
    /// Has no effect: the Java client's metrics do not exist here.
    #[arg(long)]
    print_metrics: bool,
}

/// Records per second times [`RATE_SCALE`], or `None` for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Throughput(Option<NonZeroU64>);

#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn throughput(text: &str) -> Result<Throughput, String> {
    let invalid = || "expected records per second from 0.001, or -1 for no limit".to_owned();
    let rate: f64 = text.parse().map_err(|_| invalid())?;
    if rate < 0.0 {
        return Ok(Throughput(None));
    }

    let scaled = NonZeroU64::new((rate * RATE_SCALE.get() as f64).round() as u64);
    Ok(Throughput(Some(scaled.ok_or_else(invalid)?)))
}

/// The measurements of a run.
#[derive(Debug)]
struct Measurements {
    total: Stats,
    /// Since the last progress line.
    window: Stats,
    /// Of the records after the warmup, from the first of them.
    steady: Option<Stats>,
    /// The records that failed, and the error of the latest.
    failures: u64,
    latest_error: Option<client::Error>,
}

impl Measurements {
    fn add(&mut self, record: CompletedRecord, warmup_records: u64) {
        if let Err(error) = record.result {
            self.failures += 1;
            self.latest_error = Some(error);
            return;
        }

        let latency = record.acknowledged.saturating_duration_since(record.due);
        self.total.add(record.value_bytes, latency);
        self.window.add(record.value_bytes, latency);
        if warmup_records > 0 && record.number >= warmup_records {
            let steady = self.steady.get_or_insert_with(|| Stats::new(record.due));
            steady.add(record.value_bytes, latency);
        }
    }

    /// `None` if no record has failed.
    fn failure(&self) -> Option<String> {
        let error = self.latest_error.as_ref()?;
        Some(format!(
            "{} of the records failed, the latest with: {}",
            self.failures,
            message(error)
        ))
    }
}

impl ProducerPerf {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let stop = mem::replace(&mut context.stop, Box::pin(future::pending()));
        let stop_flag = StopFlag::default();
        let result = unless_stopped(stop, Box::pin(self.measure(&stop_flag, &mut context))).await;

        // Otherwise the pacer's thread would sleep until the next record is due.
        stop_flag.stop();
        result
    }

    async fn measure(&self, stop_flag: &StopFlag, context: &mut Context) -> Result<(), Error> {
        let warmup_records = self.warmup_records;
        if warmup_records >= self.num_records {
            return Err(Error::Usage("--warmup-records must be below --num-records".to_owned()));
        }
        context.warn_of_ignored(&[("--print-metrics", self.print_metrics)]);
        if let Some(notice) = context.slow_build_notice {
            context.note(notice);
        }

        let records = self.records.load(&self.topic, context)?;
        let sink = Box::pin(self.open(context)).await?;
        if warmup_records > 0 {
            context.line(format_args!(
                "Warmup first {warmup_records} records. Steady state results will print after the \
                 complete test summary."
            ))?;
        }

        let start = Instant::now();
        let measurements = Arc::new(Mutex::new(Measurements {
            total: Stats::new(start),
            window: Stats::new(start),
            steady: None,
            failures: 0,
            latest_error: None,
        }));
        let pacer = self.pacer(start, stop_flag.clone());
        let mut load = Box::pin(self.send(sink, pacer, &records, Arc::clone(&measurements)));
        let mut reported_failure = None;
        loop {
            select! {
                biased;
                () = sleep(Duration::from_millis(self.reporting_interval)) => {}
                result = &mut load => break result?,
            }

            let now = Instant::now();
            let window = mem::replace(&mut measurements.lock().window, Stats::new(now));
            if let Some(line) = window.progress(now) {
                context.line(line)?;
            }

            // A load may run for days, so its failures cannot wait for the summary.
            let failure = measurements.lock().failure();
            if let Some(text) = failure.as_ref().filter(|_| failure != reported_failure) {
                context.warn(text);
            }
            reported_failure = failure;
        }

        let (now, measurements) = (Instant::now(), measurements.lock());
        context.line(measurements.total.summary("records", now))?;
        if let Some(steady) = &measurements.steady {
            context.line(steady.summary("steady state records", now))?;
        }
        measurements.failure().map_or(Ok(()), |text| Err(Error::Cluster(text)))
    }

    async fn open(&self, context: &mut Context) -> Result<Sink, Error> {
        let mut properties = self.connection.properties(&self.command_property)?;
        let in_properties = properties.remove("transactional.id");
        let transactional_id = self.transactional_id.clone().or(in_properties).or_else(|| {
            let random = |_| format!("performance-producer-{}", SystemEntropy.uuid());
            self.transaction_duration_ms.map(random)
        });
        let options = console_producer::options(&properties, context)?;

        let cluster =
            self.connection.open_with(properties, Some("perf-producer-client"), context).await?;
        let Some(id) = transactional_id else {
            return Ok(Sink::Plain(Producer::new(cluster, options)));
        };
        let duration_ms = self.transaction_duration_ms.unwrap_or(TRANSACTION_DURATION_DEFAULT_MS);
        Sink::transactional(cluster, options, &id, Duration::from_millis(duration_ms)).await
    }

    fn pacer(&self, start: Instant, stop_flag: StopFlag) -> Pacer {
        let count = self.num_records;
        match self.throughput {
            Throughput(Some(rate)) => {
                Pacer::scheduled(start, Schedule::new(rate, 0, RATE_SCALE), count, stop_flag)
            }
            Throughput(None) => Pacer::Unthrottled { next: 0, count, until: None, stop_flag },
        }
    }

    /// Sends all records, and waits for their results.
    async fn send(
        &self,
        mut sink: Sink,
        mut pacer: Pacer,
        records: &Records,
        measurements: Arc<Mutex<Measurements>>,
    ) -> Result<(), Error> {
        let warmup_records = self.warmup_records;
        let (in_flight, collector) = spawn_collector(move |completed| {
            let mut measurements = measurements.lock();
            for record in completed {
                measurements.add(record, warmup_records);
            }
        });

        while let Some(numbers) = pacer.next().await {
            for number in numbers {
                let record = records.numbered(number);
                let value_bytes = record.value.as_ref().map_or(0, bytes::Bytes::len);
                let sent = Instant::now();
                let pending = sink.queue(record, sent).await?;

                let record = InFlightRecord { number, value_bytes, due: sent, sent, pending };
                assert!(in_flight.send(record).await.is_ok(), "the result task panicked");
                sink.commit_if_due(sent).await?;
            }
        }

        drop(in_flight);
        sink.finish().await?;
        collector.await.expect("the result task panicked");
        Ok(())
    }
}

/// A plain producer, or one whose transactions end after a time.
enum Sink {
    Plain(Producer),
    Transactional {
        producer: Box<TransactionalProducer>,
        duration: Duration,
        /// `None` between transactions.
        began_at: Option<Instant>,
    },
}

impl Sink {
    async fn transactional(
        cluster: Cluster,
        producer: ProducerOptions,
        id: &str,
        duration: Duration,
    ) -> Result<Self, Error> {
        let mut options = TransactionOptions::new(id);
        options.producer = producer;
        let producer = Box::new(TransactionalProducer::init(cluster, options).await?);
        Ok(Self::Transactional { producer, duration, began_at: None })
    }

    async fn queue(
        &mut self,
        record: ProducerRecord,
        now: Instant,
    ) -> Result<DeliveryFuture, Error> {
        match self {
            Self::Plain(producer) => Ok(producer.queue(record).await?),
            Self::Transactional { producer, began_at, .. } => {
                if began_at.is_none() {
                    producer.begin().map_err(failed)?;
                    *began_at = Some(now);
                }
                producer.queue(record).await.map_err(failed)
            }
        }
    }

    async fn commit_if_due(&mut self, now: Instant) -> Result<(), Error> {
        if let Self::Transactional { producer, duration, began_at } = self
            && began_at.take_if(|began_at| now - *began_at >= *duration).is_some()
        {
            producer.commit().await.map_err(failed)?;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), Error> {
        match self {
            Self::Plain(producer) => producer.flush().await,
            Self::Transactional { began_at: None, .. } => {}
            Self::Transactional { producer, .. } => producer.commit().await.map_err(failed)?,
        }
        Ok(())
    }
}

fn failed(error: TransactionError) -> Error {
    Error::Cluster(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throughput_may_be_fractional_or_unlimited() {
        let half = throughput("0.5").unwrap().0.unwrap();
        assert_eq!(Schedule::new(half, 0, RATE_SCALE).due(1), Duration::from_secs(2));
        assert_eq!(throughput("-1"), Ok(Throughput(None)));
        assert!(["0", "NaN", "fast"].into_iter().all(|text| throughput(text).is_err()));
    }
}
