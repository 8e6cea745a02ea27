//! `kafka-consumer-groups`. As in Kafka, a group that is missing or has members is reported on the
//! standard output, with exit code 0: scripts delete and reset groups that may not exist.

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use client::{Admin, Cluster, Isolation, admin::GroupDescription};
use protocol::{
    ErrorCode, GroupId, TopicPartition,
    api::{find_coordinator::FindCoordinatorRequest, list_groups::ListedGroup},
};

use super::{
    connection::Connection,
    text::{join, message},
};
use crate::{
    Context, Error,
    group::{reset_offsets::Target, scope::Scope},
    offset_lookup::OffsetLookup,
    output::optional_cell,
    printable,
};

const GROUP: (&str, usize) = ("GROUP", 15);
const PARTITION: [(&str, usize); 3] = [GROUP, ("TOPIC", 15), ("PARTITION", 10)];
const MEMBER: [(&str, usize); 3] = [("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15)];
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
    #[arg(long, group = "action", requires_all = ["groups", "topics", "target"])]
    reset_offsets: bool,
    /// Delete a group's offsets of the topics.
    #[arg(long, group = "action", requires_all = ["groups", "topics"])]
    #[arg(conflicts_with_all = ["all_groups", "all_topics", "dry_run", "target"])]
    delete_offsets: bool,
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
    /// Show the state, and list only the groups in these states.
    #[arg(long, group = "view", num_args = 0..=1, value_delimiter = ',', value_parser = STATES, ignore_case = true)]
    state: Option<Vec<String>>,
    /// List the type, and only the groups of these types.
    #[arg(long = "type", num_args = 0..=1, value_delimiter = ',', value_parser = ["Classic", "Consumer"], ignore_case = true)]
    types: Option<Vec<String>>,
}

impl ConsumerGroups {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let has_filter = [&self.state, &self.types].into_iter().flatten().any(|it| !it.is_empty());
        if has_filter && !self.list {
            return Err(Error::Usage("only --list takes values of --state and --type".to_owned()));
        }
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
                Ok(group) => self.describe(&cluster, &lookup, &id, &group, &mut context).await?,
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
        cluster: &Cluster,
        lookup: &OffsetLookup,
        id: &GroupId,
        group: &GroupDescription,
        context: &mut Context,
    ) -> Result<(), Error> {
        let name = printable(id.as_str());
        let _ = match &*group.state {
            "Stable" => Ok(()),
            "Empty" => {
                writeln!(context.warnings, "\nConsumer group '{name}' has no active members.")
            }
            _ => writeln!(context.warnings, "\nWarning: Consumer group '{name}' is rebalancing."),
        };
        let members = group.members.iter().map(|(member, it)| {
            ([member.to_string(), it.client_host.clone(), it.client_id.clone()], &it.assignment)
        });
        let (columns, rows): (_, Vec<_>) = if self.state.is_some() {
            let assignor = optional_cell(Some(&group.assignor).filter(|it| !it.is_empty()));
            let row = vec![
                id.to_string(),
                coordinator(cluster, id).await?,
                assignor,
                group.state.clone(),
                group.members.len().to_string(),
            ];
            (
                vec![
                    GROUP,
                    ("COORDINATOR (ID)", 25),
                    ("ASSIGNMENT-STRATEGY", 20),
                    ("STATE", 20),
                    ("#MEMBERS", 0),
                ],
                vec![row],
            )
        } else if self.members {
            let rows = members.map(|(cells, assigned)| {
                [&[id.to_string()][..], &cells, &[assigned.len().to_string()]].concat()
            });
            ([&[GROUP][..], &MEMBER, &[("#PARTITIONS", 0)]].concat(), rows.collect())
        } else {
            let committed = lookup.admin.list_consumer_group_offsets(id).await?;
            let mut owners: BTreeMap<_, _> =
                committed.keys().map(|at| (at.clone(), ["-"; 3].map(str::to_owned))).collect();
            owners.extend(members.flat_map(|(cells, assigned)| {
                assigned.iter().map(move |at| (at.clone(), cells.clone()))
            }));
            let ends =
                lookup.available_end_offsets(&Vec::from_iter(owners.keys().cloned())).await?;
            let rows = owners.into_iter().map(|(at, owner)| {
                let (offset, end) =
                    (committed.get(&at).map(|it| it.offset.0), ends.get(&at).map(|it| it.0));
                let lag = offset.zip(end).map(|(offset, end)| end.saturating_sub(offset));
                [partition_cells(id, &at), [offset, end, lag].map(optional_cell), owner].concat()
            });
            (
                [PARTITION, [("CURRENT-OFFSET", 15), ("LOG-END-OFFSET", 15), ("LAG", 15)], MEMBER]
                    .concat(),
                rows.collect(),
            )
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
        let (admin, mut rows) = (&lookup.admin, Vec::new());
        if !self.execute && !self.dry_run {
            context.warn("no offset is changed without --execute");
        }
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
            let committed = admin.list_consumer_group_offsets(&id).await?;
            let partitions: Vec<_> =
                committed.keys().filter(|_| self.all_topics).chain(&named).cloned().collect();
            let new = self.target.offsets(lookup, &partitions, &committed).await?;
            if let Some(at) = partitions.iter().find(|at| !new.contains_key(at)) {
                return Err(Error::NotFound(format!(
                    "group {id} has no committed offset of {at} to shift"
                )));
            }
            if self.execute && !new.is_empty() {
                admin
                    .alter_consumer_group_offsets(
                        &id,
                        &new.iter().map(|(at, it)| (at.clone(), (*it).into())).collect(),
                    )
                    .await?;
            }
            rows.extend(new.iter().map(|(at, offset)| {
                [&partition_cells(&id, at)[..], &[offset.to_string()]].concat()
            }));
        }
        context.line("")?;
        context.table(&[&PARTITION[..], &[("NEW-OFFSET", 0)]].concat(), rows)
    }
}

fn partition_cells(group: &GroupId, at: &TopicPartition) -> [String; 3] {
    [group.to_string(), at.topic.to_string(), at.partition.to_string()]
}

async fn coordinator(cluster: &Cluster, group: &GroupId) -> Result<String, Error> {
    let request =
        FindCoordinatorRequest { coordinator_keys: vec![group.to_string()], ..Default::default() };
    let found = cluster
        .any()
        .await?
        .call(&request)
        .await?
        .coordinators
        .pop()
        .filter(|it| it.error_code.is_none());
    Ok(optional_cell(found.map(|it| format!("{}:{}  ({})", it.host, it.port, it.node_id))))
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
