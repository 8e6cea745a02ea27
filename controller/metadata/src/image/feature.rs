//! The finalised features.

use std::collections::BTreeMap;

use protocol::Timestamp;

use crate::{MetadataVersion, record::FeatureLevelRecord};

/// The level of each finalised feature. An absent feature is at level 0, which means disabled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features {
    levels: BTreeMap<String, i16>,
    upgradable_since: Option<Timestamp>,
}

impl Features {
    /// The finalised level of a feature, or 0 if it is disabled.
    #[must_use]
    pub fn level(&self, feature: &str) -> i16 {
        self.levels.get(feature).copied().unwrap_or(0)
    }

    /// The finalised features with their levels, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, i16)> {
        self.levels.iter().map(|(name, level)| (name.as_str(), *level))
    }

    /// The finalised `metadata.version`, which determines the record versions that are written.
    #[must_use]
    pub fn metadata_version(&self) -> MetadataVersion {
        MetadataVersion::of_image(self.level(MetadataVersion::FEATURE))
    }

    /// The time from which all nodes have supported the next `metadata.version`.
    #[must_use]
    pub fn upgradable_since(&self) -> Option<Timestamp> {
        self.upgradable_since
    }

    pub(super) fn cancel_upgrade(&mut self) {
        self.upgradable_since = None;
    }

    pub(super) fn set(&mut self, record: &FeatureLevelRecord) {
        let name = &record.name;
        assert!(record.level >= 0, "feature {name} finalised at negative level {}", record.level);
        if name == MetadataVersion::FEATURE {
            // Later records may be unknown to this build, so replay must stop here.
            let level = MetadataVersion::from_level(record.level);
            assert!(level.is_some(), "this build does not support {name} {}", record.level);

            self.upgradable_since = (record.upgradable_at.0 >= 0).then_some(record.upgradable_at);
        }
        if record.level == 0 {
            self.levels.remove(name);
        } else {
            self.levels.insert(name.clone(), record.level);
        }
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = FeatureLevelRecord> {
        self.iter().map(|(name, level)| {
            let mut record = FeatureLevelRecord::new(name, level);
            if let Some(since) = self.upgradable_since.filter(|_| name == MetadataVersion::FEATURE)
            {
                record.upgradable_at = since;
            }
            record
        })
    }
}
