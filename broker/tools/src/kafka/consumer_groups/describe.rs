//! The three views of `kafka-consumer-groups --describe`: offsets, members and state.

use std::collections::{BTreeMap, BTreeSet};

use client::{
    Cluster,
    admin::{GroupDescription, MemberDescription},
    cluster::Pool,
};
use protocol::{
    BrokerId, ErrorCode, GroupId, MemberId, PartitionIndex, TopicName, TopicPartition,
    api::{
        consumer_group_describe::{
            ConsumerGroupDescribeRequest, DescribedGroup, MEMBER_CLASSIC, MEMBER_CONSUMER, Member,
        },
        find_coordinator::FindCoordinatorRequest,
    },
};

use super::{GROUP, PARTITION, partition_cells};
use crate::{Error, kafka::text::join, offset_lookup::OffsetLookup, output::optional_cell};

const MEMBER: [(&str, usize); 3] = [("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15)];

/// The headings, each with its minimum width, and the rows.
pub(super) struct View {
    pub(super) columns: Vec<(&'static str, usize)>,
    pub(super) rows: Vec<Vec<String>>,
}

impl View {
    /// Removes the columns with these headings.
    fn without(mut self, headings: &[&str]) -> Self {
        for heading in headings {
            if let Some(index) = self.columns.iter().position(|(name, _)| name == heading) {
                self.columns.remove(index);
                self.rows.iter_mut().for_each(|row| drop(row.remove(index)));
            }
        }
        self
    }
}

/// A described group.
pub(super) struct Group<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) id: &'a GroupId,
    pub(super) description: &'a GroupDescription,
    pub(super) is_verbose: bool,
}

impl Group<'_> {
    pub(super) async fn offsets(&self, lookup: &OffsetLookup) -> Result<View, Error> {
        let committed = lookup.admin.list_consumer_group_offsets(self.id).await?;
        let mut owners: BTreeMap<_, _> =
            committed.keys().map(|at| (at.clone(), ["-"; 3].map(str::to_owned))).collect();
        for (id, member) in &self.description.members {
            owners
                .extend(member.assignment.iter().map(|at| (at.clone(), member_cells(id, member))));
        }
        let ends = lookup.available_end_offsets(&Vec::from_iter(owners.keys().cloned())).await?;

        let rows = owners.into_iter().map(|(at, owner)| {
            let commit = committed.get(&at);
            let epoch = commit.map(|commit| i64::from(commit.leader_epoch.0));
            let (offset, end) =
                (commit.map(|commit| commit.offset.0), ends.get(&at).map(|end| end.0));
            let lag = offset.zip(end).map(|(offset, end)| end.saturating_sub(offset));
            let numbers = [epoch.filter(|epoch| *epoch >= 0), offset, end, lag].map(optional_cell);
            [&partition_cells(self.id, &at)[..], &numbers, &owner].concat()
        });
        let numbers =
            ["LEADER-EPOCH", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG"].map(|name| (name, 15));
        let view =
            View { columns: [&PARTITION[..], &numbers, &MEMBER].concat(), rows: rows.collect() };
        Ok(self.unless_verbose(view, &["LEADER-EPOCH"]))
    }

    pub(super) async fn members(&self) -> Result<View, Error> {
        const VERBOSE: [(&str, usize); 5] = [
            ("CURRENT-EPOCH", 15),
            ("CURRENT-ASSIGNMENT", 20),
            ("TARGET-EPOCH", 15),
            ("TARGET-ASSIGNMENT", 20),
            ("UPGRADED", 0),
        ];
        let details = self.details().await?;
        let detailed = details.as_ref().map(|group| group.members.as_slice()).unwrap_or_default();

        let members = &self.description.members;
        let rows = members.iter().map(|(id, member)| {
            let detail = detailed.iter().find(|detail| detail.member_id == *id);
            let [consumer_id, host, client_id] = member_cells(id, member);
            vec![
                self.id.to_string(),
                consumer_id,
                member.instance_id.as_ref().map(ToString::to_string).unwrap_or_default(),
                host,
                client_id,
                member.assignment.len().to_string(),
                optional_cell(detail.map(|detail| detail.member_epoch)),
                assignment_cell(&member.assignment),
                optional_cell(details.as_ref().map(|group| group.assignment_epoch)),
                assignment_cell(&detail.map(target_assignment).unwrap_or_default()),
                optional_cell(detail.map(|detail| detail.member_type == MEMBER_CONSUMER)),
            ]
        });
        let [consumer_id, host, client_id] = MEMBER;
        let mut columns = vec![
            GROUP,
            consumer_id,
            ("GROUP-INSTANCE-ID", 17),
            host,
            client_id,
            ("#PARTITIONS", 15),
        ];
        columns.extend(VERBOSE);
        let mut view = View { columns, rows: rows.collect() };

        if members.values().all(|member| member.instance_id.is_none()) {
            view = view.without(&["GROUP-INSTANCE-ID"]);
        }
        // Only a group that is migrating between the protocols has this column.
        let has_type = |wanted: i8| detailed.iter().any(|member| member.member_type == wanted);
        if !(has_type(MEMBER_CLASSIC) && has_type(MEMBER_CONSUMER)) {
            view = view.without(&["UPGRADED"]);
        }
        Ok(self.unless_verbose(view, &VERBOSE.map(|(name, _)| name)))
    }

    pub(super) async fn state(&self) -> Result<View, Error> {
        let coordinator = self.coordinator().await?;
        let details = self.details().await?;

        let GroupDescription { state, assignor, members, .. } = self.description;
        let row = vec![
            self.id.to_string(),
            optional_cell(coordinator.map(|(id, address)| format!("{address}  ({id})"))),
            optional_cell(Some(assignor).filter(|name| !name.is_empty())),
            state.clone(),
            optional_cell(details.as_ref().map(|group| group.group_epoch)),
            optional_cell(details.as_ref().map(|group| group.assignment_epoch)),
            members.len().to_string(),
        ];
        let columns = vec![
            GROUP,
            ("COORDINATOR (ID)", 25),
            ("ASSIGNMENT-STRATEGY", 20),
            ("STATE", 20),
            ("GROUP-EPOCH", 15),
            ("TARGET-ASSIGNMENT-EPOCH", 25),
            ("#MEMBERS", 0),
        ];
        let view = View { columns, rows: vec![row] };
        Ok(self.unless_verbose(view, &["GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"]))
    }

    fn unless_verbose(&self, view: View, hidden: &[&str]) -> View {
        if self.is_verbose { view } else { view.without(hidden) }
    }

    /// The coordinator's id and address.
    async fn coordinator(&self) -> Result<Option<(BrokerId, String)>, Error> {
        let coordinator_keys = vec![self.id.to_string()];
        let request = FindCoordinatorRequest { coordinator_keys, ..Default::default() };
        let found = self.cluster.any().await?.call(&request).await?.coordinators.pop();
        let found = found.filter(|node| node.error_code.is_none());
        Ok(found.map(|node| (node.node_id, format!("{}:{}", node.host, node.port))))
    }

    /// The epochs and target assignments, which [`GroupDescription`] lacks. `None` for a classic
    /// group, and without `--verbose`.
    async fn details(&self) -> Result<Option<DescribedGroup>, Error> {
        if !self.is_verbose {
            return Ok(None);
        }
        let Some((coordinator, _)) = self.coordinator().await? else { return Ok(None) };

        let pool = Pool::new(self.cluster.clone());
        let request =
            ConsumerGroupDescribeRequest { group_ids: vec![self.id.clone()], ..Default::default() };
        let response = pool.connection(coordinator).await?.call(&request).await;
        let described = match response {
            Err(client::Error::UnsupportedVersion { .. }) => None,
            response => response?.groups.pop(),
        };
        Ok(described.filter(|group| group.error_code == ErrorCode::None))
    }
}

fn member_cells(id: &MemberId, member: &MemberDescription) -> [String; 3] {
    [id.to_string(), member.client_host.clone(), member.client_id.clone()]
}

fn target_assignment(member: &Member) -> BTreeSet<TopicPartition> {
    let mut partitions = BTreeSet::new();
    for topic in &member.target_assignment.topic_partitions {
        let at = |index: &PartitionIndex| TopicPartition {
            topic: topic.topic_name.clone(),
            partition: *index,
        };
        partitions.extend(topic.partitions.iter().map(at));
    }
    partitions
}

/// Such as `a:0,1;b:2`.
fn assignment_cell(partitions: &BTreeSet<TopicPartition>) -> String {
    let mut by_topic: BTreeMap<&TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for at in partitions {
        by_topic.entry(&at.topic).or_default().push(at.partition);
    }

    let topics = by_topic.iter().map(|(topic, indexes)| format!("{topic}:{}", join(indexes, ",")));
    optional_cell(Some(join(topics, ";")).filter(|text| !text.is_empty()))
}
