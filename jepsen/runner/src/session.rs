//! The interface between the workloads and a Kafka client.
//!
//! A session is one Jepsen process: a producer and a consumer with their own connections and
//! metadata. Requests and replies are plain data, so the client can be another program.

mod native;
mod program;

#[cfg(test)]
pub(crate) mod fake;

use std::{collections::BTreeMap, fmt, path::PathBuf};

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::options::{Acks, GroupProtocol};

pub(crate) use self::{
    native::{NativeClient, find_coordinator},
    program::ProgramClient,
};

/// A Kafka client library.
pub(crate) trait Client: Send + Sync {
    /// Creates a session, whose first request must be [`Request::Open`].
    fn session(&self) -> Box<dyn Session>;
}

/// One producer and one consumer.
pub(crate) trait Session: Send {
    /// Performs a request. After a dropped call, only [`Request::Close`] follows.
    fn call(&mut self, request: Request) -> BoxFuture<'_, Result<Reply, Failure>>;
}

/// The configuration of a session.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Settings {
    /// The brokers' addresses. Configuration requests go to the first.
    pub(crate) bootstrap: Vec<String>,
    pub(crate) command_config: Option<PathBuf>,
    /// The topic of the sends, polls and offsets.
    pub(crate) topic: String,
    pub(crate) acks: Acks,
    pub(crate) read_committed: bool,
    /// The group through which the consumer subscribes to the topic.
    pub(crate) group: Option<String>,
    pub(crate) group_protocol: GroupProtocol,
    pub(crate) transactional_id: Option<String>,
    /// The share group through which the consumer subscribes. No client program gets one.
    #[serde(skip)]
    pub(crate) share_group: Option<String>,
}

/// A request to a session. The README describes those of client programs.
///
/// `Acknowledge` is for a member of a share group. It accepts (`true`) or releases offsets of the
/// last poll, and waits for the broker's confirmation.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub(crate) enum Request {
    Open(Settings),
    Close,
    Assign { partitions: Vec<Assignment> },
    Send { partition: i32, value: String },
    Poll { wait_ms: u64 },
    Acknowledge { partition: i32, accepts: BTreeMap<i64, bool> },
    CommitPositions,
    Begin,
    Commit,
    Abort,
    CommitOffset { group: String, offset: i64 },
    FetchOffset { group: String },
    AlterConfig { topic: String, key: &'static str, value: String },
    DescribeConfigs { topic: String, keys: Vec<&'static str> },
}

impl Request {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Open(_) => "open",
            Self::Close => "close",
            Self::Assign { .. } => "assign",
            Self::Send { .. } => "send",
            Self::Poll { .. } => "poll",
            Self::Acknowledge { .. } => "acknowledge",
            Self::CommitPositions => "commit_positions",
            Self::Begin => "begin",
            Self::Commit => "commit",
            Self::Abort => "abort",
            Self::CommitOffset { .. } => "commit_offset",
            Self::FetchOffset { .. } => "fetch_offset",
            Self::AlterConfig { .. } => "alter_config",
            Self::DescribeConfigs { .. } => "describe_configs",
        }
    }
}

/// An assigned partition.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Assignment {
    pub(crate) partition: i32,
    /// The first offset to read. `None` for a partition that stays assigned and keeps its position.
    pub(crate) offset: Option<i64>,
}

/// The result of a request that succeeded. Each request sets at most one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Reply {
    pub(crate) offset: Option<i64>,
    pub(crate) records: Vec<Consumed>,
    pub(crate) configs: BTreeMap<String, String>,
    /// The records of a share group member's poll.
    #[serde(skip)]
    pub(crate) deliveries: Vec<Delivered>,
}

/// A record that a share group has delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Delivered {
    pub(crate) record: Consumed,
    pub(crate) count: u16,
    /// Not after the moment at which the record's fetch was sent.
    pub(crate) fetched_at: Instant,
}

/// A polled record.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Consumed {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) value: String,
}

/// A request that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Whether the request may have taken effect, or still may: Jepsen's `info` rather than `fail`.
    pub(crate) in_doubt: bool,
    pub(crate) severity: Severity,
    pub(crate) message: String,
}

/// Whether the run can go on after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Severity {
    /// A fault may have caused it.
    Transient,
    /// A permission or an API is missing. It ends the run, unless such a request succeeded before.
    Refused,
    /// The client itself is broken.
    Fatal,
}

impl Failure {
    /// A request that certainly had no effect.
    pub(crate) fn definite(message: impl fmt::Display) -> Self {
        Self { in_doubt: false, severity: Severity::Transient, message: message.to_string() }
    }

    /// A request that may have taken effect.
    pub(crate) fn indeterminate(message: impl fmt::Display) -> Self {
        Self { in_doubt: true, ..Self::definite(message) }
    }

    pub(crate) fn fatal(message: impl fmt::Display) -> Self {
        Self { severity: Severity::Fatal, ..Self::indeterminate(message) }
    }

    pub(crate) fn with_doubt(self, in_doubt: bool) -> Self {
        Self { in_doubt, ..self }
    }
}
