//! The delivery state of share groups (KIP-932). A share-partition is one group's view of one
//! partition: the partition's leader runs it as a [`SharePartition`], and the share coordinator
//! stores it through [`StateRequest`]s. Membership is part of [`Groups`](crate::Groups).

mod acknowledgement;
mod acquisition;
mod log_epochs;
mod partition;
mod range_map;
mod state_request;
mod stored_records;
mod stored_state;
#[cfg(test)]
mod tests;

use protocol::ErrorCode;

pub use acknowledgement::{AcknowledgeType, Acknowledgements};
pub use acquisition::{AcquireLimits, LogBatch};
pub use log_epochs::truncation_offset;
pub use partition::{DeadLetter, DeliveryConfig, SharePartition};
pub use state_request::{NO_SEQUENCE, NO_START_OFFSET, StateRequest, StateWrite};
pub use stored_records::{changed_batches, pending_dead_letters};
pub use stored_state::StoredState;

/// The reason for refusing a request. A refused request changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The response's error code.
    pub error_code: ErrorCode,
    /// The response's error message, if it says more than the code.
    pub message: Option<&'static str>,
}

impl Refusal {
    /// A refusal with a message.
    #[must_use]
    pub const fn new(error_code: ErrorCode, message: &'static str) -> Self {
        Self { error_code, message: Some(message) }
    }

    /// The error code and message of a response.
    #[must_use]
    pub fn into_fields(result: Result<(), Self>) -> (ErrorCode, Option<String>) {
        let Self { error_code, message } = result.err().unwrap_or_else(|| ErrorCode::None.into());
        (error_code, message.map(str::to_owned))
    }
}

impl From<ErrorCode> for Refusal {
    fn from(error_code: ErrorCode) -> Self {
        Self { error_code, message: None }
    }
}
