//! Reads of a remote log, through the caches. A read goes from the manifest to a page, a segment's index and a
//! chunk, and starts the loads of the chunks after that one.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::{
    Offset, ProducerStateEntry, api::fetch::AbortedTransaction, bug, limit, variation::Limit,
};
use tiering::{
    BatchLimits, Chunk, Damaged, Entry, Location, Manifest, Page, SegmentIndex, SnapshotLocation,
    StoreError, StoreErrorKind, select_batches, unseal,
};
use tokio::time::sleep;

use super::{RemoteStorage, cache::CacheKey};
use crate::metrics::count;

/// How far a read prefetches, in chunks of the configured size and in loads. At 4 MiB and 50 ms for each, that
/// keeps up with 600 MB/s.
const PREFETCH_CHUNKS: Limit = limit!(8, 1..=4);
const PREFETCH_LOADS_MAX: Limit = limit!(16, 1..=4);

/// The same under a fetch quota, where prefetches delay the reads of other consumers.
const THROTTLED_PREFETCH_LOADS_MAX: usize = 2;

/// A remote log, as one manifest describes it.
#[derive(Clone, Debug)]
pub struct RemoteLogReader {
    pub storage: Arc<RemoteStorage>,
    pub manifest: Arc<Manifest>,
}

/// Verified batches, with the index of their segment.
#[derive(Debug)]
pub struct LoadedChunk {
    storage: Arc<RemoteStorage>,
    key: CacheKey,
    index: Arc<SegmentIndex>,
    end_offset: Offset,
    pub(super) batches: Bytes,
}

impl LoadedChunk {
    /// The batches within the limits, and the aborted transactions that overlap them.
    pub fn select(&self, limits: &BatchLimits) -> (Bytes, Vec<AbortedTransaction>) {
        let Some((selected, next_offset)) = select_batches(&self.batches, limits) else {
            return Default::default();
        };
        if next_offset >= self.end_offset {
            self.release();
        }
        // A slice keeps the whole chunk alive until the response is sent, so copy a small one.
        let batches = match selected.len() < self.batches.len() / 2 {
            true => Bytes::copy_from_slice(&self.batches[selected]),
            false => self.batches.slice(selected),
        };
        (batches, self.index.aborted_in(&(limits.offsets.start..next_offset)))
    }

    /// Lets the cache evict the chunk.
    pub(super) fn release(&self) {
        self.storage.chunks.release(&self.key);
    }
}

impl RemoteLogReader {
    /// The first chunk with a batch that ends above `offsets.start`; `None` if there is none. Prefetches up to
    /// `offsets.end`. It is ready at the first poll if all that it needs is cached.
    pub async fn chunk_from(
        &self,
        offsets: Range<Offset>,
    ) -> Result<Option<LoadedChunk>, StoreError> {
        let mut offset = offsets.start;
        while let Some(segment) = self.segment_from(offset).await? {
            let index = match self.index(&segment).await {
                Err(error)
                    if error.kind == StoreErrorKind::NotFound
                        && bug!(MissingRemoteSegmentIsSkipped) =>
                {
                    Arc::default()
                }
                index => index?,
            };
            let first = index.chunks_from(offset).next();
            if let Some((part, chunk)) = first {
                // `join` polls the read first, so that the prefetches do not take its room in the cache.
                let prefetch = async { self.prefetch(chunk.end_offset..offsets.end) };
                let (loaded, ()) =
                    futures_util::future::join(self.chunk(&segment, &index, part, chunk), prefetch)
                        .await;
                return loaded.map(Some);
            }
            // A former compaction has left a gap at the segment's end.
            offset = segment.end_offset;
        }
        Ok(None)
    }

    /// The first segment that ends above `offset`.
    async fn segment_from(&self, offset: Offset) -> Result<Option<Entry>, StoreError> {
        let location = self.manifest.locations_from(offset).next();
        Ok(match location {
            Some(Location::Page(entry)) => {
                self.page(&entry).await?.segments_from(offset).first().copied()
            }
            Some(Location::Segment(segment)) => Some(segment),
            None => None,
        })
    }

    pub async fn page(&self, entry: &Entry) -> Result<Arc<Page>, StoreError> {
        let (key, size) = self.page_key(entry);
        self.storage.pages.get(&key, size, || self.load_page(&key, entry)).await
    }

    pub async fn index(&self, segment: &Entry) -> Result<Arc<SegmentIndex>, StoreError> {
        let key = self.index_key(segment);
        self.storage.indexes.get(&key, segment.index_size, || self.load_index(&key, segment)).await
    }

    pub(super) async fn chunk(
        &self,
        segment: &Entry,
        index: &Arc<SegmentIndex>,
        part: usize,
        chunk: Chunk,
    ) -> Result<LoadedChunk, StoreError> {
        let key = self.chunk_key(segment, part, chunk);
        let batches =
            self.storage.chunks.get(&key, chunk.size, || self.load_chunk(&key, chunk)).await?;
        let (storage, index) = (Arc::clone(&self.storage), Arc::clone(index));
        Ok(LoadedChunk { storage, key, index, end_offset: chunk.end_offset, batches })
    }

