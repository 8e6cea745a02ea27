//! Reads the groups of a mirror's source: ListGroups, FindCoordinator and OffsetFetch, in the versions
//! of Kafka 2.1 and later. Nothing is retried within a round.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    time::Duration,
};

use client::{Connection, Endpoint};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, GroupId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::{
        find_coordinator::{Coordinator, FindCoordinatorRequest},
        list_groups::{ListGroupsRequest, ListedGroup},
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchResponseGroup,
        },
    },
    limit,
    variation::Limit,
};
use tokio::time::timeout;

use super::{members, share_groups};
use crate::mirroring::{
    Problem, problem,
    source::{self, Source, UNREACHABLE, failed},
};

/// The most groups that one broker copies for a mirror.
pub(super) const GROUPS_MAX: usize = 100_000;

/// The memory for the offsets of one round.
const OFFSET_BYTES_MAX: usize = 256 << 20;

/// The groups in one request.
const BATCH_GROUPS_MAX: Limit = limit!(100, 1..=2);

/// The requests, or batches of groups, in flight to the source.
const REQUESTS_MAX: Limit = limit!(8, 1..=2);

/// The most partitions that the requests of a final round name, summed over its groups.
const NAMED_PARTITIONS_MAX: usize = 500_000;

/// The wait for one broker's ListGroups, so that a silent broker delays the other groups only briefly.
const LIST_WAIT_MAX: Duration = Duration::from_secs(5);

/// The first version of FindCoordinator that takes several groups (KIP-699).
const FIND_BATCHED_FROM: i16 = 4;

/// The first version of OffsetFetch that takes several groups (KIP-709).
const FETCH_BATCHED_FROM: i16 = 8;

/// The remedy for a group that the source lists, and does not let the mirror read.
pub(super) const DENIED: &str = "grant the mirror's user Describe on the group and its topics in the \
    source, or add the group to mirror.groups.exclude";

const LIMIT_REMEDY: &str =
    "select fewer groups with mirror.groups.include or mirror.groups.exclude";

/// A mirror topic whose offsets are copied.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topic {
    pub(super) id: TopicId,
    pub(super) source_id: TopicId,
    pub(super) partitions: usize,
}

pub(super) type Topics = BTreeMap<TopicName, Topic>;

pub(super) type Listing = BTreeMap<GroupId, Listed>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Listed {
    pub(super) is_share: bool,
    /// `None` if ListGroups did not say.
    pub(super) has_members: Option<bool>,
}

/// The state of a group in the source, for the topics of a round.
#[derive(Debug, Default, PartialEq)]
pub(super) struct SourceGroup {
    pub(super) is_share: bool,
    /// One of the partitions in which a share group has no start offset yet, if its reset policy is hidden.
    pub(super) unstarted: Option<TopicPartition>,
    /// With their metadata. Those of a share group are its start offsets.
    pub(super) offsets: BTreeMap<TopicPartition, (Offset, String)>,
    /// One of the partitions with an offset in an open transaction. Only a final round sees them.
    pub(super) pending: Option<TopicPartition>,
    /// The topics that its members read. `None` if it has no members, or the round is not final.
    pub(super) consumed: Option<BTreeSet<TopicName>>,
    /// Whether the members are known to read no other topic of the round than `consumed`.
    pub(super) is_consumed_complete: bool,
}

pub(super) type Results<T> = BTreeMap<GroupId, Result<T, Problem>>;

/// Lists the `wanted` groups of all brokers. The failure of a broker comes with
/// the groups of the others.
pub(super) async fn list(
    source: &Source,
    mut wanted: impl FnMut(&GroupId) -> bool,
) -> Result<(Listing, Option<Problem>), Problem> {
    let brokers = source.metadata(Some(&[])).await?.brokers;
    let requests: Vec<_> = brokers.iter().map(|it| list_at(source, source::endpoint(it))).collect();
    let mut responses = pin!(stream::iter(requests).buffered(REQUESTS_MAX.get()));
    let (mut listing, mut failure) = (Listing::new(), None);
    while let Some(response) = responses.next().await {
        for group in response.map_err(|problem| failure = Some(problem)).unwrap_or_default() {
            if !wanted(&group.group_id) {
                continue;
            }
            if listing.len() == GROUPS_MAX {
                let cause = format!("one broker would copy more than {GROUPS_MAX} groups");
                return Ok((listing, Some(problem(cause, LIMIT_REMEDY))));
            }
            let state = Some(&*group.group_state).filter(|state| !state.is_empty());
            let has_members = state.map(|state| !matches!(state, "Empty" | "Dead"));
            // Two brokers may list a group whose coordinator is moving.
            let is_share = &*group.protocol_type == "share";
            let entry = listing.entry(group.group_id).or_insert(Listed { is_share, has_members });
            entry.has_members = entry.has_members.max(has_members);
        }
    }
    Ok((listing, failure))
}

