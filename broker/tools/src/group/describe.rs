//! `ottla group describe`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::{
    Admin, Isolation,
    admin::{GroupDescription, MemberDescription, SharePartitionOffset},
};
use metadata::health;
use protocol::{GroupId, MemberId, Offset, TopicPartition, dead_letter_topic};
use serde::Serialize;

use super::{
    explain,
    lookup::{self, Kind, Tasks},
};
use crate::{
    Context, Error,
    connect::Connect,
    offset_lookup::{self, OffsetLookup},
    output::{Output, Table, ignore_broken_pipe, optional_cell},
};

const DEAD_LETTER_TIP: &str =
    "If they stay, the partition's leader logs the cause as \"dead-letter write keeps failing\".";

const EXAMPLES: &str = "\
Examples:
  ottla group describe billing
  ottla group describe                               all groups
  ottla group describe -o json | jq '.[] | {group, lag}'";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Describe {
    /// The groups [default: all].
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// A group, as a flag. May be repeated.
    #[arg(short = 'g', long = "group", value_name = "GROUP", conflicts_with = "groups")]
    named: Vec<String>,
    /// Describe all groups, which is also the default.
    #[arg(long, conflicts_with_all = ["groups", "named"])]
    all_groups: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// A group, as printed.
#[derive(Serialize)]
struct GroupView {
    group: String,
    state: String,
    /// The protocol type, such as `consumer`, `connect`, `share` or `streams`.
    purpose: String,
    /// The partition assignor.
    assignor: String,
    /// The total lag of the partitions whose lag is known.
    lag: i64,
    partitions: Vec<PartitionView>,
    members: Vec<MemberView>,
    /// The automatic dead-letter topics of a share group's topics, each with its source.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    dead_letter_topics: BTreeMap<String, String>,
    #[serde(skip)]
    kind: Kind,
}

/// A group's offset in each partition, and the brokers' report on a share group.
type Progress = BTreeMap<TopicPartition, (Option<Offset>, SharePartitionOffset)>;

/// A partition that has an offset or is assigned to a member.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct PartitionView {
    topic: String,
    partition: i32,
    /// The committed offset, or a share group's start offset.
    offset: Option<i64>,
    /// The partition's end offset.
    end: Option<i64>,
    lag: Option<i64>,
    /// The member that the partition is assigned to.
    member: Option<String>,
    /// Takes the place of `member` in a share group.
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pending_dead_letters: Option<i64>,
    /// Whether the pending dead letters keep new records from being delivered.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stopped: bool,
}

#[derive(Serialize)]
struct MemberView {
    member: String,
    instance: Option<String>,
    client: String,
    host: String,
    /// The number of assigned partitions.
    partitions: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Tasks>,
}

impl Describe {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut failures = Vec::new();
        let mut view = Vec::new();
        for group in self.group_ids(&admin).await? {
            match lookup::describe(&admin, &group).await {
                Ok((kind, described)) => {
                    let progress = progress(&admin, &group, &kind).await?;
                    let ends = ends(&admin, &progress, &described).await?;
                    let mut group = GroupView::of(&group, kind, described, &progress, &ends);
                    if matches!(group.kind, Kind::Share) {
                        group.dead_letter_topics = dead_letter_topics(&admin, &progress).await?;
                    }
                    view.push(group);
                }
                Err(error) => failures.push(explain(&admin, &group, error).await),
            }
        }
        let text = |groups: &Vec<GroupView>| {
            groups.iter().map(GroupView::text).collect::<Vec<_>>().join("\n")
        };
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &view, text))?;
        context.report_failures(failures)
    }

    async fn group_ids(&self, admin: &Admin) -> Result<BTreeSet<GroupId>, Error> {
        let names = if self.groups.is_empty() { &self.named } else { &self.groups };
        if self.all_groups || names.is_empty() {
            let groups = admin.list_groups().await?.into_iter();
            return Ok(groups.map(|group| group.group_id).collect());
        }
        Ok(names.iter().map(|name| name.as_str().into()).collect())
    }
}

