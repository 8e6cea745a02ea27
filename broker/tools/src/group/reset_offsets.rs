//! `ottla group reset-offsets`: computes new offsets for a group, and commits them with
//! `--execute`.

use std::time::Duration;

use clap::Args;
use client::{
    Admin, Isolation, OffsetAndMetadata, OffsetSpec, Offsets,
    env::{Clock as _, SystemClock},
};
use protocol::{ErrorCode, GroupId, Offset, TopicPartition};
use serde::Serialize;

use super::{
    GroupArgument, explain,
    lookup::{self, Kind},
    scope::Scope,
};
use crate::{
    Context, Error,
    advice::{describe_topic, explain_share_error},
    connect::Connect,
    offset_lookup::{self, OffsetLookup},
    output::{Output, Table, optional_cell},
    time::{Time, span},
    topic_pattern::{TopicPattern, or_pattern},
};

const EXAMPLES: &str = "\
Examples:
  ottla group reset-offsets billing --topic orders --to-earliest            dry run
  ottla group reset-offsets billing --topic orders --to-earliest --execute  commit
  ottla group reset-offsets billing --topic orders:0,3 --shift-by -100
  ottla group reset-offsets billing --all-topics --to-time 2026-01-31T12:30:00Z
  ottla group reset-offsets billing --all-topics --by-duration 2h
  ottla group reset-offsets billing --pattern 'orders-.*' --to-latest

The group must have no active members, whose commits would overwrite the new offsets.
A share group also forgets which records it has accepted, and their delivery counts.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("topics", or_pattern))]
pub(super) struct ResetOffsets {
    #[command(flatten)]
    group: GroupArgument,
    /// A topic, or some of its partitions, such as orders:0,3. May be repeated.
    #[arg(long = "topic", short = 't', value_name = "TOPIC[:PARTITIONS]")]
    #[arg(required_unless_present = "all_topics")]
    topics: Vec<Scope>,
    /// All partitions for which the group has committed offsets.
    #[arg(long, conflicts_with_all = ["topics", "pattern"])]
    all_topics: bool,
    #[command(flatten)]
    pattern: TopicPattern,
    #[command(flatten)]
    target: Target,
    /// Create the group as a share group, if it does not exist.
    #[arg(long)]
    share: bool,
    /// Commit the new offsets, instead of only showing them.
    #[arg(long)]
    execute: bool,
    /// Only show the new offsets, which is also the default.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The offset to reset to. It is clamped to the partition's start and end offsets.
#[derive(Clone, Copy, Debug, Args)]
#[group(id = "target", required = true, multiple = false)]
pub(crate) struct Target {
    /// Reset to the earliest offset.
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the end offset, skipping all existing records.
    #[arg(long)]
    to_latest: bool,
    /// Reset to this offset.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// Shift the committed offset by this many records: -5 reads five again.
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time: milliseconds since 1970, a date such as
    /// 2026-01-31 or 2026-01-31T12:30:00Z, or a time ago such as 90s, 10m, 2h or 1d.
    #[arg(long, visible_alias = "to-datetime", value_name = "TIME")]
    to_time: Option<Time>,
    /// Reset to this long ago: 2h, or PT2H as in Kafka's tool.
    #[arg(long, value_name = "DURATION", value_parser = span)]
    by_duration: Option<Duration>,
}

/// The old and the new offset of one partition.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Reset {
    topic: String,
    partition: i32,
    /// The committed offset before the reset.
    offset: Option<i64>,
    new_offset: i64,
}

