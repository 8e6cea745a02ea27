//! ShareFetch and ShareAcknowledge: a member of a share group acknowledges records and acquires further
//! ones, within a share session (KIP-932).
//!
//! Acknowledgements are applied and stored first, so that no lock runs during their writes. As in
//! Kafka, the leader does not check that the member belongs to the group.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::{
    network::{Attachments, MemoryPermit},
    security::Operation,
};
use bytes::Bytes;
use coordinator::share::{Acknowledgements, AcquireLimits, Refusal};
use protocol::{
    ErrorCode, GroupId, MemberId,
    api::{
        share_acknowledge::{self, ShareAcknowledgeRequest, ShareAcknowledgeResponse},
        share_fetch::{
            ACQUIRE_MODE_BATCH_OPTIMIZED, ACQUIRE_MODE_RECORD_LIMIT, AcknowledgementBatch,
            PartitionData, SESSION_EPOCH_FINAL, SESSION_EPOCH_INITIAL, ShareFetchRequest,
            ShareFetchResponse, ShareFetchableTopicResponse,
        },
    },
};
use tokio::time::{Instant, sleep};

use super::shared::{
    current_leaders,
    share_access::{self, Failure},
    throttling::limit_fetch_bytes,
    topic_access::{self, TopicRef},
};
use crate::{
    api::{Broker, RequestContext, dispatch::Reply},
    share_partitions::{
        FetchLimits, GroupSettings, PartitionKey, PendingWrite, SessionRequest, ShareSession,
    },
};

/// Clients generate a UUID.
const MEMBER_ID_BYTES_MAX: usize = 36;

/// The acknowledgements of a request, for each partition that it names.
type Requested = BTreeMap<PartitionKey, Vec<AcknowledgementBatch>>;

/// A request whose session is known and whose acknowledgements are applied.
struct Started {
    session: Arc<ShareSession>,
    settings: GroupSettings,
    writes: Vec<(PartitionKey, Result<PendingWrite, Refusal>)>,
    writes_deadline: Instant,
}

/// The fields that both requests have.
struct Common<'a> {
    group: Option<&'a GroupId>,
    member: Option<&'a MemberId>,
    epoch: i32,
    is_renew_ack: bool,
    requested: &'a Requested,
}

pub(super) async fn fetch(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ShareFetchRequest,
) -> Reply<ShareFetchResponse> {
    let wait_max = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0));
    // The cap frees the connection of a client that has vanished without closing it.
    let wait_max = wait_max.min(broker.config.connections_max_idle);
    match try_fetch(&broker, &context, request, wait_max).await {
        Ok((response, permit)) => Reply::WithAttachments(response, Attachments::new(permit)),
        Err((error_code, error_message)) => {
            if error_code == ErrorCode::ShareSessionLimitReached {
                // Clients retry at once.
                sleep(wait_max).await;
            }
            Reply::Now(ShareFetchResponse { error_code, error_message, ..Default::default() })
        }
    }
}