pub(super) async fn progress(
    admin: &Admin,
    group: &GroupId,
    kind: &Kind,
) -> Result<Progress, Error> {
    Ok(if matches!(kind, Kind::Share) {
        let offsets = admin.list_share_group_offsets(group).await?.into_iter();
        offsets.map(|(at, it)| (at, (it.start_offset, it))).collect()
    } else {
        let offsets = admin.list_consumer_group_offsets(group).await?.into_iter();
        offsets.map(|(at, it)| (at, (Some(it.offset), SharePartitionOffset::default()))).collect()
    })
}

/// The end offsets of the group's partitions that have a leader. A topic with committed offsets may
/// have been deleted.
async fn ends(
    admin: &Admin,
    progress: &Progress,
    described: &GroupDescription,
) -> Result<offset_lookup::Offsets, Error> {
    let assigned = described.members.values().flat_map(|member| &member.assignment);
    let wanted: BTreeSet<_> = progress.keys().chain(assigned).collect();
    let topics = admin.list_topics().await?;
    let has_leader = |at: &&TopicPartition| {
        let topic = topics.iter().find(|topic| topic.name == at.topic);
        let partition = topic.and_then(|topic| topic.partitions.get(&at.partition));
        partition.is_some_and(|partition| partition.leader.is_some())
    };
    let lookup = OffsetLookup { admin: admin.clone(), isolation: Isolation::ReadUncommitted };
    lookup.offsets(wanted.into_iter().filter(has_leader), client::OffsetSpec::End).await
}

/// The automatic dead-letter topics that exist for a share group's topics. A user's topic with such a
/// name is not internal.
async fn dead_letter_topics(
    admin: &Admin,
    progress: &Progress,
) -> Result<BTreeMap<String, String>, Error> {
    let topics = admin.list_topics().await?;
    let internal: BTreeSet<_> =
        topics.iter().filter(|topic| topic.is_internal).map(|topic| &topic.name).collect();

    let mut found = BTreeMap::new();
    for source in progress.keys().map(|at| at.topic.as_str()).collect::<BTreeSet<_>>() {
        let existing = dead_letter_topic::names(source).filter(|name| internal.contains(name));
        found.extend(existing.map(|name| (name.to_string(), source.to_owned())));
    }
    Ok(found)
}

impl GroupView {
    fn of(
        group: &GroupId,
        kind: Kind,
        described: GroupDescription,
        progress: &Progress,
        ends: &offset_lookup::Offsets,
    ) -> Self {
        let mut owners: BTreeMap<_, Vec<String>> =
            progress.keys().map(|at| (at, Vec::new())).collect();
        for (id, member) in &described.members {
            member
                .assignment
                .iter()
                .for_each(|at| owners.entry(at).or_default().push(id.to_string()));
        }
        let partition = |(at, mut owners): (&TopicPartition, Vec<String>)| {
            let (offset, reported) = progress.get(at).copied().unwrap_or_default();
            let view = PartitionView::of(at, offset, ends.get(at).copied());
            match kind {
                // A share group may have finished records beyond its start offset.
                Kind::Share => PartitionView {
                    lag: reported.lag,
                    pending_dead_letters: Some(reported.pending_dead_letters).filter(|it| *it > 0),
                    stopped: reported.is_stopped,
                    members: Some(owners),
                    ..view
                },
                _ => PartitionView { member: owners.pop(), ..view },
            }
        };
        let partitions: Vec<_> = owners.into_iter().map(partition).collect();
        Self {
            group: group.to_string(),
            state: described.state,
            purpose: described.protocol_type,
            assignor: described.assignor,
            lag: partitions.iter().filter_map(|partition| partition.lag).sum(),
            partitions,
            members: described.members.iter().map(|it| MemberView::of(it, &kind)).collect(),
            dead_letter_topics: BTreeMap::new(),
            kind,
        }
    }

