//! The remote logs of a tiered topic, as its leaders describe them.

use std::collections::BTreeMap;

use client::{cluster::Pool, metadata_cache::Topic};
use controller::join::join_all;
use indicatif::BinaryBytes;
use protocol::{
    BrokerId, PartitionIndex,
    api::describe_replicas::{DescribeReplicasRequest, DescribedReplica, PARTITIONS_MAX},
};
use serde::Serialize;
use tokio::time::{Instant, timeout};

use crate::{
    output::{Table, optional_cell},
    printable::printable,
};

/// The topic configuration that is `true` for a tiered topic.
pub(super) const ENABLE_KEY: &str = "remote.storage.enable";

/// Whether a value of [`ENABLE_KEY`] is set and true.
pub(super) fn is_enabled(value: Option<&String>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// One partition's remote log. The optional numbers are unknown until its leader has loaded the manifest.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Tiering {
    log_start_offset: Option<i64>,
    local_start_offset: i64,
    /// The offset after the last record in the bucket.
    tiered_offset: Option<i64>,
    remote_bytes: Option<u64>,
    remote_segments: Option<u64>,
    copy_lag_bytes: u64,
    problem: Option<String>,
}

impl Tiering {
    fn of(replica: DescribedReplica) -> Option<Self> {
        let remote = replica.remote_log?;
        let is_loaded = remote.tiered_offset.0 >= 0;
        let unsigned = |value: i64| value.max(0).cast_unsigned();
        Some(Self {
            log_start_offset: is_loaded.then_some(remote.log_start_offset.0),
            local_start_offset: replica.log_start_offset.0,
            tiered_offset: is_loaded.then_some(remote.tiered_offset.0),
            remote_bytes: is_loaded.then_some(unsigned(remote.size_bytes)),
            remote_segments: is_loaded.then_some(unsigned(remote.segments)),
            copy_lag_bytes: unsigned(remote.lag_bytes),
            problem: remote.problem,
        })
    }
}

/// Leaves out the partitions whose leader is Apache Kafka, or has not responded by `deadline`.
pub(super) async fn describe(
    pool: &Pool,
    topic: &Topic,
    deadline: Instant,
) -> BTreeMap<PartitionIndex, Tiering> {
    let mut by_leader: BTreeMap<BrokerId, Vec<PartitionIndex>> = BTreeMap::new();
    for (index, partition) in &topic.partitions {
        if let Some(leader) = partition.leader {
            by_leader.entry(leader).or_default().push(*index);
        }
    }
    let left = deadline.saturating_duration_since(Instant::now());
    let mut calls = Vec::new();
    for (leader, indexes) in &by_leader {
        for chunk in indexes.chunks(PARTITIONS_MAX) {
            calls.push(timeout(left, async move {
                let (topic_id, partitions) = (topic.id?, chunk.to_vec());
                let request =
                    DescribeReplicasRequest { topic_id, partitions, ..Default::default() };
                pool.connection(*leader).await.ok()?.call(&request).await.ok()
            }));
        }
    }
    let responses = join_all(calls).await.into_iter().flatten().flatten();
    let replicas = responses.flat_map(|response| response.replicas);
    replicas.filter_map(|it| Some((it.partition_index, Tiering::of(it)?))).collect()
}

/// A table of (topic, partition, remote log). `None` without rows.
pub(super) fn table<'a>(rows: impl Iterator<Item = (&'a str, i32, &'a Tiering)>) -> Option<Table> {
    let mut rows = rows.peekable();
    rows.peek()?;
    let mut table = Table::new([
        "TIERED TOPIC",
        "PARTITION",
        "LOG START",
        "LOCAL START",
        "TIERED OFFSET",
        "REMOTE SIZE",
        "COPY LAG",
        "PROBLEM",
    ]);
    for (topic, partition, it) in rows {
        table.row([
            topic.to_owned(),
            partition.to_string(),
            optional_cell(it.log_start_offset),
            it.local_start_offset.to_string(),
            optional_cell(it.tiered_offset),
            optional_cell(it.remote_bytes.map(BinaryBytes)),
            BinaryBytes(it.copy_lag_bytes).to_string(),
            optional_cell(it.problem.as_deref().map(printable)),
        ]);
    }
    Some(table)
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, api::describe_replicas::DescribedRemoteLog};

    use super::*;

    fn row(remote: DescribedRemoteLog) -> String {
        let (log_start_offset, remote_log) = (Offset(70), Some(remote));
        let replica = DescribedReplica { log_start_offset, remote_log, ..Default::default() };
        let table = table([("t", 0, &Tiering::of(replica).unwrap())].into_iter()).unwrap();
        Vec::from_iter(table.to_string().lines().last().unwrap().split_whitespace()).join(" ")
    }

    #[test]
    fn remote_offsets_are_unknown_until_the_manifest_is_loaded() {
        let problem = Some("403".to_owned());
        assert_eq!(
            row(DescribedRemoteLog { problem, ..Default::default() }),
            "t 0 - 70 - - 0 B 403"
        );
        let loaded = DescribedRemoteLog {
            log_start_offset: Offset(5),
            tiered_offset: Offset(90),
            size_bytes: 2048,
            ..Default::default()
        };
        assert_eq!(row(loaded), "t 0 5 70 90 2.00 KiB 0 B -");
        assert_eq!(Tiering::of(DescribedReplica::default()), None);
    }
}
