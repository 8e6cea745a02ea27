//! `ottla group describe`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::{
    Admin, Isolation, Offsets,
    admin::{GroupDescription, MemberDescription},
};
use protocol::{GroupId, MemberId, Offset, TopicPartition};
use serde::Serialize;

use super::explain;
use crate::{
    Context, Error,
    connect::Connect,
    offset_lookup::{self, OffsetLookup},
    output::{Output, Table, ignore_broken_pipe, optional_cell},
};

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
    /// The partition assignor.
    assignor: String,
    /// The total lag of the partitions whose lag is known.
    lag: i64,
    partitions: Vec<PartitionView>,
    members: Vec<MemberView>,
}

/// A partition that has a committed offset or is assigned to a member.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct PartitionView {
    topic: String,
    partition: i32,
    /// The committed offset.
    offset: Option<i64>,
    /// The partition's end offset.
    end: Option<i64>,
    lag: Option<i64>,
    /// The member that the partition is assigned to.
    member: Option<String>,
}

#[derive(Serialize)]
struct MemberView {
    member: String,
    instance: Option<String>,
    client: String,
    host: String,
    /// The number of assigned partitions.
    partitions: usize,
}

impl Describe {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut failures = Vec::new();
        let mut view = Vec::new();
        let groups = self.group_ids(&admin).await?;
        for (group, described) in admin.describe_consumer_groups(&groups).await {
            match described {
                Ok(described) => {
                    let committed = admin.list_consumer_group_offsets(&group).await?;
                    let ends = ends(&admin, &committed, &described).await?;
                    view.push(GroupView::of(&group, described, &committed, &ends));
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

    async fn group_ids(&self, admin: &Admin) -> Result<Vec<GroupId>, Error> {
        let names = if self.groups.is_empty() { &self.named } else { &self.groups };
        if self.all_groups || names.is_empty() {
            let groups = admin.list_groups().await?.into_iter();
            return Ok(groups.map(|group| group.group_id).collect());
        }
        Ok(names.iter().map(|name| name.as_str().into()).collect())
    }
}

/// The end offsets of the group's partitions that have a leader. A topic with committed offsets may
/// have been deleted.
async fn ends(
    admin: &Admin,
    committed: &Offsets,
    described: &GroupDescription,
) -> Result<offset_lookup::Offsets, Error> {
    let assigned = described.members.values().flat_map(|member| &member.assignment);
    let wanted: BTreeSet<_> = committed.keys().chain(assigned).collect();
    let topics = admin.list_topics().await?;
    let has_leader = |at: &&TopicPartition| {
        let topic = topics.iter().find(|topic| topic.name == at.topic);
        let partition = topic.and_then(|topic| topic.partitions.get(&at.partition));
        partition.is_some_and(|partition| partition.leader.is_some())
    };
    let lookup = OffsetLookup { admin: admin.clone(), isolation: Isolation::ReadUncommitted };
    lookup.offsets(wanted.into_iter().filter(has_leader), client::OffsetSpec::End).await
}

impl GroupView {
    fn of(
        group: &GroupId,
        described: GroupDescription,
        committed: &Offsets,
        ends: &offset_lookup::Offsets,
    ) -> Self {
        let owners: BTreeMap<&TopicPartition, &MemberId> = described
            .members
            .iter()
            .flat_map(|(id, member)| member.assignment.iter().map(move |at| (at, id)))
            .collect();
        let all: BTreeSet<_> = committed.keys().chain(owners.keys().copied()).collect();
        let partition = |at: &TopicPartition| {
            let offset = committed.get(at).map(|committed| committed.offset);
            PartitionView::of(at, offset, ends.get(at).copied(), owners.get(at).copied())
        };
        let partitions: Vec<_> = all.into_iter().map(partition).collect();
        Self {
            group: group.to_string(),
            state: described.state,
            assignor: described.assignor,
            lag: partitions.iter().filter_map(|partition| partition.lag).sum(),
            partitions,
            members: described.members.iter().map(MemberView::of).collect(),
        }
    }

    /// A summary line, followed by a table of the group's partitions.
    fn text(&self) -> String {
        let members = match self.members.len() {
            1 => "1 member".to_owned(),
            count => format!("{count} members"),
        };
        let Self { group, state, lag, .. } = self;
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
        format!("{group}: {state}, {members}, lag {lag}\n{table}")
    }
}

impl PartitionView {
    fn of(
        at: &TopicPartition,
        offset: Option<Offset>,
        end: Option<Offset>,
        member: Option<&MemberId>,
    ) -> Self {
        // The committed offset can exceed the end offset if records were lost or the topic was
        // recreated.
        let lag = |(offset, end): (Offset, Offset)| (end.0 - offset.0).max(0);
        Self {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            offset: offset.map(|offset| offset.0),
            end: end.map(|end| end.0),
            lag: offset.zip(end).map(lag),
            member: member.map(ToString::to_string),
        }
    }

    fn cells(&self) -> [String; 5] {
        let [offset, end, lag] = [self.offset, self.end, self.lag].map(optional_cell);
        [self.topic.clone(), self.partition.to_string(), offset, end, lag]
    }
}

impl MemberView {
    fn of((id, member): (&MemberId, &MemberDescription)) -> Self {
        Self {
            member: id.to_string(),
            instance: member.instance_id.as_ref().map(ToString::to_string),
            client: member.client_id.clone(),
            host: member.client_host.clone(),
            partitions: member.assignment.len(),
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
        let committed = Offsets::from([(at(0), Offset(7).into()), (at(2), Offset(9).into())]);
        let ends = [(at(0), Offset(10)), (at(1), Offset(4))].into();
        let text = GroupView::of(&"billing".into(), described, &committed, &ends).text();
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
}
