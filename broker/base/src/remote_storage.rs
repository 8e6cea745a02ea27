//! Access to the object store of tiered storage: requests with their timeouts and retries, and cached reads of a
//! remote log. The `tiering` crate has the formats and the rules.

mod bucket;
mod cache;
mod limits;
mod reader;
mod stores;
mod timestamp_search;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use client::env::Clock;
use tiering::{ObjectStore, Page, SegmentIndex};
use tokio::time::sleep;

use crate::{
    config::{
        RemoteStorageConfig,
        dynamic::{DynamicConfig, RemoteSettings},
    },
    metrics::Metrics,
};
pub use bucket::Bucket;
use cache::Cache;
pub use limits::{Pace, Slots, Turn};
use protocol::{limit, variation::Limit};
pub use reader::{LoadedChunk, RemoteLogReader};
#[cfg(feature = "cli")]
pub use stores::failure;
pub use stores::open;

/// The interface to an object store, for `Node::start_with_object_store`.
pub mod object_store {
    pub use tiering::{
        DELETE_KEYS_MAX, Listing, ObjectStore, StoreError, StoreErrorKind, StoreFuture,
    };
}

/// The size of the cache of pages, and of that of segment indexes.
const METADATA_CACHE_BYTES: Limit = limit!(16 << 20, 16_384..=131_072);

/// How long a chunk stays in the cache for a consumer that has not read all of it, even if others wait for room.
const CHUNK_HOLD: Duration = Duration::from_secs(3);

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
    readers: Slots,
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
        Self {
            bucket: Bucket::new(store, Arc::clone(&metrics)),
            chunks: Cache::new(config.cache_bytes, loads_max, CHUNK_HOLD, &metrics),
            indexes: Cache::new(METADATA_CACHE_BYTES.get(), loads_max, Duration::ZERO, &metrics),
            pages: Cache::new(METADATA_CACHE_BYTES.get(), loads_max, Duration::ZERO, &metrics),
            readers: Slots::default(),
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

    /// Returns the memory of idle caches to the system. Never returns.
    pub async fn expire_cached(self: Arc<Self>) {
        loop {
            sleep(CACHE_EXPIRY_INTERVAL).await;
            self.chunks.expire();
            self.indexes.expire();
            self.pages.expire();
        }
    }
}
