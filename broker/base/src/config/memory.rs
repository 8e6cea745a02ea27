//! The node's one memory budget, of which each large buffer and cache gets a share.
//!
//! The shares add up to 15/16 of the memory beyond [`RESERVED_BYTES`]. The rest is for the state
//! that grows with partitions, producers and connections, and for the page cache.

use std::collections::BTreeMap;

use super::{ConfigError, sources::Settings};

const KEY: &str = "ottla.memory.bytes";

/// For the code, the stacks, and RocksDB's cache and memtables.
const RESERVED_BYTES: u64 = 64 << 20;

/// A follower has a response in memory for each leader, and a mirror for each broker of its source. One gets at most
/// this part of the budget.
const FETCHED_DIVISOR: u64 = 128;

/// A use of memory with a limit of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    Requests,
    Responses,
    Sockets,
    ReadBuffers,
    UnreplicatedBatches,
    Validation,
    Cleaner,
    RemoteCache,
    RemoteMetadata,
    RemoteUploads,
    Journal,
    LargeReplication,
    LargeReads,
}

impl Share {
    pub const ALL: [Self; 13] = [
        Self::Requests,
        Self::Responses,
        Self::Sockets,
        Self::ReadBuffers,
        Self::UnreplicatedBatches,
        Self::Validation,
        Self::Cleaner,
        Self::RemoteCache,
        Self::RemoteMetadata,
        Self::RemoteUploads,
        Self::Journal,
        Self::LargeReplication,
        Self::LargeReads,
    ];

    /// The label in the metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Responses => "responses",
            Self::Sockets => "sockets",
            Self::ReadBuffers => "read_buffers",
            Self::UnreplicatedBatches => "unreplicated_batches",
            Self::Validation => "validation",
            Self::Cleaner => "cleaner",
            Self::RemoteCache => "remote_cache",
            Self::RemoteMetadata => "remote_metadata",
            Self::RemoteUploads => "remote_uploads",
            Self::Journal => "journal",
            Self::LargeReplication => "large_replication",
            Self::LargeReads => "large_reads",
        }
    }

    /// The key that replaces the share.
    fn key(self) -> Option<&'static str> {
        match self {
            Self::Requests => Some("queued.max.request.bytes"),
            Self::Cleaner => Some("log.cleaner.dedupe.buffer.size"),
            Self::RemoteCache => Some("ottla.remote.cache.bytes"),
            _ => None,
        }
    }

    /// Beyond the limit, memory is of more use in the page cache.
    fn of(self, budget: u64) -> u64 {
        let (divisor, mib_max) = match self {
            Self::Requests | Self::Responses => (8, 512),
            Self::Sockets => (8, 2048),
            Self::RemoteCache => (8, 256),
            Self::ReadBuffers => (16, 256),
            Self::UnreplicatedBatches | Self::Validation | Self::RemoteUploads => (16, 1024),
            Self::Cleaner => (16, 128),
            Self::RemoteMetadata => (32, 32),
            Self::Journal => (32, 1024),
            Self::LargeReplication | Self::LargeReads => (32, 256),
        };
        (divisible(budget) / divisor).min(mib_max << 20)
    }
}

/// Even the smallest node must hold a few batches.
fn divisible(budget: u64) -> u64 {
    budget.saturating_sub(RESERVED_BYTES).max(RESERVED_BYTES / 2)
}

