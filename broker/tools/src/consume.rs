//! `ottla consume`: prints records.

mod columns;
mod decoding;
mod filter;
mod format_string;
mod group;
mod json;
mod last_records;
mod layout;
mod omissions;
mod printing;
mod range;
pub(crate) mod render;
mod share;
mod shown;

use std::{future, mem, time::Duration};

use clap::{Args, ValueEnum, builder::NonEmptyStringValueParser};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, ConsumerRecord, Isolation, OffsetReset, OffsetSpec,
    env::{Clock as _, SystemClock},
    metadata_cache::Topic,
};
use protocol::{PartitionIndex, Timestamp, TopicName, TopicPartition};
use serdes::Part;
use tokio::{select, time::Instant};

use self::{
    decoding::DecodingFlags,
    filter::FilterFlags,
    layout::{Layout, Printer},
    omissions::Omissions,
    printing::{Polled, Printing},
    range::Range,
    render::Renderer,
};
use crate::{
    Context, Error,
    advice::describe_topic,
    connect::Connect,
    offset_lookup::{OffsetLookup, Offsets},
    output::{Output, ignore_broken_pipe},
    topic_pattern::TopicSelection,
};

/// The timeout of one poll. The value is arbitrary.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout of one poll in a range with an end. A poll that only passes markers or aborted records
/// returns nothing, so reaching the end is noticed this much later.
const RANGE_POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of records per poll. The output is flushed after each poll.
const POLL_RECORDS_MAX: usize = 2000;

/// Prints the records of topics as they arrive, until interrupted.
#[derive(Debug, Args)]
#[command(override_usage = "ottla consume [OPTIONS] <TOPIC>...", after_help = after_help())]
#[command(mut_arg("format", |format| {
    format.help("Output format: text as set by the flags below, or one JSON object per line")
}))]
pub struct Consume {
    #[command(flatten)]
    topics: TopicSelection,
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
    /// Stop after printing this many records.
    #[arg(long, short = 'n', visible_alias = "max-messages", short_alias = 'c', value_name = "N")]
    count: Option<u64>,
    /// Stop when no record has arrived for this many milliseconds.
    ///
    /// With a filter, new records count only if they match. The search of the stored records is not
    /// cut short.
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<u64>,
    /// Read only non-transactional records and records of committed transactions [default].
    #[arg(long, conflicts_with = "isolation_level")]
    read_committed: bool,
    /// The isolation level, as in Kafka's tools. read_uncommitted adds aborted and open transactions.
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
    filter: FilterFlags,
    #[command(flatten)]
    decoding: DecodingFlags,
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
  ottla consume jobs --share-group workers           as one of the workers of a queue
  ottla consume orders --schema-registry http://localhost:8081    Avro or Protobuf as JSON
  ottla consume orders --from-beginning --exit --search A-1042    find a text
  ottla consume orders --from-time 2h --exit --match-field 'total>100'
  ottla consume __consumer_offsets --decode -K ' '   commits, as they happen";
    format!("{}\n\n{EXAMPLES}", format_string::HELP)
}

