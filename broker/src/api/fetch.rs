//! Fetch: returns batches as stored, and waits up to `max_wait_ms` for `min_bytes`.
//!
//! The bounds of a read (high watermark, last stable offset, log end offset) are taken under the
//! partition lock. The bytes are read outside it: from the page cache on this task, or from disk on
//! the blocking pool. Only one fetch per connection waits at a time, since responses are sent in
//! order.
//!
//! All connections share one memory budget for responses. As it fills, responses shrink, down to
//! the one batch that a consumer needs to make progress.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt as _;
use protocol::{
    BrokerId, ErrorCode, Offset, TopicId, TopicName,
    api::fetch::{
        EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
    },
    bug,
    records::Batches,
};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use crate::{
    api::{
        Broker, RequestContext,
        current_leaders::add_to_fetch,
        dispatch::{Reply, time_suspensions},
    },
    metrics::Waits,
    network::MemoryPermit,
    replica_manager::{
        fetch_session::{
            CachedOffsets, FetchContext, FetchKey, FetchPartition, FetchTopic, SessionRequest,
        },
        partition::{
            FetchIsolation, FetchWaiter, Follower, LogReadInfo, Partition, ReadSpec, Records, Stall,
        },
        served_by::ServedBy,
    },
    runtime::YieldBudget,
    security::{Operation, Resource},
};

/// The last version whose clients do not refresh their metadata on KAFKA_STORAGE_ERROR.
const WITHOUT_STORAGE_ERRORS_UP_TO: i16 = 5;

/// The first version that a follower may serve (KIP-392).
const FETCH_FROM_FOLLOWER_FROM: i16 = 11;

/// The first version that names topics by id (KIP-516).
const TOPIC_ID_FROM: i16 = 13;

/// The pause between reads of a fetch that is short of `min_bytes` while appends keep arriving.
const READING_INTERVAL: Duration = Duration::from_millis(5);

/// How long a follower's fetch keeps waiting for records after the high watermark has advanced.
/// Under steady load the next batch carries the new high watermark; an immediate response would
/// cost two fetches per batch (KAFKA-9952).
const HIGH_WATERMARK_LINGER: Duration = Duration::from_millis(2);

/// The limit on partitions in one request, far above the number that a broker leads.
const PARTITIONS_MAX: usize = 200_000;

/// A consumer's response may use at most the free response memory divided by this, so that slow
/// consumers never exhaust the budget.
const FREE_MEMORY_DIVISOR: usize = 8;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: FetchRequest,
) -> (Reply<FetchResponse>, Waits) {
    let mut waits = Waits::default();
    let partitions = partition_count(&request);
    if partitions > PARTITIONS_MAX {
        let peer = context.connection.peer;
        warn!(%peer, partitions, limit = PARTITIONS_MAX, "Fetch refused: too many partitions");
        let response =
            FetchResponse { error_code: ErrorCode::InvalidRequest, ..Default::default() };
        return (Reply::Now(response), waits);
    }
    let (permit, response) = fetch(&broker, &context, request, &mut waits).await;
    (Reply::WithPermit(response, permit), waits)
}

fn partition_count(request: &FetchRequest) -> usize {
    let requested = request.topics.iter().map(|topic| topic.partitions.len());
    let forgotten = request.forgotten_topics_data.iter().map(|topic| topic.partitions.len());
    requested.chain(forgotten).sum::<usize>() + request.stalled_partitions.len()
}

/// Records the partitions that a follower cannot append to, and schedules an ISR check for each.
async fn record_stalls(broker: &Broker, follower: Follower, request: &FetchRequest) {
    let mut budget = YieldBudget::start();
    for stalled in &request.stalled_partitions {
        budget.maybe_yield().await;
        let found =
            broker.replicas.partitions.by_id(&broker.image(), stalled.topic_id, stalled.partition);
        if let Ok(partition) = found {
            let stall = Stall { leader_epoch: stalled.leader_epoch, offset: stalled.offset };
            partition.follower_stalled(follower, stall);
            broker.replicas.alter_partition.schedule_isr_check(&partition);
        }
    }
}

