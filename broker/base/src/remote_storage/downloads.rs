//! The downloads of a segment's batches, and their verification. A fast consumer gets several chunks with one request,
//! and a slow one a part of a chunk.

use std::{ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use protocol::{Offset, records::HEADER_SIZE};
use tiering::{
    Chunk, Damaged, Entry, Manifest, ObjectId, SegmentIndex, StoreError, batches_in_prefix,
};
use tokio::time::sleep;

use super::{
    RemoteStorage, Turn,
    cache::{CacheKey, Lookup},
    cursors::Cursor,
};
use crate::metrics::count;

/// The smallest download, as a fraction of its chunk.
const DOWNLOAD_DIVISOR_MAX: u64 = 64;

/// A download takes the rest of its chunk if that is less than this fraction of it, or less than these bytes.
const REST_DIVISOR: u64 = 8;
const REST_BYTES_MIN: u64 = 1024;

/// The place of an offset in the bucket.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) offset: Offset,
    pub(super) segment_id: ObjectId,
    pub(super) index: Arc<SegmentIndex>,
    object: String,
    part: usize,
    pub(super) chunk: Chunk,
    is_chunk_start: bool,
}

impl Place {
    /// `None` if the segment has no batch that ends above `offset`.
    pub(super) fn of(
        manifest: &Manifest,
        segment: &Entry,
        index: Arc<SegmentIndex>,
        offset: Offset,
    ) -> Option<Self> {
        let (part, chunk) = index.chunks_from(offset).next()?;
        let is_chunk_start = offset == segment.start_offset
            || index.chunks.binary_search_by_key(&offset, |it| it.end_offset).is_ok();
        let object = manifest.directory_of(segment).part(segment.start_offset, segment.id, part);
        Some(Self { offset, segment_id: segment.id, index, object, part, chunk, is_chunk_start })
    }

    /// This chunk, and the later ones of its object.
    pub(super) fn chunks(&self) -> impl Iterator<Item = Chunk> {
        self.index
            .chunks_from(self.offset)
            .map_while(|(part, chunk)| (part == self.part).then_some(chunk))
    }

    /// The lookup of this chunk, which also loads the later ones up to `end`.
    pub(super) fn whole(&self, end: u64, pause: Option<Duration>) -> Lookup {
        let Range { start, end: needed_end } = self.chunk.range();
        Lookup {
            key: CacheKey { object: self.object.clone(), start, end: end.max(needed_end) },
            needed_end,
            pause,
        }
    }

    /// The lookup of about `bytes` from the offset on. It takes the whole chunk if the batch's position is unknown.
    pub(super) fn lookup(&self, cursor: Cursor, bytes: u64) -> Lookup {
        let (mut lookup, chunk) = (self.whole(0, cursor.pause), self.chunk.range());
        let known = cursor
            .position
            .filter(|(id, at)| *id == self.segment_id && chunk.contains(at))
            .map(|(_, at)| at);
        if let Some(start) = self.is_chunk_start.then_some(chunk.start).or(known) {
            let bytes = bytes.max(self.chunk.size / DOWNLOAD_DIVISOR_MAX).max(count(HEADER_SIZE));
            if (chunk.end - start).saturating_sub(bytes)
                > (bytes / REST_DIVISOR).max(REST_BYTES_MIN)
            {
                lookup.key.end = start + bytes;
            }
            (lookup.key.start, lookup.needed_end) = (start, start.saturating_add(1));
        }
        lookup
    }
}

/// Verified batches of one chunk.
pub struct LoadedBatches {
    pub(super) place: Place,
    /// Their position in the object.
    pub(super) position: u64,
    pub(super) batches: Bytes,
    /// The size of the download that they keep in memory.
    pub(super) download_bytes: usize,
    /// The cache's entry, if they are its last ones.
    pub(super) last_of: Option<CacheKey>,
}

