//! Periodic expiry of deleted topics (`ottla.deleted.topic.retention.ms`), by the majority's clock.

use std::{sync::Arc, time::Duration};

use metadata::{ExpiredTrash, Settings};
use tokio::time::sleep;

use crate::{
    cluster_clock::MajorityClock, published::Published, quorum_loop::Proposer, raft::Quorum,
};

/// The time between two checks, for which the trash's metadata can exceed its limits.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The task that purges deleted topics while this node is the active controller.
pub(crate) struct TrashExpiry {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub clock: MajorityClock,
    pub settings: Arc<Settings>,
}

impl TrashExpiry {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the trash expiry task");
        loop {
            sleep(CHECK_INTERVAL).await;
            while let Some(purged) = self.expire().await {
                log(&purged);
            }
        }
    }

    /// Runs one round. Returns `None` if nothing is due, or if this node is not the active controller.
    async fn expire(&self) -> Option<ExpiredTrash> {
        self.quorum.leading_term()?;
        let image = Arc::clone(&self.published.current().image);
        if image.deleted_topics().iter().next().is_none()
            && image.restorations().iter().next().is_none()
        {
            return None;
        }

        // Even a decision without records would cost a round trip to the quorum.
        let expiry_time = self.clock.expiry_time();
        if image.expire_trash(expiry_time, expiry_time, &self.settings).records.is_empty() {
            return None;
        }

        let decided = self.proposer.submit(move |image, context| {
            image.expire_trash(expiry_time, context.now, context.settings)
        });
        decided.await.ok()
    }
}

fn log(purged: &ExpiredTrash) {
    if let Some((topic, topic_id)) = purged.expired.first() {
        let topics = purged.expired.len();
        tracing::info!(topics, first_topic = %topic, %topic_id, "purged expired deleted topics");
    }

    if let Some((topic, topic_id)) = purged.evicted.first() {
        tracing::warn!(
            topics = purged.evicted.len(),
            first_topic = %topic,
            %topic_id,
            "purged the oldest deleted topics before their expiry: the trash has too many topics \
             or partitions"
        );
    }
}
