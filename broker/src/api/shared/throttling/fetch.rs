//! `consumer_byte_rate`: limits a consumer's fetch before it reads.
//!
//! Kafka reads first, and discards a response that exceeds the quota, so a batch larger than a whole
//! window's quota is never delivered. Here a fetch within the quota always gets its first batch, and
//! the fetch after it is throttled.

use base::security::quota::Allowance;
use protocol::{api::fetch::FetchRequest, quota::QuotaKey};
use tokio::time::Instant;

use super::to_millis;
use crate::api::{Broker, RequestContext};

/// The session epochs that create a session, and that fetch without one.
const EPOCH_INITIAL: i32 = 0;
const EPOCH_FINAL: i32 = -1;

/// [`limit_fetch_bytes`] for a Fetch, whose response must have no partitions if it is throttled.
pub(in crate::api) fn limit_fetch(
    broker: &Broker,
    context: &RequestContext,
    request: &mut FetchRequest,
) -> Option<i32> {
    let throttle_time_ms = limit_fetch_bytes(broker, context, &mut request.max_bytes)?;
    // Clients ignore the session of a full response that lacks partitions.
    if request.session_epoch == EPOCH_INITIAL {
        request.session_epoch = EPOCH_FINAL;
    }
    Some(throttle_time_ms)
}

/// Lowers `max_bytes` to the rest of the consumer's budget. If the budget is exceeded, returns the
/// `throttle_time_ms` of the response, which must have no records.
pub(in crate::api) fn limit_fetch_bytes(
    broker: &Broker,
    context: &RequestContext,
    max_bytes: &mut i32,
) -> Option<i32> {
    if !broker.quotas.is_enabled() {
        return None;
    }
    let key = QuotaKey::ConsumerByteRate;
    let quota = broker.quotas.quotas().for_client(&context.quota_client(), key)?;
    match broker.quotas.check(key, &quota, Instant::now()) {
        Allowance::Left(bytes) => {
            // With a limit of 0, a fetch would not wait for records.
            *max_bytes = i32::try_from(bytes).unwrap_or(i32::MAX).max(1).min(*max_bytes);
            None
        }
        Allowance::Exceeded(delay) => Some(to_millis(delay)),
    }
}
