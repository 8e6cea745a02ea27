//! The error type of the transactional producer.

use protocol::ErrorCode;

use crate::error::Error;

/// An error from a transactional producer. The variant says what the application must do next.
///
/// | variant | committed? | next call |
/// |---|---|---|
/// | `Abortable` | no | `abort`, then `begin` |
/// | `OutcomeUnknown` | maybe | `commit` |
/// | `Fatal` | maybe if `in_doubt`, else no | none |
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The transaction will never commit. The producer is usable again once `abort` succeeds.
    #[error("the transaction must be aborted: {0}")]
    Abortable(#[source] Error),

    /// The coordinator has not confirmed the commit yet. The producer keeps trying, and another
    /// `commit` waits for the result.
    #[error("the outcome of the commit is not known yet: {0}")]
    OutcomeUnknown(#[source] Error),

    /// The producer is unusable, for example because it [is fenced](TransactionError::is_fenced).
    #[error(
        "the transactional producer has failed{}: {source}",
        if *.in_doubt { ", and its last transaction may be committed" } else { "" }
    )]
    Fatal {
        /// The cause.
        source: Error,
        /// Whether an earlier attempt to commit the transaction may have succeeded.
        in_doubt: bool,
    },

    /// The call is not allowed in the producer's state, and had no effect.
    #[error("cannot {operation}: {state}")]
    InvalidState {
        /// The refused call.
        operation: &'static str,
        /// A description of the state.
        state: &'static str,
    },
}

impl TransactionError {
    /// Whether the coordinator has given the transactional id a newer epoch: another producer has
    /// initialized it, or a transaction has timed out.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        use ErrorCode::{InvalidProducerEpoch, ProducerFenced};
        let Self::Fatal { source, .. } = self else { return false };
        matches!(source.code(), Some(InvalidProducerEpoch | ProducerFenced))
    }

    /// Whether the failed call may have committed the transaction, or still may.
    #[must_use]
    pub fn leaves_in_doubt(&self) -> bool {
        matches!(self, Self::OutcomeUnknown(_) | Self::Fatal { in_doubt: true, .. })
    }

    /// The underlying error, unless the call was not allowed.
    #[must_use]
    pub fn cause(&self) -> Option<&Error> {
        match self {
            Self::Abortable(source) | Self::OutcomeUnknown(source) | Self::Fatal { source, .. } => {
                Some(source)
            }
            Self::InvalidState { .. } => None,
        }
    }
}
