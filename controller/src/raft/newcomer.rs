//! The rules for a *newcomer*: a controller that joins an existing quorum with an empty log,
//! because it lost its disk or is not an initial voter.
//!
//! It may have lost votes and acknowledged entries that other voters rely on. It therefore neither
//! votes nor campaigns until it has caught up with the committed log. The first leader that it
//! accepts must be one that a quorum follows without it, because any other may have been replaced
//! in an election that counted its lost vote.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use openraft_rt::WatchReceiver;
use store::{Batch, Durability, Store};
use tokio::time::Instant;

use super::Quorum;
use crate::{Error, blocking, keys};

/// For how many election timeouts a newcomer rejects all leaders after starting. A vote that it
/// cast earlier may still be in flight; by then, the other voters have shown which leader they
/// follow.
const REJECT_LEADERS_TIMEOUTS: u32 = 5;

/// The restrictions on this node until it has caught up.
#[derive(Debug)]
pub(super) struct Newcomer {
    is_catching_up: AtomicBool,
    accepts_from: Instant,
    has_leader: AtomicBool,
}

impl Newcomer {
    /// Returns `None` if this node is an initial voter or has already caught up.
    ///
    /// # Errors
    /// A store error.
    pub(super) fn load(
        store: &dyn Store,
        has_voted: bool,
        election_timeout: Duration,
    ) -> Result<Option<Self>, Error> {
        if store.get(keys::CATCHING_UP)?.is_none() {
            return Ok(None);
        }
        Ok(Some(Self {
            is_catching_up: AtomicBool::new(true),
            accepts_from: Instant::now() + REJECT_LEADERS_TIMEOUTS * election_timeout,
            has_leader: AtomicBool::new(has_voted),
        }))
    }

    /// Whether to accept a leader's request. `is_followed` is whether a quorum follows that leader
    /// without this node.
    pub(super) fn accepts_leader(&self, is_followed: bool) -> bool {
        let has_leader = self.has_leader.load(Ordering::Acquire);
        has_leader || is_followed && Instant::now() >= self.accepts_from
    }

    /// Records that this node has accepted a leader. Its vote is now stored, so the normal Raft
    /// rules apply.
    pub(super) fn record_leader(&self) {
        self.has_leader.store(true, Ordering::Release);
    }
}

impl Quorum {
    /// Whether this node is a newcomer that may not vote yet.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.newcomer
            .as_ref()
            .is_some_and(|newcomer| newcomer.is_catching_up.load(Ordering::Acquire))
    }

    /// Whether this node has applied everything that the current leader has reported as committed.
    pub(crate) fn has_applied_leader_entry(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        // A committed entry of the current term proves that no earlier entry is missing. The term is
        // checked because a deposed leader's commit index is recorded too.
        let committed = metrics
            .cluster_committed
            .filter(|end| end.committed_leader_id().term == metrics.current_term);
        committed.is_some() && metrics.last_applied >= committed
    }

    /// Waits until this newcomer has applied the committed log, and then lets it vote and campaign.
    pub(crate) async fn enable_voting_when_caught_up(&self, store: Arc<dyn Store>) {
        let Some(newcomer) = &self.newcomer else { return };
        tracing::info!("controller is catching up with the quorum and does not vote yet");
        let mut metrics = self.raft.metrics();
        loop {
            drop(metrics.borrow_and_update());
            if self.has_applied_leader_entry() {
                break;
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
        let mut batch = Batch::new();
        batch.delete(keys::CATCHING_UP);
        if let Err(error) = blocking::run(move || store.write(batch, Durability::Synced)).await {
            return self.fail(error.into());
        }
        newcomer.is_catching_up.store(false, Ordering::Release);
        tracing::info!("controller has caught up and votes from now on");
    }
}
