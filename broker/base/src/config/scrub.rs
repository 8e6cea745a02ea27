//! The settings of the background scrub.

use std::time::Duration;

use super::{ConfigError, sources::Settings};

/// The `ottla.scrub.*` keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubConfig {
    /// `ottla.scrub.interval.ms`: the time within which every segment is verified.
    pub interval: Duration,
    /// `ottla.scrub.bytes.per.second`: the limit on the reads from each log directory.
    pub bytes_per_second: u64,
}

impl ScrubConfig {
    /// `None` if `ottla.scrub.enable` is false.
    pub(super) fn from_settings(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let interval = settings.millis("ottla.scrub.interval.ms")?;
        let bytes_per_second = settings.number("ottla.scrub.bytes.per.second").unsigned_abs();
        Ok(settings.boolean("ottla.scrub.enable").then_some(Self { interval, bytes_per_second }))
    }
}