async fn list_at(source: &Source, broker: Endpoint) -> Result<Vec<ListedGroup>, Problem> {
    let listing = async {
        let connection = source.connection(&broker).await?;
        connection.call(&ListGroupsRequest::default()).await.map_err(|error| failed(&error))
    };
    let error = match timeout(LIST_WAIT_MAX, listing).await {
        Ok(Ok(response)) if response.error_code.is_none() => return Ok(response.groups),
        Ok(response) => response?.error_code,
        Err(_elapsed) => ErrorCode::RequestTimedOut,
    };
    Err(problem(format!("ListGroups failed at the source's broker {broker}: {error}"), UNREACHABLE))
}

/// Reads each listed group from its coordinator. A final round also looks for members and transactions.
pub(super) async fn read(
    source: &Source,
    listing: &Listing,
    topics: &Topics,
    is_final: bool,
) -> Result<Results<SourceGroup>, Problem> {
    if listing.is_empty() {
        return Ok(Results::new());
    }
    let any = source.any().await?;
    let partitions: usize = topics.values().map(|topic| topic.partitions).sum();
    // Kafka reports a group's first, still pending offset only if the request names its partition.
    let names_partitions =
        is_final && partitions.saturating_mul(listing.len()) <= NAMED_PARTITIONS_MAX;
    let reader = Reader { source, listing, topics, is_final, names_partitions };
    let groups: Vec<_> = listing.keys().cloned().collect();
    let (mut results, mut by_coordinator) = (Results::new(), BTreeMap::<_, Vec<_>>::new());
    let requests: Vec<_> =
        groups.chunks(BATCH_GROUPS_MAX.get()).map(|it| locate(&any, it)).collect();
    let mut located = pin!(stream::iter(requests).buffered(REQUESTS_MAX.get()));
    for batch in groups.chunks(BATCH_GROUPS_MAX.get()) {
        for (group, result) in for_each_group(batch, located.next().await) {
            match result {
                Ok(coordinator) => by_coordinator.entry(coordinator).or_default().push(group),
                Err(problem) => drop(results.insert(group, Err(problem))),
            }
        }
    }
    let mut batches = Vec::new();
    for (coordinator, groups) in &by_coordinator {
        batches.extend(groups.chunks(BATCH_GROUPS_MAX.get()).map(|batch| (coordinator, batch)));
    }
    let requests: Vec<_> = batches.iter().map(|(at, batch)| reader.read(at, batch)).collect();
    let (mut responses, mut bytes) = (pin!(stream::iter(requests).buffered(REQUESTS_MAX.get())), 0);
    for (_, batch) in &batches {
        let response = match bytes <= OFFSET_BYTES_MAX {
            true => responses.next().await,
            false => Some(Err(problem("the groups have too many offsets", LIMIT_REMEDY))),
        };
        for (group, result) in for_each_group(batch, response) {
            bytes += result.as_ref().map_or(0, SourceGroup::bytes);
            results.insert(group, result);
        }
    }
    Ok(results)
}

/// One result for each requested group, whichever groups the response names.
fn for_each_group<T>(
    requested: &[GroupId],
    mut response: Option<Result<Results<T>, Problem>>,
) -> Vec<(GroupId, Result<T, Problem>)> {
    let mut result = |group| match &mut response {
        Some(Ok(results)) => results.remove(group),
        Some(Err(problem)) => Some(Err(problem.clone())),
        None => None,
    };
    let omitted =
        |group| problem(format!("the source's response omits group {group}"), UNREACHABLE);
    requested
        .iter()
        .map(|it| (it.clone(), result(it).unwrap_or_else(|| Err(omitted(it)))))
        .collect()
}

