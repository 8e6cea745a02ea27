//! Decisions: the records and the response that a request produces on a given image.
//!
//! A decision takes `&ClusterImage` and never modifies it. Its records take effect once they are
//! committed and replayed. A decision cannot fail: errors are reported in its response. Each area
//! has its own file.
//!
//! The caller has already authorized the request and checked that this node is the active
//! controller.

use protocol::{BrokerEpoch, BrokerId, ErrorCode, Timestamp, Uuid};

use crate::{
    BrokerRegistration, ClusterImage, MetadataRecord,
    config::{ConfigDef, InvalidConfig, Overrides},
    topic_name::InvalidTopicName,
};

mod acls;
mod alter_configs;
mod alter_partition;
mod assign_directories;
mod broker_lag;
mod controllers;
mod create_partitions;
mod create_topics;
mod damage;
mod delegation_tokens;
mod delete_topics;
mod elect_leaders;
mod features;
mod full_log_dirs;
mod heartbeat;
mod hung_log_dirs;
mod mirrors;
mod new_partitions;
mod producer_ids;
mod reachability;
mod reassignments;
mod registration;
mod remote_logs;
mod schemas;
mod scram_credentials;
mod slow_log_dirs;
mod trash;
mod unresponsive;

#[cfg(test)]
pub(crate) use acls::ACL_TEXT_BYTES_MAX;
pub use acls::{ACLS_MAX, ACLS_PER_REQUEST_MAX};
pub use alter_configs::ELECTION_KEYS;
pub use controllers::FoundController;
pub use damage::{DAMAGED_RANGES_MAX, DamagedLog};
pub use delegation_tokens::{EXPIRED_TOKENS_PER_ROUND_MAX, NewToken, TokenChange, TokenLifetimes};
pub use elect_leaders::ELECTIONS_PER_ROUND_MAX;
pub use features::{FeatureUpdate, UpgradeType};
pub use full_log_dirs::FullLogDirs;
pub use mirrors::MirrorAclPlan;
pub use remote_logs::Purge;
pub use schemas::{REGISTRY_FEATURE, SCHEMAS_TOPIC};
pub use scram_credentials::{DeriveScramKeys, ScramKeys, scram_credential_record};
pub use trash::{ExpiredTrash, MissedPartition};
pub use unresponsive::EarlyFencing;

/// The result of deciding a request, like Kafka's `ControllerResult`.
#[derive(Clone, Debug, PartialEq)]
#[must_use = "a decision takes effect only when its records are committed and replayed"]
pub struct Decision<R> {
    /// The records to commit atomically.
    pub records: Vec<MetadataRecord>,
    /// The response to send after the commit, or immediately if there are no records.
    pub response: R,
}

impl<R> Decision<R> {
    /// Creates a decision without records.
    pub fn unchanged(response: R) -> Self {
        Self { records: Vec::new(), response }
    }
}

/// The inputs of a decision that are not part of the image.
pub struct DecideContext<'a> {
    /// The index of the last log entry applied to the image.
    pub applied: i64,
    /// The time to record. Nothing expires by it, because this node's clock may be ahead.
    pub now: Timestamp,
    /// The cluster that this node belongs to.
    pub cluster_id: &'a str,
    /// Settings from this node's configuration.
    pub settings: &'a Settings,
    /// Generates a random id.
    pub new_id: &'a mut dyn FnMut() -> Uuid,
}

impl std::fmt::Debug for DecideContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DecideContext")
            .field("applied", &self.applied)
            .field("now", &self.now)
            .field("cluster_id", &self.cluster_id)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

/// The controller's settings that affect decisions.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node's static configuration (file, environment and command line), which supplies topic
    /// defaults.
    pub static_config: Overrides,
    /// Looks up a broker key. The broker's key tables live in the broker crate.
    pub broker_key: fn(&str) -> Option<&'static ConfigDef>,
}

impl Default for Settings {
    /// No static configuration, and no broker keys.
    fn default() -> Self {
        Self { static_config: Overrides::new(), broker_key: |_| None }
    }
}

/// The error for a rejected request or request item, like Kafka's `ApiError`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The Kafka error code.
    pub error: ErrorCode,
    /// The error message for the client.
    pub message: String,
}

impl Refusal {
    pub(crate) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: message.into() }
    }
}

impl From<InvalidTopicName> for Refusal {
    fn from(reason: InvalidTopicName) -> Self {
        Self::new(ErrorCode::InvalidTopicException, reason.to_string())
    }
}

impl From<InvalidConfig> for Refusal {
    fn from(reason: InvalidConfig) -> Self {
        Self::new(ErrorCode::InvalidConfig, reason.to_string())
    }
}

impl ClusterImage {
    /// Looks up the registration of the broker that sent a request.
    ///
    /// # Errors
    /// `STALE_BROKER_EPOCH` if the broker is unregistered or has another epoch, which means that
    /// the sender has been replaced.
    fn check_broker_epoch(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
    ) -> Result<&BrokerRegistration, ErrorCode> {
        let broker = self.brokers().get(id).filter(|broker| broker.epoch == epoch);
        broker.ok_or(ErrorCode::StaleBrokerEpoch)
    }
}
