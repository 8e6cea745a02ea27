//! Finds the majority's time on the active controller, from the votes of the current nodes.

use std::{collections::BTreeSet, sync::Arc};

use metadata::auto_upgrade::TimeBounds;
use protocol::{BrokerId, Timestamp, sync::Mutex};
use tokio::time::Instant;

use super::{ClockVotes, ClusterClock};
use crate::{published::Published, raft::Quorum};

/// A controller's clock, with the times that the other nodes have sent.
#[derive(Clone, Debug)]
pub(crate) struct MajorityClock {
    pub node: BrokerId,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub own: Arc<ClusterClock>,
    pub votes: Arc<Mutex<ClockVotes>>,
}

impl MajorityClock {
    /// [`ClusterClock::expiry_time`] for the active controller, which no other node sends a time.
    pub(crate) fn expiry_time(&self) -> Timestamp {
        self.majority_time();
        self.own.expiry_time()
    }

    /// The majority's time, which this node's clock then follows too. `None` on a standby, and while
    /// too few nodes have voted.
    pub(crate) fn majority_time(&self) -> Option<Timestamp> {
        let term = self.quorum.leading_term()?;
        let recent = self.votes.lock().recent_result(Instant::now());
        if recent.is_some() {
            return recent;
        }

        let nodes = self.nodes();
        let own_time = self.own.steady_time();
        let now = Instant::now();

        let mut votes = self.votes.lock();
        votes.record(self.node, own_time, now);
        let time = votes.tally(&nodes, term, now)?;
        drop(votes);

        self.own.follow(time, now);
        Some(time)
    }

    /// [`Self::majority_time`], and its counterpart for the start of a period, which may only err late.
    pub(crate) fn bounds(&self) -> Option<TimeBounds> {
        let earliest = self.majority_time()?;
        let latest = self.votes.lock().upper_bound(Instant::now())?;
        Some(TimeBounds { earliest, latest })
    }

    /// Fenced brokers are included: after a restart of the whole cluster, all brokers are fenced.
    fn nodes(&self) -> BTreeSet<BrokerId> {
        let voters = self.quorum.info().voters;
        let mut nodes: BTreeSet<_> = voters.keys().map(|voter| voter.node_id).collect();
        nodes.extend(self.published.current().image.brokers().iter().map(|broker| broker.id));
        nodes
    }
}
