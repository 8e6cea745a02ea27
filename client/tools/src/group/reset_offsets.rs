//! `ottla group reset-offsets`: shows from where on a group would read, and has it do so.

use std::{str::FromStr, time::Duration};

use clap::Args;
use client::{
    Admin, Isolation, OffsetAndMetadata, Offsets, Place,
    door::{Clock as _, SystemClock},
};
use protocol::{GroupId, Offset, PartitionIndex, TopicName, TopicPartition};
use serde::Serialize;

use super::explain;
use crate::{
    Context, Error,
    advice::on_unknown_topic,
    connect::Connect,
    output::{Output, Table},
    places::{self, Places},
    time::{Time, span},
};

const EXAMPLES: &str = "\
Examples:
  ottla group reset-offsets billing --topic orders --to-earliest            shows what would be
  ottla group reset-offsets billing --topic orders --to-earliest --execute  does it
  ottla group reset-offsets billing --topic orders:0,3 --shift-by -100
  ottla group reset-offsets billing --all-topics --to-time 2026-01-31T12:30:00Z
  ottla group reset-offsets billing --all-topics --by-duration 2h

The group must have no members meanwhile: they would take it back.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ResetOffsets {
    /// The group.
    #[arg(value_name = "GROUP", required_unless_present = "named")]
    group: Option<String>,
    /// The group as an option.
    #[arg(short = 'g', long = "group", value_name = "GROUP", conflicts_with = "group")]
    named: Option<String>,
    /// A topic, or some partitions of it, such as orders:0,3. May be given several times.
    #[arg(long = "topic", short = 't', value_name = "TOPIC[:PARTITIONS]")]
    #[arg(required_unless_present = "all_topics")]
    topics: Vec<Scope>,
    /// All partitions that the group has ever read.
    #[arg(long, conflicts_with = "topics")]
    all_topics: bool,
    #[command(flatten)]
    target: Target,
    /// Do it, and don't only show it.
    #[arg(long)]
    execute: bool,
    /// Only show it, as without --execute.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Where to read on. What lies outside of a partition becomes its beginning or its end.
#[derive(Clone, Copy, Debug, Args)]
#[group(required = true, multiple = false)]
struct Target {
    /// From the first record there is.
    #[arg(long)]
    to_earliest: bool,
    /// From the end: skip what is there.
    #[arg(long)]
    to_latest: bool,
    /// From this offset.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// So many records later than now, or earlier: -5 reads five again.
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// From the first record of this time or later: milliseconds since 1970, a date such as
    /// 2026-01-31 or 2026-01-31T12:30:00Z, or how long ago, such as 90s, 10m, 2h or 1d.
    #[arg(long, visible_alias = "to-datetime", value_name = "TIME")]
    to_time: Option<Time>,
    /// From so long ago: 2h, or PT2H as Kafka's tool has it.
    #[arg(long, value_name = "DURATION", value_parser = span)]
    by_duration: Option<Duration>,
}

/// A topic, or some of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Scope {
    topic: TopicName,
    /// None given: all.
    partitions: Vec<PartitionIndex>,
}

impl FromStr for Scope {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        // No topic's name has a colon.
        let (topic, listed) = text.split_once(':').map_or((text, None), |(t, l)| (t, Some(l)));
        let partition = |index: &str| index.parse().map(PartitionIndex);
        match listed.into_iter().flat_map(|listed| listed.split(',')).map(partition).collect() {
            Ok(partitions) => Ok(Self { topic: topic.into(), partitions }),
            Err(_) => Err("write a topic, or orders:0,3 for two of its partitions"),
        }
    }
}

/// Where a group reads on in one partition.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Reset {
    topic: String,
    partition: i32,
    /// Where it would have.
    offset: Option<i64>,
    new_offset: i64,
}

