//! Group consumer options.

use std::{sync::Arc, time::Duration};

use protocol::{GroupId, GroupInstanceId};

use super::rebalance::RebalanceListener;
use crate::{
    assignor::{Assignor, CooperativeSticky, Range},
    consumer::ConsumerOptions,
};

/// The rebalance protocol (`group.protocol`). A group can mix members of both protocols, which
/// allows migration without downtime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The group leader assigns the partitions.
    #[default]
    Classic,
    /// The coordinator assigns the partitions, and members whose assignment is unchanged are not
    /// interrupted (KIP-848). The brokers set the session timeout and heartbeat interval, and
    /// `assignors` is ignored.
    Consumer {
        /// The server-side assignor, `uniform` or `range`, or `None` for the coordinator's default
        /// (`group.remote.assignor`).
        assignor: Option<String>,
    },
}

/// Group consumer options. The defaults are Kafka's, except for those of [`ConsumerOptions`].
///
/// ```
/// use std::sync::Arc;
///
/// use client::{ConsumerOptions, GroupOptions, OffsetReset, assignor::CooperativeSticky};
///
/// let options = GroupOptions {
///     assignors: vec![Arc::new(CooperativeSticky)],
///     auto_commit: None,
///     consumer: ConsumerOptions { offset_reset: OffsetReset::Earliest, ..Default::default() },
///     ..GroupOptions::new("billing")
/// };
/// assert_eq!(options.session_timeout.as_secs(), 45);
/// ```
#[derive(Clone, Debug)]
pub struct GroupOptions {
    /// The group id (`group.id`).
    pub group_id: GroupId,
    /// The id of a static member (`group.instance.id`, KIP-345). If it restarts within the session
    /// timeout, it keeps its assignment without a rebalance.
    pub instance_id: Option<GroupInstanceId>,
    /// The rebalance protocol.
    pub protocol: GroupProtocol,
    /// The supported assignors, in order of preference (`partition.assignment.strategy`). The group
    /// selects one that all members support. Rebalances are cooperative only if all of these are.
    pub assignors: Vec<Arc<dyn Assignor>>,
    /// The time without a heartbeat after which the member is removed (`session.timeout.ms`).
    pub session_timeout: Duration,
    /// The time between heartbeats: at most a third of the session timeout
    /// (`heartbeat.interval.ms`).
    pub heartbeat_interval: Duration,
    /// The time without a poll after which the member leaves the group. Also the rebalance timeout
    /// (`max.poll.interval.ms`).
    pub max_poll_interval: Duration,
    /// The interval at which [`GroupConsumer::poll`](super::GroupConsumer::poll) commits the
    /// positions; they are also committed before a revocation. `None` disables auto-commit
    /// (`enable.auto.commit`, `auto.commit.interval.ms`).
    pub auto_commit: Option<Duration>,
    /// The listener for assignment changes.
    pub listener: Option<Arc<dyn RebalanceListener>>,
    /// The options for fetching.
    pub consumer: ConsumerOptions,
}

impl GroupOptions {
    /// The defaults for a member of this group.
    #[must_use]
    pub fn new(group_id: impl Into<GroupId>) -> Self {
        Self {
            group_id: group_id.into(),
            instance_id: None,
            protocol: GroupProtocol::default(),
            assignors: vec![Arc::new(Range), Arc::new(CooperativeSticky)],
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            max_poll_interval: Duration::from_secs(5 * 60),
            auto_commit: Some(Duration::from_secs(5)),
            listener: None,
            consumer: ConsumerOptions::default(),
        }
    }

    /// Whether members keep consuming during a rebalance (KIP-429).
    pub(super) fn is_cooperative(&self) -> bool {
        self.assignors.iter().all(|assignor| assignor.is_cooperative())
    }
}
