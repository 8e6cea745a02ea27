//! A topic of one partition whose batches have one size, so that offsets tell where segments end.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::load::{DEPTH, retry, saturate};
use crate::prepared::Shape;
use crate::topics::{create_topic_on, topic_id};
use anyhow::{Context, Result, ensure};
use protocol::api::describe_replicas::{DescribeReplicasRequest, DescribedReplica};
use protocol::api::list_offsets::{
    EARLIEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use protocol::{Offset, TopicId, TopicName};
use std::net::SocketAddr;
use std::time::Duration;
use testkit::wait;

const DESCRIBE_REPLICAS_VERSION: i16 = 0;
const LIST_OFFSETS_VERSION: i16 = 7;

const COPY_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) const LARGE_BATCH_BYTES: usize = 1_000_000;

/// The place of a log's closed segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tiers {
    Local,
    Both,
    Remote,
}

#[derive(Debug)]
pub(super) struct Log {
    pub(super) shape: Shape,
    pub(super) leader: SocketAddr,
    id: TopicId,
    tiers: Tiers,
    segment_records: i64,
}

impl Log {
    /// Creates the topic on all nodes, with the first as its leader, and waits until that serves it.
    pub(super) fn create(
        cluster: &Cluster,
        name: &str,
        tiers: Tiers,
        batch_bytes: usize,
        segment_batches: u64,
    ) -> Result<Self> {
        let topic = TopicName::from(name);
        let shape = Shape { topic, partitions: 0..1, batch_bytes, acks: -1, ..Shape::default() };
        let (batch, records) = shape.batch();
        let size = u64::try_from(batch.len())?;
        let segment_bytes = (segment_batches * size + size / 2).to_string();
        let mut configs = vec![("segment.bytes", segment_bytes.as_str())];
        configs.extend((tiers != Tiers::Local).then_some(("remote.storage.enable", "true")));
        // With 0, the leader would also close and copy the active segment.
        configs.extend((tiers == Tiers::Remote).then_some(("local.retention.bytes", "1")));

        let (replicas, addresses): (Vec<_>, Vec<_>) = cluster.addresses().into_iter().unzip();
        let leader = addresses[0];
        let mut connection = Connection::open(leader)?;
        create_topic_on(&mut connection, &shape.topic, replicas, &configs)?;
        wait_for_earliest_offset(&mut connection, &shape.topic)?;
        let id = topic_id(&mut connection, &shape.topic)?;
        let segment_records = i64::try_from(segment_batches * records)?;
        Ok(Self { shape, leader, id, tiers, segment_records })
    }

    /// Appends batches at full speed. Returns the number of their records.
    pub(super) fn append(&self, batches: u64) -> Result<u64> {
        let requests = self.shape.requests();
        Ok(saturate(self.leader, &requests, 1, DEPTH, batches * requests[0].record_bytes)?.records)
    }

    /// Waits until every closed segment is in its tiers, and in no other.
    pub(super) fn wait_until_tiered(&self) -> Result<()> {
        if self.tiers == Tiers::Local {
            return Ok(());
        }
        wait::retry("the closed segments are tiered", COPY_TIMEOUT, || {
            let replica = self.replica_on(self.leader)?;
            let tiered_offset = replica.remote_log.as_ref().context("no remote log")?.tiered_offset;
            let is_copied = replica.log_end_offset.0 - tiered_offset.0 <= self.segment_records;
            let is_trimmed = self.tiers == Tiers::Both || replica.log_start_offset == tiered_offset;
            ensure!(is_copied && is_trimmed, "{replica:?}");
            Ok(())
        })
    }

    /// The size of the segments in the bucket.
    pub(super) fn remote_bytes(&self) -> Result<u64> {
        let remote_log = self.replica_on(self.leader)?.remote_log;
        Ok(u64::try_from(remote_log.map_or(0, |it| it.size_bytes))?)
    }

    /// The size of the segments on a broker's disk.
    pub(super) fn local_bytes(&self, broker: SocketAddr) -> Result<u64> {
        Ok(u64::try_from(self.replica_on(broker)?.size_bytes)?)
    }

    fn replica_on(&self, broker: SocketAddr) -> Result<DescribedReplica> {
        let request = DescribeReplicasRequest {
            topic_id: self.id,
            partitions: vec![0.into()],
            ..DescribeReplicasRequest::default()
        };
        let mut response = Connection::open(broker)?.call(&request, DESCRIBE_REPLICAS_VERSION)?;
        let (replica, topic) = (response.replicas.pop(), &self.shape.topic);
        let error_code = replica.as_ref().map_or(response.error_code, |it| it.error_code);
        ensure!(error_code.is_none(), "describing the replica of {topic}: {error_code:?}");
        replica.context("DescribeReplicas response has no replica")
    }
}

/// Waits until the broker responds to ListOffsets(earliest), which must give 0. It does once it leads
/// the topic's first partition, and has loaded any manifest.
pub(super) fn wait_for_earliest_offset(
    connection: &mut Connection,
    topic: &TopicName,
) -> Result<()> {
    let partition = ListOffsetsPartition { timestamp: EARLIEST, ..ListOffsetsPartition::default() };
    let request = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic { name: topic.clone(), partitions: vec![partition] }],
        ..ListOffsetsRequest::default()
    };
    let mut earliest = Offset(-1);
    retry(|| {
        let response = connection.call(&request, LIST_OFFSETS_VERSION)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let found = partitions.next().context("ListOffsets response has no partition")?;
        ensure!(found.error_code.is_none(), "ListOffsets of {topic}: {:?}", found.error_code);
        earliest = found.offset;
        Ok(())
    })?;
    ensure!(earliest == Offset(0), "the earliest offset of {topic} is {earliest}, and must be 0");
    Ok(())
}
