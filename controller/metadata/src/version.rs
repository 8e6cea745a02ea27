//! The `metadata.version` feature, which gates the record types and versions that may be written.
//!
//! During a rolling upgrade, the cluster writes only what the last release can read, so each node can
//! be rolled back. The level rises after every node is upgraded, and never falls.
//!
//! The rules know two levels: [`MetadataVersion::PREVIOUS`] and [`MetadataVersion::CURRENT`]. Older
//! ones are only replayed and migrated, by `image::legacy`.

/// The key that, if `false`, keeps `metadata.version` from rising by itself after an upgrade.
pub const AUTO_UPGRADE_KEY: &str = "ottla.metadata.version.auto.upgrade";

/// A level of `metadata.version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataVersion(i16);

impl MetadataVersion {
    /// The feature's name.
    pub const FEATURE: &'static str = "metadata.version";
    /// The lowest level that this build can read. It also applies before any level is finalised.
    const OLDEST: Self = Self(1);
    /// The level of the last release, and the lowest at which this build serves.
    pub const PREVIOUS: Self = Self(7);
    /// The level of this release. A new cluster starts with it.
    pub const CURRENT: Self = Self(8);

    /// Converts a level number. Returns `None` if this build cannot read it.
    #[must_use]
    pub fn from_level(level: i16) -> Option<Self> {
        (Self::OLDEST.0..=Self::CURRENT.0).contains(&level).then_some(Self(level))
    }

    /// Converts the finalised level of an image, which is 0 if it has none yet.
    pub(crate) fn of_image(level: i16) -> Self {
        Self::from_level(level).unwrap_or(Self::OLDEST)
    }

    /// Creates any level, even one that this build does not support.
    #[cfg(test)]
    pub(crate) fn for_tests(level: i16) -> Self {
        Self(level)
    }

    /// The level's number.
    #[must_use]
    pub const fn level(self) -> i16 {
        self.0
    }
}

impl std::fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
