//! The error for a setting or a store that cannot be used.

/// A setting that cannot be honoured. The text never holds a password or a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {reason}")]
#[non_exhaustive]
pub struct Error {
    /// The `ssl.*` key at fault, without a listener's prefix.
    pub key: &'static str,
    /// The cause, and the remedy.
    pub reason: String,
}

impl Error {
    pub(crate) fn new(key: &'static str, reason: impl Into<String>) -> Self {
        Self { key, reason: reason.into() }
    }
}
