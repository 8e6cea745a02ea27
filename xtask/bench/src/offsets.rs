//! Coordinator lookup, and the offset requests of clients that are not group members.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::coordinators::{TIMEOUT, find};
use anyhow::{Context, Result, ensure};
use protocol::api::find_coordinator::KEY_GROUP;
use protocol::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};
use protocol::{BrokerId, ErrorCode, GroupId, Offset, PartitionIndex, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use testkit::wait;

/// The last OffsetCommit version that identifies topics by name.
const COMMIT_VERSION: i16 = 9;

/// The last OffsetFetch version for a single group.
const FETCH_VERSION: i16 = 7;

/// Waits until every group has a coordinator, and returns the coordinators.
pub(crate) fn coordinators(
    cluster: &Cluster,
    groups: &[GroupId],
) -> Result<BTreeMap<GroupId, (BrokerId, SocketAddr)>> {
    find(cluster, KEY_GROUP, groups)
}

/// Builds a request that commits `offset` for each of `partitions`.
pub(crate) fn commit(
    group: &GroupId,
    topic: &TopicName,
    partitions: Range<i32>,
    offset: i64,
) -> OffsetCommitRequest {
    let partition = |index| OffsetCommitRequestPartition {
        partition_index: PartitionIndex(index),
        committed_offset: Offset(offset),
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: topic.clone(),
        partitions: partitions.map(partition).collect(),
        ..Default::default()
    };
    OffsetCommitRequest { group_id: group.clone(), topics: vec![topic], ..Default::default() }
}

/// Sends the commit once, and returns the first partition error, if any.
fn try_commit(
    connection: &mut Connection,
    request: &OffsetCommitRequest,
) -> Result<Option<ErrorCode>> {
    let response = connection.call(request, COMMIT_VERSION)?;
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(partitions.map(|partition| partition.error_code).find(|code| !code.is_none()))
}

/// Sends the commit, retrying on retriable errors. A newly elected coordinator may not have loaded
/// its partition yet.
pub(crate) fn send(connection: &mut Connection, request: &OffsetCommitRequest) -> Result<()> {
    wait::until("the commit is accepted", TIMEOUT, || {
        let Some(code) = try_commit(connection, request)? else { return Ok(true) };
        ensure!(code.is_retriable(), "offset commit failed: {code}");
        Ok(false)
    })
}

/// Commits offset 0 of the first `partitions` partitions for each group, which all have the same
/// coordinator.
pub(crate) fn commit_for_groups(
    coordinator: &mut Connection,
    groups: &[GroupId],
    topic: &TopicName,
    partitions: i32,
) -> Result<()> {
    groups.iter().try_for_each(|group| send(coordinator, &commit(group, topic, 0..partitions, 0)))
}

/// Returns a group's committed offset in partition 0.
pub(crate) fn fetch(
    coordinator: &mut Connection,
    group: &GroupId,
    topic: &TopicName,
) -> Result<Offset> {
    let wanted = OffsetFetchRequestTopic {
        name: topic.clone(),
        partition_indexes: vec![PartitionIndex(0)],
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        group_id: group.clone(),
        topics: Some(vec![wanted]),
        ..Default::default()
    };

    let response = coordinator.call(&request, FETCH_VERSION)?;
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let offset = partitions.map(|found| found.committed_offset).find(|offset| offset.0 >= 0);
    offset.with_context(|| format!("{group} has no offset in {topic}: {}", response.error_code))
}

/// Generates `count` group ids.
pub(crate) fn groups(count: usize) -> Vec<GroupId> {
    (0..count).map(|number| GroupId::from(format!("group-{number}"))).collect()
}

/// Opens one connection to each coordinator.
pub(crate) fn connect(
    coordinators: &BTreeMap<GroupId, (BrokerId, SocketAddr)>,
) -> Result<BTreeMap<SocketAddr, Connection>> {
    let mut connections = BTreeMap::new();
    for (_, address) in coordinators.values() {
        if !connections.contains_key(address) {
            let connection = Connection::open(*address).context("connecting to a coordinator")?;
            connections.insert(*address, connection);
        }
    }
    Ok(connections)
}
