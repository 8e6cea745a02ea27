//! Fetch: returns batches as stored, and waits up to `max_wait_ms` for `min_bytes`.
//!
//! The bounds of a read (high watermark, last stable offset, log end offset) are taken under the
//! partition lock. The bytes are read outside it: from the page cache on this task, or from disk on
//! the blocking pool. Large, verified reads stay in their file until they are sent. Only one fetch
//! per connection waits at a time, since responses are sent in order.
//!
//! All connections share one memory budget for responses. As it fills, responses shrink, down to
//! the one batch that a consumer needs to make progress. Then consumers take turns. Batches that are
//! sent from their file take none of it.

mod partition_read;
mod pass;
mod read_replica;
mod throttling;
mod wait;

use std::{sync::Arc, time::Duration};

use base::{
    metrics::{Waits, count},
    network::Attachments,
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    BrokerId, ErrorCode, TopicId, TopicName,
    api::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse},
};
use replica::ServedBy;
use replica_manager::{
    fetch_session::{FetchContext, FetchPartition, FetchTopic, SessionRequest},
    partition::{FetchIsolation, Follower, Stall},
};
use tokio::time::Instant;
use tracing::{debug, warn};

use super::shared::throttling::limit_fetch;
use crate::api::{Broker, RequestContext, dispatch::Reply};

/// The first version that a follower may serve (KIP-392).
const FETCH_FROM_FOLLOWER_FROM: i16 = 11;

/// The first version that names topics by id (KIP-516).
const TOPIC_ID_FROM: i16 = 13;

/// The limit on partitions in one request, far above the number that a broker leads.
const PARTITIONS_MAX: usize = 200_000;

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

    let Fetched { attachments, response } = fetch(&broker, &context, request, &mut waits).await;
    broker.metrics.zero_copy_bytes.add(count(attachments.file_bytes()));
    (Reply::WithAttachments(response, attachments), waits)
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

/// Authorizes the fetch, resolves its session, and reads until it can respond.
async fn fetch(
    broker: &Broker,
    context: &RequestContext,
    mut request: FetchRequest,
    waits: &mut Waits,
) -> Fetched {
    // The id is in `replica_id` up to version 14 and in `replica_state` after; the other is -1.
    let replica = request.replica_id.max(request.replica_state.replica_id);
    let is_follower = replica >= BrokerId(0);

    // A follower reads uncommitted records, and its fetch offsets move the high watermark.
    if is_follower && !context.allows(broker, Operation::ClusterAction, Resource::Cluster) {
        return Fetched::without_records(refuse_follower(request));
    }

    let isolation = FetchIsolation::for_request(replica, request.isolation_level);
    let follower = is_follower
        .then_some(Follower { broker: replica, epoch: request.replica_state.replica_epoch });
    if let Some(follower) = follower {
        waits.is_follower = true;
        record_stalls(broker, follower, &request).await;
    }

    let served_by = serving_replicas(context, &request, is_follower);
    let rack_brokers = match served_by {
        ServedBy::InSyncReplica => read_replica::brokers_in_rack(broker, context, &request.rack_id),
        _ => Vec::new(),
    };

    // A consumer's quota may lower the request's `max_bytes`, so it comes before the limits.
    let throttle_time_ms =
        if is_follower { None } else { limit_fetch(broker, context, &mut request) };
    let limits = Limits::new(broker, &request, isolation);

    // Capping the wait frees the connection of a client that has vanished without closing it.
    let now = Instant::now();
    let deadline = now + wait_max(&request).min(broker.config.connections_max_idle);
    let linger_end = if is_follower && !request.topics.is_empty() {
        Some(wait::linger_end(broker.config.replica_selector, now))
    } else {
        None
    };

    let session_context = match begin_session(broker, context, request, is_follower, now) {
        Ok(session_context) => session_context,
        Err(error_code) => return Fetched::error(error_code),
    };

    // A consumer that exceeds its quota gets no partitions, but its request counts in its session.
    if let Some(throttle_time_ms) = throttle_time_ms {
        let session_id = session_context.session_id;
        let response = FetchResponse { throttle_time_ms, session_id, ..FetchResponse::default() };
        return Fetched::without_records(response);
    }

    let fetch = Fetch {
        broker,
        context,
        session_context: &session_context,
        limits,
        follower,
        served_by,
        rack_brokers,
        linger_end,
    };
    let pass = fetch.read_until(deadline, waits).await;
    pass.and_then(|pass| fetch.respond(pass)).unwrap_or_else(Fetched::error)
}

