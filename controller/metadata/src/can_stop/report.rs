//! The result of a stop check, as text and as JSON.

use std::fmt;

use protocol::BrokerId;
use serde::Serialize;

/// Whether a node can be stopped. Among several findings, the first in this order decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Verdict {
    /// No, but waiting may change that: another node is down or behind, or the state is unknown.
    NotNow,
    /// No, and waiting cannot help: the quorum or a partition has no member to spare.
    NeverSafe,
    /// Yes.
    Safe,
}

impl Verdict {
    /// The name in text and in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NotNow => "not-now",
            Self::NeverSafe => "never-safe",
            Self::Safe => "safe",
        }
    }

    /// The inverse of [`Verdict::name`].
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::NotNow, Self::NeverSafe, Self::Safe].into_iter().find(|it| it.name() == name)
    }
}

/// A verdict with its reasons. Displays as the verdict's name, and then one reason per line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The `node.id` of the checked node.
    pub node: i32,
    /// Whether the verdict is [`Verdict::Safe`].
    pub can_stop: bool,
    /// The verdict.
    pub verdict: Verdict,
    /// The reasons against the stop, for people.
    pub reasons: Vec<String>,
    /// The number of partitions that block the stop.
    pub blocking_partition_count: usize,
    /// At most [`PARTITIONS_LISTED_MAX`](super::PARTITIONS_LISTED_MAX) of them.
    pub blocking_partitions: Vec<BlockingPartition>,
}

/// A partition that would be offline or below its minimum ISR without the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BlockingPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The verdict on this partition alone.
    pub verdict: Verdict,
    /// The assigned replicas.
    pub replicas: Vec<i32>,
    /// The ISR in the metadata.
    pub isr: Vec<i32>,
    /// The effective minimum ISR size.
    pub min_isr: usize,
    /// The number of live ISR members other than the node.
    pub isr_after_stop: usize,
}

impl Report {
    /// The report of a check that could not learn the cluster's current state.
    #[must_use]
    pub fn unknown(node: BrokerId, reason: impl Into<String>) -> Self {
        Self {
            node: node.0,
            can_stop: false,
            verdict: Verdict::NotNow,
            reasons: vec![reason.into()],
            blocking_partition_count: 0,
            blocking_partitions: Vec::new(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verdict.name())?;
        self.reasons.iter().try_for_each(|reason| write!(f, "\n{reason}"))
    }
}
