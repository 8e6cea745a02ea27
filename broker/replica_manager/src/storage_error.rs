//! The one mapping from storage errors to Kafka error codes.

use protocol::ErrorCode;

/// The error code that a client gets for a partition's storage error.
pub(crate) fn error_code_for(error: &storage::Error) -> ErrorCode {
    match error {
        storage::Error::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        storage::Error::Corrupt { .. } => ErrorCode::CorruptMessage,
        // Retriable: the client refreshes its metadata and finds the current leader.
        _ => ErrorCode::KafkaStorageError,
    }
}
