//! The reasons why a command fails.

use tiering::StoreError;

use crate::BadObject;

/// A failure. No text holds a secret, but it may quote names from a cluster or a bucket.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request to the cluster has failed, also when retried.
    #[error(transparent)]
    Cluster(#[from] client::Error),
    /// A request to the store has failed, also when retried.
    #[error("the object store has failed: {0}")]
    Store(#[from] StoreError),
    /// An object is missing or damaged.
    #[error("cannot use the object {}: {}", .0.key, .0.reason)]
    Object(BadObject),
    /// Running the command again fails in the same way, until the operator acts.
    #[error("{cause}")]
    Refused {
        /// The reason.
        cause: String,
        /// The operator's next step.
        remedy: String,
    },
    /// The work has made no progress in time, or has lost a race. Running the command again resumes it.
    #[error("{0}")]
    Unfinished(String),
}

impl Error {
    pub(crate) fn refused(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Refused { cause: cause.into(), remedy: remedy.into() }
    }
}
