//! Names the limit behind an error in a response that has no field for a message. The client sees
//! only the error code, so the broker logs the limit, once for each connection.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU8, Ordering},
};

use base::metrics::RequestSummary;
use protocol::{ApiKey, ErrorCode};
use tracing::warn;

/// A limit that a response cannot name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limit {
    GroupSize,
    SessionTimeout,
    JoinSize,
    OffsetMetadata,
    TransactionTimeout,
    TransactionSize,
    TelemetrySize,
}

impl Limit {
    fn behind(api: ApiKey, error: ErrorCode) -> Option<Self> {
        Some(match (api, error) {
            (ApiKey::JoinGroup, ErrorCode::GroupMaxSizeReached) => Self::GroupSize,
            (ApiKey::JoinGroup, ErrorCode::InvalidSessionTimeout) => Self::SessionTimeout,
            (ApiKey::JoinGroup, ErrorCode::UnknownServerError) => Self::JoinSize,
            (_, ErrorCode::OffsetMetadataTooLarge) => Self::OffsetMetadata,
            (_, ErrorCode::InvalidTransactionTimeout) => Self::TransactionTimeout,
            (ApiKey::AddPartitionsToTxn, ErrorCode::PolicyViolation) => Self::TransactionSize,
            (_, ErrorCode::TelemetryTooLarge) => Self::TelemetrySize,
            _ => return None,
        })
    }

    fn description(self) -> &'static str {
        match self {
            Self::GroupSize => {
                "the group has group.max.size members, or group.consumer.max.size if it uses the \
                 consumer protocol"
            }
            Self::SessionTimeout => {
                "the client's session.timeout.ms is outside group.min.session.timeout.ms and \
                 group.max.session.timeout.ms"
            }
            Self::JoinSize => {
                "the member's metadata exceeds 4 MiB, or the group's record exceeds \
                 max.message.bytes of __consumer_offsets"
            }
            Self::OffsetMetadata => "the metadata of an offset exceeds offset.metadata.max.bytes",
            Self::TransactionTimeout => {
                "the client's transaction.timeout.ms is not between 1 and transaction.max.timeout.ms"
            }
            Self::TransactionSize => {
                "the transaction has too many partitions: its record exceeds 1 MiB, or \
                 max.message.bytes of __transaction_state"
            }
            Self::TelemetrySize => "the client's metrics exceed telemetry.max.bytes",
        }
    }
}

/// The limits that were logged for one connection, as a bit for each.
#[derive(Debug, Default)]
pub(crate) struct ExceededLimits(AtomicU8);

impl ExceededLimits {
    /// Logs the limit behind an error of a response, if it has one.
    pub(crate) fn log(&self, request: &RequestSummary, error: ErrorCode, peer: SocketAddr) {
        let api = request.kind.key();
        if let Some(limit) = self.first_exceeded(api, error) {
            let (api, client_id) = (api.name(), request.client_id.as_deref());
            warn!(api, ?error, %peer, client_id, "request refused: {}", limit.description());
        }
    }

    fn first_exceeded(&self, api: ApiKey, error: ErrorCode) -> Option<Limit> {
        let limit = Limit::behind(api, error)?;
        let bit = 1_u8 << (limit as u8);
        let logged = self.0.fetch_or(bit, Ordering::Relaxed);
        (logged & bit == 0).then_some(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_logged_once() {
        let limits = ExceededLimits::default();
        let join = |error| limits.first_exceeded(ApiKey::JoinGroup, error);
        assert_eq!(join(ErrorCode::NotCoordinator), None);
        assert_eq!(join(ErrorCode::GroupMaxSizeReached), Some(Limit::GroupSize));
        assert_eq!(join(ErrorCode::GroupMaxSizeReached), None);
        assert_eq!(join(ErrorCode::InvalidSessionTimeout), Some(Limit::SessionTimeout));
    }
}
