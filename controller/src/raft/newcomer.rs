//! A controller whose log begins when the quorum's has long begun: it lost its disk, or isn't one of the first.
//!
//! What it had acknowledged it has forgotten, and others may rely on it. So it neither votes nor stands for election
//! before it has all that was committed. And the first that it listens to is a leader whom a quorum follows without it:
//! another one may have been replaced with its forgotten vote.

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

/// For how many election timeouts it hears nobody at first: a vote that it gave before may still be on its way, and
/// whoever follows a leader has shown it since.
const DEAF_TIMEOUTS: u32 = 5;

/// What this node keeps to until it has everything.
#[derive(Debug)]
pub(super) struct Newcomer {
    is_waiting: AtomicBool,
    hears_from: Instant,
    has_heard: AtomicBool,
}

impl Newcomer {
    /// None: it has been one of the quorum from the first, or has everything by now.
    ///
    /// # Errors
    /// The store's.
    pub(super) fn load(
        store: &dyn Store,
        has_voted: bool,
        election_timeout: Duration,
    ) -> Result<Option<Self>, Error> {
        if store.get(keys::UNFILLED)?.is_none() {
            return Ok(None);
        }
        Ok(Some(Self {
            is_waiting: AtomicBool::new(true),
            hears_from: Instant::now() + DEAF_TIMEOUTS * election_timeout,
            has_heard: AtomicBool::new(has_voted),
        }))
    }

    /// Whether it listens to a leader.
    pub(super) fn hears(&self, is_followed: bool) -> bool {
        let has_heard = self.has_heard.load(Ordering::Acquire);
        has_heard || is_followed && Instant::now() >= self.hears_from
    }

    /// It follows a leader, whose vote is stored: from now on it remembers.
    pub(super) fn has_heard(&self) {
        self.has_heard.store(true, Ordering::Release);
    }
}

impl Quorum {
    /// Whether this node can't vote yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.newcomer.as_ref().is_some_and(|newcomer| newcomer.is_waiting.load(Ordering::Acquire))
    }

    /// Has this node vote and stand for election once it has all that was committed.
    pub(crate) async fn take_part_once_filled(&self, store: Arc<dyn Store>) {
        let Some(newcomer) = &self.newcomer else { return };
        tracing::info!("this controller doesn't vote before the others have filled its log");
        let mut metrics = self.raft.metrics();
        loop {
            let is_filled = {
                let metrics = metrics.borrow_and_update();
                // An entry of the leader's own term tells that nothing is missing before it. What a deposed leader says
                // is noted too.
                let committed = metrics
                    .cluster_committed
                    .filter(|end| end.committed_leader_id().term == metrics.current_term);
                committed.is_some() && metrics.last_applied >= committed
            };
            if is_filled {
                break;
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
        let mut batch = Batch::new();
        batch.delete(keys::UNFILLED);
        if let Err(error) = blocking::run(move || store.write(batch, Durability::Synced)).await {
            return self.give_up(error.into());
        }
        newcomer.is_waiting.store(false, Ordering::Release);
        tracing::info!("this controller has all that was committed, and votes from now on");
    }
}
