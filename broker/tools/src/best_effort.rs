//! Requests for the optional columns of a listing. Each has a short timeout, so that
//! a dead broker, an offline partition or a missing permission only leaves some values unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use client::{Cluster, Connection, cluster::Pool, metadata_cache::Topic};
use controller::join::join_all;
use protocol::{
    BrokerId,
    ErrorCode::{NotLeaderOrFollower, UnknownTopicOrPartition},
    PartitionIndex, Request, Timestamp, TopicName, TopicPartition,
    api::{
        describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
        list_offsets::{
            ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
        },
    },
    sync::Mutex,
};
use tokio::time::{Instant, sleep, timeout_at};

/// The pause before a leader is asked again for partitions that it is still opening.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A number for each partition where it is known.
pub(crate) type Known = BTreeMap<TopicPartition, i64>;

/// The partitions that each broker leads.
#[derive(Debug, Default)]
pub(crate) struct Leaders(BTreeMap<BrokerId, Vec<(TopicName, Vec<PartitionIndex>)>>);

impl Leaders {
    /// Leaves out offline partitions.
    pub(crate) fn of<'a>(topics: impl IntoIterator<Item = &'a Arc<Topic>>) -> Self {
        // Kafka rejects a ListOffsets request for a partition that it names twice.
        let topics: BTreeMap<_, _> = topics.into_iter().map(|it| (&it.name, it)).collect();
        let mut leaders = Self::default();
        for (name, topic) in topics {
            for (index, partition) in &topic.partitions {
                let Some(leader) = partition.leader else { continue };
                let led = leaders.0.entry(leader).or_default();
                match led.last_mut() {
                    Some((last, indexes)) if last == name => indexes.push(*index),
                    _ => led.push((name.clone(), vec![*index])),
                }
            }
        }
        leaders
    }
}

#[derive(Debug)]
pub(crate) struct BestEffort {
    pool: Pool,
    wait_max: Duration,
    deadline: Instant,
    /// The brokers that are unreachable or have timed out. They get no further requests.
    failed: Mutex<BTreeSet<BrokerId>>,
}

impl BestEffort {
    /// `limit` is the command's timeout. All requests together may take half of it. Connecting may take a
    /// fifth, and so may a request that can wait for a disk, the object store or another broker.
    pub(crate) fn new(cluster: Cluster, limit: Duration) -> Self {
        let deadline = Instant::now() + limit / 2;
        Self { pool: Pool::new(cluster), wait_max: limit / 5, deadline, failed: Mutex::default() }
    }

    /// Starts over with time for one brief request, so that a slow first step does not lose its results.
    /// A request that has timed out still occupies its connection.
    pub(crate) fn restart(&mut self, cluster: &Cluster) {
        self.deadline = self.deadline.max(Instant::now() + self.wait_max);
        let failed = std::mem::take(&mut *self.failed.lock());
        if !failed.is_empty() {
            self.pool = Pool::new(cluster.clone());
        }
    }

    pub(crate) async fn call<R: Request>(&self, id: BrokerId, request: &R) -> Option<R::Response> {
        self.call_up_to(id, request, i16::MAX).await
    }

    /// Like [`Self::call`], for a request that can wait for something that has failed.
    pub(crate) async fn call_briefly<R: Request>(
        &self,
        id: BrokerId,
        request: &R,
    ) -> Option<R::Response> {
        let connection = self.connection(id).await?;
        self.bounded(id, self.brief_deadline(), connection.call(request)).await
    }

    /// Like [`Self::call`], at the highest common version up to `version_max`.
    pub(crate) async fn call_up_to<R: Request>(
        &self,
        id: BrokerId,
        request: &R,
        version_max: i16,
    ) -> Option<R::Response> {
        let connection = self.connection(id).await?;
        let version = connection.version_of::<R>().ok()?.min(version_max);
        self.bounded(id, self.deadline, connection.call_at(request, version)).await
    }

    pub(crate) async fn connection(&self, id: BrokerId) -> Option<Connection> {
        self.bounded(id, self.brief_deadline(), self.pool.connection(id)).await
    }

    fn brief_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + self.wait_max)
    }

    async fn bounded<T>(
        &self,
        id: BrokerId,
        deadline: Instant,
        exchange: impl Future<Output = Result<T, client::Error>>,
    ) -> Option<T> {
        if self.failed.lock().contains(&id) {
            return None;
        }
        let result = timeout_at(deadline, Box::pin(exchange)).await.ok().and_then(Result::ok);
        if result.is_none() {
            self.failed.lock().insert(id);
        }
        result
    }

    /// The offsets for ListOffsets' `EARLIEST` or `LATEST`, with one request for each leader.
    pub(crate) async fn offsets(&self, leaders: &Leaders, timestamp: Timestamp) -> Known {
        let mut offsets = self.offsets_or_missing(leaders, timestamp).await;
        offsets.retain(|_, offset| *offset >= 0);
        offsets
    }

    /// Like [`Self::offsets`], with -1 for a partition that has no record at or after the time.
    pub(crate) async fn offsets_or_missing(
        &self,
        leaders: &Leaders,
        timestamp: Timestamp,
    ) -> Known {
        let partition = |&partition_index: &PartitionIndex| ListOffsetsPartition {
            partition_index,
            timestamp,
            ..Default::default()
        };
        let mut calls = Vec::new();
        for (id, led) in &leaders.0 {
            let topics = led.iter().map(|(name, indexes)| ListOffsetsTopic {
                name: name.clone(),
                partitions: indexes.iter().map(partition).collect(),
            });
            let request = ListOffsetsRequest { topics: topics.collect(), ..Default::default() };
            calls.push(self.list_offsets(*id, request));
        }
        let mut offsets = Known::new();
        for topic in join_all(calls).await.into_iter().flatten().flat_map(|it| it.topics) {
            for it in topic.partitions.iter().filter(|it| it.error_code.is_none()) {
                let at =
                    TopicPartition { topic: topic.name.clone(), partition: it.partition_index };
                offsets.insert(at, it.offset.0);
            }
        }
        offsets
    }

    /// Retries briefly, because the partitions of a new topic have a leader before their logs are open.
    async fn list_offsets(
        &self,
        id: BrokerId,
        request: ListOffsetsRequest,
    ) -> Option<ListOffsetsResponse> {
        let retry_until = self.deadline.min(Instant::now() + self.wait_max / 4);
        loop {
            let response = self.call_briefly(id, &request).await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            let is_opening = partitions
                .any(|it| matches!(it.error_code, NotLeaderOrFollower | UnknownTopicOrPartition));
            if !is_opening || Instant::now() + RETRY_PAUSE >= retry_until {
                return Some(response);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The bytes of each partition on its leader's disk, with one request for each leader.
    pub(crate) async fn sizes(&self, leaders: &Leaders) -> Known {
        let mut calls = Vec::new();
        for (id, led) in &leaders.0 {
            let topic = |(topic, partitions)| DescribableLogDirTopic { topic, partitions };
            let topics = Some(led.iter().cloned().map(topic).collect());
            calls.push(
                async move { self.call_briefly(*id, &DescribeLogDirsRequest { topics }).await },
            );
        }
        let directories = join_all(calls).await.into_iter().flatten().flat_map(|it| it.results);
        let mut sizes = Known::new();
        for topic in directories.flat_map(|directory| directory.topics) {
            for it in
                topic.partitions.iter().filter(|it| !it.is_future_key && it.partition_size >= 0)
            {
                let at =
                    TopicPartition { topic: topic.name.clone(), partition: it.partition_index };
                sizes.insert(at, it.partition_size);
            }
        }
        sizes
    }
}