impl Consume {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let now = SystemClock.now();
        let mut stop = mem::replace(&mut context.stop, Box::pin(future::pending()));
        let renderer = select! {
        biased;
        renderer = self.renderer(context.output_is_terminal, now) => renderer?,
        () = &mut stop => return Err(Error::Interrupted),
        };
        let mut printing = Printing::new(renderer, context);
        // Without an end condition, a signal is the normal way to stop, and not an error.
        let is_endless =
            self.count.is_none() && self.timeout_ms.is_none() && self.range.is_endless();
        let interrupted = || if is_endless { Ok(()) } else { Err(Error::Interrupted) };
        let stop = async {
            stop.await;
            interrupted()
        };
        let result = if let Some(group) = &self.group {
            Box::pin(self.print_as_member(group, stop, &mut printing)).await
        } else if let Some(group) = &self.share_group {
            Box::pin(self.print_as_share_member(group, stop, &mut printing)).await
        } else {
            let reading = Box::pin(self.print_records(&mut printing, now));
            select! {
                biased;
                stopped = stop => stopped,
                result = reading => result,
            }
        };
        printing.finish();
        ignore_broken_pipe(result)
    }

    async fn print_records(&self, printing: &mut Printing, now: Timestamp) -> Result<(), Error> {
        let is_search = printing.is_search();
        let isolation = self.isolation();
        let idle_max = self.timeout_ms.map(Duration::from_millis);

        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let lookup = OffsetLookup { admin: Admin::new(cluster.clone()), isolation };
            let partitions = self.partitions(&lookup.admin).await?;
            Ok((cluster, lookup, partitions))
        };
        let (cluster, lookup, partitions) = self.connect.within(setup).await?;
        let counting = Box::pin(self.range.count_back(&cluster, &lookup, &partitions));
        let [counted_starts, counted_ends] =
            self.connect.while_reachable(&cluster, counting).await?;
        let setup = async {
            let mut consumer = consumer(cluster.clone(), isolation).with_rack(self.rack());
            consumer.assign(partitions.iter().cloned());
            for (partition, spec) in
                self.range.start_positions(&lookup, &partitions, counted_starts, now).await?
            {
                consumer.seek(&partition, spec)?;
            }
            let ends = self.range.ends(&lookup, &partitions, counted_ends, now, is_search).await?;
            let stored_ends = match is_search && idle_max.is_some() {
                true => lookup.offsets(&partitions, OffsetSpec::End).await?,
                false => Offsets::new(),
            };
            let held_back = ends.held_back(&lookup).await?;
            Ok((consumer, ends, stored_ends, held_back))
        };
        let (mut consumer, mut ends, stored_ends, held_back) = self.connect.within(setup).await?;
        let mut omissions = Omissions::new(idle_max);
        for (partition, offsets) in held_back {
            omissions.report_held_back(&partition, offsets, printing);
        }
        // A search must pass all stored records, but new ones must not keep it running for ever.
        let defers_timeout = |record: &ConsumerRecord| {
            stored_ends.get(&record.partition).is_none_or(|end| record.offset < *end)
        };
        if is_search {
            printing.start_search(self.range.has_start(), !self.range.is_endless());
        }

        let print = async {
            let wait_max = if self.range.is_endless() { POLL_TIMEOUT } else { RANGE_POLL_TIMEOUT };
            let mut last_record_at = Instant::now();
            while printing.remaining() > 0 && !ends.are_reached(&mut consumer, &lookup).await? {
                printing.show_progress(ends.offsets_left());
                let mut records = consumer.poll(idle_max.unwrap_or(wait_max).min(wait_max)).await?;
                omissions::report_resets(consumer.take_resets(), printing);
                let idle = last_record_at.elapsed();
                omissions.report_wait(idle, consumer.held_back(), printing);
                let (is_busy, remaining) =
                    (records.iter().any(defers_timeout), printing.remaining());
                records.retain(|record| ends.includes(record));
                printing.print(&mut Polled::new(records, &[])).await?;
                if is_busy || printing.remaining() < remaining {
                    last_record_at = Instant::now();
                } else if idle_max.is_some_and(|max| idle >= max) {
                    let Some(behind) = first_behind(&mut consumer, &stored_ends).await? else {
                        break;
                    };
                    if last_record_at.elapsed() >= self.connect.timeout.limit() {
                        let message = format!("the search is incomplete: {behind} has timed out");
                        return Err(Error::Cluster(message));
                    }
                }
            }
            omissions::report_resets(consumer.take_resets(), printing);
            Ok(())
        };
        self.connect.while_reachable(&cluster, Box::pin(print)).await
    }

    /// The topics to subscribe to, all of which exist.
    async fn subscription(&self, admin: &Admin) -> Result<Vec<TopicName>, Error> {
        let mut topics: Vec<_> =
            self.partitions(admin).await?.into_iter().map(|at| at.topic).collect();
        topics.dedup();
        Ok(topics)
    }

    async fn partitions(&self, admin: &Admin) -> Result<Vec<TopicPartition>, Error> {
        let mut partitions = Vec::new();
        for name in self.topics.names(admin).await? {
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

    async fn renderer(&self, is_on_terminal: bool, now: Timestamp) -> Result<Renderer, Error> {
        let printer = self.printer()?;
        let mut filter = self.filter.filter()?;
        if !filter.is_empty() {
            self.refuse_filter_in_group()?;
            filter.time = self.range.times(now);
        }
        let decoding = self.decoding.decoding(&self.connect).await?;
        let is_advised = |part: &Part| {
            decoding.is_unset(*part)
                && (is_on_terminal && printer.shows(*part) || self.filter.may_read(*part))
        };
        let advised_parts = [Part::Key, Part::Value].into_iter().filter(is_advised).collect();
        let printed_max = self.count.unwrap_or(u64::MAX);
        Ok(Renderer { printer, decoding, filter, printed_max, is_on_terminal, advised_parts })
    }

    fn refuse_filter_in_group(&self) -> Result<(), Error> {
        let flag = match (&self.group, &self.share_group) {
            (Some(_), _) => "--group",
            (_, Some(_)) => "--share-group",
            _ => return Ok(()),
        };
        let message = format!(
            "a filter cannot be combined with {flag}: the group would lose the records that don't match"
        );
        let tip = format!("search without {flag}, for example with --from-beginning --exit");
        Err(Error::Usage(message).with_tip(tip))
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
        match self.isolation_level {
            Some(IsolationLevel::ReadUncommitted) => Isolation::ReadUncommitted,
            Some(IsolationLevel::ReadCommitted) | None => Isolation::ReadCommitted,
        }
    }
}

/// An assigned partition whose position is before its offset in `ends`.
async fn first_behind<'a>(
    consumer: &mut Consumer,
    ends: &'a Offsets,
) -> Result<Option<&'a TopicPartition>, Error> {
    let assigned: Vec<_> = consumer.assignment().filter_map(|at| ends.get_key_value(at)).collect();
    for (partition, end) in assigned {
        if consumer.position(partition).await? < *end {
            return Ok(Some(partition));
        }
    }
    Ok(None)
}

/// The error for a missing partition, with the topic's partition count as a tip.
pub(crate) fn no_such_partition(topic: &Topic, partition: PartitionIndex) -> Error {
    let (name, count) = (&topic.name, topic.partitions.len());
    let missing = format!("--partition {partition}: there is no such partition of {name}");
    Error::NotFound(missing).with_tip(format!("it has {count}, numbered from 0 on"))
}

fn consumer(cluster: Cluster, isolation: Isolation) -> Consumer {
    // Continues after the records that retention deletes while the partition is being read.
    Consumer::new(cluster, options(isolation, OffsetReset::Earliest))
}

fn options(isolation: Isolation, offset_reset: OffsetReset) -> ConsumerOptions {
    let poll_records_max = POLL_RECORDS_MAX;
    ConsumerOptions { isolation, offset_reset, poll_records_max, ..Default::default() }
}
