//! `kafka-consumer-perf-test`. Unlike `ottla perf consume`, it reads as a member of a group.

use std::{sync::Arc, time::Duration};

use clap::{ArgGroup, Args};
use client::{
    ConsumerRecord, GroupConsumer, ListenerFuture, Rebalance, RebalanceListener,
    env::{Clock as _, Entropy as _, SystemClock, SystemEntropy},
};
use protocol::sync::Mutex;
use tokio::time::Instant;

use super::{
    connection::Connection,
    console_consumer,
    date_format::DateFormat,
    text::{mebibytes, per_second},
    topics::pattern,
};
use crate::{Context, Error, perf::report::float};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The headings after the first two.
const HEADINGS: &str = "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
                        rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec";

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("topics").required(true))]
pub struct ConsumerPerf {
    #[command(flatten)]
    connection: Connection,
    /// The topic.
    #[arg(long, group = "topics")]
    topic: Option<String>,
    /// A regular expression for the topics.
    #[arg(long, group = "topics")]
    include: Option<String>,
    /// Stop after the poll that reaches this many records.
    #[arg(long, alias = "messages")]
    num_records: u64,
    /// The consumer group [default: a new one].
    #[arg(long)]
    group: Option<String>,
    /// Start at the end, unless the group has committed an offset.
    #[arg(long)]
    from_latest: bool,
    /// The property max.partition.fetch.bytes.
    #[arg(long)]
    fetch_size: Option<String>,
    /// Has no effect: the kernel sizes the buffer.
    #[arg(long, allow_negative_numbers = true)]
    socket_buffer_size: Option<String>,
    /// A consumer property. May be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    command_property: Vec<String>,
    /// Stop if no record arrives for this many milliseconds.
    #[arg(long, default_value_t = 10_000)]
    timeout: u64,
    /// Print a line for each interval, instead of a summary.
    #[arg(long)]
    show_detailed_stats: bool,
    /// That interval, in milliseconds.
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(1..))]
    reporting_interval: u64,
    /// The format of the times, which are in UTC.
    #[arg(long, default_value = "yyyy-MM-dd HH:mm:ss:SSS")]
    date_format: DateFormat,
    /// Print no headings.
    #[arg(long)]
    hide_header: bool,
    /// Has no effect: the Java client's metrics do not exist here.
    #[arg(long)]
    print_metrics: bool,
    /// Kafka 3 accepts and ignores this.
    #[arg(long, hide = true)]
    threads: Option<u32>,
    /// Likewise.
    #[arg(long, hide = true)]
    num_fetch_threads: Option<u32>,
}

/// Measures the time during which the consumer waits for an assignment.
#[derive(Debug)]
struct JoinTimer(Mutex<Joins>);

#[derive(Debug)]
struct Joins {
    waiting_since: Option<Instant>,
    total: Duration,
}

impl RebalanceListener for JoinTimer {
    fn assigned<'a>(&'a self, _: Rebalance<'a>) -> ListenerFuture<'a> {
        let mut joins = self.0.lock();
        let waited = joins.waiting_since.take().map(|since| since.elapsed());
        joins.total += waited.unwrap_or_default();
        Box::pin(async { Ok(()) })
    }

    fn revoked<'a>(&'a self, _: Rebalance<'a>) -> ListenerFuture<'a> {
        self.0.lock().waiting_since = Some(Instant::now());
        Box::pin(async { Ok(()) })
    }
}

/// The totals at a point in time.
#[derive(Clone, Copy, Debug)]
struct Totals {
    at: Instant,
    records: u64,
    bytes: u64,
    join_time: Duration,
}

impl Totals {
    fn add(&mut self, records: &[ConsumerRecord]) {
        let parts = records.iter().flat_map(|record| [&record.key, &record.value]).flatten();
        self.bytes += parts.map(|part| part.len() as u64).sum::<u64>();
        self.records += records.len() as u64;
    }

    /// The cells under [`HEADINGS`]. The rates are those since `earlier`.
    fn cells(&self, earlier: &Self) -> String {
        let megabytes = mebibytes(self.bytes - earlier.bytes);
        let records = float(self.records - earlier.records);
        let (elapsed, join_time) = (self.at - earlier.at, self.join_time - earlier.join_time);
        let fetch_time = elapsed.saturating_sub(join_time);
        format!(
            "{:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            mebibytes(self.bytes),
            per_second(megabytes, elapsed),
            self.records,
            per_second(records, elapsed),
            join_time.as_millis(),
            fetch_time.as_millis(),
            per_second(megabytes, fetch_time),
            per_second(records, fetch_time),
        )
    }
}

