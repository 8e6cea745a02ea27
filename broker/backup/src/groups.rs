//! Reads the positions of all groups, in few requests, since commits wait meanwhile.

use std::{collections::BTreeMap, ops::RangeInclusive};

use archive::{Group, GroupPosition, Note};
use client::Error;
use futures_util::future::join_all;
use protocol::{
    BrokerId, ErrorCode, GroupId, TopicPartition,
    api::{
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            DescribeShareGroupOffsetsResponseGroup,
        },
        list_groups::{ListGroupsRequest, ListedGroup},
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse,
            OffsetFetchResponseGroup,
        },
    },
    limit,
    variation::Limit,
};

use crate::cut::{Source, check, omitted, unavailable};

/// The most groups in one request.
const GROUPS_MAX: Limit = limit!(500, 2..=8);

/// The versions of OffsetFetch that can return all topics of a group, by name.
const OFFSET_FETCH_VERSIONS: RangeInclusive<i16> = 2..=9;

/// The first version of OffsetFetch that takes several groups (KIP-709).
const GROUPS_FROM: i16 = 8;

/// The groups to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kinds {
    All,
    /// All but share groups, whose start offsets are not part of transactions.
    Committed,
}

/// The positions of the listed groups, and the failures to list or to read them.
#[derive(Debug, Default)]
pub(crate) struct Positions {
    groups: BTreeMap<GroupId, Group>,
    failures: BTreeMap<Subject, Error>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// All groups of a broker.
    Broker(BrokerId),
    Group(GroupId),
}

type GroupResult = Result<Vec<GroupPosition>, Error>;

/// Lists the groups of each broker, and reads their positions there. It does not retry.
pub(crate) async fn read(source: &Source, coordinators: &[BrokerId], kinds: Kinds) -> Positions {
    let mut reads = Vec::new();
    for broker in coordinators {
        reads.push(read_broker(source, *broker, kinds));
    }
    let results = join_all(reads).await;

    let mut all = Positions::default();
    for (broker, result) in coordinators.iter().zip(results) {
        match result {
            Ok(Positions { groups, failures }) => {
                all.groups.extend(groups);
                all.failures.extend(failures);
            }
            Err(error) => _ = all.failures.insert(Subject::Broker(*broker), error),
        }
    }
    all
}

async fn read_broker(source: &Source, broker: BrokerId, kinds: Kinds) -> Result<Positions, Error> {
    let listing = source.call(broker, &ListGroupsRequest::default()).await?;
    check(listing.error_code, "ListGroups", None)?;

    let (mut committing, mut sharing) = (Vec::new(), Vec::new());
    for group in listing.groups {
        let list = if is_share(&group) { &mut sharing } else { &mut committing };
        list.push(group.group_id);
    }

    let mut positions = Positions::default();
    let version = source.version::<OffsetFetchRequest>(broker, OFFSET_FETCH_VERSIONS).await?;
    let groups_max = if version >= GROUPS_FROM { GROUPS_MAX.get() } else { 1 };
    for ids in committing.chunks(groups_max) {
        let response = source.call_at(broker, &offset_fetch(ids, version), version).await?;
        positions.add(ids, false, fetched_offsets(ids, version, response));
    }

    if kinds == Kinds::All {
        for ids in sharing.chunks(GROUPS_MAX.get()) {
            let response = source.call(broker, &describe_shares(ids)).await?;
            let results = response.groups.into_iter();
            let results = results.map(|group| (group.group_id.clone(), start_offsets(group)));
            positions.add(ids, true, results.collect());
        }
    }
    Ok(positions)
}

fn is_share(group: &ListedGroup) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}

/// Without `require_stable`: the pending offsets of an open transaction are not part of a cut.
fn offset_fetch(ids: &[GroupId], version: i16) -> OffsetFetchRequest {
    let mut request = OffsetFetchRequest { topics: None, ..Default::default() };
    for id in ids {
        let group_id = id.clone();
        if version >= GROUPS_FROM {
            let group = OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
            request.groups.push(group);
        } else {
            request.group_id = group_id;
        }
    }
    request
}