    /// Starts the loads for `offsets`, as far as the cached pages and indexes lead. Later reads continue it.
    fn prefetch(&self, offsets: Range<Offset>) {
        let storage = &*self.storage;
        let mut bytes_left =
            count(storage.config.chunk_bytes.saturating_mul(PREFETCH_CHUNKS.get()));
        let is_throttled = storage.settings().fetch_bytes_per_second_max.is_some();
        let mut loads_left =
            if is_throttled { THROTTLED_PREFETCH_LOADS_MAX } else { PREFETCH_LOADS_MAX.get() };
        let mut offset = offsets.start;
        while offset < offsets.end && bytes_left > 0 && loads_left > 0 {
            let Some(segment) = self.prefetch_segment_from(offset) else { return };
            let key = self.index_key(&segment);
            let index = storage
                .indexes
                .prefetch(&key, segment.index_size, || self.load_index(&key, &segment));
            let (size, end_offset) = match index.and_then(|index| index.chunks_from(offset).next())
            {
                Some((part, chunk)) => {
                    let key = self.chunk_key(&segment, part, chunk);
                    storage.chunks.prefetch(&key, chunk.size, || self.load_chunk(&key, chunk));
                    (chunk.size, chunk.end_offset)
                }
                None => (segment.size, segment.end_offset),
            };
            (offset, bytes_left, loads_left) =
                (end_offset, bytes_left.saturating_sub(size), loads_left - 1);
        }
    }

    fn prefetch_segment_from(&self, offset: Offset) -> Option<Entry> {
        match self.manifest.locations_from(offset).next()? {
            Location::Segment(segment) => Some(segment),
            Location::Page(entry) => {
                let (key, size) = self.page_key(&entry);
                let page =
                    self.storage.pages.prefetch(&key, size, || self.load_page(&key, &entry))?;
                page.segments_from(offset).first().copied()
            }
        }
    }

    /// Also returns the page's size in memory.
    fn page_key(&self, entry: &Entry) -> (CacheKey, u64) {
        let key = self.manifest.directory_of(entry).page(entry.start_offset, entry.id);
        ((key, 0), entry.segment_count.saturating_mul(count(size_of::<Entry>())))
    }

    fn index_key(&self, segment: &Entry) -> CacheKey {
        (self.manifest.directory_of(segment).aux(segment.start_offset, segment.id), 0)
    }

    fn chunk_key(&self, segment: &Entry, part: usize, chunk: Chunk) -> CacheKey {
        (
            self.manifest.directory_of(segment).part(segment.start_offset, segment.id, part),
            chunk.position,
        )
    }

    fn load_page(
        &self,
        key: &CacheKey,
        entry: &Entry,
    ) -> impl Future<Output = Result<Arc<Page>, StoreError>> + use<> {
        let id = entry.id;
        Arc::clone(&self.storage).read(key.0.clone(), None, move |bytes| {
            let page: Page = unseal(&bytes)?;
            (page.id == id).then(|| Arc::new(page)).ok_or_else(misplaced)
        })
    }

    fn load_index(
        &self,
        key: &CacheKey,
        segment: &Entry,
    ) -> impl Future<Output = Result<Arc<SegmentIndex>, StoreError>> + use<> {
        let id = segment.id;
        Arc::clone(&self.storage).read(key.0.clone(), Some(0..segment.index_size), move |bytes| {
            let index: SegmentIndex = unseal(&bytes)?;
            (index.id == id).then(|| Arc::new(index)).ok_or_else(misplaced)
        })
    }

    fn load_chunk(
        &self,
        key: &CacheKey,
        chunk: Chunk,
    ) -> impl Future<Output = Result<Bytes, StoreError>> + use<> {
        let (storage, key) = (Arc::clone(&self.storage), key.0.clone());
        // Taken at once, so that a read precedes its prefetches.
        let turn =
            storage.fetch_pace.take_turn(chunk.size, storage.settings().fetch_bytes_per_second_max);
        async move {
            while let Some(pause) = turn.pause(storage.settings().fetch_bytes_per_second_max) {
                sleep(pause).await;
            }
            storage
                .read(key, Some(chunk.range()), move |bytes| chunk.verify(&bytes).map(|()| bytes))
                .await
        }
    }
}

fn misplaced() -> Damaged {
    Damaged("it has the content of another key".to_owned())
}

impl RemoteStorage {
    /// The producer state for a log that starts after a remote segment.
    pub async fn producer_snapshot(
        self: &Arc<Self>,
        SnapshotLocation { key, position, size, is_inherited }: SnapshotLocation,
    ) -> Result<Vec<ProducerStateEntry>, StoreError> {
        let decode = |bytes: Bytes| {
            storage::decode_producer_snapshot(&bytes)
                .ok_or_else(|| Damaged("its producer snapshot fails its CRC".to_owned()))
        };
        let range = position..position.saturating_add(size);
        let mut producers = Arc::clone(self).read(key, Some(range), decode).await?;
        producers.retain(|producer| !is_inherited || producer.current_txn_first_offset.is_some());
        Ok(producers)
    }

    /// Reads within the limit of `remote.log.reader.threads`.
    async fn read<T>(
        self: Arc<Self>,
        key: String,
        range: Option<Range<u64>>,
        decode: impl Fn(Bytes) -> Result<T, Damaged>,
    ) -> Result<T, StoreError> {
        let _slot = self.readers.acquire(self.settings().reader_threads).await;
        self.bucket.get(&key, range, decode).await
    }
}