async fn try_fetch(
    broker: &Broker,
    context: &RequestContext,
    mut request: ShareFetchRequest,
    wait_max: Duration,
) -> Result<(ShareFetchResponse, MemoryPermit), Failure> {
    let (received_at, epoch) = (Instant::now(), request.share_session_epoch);
    let mut requested = Requested::new();
    for topic in std::mem::take(&mut request.topics) {
        for partition in topic.partitions {
            let key = (topic.topic_id, partition.partition_index);
            requested.entry(key).or_default().extend(partition.acknowledgement_batches);
        }
    }
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten =
        forgotten.flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, *it)));
    let (added, forgotten): (Vec<_>, Vec<_>) =
        (requested.keys().copied().collect(), forgotten.collect());
    let common = Common {
        group: request.group_id.as_ref(),
        member: request.member_id.as_ref(),
        epoch,
        is_renew_ack: request.is_renew_ack,
        requested: &requested,
    };
    let mut started =
        start(broker, context, &common, check_fetch(&request, &requested), (&added, &forgotten))?;
    // The request's memory is not accounted for during the wait.
    drop((requested, forgotten, std::mem::take(&mut request.forgotten_topics_data)));

    let mut response = ShareFetchResponse {
        acquisition_lock_timeout_ms: lock_timeout_ms(&started.settings),
        ..Default::default()
    };
    let mut partitions: BTreeMap<_, _> =
        added.iter().map(|key| (*key, empty_partition(*key))).collect();
    for (key, result) in started.confirm().await {
        let partition = partitions.entry(key).or_insert_with(|| empty_partition(key));
        (partition.acknowledge_error_code, partition.acknowledge_error_message) =
            Refusal::into_fields(result);
    }
    let mut permit = MemoryPermit::default();
    // The quota comes first. Kafka acquires records and then drops them, which costs them an attempt.
    response.throttle_time_ms =
        limit_fetch_bytes(broker, context, &mut request.max_bytes).unwrap_or(0);
    if epoch != SESSION_EPOCH_FINAL && !request.is_renew_ack && response.throttle_time_ms == 0 {
        let mut keys = started.session.partitions();
        keys.retain(|key| {
            let authorized = authorize_topic(broker, context, *key);
            let fail =
                |error_code: &_| PartitionData { error_code: *error_code, ..empty_partition(*key) };
            authorized.inspect_err(|error| drop(partitions.insert(*key, fail(error)))).is_ok()
        });
        let is_denied = keys.is_empty() && !partitions.is_empty();
        let deadline = if is_denied { received_at } else { received_at + wait_max };
        let limits = limits(broker, &request, received_at, deadline);
        let memory = &broker.socket_server.response_memory;
        let fetching =
            broker.shares.fetch(&started.session, &keys, limits, &started.settings, memory);
        for (key, result) in fetching.await {
            let partition = partitions.entry(key).or_insert_with(|| empty_partition(key));
            match result {
                Ok(fetched) => {
                    (partition.records, partition.acquired_records) =
                        (Some(fetched.records), fetched.acquired);
                    permit.merge(fetched.permit);
                }
                Err(error) => partition.error_code = error,
            }
        }
    }
    let topic = |(topic_id, partitions)| ShareFetchableTopicResponse { topic_id, partitions };
    response.responses = by_topic(partitions).map(topic).collect();
    current_leaders::add_to_share_fetch(
        &broker.image(),
        &context.connection.listener,
        &mut response,
    );
    Ok((response, permit))
}

pub(super) async fn acknowledge(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let mut requested = Requested::new();
    for topic in request.topics {
        for partition in topic.partitions {
            let key = (topic.topic_id, partition.partition_index);
            requested.entry(key).or_default().extend(partition.acknowledgement_batches);
        }
    }
    let epoch = request.share_session_epoch;
    let common = Common {
        group: request.group_id.as_ref(),
        member: request.member_id.as_ref(),
        epoch,
        is_renew_ack: request.is_renew_ack,
        requested: &requested,
    };
    let opens_session =
        Refusal::new(ErrorCode::InvalidShareSessionEpoch, "Only a ShareFetch opens a session.");
    let checked = if epoch == SESSION_EPOCH_INITIAL { Err(opens_session) } else { Ok(()) };
    let mut started = match start(&broker, &context, &common, checked, (&[], &[])) {
        Ok(started) => started,
        Err((error_code, error_message)) => {
            return ShareAcknowledgeResponse { error_code, error_message, ..Default::default() };
        }
    };
    let acquisition_lock_timeout_ms = lock_timeout_ms(&started.settings);
    let mut results: BTreeMap<_, _> = requested.keys().map(|key| (*key, Ok(()))).collect();
    results.extend(started.confirm().await);
    let partitions = results.into_iter().map(|(key, result)| {
        let (error_code, error_message) = Refusal::into_fields(result);
        let partition_index = key.1;
        (
            key,
            share_acknowledge::PartitionData {
                partition_index,
                error_code,
                error_message,
                ..Default::default()
            },
        )
    });
    let topic = |(topic_id, partitions)| share_acknowledge::ShareAcknowledgeTopicResponse {
        topic_id,
        partitions,
    };
    let responses = by_topic(partitions).map(topic).collect();
    let mut response =
        ShareAcknowledgeResponse { acquisition_lock_timeout_ms, responses, ..Default::default() };
    current_leaders::add_to_share_acknowledge(
        &broker.image(),
        &context.connection.listener,
        &mut response,
    );
    response
}

