//! `ottla consume`: prints records.

mod columns;
mod format_string;
mod group;
mod json;
mod layout;
mod range;
mod share;

use std::{
    io::{self, BufWriter, Write as _},
    time::Duration,
};

use clap::{Args, ValueEnum, builder::NonEmptyStringValueParser};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, Isolation, OffsetReset, metadata_cache::Topic,
};
use protocol::{PartitionIndex, TopicPartition};
use tokio::{select, time::Instant};

use self::{
    layout::{Layout, Printer},
    range::Range,
};
use crate::{
    Context, Error,
    advice::describe_topic,
    connect::{Connect, TopicArguments},
    offset_lookup::OffsetLookup,
    output::{Output, ignore_broken_pipe},
};

/// The timeout of one poll. The value is arbitrary.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout of one poll in a range with an end. A poll that only passes markers or aborted records
/// returns nothing, so reaching the end is noticed this much later.
const RANGE_POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of records per poll. The output is flushed after each poll.
const POLL_RECORDS_MAX: usize = 2000;

/// The size of the output buffer.
const WRITE_BYTES: usize = 64 << 10;

/// Prints the records of topics as they arrive, until interrupted.
#[derive(Debug, Args)]
#[command(override_usage = "ottla consume [OPTIONS] <TOPIC>...", after_help = after_help())]
#[command(mut_arg("format", |format| {
    format.help("Output format: text as set by the flags below, or one JSON object per line")
}))]
pub struct Consume {
    #[command(flatten)]
    topics: TopicArguments,
    /// Read only these partitions [default: all].
    #[arg(long, short, value_delimiter = ',')]
    partition: Vec<i32>,
    /// Consume as a member of this group: resume from its committed offsets, and share the
    /// partitions with its other members. Printed records are committed.
    #[arg(long, short = 'g', value_name = "GROUP")]
    #[arg(conflicts_with_all = [
        "partition", "offset", "from_time", "to_offset", "to_time", "exit"
    ])]
    group: Option<String>,
    /// The group protocol: classic (the members assign partitions) or consumer (the coordinator
    /// assigns them, KIP-848).
    #[arg(long, value_name = "PROTOCOL", requires = "group", default_value = "classic")]
    group_protocol: group::Protocol,
    /// Consume as a member of this share group: each record goes to one of its members. Printed
    /// records are accepted, and the others are released.
    #[arg(long, value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = [
        "group", "group_protocol", "partition", "offset", "from_time", "to_offset", "to_time",
        "exit", "rack"
    ])]
    share_group: Option<String>,
    /// Stop after this many records.
    #[arg(long, short = 'n', visible_alias = "max-messages", short_alias = 'c', value_name = "N")]
    count: Option<u64>,
    /// Stop when no record has arrived for this many milliseconds.
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<u64>,
    /// Read only non-transactional records and records of committed transactions.
    #[arg(long, conflicts_with = "isolation_level")]
    read_committed: bool,
    /// The isolation level, as in Kafka's tools.
    #[arg(long, value_name = "LEVEL")]
    isolation_level: Option<IsolationLevel>,
    /// Read from an in-sync replica in this rack, if the brokers select replicas by rack.
    #[arg(long, value_name = "RACK")]
    rack: Option<String>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    layout: Layout,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

fn after_help() -> String {
    const EXAMPLES: &str = r"Examples:
  ottla consume positions --from-beginning           all records, then new ones
  ottla consume positions --offset -5 --exit         the last five of each partition
  ottla consume positions --from-time 10m -K ': '    from ten minutes ago, with keys
  ottla consume positions --from-time 2026-01-31 --to-time 2026-02-01 -o json
  ottla consume positions -f '%p/%o %k=%s\n'         partition/offset key=value
  ottla consume positions --group billing            from the committed offsets
  ottla consume jobs --share-group workers           as one of the workers of a queue";
    format!("{}\n\n{EXAMPLES}", format_string::HELP)
}

