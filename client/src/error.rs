//! The client's error type, and which errors are retriable.

use std::{fmt, io, ops::RangeInclusive, sync::Arc, time::Duration};

use protocol::{
    ApiKey, CorrelationId, DecodeError, ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition,
    records::BatchError,
};

use crate::{frame::FrameError, serialization::Part};

/// An error from a client operation.
///
/// [`Error::is_retriable`] reports whether a retry may succeed, and [`Error::leaves_in_doubt`]
/// whether the operation may have taken effect. The library retries on its own within the limits of
/// the cluster, producer or consumer options, so a retriable error has already persisted that long.
/// Errors are cheap to clone, because one broken connection fails all of its pending requests.
///
/// ```
/// use client::{Error, protocol::ErrorCode};
///
/// /// How to handle a failed send.
/// fn advice(error: &Error) -> &'static str {
///     match error {
///         Error::RecordTooLarge { .. } => "make it smaller",
///         _ if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => "request access",
///         _ if error.leaves_in_doubt() => "it may have been written: check before resending",
///         _ if error.is_retriable() => "send it again later",
///         _ => "don't send it again",
///     }
/// }
///
/// let error = Error::RecordTooLarge { size: 2_000_000, max: 1_000_000 };
/// assert_eq!(advice(&error), "make it smaller");
/// ```
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Connecting failed, so no request was sent. The broker may be down or have moved. Retriable.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// `host:port`.
        address: Arc<str>,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },

    /// The connection closed before the response arrived, so the request may have taken effect.
    /// Retriable, unless the broker violated the protocol.
    #[error("connection to {address} is closed: {reason}")]
    Disconnected {
        /// `host:port`.
        address: Arc<str>,
        /// Why the connection closed.
        reason: Disconnect,
    },

    /// The SASL login failed, so no request was sent. Not retriable.
    #[error("{mechanism} login at {address} failed: {reason}")]
    #[non_exhaustive]
    Authentication {
        /// `host:port`.
        address: Arc<str>,
        /// The name of the SASL mechanism.
        mechanism: &'static str,
        /// The broker's error code. `None` if the client or the identity provider ended the login.
        code: Option<ErrorCode>,
        /// The description, without control characters.
        reason: String,
    },

    /// One side refused the other's certificate or TLS settings, so no request was sent. Not
    /// retriable.
    #[error("TLS with {address} failed: {source}")]
    #[non_exhaustive]
    Tls {
        /// `host:port`.
        address: Arc<str>,
        /// The refusal.
        source: Arc<io::Error>,
    },

    /// The listener has another security protocol than the client, so it served no request. Not
    /// retriable.
    #[error("wrong security protocol for {address}: {reason}")]
    #[non_exhaustive]
    ProtocolMismatch {
        /// `host:port`.
        address: Arc<str>,
        /// The difference.
        reason: String,
    },

    /// The broker and the client have no version of this API in common. One of them must be
    /// upgraded.
    #[error("{address} serves no version of {api:?} within {}..={}", .ours.start(), .ours.end())]
    UnsupportedVersion {
        /// `host:port`.
        address: Arc<str>,
        /// The API.
        api: ApiKey,
        /// The versions that the client can use.
        ours: RangeInclusive<i16>,
    },

    /// The response could not be decoded. The request may have taken effect. Not retriable.
    #[error("malformed {message} v{version} from {address}: {source}")]
    Malformed {
        /// `host:port`.
        address: Arc<str>,
        /// The name of the expected message.
        message: &'static str,
        /// The API version.
        version: i16,
        /// The decoding error.
        source: DecodeError,
    },

    /// The broker responded with an error code, which determines whether the error is retriable.
    #[error("{subject}: {code}{}", Colon(.message.as_deref()))]
    Answer {
        /// The API, topic, partition or other resource that the error concerns.
        subject: Arc<str>,
        /// Kafka's error code.
        code: ErrorCode,
        /// The broker's error message, if any.
        message: Option<Arc<str>>,
    },

    /// A record was not acknowledged within the delivery timeout. It may have been appended, so
    /// resending it may create a duplicate.
    #[error("{partition}: not acknowledged within {after:?}{}", Colon(.last.as_deref()))]
    DeliveryTimedOut {
        /// The record's partition.
        partition: TopicPartition,
        /// The delivery timeout.
        after: Duration,
        /// Why the last attempt failed, if there was one.
        last: Option<Box<Self>>,
    },

    /// A record exceeds the producer's request or buffer size. It was not sent.
    #[error("record of up to {size} bytes exceeds the limit of {max} bytes")]
    RecordTooLarge {
        /// An upper bound of the record's encoded size, in bytes.
        size: usize,
        /// The limit, in bytes.
        max: usize,
    },

    /// The producer's buffer stayed full because earlier records were not acknowledged fast enough.
    /// The record was not sent. Retriable.
    #[error("producer buffer still full after {after:?}")]
    BufferFull {
        /// How long the call waited.
        after: Duration,
    },

    /// A fetched batch is corrupt or has an unknown format. Fetching it again does not help; the
    /// consumer must seek past it.
    #[error("{partition}: corrupt batch at or after offset {offset}: {source}")]
    Corrupt {
        /// The partition.
        partition: TopicPartition,
        /// The fetch offset.
        offset: Offset,
        /// The defect in the batch.
        source: Arc<BatchError>,
    },

    /// The position is outside the log and the reset policy is
    /// [`OffsetReset::None`](crate::OffsetReset::None). The consumer keeps the position until the
    /// application seeks.
    #[error("{partition}: offset {offset} is out of range")]
    OffsetOutOfRange {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: Offset,
    },

    /// Records that this consumer has read were truncated, for example by an unclean election, and
    /// there is no reset policy (KIP-320).
    #[error("{partition}: log truncated below offset {offset} of leader epoch {leader_epoch}")]
    LogTruncated {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: Offset,
        /// The leader epoch of the last record before the position.
        leader_epoch: LeaderEpoch,
        /// The divergence point: the last common epoch and the first offset that differs. `None` if
        /// the broker cannot determine it.
        diverging: Option<(LeaderEpoch, Offset)>,
    },

    /// The caller passed a partition that is not assigned to this consumer.
    #[error("{partition} is not assigned")]
    NotAssigned {
        /// The partition.
        partition: TopicPartition,
    },

    /// A codec failed to serialize or deserialize a key or value. Not retriable.
    #[error("topic {topic}: cannot serialize or deserialize the {part}: {source}")]
    Serialization {
        /// The record's topic.
        topic: TopicName,
        /// Whether the key or the value failed.
        part: Part,
        /// The codec's error.
        source: Arc<dyn std::error::Error + Send + Sync>,
    },

    /// An option has a value with which the client cannot work. No request was sent.
    #[error("invalid option {name}: {reason}")]
    InvalidOption {
        /// The option's field name.
        name: &'static str,
        /// The reason why its value is invalid.
        reason: String,
    },

    /// A record was discarded before it was appended, because its transaction failed or was
    /// aborted.
    #[error("record discarded because its transaction failed or was aborted")]
    TransactionAborted,

    /// The client was dropped before the operation completed. It may have taken effect.
    #[error("the client was closed")]
    Closed,
}