    /// A summary line, followed by a table of the group's partitions. Share groups and Streams groups
    /// also get a table of their members.
    fn text(&self) -> String {
        let members = match self.members.len() {
            1 => "1 member".to_owned(),
            count => format!("{count} members"),
        };
        let Self { group, state, lag, .. } = self;
        let (label, partitions, details) = match self.kind {
            Kind::Consumer => ("", self.owner_table(), None),
            Kind::Share => (" (share group)", self.share_table(), Some(self.member_table())),
            Kind::Streams(_) => (" (Streams group)", self.owner_table(), Some(self.task_table())),
        };
        let details = details.filter(|_| !self.members.is_empty());
        let details = details.map(|table| format!("\n{table}")).unwrap_or_default();
        format!(
            "{group}: {state}, {members}, lag {lag}{label}\n{partitions}{details}{}",
            self.dead_letter_notes()
        )
    }

    fn dead_letter_notes(&self) -> String {
        let note = |it: &PartitionView| {
            let state = if it.stopped { " is STOPPED" } else { "" };
            Some(format!(
                "{}-{}{state}: {} pending dead letters\n",
                it.topic, it.partition, it.pending_dead_letters?
            ))
        };
        let mut lines: Vec<_> = self.partitions.iter().filter_map(note).collect();
        if !lines.is_empty() {
            lines.push(format!("{DEAD_LETTER_TIP}\n"));
        }

        for (topic, source) in &self.dead_letter_topics {
            lines.push(format!("The dead letters of {source} are in {topic}.\n"));
        }
        if lines.is_empty() { String::new() } else { format!("\n{}", lines.concat()) }
    }

    fn share_table(&self) -> Table {
        let mut table = Table::new(["TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS"]);
        for partition in &self.partitions {
            let [topic, index, start, end, lag] = partition.cells();
            let members = partition.members.as_ref().map_or(0, Vec::len).to_string();
            table.row([topic, index, start, end, lag, members]);
        }
        table
    }

    fn member_table(&self) -> Table {
        let mut table = Table::new(["CLIENT", "HOST", "MEMBER", "PARTITIONS"]);
        for view in &self.members {
            let [client, host, member] = MemberView::cells(Some(view));
            table.row([client, host, member, view.partitions.to_string()]);
        }
        table
    }

    fn task_table(&self) -> Table {
        let mut table = Table::new(["MEMBER", "PROCESS", "ACTIVE", "STANDBY", "WARMUP"]);
        for view in &self.members {
            let Some(Tasks { process, active, standby, warmup }) = &view.tasks else { continue };
            let cell =
                |tasks: &Vec<String>| optional_cell((!tasks.is_empty()).then(|| tasks.join(",")));
            let [active, standby, warmup] = [active, standby, warmup].map(cell);
            table.row([view.member.clone(), process.clone(), active, standby, warmup]);
        }
        table
    }

    fn owner_table(&self) -> Table {
        let mut table =
            Table::new(["TOPIC", "PARTITION", "OFFSET", "END", "LAG", "CLIENT", "HOST", "MEMBER"]);
        for partition in &self.partitions {
            let is_owner = |member: &&MemberView| Some(&member.member) == partition.member.as_ref();
            let [client, host, member] = MemberView::cells(self.members.iter().find(is_owner));
            let [topic, index, offset, end, lag] = partition.cells();
            table.row([topic, index, offset, end, lag, client, host, member]);
        }
        for idle in self.members.iter().filter(|member| member.partitions == 0) {
            let [client, host, member] = MemberView::cells(Some(idle));
            let [topic, index, offset, end, lag] = [(); 5].map(|()| "-".to_owned());
            table.row([topic, index, offset, end, lag, client, host, member]);
        }
        table
    }
}

impl PartitionView {
    fn of(at: &TopicPartition, offset: Option<Offset>, end: Option<Offset>) -> Self {
        // The committed offset can exceed the end offset if records were lost or the topic was
        // recreated.
        let lag = |(offset, end): (Offset, Offset)| health::lag(offset.0, end.0);
        Self {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            offset: offset.map(|offset| offset.0),
            end: end.map(|end| end.0),
            lag: offset.zip(end).map(lag),
            member: None,
            members: None,
            pending_dead_letters: None,
            stopped: false,
        }
    }

