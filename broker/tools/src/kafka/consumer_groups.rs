//! `kafka-consumer-groups`. As in Kafka, a group that is missing or has members is reported on the
//! standard output, with exit code 0: scripts delete and reset groups that may not exist.

mod describe;
mod offsets_file;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use clap::{ArgGroup, Args};
use client::{Admin, Isolation, OffsetSpec, admin::GroupDescription};
use metadata::config::NamePattern;
use protocol::{ErrorCode, GroupId, TopicPartition, api::list_groups::ListedGroup};

use self::describe::{Group, View};
use super::{
    connection::Connection,
    text::{join, message},
};
use crate::{
    Context, Error,
    group::{reset_offsets::Target, scope::Scope},
    offset_lookup::{OffsetLookup, Offsets},
    printable,
};

const GROUP: (&str, usize) = ("GROUP", 15);
const PARTITION: [(&str, usize); 3] = [GROUP, ("TOPIC", 15), ("PARTITION", 10)];
const STATES: [&str; 7] = [
    "Empty",
    "Stable",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "Dead",
];

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true))]
#[command(mut_group("target", |it| it.required(false).conflicts_with_all(["list", "describe", "delete"])))]
#[command(mut_arg("bootstrap_server", |flag| flag.required(false).required_unless_present("validate_regex")))]
pub struct ConsumerGroups {
    #[command(flatten)]
    connection: Connection,
    /// List the consumer groups.
    #[arg(long, group = "action")]
    list: bool,
    /// Describe the groups.
    #[arg(long, group = "action", requires = "groups")]
    describe: bool,
    /// Delete the groups.
    #[arg(long, group = "action", requires = "groups", conflicts_with_all = ["topics", "dry_run"])]
    delete: bool,
    /// Compute new offsets for groups without members.
    #[arg(long, group = "action", requires_all = ["groups", "target"])]
    reset_offsets: bool,
    /// Delete a group's offsets of the topics.
    #[arg(long, group = "action", requires_all = ["groups", "topics"])]
    #[arg(conflicts_with_all = ["all_groups", "all_topics", "dry_run", "target"])]
    delete_offsets: bool,
    /// Check a subscription's regular expression, without a cluster.
    #[arg(long, group = "action", value_name = "REGEX")]
    validate_regex: Option<String>,
    /// How long to wait for the cluster, in milliseconds.
    #[arg(long)]
    timeout: Option<u32>,
    /// A group. May be repeated.
    #[arg(long, group = "groups")]
    group: Vec<String>,
    /// All consumer groups.
    #[arg(long, group = "groups")]
    all_groups: bool,
    /// A topic, or some of its partitions, such as orders:0,3. May be repeated.
    #[arg(long, group = "topics")]
    topic: Vec<Scope>,
    /// All partitions with a committed offset.
    #[arg(long, group = "topics")]
    all_topics: bool,
    #[command(flatten)]
    target: Target,
    /// Keep the committed offset, or else reset to the end offset.
    #[arg(long, group = "target")]
    to_current: bool,
    /// Reset to the offsets in a file that --export has printed.
    #[arg(long, group = "target", value_name = "FILE")]
    from_file: Option<PathBuf>,
    /// Print the new offsets as CSV.
    #[arg(long)]
    export: bool,
    /// Commit the new offsets.
    #[arg(long)]
    execute: bool,
    /// Only show the new offsets, which is the default.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Describe the offsets, which is the default.
    #[arg(long, group = "view")]
    offsets: bool,
    /// Describe the members.
    #[arg(long, group = "view")]
    members: bool,
    /// Describe the epochs and the assignments too.
    #[arg(long)]
    verbose: bool,
    /// Show the state, and list only the groups in these states.
    #[arg(long, group = "view", num_args = 0..=1, value_delimiter = ',', value_parser = STATES, ignore_case = true)]
    state: Option<Vec<String>>,
    /// List the type, and only the groups of these types.
    #[arg(long = "type", num_args = 0..=1, value_delimiter = ',', value_parser = ["Classic", "Consumer"], ignore_case = true)]
    types: Option<Vec<String>>,
}