/// Why a connection closed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Disconnect {
    /// The broker closed the connection.
    #[error("closed by the broker")]
    ByPeer,
    /// A request timed out. Responses arrive in order, so all later requests are blocked too.
    #[error("{api:?} request timed out after {after:?}")]
    TimedOut {
        /// The request's API.
        api: ApiKey,
        /// The request's timeout.
        after: Duration,
    },
    /// The SASL session could not be renewed. The next connection's login shows whether that lasts.
    #[error("re-authentication failed: {0}")]
    Reauthentication(Arc<Error>),
    /// A network error.
    #[error("{0}")]
    Io(Arc<io::Error>),
    /// The broker sent an invalid frame.
    #[error("{0}")]
    Frame(Arc<FrameError>),
    /// The response header could not be decoded.
    #[error("malformed response header: {0}")]
    Header(DecodeError),
    /// A response had an unexpected correlation id.
    #[error("response has correlation id {received}, expected {expected:?}")]
    OutOfOrder {
        /// The correlation id of the oldest request in flight, if any.
        expected: Option<CorrelationId>,
        /// The correlation id of the response.
        received: CorrelationId,
    },
}

impl From<FrameError> for Disconnect {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => Self::from(error),
            // The stream ended inside a response, as happens when a broker is killed.
            FrameError::Truncated { .. } => Self::ByPeer,
            other => Self::Frame(Arc::new(other)),
        }
    }
}

