//! Reads one broker's replicas, log directories and group offsets, on a connection of its own.

use std::{collections::BTreeMap, time::Duration};

use client::{Connection, ConnectionOptions, Endpoint, Env};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, Timestamp, TopicId, TopicName,
    api::{
        describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
        describe_replicas::{
            DescribeReplicasRequest, DescribedRemoteLog, DescribedReplica, PARTITIONS_MAX,
        },
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            DescribeShareGroupOffsetsRequestTopic,
        },
        list_groups::{ListGroupsRequest, ListedGroup},
        list_offsets::{
            LATEST, ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
            ListOffsetsTopic, MAX_TIMESTAMP,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
    },
};
use tokio::time::timeout;

use super::facts::{EpochOffset, GroupOffset, Log, LogSource};

/// The replica id with which a follower serves ListOffsets too, up to its log end. It is for brokers
/// whose DescribeReplicas lacks the value, because newer ones demand ClusterAction.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);

/// The first ListOffsets version with [`MAX_TIMESTAMP`].
const MAX_TIMESTAMP_FROM: i16 = 7;

/// How many logs of one broker are searched for their newest record, which reads from disk.
const TIMESTAMP_LOOKUPS_MAX: usize = 100;

/// The limit on groups times partitions in the OffsetFetch request to one broker.
const GROUP_OFFSETS_MAX: usize = 100_000;

/// The partitions that have a replica on one broker.
#[derive(Clone, Debug, Default)]
pub(super) struct Hosted {
    pub(super) topic: TopicName,
    pub(super) topic_id: TopicId,
    pub(super) led: Vec<PartitionIndex>,
    pub(super) offline: Vec<PartitionIndex>,
}

/// One replica at one moment.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) log: Log,
    /// On a leader, the fetch offsets of its followers.
    pub(super) followers: Vec<(BrokerId, i64)>,
    pub(super) remote_log: Option<DescribedRemoteLog>,
}

pub(super) type Readings = BTreeMap<PartitionIndex, Result<Reading, ErrorCode>>;

/// A broker that responds. A request that fails leaves its part empty.
pub(super) struct Probe {
    connection: Connection,
    hosted: Hosted,
    pub(super) readings: Readings,
    /// The second reading of the partitions that have a leader.
    pub(super) later_readings: Readings,
    pub(super) failed_dirs: Vec<String>,
    pub(super) full_dirs: BTreeMap<PartitionIndex, String>,
    pub(super) max_timestamps: BTreeMap<PartitionIndex, i64>,
    pub(super) group_offsets: Vec<(PartitionIndex, GroupOffset)>,
}

impl Probe {
    /// Connects, and reads the replicas and log directories.
    ///
    /// # Errors
    /// Why the broker did not respond within `limit`.
    pub(super) async fn start(
        env: &Env,
        endpoint: &Endpoint,
        hosted: Hosted,
        limit: Duration,
    ) -> Result<Self, String> {
        let probe = async {
            let options = ConnectionOptions::default();
            let mut probe = Self {
                connection: Connection::open(&*env.net, &endpoint.host, endpoint.port, &options)
                    .await?,
                hosted,
                readings: Readings::new(),
                later_readings: Readings::new(),
                failed_dirs: Vec::new(),
                full_dirs: BTreeMap::new(),
                max_timestamps: BTreeMap::new(),
                group_offsets: Vec::new(),
            };
            let mut readings = probe.read(&probe.hosted.led, false).await?;
            readings.extend(probe.read(&probe.hosted.offline, true).await?);
            probe.readings = readings;
            probe.read_log_dirs().await;
            Ok::<_, client::Error>(probe)
        };
        match timeout(limit, probe).await {
            Ok(probe) => probe.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response from {endpoint} within {limit:?}")),
        }
    }

    pub(super) async fn read_again(&mut self) {
        self.later_readings = self.read(&self.hosted.led, false).await.unwrap_or_default();
    }

