//! Records the static configurations of the other controllers. The rules are in
//! [`metadata::ClusterImage::record_controllers`].
//!
//! A member that is registered as a broker is not asked, so a settled cluster of combined nodes
//! sends nothing.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use metadata::{FoundController, Settings};
use protocol::{BrokerId, ErrorCode};
use tokio::time::sleep;

use crate::{
    published::Published,
    quorum_loop::Proposer,
    upgrade::survey::{Peer, Survey},
};

/// The time between two surveys. A standby controller's edited file counts after at most this.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// How long a survey waits for a member. A new cluster's first registration waits for it.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(1);

/// The survey of the members, which only the active controller makes.
pub(crate) struct MemberSettings {
    pub survey: Survey,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub settings: Arc<Settings>,
}

impl MemberSettings {
    pub(crate) async fn run(self) {
        let _panic_guard = self.survey.quorum.panic_guard("the survey of the controllers");
        loop {
            sleep(SURVEY_INTERVAL).await;
            if self.survey.quorum.leading_term().is_some() {
                // After an error, the next active controller makes its own survey.
                let _ = self.record().await;
            }
        }
    }

    /// Makes one survey, and records the differences.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub(crate) async fn record(&self) -> Result<(), ErrorCode> {
        let (node, found) = (self.survey.key.node_id, self.find_members().await);

        // Even a decision without records would cost a round trip to the quorum. A new cluster's
        // image may still be empty, and then predicts nothing.
        let image = self.published.current().image.clone();
        let is_founded = image.life().is_some();
        if is_founded && image.record_controllers(node, &found, &self.settings).records.is_empty() {
            return Ok(());
        }

        self.proposer
            .submit(move |image, context| image.record_controllers(node, &found, context.settings))
            .await
    }

    async fn find_members(&self) -> BTreeMap<BrokerId, FoundController> {
        let image = self.published.current().image.clone();
        let registered = image.brokers().iter().map(|broker| broker.id).collect();

        let mut found = BTreeMap::new();
        for Peer { id, is_voter, build } in
            self.survey.peers_except(&registered, SURVEY_TIME_MAX).await
        {
            // A node with a new disk is a member twice.
            if let Some(record) = build.ok().and_then(|build| build.settings) {
                found.insert(id, FoundController::Running(record));
            } else if is_voter {
                found.entry(id).or_insert(FoundController::SilentVoter);
            } else {
                found.entry(id).or_insert(FoundController::SilentObserver);
            }
        }
        found
    }
}