fn check_fetch(request: &ShareFetchRequest, requested: &Requested) -> Result<(), Refusal> {
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    let has_acknowledgements = requested.values().any(|batches| !batches.is_empty());
    let message = if request.share_session_epoch == SESSION_EPOCH_INITIAL && has_acknowledgements {
        "The first request of a share session can't have acknowledgements."
    } else if request.is_renew_ack && limits != [0; 4] {
        "With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0."
    } else if ![ACQUIRE_MODE_BATCH_OPTIMIZED, ACQUIRE_MODE_RECORD_LIMIT]
        .contains(&request.share_acquire_mode)
    {
        "ShareAcquireMode is unknown."
    } else {
        return Ok(());
    };
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// Authorizes the request, moves its session on, and applies its acknowledgements. `checked` is the
/// result of the request's own validation.
fn start(
    broker: &Broker,
    context: &RequestContext,
    request: &Common<'_>,
    checked: Result<(), Refusal>,
    (added, forgotten): (&[PartitionKey], &[PartitionKey]),
) -> Result<Started, Failure> {
    let refuse = |refusal| Refusal::into_fields(Err(refusal));
    let invalid = |message| refuse(Refusal::new(ErrorCode::InvalidRequest, message));
    let group = request.group.filter(|id| (1..=i16::MAX as usize).contains(&id.as_str().len()));
    let group = group.ok_or_else(|| invalid("GroupId must have 1 to 32767 bytes."))?;
    share_access::authorize(broker, context, Operation::Read, group.as_str())?;
    let member = request.member.filter(|id| (1..=MEMBER_ID_BYTES_MAX).contains(&id.as_str().len()));
    let member = member.ok_or_else(|| invalid("MemberId must have 1 to 36 characters."))?;
    checked.map_err(refuse)?;
    let (epoch, connection) = (request.epoch, context.connection.sequence);
    let session = SessionRequest { group, member, epoch, connection, added, forgotten };
    let session = broker.shares.begin_request(&session).map_err(refuse)?;
    context.connection_state.has_share_session.store(true, std::sync::atomic::Ordering::Relaxed);
    let settings = broker.shares.settings(group);
    let acknowledge = |key: PartitionKey, batches: &[_]| {
        authorize_topic(broker, context, key)?;
        let acknowledgements = Acknowledgements::parse(batches, request.is_renew_ack)?;
        broker.shares.acknowledge((group, member), key, &acknowledgements, &settings.delivery)
    };
    let acknowledged = request.requested.iter().filter(|(_, batches)| !batches.is_empty());
    let writes = acknowledged.map(|(key, batches)| (*key, acknowledge(*key, batches))).collect();
    if epoch == SESSION_EPOCH_FINAL {
        broker.shares.release_all(&session);
    }
    let writes_deadline = Instant::now() + broker.config.share.write_timeout;
    Ok(Started { session, settings, writes, writes_deadline })
}

impl Started {
    /// Waits until the acknowledgements are stored, and returns each partition's result.
    async fn confirm(&mut self) -> Vec<(PartitionKey, Result<(), Refusal>)> {
        let mut results = Vec::with_capacity(self.writes.len());
        for (key, write) in self.writes.drain(..) {
            let result = match write {
                Ok(write) => write.wait(self.writes_deadline).await.map_err(Refusal::from),
                Err(refusal) => Err(refusal),
            };
            results.push((key, result));
        }
        results
    }
}

fn authorize_topic(
    broker: &Broker,
    context: &RequestContext,
    key: PartitionKey,
) -> Result<(), ErrorCode> {
    topic_access::authorize_named(broker, context, Operation::Read, TopicRef::Id(key.0))
}

fn limits(
    broker: &Broker,
    request: &ShareFetchRequest,
    received_at: Instant,
    deadline: Instant,
) -> FetchLimits {
    let bytes_max =
        usize::try_from(request.max_bytes).unwrap_or(0).min(broker.config.fetch_bytes_max);
    FetchLimits {
        acquire: AcquireLimits {
            records_max: request.max_records.into(),
            is_exact: request.share_acquire_mode == ACQUIRE_MODE_RECORD_LIMIT,
            batch_size: request.batch_size.into(),
            has_other_records: false,
        },
        bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
        bytes_max,
        received_at,
        deadline,
    }
}

fn lock_timeout_ms(settings: &GroupSettings) -> i32 {
    settings.delivery.lock_duration.as_millis().try_into().unwrap_or(i32::MAX)
}

fn empty_partition((_, partition_index): PartitionKey) -> PartitionData {
    PartitionData { partition_index, records: Some(Bytes::new()), ..Default::default() }
}

fn by_topic<T>(
    partitions: impl IntoIterator<Item = (PartitionKey, T)>,
) -> impl Iterator<Item = (protocol::TopicId, Vec<T>)> {
    let mut topics = BTreeMap::<_, Vec<T>>::new();
    partitions.into_iter().for_each(|((id, _), it)| topics.entry(id).or_default().push(it));
    topics.into_iter()
}