async fn fetch(
    broker: &Broker,
    context: &RequestContext,
    request: FetchRequest,
    waits: &mut Waits,
) -> (MemoryPermit, FetchResponse) {
    let error_response = |error_code| FetchResponse { error_code, ..FetchResponse::default() };
    let replica = request.replica_id.max(request.replica_state.replica_id);
    if replica >= BrokerId(0)
        && !broker.authorize(context, Operation::ClusterAction, Resource::Cluster)
    {
        return (MemoryPermit::default(), error_response(ErrorCode::ClusterAuthorizationFailed));
    }
    let isolation = FetchIsolation::for_request(replica, request.isolation_level);
    let follower = (replica >= BrokerId(0))
        .then_some(Follower { broker: replica, epoch: request.replica_state.replica_epoch });
    if let Some(follower) = follower {
        waits.is_follower = true;
        record_stalls(broker, follower, &request).await;
    }
    let served_by = match context.api_version {
        // The id is in `replica_id` up to version 14 and in `replica_state` after; the other is -1.
        FETCH_FROM_FOLLOWER_FROM.. => {
            ServedBy::for_replica(request.replica_id.min(request.replica_state.replica_id))
        }
        _ => ServedBy::Leader,
    };
    let limits = Limits::new(broker, &request, isolation);
    // The cap frees the connection of a client that has vanished without closing it.
    let deadline = Instant::now() + wait_max(&request).min(broker.config.connections_max_idle);
    let session_context = match begin_session(broker, context, request, follower.is_some()) {
        Ok(session_context) => session_context,
        Err(error) => return (MemoryPermit::default(), error_response(error)),
    };
    let fetch =
        Fetch { broker, context, session_context: &session_context, limits, follower, served_by };
    let pass = fetch.read_until(deadline, waits).await;
    fetch.respond(pass)
}

fn wait_max(request: &FetchRequest) -> Duration {
    Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0))
}

fn begin_session(
    broker: &Broker,
    context: &RequestContext,
    request: FetchRequest,
    is_follower: bool,
) -> Result<FetchContext, ErrorCode> {
    let by_id = context.api_version >= TOPIC_ID_FROM;
    let topic = |id: TopicId, name: TopicName| {
        if by_id { FetchTopic::Id(id) } else { FetchTopic::Name(name) }
    };
    let mut partitions = Vec::new();
    for requested in request.topics {
        let topic = topic(requested.topic_id, requested.topic);
        partitions.extend(requested.partitions.into_iter().map(|partition| FetchPartition {
            topic: topic.clone(),
            partition: partition.partition,
            fetch_offset: partition.fetch_offset,
            max_bytes: partition.partition_max_bytes,
            current_leader_epoch: partition.current_leader_epoch,
            last_fetched_epoch: partition.last_fetched_epoch,
            log_start_offset: partition.log_start_offset,
            high_watermark: partition.high_watermark,
        }));
    }
    let mut forgotten = Vec::new();
    for requested in request.forgotten_topics_data {
        let topic = topic(requested.topic_id, requested.topic);
        forgotten.extend(requested.partitions.into_iter().map(|index| (topic.clone(), index)));
    }
    let session = SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        uses_topic_ids: by_id,
        is_follower,
        partitions,
        forgotten,
    };
    let entropy = &broker.env.entropy;
    let new_id = || i32::try_from(entropy.number() >> 33).expect("31 bits");
    let session_context =
        broker.replicas.fetch_sessions().new_context(session, Instant::now(), new_id)?;
    if let Some(limit) = &session_context.session_limit {
        // The fetch is served in full, and the client requests a session again with each fetch.
        debug!(peer = %context.connection.peer, "no fetch session: {limit}");
    }
    Ok(session_context)
}

/// The size limits and isolation level of one response.
#[derive(Clone, Copy)]
struct Limits {
    bytes_min: usize,
    bytes_max: usize,
    isolation: FetchIsolation,
}

impl Limits {
    fn new(broker: &Broker, request: &FetchRequest, isolation: FetchIsolation) -> Self {
        let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0);
        let bytes_max = bytes_max.min(broker.config.fetch_bytes_max);
        Self {
            bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
            bytes_max,
            isolation,
        }
    }
}

/// The result of one pass over all partitions of the fetch.
#[derive(Default)]
struct ReadPass {
    results: Vec<(FetchKey, PartitionResult)>,
    bytes: usize,
    /// The response memory that the records hold.
    permit: MemoryPermit,
    /// Whether an error or a diverging epoch requires an immediate response.
    urgent: bool,
}