fn fetched_offsets(
    ids: &[GroupId],
    version: i16,
    response: OffsetFetchResponse,
) -> BTreeMap<GroupId, GroupResult> {
    let OffsetFetchResponse { topics, error_code, mut groups, .. } = response;
    if let Some(only) = ids.first().filter(|_| version < GROUPS_FROM) {
        groups.push(OffsetFetchResponseGroup { group_id: only.clone(), topics, error_code });
    }
    groups.into_iter().map(|group| (group.group_id.clone(), committed_offsets(group))).collect()
}

fn committed_offsets(group: OffsetFetchResponseGroup) -> GroupResult {
    check_group(group.error_code, &group.group_id, None)?;

    let mut positions = Vec::new();
    for topic in group.topics {
        for found in topic.partitions {
            check_group(found.error_code, &group.group_id, None)?;
            positions.push(GroupPosition {
                topic: topic.name.clone(),
                partition: found.partition_index,
                offset: found.committed_offset,
                metadata: found.metadata.unwrap_or_default(),
            });
        }
    }
    Ok(positions)
}

fn describe_shares(ids: &[GroupId]) -> DescribeShareGroupOffsetsRequest {
    let group =
        |id: &GroupId| DescribeShareGroupOffsetsRequestGroup { group_id: id.clone(), topics: None };
    DescribeShareGroupOffsetsRequest { groups: ids.iter().map(group).collect() }
}

fn start_offsets(group: DescribeShareGroupOffsetsResponseGroup) -> GroupResult {
    check_group(group.error_code, &group.group_id, group.error_message.as_deref())?;

    let mut positions = Vec::new();
    for topic in group.topics {
        for found in topic.partitions {
            check_group(found.error_code, &group.group_id, found.error_message.as_deref())?;
            positions.push(GroupPosition {
                topic: topic.topic_name.clone(),
                partition: found.partition_index,
                offset: found.start_offset,
                metadata: String::new(),
            });
        }
    }
    Ok(positions)
}

/// A group that was deleted after the listing has no positions, which is no failure.
fn check_group(code: ErrorCode, id: &GroupId, message: Option<&str>) -> Result<(), Error> {
    match code {
        ErrorCode::GroupIdNotFound => Ok(()),
        _ => check(code, format_args!("group {id}"), message),
    }
}

impl Positions {
    /// Adds a result or a failure for each of the requested groups.
    fn add(
        &mut self,
        ids: &[GroupId],
        is_share: bool,
        mut results: BTreeMap<GroupId, GroupResult>,
    ) {
        for id in ids {
            match results.remove(id).unwrap_or_else(|| Err(omitted(format!("group {id}")))) {
                Ok(positions) => {
                    let group = Group { group_id: id.clone(), is_share, positions };
                    self.groups.insert(id.clone(), group);
                }
                Err(error) => _ = self.failures.insert(Subject::Group(id.clone()), error),
            }
        }
    }

    /// Whether a retry may read more.
    pub(crate) fn may_improve(&self) -> bool {
        self.failures.values().any(Error::is_retriable)
    }

    /// A failure that `earlier` does not have. A retry should come before a partial backup.
    pub(crate) fn new_failure(&self, earlier: &Self) -> Option<&Error> {
        let mut failures = self.failures.iter();
        failures
            .find(|(subject, _)| !earlier.failures.contains_key(*subject))
            .map(|(_, error)| error)
    }

    /// Replaces all but the share groups with a later reading of [`Kinds::Committed`].
    pub(crate) fn replace_committed(&mut self, later: Self) {
        self.groups.retain(|_, group| group.is_share);

        // The other failures stay, since they may stand for share groups.
        for id in later.groups.keys() {
            self.failures.remove(&Subject::Group(id.clone()));
        }
        self.groups.extend(later.groups);
        self.failures.extend(later.failures);
    }

    /// The groups that have a position in a partition of the backup, by id, and a note for each failure.
    pub(crate) fn finish(
        self,
        is_backed_up: impl Fn(&TopicPartition) -> bool,
    ) -> (Vec<Group>, Vec<Note>) {
        let at = |position: &GroupPosition| TopicPartition {
            topic: position.topic.clone(),
            partition: position.partition,
        };

        let mut groups: Vec<Group> = self.groups.into_values().collect();
        for group in &mut groups {
            group
                .positions
                .retain(|position| position.offset.0 >= 0 && is_backed_up(&at(position)));
            group.positions.sort_by_key(at);
        }
        groups.retain(|group| !group.positions.is_empty());

        let notes = self.failures.into_iter().map(|(subject, error)| {
            let subject = match subject {
                Subject::Broker(broker) => format!("groups of broker {broker}"),
                Subject::Group(id) => format!("group {id}"),
            };
            unavailable(&subject, &error.to_string())
        });
        (groups, notes.collect())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        Offset, PartitionIndex,
        api::offset_fetch::{OffsetFetchResponsePartition, OffsetFetchResponseTopic},
    };

