//! UpdateFeatures: changes the cluster's finalised feature levels (KIP-584).

use std::collections::BTreeSet;

use protocol::{
    ErrorCode,
    api::update_features::{
        FeatureUpdateResult, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest,
        UpdateFeaturesResponse,
    },
};

use super::{Decision, Refusal};
use crate::{
    AUTO_UPGRADE_KEY, ClusterImage, Feature, MetadataRecord, MetadataVersion, Settings,
    record::FeatureLevelRecord,
};

/// A request to finalise a feature at a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The feature's name.
    pub name: String,
    /// The new level; 0 disables the feature.
    pub level: i16,
    /// Whether this is an upgrade or a downgrade.
    pub upgrade_type: UpgradeType,
}

/// The allowed direction of a feature update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    /// Raise the level.
    Upgrade,
    /// Lower the level, only if no metadata is lost.
    SafeDowngrade,
    /// Lower the level, even if metadata is lost.
    UnsafeDowngrade,
}

/// The last response version that has per-feature results.
const LAST_VERSION_WITH_RESULTS: i16 = 1;

impl ClusterImage {
    /// The first records of a new cluster's log: every feature at its highest level.
    #[must_use]
    pub fn bootstrap_records() -> Vec<MetadataRecord> {
        let latest = |Feature { name, max_level, .. }| FeatureLevelRecord::new(name, max_level);
        Feature::ALL.into_iter().map(latest).map(MetadataRecord::from).collect()
    }

    /// Decides an UpdateFeatures request of the given `version`. Versions 0 and 1 get per-feature
    /// results, and version 0 has `allow_downgrade` instead of an upgrade type.
    pub fn update_features(
        &self,
        request: &UpdateFeaturesRequest,
        version: i16,
        settings: &Settings,
    ) -> Decision<UpdateFeaturesResponse> {
        let Decision { records, response } = match parse_updates(request, version) {
            Ok(updates) => self.finalise_features(&updates, request.validate_only, settings),
            Err(refusal) => Decision::unchanged(Err(refusal)),
        };
        let mut result_message = UpdateFeaturesResponse::default();
        match response {
            Ok(()) if version > LAST_VERSION_WITH_RESULTS => {}
            Ok(()) => {
                let names = request.feature_updates.iter().map(|update| update.feature.clone());
                let result = |feature| FeatureUpdateResult { feature, ..Default::default() };
                result_message.results = names.map(result).collect();
            }
            Err(refusal) => {
                result_message.error_code = refusal.error;
                result_message.error_message = Some(refusal.message);
            }
        }
        Decision { records, response: result_message }
    }

    /// Finalises all of the updates or none. The response is the first error, if any.
    pub fn finalise_features(
        &self,
        updates: &[FeatureUpdate],
        validate_only: bool,
        settings: &Settings,
    ) -> Decision<Result<(), Refusal>> {
        let mut records = Vec::new();
        for update in updates {
            if let Err(refusal) = self.validate_update(update) {
                return Decision::unchanged(Err(refusal));
            }
            if update.name == MetadataVersion::FEATURE
                && update.level > self.metadata_version().level()
                && let Some(reason) = self.writes_stopped_by_upgrade(settings)
            {
                return Decision::unchanged(Err(Refusal::new(ErrorCode::PolicyViolation, reason)));
            }

            if update.level != self.features().level(&update.name) {
                let record = FeatureLevelRecord::new(update.name.clone(), update.level);
                records.push(record.into());
            }
        }
        if validate_only {
            return Decision::unchanged(Ok(()));
        }

        Decision { records, response: Ok(()) }
    }

    fn validate_update(&self, update: &FeatureUpdate) -> Result<(), Refusal> {
        let FeatureUpdate { name, level, upgrade_type } = update;
        let invalid = |reason: &str| {
            let message = format!("Invalid update version {level} for feature {name}. {reason}");
            Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message))
        };
        let current = self.features().level(name);

        if *level < 0 {
            return invalid("A feature version cannot be less than 0.");
        }
        if *level < current && name == MetadataVersion::FEATURE {
            return invalid(&format!(
                "metadata.version cannot be lowered. To keep a rollback possible, set \
                 {AUTO_UPGRADE_KEY}=false before an upgrade."
            ));
        }
        if *level < current && *upgrade_type == UpgradeType::Upgrade {
            return invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to \
                 either safe or unsafe downgrade.",
            );
        }
        if *level > current && *upgrade_type != UpgradeType::Upgrade {
            return invalid("Can't upgrade the version of this feature by a downgrade.");
        }

        if *level == 0
            && current > 0
            && *name == Feature::TRANSACTION_VERSION.name
            && *upgrade_type == UpgradeType::SafeDowngrade
        {
            return invalid(
                "Disabling transactions is an unsafe downgrade: it admits brokers that cannot \
                 read the transactions in the logs.",
            );
        }

        match Feature::by_name(name) {
            // The check of the brokers below is not enough: there may be none yet, and a finalised
            // unknown feature would block every later registration.
            None if *level > 0 => return invalid("The controller does not support this feature."),
            Some(Feature { min_level, max_level, .. })
                if !(min_level..=max_level).contains(level) =>
            {
                return invalid(&format!(
                    "The controller only supports versions {min_level}-{max_level}"
                ));
            }
            _ => {}
        }

        for broker in self.brokers().iter() {
            let id = broker.id;
            match broker.features.iter().find(|feature| feature.name == *name) {
                _ if *level == 0 => {}
                None => return invalid(&format!("Broker {id} does not support this feature.")),
                Some(f) if !(f.min_level..=f.max_level).contains(level) => {
                    return invalid(&format!(
                        "Broker {id} only supports versions {}-{}",
                        f.min_level, f.max_level
                    ));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// Validates the request and converts it to feature updates.
fn parse_updates(
    request: &UpdateFeaturesRequest,
    version: i16,
) -> Result<Vec<FeatureUpdate>, Refusal> {
    let mut named = BTreeSet::new();
    let mut updates = Vec::with_capacity(request.feature_updates.len());
    for update in &request.feature_updates {
        if !named.insert(&update.feature) {
            let message = "Each feature must appear at most once.";
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let upgrade_type = match (version, update.allow_downgrade, update.upgrade_type) {
            (0, true, _) | (1.., _, SAFE_DOWNGRADE) => UpgradeType::SafeDowngrade,
            (0, false, _) | (1.., _, UPGRADE) => UpgradeType::Upgrade,
            (1.., _, UNSAFE_DOWNGRADE) => UpgradeType::UnsafeDowngrade,
            _ => {
                let message = "The controller does not support the given upgrade type.";
                return Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message));
            }
        };
        let (name, level) = (update.feature.clone(), update.max_version_level);
        updates.push(FeatureUpdate { name, level, upgrade_type });
    }
    Ok(updates)
}

#[cfg(test)]
mod tests;
