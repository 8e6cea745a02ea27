//! The observed state of a topic: the input of the diagnosis.

use std::collections::BTreeMap;

use metadata::record::FenceReason;
use protocol::{BrokerId, PartitionIndex, api::describe_replicas::DescribedRemoteLog};
use serde::Serialize;

#[derive(Clone, Debug, Default)]
pub(in crate::topic) struct Facts {
    /// `min.insync.replicas`, if a broker reported it.
    pub(super) min_insync_replicas: Option<usize>,
    pub(in crate::topic) has_controller: bool,
    /// Ottla's controller compares logs when no available replica is known to be complete.
    /// Otherwise Apache Kafka's election rule applies.
    pub(super) is_ottla: bool,
    /// Whether the unfinished restore of a backup keeps the topic closed to clients.
    pub(super) is_restoring: bool,
    /// A replica's broker is missing here if it is not registered.
    pub(super) brokers: BTreeMap<BrokerId, Broker>,
    pub(in crate::topic) partitions: BTreeMap<PartitionIndex, Partition>,
    /// The start offsets of the hanging transactions, for the partitions that have any.
    pub(super) hanging: BTreeMap<PartitionIndex, Vec<i64>>,
    /// The limits of these facts, for the reader.
    pub(in crate::topic) notes: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Broker {
    pub(super) state: BrokerState,
    pub(super) address: Option<String>,
    /// Why this command got no response from it.
    pub(super) unreachable: Option<String>,
    /// The time of the last `broker-fenced` event.
    pub(super) fenced_at: Option<i64>,
    /// The paths of its failed log directories.
    pub(super) failed_dirs: Vec<String>,
}

/// A broker's state in the metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BrokerState {
    #[default]
    Active,
    ControlledShutdown,
    Fenced(FenceReason),
}

#[derive(Clone, Debug)]
pub(in crate::topic) struct Partition {
    /// The state in the metadata, without directories and partition epoch.
    pub(in crate::topic) state: metadata::Partition,
    /// One entry for each of `state.replicas`.
    pub(super) replicas: BTreeMap<BrokerId, Replica>,
    /// Read only for an offline partition.
    pub(super) group_offsets: Vec<GroupOffset>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    /// Whether the metadata lists it in `offline_replicas`.
    pub(super) is_offline: bool,
    /// Whether its broker reports KAFKA_STORAGE_ERROR for it.
    pub(super) has_storage_error: bool,
    /// Whether its broker responds, but has not opened its log yet.
    pub(super) is_missing: bool,
    /// The path of its log directory, if that is full.
    pub(super) full_dir: Option<String>,
    pub(super) log: Option<Log>,
    /// The log end offset a moment before `log`, if it was read twice.
    pub(super) earlier_end: Option<i64>,
    /// The offset of its last fetch, according to the leader.
    pub(super) fetch_offset: Option<i64>,
    /// The largest timestamp in its log.
    pub(super) max_timestamp: Option<i64>,
    /// Only on the leader of a tiered partition.
    pub(super) remote_log: Option<DescribedRemoteLog>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Log {
    /// The start of the local log. A tiered partition may have older records in the bucket.
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) high_watermark: Option<i64>,
    /// The last high watermark that a leader sent to this replica.
    pub(super) leader_high_watermark: Option<EpochOffset>,
    /// The start of each recent epoch that has records, oldest first. Kafka does not report them.
    pub(super) epochs: Option<Vec<EpochOffset>>,
    pub(super) source: LogSource,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum LogSource {
    #[default]
    Broker,
    /// `--replica-dir`.
    Directory,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EpochOffset {
    pub(super) epoch: i32,
    pub(super) offset: i64,
}

/// A consumer group's committed offset.
#[derive(Clone, Debug)]
pub(super) struct GroupOffset {
    pub(super) group: String,
    pub(super) offset: i64,
    /// The leader epoch of the last consumed record, if the client committed it (KIP-320).
    pub(super) epoch: Option<i32>,
}

impl Partition {
    pub(super) fn log(&self, id: BrokerId) -> Option<&Log> {
        self.replicas.get(&id)?.log.as_ref()
    }

    /// The leader's log end offset at the first reading. A follower that is still below it at the
    /// second one is behind, and not just waiting for a response.
    pub(super) fn expected_end(&self) -> Option<i64> {
        let leader = self.replicas.get(&self.state.leader?)?;
        leader.earlier_end.or_else(|| Some(leader.log.as_ref()?.end))
    }

    /// The number of offsets by which a replica trails the leader.
    pub(super) fn lag(&self, id: BrokerId) -> Option<i64> {
        let replica = self.replicas.get(&id)?;
        let end = replica.log.as_ref().map(|log| log.end).or(replica.fetch_offset)?;
        Some(self.log(self.state.leader?)?.end.saturating_sub(end).max(0))
    }
}

impl Log {
    /// The leader epoch of the last record.
    pub(super) fn last_epoch(&self) -> Option<i32> {
        Some(self.epochs.as_ref()?.last()?.epoch)
    }
}
