//! Raises `metadata.version` by itself. The rules are in [`metadata::auto_upgrade`].

use std::{sync::Arc, time::Duration};

use metadata::{
    Decision, MetadataVersion, Settings,
    auto_upgrade::{self, NodeBuild, Support},
};
use protocol::Timestamp;
use tokio::time::sleep;

use super::survey::{Peer, Survey};
use crate::{
    cluster_clock::MajorityClock, published::Published, quorum_bootstrap::REQUEST_TIMEOUT,
    quorum_loop::Proposer,
};

/// The time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The builds of this controller and of the others. Observers count too, since each may hold the upgrade back.
pub(crate) async fn controller_builds(
    survey: &Survey,
    settings: &Settings,
    limit: Duration,
) -> Vec<NodeBuild> {
    let mut builds = vec![NodeBuild {
        id: survey.key.node_id,
        support: Support::Current,
        holds_upgrade: auto_upgrade::is_held_by(&settings.static_config),
    }];

    for Peer { id, build, .. } in survey.peers(limit).await {
        let support = match &build {
            Ok(build) if build.supports_current() => Support::Current,
            Ok(_) => Support::Older,
            Err(_) => Support::Unknown,
        };
        let holds_upgrade = build.is_ok_and(|build| build.holds_upgrade);
        builds.push(NodeBuild { id, support, holds_upgrade });
    }
    builds
}

/// The task that times and makes the upgrade while this node is the active controller.
pub(crate) struct AutoUpgrade {
    pub survey: Survey,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub clock: MajorityClock,
    pub settings: Arc<Settings>,
}

impl AutoUpgrade {
    pub(crate) async fn run(self) {
        let _panic_guard = self.survey.quorum.panic_guard("the automatic upgrade task");
        while self.level() < MetadataVersion::CURRENT {
            sleep(CHECK_INTERVAL).await;
            if self.level() < MetadataVersion::CURRENT {
                self.check().await;
            }
        }
    }

    fn level(&self) -> MetadataVersion {
        self.published.current().image.metadata_version()
    }

    async fn check(&self) {
        // Only the active controller has this time. One node's clock must not shorten the delay.
        let Some(now) = self.clock.bounds() else { return };
        let controllers = controller_builds(&self.survey, &self.settings, REQUEST_TIMEOUT).await;

        // Even a decision without records would cost a round trip to the quorum.
        if self.published.current().image.auto_upgrade(&controllers, now, &self.settings).is_none()
        {
            return;
        }

        let decided = self.proposer.submit(move |image, context| {
            let record = image.auto_upgrade(&controllers, now, context.settings);
            Decision { records: record.iter().cloned().map(Into::into).collect(), response: record }
        });
        let Ok(Some(record)) = decided.await else { return };

        let level = MetadataVersion::CURRENT;
        if record.level == level.level() {
            tracing::info!(%level, "raised metadata.version; the previous release can no longer run");
        } else if record.upgradable_at >= Timestamp(0) {
            tracing::info!(
                %level,
                "all nodes run this release; metadata.version rises in seven days, unless {} is false",
                metadata::AUTO_UPGRADE_KEY
            );
        } else {
            tracing::info!(%level, "metadata.version does not rise; `ottla cluster status` has the reason");
        }
    }
}