/// The value of a key that is set and positive. Otherwise the size follows from the budget.
pub(super) fn explicit_size(settings: &Settings, key: &str) -> Option<u64> {
    u64::try_from(settings.number(key)).ok().filter(|bytes| *bytes > 0 && settings.is_set(key))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryShares {
    /// `ottla.memory.bytes`.
    configured: Option<u64>,
    /// The limit of the cgroup or the machine.
    available: Option<u64>,
    overrides: BTreeMap<Share, u64>,
}

impl MemoryShares {
    pub(super) fn from_settings(
        settings: &mut Settings,
        available: Option<u64>,
    ) -> Result<Self, ConfigError> {
        let positive = |key: &str| explicit_size(settings, key);
        let overrides =
            Share::ALL.into_iter().filter_map(|it| Some((it, positive(it.key()?)?))).collect();
        let shares = Self { configured: positive(KEY), available, overrides };
        if shares.configured.is_some_and(|it| it < RESERVED_BYTES) {
            return Err(ConfigError::Rule(format!(
                "{}: the value is in bytes, and must be at least {RESERVED_BYTES} (64 MiB)",
                settings.describe(KEY)
            )));
        }
        for key in shares.budget().map(|it| shares.excessive_keys(it)).unwrap_or_default() {
            settings.warn(key, "the node may run out of memory; remove the key, so that it gets a share of the node's memory");
        }
        Ok(shares)
    }

    /// `None` for a node in another program, unless that sets the key.
    pub fn budget(&self) -> Option<u64> {
        self.configured.into_iter().chain(self.available).min()
    }

    pub fn bytes(&self, share: Share) -> usize {
        usize::try_from(self.within(share, self.budget().unwrap_or(u64::MAX))).unwrap_or(usize::MAX)
    }

    /// The most that a dynamic configuration raises a share to. It may be meant for the cluster's larger nodes.
    pub(super) fn dynamic_bytes_max(&self, share: Share) -> usize {
        let quarter = divisible(self.budget().unwrap_or(u64::MAX)) / 4;
        self.bytes(share).max(quarter.try_into().unwrap_or(usize::MAX))
    }

    /// `replica.fetch.response.max.bytes`, whose default is lower on a small node.
    pub(super) fn fetched_bytes_max(&self, settings: &Settings) -> Result<usize, ConfigError> {
        let key = "replica.fetch.response.max.bytes";
        let share = self
            .budget()
            .filter(|_| !settings.is_set(key))
            .and_then(|it| (divisible(it) / FETCHED_DIVISOR).try_into().ok());
        Ok(settings.count(key)?.min(share.unwrap_or(usize::MAX)))
    }

    /// The keys with which the shares exceed a limit.
    pub fn excessive_keys(&self, limit: u64) -> Vec<&'static str> {
        let budget = limit.min(self.configured.unwrap_or(limit));
        let sum =
            Share::ALL.into_iter().map(|it| self.within(it, budget)).fold(0, u64::saturating_add);
        let raised = self
            .overrides
            .iter()
            .filter(|(share, bytes)| sum > divisible(limit) && **bytes > share.of(budget));
        raised.filter_map(|(share, _)| share.key()).collect()
    }

    fn within(&self, share: Share, budget: u64) -> u64 {
        self.overrides.get(&share).copied().unwrap_or_else(|| share.of(budget))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{BrokerConfig, Loaded, Logins, Sources};

    fn load(sets: &[&str], mib: u64) -> Loaded {
        let sources =
            Sources { sets: sets.iter().map(ToString::to_string).collect(), ..Sources::default() };
        BrokerConfig::load_within(&sources, Logins::Required, Some(mib << 20)).unwrap()
    }

    #[test]
    fn shares_follow_the_lower_of_the_key_and_the_limit() {
        for (sets, mib) in [
            (&[][..], 256),
            (&["ottla.memory.bytes=268435456"], 8192),
            (&["ottla.memory.bytes=9000000000"], 256),
        ] {
            let Loaded { config, warnings } = load(sets, mib);
            assert_eq!(
                Share::ALL.map(|it| config.memory.bytes(it) >> 20),
                [24, 24, 24, 12, 12, 12, 12, 24, 6, 12, 6, 6, 6]
            );
            assert_eq!(
                (
                    config.request_bytes_queued_max,
                    config.log_cleaner_dedupe_buffer_size,
                    config.replica_fetch_response_bytes_max,
                    warnings.len()
                ),
                (24 << 20, 12 << 20, 1536 << 10, 0)
            );
        }
        assert_eq!(load(&[], 1 << 20).config.request_bytes_queued_max, 512 << 20);
    }

    #[test]
    fn shares_leave_a_sixteenth_of_any_budget() {
        for budget in [64, 256, 1024, 1 << 20].map(|mib: u64| mib << 20) {
            let sum: u64 = Share::ALL.into_iter().map(|share| share.of(budget)).sum();
            assert!(sum <= divisible(budget) / 16 * 15, "{sum} of {budget}");
        }
    }

    #[test]
    fn dynamic_value_gets_a_quarter_or_the_static_value() {
        let max = |sets| load(sets, 256).config.memory.dynamic_bytes_max(Share::Cleaner);
        assert_eq!(max(&[]), 48 << 20);
        assert_eq!(max(&["log.cleaner.dedupe.buffer.size=99000000"]), 99_000_000);
    }

    #[test]
    fn budget_in_another_unit_is_refused() {
        let sources =
            Sources { sets: vec!["ottla.memory.bytes=4096".into()], ..Sources::default() };
        assert!(BrokerConfig::load(&sources).unwrap_err().to_string().contains("is in bytes"));
    }

    #[test]
    fn key_replaces_its_share_and_warns_if_it_does_not_fit() {
        let Loaded { config, warnings } = load(
            &["queued.max.request.bytes=200000000", "log.cleaner.dedupe.buffer.size=1000000"],
            256,
        );
        assert_eq!(config.request_bytes_queued_max, 200_000_000);
        assert!(matches!(&warnings[..], [only] if only.starts_with("queued.max")), "{warnings:?}");
    }
}