    async fn read(
        &self,
        partitions: &[PartitionIndex],
        include_epochs: bool,
    ) -> Result<Readings, client::Error> {
        let mut readings = Readings::new();
        if self.connection.version_of::<DescribeReplicasRequest>().is_err() {
            for found in self.list_offsets(partitions, LATEST).await? {
                let log = Log { end: found.offset.0, ..Log::default() };
                let reading = Reading { log, followers: Vec::new(), remote_log: None };
                let reading = match found.error_code {
                    ErrorCode::None if found.offset.0 >= 0 => Ok(reading),
                    ErrorCode::KafkaStorageError => Err(found.error_code),
                    _ => continue,
                };
                readings.insert(found.partition_index, reading);
            }
            return Ok(readings);
        }
        for chunk in partitions.chunks(PARTITIONS_MAX) {
            let (topic_id, partitions) = (self.hosted.topic_id, chunk.to_vec());
            let request = DescribeReplicasRequest {
                topic_id,
                partitions,
                include_epochs,
                ..Default::default()
            };
            let response = self.connection.call(&request).await?;
            if !response.error_code.is_none() {
                readings.extend(chunk.iter().map(|index| (*index, Err(response.error_code))));
            }
            for replica in response.replicas {
                readings.insert(replica.partition_index, reading(replica, include_epochs));
            }
        }
        Ok(readings)
    }