impl LoadedBatches {
    /// The part of a cache's entry from `position` to the end of the chunk.
    pub(super) fn new(place: Place, position: u64, (key, bytes): (CacheKey, Bytes)) -> Self {
        let batches = slice(&bytes, key.start, &(position..place.chunk.range().end));
        let is_last = key.start.saturating_add(count(bytes.len())) <= place.chunk.range().end;
        Self {
            place,
            position,
            batches,
            download_bytes: bytes.len(),
            last_of: is_last.then_some(key),
        }
    }
}

/// The part of `bytes`, which start at position `start`, that lies in `range`.
fn slice(bytes: &Bytes, start: u64, range: &Range<u64>) -> Bytes {
    let at = |position: u64| {
        usize::try_from(position.saturating_sub(start)).unwrap_or(usize::MAX).min(bytes.len())
    };
    bytes.slice(at(range.start)..at(range.end))
}

impl RemoteStorage {
    /// Ready at the first poll if the batches are cached.
    pub(super) async fn batches(
        self: &Arc<Self>,
        place: Place,
        lookup: Lookup,
    ) -> Result<LoadedBatches, StoreError> {
        let position = lookup.key.start;
        let entry = self.chunks.get(lookup, |key| self.download(&place, key)).await?;
        Ok(LoadedBatches::new(place, position, entry))
    }

    pub(super) fn download(
        self: &Arc<Self>,
        place: &Place,
        key: &CacheKey,
    ) -> impl Future<Output = Result<Bytes, StoreError>> + use<> {
        let (storage, place, range) = (Arc::clone(self), place.clone(), key.start..key.end);
        let key = key.clone();
        // Taken at once, so that a read precedes its prefetches.
        let mut turn = Some(self.fetch_turn(&range));

        async move {
            let whole = place.chunk.position..range.end.max(place.chunk.range().end);
            if range != whole {
                let batches = storage.download_prefix(&place, &key, turn.take()).await?;
                if place.index.has_batches(place.offset, &batches) {
                    return Ok(batches);
                }
                drop(batches);
                storage.chunks.grow(&key, whole.end).await;
            }

            let verify = |bytes: Bytes| {
                let mut chunks = place
                    .chunks()
                    .enumerate()
                    .take_while(|(n, it)| *n == 0 || it.position < whole.end);
                chunks
                    .try_for_each(|(_, it)| it.verify(&slice(&bytes, whole.start, &it.range())))?;
                Ok(slice(&bytes, whole.start, &(range.start..whole.end)))
            };
            storage.read_paced(&place, whole.clone(), turn, verify).await
        }
    }

    /// The whole batches in about the range of `key`, which lies within a chunk. They are not verified.
    async fn download_prefix(
        &self,
        place: &Place,
        key: &CacheKey,
        turn: Option<Turn>,
    ) -> Result<Bytes, StoreError> {
        let range = key.start..key.end;
        let bytes = self.read_paced(place, range.clone(), turn, Ok).await?;
        let end = range
            .start
            .saturating_add(count(batches_in_prefix(&bytes)))
            .min(place.chunk.range().end);
        if end <= range.end {
            return Ok(slice(&bytes, range.start, &(range.start..end)));
        }

        self.chunks.grow(key, end).await;
        Ok([bytes, self.read_paced(place, range.end..end, None, Ok).await?].concat().into())
    }

    fn fetch_turn(&self, range: &Range<u64>) -> Turn {
        self.fetch_pace
            .take_turn(range.end - range.start, self.settings().fetch_bytes_per_second_max)
    }

    /// Reads within the fetch quota and `remote.log.reader.threads`.
    async fn read_paced(
        &self,
        place: &Place,
        range: Range<u64>,
        turn: Option<Turn>,
        verify: impl Fn(Bytes) -> Result<Bytes, Damaged>,
    ) -> Result<Bytes, StoreError> {
        let turn = turn.unwrap_or_else(|| self.fetch_turn(&range));
        while let Some(pause) = turn.pause(self.settings().fetch_bytes_per_second_max) {
            sleep(pause).await;
        }
        let _slot = self.readers.acquire(self.settings().reader_threads).await;
        self.bucket.get(&place.object, Some(range), verify).await
    }
}
