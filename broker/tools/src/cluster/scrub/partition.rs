//! Scrubs the replicas of one partition, and takes a digest of the range that all must share.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use client::{Connection, ConnectionOptions, Endpoint, Env};
use controller::join::join_all;
use metadata::record::PartitionRecord;
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex, Request, TopicId, TopicName,
    api::{
        describe_replicas::{DescribeReplicasRequest, DescribedReplica, PARTITIONS_MAX},
        scrub_replica::ScrubReplicaRequest,
    },
};
use tokio::{sync::Mutex, time::timeout};

use crate::progress::Progress;

/// The time for one segment: 2 GiB at the lowest `--rate`.
const SEGMENT_TIME_MAX: Duration = Duration::from_secs(40 * 60);

/// How often a segment may be replaced while it is being read.
const ATTEMPTS_PER_SEGMENT_MAX: usize = 10;

pub(super) struct Target {
    pub(super) topic: TopicName,
    pub(super) state: PartitionRecord,
}

/// The result for one replica.
#[derive(Debug, Default)]
pub(super) struct Scrubbed {
    pub(super) bytes: u64,
    pub(super) rebuilt_files: u64,
    pub(super) damaged: Vec<Range<Offset>>,
    /// None if the replica cannot be compared: it is out of sync or damaged, or its log has changed.
    pub(super) digest: Option<Digest>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) offsets: Range<Offset>,
    pub(super) value: i64,
}

/// Each replica's result, or why it has none.
pub(super) type Replicas = Vec<(BrokerId, Result<Scrubbed, String>)>;

/// One connection to each broker, which carries one request at a time.
pub(super) struct Brokers {
    env: Env,
    links: BTreeMap<BrokerId, Mutex<Link>>,
    /// The time limit of a request that reads no segment.
    response_time_max: Duration,
}

enum Link {
    Closed(Endpoint),
    Open(Connection),
    /// A broker that has failed once is not waited for again.
    Failed(String),
}

impl Brokers {
    pub(super) fn new(
        env: Env,
        endpoints: BTreeMap<BrokerId, Endpoint>,
        response_time_max: Duration,
    ) -> Self {
        let links = endpoints.into_iter().map(|(id, at)| (id, Mutex::new(Link::Closed(at))));
        Self { env, links: links.collect(), response_time_max }
    }

    pub(super) fn count(&self) -> usize {
        self.links.len()
    }

