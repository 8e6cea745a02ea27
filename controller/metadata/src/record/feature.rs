//! The feature level record and the no-op record.

use protocol::Timestamp;

protocol::stored! {
    /// Finalises a feature at a level. Brokers that do not support the level cannot register.
    type 30, versions 0..=0;
    FeatureLevelRecord {
        name: String { 0.. },
        /// 0 disables the feature.
        level: i16 { 0.. },
        /// For `metadata.version`: the time from which all nodes have supported the next level; -1 if
        /// they may not. Release 0.4.0 skips it, and so takes such a record for one without effect.
        upgradable_at: Timestamp { 0.., tag 0 },
    }

    /// Has no effect. Its entry only shows that the log is being committed.
    type 50, versions 0..=0;
    NoOpRecord {}
}

impl FeatureLevelRecord {
    /// The record that finalises a feature at a level.
    #[must_use]
    pub fn new(name: impl Into<String>, level: i16) -> Self {
        Self { name: name.into(), level, upgradable_at: Timestamp(-1) }
    }
}