impl ResetOffsets {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let group = self.group.as_ref().or(self.named.as_ref());
        let group = group.expect("the command line requires one of them");
        let group = &GroupId::from(group.as_str());
        let admin = Admin::new(self.connect.cluster(false).await?);
        let committed = admin.list_consumer_group_offsets(group).await?;
        let partitions = self.partitions(&admin, &committed).await?;
        let places = Places { admin: admin.clone(), isolation: Isolation::ReadUncommitted };
        let new = self.target.offsets(&places, &partitions, &committed).await?;
        if new.is_empty() {
            let nothing = format!("group {group} has committed nothing that could be reset");
            return Err(Error::NotFound(nothing).with_tip("--topic TOPIC says where it begins"));
        }
        if self.execute {
            let offsets = new.iter().map(|(at, offset)| (at.clone(), (*offset).into())).collect();
            if let Err(error) = admin.alter_consumer_group_offsets(group, &offsets).await {
                return Err(explain(&admin, group, error).await);
            }
        }
        let resets: Vec<_> = new.iter().map(|(at, to)| Reset::of(at, &committed, *to)).collect();
        self.output.print(&mut *context.output, &resets, |resets| table(resets))?;
        if !self.execute && !self.dry_run {
            context.note("nothing is changed yet: --execute does it");
        }
        Ok(())
    }

    /// The partitions that are meant. They exist.
    async fn partitions(
        &self,
        admin: &Admin,
        committed: &Offsets,
    ) -> Result<Vec<TopicPartition>, Error> {
        if self.all_topics {
            let topics = admin.list_topics().await?;
            let exists = |at: &&TopicPartition| {
                let topic = topics.iter().find(|topic| topic.name == at.topic);
                topic.is_some_and(|topic| topic.partitions.contains_key(&at.partition))
            };
            return Ok(committed.keys().filter(exists).cloned().collect());
        }
        let mut partitions = Vec::new();
        for Scope { topic: name, partitions: wanted } in &self.topics {
            let topic = match admin.describe_topic(name).await {
                Ok(topic) => topic,
                Err(error) => return Err(on_unknown_topic(admin, name, error).await),
            };
            if let Some(none) = wanted.iter().find(|index| !topic.partitions.contains_key(index)) {
                let missing = Error::NotFound(format!("{name} has no partition {none}"));
                let count = topic.partitions.len();
                return Err(missing.with_tip(format!("it has {count}, numbered from 0 on")));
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
    /// The offset in each partition. A shift leaves out where nothing is committed.
    async fn offsets(
        self,
        places: &Places,
        partitions: &[TopicPartition],
        committed: &Offsets,
    ) -> Result<places::Offsets, Error> {
        let beginnings = places.offsets(partitions, Place::Beginning).await?;
        let ends = places.offsets(partitions, Place::End).await?;
        let now = SystemClock.now();
        let time =
            self.to_time.or_else(|| self.by_duration.map(Time::Ago)).map(|time| time.at(now));
        let wanted = match time {
            Some(time) => places.time(partitions, time).await?,
            None => {
                let wanted =
                    |at: &TopicPartition| Some((at.clone(), self.offset(committed.get(at))?));
                partitions.iter().filter_map(wanted).collect()
            }
        };
        let within = |(at, offset): (TopicPartition, Offset)| {
            let (first, end) = (*beginnings.get(&at)?, *ends.get(&at)?);
            Some((at, offset.min(end).max(first)))
        };
        Ok(wanted.into_iter().filter_map(within).collect())
    }

    /// The offset that is wanted, be it in the partition or not, where it's no matter of time.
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
        let offset = reset.offset.map_or_else(|| "-".to_owned(), |offset| offset.to_string());
        let (partition, new) = (reset.partition.to_string(), reset.new_offset.to_string());
        table.row([reset.topic.clone(), partition, offset, new]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_may_come_with_its_partitions() {
        let scope =
            |text: &str| text.parse::<Scope>().map(|it| (it.topic.to_string(), it.partitions));
        let some = vec![PartitionIndex(0), PartitionIndex(3)];
        assert_eq!(scope("orders"), Ok(("orders".to_owned(), Vec::new())));
        assert_eq!(scope("orders:0,3"), Ok(("orders".to_owned(), some)));
        for text in ["orders:", "orders:a", "orders:0,", "orders:0:1"] {
            assert!(scope(text).is_err(), "{text}");
        }
    }
}