impl From<io::Error> for Disconnect {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

impl Error {
    /// Whether a retry may succeed, possibly on another broker. The failed attempt may still have
    /// taken effect: see [`Error::leaves_in_doubt`].
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connect { .. } => true,
            // A protocol violation would happen again.
            Self::Disconnected { reason, .. } => matches!(
                reason,
                Disconnect::ByPeer
                    | Disconnect::TimedOut { .. }
                    | Disconnect::Reauthentication(_)
                    | Disconnect::Io(_)
            ),
            Self::Answer { code, .. } => code.is_retriable(),
            Self::BufferFull { .. } => true,
            Self::Authentication { .. }
            | Self::Tls { .. }
            | Self::ProtocolMismatch { .. }
            | Self::UnsupportedVersion { .. }
            | Self::Malformed { .. }
            | Self::DeliveryTimedOut { .. }
            | Self::RecordTooLarge { .. }
            | Self::Corrupt { .. }
            | Self::OffsetOutOfRange { .. }
            | Self::LogTruncated { .. }
            | Self::NotAssigned { .. }
            | Self::Serialization { .. }
            | Self::InvalidOption { .. }
            | Self::TransactionAborted
            | Self::Closed => false,
        }
    }

    /// Whether the operation may have taken effect, or still may, despite the error. If false, it
    /// certainly had no effect.
    ///
    /// ```
    /// use client::Error;
    ///
    /// assert!(Error::Closed.leaves_in_doubt());
    /// assert!(!Error::RecordTooLarge { size: 2, max: 1 }.leaves_in_doubt());
    /// ```
    #[must_use]
    pub fn leaves_in_doubt(&self) -> bool {
        use ErrorCode::{
            KafkaStorageError, NetworkException, NotController, NotEnoughReplicasAfterAppend,
            NotLeaderOrFollower, Other, RequestTimedOut, UnknownServerError,
            UnknownTopicOrPartition,
        };
        match self {
            Self::Disconnected { .. }
            | Self::Malformed { .. }
            | Self::DeliveryTimedOut { .. }
            | Self::Closed => true,
            // Leadership may move, or a topic be deleted, between the write and the response.
            Self::Answer { code, .. } => matches!(
                code,
                KafkaStorageError
                    | NetworkException
                    | NotController
                    | NotEnoughReplicasAfterAppend
                    | NotLeaderOrFollower
                    | RequestTimedOut
                    | UnknownServerError
                    | UnknownTopicOrPartition
                    | Other(_)
            ),
            // No request was sent, or the request was read-only.
            _ => false,
        }
    }

    /// Kafka's error code, if the broker returned one.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Answer { code, .. } => Some(*code),
            Self::Authentication { code, .. } => *code,
            _ => None,
        }
    }

    /// Whether a connection failed because of its security settings: the protocol, a certificate or
    /// the credentials.
    #[must_use]
    pub fn is_security_failure(&self) -> bool {
        matches!(
            self,
            Self::Authentication { .. } | Self::Tls { .. } | Self::ProtocolMismatch { .. }
        )
    }

    /// Whether the broker denied the operation to this client's principal.
    #[must_use]
    pub fn is_authorization_failure(&self) -> bool {
        matches!(
            self.code(),
            Some(
                ErrorCode::ClusterAuthorizationFailed
                    | ErrorCode::DelegationTokenAuthorizationFailed
                    | ErrorCode::GroupAuthorizationFailed
                    | ErrorCode::TopicAuthorizationFailed
                    | ErrorCode::TransactionalIdAuthorizationFailed
            )
        )
    }

    /// Whether the coordinator is still completing the producer's previous change or transaction.
    pub(crate) fn is_concurrent_transactions(&self) -> bool {
        self.code() == Some(ErrorCode::ConcurrentTransactions)
    }

    /// Whether stale topic metadata may have caused the error.
    pub(crate) fn indicates_stale_metadata(&self) -> bool {
        use ErrorCode::{
            FencedLeaderEpoch, InconsistentTopicId, KafkaStorageError, LeaderNotAvailable,
            NotLeaderOrFollower, ReplicaNotAvailable, UnknownLeaderEpoch, UnknownTopicId,
            UnknownTopicOrPartition,
        };
        matches!(
            self.code(),
            Some(
                FencedLeaderEpoch
                    | InconsistentTopicId
                    | KafkaStorageError
                    | LeaderNotAvailable
                    | NotLeaderOrFollower
                    | ReplicaNotAvailable
                    | UnknownLeaderEpoch
                    | UnknownTopicId
                    | UnknownTopicOrPartition
            )
        )
    }

    /// Converts an error code into a result whose error names `subject`.
    pub(crate) fn check(
        code: ErrorCode,
        subject: impl fmt::Display,
        message: Option<&str>,
    ) -> Result<(), Self> {
        if code.is_none() { Ok(()) } else { Err(Self::from_code(code, subject, message)) }
    }

    /// Creates the error for a broker's error code about `subject`.
    pub(crate) fn from_code(
        code: ErrorCode,
        subject: impl fmt::Display,
        message: Option<&str>,
    ) -> Self {
        Self::Answer { subject: subject.to_string().into(), code, message: message.map(Arc::from) }
    }
}

/// The most characters that an error quotes from a peer that has not proved its identity.
const QUOTED_CHARS_MAX: usize = 512;

/// Makes the text of such a peer safe for logs and terminals.
pub(crate) fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).map(|c| if c.is_control() { '?' } else { c }).collect()
}

/// Displays `: text`, or nothing for `None`.
struct Colon<'a, T: ?Sized>(Option<&'a T>);

impl<T: fmt::Display + ?Sized> fmt::Display for Colon<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(text) => write!(f, ": {text}"),
            None => Ok(()),
        }
    }
}
