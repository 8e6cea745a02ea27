//! UpdateFeatures: changes the cluster's finalised feature levels (KIP-584).

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, Timestamp,
    api::update_features::{
        FeatureUpdateResult, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest,
        UpdateFeaturesResponse,
    },
};

use super::{Decision, Refusal, Settings};
use crate::{ClusterImage, Feature, MetadataRecord, MetadataVersion, record::FeatureLevelRecord};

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

/// The sentence before the risks of a downgrade.
const UNSAFE: &str = "The downgrade is unsafe.";

impl ClusterImage {
    /// The first records of a new cluster's log: every feature at its highest level.
    #[must_use]
    pub fn bootstrap_records() -> Vec<MetadataRecord> {
        let latest = |Feature { name, max_level, .. }| FeatureLevelRecord {
            name: name.to_owned(),
            level: max_level,
        };
        Feature::ALL.into_iter().map(latest).map(MetadataRecord::from).collect()
    }

    /// Decides an UpdateFeatures request of the given `version`. Versions 0 and 1 get per-feature
    /// results, and version 0 has `allow_downgrade` instead of an upgrade type.
    pub fn update_features(
        &self,
        request: &UpdateFeaturesRequest,
        version: i16,
        now: Timestamp,
        settings: &Settings,
    ) -> Decision<UpdateFeaturesResponse> {
        let checked = parse_updates(request, version).and_then(|updates| {
            updates.iter().try_for_each(|update| self.check_timed_risks(update, now, settings))?;
            Ok(updates)
        });
        let Decision { records, response } = match checked {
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
            if update.level != self.features().level(&update.name) {
                let record = FeatureLevelRecord { name: update.name.clone(), level: update.level };
                records.push(record.into());
            }
        }
        if validate_only || records.is_empty() {
            return Decision::unchanged(Ok(()));
        }

        // A lower level drops conditions for which a reassignment may be waiting.
        let mut after = self.clone();
        records.iter().for_each(|record| after.replay(record));
        records.extend(after.due_completions(settings));

        Decision { records, response: Ok(()) }
    }

    /// Refuses a safe downgrade that would lose records now, although a later one would not.
    fn check_timed_risks(
        &self,
        update: &FeatureUpdate,
        now: Timestamp,
        settings: &Settings,
    ) -> Result<(), Refusal> {
        let FeatureUpdate { name, level, .. } = update;
        if self.is_safe_metadata_downgrade(update)
            && let Some(timed_risk) = self.backup_downgrade_risk(*level, now, settings)
        {
            let others = self.downgrade_risks(update).unwrap_or_else(|| UNSAFE.to_owned());
            let message =
                format!("Invalid update version {level} for feature {name}. {others} {timed_risk}");
            return Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message));
        }
        Ok(())
    }

    fn is_safe_metadata_downgrade(&self, update: &FeatureUpdate) -> bool {
        update.name == MetadataVersion::FEATURE
            && update.level < self.features().level(&update.name)
            && update.upgrade_type == UpgradeType::SafeDowngrade
    }

    /// Every reason why a downgrade of `metadata.version` is unsafe. An unsafe downgrade accepts all
    /// of them at once, so a refusal must name all.
    fn downgrade_risks(&self, update: &FeatureUpdate) -> Option<String> {
        let level = update.level;
        let risks = [
            self.validation_downgrade_risk(level),
            self.restore_downgrade_risk(level),
            self.trash_downgrade_risk(level),
            self.other_history_downgrade_risk(level),
            self.kept_upload_downgrade_risk(level),
            self.reassignment_downgrade_risk(level),
        ];

        let summary = if self.loses_metadata(update) {
            "Refusing to perform the requested downgrade because it might delete metadata information."
        } else if risks.iter().any(Option::is_some) {
            UNSAFE
        } else {
            return None;
        };
        Some(risks.iter().flatten().fold(summary.to_owned(), |all, next| format!("{all} {next}")))
    }

    /// Whether the update would drop metadata that the new level cannot encode.
    fn loses_metadata(&self, update: &FeatureUpdate) -> bool {
        let FeatureUpdate { name, level, .. } = update.clone();
        if name != MetadataVersion::FEATURE || MetadataVersion::from_level(level).is_none() {
            return false;
        }
        let mut after = self.clone();
        after.replay(&FeatureLevelRecord { name, level }.into());

        // Heartbeats report the reachability again, so dropping it is no loss.
        let mut brokers = self.brokers().clone();
        brokers.forget_reachability();
        *after.brokers() != brokers || after.configs() != self.configs()
    }

    /// Every reason why the security state prevents a downgrade of `metadata.version` to `level`, so
    /// that an operator learns of them before deleting anything.
    fn security_downgrade_blocker(&self, level: i16) -> Option<String> {
        let quotas = self.quota_downgrade_blocker(level).map(str::to_owned);
        let reasons =
            [self.credentials_downgrade_blocker(level), self.acl_downgrade_blocker(level), quotas];
        reasons.into_iter().flatten().reduce(|all, next| format!("{all} {next}"))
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
        if *level < current && *upgrade_type == UpgradeType::Upgrade {
            return invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to \
                 either safe or unsafe downgrade.",
            );
        }
        if *level > current && *upgrade_type != UpgradeType::Upgrade {
            return invalid("Can't upgrade the version of this feature by a downgrade.");
        }

        if *name == MetadataVersion::FEATURE
            && let Some(reason) = self.reassignment_downgrade_blocker(*level)
        {
            return invalid(&reason);
        }
        if *name == MetadataVersion::FEATURE
            && let Some(reason) = self.remote_log_downgrade_blocker(*level)
        {
            return invalid(&reason);
        }
        if *name == MetadataVersion::FEATURE
            && let Some(reason) = self.mirror_downgrade_blocker(*level)
        {
            return invalid(&reason);
        }
        if *name == MetadataVersion::FEATURE
            && let Some(reason) = self.backup_downgrade_blocker(*level)
        {
            return invalid(&reason);
        }
        if name == MetadataVersion::FEATURE
            && *level < MetadataVersion::QUORUM_GENERATION.level()
            && self.generation().is_recovered()
        {
            return invalid(
                "The quorum was recovered, and a lower level cannot record the generation that \
                 keeps the old controllers out.",
            );
        }
        if *name == MetadataVersion::FEATURE
            && let Some(reason) = self.security_downgrade_blocker(*level)
        {
            return invalid(&reason);
        }
        if self.is_safe_metadata_downgrade(update)
            && let Some(risks) = self.downgrade_risks(update)
        {
            return invalid(&risks);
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