/// The replicas that may serve the request.
fn serving_replicas(
    context: &RequestContext,
    request: &FetchRequest,
    is_follower: bool,
) -> ServedBy {
    if context.api_version < FETCH_FROM_FOLLOWER_FROM {
        return ServedBy::Leader;
    }

    // The debugging replica's id is -2, below the -1 of the field that this version does not use.
    let replica = request.replica_id.min(request.replica_state.replica_id);
    match ServedBy::for_replica(replica) {
        ServedBy::Leader if !is_follower => ServedBy::InSyncReplica,
        served_by => served_by,
    }
}

/// The response to a fetch that claims to be a replica's, without ClusterAction. As in Kafka, each
/// partition gets TOPIC_AUTHORIZATION_FAILED. Neither a session nor a follower's position changes.
fn refuse_follower(request: FetchRequest) -> FetchResponse {
    // An incremental request may name no partition. This error makes the sender name them all.
    if request.session_epoch > 0 {
        let error_code = ErrorCode::FetchSessionIdNotFound;
        return FetchResponse { error_code, ..FetchResponse::default() };
    }

    let refuse = |index| partition_read::failure(index, ErrorCode::TopicAuthorizationFailed);
    let responses = request.topics.into_iter().map(|topic| FetchableTopicResponse {
        partitions: topic.partitions.iter().map(|requested| refuse(requested.partition)).collect(),
        topic: topic.topic,
        topic_id: topic.topic_id,
    });
    FetchResponse { responses: responses.collect(), ..FetchResponse::default() }
}

fn wait_max(request: &FetchRequest) -> Duration {
    Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0))
}

/// Applies the request to its fetch session (KIP-227), if it has or gets one. The result holds the
/// partitions to read.
fn begin_session(
    broker: &Broker,
    context: &RequestContext,
    request: FetchRequest,
    is_follower: bool,
    now: Instant,
) -> Result<FetchContext, ErrorCode> {
    let by_id = context.api_version >= TOPIC_ID_FROM;
    let fetch_topic = |id: TopicId, name: TopicName| {
        if by_id { FetchTopic::Id(id) } else { FetchTopic::Name(name) }
    };

    let mut partitions = Vec::new();
    for requested in request.topics {
        let topic = fetch_topic(requested.topic_id, requested.topic);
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
        let topic = fetch_topic(requested.topic_id, requested.topic);
        forgotten.extend(requested.partitions.into_iter().map(|index| (topic.clone(), index)));
    }

    let session = SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        uses_topic_ids: by_id,
        is_follower,
        principal: context.principal.clone(),
        partitions,
        forgotten,
    };
    let entropy = &broker.env.entropy;
    let new_id = || i32::try_from(entropy.number() >> 33).expect("31 bits");
    let session_context = broker.replicas.fetch_sessions().new_context(session, now, new_id)?;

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

/// A response, with the memory permit and the files that it holds until it is sent.
struct Fetched {
    attachments: Attachments,
    response: FetchResponse,
}

impl Fetched {
    fn without_records(response: FetchResponse) -> Self {
        Self { attachments: Attachments::default(), response }
    }

    /// The response to a fetch that fails as a whole.
    fn error(error_code: ErrorCode) -> Self {
        Self::without_records(FetchResponse { error_code, ..FetchResponse::default() })
    }
}

/// The parameters of one fetch, which all of its passes share.
struct Fetch<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    session_context: &'a FetchContext,
    limits: Limits,
    /// The requesting replica; `None` for a consumer.
    follower: Option<Follower>,
    served_by: ServedBy,
    /// The brokers in the consumer's rack, which it should prefer to read from (KIP-392).
    rack_brokers: Vec<BrokerId>,
    /// Set if a follower's request has new fetch offsets: see [`wait::linger_end`].
    linger_end: Option<Instant>,
}