impl ConsumerGroups {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        if let Some(regex) = &self.validate_regex {
            return validate_regex(regex, &mut context);
        }

        let has_topics = self.all_topics || !self.topic.is_empty();
        if self.reset_offsets && !has_topics && self.from_file.is_none() {
            let reason = "--reset-offsets needs --topic, --all-topics or --from-file";
            return Err(Error::Usage(reason.to_owned()));
        }

        let has_filter = [&self.state, &self.types].into_iter().flatten().any(|it| !it.is_empty());
        if has_filter && !self.list {
            return Err(Error::Usage("only --list takes values of --state and --type".to_owned()));
        }

        context.warn_of_ignored(&[
            ("--export without --reset-offsets", self.export && !self.reset_offsets),
            ("--verbose without --describe", self.verbose && !self.describe),
            ("the choice of topics beside --from-file", has_topics && self.from_file.is_some()),
        ]);

        let properties = self
            .connection
            .properties(self.timeout.map(|ms| format!("default.api.timeout.ms={ms}")).as_slice())?;
        let cluster = self.connection.open_with(properties, None, &context).await?;
        let admin = Admin::new(cluster.clone());
        let mut groups: Vec<GroupId> = self.group.iter().map(|it| it.as_str().into()).collect();
        if self.list || self.all_groups {
            let mut listed = admin.list_groups().await?;
            listed.retain(|it| matches!(&*it.protocol_type, "consumer" | ""));
            if self.list {
                return self.list(&listed, &mut context);
            }
            groups = listed.into_iter().map(|it| it.group_id).collect();
        }

        if self.delete {
            return delete(&admin, &groups, &mut context).await;
        }
        if self.delete_offsets {
            return self.delete_offsets(&admin, &groups, &mut context).await;
        }
        let lookup = OffsetLookup { admin, isolation: Isolation::ReadUncommitted };
        if self.reset_offsets {
            return self.reset(&lookup, &groups, &mut context).await;
        }

