//! The settings of delegation tokens.

use std::time::Duration;

use protocol::Secret;

use super::{ConfigError, sources::Settings};

/// The `delegation.token.*` keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DelegationTokenSettings {
    /// The key that tokens are signed with. Tokens are disabled without one.
    pub secret_key: Option<Secret<String>>,
    /// The time after which a token cannot be renewed any more.
    pub lifetime_max: Duration,
    /// The time for which a new or renewed token is valid.
    pub expiry_time: Duration,
    /// The interval at which the active controller deletes expired tokens.
    pub expiry_check_interval: Duration,
}

impl DelegationTokenSettings {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        Ok(Self {
            secret_key: settings.text("delegation.token.secret.key").map(Secret::new),
            lifetime_max: settings.millis("delegation.token.max.lifetime.ms")?,
            expiry_time: settings.millis("delegation.token.expiry.time.ms")?,
            expiry_check_interval: settings.millis("delegation.token.expiry.check.interval.ms")?,
        })
    }
}
