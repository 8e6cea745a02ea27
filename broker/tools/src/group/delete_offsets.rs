//! `ottla group delete-offsets`: deletes a group's offsets for some topics.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::Admin;
use protocol::{ErrorCode, GroupId, TopicName, TopicPartition};
use serde::Serialize;

use super::{
    GroupArgument,
    describe::progress,
    explain,
    lookup::{self, Kind},
    scope::Scope,
};
use crate::{
    Context, Error,
    advice::describe_topic,
    connect::Connect,
    output::{Output, Table, ignore_broken_pipe, optional_cell},
    printable,
    topic_pattern::{TopicPattern, or_pattern},
};

const EXAMPLES: &str = "\
Examples:
  ottla group delete-offsets billing --topic orders
  ottla group delete-offsets billing --topic orders:0,3 --dry-run
  ottla group delete-offsets billing --pattern 'test-.*' --execute

No member may be subscribed to the topics. A share group must have no members, and loses the
state of whole topics. The next members start according to their auto.offset.reset.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("topics", or_pattern))]
pub(super) struct DeleteOffsets {
    #[command(flatten)]
    group: GroupArgument,
    /// A topic, or some of its partitions, such as orders:0,3. May be repeated.
    #[arg(long = "topic", short = 't', value_name = "TOPIC[:PARTITIONS]")]
    topics: Vec<Scope>,
    #[command(flatten)]
    pattern: TopicPattern,
    /// Delete the offsets that --pattern selects, instead of only showing them.
    #[arg(long)]
    execute: bool,
    /// Only show the offsets.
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
    /// The committed offset before the command, or a share group's start offset.
    offset: Option<i64>,
    /// `planned`, `deleted` or `failed`.
    outcome: &'static str,
    error: Option<String>,
}

type Partitions = BTreeSet<TopicPartition>;

impl DeleteOffsets {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (admin, group) = (Admin::new(self.connect.cluster(false).await?), &self.group.id());
        let kind = match lookup::describe(&admin, group).await {
            Ok((kind, _)) => kind,
            Err(error) => return Err(explain(&admin, group, error).await),
        };
        let is_share = matches!(kind, Kind::Share);
        if is_share && self.topics.iter().any(|scope| !scope.partitions.is_empty()) {
            let message = "a share group's offsets can be deleted only for whole topics";
            return Err(Error::Usage(message.to_owned()).with_tip("leave out the partitions"));
        }
        let offsets = progress(&admin, group, &kind).await?;
        let partitions = self.select(&admin, group, &offsets.keys().cloned().collect()).await?;
        let is_preview = self.dry_run || (self.pattern.is_given() && !self.execute);
        let mut errors = BTreeMap::new();
        if !is_preview {
            errors = match delete(&admin, group, is_share, &partitions).await {
                Ok(errors) => errors,
                Err(error) => return Err(explain(&admin, group, error).await),
            };
        }
        let deletion = |at: &TopicPartition| Deletion {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            offset: offsets[at].0.map(|offset| offset.0),
            outcome: match errors.get(at) {
                Some(_) => "failed",
                None if is_preview => "planned",
                None => "deleted",
            },
            error: errors.get(at).map(ToString::to_string),
        };
        let deletions: Vec<_> = partitions.iter().map(deletion).collect();
        ignore_broken_pipe(self.output.print(&mut *context.output, &deletions, |it| table(it)))?;
        if is_preview && !self.dry_run {
            context.note("no offsets were deleted: add --execute to delete them");
        }
        let by_topic: BTreeMap<_, _> = errors.into_iter().map(|(at, it)| (at.topic, it)).collect();
        let failures = by_topic.into_iter().map(|(topic, error)| refusal(group, &topic, error));
        context.report_failures(failures.collect())
    }

    /// The selected partitions, all of which are among the group's `known` ones.
    async fn select(
        &self,
        admin: &Admin,
        group: &GroupId,
        known: &Partitions,
    ) -> Result<Partitions, Error> {
        let missing = |subject: String| {
            let group = printable(group.as_str());
            Error::NotFound(format!("group {group} has no offset for {subject}"))
                .with_tip(format!("`ottla group describe {group}` shows its offsets"))
        };
        if let Some(names) = self.pattern.names(admin).await? {
            let matching = known.iter().filter(|at| names.binary_search(&at.topic).is_ok());
            let matching = Some(matching.cloned().collect::<Partitions>());
            return matching
                .filter(|it| !it.is_empty())
                .ok_or_else(|| missing("a matching topic".into()));
        }
        let mut selected = Partitions::new();
        for Scope { topic, partitions } in &self.topics {
            let of_topic: Vec<_> = known.iter().filter(|at| at.topic == *topic).cloned().collect();
            if of_topic.is_empty() {
                describe_topic(admin, topic).await?;
                return Err(missing(format!("topic {topic}")));
            }
            if partitions.is_empty() {
                selected.extend(of_topic);
            }
            for &partition in partitions {
                let at = TopicPartition { topic: topic.clone(), partition };
                if !known.contains(&at) {
                    return Err(missing(at.to_string()));
                }
                selected.insert(at);
            }
        }
        Ok(selected)
    }
}

/// Returns the errors of single partitions.
async fn delete(
    admin: &Admin,
    group: &GroupId,
    is_share: bool,
    partitions: &Partitions,
) -> Result<BTreeMap<TopicPartition, client::Error>, client::Error> {
    let partitions = Vec::from_iter(partitions.iter().cloned());
    if !is_share {
        let results = admin.delete_consumer_group_offsets(group, &partitions).await?;
        return Ok(results.into_iter().filter_map(|(at, it)| Some((at, it.err()?))).collect());
    }
    let mut topics: Vec<_> = partitions.iter().map(|at| at.topic.clone()).collect();
    topics.dedup();
    let results = admin.delete_share_group_offsets(group, &topics).await?;
    let error = |at: TopicPartition| results.get(&at.topic)?.clone().err().map(|it| (at, it));
    Ok(partitions.into_iter().filter_map(error).collect())
}

fn refusal(group: &GroupId, topic: &TopicName, error: client::Error) -> Error {
    if error.code() != Some(ErrorCode::GroupSubscribedToTopic) {
        return error.into();
    }
    let group = printable(group.as_str());
    Error::Cluster(format!("group {group} is subscribed to topic {topic}, so those offsets stay"))
        .with_tip(format!("stop its members first: `ottla group describe {group}` shows them"))
}

fn table(deletions: &[Deletion]) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "OFFSET", "OUTCOME"]);
    for it in deletions {
        let (partition, offset) = (it.partition.to_string(), optional_cell(it.offset));
        table.row([it.topic.clone(), partition, offset, it.outcome.to_owned()]);
    }
    table
}
