//! Counters for metrics: leader elections by kind and fencings by reason. They count this
//! controller's decisions since its process started, so cluster totals are the sum over all
//! controllers.

use std::collections::BTreeMap;

use metadata::{ElectionKind, Event, record::FenceReason};
use protocol::sync::Mutex;

/// A snapshot of the counters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecisionCounts {
    /// Leader elections, by kind.
    pub elections: BTreeMap<ElectionKind, u64>,
    /// Partitions that lost their leader and had no replacement.
    pub leaderless: u64,
    /// Fenced brokers, by reason.
    pub fencings: BTreeMap<FenceReason, u64>,
    /// Unfenced brokers.
    pub unfencings: u64,
    /// Log directories that were marked as slow.
    pub slow_log_dirs: u64,
}

impl Default for DecisionCounts {
    /// Starts every kind and reason at zero, so that none is missing from the metrics.
    fn default() -> Self {
        use ElectionKind::{
            BestAvailable, Eligible, InSync, LastKnownLeader, MostComplete, Unclean,
        };
        use FenceReason::{Gone, ShutDown, Silent, Unknown, Unresponsive, Wish};
        let elections = [InSync, Eligible, MostComplete, BestAvailable, LastKnownLeader, Unclean];
        let fencings = [Unknown, Silent, Gone, Wish, ShutDown, Unresponsive];
        Self {
            elections: elections.map(|kind| (kind, 0)).into(),
            leaderless: 0,
            fencings: fencings.map(|reason| (reason, 0)).into(),
            unfencings: 0,
            slow_log_dirs: 0,
        }
    }
}

/// The counters, shared between the quorum loop and readers.
#[derive(Debug, Default)]
pub(crate) struct DecisionCounter {
    counts: Mutex<DecisionCounts>,
}

impl DecisionCounter {
    /// Counts an event of a committed decision.
    pub(crate) fn count(&self, event: &Event) {
        let mut counts = self.counts.lock();
        match event {
            Event::Fenced(_, reason) => *counts.fencings.entry(*reason).or_default() += 1,
            Event::Unfenced(_) => counts.unfencings += 1,
            Event::SlowDirectories { before, after, .. } => {
                counts.slow_log_dirs += u64::from(after > before);
            }
            Event::LeaderChanged(change) => match change.to {
                Some((_, kind)) => *counts.elections.entry(kind).or_default() += 1,
                None => counts.leaderless += 1,
            },
            Event::Registered(_)
            | Event::ControlledShutdown(_)
            | Event::LostDirectories(..)
            | Event::Reassignment(_)
            | Event::Damage(_)
            | Event::Mirror(_)
            | Event::Trash(_)
            | Event::Unregistered(_) => {}
        }
    }

    /// Returns the current counts.
    pub(crate) fn read(&self) -> DecisionCounts {
        self.counts.lock().clone()
    }
}