    fn cells(&self) -> [String; 5] {
        let [offset, end, lag] = [self.offset, self.end, self.lag].map(optional_cell);
        [self.topic.clone(), self.partition.to_string(), offset, end, lag]
    }
}

impl MemberView {
    fn of((id, member): (&MemberId, &MemberDescription), kind: &Kind) -> Self {
        Self {
            member: id.to_string(),
            instance: member.instance_id.as_ref().map(ToString::to_string),
            client: member.client_id.clone(),
            host: member.client_host.clone(),
            partitions: member.assignment.len(),
            tasks: match kind {
                Kind::Streams(tasks) => tasks.get(id).cloned(),
                Kind::Consumer | Kind::Share => None,
            },
        }
    }

    fn cells(member: Option<&Self>) -> [String; 3] {
        match member {
            Some(member) => [&member.client, &member.host, &member.member].map(String::clone),
            None => [(); 3].map(|()| "-".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;

    fn at(partition: i32) -> TopicPartition {
        TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
    }

    fn member(assignment: impl IntoIterator<Item = i32>) -> MemberDescription {
        MemberDescription {
            instance_id: None,
            client_id: "till".to_owned(),
            client_host: "10.0.0.7".to_owned(),
            assignment: assignment.into_iter().map(at).collect(),
        }
    }

    #[test]
    fn shows_offsets_lag_and_assignments() {
        let described = GroupDescription {
            state: "Stable".to_owned(),
            protocol_type: "consumer".to_owned(),
            assignor: "range".to_owned(),
            members: [("till-1".into(), member([0, 1])), ("till-2".into(), member([]))].into(),
        };
        // Partition 0 is committed at offset 7, partition 1 has no commit, and partition 2 no
        // longer exists.
        let committed = [(0, 7), (2, 9)]
            .map(|(index, offset)| (at(index), (Some(Offset(offset)), Default::default())))
            .into();
        let ends = [(at(0), Offset(10)), (at(1), Offset(4))].into();
        let text =
            GroupView::of(&"billing".into(), Kind::Consumer, described, &committed, &ends).text();
        assert_eq!(
            text,
            "billing: Stable, 2 members, lag 3\n\
             TOPIC   PARTITION  OFFSET  END  LAG  CLIENT  HOST      MEMBER\n\
             orders  0          7       10   3    till    10.0.0.7  till-1\n\
             orders  1          -       4    -    till    10.0.0.7  till-1\n\
             orders  2          9       -    -    -       -         -\n\
             -       -          -       -    -    till    10.0.0.7  till-2\n"
        );
    }

    #[test]
    fn share_group_shows_the_reported_lag_and_its_members() {
        let described = GroupDescription {
            state: "Stable".to_owned(),
            protocol_type: "share".to_owned(),
            assignor: "simple".to_owned(),
            members: [("till-1".into(), member([0, 1])), ("till-2".into(), member([0]))].into(),
        };
        let mut reported = SharePartitionOffset::default();
        reported.lag = Some(3);
        let progress = [(at(0), (Some(Offset(2)), reported)), (at(1), Default::default())].into();
        let ends = [(at(0), Offset(10)), (at(1), Offset(4))].into();
        assert_eq!(
            GroupView::of(&"workers".into(), Kind::Share, described, &progress, &ends).text(),
            "workers: Stable, 2 members, lag 3 (share group)\n\
             TOPIC   PARTITION  START  END  LAG  MEMBERS\n\
             orders  0          2      10   3    2\n\
             orders  1          -      4    -    1\n\
             \n\
             CLIENT  HOST      MEMBER  PARTITIONS\n\
             till    10.0.0.7  till-1  2\n\
             till    10.0.0.7  till-2  1\n"
        );
    }
}
