//! `ottla topic delete-records`: computes new log start offsets, and sets them with `--execute`.

mod offset_file;
mod refusals;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use clap::{ArgGroup, Args};
use client::{
    Admin, Isolation, OffsetSpec,
    env::{Clock as _, SystemClock},
    metadata_cache::Topic,
};
use protocol::{
    Offset, PartitionIndex, TopicName, TopicPartition, api::delete_records::HIGH_WATERMARK,
};
use serde::Serialize;

use super::partition_list::PartitionList;
use crate::{
    Context, Error,
    advice::explain_unknown_topic,
    connect::Connect,
    offset_lookup::{OffsetLookup, Offsets},
    output::{Output, Table, ignore_broken_pipe},
    time::Time,
    topic_pattern::TopicSelection,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic delete-records orders --before-time 7d             dry run
  ottla topic delete-records orders --before-time 7d --execute   delete
  ottla topic delete-records orders --partition 3 --before-offset 1000
  ottla topic delete-records --pattern 'test-.*' --all

The topic, its configuration and its end offsets stay. COUNT is a number of offsets, which
includes transaction markers and the gaps that compaction has left.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("limit").required(true)))]
#[command(mut_arg("topics", |topics| topics.required_unless_present("offset_json_file")))]
pub(super) struct DeleteRecords {
    #[command(flatten)]
    topics: TopicSelection,
    /// Only these partitions, such as 3 or 0,4-7 [default: all].
    #[arg(long = "partition", short, value_name = "LIST")]
    partitions: Vec<PartitionList>,
    /// Delete the records before this offset, which becomes the start offset.
    #[arg(long, group = "limit", value_name = "OFFSET")]
    #[arg(value_parser = clap::value_parser!(i64).range(0..))]
    before_offset: Option<i64>,
    /// Delete up to the first record at or after this time: milliseconds since 1970, a date such as
    /// 2026-01-31 or 2026-01-31T12:30:00Z, or a time ago such as 90s, 10m, 2h or 1d.
    #[arg(long, group = "limit", value_name = "TIME")]
    before_time: Option<Time>,
    /// Delete all records.
    #[arg(long, group = "limit")]
    all: bool,
    /// The partitions and their offsets, in the JSON of kafka-delete-records.sh.
    #[arg(long, group = "limit", value_name = "FILE")]
    #[arg(conflicts_with_all = ["topics", "named", "pattern", "partitions"])]
    offset_json_file: Option<PathBuf>,
    /// Delete the records, instead of only showing the new start offsets.
    #[arg(long)]
    execute: bool,
    /// Only show the new start offsets, which is also the default.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// One partition, as printed.
#[derive(Serialize)]
struct Deletion {
    topic: String,
    partition: i32,
    start_offset: i64,
    new_start_offset: i64,
    end_offset: i64,
    count: i64,
    /// `planned`, `deleted`, `unchanged` or `failed`.
    outcome: &'static str,
    error: Option<String>,
}

type Topics = BTreeMap<TopicName, Arc<Topic>>;

impl DeleteRecords {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let in_file = self.offset_json_file.as_deref().map(offset_file::read).transpose()?;
        let admin = Admin::new(self.connect.cluster(false).await?);
        let names = match &in_file {
            Some(offsets) => offsets.keys().map(|at| at.topic.clone()).collect(),
            None => self.topics.names(&admin).await?,
        };
        let topics = describe(&admin, &names).await?;
        Box::pin(refusals::check(&admin, &topics, self.connect.timeout.limit() / 4)).await?;
        let wanted = in_file.map_or_else(|| self.wanted(&topics), Ok)?;
        wanted.keys().try_for_each(|at| require_leader(&topics[&at.topic], at.partition))?;
        let mut plan = self.plan(&admin, wanted).await?;
        let mut failures = Vec::new();
        if self.execute {
            let changes = plan.iter().filter(|(_, it)| it.count > 0);
            let before = changes.map(|(at, it)| (at.clone(), Offset(it.new_start_offset)));
            let mut failed = BTreeMap::new();
            for (at, result) in admin.delete_records(&before.collect()).await? {
                let Some(deletion) = plan.get_mut(&at) else { continue };
                deletion.outcome = if result.is_ok() { "deleted" } else { "failed" };
                if let Err(error) = result {
                    deletion.error = Some(error.to_string());
                    failed.entry(at.topic).or_insert(error);
                }
            }
            failures.extend(failed.into_values().map(refusals::explain));
        }
        let deletions: Vec<_> = plan.into_values().collect();
        ignore_broken_pipe(self.output.print(&mut *context.output, &deletions, |it| table(it)))?;
        if !self.execute && !self.dry_run {
            context.note("no records were deleted: add --execute to delete them");
        }
        context.report_failures(failures)
    }