impl Consume {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (stop, output) = (&mut context.stop, &mut context.output);
        let mut out = BufWriter::with_capacity(WRITE_BYTES, output);
        // Without an end condition, a signal is the normal way to stop, and not an error.
        let is_endless =
            self.count.is_none() && self.timeout_ms.is_none() && self.range.is_endless();
        let interrupted = || if is_endless { Ok(()) } else { Err(Error::Interrupted) };
        let stop = async {
            stop.await;
            interrupted()
        };
        let result = if let Some(group) = &self.group {
            Box::pin(self.print_as_member(group, stop, &mut out)).await
        } else if let Some(group) = &self.share_group {
            Box::pin(self.print_as_share_member(group, stop, &mut out)).await
        } else {
            let reading = Box::pin(self.print_records(&mut out));
            select! {
                biased;
                stopped = stop => stopped,
                result = reading => result,
            }
        };
        // Flush first, so that the records are printed before any error.
        ignore_broken_pipe(out.flush().map_err(Error::from).and(result))
    }

    async fn print_records(&self, out: &mut impl io::Write) -> Result<(), Error> {
        let printer = self.printer()?;
        let isolation = self.isolation();
        let idle_max = self.timeout_ms.map(Duration::from_millis);
        let mut remaining = self.count.unwrap_or(u64::MAX);

        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let lookup = OffsetLookup { admin: Admin::new(cluster.clone()), isolation };
            let partitions = self.partitions(&lookup.admin).await?;
            let mut consumer = consumer(cluster.clone(), isolation).with_rack(self.rack());
            consumer.assign(partitions.iter().cloned());
            for (partition, spec) in self.range.start_positions(&lookup, &partitions).await? {
                consumer.seek(&partition, spec)?;
            }
            let ends = self.range.ends(&lookup, &partitions).await?;
            Ok((cluster, lookup, consumer, ends))
        };
        let (cluster, lookup, mut consumer, mut ends) = self.connect.within(setup).await?;

        let print = async {
            let wait_max = if self.range.is_endless() { POLL_TIMEOUT } else { RANGE_POLL_TIMEOUT };
            let mut last_record_at = Instant::now();
            while remaining > 0 && !ends.are_reached(&mut consumer, &lookup).await? {
                let records = consumer.poll(idle_max.unwrap_or(wait_max).min(wait_max)).await?;
                if !records.is_empty() {
                    last_record_at = Instant::now();
                } else if idle_max.is_some_and(|max| last_record_at.elapsed() >= max) {
                    break;
                }
                for record in records {
                    if remaining > 0 && ends.includes(&record) {
                        printer.print(&record, None, out)?;
                        remaining -= 1;
                    }
                }
                out.flush()?;
            }
            Ok(())
        };
        self.connect.while_reachable(&cluster, Box::pin(print)).await
    }

    async fn partitions(&self, admin: &Admin) -> Result<Vec<TopicPartition>, Error> {
        let mut partitions = Vec::new();
        for name in self.topics.names() {
            let topic = describe_topic(admin, &name).await?;
            let wanted = self.partition.iter().copied().map(PartitionIndex);
            for partition in wanted.clone() {
                if !topic.partitions.contains_key(&partition) {
                    return Err(no_such_partition(&topic, partition));
                }
            }
            let all = topic.partitions.keys().copied().filter(|_| self.partition.is_empty());
            let at = |partition| TopicPartition { topic: name.clone(), partition };
            partitions.extend(wanted.chain(all).map(at));
        }
        Ok(partitions)
    }

    fn printer(&self) -> Result<Printer, Error> {
        let printer = self.layout.printer(&self.output)?;
        if printer.needs_delivery_count() && self.share_group.is_none() {
            return Err(Error::Usage("printing the delivery count needs --share-group".to_owned()));
        }
        Ok(printer)
    }

    fn rack(&self) -> &str {
        self.rack.as_deref().unwrap_or_default()
    }

    fn isolation(&self) -> Isolation {
        let is_committed = self.isolation_level == Some(IsolationLevel::ReadCommitted);
        match self.read_committed || is_committed {
            true => Isolation::ReadCommitted,
            false => Isolation::ReadUncommitted,
        }
    }
}

/// The error for a missing partition, with the topic's partition count as a tip.
pub(crate) fn no_such_partition(topic: &Topic, partition: PartitionIndex) -> Error {
    let (name, count) = (&topic.name, topic.partitions.len());
    let missing = format!("--partition {partition}: there is no such partition of {name}");
    Error::NotFound(missing).with_tip(format!("it has {count}, numbered from 0 on"))
}

fn consumer(cluster: Cluster, isolation: Isolation) -> Consumer {
    // Skips records that retention deletes while the partition is being read.
    Consumer::new(cluster, options(isolation, OffsetReset::Earliest))
}

fn options(isolation: Isolation, offset_reset: OffsetReset) -> ConsumerOptions {
    let poll_records_max = POLL_RECORDS_MAX;
    ConsumerOptions { isolation, offset_reset, poll_records_max, ..Default::default() }
}