    use super::*;

    fn topic(name: &str, offset: i64, error_code: ErrorCode) -> OffsetFetchResponseTopic {
        let partition = OffsetFetchResponsePartition {
            partition_index: PartitionIndex(0),
            committed_offset: Offset(offset),
            error_code,
            ..Default::default()
        };
        OffsetFetchResponseTopic {
            name: name.into(),
            partitions: vec![partition],
            ..Default::default()
        }
    }

    fn group(id: &str, offset: i64, error_code: ErrorCode) -> OffsetFetchResponseGroup {
        let topics = vec![topic("a", offset, error_code)];
        OffsetFetchResponseGroup { group_id: id.into(), topics, error_code: ErrorCode::None }
    }

    fn fetched(ids: &[&str], groups: Vec<OffsetFetchResponseGroup>) -> Positions {
        let ids: Vec<GroupId> = ids.iter().map(|id| (*id).into()).collect();
        let response = OffsetFetchResponse { groups, ..Default::default() };

        let mut positions = Positions::default();
        positions.add(&ids, false, fetched_offsets(&ids, GROUPS_FROM, response));
        positions
    }

    /// Each position as text, and the subjects of the notes.
    fn finish(positions: Positions) -> (Vec<String>, Vec<String>) {
        let (groups, notes) = positions.finish(|at| at.topic.as_str() != "deleted");

        let mut texts = Vec::new();
        for Group { group_id, positions, .. } in groups {
            assert!(!positions.is_empty());
            texts.extend(
                positions.iter().map(|at| format!("{group_id} {} {}", at.topic, at.offset)),
            );
        }
        (texts, notes.into_iter().map(|note| note.subject).collect())
    }

    #[test]
    fn old_version_requests_one_group_and_positions_are_sorted_and_filtered() {
        let ids = [GroupId::from("g")];
        let request = offset_fetch(&ids, 7);
        assert_eq!((request.group_id.as_str(), request.topics), ("g", None));

        let offsets = [("b", 2), ("deleted", 3), ("none", -1), ("a", 1)];
        let topics = offsets.map(|(name, offset)| topic(name, offset, ErrorCode::None)).to_vec();
        let response = OffsetFetchResponse { topics, ..Default::default() };
        let mut positions = Positions::default();
        positions.add(&ids, false, fetched_offsets(&ids, 7, response));

        assert_eq!(finish(positions).0, ["g a 1", "g b 2"]);
    }

    #[test]
    fn listed_group_that_cannot_be_read_gets_a_note() {
        let groups = vec![
            group("empty", -1, ErrorCode::None),
            group("failed", 1, ErrorCode::NotCoordinator),
            group("read", 1, ErrorCode::None),
        ];
        let positions = fetched(&["empty", "failed", "omitted", "read"], groups);
        assert!(positions.may_improve());

        let (read, notes) = finish(positions);
        assert_eq!(read, ["read a 1"]);
        assert_eq!(notes, ["group failed", "group omitted"]);
    }

    #[test]
    fn hold_replaces_every_committed_offset_and_keeps_the_share_groups() {
        let groups = ["gone", "moved", "share"].map(|id| group(id, 1, ErrorCode::None)).to_vec();
        let mut earlier = fetched(&["denied", "gone", "late", "moved", "share"], groups);
        earlier.groups.get_mut("share").unwrap().is_share = true;

        let groups = ["late", "moved"].map(|id| group(id, 2, ErrorCode::None)).to_vec();
        let later = fetched(&["denied", "late", "moved"], groups);
        assert!(later.new_failure(&earlier).is_none());
        assert!(fetched(&["moved"], Vec::new()).new_failure(&earlier).is_some());

        earlier.replace_committed(later);
        let (read, notes) = finish(earlier);
        assert_eq!(read, ["late a 2", "moved a 2", "share a 1"]);
        assert_eq!(notes, ["group denied"]);
    }
}
