//! Coordinator lookup and offset commits by clients that are not group members.

use crate::cluster::Cluster;
use crate::connection::Connection;
use anyhow::{Context, Result, ensure};
use protocol::api::find_coordinator::{FindCoordinatorRequest, KEY_GROUP};
use protocol::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::{BrokerId, ErrorCode, GroupId, Offset, PartitionIndex, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

/// The default of `offsets.topic.num.partitions`.
const OFFSETS_PARTITIONS: u32 = 50;

/// The last OffsetCommit version that identifies topics by name.
const COMMIT_VERSION: i16 = 9;
const FIND_VERSION: i16 = 4;

/// The limit for a group to get a working coordinator.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Waits until every group has a coordinator, and returns the coordinators.
pub(crate) fn coordinators(
    cluster: &Cluster,
    groups: &[GroupId],
) -> Result<BTreeMap<GroupId, (BrokerId, SocketAddr)>> {
    let addresses: BTreeMap<_, _> = cluster.addresses().into_iter().collect();
    let request = FindCoordinatorRequest {
        key_type: KEY_GROUP,
        coordinator_keys: groups.iter().map(ToString::to_string).collect(),
        ..Default::default()
    };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let response = cluster.connect()?.call(&request, FIND_VERSION)?;
        let found = response.coordinators.into_iter().map(|found| {
            let address = addresses.get(&found.node_id).filter(|_| found.error_code.is_none());
            Some((GroupId::from(found.key), (found.node_id, *address?)))
        });
        if let Some(found) = found.collect() {
            return Ok(found);
        }
        ensure!(Instant::now() < deadline, "some groups have no coordinator");
        thread::sleep(POLL_INTERVAL);
    }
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
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let Some(code) = try_commit(connection, request)? else { return Ok(()) };
        ensure!(code.is_retriable() && Instant::now() < deadline, "offset commit failed: {code}");
        thread::sleep(POLL_INTERVAL);
    }
}

/// Tries the commit on every node until one accepts it.
pub(crate) fn send_to_any_node(cluster: &Cluster, request: &OffsetCommitRequest) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let accepted = cluster.addresses().into_iter().any(|(_, address)| {
            let result = Connection::open(address)
                .and_then(|mut connection| try_commit(&mut connection, request));
            result.is_ok_and(|code| code.is_none())
        });
        if accepted {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "no node accepted the commit in time");
        thread::sleep(POLL_INTERVAL);
    }
}

/// Generates `count` group ids.
pub(crate) fn groups(count: usize) -> Vec<GroupId> {
    (0..count).map(|number| GroupId::from(format!("group-{number}"))).collect()
}

/// Generates group ids that all map to partition 0 of `__consumer_offsets`, by Java's string hash
/// as in Kafka.
pub(crate) fn groups_in_one_partition(count: usize) -> Vec<GroupId> {
    let hash = |name: &str| {
        name.bytes().fold(0_i32, |hash, b| hash.wrapping_mul(31).wrapping_add(b.into()))
    };
    let names = (0..).map(|number| format!("group-{number}"));
    let matching = names.filter(|name| hash(name).unsigned_abs() % OFFSETS_PARTITIONS == 0);
    matching.take(count).map(|name| GroupId::from(name.as_str())).collect()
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
