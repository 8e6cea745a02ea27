//! Values for the unit tests.

use std::ops::Range;

use protocol::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp,
    TopicPartition,
    records::{Attributes, BatchHeader},
};
use storage::EpochEntry;

use crate::{Cluster, Node, Request, TopicConfigs, log_summary::LogSummary};

pub(crate) fn partition() -> TopicPartition {
    TopicPartition { topic: "t".into(), partition: PartitionIndex(0) }
}

/// A batch of 100 bytes at time 1000.
pub(crate) fn batch(offsets: Range<i64>, epoch: i32) -> BatchHeader {
    let record_count = i32::try_from(offsets.end - offsets.start).unwrap();
    BatchHeader {
        base_offset: Offset(offsets.start),
        batch_length: 88,
        partition_leader_epoch: LeaderEpoch(epoch),
        crc: 1,
        attributes: Attributes::default(),
        last_offset_delta: record_count - 1,
        base_timestamp: Timestamp(1000),
        max_timestamp: Timestamp(1000),
        producer_id: ProducerId::default(),
        producer_epoch: ProducerEpoch::default(),
        base_sequence: Sequence::default(),
        record_count,
    }
}

pub(crate) fn transactional(offsets: Range<i64>, producer: i64) -> BatchHeader {
    let attributes = Attributes::default().with_transactional(true);
    BatchHeader { attributes, producer_id: ProducerId(producer), ..batch(offsets, 0) }
}

/// A log of one segment.
pub(crate) fn summary(base_offset: i64, batches: &[BatchHeader]) -> LogSummary {
    let mut summary = LogSummary::default();
    summary.begin_segment(Offset(base_offset), Timestamp(0)).unwrap();
    batches.iter().for_each(|header| summary.add(header, false).unwrap());
    summary
}

pub(crate) fn epochs(starts: &[(i32, i64)]) -> Vec<EpochEntry> {
    let entry =
        |&(epoch, start)| EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start) };
    starts.iter().map(entry).collect()
}

/// Nodes with both roles, and two log directories each.
pub(crate) fn cluster(nodes: i32) -> Cluster {
    let node = |id| Node {
        id: BrokerId(id),
        is_broker: true,
        controller_address: Some((format!("node-{id}"), 1)),
        log_dirs: vec![format!("/{id}/a").into(), format!("/{id}/b").into()],
        metadata_log_dir: format!("/{id}/a").into(),
        is_local: true,
        ..Node::default()
    };
    Cluster {
        nodes: (1..=nodes).map(node).collect(),
        offsets_partitions: 2,
        offsets_replication_factor: 3,
        ..Cluster::default()
    }
}

pub(crate) fn request() -> Request {
    Request {
        sources: Vec::new(),
        topic_configs: TopicConfigs::default(),
        topic_list: None,
        excluded_topics: [].into(),
        ignored_replicas: Vec::new(),
        cluster: cluster(1),
        now: Timestamp(2000),
    }
}