    async fn list_offsets(
        &self,
        partitions: &[PartitionIndex],
        timestamp: Timestamp,
    ) -> Result<Vec<ListOffsetsPartitionResponse>, client::Error> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let partitions = partitions.iter().map(|index| ListOffsetsPartition {
            partition_index: *index,
            timestamp,
            ..ListOffsetsPartition::default()
        });
        let name = self.hosted.topic.clone();
        let request = ListOffsetsRequest {
            replica_id: DEBUGGING_REPLICA,
            topics: vec![ListOffsetsTopic { name, partitions: partitions.collect() }],
            ..ListOffsetsRequest::default()
        };
        let response = self.connection.call(&request).await?;
        Ok(response.topics.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    async fn read_log_dirs(&mut self) {
        let partitions = [&self.hosted.led[..], &self.hosted.offline].concat();
        let topic = DescribableLogDirTopic { topic: self.hosted.topic.clone(), partitions };
        let request = DescribeLogDirsRequest { topics: Some(vec![topic]) };
        let Ok(response) = self.connection.call(&request).await else { return };
        for dir in response.results {
            if !dir.error_code.is_none() {
                self.failed_dirs.push(dir.log_dir);
            } else if dir.is_full || dir.usable_bytes == 0 {
                for log in dir.topics.iter().flat_map(|topic| &topic.partitions) {
                    self.full_dirs.insert(log.partition_index, dir.log_dir.clone());
                }
            }
        }
    }

    /// Finds the newest record of this broker's first offline partitions.
    pub(super) async fn read_max_timestamps(&mut self) {
        // For an empty log, Ottla would wait for the controller to confirm that nothing is found.
        let has_records = |index: &PartitionIndex| matches!(self.readings.get(index), Some(Ok(it)) if it.log.end > it.log.start);
        let offline = self.hosted.offline.iter().copied();
        let first: Vec<_> = offline.filter(has_records).take(TIMESTAMP_LOOKUPS_MAX).collect();
        if first.is_empty() {
            return;
        }

        let request = DescribeReplicasRequest {
            topic_id: self.hosted.topic_id,
            partitions: first.clone(),
            include_max_timestamp: true,
            ..Default::default()
        };
        if self.connection.version_of::<DescribeReplicasRequest>().is_ok()
            && let Ok(response) = self.connection.call(&request).await
        {
            let found = response.replicas.iter().filter(|replica| replica.max_timestamp.0 >= 0);
            self.max_timestamps =
                found.map(|replica| (replica.partition_index, replica.max_timestamp.0)).collect();
        }

        // Kafka and Ottla 0.4.0 report it only in ListOffsets.
        let version = self.connection.version_of::<ListOffsetsRequest>();
        let lists_it = version.is_ok_and(|version| version >= MAX_TIMESTAMP_FROM);
        if !lists_it || !self.max_timestamps.is_empty() {
            return;
        }
        for found in self.list_offsets(&first, MAX_TIMESTAMP).await.unwrap_or_default() {
            if found.error_code.is_none() && found.timestamp.0 >= 0 {
                self.max_timestamps.insert(found.partition_index, found.timestamp.0);
            }
        }
    }

    /// Reads the offsets of the groups that this broker coordinates.
    pub(super) async fn read_group_offsets(&mut self, partitions: &[PartitionIndex]) {
        // These versions take several groups, and topics by name.
        let Ok(version) = self.connection.version_within::<OffsetFetchRequest>(8..=9) else {
            return;
        };
        let Ok(listed) = self.connection.call(&ListGroupsRequest::default()).await else { return };
        let groups = listed.groups.into_iter().take(GROUP_OFFSETS_MAX / partitions.len().max(1));
        let (sharing, committing): (Vec<_>, Vec<_>) =
            groups.partition(|it| it.group_type.eq_ignore_ascii_case("share"));
        self.read_committed_offsets(committing, partitions, version).await;
        self.read_start_offsets(sharing, partitions).await;
    }

    async fn read_start_offsets(
        &mut self,
        groups: Vec<ListedGroup>,
        partitions: &[PartitionIndex],
    ) {
        let topic = DescribeShareGroupOffsetsRequestTopic {
            topic_name: self.hosted.topic.clone(),
            partitions: partitions.to_vec(),
        };
        let groups = groups.into_iter().map(|it| DescribeShareGroupOffsetsRequestGroup {
            group_id: it.group_id,
            topics: Some(vec![topic.clone()]),
        });
        let request = DescribeShareGroupOffsetsRequest { groups: groups.collect() };
        if request.groups.is_empty() {
            return;
        }
        for group in self.connection.call(&request).await.into_iter().flat_map(|it| it.groups) {
            let offsets = group.topics.iter().flat_map(|topic| &topic.partitions);
            for found in offsets.filter(|it| it.error_code.is_none() && it.start_offset.0 >= 0) {
                let start = GroupOffset {
                    group: group.group_id.to_string(),
                    offset: found.start_offset.0,
                    epoch: None,
                };
                self.group_offsets.push((found.partition_index, start));
            }
        }
    }

    async fn read_committed_offsets(
        &mut self,
        groups: Vec<ListedGroup>,
        partitions: &[PartitionIndex],
        version: i16,
    ) {
        let topic = OffsetFetchRequestTopic {
            name: self.hosted.topic.clone(),
            partition_indexes: partitions.to_vec(),
            ..OffsetFetchRequestTopic::default()
        };
        let groups = groups.into_iter().map(|group| OffsetFetchRequestGroup {
            group_id: group.group_id,
            topics: Some(vec![topic.clone()]),
            ..OffsetFetchRequestGroup::default()
        });
        let request = OffsetFetchRequest { groups: groups.collect(), ..Default::default() };
        if request.groups.is_empty() {
            return;
        }
        let Ok(response) = self.connection.call_at(&request, version).await else { return };
        for group in response.groups {
            let offsets = group.topics.iter().flat_map(|topic| &topic.partitions);
            for found in offsets.filter(|it| it.error_code.is_none() && it.committed_offset.0 >= 0)
            {
                let committed = GroupOffset {
                    group: group.group_id.to_string(),
                    offset: found.committed_offset.0,
                    epoch: Some(found.committed_leader_epoch.0).filter(|epoch| *epoch >= 0),
                };
                self.group_offsets.push((found.partition_index, committed));
            }
        }
    }
}

fn reading(replica: DescribedReplica, has_epochs: bool) -> Result<Reading, ErrorCode> {
    if !replica.error_code.is_none() {
        return Err(replica.error_code);
    }
    let epochs = replica.epochs.iter();
    let epochs = epochs.map(|it| EpochOffset { epoch: it.epoch.0, offset: it.start_offset.0 });
    let leaders = EpochOffset {
        epoch: replica.leader_high_watermark_epoch.0,
        offset: replica.leader_high_watermark.0,
    };
    let log = Log {
        start: replica.log_start_offset.0,
        end: replica.log_end_offset.0,
        high_watermark: Some(replica.high_watermark.0),
        leader_high_watermark: (leaders.offset >= 0).then_some(leaders),
        epochs: has_epochs.then(|| epochs.collect()),
        source: LogSource::Broker,
    };
    let followers = replica.followers.iter().map(|it| (it.broker_id, it.log_end_offset.0));
    Ok(Reading { log, followers: followers.collect(), remote_log: replica.remote_log })
}