        for (id, group) in lookup.admin.describe_consumer_groups(&groups).await {
            match group {
                Ok(description) => {
                    let group = Group {
                        cluster: &cluster,
                        id: &id,
                        description: &description,
                        is_verbose: self.verbose,
                    };
                    self.describe(&lookup, &group, &mut context).await?;
                }
                Err(error) => context.line(format_args!(
                    "\nError: Executing consumer group command failed due to {}",
                    exception(error)?
                ))?,
            }
        }
        Ok(())
    }

    fn list(&self, groups: &[ListedGroup], context: &mut Context) -> Result<(), Error> {
        let filters = [("TYPE", &self.types), ("STATE", &self.state)];
        let row = |group: &ListedGroup| {
            let kind = if group.group_type.eq_ignore_ascii_case("consumer") {
                "Consumer"
            } else {
                "Classic"
            };
            let mut row = vec![group.group_id.to_string()];
            for (wanted, value) in filters
                .iter()
                .zip([kind, &group.group_state])
                .filter_map(|(it, value)| Some((it.1.as_ref()?, value)))
            {
                let is_wanted =
                    wanted.is_empty() || wanted.iter().any(|it| it.eq_ignore_ascii_case(value));
                row.push(is_wanted.then(|| value.to_owned())?);
            }
            Some(row)
        };
        let rows: Vec<_> = groups.iter().filter_map(row).collect();
        let mut columns =
            vec![("GROUP", rows.iter().map(|row| row[0].len()).fold(15, usize::max) + 10)];
        columns.extend(filters.iter().filter(|it| it.1.is_some()).map(|it| (it.0, 20)));
        match columns.len() {
            1 => rows.iter().try_for_each(|row| context.line(printable(&row[0]))),
            _ => context.table(&columns, rows),
        }
    }

    async fn describe(
        &self,
        lookup: &OffsetLookup,
        group: &Group<'_>,
        context: &mut Context,
    ) -> Result<(), Error> {
        let name = printable(group.id.as_str());
        let _ = match &*group.description.state {
            "Stable" => Ok(()),
            "Empty" => {
                writeln!(context.warnings, "\nConsumer group '{name}' has no active members.")
            }
            _ => writeln!(context.warnings, "\nWarning: Consumer group '{name}' is rebalancing."),
        };

        let View { columns, rows } = if self.state.is_some() {
            Box::pin(group.state()).await?
        } else if self.members {
            Box::pin(group.members()).await?
        } else {
            Box::pin(group.offsets(lookup)).await?
        };
        if rows.is_empty() {
            Ok(())
        } else {
            context.line("").and_then(|()| context.table(&columns, rows))
        }
    }

    async fn named_partitions(&self, admin: &Admin) -> Result<BTreeSet<TopicPartition>, Error> {
        let mut named = BTreeSet::new();
        for Scope { topic, partitions } in &self.topic {
            let all: Vec<_> =
                admin.describe_topic(topic).await?.partitions.keys().copied().collect();
            if let Some(missing) = partitions.iter().find(|it| !all.contains(it)) {
                return Err(Error::NotFound(format!("{topic} has no partition {missing}")));
            }
            let wanted =
                all.into_iter().filter(|it| partitions.is_empty() || partitions.contains(it));
            named
                .extend(wanted.map(|partition| TopicPartition { topic: topic.clone(), partition }));
        }
        Ok(named)
    }

    async fn delete_offsets(
        &self,
        admin: &Admin,
        groups: &[GroupId],
        context: &mut Context,
    ) -> Result<(), Error> {
        let partitions = Vec::from_iter(self.named_partitions(admin).await?);
        for id in groups {
            admin
                .delete_consumer_group_offsets(id, &partitions)
                .await?
                .into_values()
                .collect::<Result<(), _>>()?;
            context
                .line(format_args!("Request succeeded for deleting offsets from group {id}.\n"))?;
            let rows = partitions.iter().map(|at| {
                vec![at.topic.to_string(), at.partition.to_string(), "Successful".to_owned()]
            });
            context.table(&[PARTITION[1], PARTITION[2], ("STATUS", 0)], rows)?;
        }
        Ok(())
    }

    async fn reset(
        &self,
        lookup: &OffsetLookup,
        groups: &[GroupId],
        context: &mut Context,
    ) -> Result<(), Error> {
        let (admin, mut resets) = (&lookup.admin, Vec::new());
        if !self.execute && !self.dry_run {
            context.warn("no offset is changed without --execute");
        }

        let only_group = match self.group.as_slice() {
            [only] => Some(only.as_str()),
            _ => None,
        };
        let from_file = self.from_file.as_deref().map(|path| offsets_file::read(path, only_group));
        let from_file = from_file.transpose()?;
        let named = self.named_partitions(admin).await?;

        for (id, group) in admin.describe_consumer_groups(groups).await {
            match group {
                Ok(GroupDescription { state, .. }) if !matches!(&*state, "Empty" | "Dead") => {
                    context.line(format_args!(
                        "\nError: Assignments can only be reset if the group '{}' is inactive, but the current state is {state}.", printable(id.as_str())))?;
                    continue;
                }
                Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
                    return Err(error.into());
                }
                _ => {}
            }

            let new = match &from_file {
                Some(by_group) => {
                    let Some(wanted) = by_group.get(&id) else {
                        let name = printable(id.as_str());
                        context
                            .line(format_args!("\nError: No reset plan for group {name} found"))?;
                        continue;
                    };
                    Box::pin(clamp(lookup, wanted)).await?
                }
                None => Box::pin(self.new_offsets(lookup, &id, &named)).await?,
            };
            if self.execute && !new.is_empty() {
                admin
                    .alter_consumer_group_offsets(
                        &id,
                        &new.iter().map(|(at, it)| (at.clone(), (*it).into())).collect(),
                    )
                    .await?;
            }
            resets.extend(new.into_iter().map(|(at, offset)| (id.clone(), at, offset)));
        }

        if self.export {
            for (id, at, offset) in &resets {
                let group = Some(id).filter(|_| only_group.is_none());
                context.line(printable(&offsets_file::line(group, at, *offset)))?;
            }
            return context.line("");
        }

        let rows = resets
            .iter()
            .map(|(id, at, offset)| [&partition_cells(id, at)[..], &[offset.to_string()]].concat());
        context.line("")?;
        context.table(&[&PARTITION[..], &[("NEW-OFFSET", 0)]].concat(), rows)
    }

    /// The offsets of a target other than `--from-file`.
    async fn new_offsets(
        &self,
        lookup: &OffsetLookup,
        id: &GroupId,
        named: &BTreeSet<TopicPartition>,
    ) -> Result<Offsets, Error> {
        let committed = lookup.admin.list_consumer_group_offsets(id).await?;
        let partitions: Vec<_> =
            committed.keys().filter(|_| self.all_topics).chain(named).cloned().collect();
        if self.to_current {
            let (known, unknown): (Vec<_>, Vec<_>) =
                partitions.into_iter().partition(|at| committed.contains_key(at));
            let mut new = lookup.offsets(&unknown, OffsetSpec::End).await?;
            new.extend(known.iter().map(|at| (at.clone(), committed[at].offset)));
            return Ok(new);
        }

        let new = self.target.offsets(lookup, &partitions, &committed).await?;
        match partitions.iter().find(|at| !new.contains_key(at)) {
            Some(at) => {
                Err(Error::NotFound(format!("group {id} has no committed offset of {at} to shift")))
            }
            None => Ok(new),
        }
    }
}

