//! The cut: the offsets of all groups and the ends of all partitions, read while no transaction can commit.

use std::{collections::BTreeMap, time::Duration};

use archive::{Group, Note};
use client::Cluster;
use protocol::{LeaderEpoch, Offset, Timestamp, TopicId, TopicName};

use crate::Error;

/// The topics to back up, by name: all but the coordinators' internal ones.
pub(crate) type Bounds = BTreeMap<TopicName, TopicBounds>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicBounds {
    /// Zero if the cluster has no topic ids.
    pub(crate) topic_id: TopicId,
    pub(crate) replication_factor: i16,
    /// By index. The error is the reason why a partition is unavailable.
    pub(crate) partitions: Vec<Result<LogBounds, String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogBounds {
    pub(crate) start_offset: Offset,
    /// The high watermark.
    pub(crate) end_offset: Offset,
    /// The epoch of the leader that gave `end_offset`.
    pub(crate) leader_epoch: LeaderEpoch,
}

/// The state of the cluster at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Cut {
    pub(crate) taken_at: Timestamp,
    /// How long commits were refused. `None` if they were not, which a note explains.
    pub(crate) hold: Option<Duration>,
    /// The start offsets were read before `groups`, and the end offsets after them.
    pub(crate) bounds: Bounds,
    pub(crate) groups: Vec<Group>,
    /// About the cut, groups and mirror topics. Unavailable partitions are only in `bounds`.
    pub(crate) notes: Vec<Note>,
}

/// The result of an attempt.
#[derive(Debug)]
pub(crate) enum Attempt {
    Taken(Cut),
    /// The hold was refused or lost, or a leader has changed. Nothing is held any more.
    Retry {
        after: Duration,
        reason: String,
    },
}

/// Reads the current bounds, without a hold. It retries a partition for at most `timeout`.
pub(crate) async fn read_bounds(cluster: &Cluster, timeout: Duration) -> Result<Bounds, Error> {
    todo!("package cut")
}

/// Makes one attempt. If the cluster has no such API, or refuses the right, it returns [`take_without_hold`].
pub(crate) async fn attempt(cluster: &Cluster, timeout: Duration) -> Result<Attempt, Error> {
    todo!("package cut")
}

/// Reads the same things in the same order while commits go on. `reason` goes into the note.
pub(crate) async fn take_without_hold(
    cluster: &Cluster,
    timeout: Duration,
    reason: &str,
) -> Result<Cut, Error> {
    todo!("package cut")
}

/// Reports a complete and consistent backup to every broker that responds soon.
pub(crate) async fn report(cluster: &Cluster, taken_at: Timestamp) {
    todo!("package cut")
}
