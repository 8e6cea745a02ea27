//! The feature level record and the no-op record.

protocol::stored! {
    /// Finalises a feature at a level. Brokers that do not support the level cannot register.
    type 30, versions 0..=0;
    FeatureLevelRecord {
        name: String { 0.. },
        /// 0 disables the feature.
        level: i16 { 0.. },
    }

    /// Has no effect. Its entry only shows that the log is being committed.
    type 50, versions 0..=0;
    NoOpRecord {}
}