/// Limits each offset to its partition's start and end.
async fn clamp(lookup: &OffsetLookup, wanted: &Offsets) -> Result<Offsets, Error> {
    // A lookup in a missing partition would be retried until the timeout.
    let topics = lookup.admin.list_topics().await?;
    let by_name: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic)).collect();
    for at in wanted.keys() {
        if by_name.get(&at.topic).is_none_or(|topic| !topic.partitions.contains_key(&at.partition))
        {
            return Err(Error::NotFound(printable(&format!("there is no partition {at}"))));
        }
    }

    let starts = lookup.offsets(wanted.keys(), OffsetSpec::Beginning).await?;
    let ends = lookup.offsets(wanted.keys(), OffsetSpec::End).await?;
    let clamped = wanted.iter().filter_map(|(at, offset)| {
        Some((at.clone(), (*offset).min(*ends.get(at)?).max(*starts.get(at)?)))
    });
    Ok(clamped.collect())
}

fn partition_cells(group: &GroupId, at: &TopicPartition) -> [String; 3] {
    [group.to_string(), at.topic.to_string(), at.partition.to_string()]
}

/// As in Kafka, an invalid expression is no failure.
fn validate_regex(regex: &str, context: &mut Context) -> Result<(), Error> {
    let verdict = match NamePattern::new(regex) {
        Ok(_) => "valid".to_owned(),
        Err(reason) => format!("invalid: {reason}"),
    };
    context.line(printable(&format!("The regular expression `{regex}` is {verdict}.")))
}

async fn delete(admin: &Admin, groups: &[GroupId], context: &mut Context) -> Result<(), Error> {
    let (mut deleted, mut failures) = (Vec::new(), Vec::new());
    for (id, result) in admin.delete_consumer_groups(groups).await {
        let name = format!("'{}'", printable(id.as_str()));
        match result {
            Ok(()) => deleted.push(name),
            Err(error) => failures
                .push(format!("* Group {name} could not be deleted due to: {}", exception(error)?)),
        }
    }
    let deleted = join(deleted, ", ");
    if failures.is_empty() {
        return context.line(format_args!(
            "Deletion of requested consumer groups ({deleted}) was successful."
        ));
    }
    failures.extend(
        (!deleted.is_empty())
            .then(|| format!("\nThese consumer groups were deleted successfully: {deleted}")),
    );
    context.line(format_args!(
        "\nError: Deletion of some consumer groups failed:\n{}",
        join(failures, "\n")
    ))
}

/// Java's text for a group that is missing or has members. Any other error fails the command.
fn exception(error: client::Error) -> Result<String, Error> {
    let class = match error.code() {
        Some(ErrorCode::GroupIdNotFound) => "GroupIdNotFoundException",
        Some(ErrorCode::NonEmptyGroup) => "GroupNotEmptyException",
        _ => return Err(error.into()),
    };
    Ok(format!("org.apache.kafka.common.errors.{class}: {}", message(&error)))
}
