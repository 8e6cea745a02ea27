//! The error code and message of a rejected heartbeat.

use protocol::{ErrorCode, api::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse};

/// The reason for rejecting a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    error_code: ErrorCode,
    message: String,
}

impl Rejection {
    pub(crate) fn new(error_code: ErrorCode, message: impl Into<String>) -> Self {
        Self { error_code, message: message.into() }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }

    pub(crate) fn error_code(&self) -> ErrorCode {
        self.error_code
    }

    /// The error code and message of a response.
    pub(crate) fn into_fields(self) -> (ErrorCode, Option<String>) {
        (self.error_code, Some(self.message))
    }

    pub(crate) fn into_response(self) -> ConsumerGroupHeartbeatResponse {
        ConsumerGroupHeartbeatResponse {
            error_code: self.error_code,
            error_message: Some(self.message),
            ..Default::default()
        }
    }
}
