//! UpdateFeatures (key 57): raises or lowers finalized feature levels (KIP-584, KIP-778).
//!
//! | version | change |
//! |---|---|
//! | 1 | `upgrade_type` replaces `allow_downgrade`; dry runs |
//! | 2 | updates are atomic, with one error code and no per-feature results (KIP-1022) |

use crate::ErrorCode;

/// An `upgrade_type`: allows upgrades only.
pub const UPGRADE: i8 = 1;
/// An `upgrade_type`: also allows downgrades that lose no metadata.
pub const SAFE_DOWNGRADE: i8 = 2;
/// An `upgrade_type`: also allows downgrades that lose metadata.
pub const UNSAFE_DOWNGRADE: i8 = 3;

crate::api! {
    key UpdateFeatures, versions 0..=2, flexible 0..;

    /// The levels to change.
    request UpdateFeaturesRequest {
        timeout_ms: i32 { 0.., default 60_000 },
        feature_updates: Vec<FeatureUpdate> { 0.. },
        /// Validates the request without applying it.
        validate_only: bool { 1.. },
    }

    struct FeatureUpdate {
        feature: String { 0.. },
        /// A level below 1 removes the finalized feature.
        max_version_level: i16 { 0.. },
        allow_downgrade: bool { 0..=0 },
        /// [`UPGRADE`], [`SAFE_DOWNGRADE`] or [`UNSAFE_DOWNGRADE`].
        upgrade_type: i8 { 1.., default UPGRADE },
    }

    /// Whether the levels were changed.
    response UpdateFeaturesResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        results: Vec<FeatureUpdateResult> { 0..=1 },
    }

    struct FeatureUpdateResult {
        feature: String { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
