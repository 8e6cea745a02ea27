//! The windows over which client quotas are measured.

use std::time::Duration;

use super::sources::Settings;

/// The settings of client quotas. The quotas themselves are in the cluster's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaSettings {
    /// `quota.window.*`, for bytes, request time and connections.
    pub client_window: QuotaWindow,
    /// `controller.quota.window.*`, for partitions created and deleted.
    pub controller_window: QuotaWindow,
}

/// A sliding window that consists of samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaWindow {
    /// The number of samples, at least 1.
    pub samples: u32,
    /// The length of a sample, at least a second.
    pub sample_time: Duration,
}

impl QuotaSettings {
    pub(super) fn from_settings(settings: &Settings) -> Self {
        let positive = |key| u32::try_from(settings.number(key)).expect("a positive int");
        let window = |samples, seconds| QuotaWindow {
            samples: positive(samples),
            sample_time: Duration::from_secs(positive(seconds).into()),
        };
        Self {
            client_window: window("quota.window.num", "quota.window.size.seconds"),
            controller_window: window(
                "controller.quota.window.num",
                "controller.quota.window.size.seconds",
            ),
        }
    }
}

impl QuotaWindow {
    /// The length of all samples together.
    #[must_use]
    pub fn length(self) -> Duration {
        self.sample_time.saturating_mul(self.samples)
    }
}
