//! The transaction timeout (`transaction.timeout.ms`): when an ongoing transaction ends, and its abort.

use std::time::Duration;

use protocol::sometimes;

use super::{TransactionMetadata, TransactionState, config::next_check, decide::Settings};
use crate::Now;

/// The time of the first check after the timeout of an ongoing transaction that is `age_ms` old.
pub(super) fn deadline(
    ongoing: &TransactionMetadata,
    age_ms: i64,
    settings: &Settings,
    now: Now,
) -> Duration {
    let left_ms = u64::try_from(i64::from(ongoing.timeout_ms).saturating_sub(age_ms));
    let timeout_at = now.elapsed + Duration::from_millis(left_ms.unwrap_or(0));
    next_check(timeout_at, settings.config.timeout_check_interval)
}

/// The state that aborts a transaction and fences its producer, if it is still ongoing at its deadline.
pub(super) fn abort(
    committed: Option<&TransactionMetadata>,
    deadline: Duration,
    settings: &Settings,
    now: Now,
) -> Option<TransactionMetadata> {
    let late =
        committed.filter(|it| it.state == TransactionState::Ongoing && deadline <= now.elapsed)?;
    sometimes!("a transaction times out");
    Some(late.fenced(settings.protocol, now.timestamp))
}