async fn locate(connection: &Connection, groups: &[GroupId]) -> Result<Results<Endpoint>, Problem> {
    let is_batched =
        connection.version_of::<FindCoordinatorRequest>().is_ok_and(|it| it >= FIND_BATCHED_FROM);
    let mut results = Results::new();
    for batch in groups.chunks(if is_batched { BATCH_GROUPS_MAX.get() } else { 1 }) {
        let (key, coordinator_keys) =
            (batch[0].to_string(), batch.iter().map(GroupId::to_string).collect());
        let request = FindCoordinatorRequest { key, coordinator_keys, ..Default::default() };
        let mut response = connection.call(&request).await.map_err(|error| failed(&error))?;
        if !is_batched {
            let (key, host, port) = (request.key, response.host, response.port);
            let error_code = response.error_code;
            response.coordinators.push(Coordinator {
                key,
                host,
                port,
                error_code,
                ..Default::default()
            });
        }
        for Coordinator { key, host, port, error_code, .. } in response.coordinators {
            let group = GroupId::from(key.as_str());
            let endpoint = match (error_code, u16::try_from(port)) {
                (ErrorCode::None, Ok(port)) => Ok(Endpoint { host, port }),
                (ErrorCode::None, Err(_)) => {
                    Err(refused(&group, ErrorCode::CoordinatorNotAvailable))
                }
                (error, _) => Err(refused(&group, error)),
            };
            results.insert(group, endpoint);
        }
    }
    Ok(results)
}

/// The problem for an error code in the source's response about a group.
pub(super) fn refused(group: &GroupId, error: ErrorCode) -> Problem {
    let remedy = match error {
        ErrorCode::GroupAuthorizationFailed | ErrorCode::TopicAuthorizationFailed => DENIED,
        _ => UNREACHABLE,
    };
    problem(format!("the source responds for group {group} with {error}"), remedy)
}

struct Reader<'a> {
    source: &'a Source,
    listing: &'a Listing,
    topics: &'a Topics,
    is_final: bool,
    names_partitions: bool,
}

impl Reader<'_> {
    async fn read(
        &self,
        at: &Endpoint,
        groups: &[GroupId],
    ) -> Result<Results<SourceGroup>, Problem> {
        let connection = self.source.connection(at).await?;
        let (shared, groups): (Vec<_>, Vec<_>) =
            groups.iter().cloned().partition(|it| self.listing[it].is_share);
        let mut results =
            share_groups::read(&connection, shared, self.topics, self.is_final).await?;
        if groups.is_empty() {
            return Ok(results);
        }

        // Members come first: one that left after the read of the offsets may have committed again.
        let in_doubt = groups
            .iter()
            .filter(|it| self.is_final && self.listing[*it].has_members != Some(false));
        let mut consumed =
            members::consumed_topics(&connection, in_doubt.cloned().collect()).await?;

        for fetched in self.fetch(&connection, &groups).await.map_err(|error| failed(&error))? {
            let group = fetched.group_id.clone();
            let mut result = SourceGroup::from_response(fetched, self.topics);
            // A group that changes its type between two requests is described by neither.
            let is_listed_active = self.is_final
                && self.listing.get(&group).is_some_and(|it| it.has_members == Some(true));
            if let Ok(read) = &mut result {
                let reads = consumed.remove(&group);
                read.is_consumed_complete = reads.as_ref().is_some_and(|it| it.is_complete);
                read.consumed =
                    reads.map(|it| it.topics).or_else(|| is_listed_active.then(BTreeSet::new));
                read.consumed
                    .iter_mut()
                    .for_each(|it| it.retain(|it| self.topics.contains_key(it)));
            }
            results.entry(group).or_insert(result);
        }
        Ok(results)
    }

    async fn fetch(
        &self,
        connection: &Connection,
        groups: &[GroupId],
    ) -> Result<Vec<OffsetFetchResponseGroup>, client::Error> {
        // Version 2 can request all topics. Version 10 names them by id, which may be unknown.
        let version = connection.version_within::<OffsetFetchRequest>(2..=9)?;
        let named = |(name, topic): (&TopicName, &Topic)| OffsetFetchRequestTopic {
            name: name.clone(),
            partition_indexes: (0..).map(PartitionIndex).take(topic.partitions).collect(),
            ..Default::default()
        };
        let topics = || self.names_partitions.then(|| self.topics.iter().map(named).collect());
        let mut request =
            OffsetFetchRequest { require_stable: self.is_final, ..Default::default() };
        if version >= FETCH_BATCHED_FROM {
            for group_id in groups.iter().cloned() {
                request.groups.push(OffsetFetchRequestGroup {
                    group_id,
                    topics: topics(),
                    ..Default::default()
                });
            }
            return Ok(connection.call_at(&request, version).await?.groups);
        }
        let mut fetched = Vec::new();
        for group_id in groups.iter().cloned() {
            (request.group_id, request.topics) = (group_id.clone(), topics());
            let mut response = connection.call_at(&request, version).await?;
            response.topics.retain(|topic| self.topics.contains_key(&topic.name));
            let (topics, error_code) = (response.topics, response.error_code);
            fetched.push(OffsetFetchResponseGroup { group_id, topics, error_code });
        }
        Ok(fetched)
    }
}

