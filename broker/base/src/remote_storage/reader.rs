//! Reads of a remote log, through the caches. A read goes from the manifest to a page, a segment's index and a
//! chunk, and starts the loads of the chunks after that one.

use std::{ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use protocol::{Offset, api::fetch::AbortedTransaction, bug, limit, variation::Limit};
use replica::forget_transactional;
use storage::{EncodedSnapshot, FirstBatch, ProducerState};
use tiering::{
    BatchLimits, CHUNKS_PER_PART, Damaged, Entry, Location, Manifest, Page, SegmentIndex,
    SnapshotLocation, StoreError, StoreErrorKind, select_batches, too_large_first_batch, unseal,
};

use super::{
    RemoteStorage,
    cache::{CacheKey, Lookup},
    cursors::Cursor,
    downloads::{LoadedBatches, Place},
};
use crate::metrics::count;

/// A fetch's own size limit counts up to this fraction of the free cache, so that downloads shrink as it fills.
const FREE_CACHE_DIVISOR: u64 = 128;

const METADATA_READS_MAX: usize = 32;

/// A response below this size is filled up from the next downloads, which takes a copy.
const JOINED_BYTES_MAX: usize = 512 << 10;

/// A prefetch takes several chunks with one request only if this many such requests fit the read-ahead.
const PARALLEL_LOADS_MIN: u64 = 8;

/// How far a read prefetches at most, in chunks of the configured size and in loads.
const PREFETCH_CHUNKS: Limit = limit!(32, 2..=32);
const PREFETCH_LOADS_MAX: Limit = limit!(16, 1..=4);

/// The same under a fetch quota, where prefetches delay the reads of other consumers.
const THROTTLED_PREFETCH_LOADS_MAX: usize = 2;

/// Such a load takes several chunks up to this fraction of a second's quota. With one chunk for each
/// request, the store's latency would keep a consumer far below a generous quota.
const THROTTLED_LOAD_DIVISOR: u64 = 20;

/// A remote log, as one manifest describes it.
#[derive(Clone, Debug)]
pub struct RemoteLogReader {
    pub storage: Arc<RemoteStorage>,
    pub manifest: Arc<Manifest>,
}

impl RemoteLogReader {
    /// The first batches within the limits; `None` if there are none. Prefetches up to `until`. It is ready at the first
    /// poll if all that it needs is cached.
    pub async fn load(
        &self,
        limits: &BatchLimits,
        until: Offset,
    ) -> Result<Option<LoadedBatches>, StoreError> {
        let Some(place) = self.locate(limits.offsets.start).await? else { return Ok(None) };
        let storage = &self.storage;
        let cursor = storage.cursors.begin_read(&self.manifest, limits.offsets.start);
        let requested =
            count(limits.bytes_max).min(storage.chunks.free_bytes() / FREE_CACHE_DIVISOR);
        let bytes = cursor.read_ahead.saturating_add(requested);
        let lookup = place.lookup(cursor, bytes);
        let (offsets, in_chunk) =
            (place.chunk.end_offset..until, place.chunk.range().end - lookup.key.start);

        // `join` polls the read first. If it has to wait for space in the cache, prefetches would take that space, and
        // each retry would renew their hold.
        let read = storage.batches(place, lookup.clone());
        let prefetch = async {
            if storage.chunks.has(&lookup) {
                self.prefetch(offsets, bytes.saturating_sub(in_chunk), cursor.pause);
            }
        };
        futures_util::future::join(read, prefetch).await.0.map(Some)
    }

    /// The batches within the limits, from `first` and the cached ones after it, and the aborted transactions that
    /// overlap them.
    pub fn select(
        &self,
        first: LoadedBatches,
        limits: &BatchLimits,
    ) -> (Bytes, Vec<AbortedTransaction>) {
        let (download_bytes, mut next, mut left) =
            (first.download_bytes, Some(first), limits.clone());
        let (mut pieces, mut aborted, mut size, mut position) = (Vec::new(), Vec::new(), 0, None);
        while let Some(loaded) = next.take()
            && let Some((selected, end)) = select_batches(&loaded.batches, &left)
        {
            let listed = loaded.place.index.aborted.iter().chain(&self.manifest.cut_transactions);
            aborted.extend(listed.filter_map(|it| it.within(&(left.offsets.start..end))));
            size += selected.len();
            position = Some((
                loaded.place.segment_id,
                loaded.position.saturating_add(count(selected.end)),
            ));
            left = BatchLimits {
                offsets: end..left.offsets.end,
                bytes_max: limits.bytes_max.saturating_sub(size),
                first_batch: FirstBatch::Limited,
            };
            if selected.end == loaded.batches.len() {
                loaded.last_of.iter().for_each(|key| self.storage.chunks.release(key));
                next = (size < JOINED_BYTES_MAX)
                    .then(|| self.cached(end, Cursor { position, ..Cursor::default() }))
                    .flatten();
            }
            pieces.push(loaded.batches.slice(selected));
        }
        if size > 0 {
            self.storage.cursors.advance(
                &self.manifest,
                [limits.offsets.start, left.offsets.start],
                count(size),
                position,
            );
        }
        aborted.sort_by_key(|it| (it.first_offset, it.producer_id));
        aborted.dedup();
        match &pieces[..] {
            // A slice keeps its whole download in memory until the response is sent, so a small one is copied.
            [only] if size >= download_bytes / (2 * CHUNKS_PER_PART) => (only.clone(), aborted),
            pieces => (pieces.concat().into(), aborted),
        }
    }

    /// The size of the first batch of `first`, if [`Self::select`] would leave it out for lack of memory.
    pub fn too_large_first_batch(first: &LoadedBatches, limits: &BatchLimits) -> Option<usize> {
        too_large_first_batch(&first.batches, limits)
    }

    fn cached(&self, offset: Offset, cursor: Cursor) -> Option<LoadedBatches> {
        let place = self.prefetch_place(&self.prefetch_segment_from(offset)?, offset)?;
        let lookup = place.lookup(cursor, u64::MAX);
        Some(LoadedBatches::new(place, lookup.key.start, self.storage.chunks.cached(&lookup)?))
    }

    /// The first chunk with a batch that ends above `offset`.
    async fn locate(&self, mut offset: Offset) -> Result<Option<Place>, StoreError> {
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
            if let found @ Some(_) = Place::of(&self.manifest, &segment, index, offset) {
                return Ok(found);
            }
            // A former compaction has left a gap at the segment's end.
            offset = segment.end_offset;
        }
        Ok(None)
    }

    /// The first segment that ends above `offset`.
    pub async fn segment_from(&self, offset: Offset) -> Result<Option<Entry>, StoreError> {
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
        Ok(self
            .storage
            .pages
            .get(self.page_lookup(entry), |key| self.load_page(key, entry))
            .await?
            .1)
    }

    pub async fn index(&self, segment: &Entry) -> Result<Arc<SegmentIndex>, StoreError> {
        Ok(self
            .storage
            .indexes
            .get(self.index_lookup(segment), |key| self.load_index(key, segment))
            .await?
            .1)
    }

    /// Starts the loads of the first chunks of `offsets` that fit `bytes`, as far as the cached pages and indexes lead.
    /// Later reads continue it.
    fn prefetch(&self, offsets: Range<Offset>, bytes: u64, pause: Option<Duration>) -> Option<()> {
        let storage = &self.storage;
        let bytes = bytes.min(count(
            storage
                .config
                .chunk_bytes
                .saturating_mul(PREFETCH_CHUNKS.get())
                .min(storage.config.cache_bytes / 2),
        ));
        let load_bytes =
            bytes / count(storage.settings().reader_threads).clamp(2, PARALLEL_LOADS_MIN);
        let (loads, load_bytes) = match storage.settings().fetch_bytes_per_second_max {
            Some(quota) => {
                (THROTTLED_PREFETCH_LOADS_MAX, load_bytes.min(quota / THROTTLED_LOAD_DIVISOR))
            }
            None => (PREFETCH_LOADS_MAX.get(), load_bytes),
        };
        let (mut offset, mut left) = (offsets.start, bytes);
        for _ in 0..loads {
            (offset < offsets.end && left > 0).then_some(())?;
            let segment = self.prefetch_segment_from(offset)?;
            let Some(place) = self.prefetch_place(&segment, offset) else {
                (offset, left) = (segment.end_offset, left.saturating_sub(segment.size));
                continue;
            };
            let start = Some(place.chunk.position).filter(|_| place.chunk.size <= left)?;
            let last_before = |end| {
                place.chunks().take_while(|it| it.range().end <= end).last().unwrap_or(place.chunk)
            };
            let lookup =
                place.whole(last_before(start.saturating_add(load_bytes)).range().end, pause);
            let (end, _) = storage.chunks.prefetch(&lookup, |key| storage.download(&place, key))?;
            (offset, left) = (last_before(end).end_offset, left.saturating_sub(end - start));
        }
        Some(())
    }

    fn prefetch_place(&self, segment: &Entry, offset: Offset) -> Option<Place> {
        let (_, index) = self
            .storage
            .indexes
            .prefetch(&self.index_lookup(segment), |key| self.load_index(key, segment))?;
        Place::of(&self.manifest, segment, index?, offset)
    }

    fn prefetch_segment_from(&self, offset: Offset) -> Option<Entry> {
        match self.manifest.locations_from(offset).next()? {
            Location::Segment(segment) => Some(segment),
            Location::Page(entry) => {
                let (_, page) = self
                    .storage
                    .pages
                    .prefetch(&self.page_lookup(&entry), |key| self.load_page(key, &entry))?;
                page?.segments_from(offset).first().copied()
            }
        }
    }

    fn page_lookup(&self, entry: &Entry) -> Lookup {
        let key = self.manifest.directory_of(entry).page(entry.start_offset, entry.id);
        Lookup::of_object(key, entry.segment_count.saturating_mul(count(size_of::<Entry>())))
    }

    fn index_lookup(&self, segment: &Entry) -> Lookup {
        Lookup::of_object(
            self.manifest.directory_of(segment).aux(segment.start_offset, segment.id),
            segment.index_size,
        )
    }

    fn load_page(
        &self,
        key: &CacheKey,
        entry: &Entry,
    ) -> impl Future<Output = Result<Arc<Page>, StoreError>> + use<> {
        let id = entry.id;
        Arc::clone(&self.storage).read(key.object.clone(), None, move |bytes| {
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
        Arc::clone(&self.storage).read(
            key.object.clone(),
            Some(0..segment.index_size),
            move |bytes| {
                let index: SegmentIndex = unseal(&bytes)?;
                (index.id == id).then(|| Arc::new(index)).ok_or_else(misplaced)
            },
        )
    }
}

fn misplaced() -> Damaged {
    Damaged("it has the content of another key".to_owned())
}

impl RemoteStorage {
    /// The producer state for a log that starts after a remote segment.
    pub async fn producer_snapshot(
        self: &Arc<Self>,
        SnapshotLocation { key, position, size, is_inherited, forgets_transactional }: SnapshotLocation,
    ) -> Result<Box<dyn ProducerState>, StoreError> {
        let decode = |bytes: Bytes| {
            EncodedSnapshot::verify(bytes)
                .ok_or_else(|| Damaged("its producer snapshot fails its CRC".to_owned()))
        };
        let range = position..position.saturating_add(size);
        let producers = Arc::clone(self).read(key, Some(range), decode).await?;

        if is_inherited {
            return Ok(Box::new(producers.open_entries()));
        }
        if forgets_transactional {
            let entries: Vec<_> = producers.entries().filter_map(forget_transactional).collect();
            return Ok(Box::new(entries));
        }
        Ok(Box::new(producers))
    }

    /// Reads a page, an index or a snapshot. They are small, and do not queue behind the downloads of batches.
    async fn read<T>(
        self: Arc<Self>,
        key: String,
        range: Option<Range<u64>>,
        decode: impl Fn(Bytes) -> Result<T, Damaged>,
    ) -> Result<T, StoreError> {
        let _slot = self.metadata_readers.acquire(METADATA_READS_MAX).await;
        self.bucket.get(&key, range, decode).await
    }
}
