//! Periodic deletion of expired delegation tokens (`delegation.token.expiry.check.interval.ms`).
//!
//! This only frees memory. Every login and renewal checks the expiry time itself.

use std::{sync::Arc, time::Duration};

use metadata::EXPIRED_TOKENS_PER_ROUND_MAX;
use tokio::time::sleep;

use crate::{
    cluster_clock::MajorityClock, published::Published, quorum_loop::Proposer, raft::Quorum,
};

/// The task that deletes expired tokens while this node is the active controller.
pub(crate) struct TokenExpiry {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub clock: MajorityClock,
    pub interval: Duration,
}

impl TokenExpiry {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the delegation token expiry task");
        loop {
            sleep(self.interval).await;
            while self.delete_expired().await == EXPIRED_TOKENS_PER_ROUND_MAX {}
        }
    }

    /// Returns the number of deleted tokens.
    async fn delete_expired(&self) -> usize {
        let has_tokens = self.published.current().image.delegation_tokens().len() > 0;
        if !has_tokens || self.quorum.leading_term().is_none() {
            return 0;
        }
        let now = self.clock.expiry_time();
        let deleted =
            self.proposer.submit(move |image, _| image.remove_expired_delegation_tokens(now));
        // On an error, leadership was lost, and the new active controller takes over.
        let tokens = deleted.await.unwrap_or(0);
        if tokens > 0 {
            tracing::info!(tokens, "deleted expired delegation tokens");
        }
        tokens
    }
}