    /// The selected partitions, each with `--before-offset` or else the high watermark.
    fn wanted(&self, topics: &Topics) -> Result<Offsets, Error> {
        let selected = PartitionList::union(&self.partitions);
        let offset = self.before_offset.map_or(HIGH_WATERMARK, Offset);
        let mut wanted = Offsets::new();
        for topic in topics.values() {
            if let Some(last) = selected.as_ref().and_then(PartitionList::last) {
                require_leader(topic, PartitionIndex(last))?;
            }
            for &partition in topic.partitions.keys() {
                if selected.as_ref().is_none_or(|list| list.contains(partition.0)) {
                    wanted.insert(TopicPartition { topic: topic.name.clone(), partition }, offset);
                }
            }
        }
        Ok(wanted)
    }

    /// Fails if any offset is beyond its partition's end.
    async fn plan(
        &self,
        admin: &Admin,
        mut wanted: Offsets,
    ) -> Result<BTreeMap<TopicPartition, Deletion>, Error> {
        let lookup = OffsetLookup { admin: admin.clone(), isolation: Isolation::ReadUncommitted };
        let partitions: Vec<_> = wanted.keys().cloned().collect();
        if let Some(time) = self.before_time {
            wanted = lookup.offsets_for_time(&partitions, time.at(SystemClock.now())).await?;
        }
        let starts = lookup.offsets(&partitions, OffsetSpec::Beginning).await?;
        let ends = lookup.offsets(&partitions, OffsetSpec::End).await?;
        let mut plan = BTreeMap::new();
        for at in partitions {
            let [Some(start), Some(end), Some(offset)] =
                [&starts, &ends, &wanted].map(|offsets| offsets.get(&at).copied())
            else {
                return Err(Error::Cluster(format!("the leader of {at} reported no offset")));
            };
            if offset > end {
                let message = format!("offset {offset} is beyond the end of {at}, which is {end}");
                return Err(Error::Usage(message).with_tip(
                    "no records were deleted; --partition selects partitions, and --all empties them",
                ));
            }
            let new_start = if offset == HIGH_WATERMARK { end } else { offset }.max(start);
            let deletion = Deletion {
                topic: at.topic.to_string(),
                partition: at.partition.0,
                start_offset: start.0,
                new_start_offset: new_start.0,
                end_offset: end.0,
                count: new_start.0 - start.0,
                outcome: if new_start > start { "planned" } else { "unchanged" },
                error: None,
            };
            plan.insert(at, deletion);
        }
        Ok(plan)
    }
}

async fn describe(admin: &Admin, names: &[TopicName]) -> Result<Topics, Error> {
    let mut topics = Topics::new();
    for (name, described) in admin.describe_topics(names).await? {
        match described {
            Ok(topic) => topics.insert(name, topic),
            Err(error) => return Err(explain_unknown_topic(admin, &name, error).await),
        };
    }
    Ok(topics)
}

fn require_leader(topic: &Topic, index: PartitionIndex) -> Result<(), Error> {
    let name = &topic.name;
    match topic.partitions.get(&index) {
        Some(partition) if partition.leader.is_some() => Ok(()),
        Some(_) => Err(Error::Cluster(format!("partition {index} of {name} has no leader"))
            .with_tip(format!(
                "`ottla topic explain {name}` says why, and --partition selects the others"
            ))),
        None => Err(Error::NotFound(format!("topic {name} has no partition {index}"))
            .with_tip(format!("it has {} partitions, numbered from 0", topic.partitions.len()))),
    }
}

fn table(deletions: &[Deletion]) -> Table {
    let mut table =
        Table::new(["TOPIC", "PARTITION", "START", "NEW START", "END", "COUNT", "OUTCOME"]);
    for it in deletions {
        let numbers = [it.start_offset, it.new_start_offset, it.end_offset, it.count];
        let [start, new_start, end, count] = numbers.map(|number| number.to_string());
        let (partition, outcome) = (it.partition.to_string(), it.outcome.to_owned());
        table.row([it.topic.clone(), partition, start, new_start, end, count, outcome]);
    }
    table
}