    async fn call<R: Request>(
        &self,
        id: BrokerId,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, String> {
        let mut link = self.links.get(&id).ok_or("the broker is not registered")?.lock().await;
        let call = async {
            let connection = match &*link {
                Link::Open(connection) => connection.clone(),
                Link::Failed(reason) => return Err(reason.clone()),
                Link::Closed(Endpoint { host, port }) => {
                    let options = ConnectionOptions {
                        request_timeout: SEGMENT_TIME_MAX,
                        ..ConnectionOptions::default()
                    };
                    Connection::open(&*self.env.net, host, *port, &options)
                        .await
                        .map_err(|error| error.to_string())?
                }
            };
            let response = connection.call(request).await.map_err(|error| error.to_string())?;
            Ok((connection, response))
        };
        let result = timeout(limit, call)
            .await
            .unwrap_or_else(|_| Err(format!("no response within {limit:?}")));
        *link = match &result {
            Ok((connection, _)) => Link::Open(connection.clone()),
            Err(reason) => Link::Failed(reason.clone()),
        };
        result.map(|(_, response)| response)
    }

    async fn describe(
        &self,
        id: BrokerId,
        topic_id: TopicId,
        partitions: Vec<PartitionIndex>,
    ) -> Result<Vec<DescribedReplica>, String> {
        let request = DescribeReplicasRequest { topic_id, partitions, ..Default::default() };
        let response = self.call(id, &request, self.response_time_max).await?;
        check(response.error_code).map(|()| response.replicas)
    }

    /// The size of all replicas, for the progress bar.
    pub(super) async fn total_bytes(&self, targets: &[Target]) -> u64 {
        let of_broker = async |id: &BrokerId| {
            let hosted: Vec<_> =
                targets.iter().map(|it| &it.state).filter(|it| it.replicas.contains(id)).collect();
            let mut bytes = 0;
            for chunk in hosted
                .chunk_by(|a, b| a.topic_id == b.topic_id)
                .flat_map(|it| it.chunks(PARTITIONS_MAX))
            {
                let partitions = chunk.iter().map(|it| it.partition).collect();
                let replicas =
                    self.describe(*id, chunk[0].topic_id, partitions).await.unwrap_or_default();
                bytes +=
                    replicas.iter().map(|it| it.size_bytes.max(0).cast_unsigned()).sum::<u64>();
            }
            bytes
        };
        join_all(self.links.keys().map(of_broker)).await.into_iter().sum()
    }

    pub(super) async fn scrub<'a>(
        &self,
        target: &'a Target,
        rate: i64,
        progress: &Progress,
    ) -> (&'a Target, Replicas) {
        let PartitionRecord { topic_id, partition, replicas, isr, .. } = &target.state;
        let described =
            join_all(isr.iter().map(|id| self.describe(*id, *topic_id, vec![*partition]))).await;
        let logs = || described.iter().flatten().flatten().filter(|it| it.error_code.is_none());
        // Replicas differ legitimately where retention or compaction has run, and above the high watermark.
        let start =
            logs().map(|it| it.log_start_offset.max(it.cleaned_end)).max().unwrap_or_default();
        let end = logs().map(|it| it.high_watermark).min().unwrap_or_default().max(start);
        let request = ScrubReplicaRequest {
            topic_id: *topic_id,
            partition_index: *partition,
            offset: Offset(0),
            bytes_per_second: rate,
            digest_start_offset: start,
            digest_end_offset: end,
        };
        let of_replica = async |id: &BrokerId| {
            let is_described =
                |(member, described): (&BrokerId, &Result<Vec<DescribedReplica>, String>)| {
                    member == id && described.iter().flatten().any(|it| it.error_code.is_none())
                };
            let is_compared = isr.iter().zip(&described).any(is_described);
            (*id, self.scrub_replica(*id, request.clone(), is_compared, progress).await)
        };
        (target, join_all(replicas.iter().map(of_replica)).await)
    }

    async fn scrub_replica(
        &self,
        id: BrokerId,
        mut request: ScrubReplicaRequest,
        is_compared: bool,
        progress: &Progress,
    ) -> Result<Scrubbed, String> {
        let offsets = request.digest_start_offset..request.digest_end_offset;
        let mut scrubbed = Scrubbed {
            digest: is_compared.then_some(Digest { offsets, value: 0 }),
            ..Scrubbed::default()
        };
        let mut attempts = 0;
        while request.offset >= Offset(0) {
            let response = self.call(id, &request, SEGMENT_TIME_MAX).await?;
            check(response.error_code)?;
            let has_advanced = !(Offset(0)..=request.offset).contains(&response.next_offset);
            attempts = if has_advanced { 0 } else { attempts + 1 };
            if attempts == ATTEMPTS_PER_SEGMENT_MAX {
                return Err(format!("the segment at offset {} keeps changing", request.offset));
            }
            let bytes = response.bytes.max(0).cast_unsigned();
            progress.advance(bytes);
            scrubbed.bytes += bytes;
            scrubbed.rebuilt_files += u64::from(response.rebuilt_files.max(0).cast_unsigned());
            scrubbed
                .damaged
                .extend(response.damaged_ranges.iter().map(|it| it.start_offset..it.end_offset));
            let is_comparable = scrubbed.damaged.is_empty()
                && response.comparable_from <= request.offset.max(request.digest_start_offset);
            scrubbed.digest = scrubbed.digest.filter(|_| is_comparable).map(|digest| Digest {
                value: digest.value.wrapping_add(response.digest),
                ..digest
            });
            request.offset = response.next_offset;
        }
        Ok(scrubbed)
    }
}

fn check(code: ErrorCode) -> Result<(), String> {
    match code {
        ErrorCode::None => Ok(()),
        ErrorCode::ClusterAuthorizationFailed => {
            Err("this user lacks Alter on the cluster".to_owned())
        }
        code => Err(code.to_string()),
    }
}
