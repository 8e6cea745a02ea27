//! The reason that a key or value cannot be decoded or encoded.

/// The message is complete, and holds no credential. It may quote a schema or a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The data does not fit its format or schema, or exceeds a limit.
    #[error("{0}")]
    Data(String),
    /// The registry lacks the schema, or has one that cannot be used.
    #[error("{0}")]
    Schema(String),
    /// The registry is unreachable, or refuses the request. The same data may decode later.
    #[error("{0}")]
    Registry(String),
    /// A setting is wrong or missing.
    #[error("{0}")]
    Setting(String),
}
