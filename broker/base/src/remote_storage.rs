//! Access to the object store of tiered storage: requests with their timeouts and retries, and cached reads of a
//! remote log. The `tiering` crate has the formats and the rules.

mod bucket;
mod cache;
mod cursors;
mod downloads;
mod identity;
mod limits;
mod reader;
mod stores;
mod takeover;
mod timestamp_search;

use std::{sync::Arc, time::Duration};

pub use bucket::Bucket;
use bytes::Bytes;
use cache::Cache;
use client::env::Clock;
pub use downloads::LoadedBatches;
pub use limits::{Pace, Slots, Turn};
use protocol::{limit, sync::Mutex, variation::Limit};
pub use reader::RemoteLogReader;
#[cfg(feature = "cli")]
pub use stores::failure;
pub use stores::{open, open_url};
pub use takeover::FormerLives;
use tiering::{ObjectStore, Page, SegmentIndex};
use tokio::time::sleep;

use crate::{
    config::{
        RemoteStorageConfig,
        dynamic::{DynamicConfig, RemoteSettings},
    },
    metrics::Metrics,
};

/// The interface to an object store, for `Env::object_store`.
pub mod object_store {
    pub use tiering::{
        DELETE_KEYS_MAX, Listing, ObjectStore, Progress, StoreError, StoreErrorKind, StoreFuture,
    };
}

/// The largest size of the cache of pages, and of that of segment indexes.
const METADATA_CACHE_BYTES: Limit = limit!(16 << 20, 16_384..=131_072);

/// How often the caches release the entries that are no longer read.
const CACHE_EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

/// A broker's object store, with the caches and limits that all its partitions share.
#[derive(Debug)]
pub struct RemoteStorage {
    pub bucket: Bucket,
    pub config: RemoteStorageConfig,
    pub clock: Arc<dyn Clock>,
    pub metrics: Arc<Metrics>,
    dynamic: Arc<DynamicConfig>,
    chunks: Arc<Cache<Bytes>>,
    indexes: Arc<Cache<Arc<SegmentIndex>>>,
    pages: Arc<Cache<Arc<Page>>>,
    cursors: cursors::Cursors,
    /// The checks of the store's identity so far.
    checks: Mutex<identity::Checks>,
    seen_heartbeats: Mutex<takeover::SeenHeartbeats>,
    readers: Slots,
    metadata_readers: Slots,
    fetch_pace: Pace,
}

impl RemoteStorage {
    pub fn new(
        store: Arc<dyn ObjectStore>,
        config: RemoteStorageConfig,
        dynamic: Arc<DynamicConfig>,
        clock: Arc<dyn Clock>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let loads_max = config.reads_pending_max;
        let metadata_bytes = METADATA_CACHE_BYTES.get().min(config.metadata_cache_bytes / 2);
        Self {
            bucket: Bucket::new(store, Arc::clone(&metrics)),
            chunks: Cache::new(config.cache_bytes, loads_max, &metrics),
            indexes: Cache::new(metadata_bytes, loads_max, &metrics),
            pages: Cache::new(metadata_bytes, loads_max, &metrics),
            cursors: cursors::Cursors::new(),
            checks: Mutex::default(),
            seen_heartbeats: Mutex::default(),
            readers: Slots::default(),
            metadata_readers: Slots::default(),
            fetch_pace: Pace::default(),
            config,
            clock,
            metrics,
            dynamic,
        }
    }

    /// The current values of the keys that can change at run time.
    pub fn settings(&self) -> RemoteSettings {
        self.dynamic.values().remote
    }

    /// The memory that the records from the bucket take now.
    pub fn cached_bytes(&self) -> u64 {
        self.chunks.used_bytes()
    }

    /// Returns the memory of idle caches to the system. Never returns.
    pub async fn expire_cached(self: Arc<Self>) {
        loop {
            sleep(CACHE_EXPIRY_INTERVAL).await;
            self.chunks.expire();
            self.cursors.expire();
            self.indexes.expire();
            self.pages.expire();
        }
    }
}
