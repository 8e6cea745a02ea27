//! Observer hooks, which are called synchronously as the quorum changes state.
//!
//! The simulator uses them to check invariants. A node's behaviour never depends on its observer:
//! the hooks return nothing and must not block. Production uses [`NoopObserver`].

use std::fmt::Debug;

use metadata::{ClusterImage, MetadataRecord};
use protocol::BrokerId;

/// Raft state that a voter has made durable, and that must survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HardState {
    /// The voter's last vote.
    Vote {
        /// The term of the vote.
        term: u64,
        /// The candidate.
        candidate: BrokerId,
        /// Whether a quorum has granted the vote.
        is_elected: bool,
    },
    /// The end of the voter's log. All earlier entries are durable too.
    LogEnd {
        /// The last entry's term; 0 for an empty log.
        term: u64,
        /// The index after the last entry.
        end: u64,
    },
}

/// A progress marker in a controller's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// The last entry known to be committed.
    Committed,
    /// The last entry covered by the snapshot.
    InSnapshot,
    /// The last purged entry.
    Purged,
}

/// Receives the state changes of controllers. In every method, `node` is the reporting controller.
pub trait Observer: Debug + Send + Sync + 'static {
    /// A log entry was applied and produced this image. `records` is empty if the entry changed
    /// nothing.
    fn applied(
        &self,
        node: BrokerId,
        term: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) {
        let _ = (node, term, index, records, image);
    }

    /// The controller restored this image from its store at startup, or from the leader's snapshot.
    fn restored(&self, node: BrokerId, term: u64, index: u64, image: &ClusterImage) {
        let _ = (node, term, index, image);
    }

    /// The voter has made this state durable.
    fn hard_state_synced(&self, node: BrokerId, hard_state: HardState) {
        let _ = (node, hard_state);
    }

    /// The voter has started and found this durable state in its store.
    fn remembered(&self, node: BrokerId, hard_states: &[HardState]) {
        let _ = (node, hard_states);
    }

    /// A milestone has advanced to this index.
    fn reached(&self, node: BrokerId, milestone: Milestone, index: u64) {
        let _ = (node, milestone, index);
    }

    /// The controller has appended a membership entry with these voters, which take effect at once.
    fn voters_appended(&self, node: BrokerId, index: u64, voters: &[BrokerId]) {
        let _ = (node, index, voters);
    }

    /// The controller has applied a membership entry with these voters, now or before it started.
    fn voters_applied(&self, node: BrokerId, index: u64, voters: &[BrokerId]) {
        let _ = (node, index, voters);
    }

    /// The controller considers itself active in this term.
    fn active(&self, node: BrokerId, term: u64) {
        let _ = (node, term);
    }

    /// The controller is acknowledging a change to its callers. `after` is its applied index at the
    /// time of the decision, or -1 if it had applied nothing.
    fn acknowledged(&self, node: BrokerId, after: i64) {
        let _ = (node, after);
    }
}

/// An observer that ignores every event.
#[derive(Clone, Copy, Debug)]
pub struct NoopObserver;

impl Observer for NoopObserver {}