impl SourceGroup {
    fn from_response(response: OffsetFetchResponseGroup, topics: &Topics) -> Result<Self, Problem> {
        let (group, mut read) = (&response.group_id, Self::default());
        if !matches!(response.error_code, ErrorCode::None | ErrorCode::GroupIdNotFound) {
            return Err(refused(group, response.error_code));
        }
        for topic in response.topics.into_iter().filter(|it| topics.contains_key(&it.name)) {
            for entry in topic.partitions {
                let at =
                    TopicPartition { topic: topic.name.clone(), partition: entry.partition_index };
                match entry.error_code {
                    ErrorCode::None if entry.committed_offset >= Offset(0) => {
                        read.offsets.insert(
                            at,
                            (entry.committed_offset, entry.metadata.unwrap_or_default()),
                        );
                    }
                    ErrorCode::None => {}
                    ErrorCode::UnstableOffsetCommit => read.pending = Some(at),
                    error => return Err(refused(group, error)),
                }
            }
        }
        Ok(read)
    }

    fn bytes(&self) -> usize {
        let entry = size_of::<(TopicPartition, Offset, String)>();
        self.offsets.values().map(|(_, metadata)| entry + metadata.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use protocol::api::offset_fetch::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};

    use super::*;

    fn parse(topic: &str, entries: &[(i64, ErrorCode)]) -> Result<SourceGroup, Problem> {
        let entry = |(index, (offset, error_code)): (i32, &(i64, ErrorCode))| {
            OffsetFetchResponsePartition {
                partition_index: PartitionIndex(index),
                committed_offset: Offset(*offset),
                error_code: *error_code,
                ..Default::default()
            }
        };
        let partitions = (0..).zip(entries).map(entry).collect();
        let topics =
            vec![OffsetFetchResponseTopic { name: topic.into(), partitions, ..Default::default() }];
        let orders = Topic { id: TopicId::ZERO, source_id: TopicId::ZERO, partitions: 3 };
        let response = OffsetFetchResponseGroup { topics, ..Default::default() };
        SourceGroup::from_response(response, &Topics::from([("orders".into(), orders)]))
    }

    #[test]
    fn only_committed_offsets_of_mirror_topics_are_kept() {
        let at =
            |index| TopicPartition { topic: "orders".into(), partition: PartitionIndex(index) };
        let entries =
            [(5, ErrorCode::None), (-1, ErrorCode::None), (-1, ErrorCode::UnstableOffsetCommit)];
        let offsets = BTreeMap::from([(at(0), (Offset(5), String::new()))]);
        let expected = SourceGroup { offsets, pending: Some(at(2)), ..SourceGroup::default() };
        assert_eq!(parse("orders", &entries), Ok(expected));
        assert_eq!(parse("other", &entries), Ok(SourceGroup::default()));
        assert!(parse("orders", &[(-1, ErrorCode::TopicAuthorizationFailed)]).is_err());
    }

    #[test]
    fn group_that_a_response_omits_fails_and_one_that_it_adds_is_ignored() {
        let response = Results::from([("a".into(), Ok(1)), ("c".into(), Ok(3))]);
        let results = for_each_group(&["a".into(), "b".into()], Some(Ok(response)));
        let results: Vec<_> = results.into_iter().map(|(group, it)| (group, it.ok())).collect();
        assert_eq!(results, [("a".into(), Some(1)), ("b".into(), None)]);
    }
}
