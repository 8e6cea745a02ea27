//! The settings of a cluster with tiered storage. Chunks, pages and the cache are so small that every run has
//! segments of several parts, pages and evictions.

use std::time::Duration;

use super::ClusterSpec;
use crate::{
    choices,
    entity::{Rng, task_rng},
};

const ENABLED: &str = "remote.log.storage.system.enable=true";

/// An `ottla.remote.orphan.grace.ms` with which brokers search for orphans while faults go on.
pub(crate) const SHORT_ORPHAN_GRACE: Duration = Duration::from_secs(15);

/// One that outlasts every period of faults, and so every deposed leader.
pub(crate) const LONG_ORPHAN_GRACE: Duration = Duration::from_secs(80);

/// The bytes that a broker must be able to download at once to get the store's full latency. They are the smallest
/// chunk for each of the default ten readers.
const PARALLEL_BYTES_MIN: u32 = 10 * 256;

/// Only this fraction of a small cache is being downloaded at once. Prefetches leave a third of it to reads, each entry
/// has an overhead, and a chunk with a large batch may take all the rest.
const DOWNLOADING_CACHE_DIVISOR: u64 = 4;

fn grace_setting(grace: Duration) -> String {
    format!("ottla.remote.orphan.grace.ms={}", grace.as_millis())
}

impl ClusterSpec {
    /// Gives the cluster a simulated object store. The seed picks the sizes and the intervals.
    pub(crate) fn with_tiering(self) -> Self {
        let mut rng = task_rng();
        let grace = if rng.gen_bool(0.25) { LONG_ORPHAN_GRACE } else { SHORT_ORPHAN_GRACE };
        self.with(ENABLED)
            .with("ottla.remote.storage.url=s3://simulated")
            .with(grace_setting(grace))
            .with(format!("ottla.remote.chunk.bytes={}", 1 << rng.gen_range(8..13)))
            .with(format!("ottla.remote.page.segments={}", rng.gen_range(1..8)))
            .with(format!("ottla.remote.cache.bytes={}", 1 << rng.gen_range(12..22)))
            .with(format!("remote.log.manager.task.interval.ms={}", rng.gen_range(100..1_000)))
            .with("remote.log.manager.task.retry.backoff.ms=100")
            .with("remote.log.manager.task.retry.backoff.max.ms=2000")
            .with("ottla.remote.offsets.interval.ms=5000")
            .with(format!("follower.fetch.last.tiered.offset.enable={}", rng.gen_bool(0.7)))
    }

    /// The orphan grace of a cluster with tiered storage; `None` for any other.
    pub(crate) fn orphan_grace(&self) -> Option<Duration> {
        let mut graces = [SHORT_ORPHAN_GRACE, LONG_ORPHAN_GRACE].into_iter();
        graces.find(|grace| self.settings.contains(&grace_setting(*grace)))
    }

    /// The store's latency for this cluster. With few downloads of small chunks, or with a small cache, the `drawn` one
    /// would allow only one or two hundred records per second, and no broker could serve the final reads in time. So it
    /// shrinks with them.
    pub(crate) fn store_latency(&self, drawn: Duration) -> Duration {
        // That operation may leave a single reader for good.
        let may_change = choices::has_made("Reconfigure");
        let readers = if may_change { 1 } else { self.number("remote.log.reader.threads") };
        let downloads = readers.min(self.number("remote.log.reader.max.pending.tasks"));

        let cache_share = self.number("ottla.remote.cache.bytes") / DOWNLOADING_CACHE_DIVISOR;
        let parallel_bytes =
            downloads.saturating_mul(self.number("ottla.remote.chunk.bytes")).min(cache_share);
        let parallel_bytes = u32::try_from(parallel_bytes).unwrap_or(u32::MAX);
        drawn * parallel_bytes.min(PARALLEL_BYTES_MIN) / PARALLEL_BYTES_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_is_faster_for_small_chunks_with_few_readers() {
        let latency_micros = |chunk_bytes: u32, readers: u32| {
            let spec = ClusterSpec::combined(3)
                .with(format!("ottla.remote.chunk.bytes={chunk_bytes}"))
                .with(format!("remote.log.reader.threads={readers}"));
            spec.store_latency(Duration::from_millis(8)).as_micros()
        };

        assert_eq!(latency_micros(256, 1), 800);
        assert_eq!(latency_micros(256, 10), 8_000);
        assert_eq!(latency_micros(4_096, 1), 8_000);
    }

    #[test]
    fn store_is_faster_for_a_small_cache_or_few_pending_reads() {
        let latency_micros = |setting: &str| {
            let spec = ClusterSpec::combined(3).with("ottla.remote.chunk.bytes=1024").with(setting);
            spec.store_latency(Duration::from_millis(8)).as_micros()
        };

        assert_eq!(latency_micros("ottla.remote.cache.bytes=4096"), 3_200);
        assert_eq!(latency_micros("ottla.remote.cache.bytes=16384"), 8_000);
        assert_eq!(latency_micros("remote.log.reader.max.pending.tasks=1"), 3_200);
        assert_eq!(latency_micros("remote.log.reader.max.pending.tasks=3"), 8_000);
    }
}
