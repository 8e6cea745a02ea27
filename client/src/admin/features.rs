//! Updates finalized feature levels (KIP-584).

use std::collections::BTreeMap;

use protocol::{
    Message,
    api::update_features::{
        FeatureUpdate, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest,
    },
};

use super::{Admin, operation_timeout_ms};
use crate::error::Error;

/// The first UpdateFeatures version with `validate_only` and upgrade types.
const DRY_RUNS_FROM: i16 = 1;

/// The target level of a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewLevel {
    /// Upgrades to this level. Fails if it is lower than the current one.
    Upgrade(i16),
    /// Downgrades to this level if no metadata is lost. Level 0 disables the feature.
    SafeDowngrade(i16),
    /// Downgrades to this level even if metadata is lost.
    UnsafeDowngrade(i16),
}

impl NewLevel {
    fn update(self, feature: &str) -> FeatureUpdate {
        let (upgrade_type, max_version_level) = match self {
            Self::Upgrade(level) => (UPGRADE, level),
            Self::SafeDowngrade(level) => (SAFE_DOWNGRADE, level),
            Self::UnsafeDowngrade(level) => (UNSAFE_DOWNGRADE, level),
        };
        FeatureUpdate {
            feature: feature.to_owned(),
            max_version_level,
            allow_downgrade: upgrade_type != UPGRADE,
            upgrade_type,
        }
    }
}

impl Admin {
    /// Updates feature levels atomically. With `validate_only`, only checks the update.
    ///
    /// ```no_run
    /// use std::collections::BTreeMap;
    ///
    /// use client::admin::NewLevel;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// // Every node runs the new release, so enable its metadata format.
    /// let levels = BTreeMap::from([("transaction.version".to_owned(), NewLevel::Upgrade(2))]);
    /// admin.update_features(&levels, false).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If a node does not support the level, the upgrade type does not allow the change, or no
    /// broker responds.
    pub async fn update_features(
        &self,
        levels: &BTreeMap<String, NewLevel>,
        validate_only: bool,
    ) -> Result<(), Error> {
        let needs_upgrade_types = validate_only
            || levels.values().any(|level| matches!(level, NewLevel::UnsafeDowngrade(_)));
        let version_min = if needs_upgrade_types { DRY_RUNS_FROM } else { 0 };
        let request = UpdateFeaturesRequest {
            timeout_ms: operation_timeout_ms(),
            feature_updates: levels.iter().map(|(name, level)| level.update(name)).collect(),
            validate_only,
        };
        self.cluster.retry(|| self.send_update_features(&request, version_min)).await
    }

    async fn send_update_features(
        &self,
        request: &UpdateFeaturesRequest,
        version_min: i16,
    ) -> Result<(), Error> {
        let connection = self.cluster.any().await?;
        let versions = version_min..=*UpdateFeaturesRequest::VERSIONS.end();
        let version = connection.version_within::<UpdateFeaturesRequest>(versions)?;
        let response = connection.call_at(request, version).await?;
        Error::check(response.error_code, "UpdateFeatures", response.error_message.as_deref())?;
        response.results.iter().try_for_each(|result| {
            let subject = format!("feature {}", result.feature);
            Error::check(result.error_code, subject, result.error_message.as_deref())
        })
    }
}