impl ConsumerPerf {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        context.warn_of_ignored(&[
            ("--print-metrics", self.print_metrics),
            ("--socket-buffer-size", self.socket_buffer_size.is_some()),
            ("--threads", self.threads.is_some()),
            ("--num-fetch-threads", self.num_fetch_threads.is_some()),
        ]);
        if let Some(notice) = context.slow_build_notice {
            context.note(notice);
        }

        let joins = Joins { waiting_since: None, total: Duration::ZERO };
        let timer = Arc::new(JoinTimer(Mutex::new(joins)));
        let mut consumer = Box::pin(self.subscribe(Arc::clone(&timer), &mut context)).await?;
        if !self.hide_header {
            let first =
                if self.show_detailed_stats { "time, threadId" } else { "start.time, end.time" };
            context.line(format_args!("{first}, {HEADINGS}"))?;
        }

        let result = Box::pin(self.measure(&mut consumer, &timer, &mut context)).await;
        result.and(Box::pin(consumer.close()).await.map_err(Error::from))
    }

    async fn subscribe(
        &self,
        timer: Arc<JoinTimer>,
        context: &mut Context,
    ) -> Result<Box<GroupConsumer>, Error> {
        let random_group = || format!("perf-consumer-{}", SystemEntropy.uuid());
        let reset = if self.from_latest { "latest" } else { "earliest" };
        let flags = [
            ("group.id", Some(self.group.clone().unwrap_or_else(random_group))),
            ("auto.offset.reset", Some(reset.to_owned())),
            ("max.partition.fetch.bytes", self.fetch_size.clone()),
        ];
        let mut properties = self.connection.properties(&self.command_property)?;
        for (key, value) in flags {
            let Some(value) = value else { continue };

            // As in Kafka, even a flag's default overrides the property.
            if properties.insert(key.to_owned(), value.clone()).is_some_and(|old| old != value) {
                context.warn(format_args!("the property {key} has no effect; a flag sets it"));
            }
        }

        let mut options = console_consumer::options(&properties, context).map_err(Error::Usage)?;
        options.listener = Some(timer);
        let pattern = self.include.as_deref().map(pattern).transpose()?;
        let cluster =
            self.connection.open_with(properties, Some("perf-consumer-client"), context).await?;

        let mut consumer = Box::new(GroupConsumer::new(cluster, options));
        match pattern {
            Some(pattern) => {
                consumer.subscribe_matching(move |name| pattern.matches(name.as_str()))
            }
            None => consumer.subscribe(self.topic.as_deref()),
        }
        Ok(consumer)
    }

    async fn measure(
        &self,
        consumer: &mut GroupConsumer,
        timer: &JoinTimer,
        context: &mut Context,
    ) -> Result<(), Error> {
        let time = || self.date_format.format(SystemClock.now());
        let start = Totals { at: Instant::now(), records: 0, bytes: 0, join_time: Duration::ZERO };
        let start_time = time();
        timer.0.lock().waiting_since = Some(start.at);

        let (mut totals, mut reported, mut last_record_at) = (start, start, start.at);
        while totals.records < self.num_records {
            let records = consumer.poll(POLL_TIMEOUT).await?;
            totals.add(&records);
            totals.at = Instant::now();
            totals.join_time = timer.0.lock().total;

            if !records.is_empty() {
                last_record_at = totals.at;
            } else if totals.at - last_record_at > Duration::from_millis(self.timeout) {
                context.line(format_args!(
                    "WARNING: Exiting before consuming the expected number of records: timeout ({} \
                     ms) exceeded. You can use the --timeout option to increase the timeout.",
                    self.timeout
                ))?;
                break;
            }

            let is_due = totals.at - reported.at >= Duration::from_millis(self.reporting_interval);
            if self.show_detailed_stats && is_due && !records.is_empty() {
                context.line(format_args!("{}, 0, {}", time(), totals.cells(&reported)))?;
                reported = totals;
            }
        }

        if self.show_detailed_stats {
            return Ok(());
        }
        context.line(format_args!("{start_time}, {}, {}", time(), totals.cells(&start)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_totals_and_rates_cover_the_interval() {
        let second = Duration::from_secs(1);
        let earlier = Totals { at: Instant::now(), records: 10, bytes: 1 << 20, join_time: second };
        let later = Totals {
            at: earlier.at + 2 * second,
            records: 30,
            bytes: 3 << 20,
            join_time: 2 * second,
        };
        assert_eq!(
            later.cells(&earlier),
            "3.0000, 1.0000, 30, 10.0000, 1000, 1000, 2.0000, 20.0000"
        );
    }
}