impl ResetOffsets {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let group = &self.group.id();
        let admin = Admin::new(self.connect.cluster(false).await?);
        let is_share = self.is_share_group(&admin, group).await?;
        let (known, committed): (Vec<_>, Offsets) = if is_share {
            let offsets =
                admin.list_share_group_offsets(group).await.map_err(explain_share_error)?;
            let started =
                offsets.iter().filter_map(|(at, it)| Some((at.clone(), it.start_offset?.into())));
            (offsets.keys().cloned().collect(), started.collect())
        } else {
            let committed = admin.list_consumer_group_offsets(group).await?;
            (committed.keys().cloned().collect(), committed)
        };
        let partitions = self.partitions(&admin, &known).await?;
        let lookup = OffsetLookup { admin: admin.clone(), isolation: Isolation::ReadUncommitted };
        let new = self.target.offsets(&lookup, &partitions, &committed).await?;
        if new.is_empty() {
            let message = format!("group {group} has no committed offsets to reset");
            return Err(
                Error::NotFound(message).with_tip("use --topic TOPIC to set initial offsets")
            );
        }
        if self.execute {
            let altered = if is_share {
                admin.alter_share_group_offsets(group, &new).await
            } else {
                let offsets =
                    new.iter().map(|(at, offset)| (at.clone(), (*offset).into())).collect();
                admin.alter_consumer_group_offsets(group, &offsets).await
            };
            if let Err(error) = altered {
                return Err(explain(&admin, group, error).await);
            }
        }
        let resets: Vec<_> = new.iter().map(|(at, to)| Reset::of(at, &committed, *to)).collect();
        self.output.print(&mut *context.output, &resets, |resets| table(resets))?;
        if !self.execute && !self.dry_run {
            context.note("no offsets were changed: add --execute to commit them");
        }
        Ok(())
    }

    async fn is_share_group(&self, admin: &Admin, group: &GroupId) -> Result<bool, Error> {
        if !self.share {
            return Ok(lookup::share_group(admin, group).await?.is_some());
        }
        match lookup::describe(admin, group).await {
            Ok((Kind::Share, _)) => Ok(true),
            Ok(_) => Err(Error::Usage(format!("--share: group {group} is not a share group"))),
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// The selected partitions, all of which exist. `known` are those that the group has.
    async fn partitions(
        &self,
        admin: &Admin,
        known: &[TopicPartition],
    ) -> Result<Vec<TopicPartition>, Error> {
        if self.all_topics {
            let topics = admin.list_topics().await?;
            let exists = |at: &&TopicPartition| {
                let topic = topics.iter().find(|topic| topic.name == at.topic);
                topic.is_some_and(|topic| topic.partitions.contains_key(&at.partition))
            };
            return Ok(known.iter().filter(exists).cloned().collect());
        }
        let mut partitions = Vec::new();
        for topic in self.pattern.topics(admin).await?.unwrap_or_default() {
            let at = |&partition| TopicPartition { topic: topic.name.clone(), partition };
            partitions.extend(topic.partitions.keys().map(at));
        }
        for Scope { topic: name, partitions: wanted } in &self.topics {
            let topic = describe_topic(admin, name).await?;
            if let Some(missing_index) =
                wanted.iter().find(|index| !topic.partitions.contains_key(index))
            {
                let missing = Error::NotFound(format!("{name} has no partition {missing_index}"));
                let count = topic.partitions.len();
                return Err(
                    missing.with_tip(format!("the topic has {count} partitions, numbered from 0"))
                );
            }
            let all = topic.partitions.keys().copied();
            let indexes = if wanted.is_empty() { all.collect() } else { wanted.clone() };
            let at = |partition| TopicPartition { topic: name.clone(), partition };
            partitions.extend(indexes.into_iter().map(at));
        }
        Ok(partitions)
    }
}

impl Target {
    /// The new offset of each partition. `--shift-by` skips partitions without a committed offset.
    pub(crate) async fn offsets(
        self,
        lookup: &OffsetLookup,
        partitions: &[TopicPartition],
        committed: &Offsets,
    ) -> Result<offset_lookup::Offsets, Error> {
        let start_offsets = lookup.offsets(partitions, OffsetSpec::Beginning).await?;
        let ends = lookup.offsets(partitions, OffsetSpec::End).await?;
        let now = SystemClock.now();
        let time =
            self.to_time.or_else(|| self.by_duration.map(Time::Ago)).map(|time| time.at(now));
        let wanted = match time {
            Some(time) => lookup.offsets_for_time(partitions, time).await?,
            None => {
                let wanted =
                    |at: &TopicPartition| Some((at.clone(), self.offset(committed.get(at))?));
                partitions.iter().filter_map(wanted).collect()
            }
        };
        let clamp = |(at, offset): (TopicPartition, Offset)| {
            let (first, end) = (*start_offsets.get(&at)?, *ends.get(&at)?);
            Some((at, offset.min(end).max(first)))
        };
        Ok(wanted.into_iter().filter_map(clamp).collect())
    }

    /// The target offset before clamping, for the targets that are not times.
    fn offset(self, committed: Option<&OffsetAndMetadata>) -> Option<Offset> {
        match (self.shift_by, self.to_offset) {
            (Some(count), _) => Some(Offset(committed?.offset.0.saturating_add(count))),
            (None, Some(offset)) => Some(Offset(offset)),
            (None, None) if self.to_earliest => Some(Offset(0)),
            (None, None) if self.to_latest => Some(Offset(i64::MAX)),
            (None, None) => None,
        }
    }
}

impl Reset {
    fn of(at: &TopicPartition, committed: &Offsets, to: Offset) -> Self {
        Self {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            offset: committed.get(at).map(|committed| committed.offset.0),
            new_offset: to.0,
        }
    }
}

fn table(resets: &[Reset]) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "OFFSET", "NEW OFFSET"]);
    for reset in resets {
        let offset = optional_cell(reset.offset);
        let (partition, new) = (reset.partition.to_string(), reset.new_offset.to_string());
        table.row([reset.topic.clone(), partition, offset, new]);
    }
    table
}