struct PartitionResult {
    /// `None` if the read failed.
    partition: Option<Arc<Partition>>,
    data: PartitionData,
    offsets: Option<CachedOffsets>,
    /// The offset up to which this fetch may read.
    readable_end: Offset,
}

impl PartitionResult {
    /// The fetch offset that follows the returned batches.
    fn next_offset(&self, requested: &FetchPartition) -> Offset {
        let records = self.data.records.as_deref().unwrap_or_default();
        let last = Batches::new(records).filter_map(Result::ok).last();
        last.map_or(requested.fetch_offset, |(header, _)| header.next_offset())
    }
}

/// The size limit for reading the next partition.
struct ReadLimits {
    bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    first_whole: bool,
}

struct Fetch<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    session_context: &'a FetchContext,
    limits: Limits,
    /// The requesting replica; `None` for a consumer.
    follower: Option<Follower>,
    served_by: ServedBy,
}

impl Fetch<'_> {
    /// Reads until `min_bytes` are available, an immediate response is required, or the deadline
    /// passes.
    async fn read_until(&self, mut deadline: Instant, waits: &mut Waits) -> ReadPass {
        // Only the first read updates the follower's position on the leader.
        let mut follower_to_update = self.follower;
        let (mut has_reread, mut has_waited) = (false, false);
        loop {
            let mut pass = self.read(follower_to_update.take(), waits).await;
            if has_waited && bug!(ParkedFetchOmitsAbortedList) {
                pass.results.iter_mut().for_each(|(_, read)| read.data.aborted_transactions = None);
            }
            let enough = pass.bytes >= self.limits.bytes_min || self.has_unread_records(&pass);
            if enough || pass.urgent || self.session_context.partitions.is_empty() {
                return pass;
            }
            let parked_at = Instant::now();
            let left = deadline.saturating_duration_since(parked_at);
            if left.is_zero() || self.broker.shutdown.draining.is_requested() {
                return pass;
            }
            let missing = self.limits.bytes_min - pass.bytes;
            let waiter = FetchWaiter::new(i64::try_from(missing).expect("a message's size"));
            // An append since the read shows as a different end offset, and triggers another read.
            let changed = self.register_waiter(&waiter, &pass);
            // Release the records and their memory permit while waiting; the next pass reads them
            // again.
            drop(pass);
            if changed && !std::mem::replace(&mut has_reread, true) {
                continue;
            }
            has_waited = true;
            // Under constant appends, read at most once per `READING_INTERVAL`.
            let wait = if changed { left.min(READING_INTERVAL) } else { left };
            tokio::select! {
                biased;
                () = self.broker.shutdown.draining.requested() => {}
                _in_time = timeout(wait, waiter.woken()) => {}
                // The high watermark has advanced. Respond soon: if this follower becomes leader
                // below the minimum ISR, consumers see only up to the high watermark that it has
                // received.
                () = waiter.wait_for_high_watermark().then(|()| sleep(HIGH_WATERMARK_LINGER)), if !bug!(ParkedFetchMissesHighWatermark) => {
                    deadline = Instant::now();
                }
            }
            // A wake-up after the deadline is the node's delay, and not the client's request.
            let parked = parked_at.elapsed();
            waits.remote += parked;
            waits.requested += parked.min(left);
        }
    }

    /// Registers the waiter with each partition. Returns whether a partition has changed since
    /// `round` was read.
    fn register_waiter(&self, waiter: &Arc<FetchWaiter>, pass: &ReadPass) -> bool {
        let mut pairs = self.session_context.partitions.iter().zip(&pass.results);
        pairs.any(|(requested, (_, PartitionResult { partition, readable_end, .. }))| {
            partition.as_ref().is_some_and(|partition| {
                partition.register_waiter(
                    waiter,
                    self.limits.isolation,
                    *readable_end,
                    requested.high_watermark,
                )
            })
        })
    }

    /// Whether a size limit or a segment boundary ended a read early. Waiting for more bytes would
    /// then delay records that are already available.
    fn has_unread_records(&self, pass: &ReadPass) -> bool {
        let requested = self.session_context.partitions.iter();
        let mut pairs = requested.zip(&pass.results);
        pairs.any(|(requested, (_, result))| result.next_offset(requested) < result.readable_end)
    }

    async fn read(&self, follower_to_update: Option<Follower>, waits: &mut Waits) -> ReadPass {
        let started_at = Instant::now();
        let results = Vec::with_capacity(self.session_context.partitions.len());
        let mut pass = ReadPass { results, ..ReadPass::default() };
        let mut budget = YieldBudget::start();
        let bytes_max = self.limits.bytes_max.min(self.free_bytes() / FREE_MEMORY_DIVISOR);
        for requested in &self.session_context.partitions {
            budget.maybe_yield().await;
            let left = ReadLimits {
                // Concurrent fetches use the same budget.
                bytes_max: bytes_max.saturating_sub(pass.bytes).min(self.free_bytes()),
                // The first batch of the first non-empty partition ignores the limits, so that an
                // oversized batch cannot block the consumer (KIP-74).
                first_whole: pass.bytes == 0,
            };
            // Reserve the memory before a possibly slow disk read, so that concurrent fetches
            // account for it.
            let requested_bytes =
                usize::try_from(requested.max_bytes).unwrap_or(0).min(left.bytes_max);
            let memory = &self.broker.socket_server.response_memory;
            let reserved = self.follower.is_none().then(|| memory.acquire_up_to(requested_bytes));
            let result = match self
                .read_partition(requested, left, follower_to_update, started_at, waits)
                .await
            {
                Ok(result) => result,
                Err(error) => {
                    pass.urgent = true;
                    self.error_result(requested, error)
                }
            };
            let bytes = result.data.records.as_ref().map_or(0, Bytes::len);
            pass.bytes += bytes;
            drop(reserved);
            pass.permit.merge(memory.acquire_up_to(bytes));
            pass.urgent |= result.data.diverging_epoch != EpochEndOffset::default();
            pass.results.push((requested.key(), result));
        }
        pass
    }

    /// The memory available to this response. Followers are exempt: they are few, and slow
    /// consumers must not delay replication.
    fn free_bytes(&self) -> usize {
        match self.follower {
            Some(_) => usize::MAX,
            None => self.broker.socket_server.response_memory.free_bytes(),
        }
    }

    fn partition(&self, requested: &FetchPartition) -> Result<Arc<Partition>, ErrorCode> {
        let (hosted, image) = (&self.broker.replicas.partitions, self.broker.image());
        match &requested.topic {
            FetchTopic::Id(id) => hosted.by_id(&image, *id, requested.partition),
            FetchTopic::Name(name) => hosted.by_name(&image, name, requested.partition),
        }
    }

    async fn read_partition(
        &self,
        requested: &FetchPartition,
        limits: ReadLimits,
        follower_to_update: Option<Follower>,
        started_at: Instant,
        waits: &mut Waits,
    ) -> Result<PartitionResult, ErrorCode> {
        let partition = self.partition(requested)?;
        let topic = Resource::Topic(partition.topic());
        if !self.broker.authorize(self.context, Operation::Read, topic) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        let spec = ReadSpec {
            offset: requested.fetch_offset,
            bytes_max: usize::try_from(requested.max_bytes).unwrap_or(0).min(limits.bytes_max),
            min_one_batch: limits.first_whole,
            isolation: self.limits.isolation,
            served_by: self.served_by,
            follower: follower_to_update,
            log_start_offset: requested.log_start_offset,
            current_leader_epoch: requested.current_leader_epoch,
            last_fetched_epoch: requested.last_fetched_epoch,
        };
        match self.read_bytes(&partition, &spec, requested).await {
            Err(ErrorCode::OffsetOutOfRange)
                if self.follower.is_none()
                    && partition.leader_log_start_offset() < Some(spec.offset)
                    && !bug!(DeposedLeaderReportsOutOfRange) =>
            {
                // The offset is past the log end, but a newer leader may have it. Confirm
                // leadership before reporting OFFSET_OUT_OF_RANGE.
                let confirming = pin!(self.broker.read_barrier.wait(started_at));
                time_suspensions(confirming, &mut waits.remote).await?;
                self.read_bytes(&partition, &spec, requested).await
            }
            read => read,
        }
    }

    async fn read_bytes(
        &self,
        partition: &Arc<Partition>,
        spec: &ReadSpec,
        requested: &FetchPartition,
    ) -> Result<PartitionResult, ErrorCode> {
        let read = partition.read(spec)?;
        let LogReadInfo { offsets, readable_end, diverging, may_join_isr, records } = read;
        if may_join_isr {
            self.broker.replicas.alter_partition.schedule_isr_check(partition);
        }
        let mut records = match records {
            Some(located) => partition.read_records(located).await?,
            None => Records::default(),
        };
        // Skip the empty batches that compaction leaves. Followers need them, but some consumers,
        // such as KafkaJS, advance only past a record.
        while self.follower.is_none()
            && let Some(next) = end_of_empty_batches(&records.batches)
            && next < readable_end
        {
            match partition.read_more(spec, next..readable_end).await? {
                more if more.batches.is_empty() => break,
                more => records = more,
            }
        }
        let diverging_epoch = diverging.map_or_else(EpochEndOffset::default, |(epoch, end)| {
            EpochEndOffset { epoch, end_offset: end }
        });
        let data = PartitionData {
            partition_index: requested.partition,
            high_watermark: offsets.high_watermark,
            last_stable_offset: offsets.last_stable_offset,
            log_start_offset: offsets.log_start_offset,
            diverging_epoch,
            aborted_transactions: (spec.isolation == FetchIsolation::ReadCommitted)
                .then_some(records.aborted),
            preferred_read_replica: BrokerId(-1),
            records: Some(records.batches),
            ..PartitionData::default()
        };
        let partition = Some(Arc::clone(partition));
        // A diverging fetcher truncates and ignores these offsets, so the session must not cache
        // them.
        let offsets = diverging.is_none().then_some(offsets);
        Ok(PartitionResult { partition, data, offsets, readable_end })
    }

    fn error_result(&self, requested: &FetchPartition, error_code: ErrorCode) -> PartitionResult {
        let error_code = match error_code {
            ErrorCode::KafkaStorageError
                if self.context.api_version <= WITHOUT_STORAGE_ERRORS_UP_TO =>
            {
                ErrorCode::NotLeaderOrFollower
            }
            other => other,
        };
        let mut data = PartitionData {
            partition_index: requested.partition,
            error_code,
            high_watermark: Offset(-1),
            preferred_read_replica: BrokerId(-1),
            records: Some(Bytes::new()),
            ..PartitionData::default()
        };
        if error_code == ErrorCode::OffsetOutOfRange && self.follower.is_some() {
            // The log start offset saves the follower a ListOffsets request.
            let start = self.partition(requested).ok().and_then(|at| at.leader_log_start_offset());
            data.log_start_offset = start.unwrap_or(data.log_start_offset);
        }
        PartitionResult { partition: None, data, offsets: None, readable_end: Offset(-1) }
    }

    fn respond(&self, pass: ReadPass) -> (MemoryPermit, FetchResponse) {
        let mut sessions = self.broker.replicas.fetch_sessions();
        let mut topics: Vec<FetchableTopicResponse> = Vec::new();
        let mut topic_indexes: BTreeMap<FetchTopic, usize> = BTreeMap::new();
        for (key, result) in pass.results {
            let bytes = result.data.records.as_ref().map_or(0, Bytes::len);
            let has_records = bytes > 0;
            if let Some(partition) = result.partition.filter(|_| has_records) {
                partition.count_sent(bytes, self.follower.is_some());
            }
            let has_changed = sessions.update_response(
                self.session_context.session_id,
                &key,
                result.offsets,
                has_records,
            );
            let diverges = result.data.diverging_epoch != EpochEndOffset::default();
            if self.session_context.incremental && !has_changed && !diverges {
                continue;
            }
            let topic_index = *topic_indexes.entry(key.0.clone()).or_insert_with(|| {
                let mut topic = FetchableTopicResponse::default();
                match key.0 {
                    FetchTopic::Id(id) => topic.topic_id = id,
                    FetchTopic::Name(name) => topic.topic = name,
                }
                topics.push(topic);
                topics.len() - 1
            });
            topics[topic_index].partitions.push(result.data);
        }
        drop(sessions);
        let mut response = FetchResponse {
            session_id: self.session_context.session_id,
            responses: topics,
            ..FetchResponse::default()
        };
        add_to_fetch(&self.broker.image(), &self.context.connection.listener, &mut response);
        (pass.permit, response)
    }
}

/// The offset after the last batch, if there are batches and all of them are empty.
fn end_of_empty_batches(batches: &[u8]) -> Option<Offset> {
    let mut headers = Batches::new(batches).map_while(Result::ok).map(|(header, _)| header);
    let first = headers.next().filter(|first| first.record_count == 0)?;
    headers.try_fold(first.next_offset(), |_, header| {
        (header.record_count == 0).then(|| header.next_offset())
    })
}
