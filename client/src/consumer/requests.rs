//! The consumer's Fetch, ListOffsets and OffsetForLeaderEpoch requests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Message, Offset, TopicName, TopicPartition,
    api::{
        fetch::FetchRequest,
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
};

use super::{
    ConsumerOptions,
    fetch_session::{FetchParams, FetchResults, FetchSession, ResponseError},
    fetched::FetchPosition,
};
use crate::{
    cluster::Pool,
    error::Error,
    offsets::{self, ListedOffset, OffsetQuery},
};

/// The last Fetch version with topic names. Later versions use topic ids.
const BY_NAME_MAX: i16 = 12;

/// The first OffsetForLeaderEpoch version that consumers may use.
const OFFSET_FOR_LEADER_EPOCH_VERSION_MIN: i16 = 3;

/// The settings that differ between a consumer's fetches.
#[derive(Clone, Debug)]
pub(super) struct FetchSettings {
    /// Empty if the broker must not name a preferred read replica.
    pub(super) rack: String,
    pub(super) max_wait: Duration,
    pub(super) bytes_max: i32,
}

/// Fetches from one broker within its session. After a session error, retries once with a full
/// fetch.
pub(super) async fn fetch(
    pool: &Pool,
    broker: BrokerId,
    options: &ConsumerOptions,
    settings: FetchSettings,
    session: &mut FetchSession,
    requested: &[(TopicPartition, FetchParams)],
) -> Result<FetchResults, Error> {
    let requested_wait = settings.max_wait;
    let exchange = fetch_with_session_retry(pool, broker, options, settings, session, requested);
    let result = pool.unless_fenced(broker, requested_wait, exchange).await;
    if result.is_err() {
        session.reset();
    }
    result
}

async fn fetch_with_session_retry(
    pool: &Pool,
    broker: BrokerId,
    options: &ConsumerOptions,
    settings: FetchSettings,
    session: &mut FetchSession,
    requested: &[(TopicPartition, FetchParams)],
) -> Result<FetchResults, Error> {
    let connection = pool.connection(broker).await?;
    let has_ids = requested.iter().all(|(_, requested)| requested.topic_id.is_some());
    let max = if has_ids { *FetchRequest::VERSIONS.end() } else { BY_NAME_MAX };
    let versions = *FetchRequest::VERSIONS.start()..=max;
    let version = connection.version_within::<FetchRequest>(versions)?;
    let mut request = FetchRequest {
        max_wait_ms: i32::try_from(settings.max_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: options.min_bytes,
        max_bytes: settings.bytes_max,
        rack_id: settings.rack,
        isolation_level: options.isolation.level(),
        ..Default::default()
    };
    let timeout = settings.max_wait.saturating_add(connection.request_timeout());
    loop {
        session.build_request(requested, version > BY_NAME_MAX, &mut request);
        let was_full_fetch = session.is_full_fetch();
        let response = connection.send_at(&request, version, timeout).await?.response().await?;
        let error = match session.handle_response(response) {
            Ok(results) => return Ok(results),
            Err(ResponseError::Session(code)) if !was_full_fetch => {
                tracing::debug!(%broker, %code, "fetch session error; starting a new session");
                continue;
            }
            Err(ResponseError::Session(code) | ResponseError::Broker(code)) => (code, None),
            Err(ResponseError::Mismatch) => {
                let message = "the response does not match the requested partitions";
                (ErrorCode::UnknownServerError, Some(message))
            }
        };
        let (code, message) = error;
        return Err(Error::from_code(code, format_args!("Fetch from broker {broker}"), message));
    }
}

/// Closes a fetch session, which frees its slot on the broker.
pub(super) async fn close_session(
    pool: &Pool,
    broker: BrokerId,
    request: FetchRequest,
) -> Result<(), Error> {
    let connection = pool.connection(broker).await?;
    let response = connection.call(&request).await?;
    Error::check(response.error_code, format_args!("Fetch from broker {broker}"), None)
}

/// Resolves offset queries on one broker.
pub(super) async fn list_offsets(
    pool: Arc<Pool>,
    broker: BrokerId,
    options: ConsumerOptions,
    queries: BTreeMap<TopicPartition, OffsetQuery>,
) -> Result<BTreeMap<TopicPartition, Result<ListedOffset, Error>>, Error> {
    let connection = pool.connection(broker).await?;
    let list = async |queries| offsets::list(&connection, options.isolation, queries).await;
    // A timestamp with no matching record resolves to the log end. Look up the end first, so that
    // records appended between the two requests are not skipped.
    let by_time = queries.iter().filter(|(_, query)| query.is_by_time());
    let ends: BTreeMap<_, _> =
        by_time.map(|(at, query)| (at.clone(), query.for_log_end())).collect();
    let ends = if ends.is_empty() { BTreeMap::new() } else { list(&ends).await? };
    let mut found = list(&queries).await?;
    for (at, end) in ends {
        if let Some(Ok(ListedOffset { offset: None, .. })) = found.get(&at) {
            found.insert(at, end);
        }
    }
    Ok(found)
}

/// A position to validate, and the current leader epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct PositionValidation {
    pub(super) position: FetchPosition,
    pub(super) leader_epoch: LeaderEpoch,
}

/// The log's largest epoch up to the requested one, and its end offset. `None` if there is no such
/// epoch.
pub(super) type EpochEnd = Option<(LeaderEpoch, Offset)>;

/// Sends OffsetForLeaderEpoch to validate these positions (KIP-320).
///
/// # Errors
/// [`Error::UnsupportedVersion`] if the broker is too old to serve this API to consumers.
pub(super) async fn offsets_for_leader_epoch(
    pool: Arc<Pool>,
    broker: BrokerId,
    validations: &BTreeMap<TopicPartition, PositionValidation>,
) -> Result<BTreeMap<TopicPartition, Result<EpochEnd, Error>>, Error> {
    let connection = pool.connection(broker).await?;
    let versions =
        OFFSET_FOR_LEADER_EPOCH_VERSION_MIN..=*OffsetForLeaderEpochRequest::VERSIONS.end();
    let version = connection.version_within::<OffsetForLeaderEpochRequest>(versions)?;
    let mut topics: BTreeMap<&TopicName, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
    for (at, validation) in validations {
        topics.entry(&at.topic).or_default().push(OffsetForLeaderPartition {
            partition: at.partition,
            current_leader_epoch: validation.leader_epoch,
            leader_epoch: validation.position.epoch,
        });
    }
    let topic = |(topic, partitions): (&TopicName, _)| OffsetForLeaderTopic {
        topic: topic.clone(),
        partitions,
    };
    let request = OffsetForLeaderEpochRequest {
        replica_id: BrokerId(-1),
        topics: topics.into_iter().map(topic).collect(),
    };
    let mut results = BTreeMap::new();
    for topic in connection.call_at(&request, version).await?.topics {
        for entry in topic.partitions {
            let at = TopicPartition { topic: topic.topic.clone(), partition: entry.partition };
            let end = epoch_end(entry.leader_epoch, entry.end_offset);
            let end = Error::check(entry.error_code, &at, None).map(|()| end);
            results.insert(at, end);
        }
    }
    Ok(results)
}

/// Converts a response's epoch and end offset. -1 in either means none.
pub(super) fn epoch_end(epoch: LeaderEpoch, end_offset: Offset) -> EpochEnd {
    (epoch.0 >= 0 && end_offset.0 >= 0).then_some((epoch, end_offset))
}
