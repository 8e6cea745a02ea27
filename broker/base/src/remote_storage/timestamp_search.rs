//! Finding remote records by timestamp. The largest timestamps in the manifest, the pages and the indexes lead to
//! one chunk, so a search reads nothing of the segments that cannot match.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{Offset, Timestamp, bug};
use storage::TimestampOffset;
use tiering::{Chunk, Damaged, Entry, Location, SegmentIndex, StoreError};

use super::{RemoteLogReader, downloads::Place};
use crate::runtime::blocking;

impl RemoteLogReader {
    /// The first record with at least this timestamp, in the segments that start below `local_start`.
    pub async fn first_at_or_after(
        &self,
        timestamp: Timestamp,
        local_start: Offset,
    ) -> Result<Option<TimestampOffset>, StoreError> {
        let start =
            if bug!(RemoteSearchIgnoresLogStart) { Offset(0) } else { self.manifest.start_offset };
        let may_match =
            |entry: &Entry| entry.start_offset < local_start && entry.max_timestamp >= timestamp;
        for location in self.manifest.locations_from(start) {
            for segment in self.segments_in(location, may_match).await? {
                let index = self.index(&segment).await?;
                for (_, chunk) in index.chunks_from(start) {
                    if chunk.max_timestamp < timestamp {
                        continue;
                    }
                    let chunk = self.chunk(&segment, &index, chunk).await?;
                    let search =
                        move |batches: &[u8]| tiering::first_at_or_after(batches, start, timestamp);
                    if let Some(found) = decompress(chunk, search).await {
                        return Ok(Some(found));
                    }
                }
            }
        }
        Ok(None)
    }

    /// The largest timestamp in the segments that start below `local_start`, or `floor` if that is larger.
    pub async fn max_timestamp(
        &self,
        floor: Timestamp,
        local_start: Offset,
    ) -> Result<Timestamp, StoreError> {
        let start = self.manifest.start_offset;
        let mut locations = self.manifest.locations_from(start);
        // Only the first entry at each level may count records below the log start offset.
        let Some(first) = locations.next() else { return Ok(floor) };
        let later = locations.map(|(Location::Page(entry) | Location::Segment(entry))| entry);
        let later = later.take_while(|entry| entry.start_offset < local_start);
        let mut max = later.map(|entry| entry.max_timestamp).fold(floor, Timestamp::max);

        let segments = self.segments_in(first, |entry| entry.max_timestamp > max).await?;
        let Some((first, later)) = segments.split_first() else { return Ok(max) };
        max = later.iter().map(|entry| entry.max_timestamp).fold(max, Timestamp::max);
        if first.max_timestamp <= max {
            return Ok(max);
        }
        let index = self.index(first).await?;
        let mut chunks = index.chunks_from(start);
        let Some((_, chunk)) = chunks.next() else { return Ok(max) };
        max = chunks.map(|(_, chunk)| chunk.max_timestamp).fold(max, Timestamp::max);
        if chunk.max_timestamp > max {
            let chunk = self.chunk(first, &index, chunk).await?;
            max = max.max(
                decompress(chunk, move |batches| tiering::max_timestamp(batches, start)).await,
            );
        }
        Ok(max)
    }

    /// The batches of a chunk, which the cache need not keep.
    async fn chunk(
        &self,
        segment: &Entry,
        index: &Arc<SegmentIndex>,
        chunk: Chunk,
    ) -> Result<Bytes, StoreError> {
        let place =
            Place::of(&self.manifest, segment, Arc::clone(index), chunk.end_offset.plus(-1));
        let place = place.ok_or_else(|| Damaged("its chunks do not ascend".to_owned()))?;
        let lookup = place.whole(0, None);
        let loaded = self.storage.batches(place, lookup).await?;
        loaded.last_of.iter().for_each(|key| self.storage.chunks.release(key));
        Ok(loaded.batches)
    }

    /// The wanted segments at a location. A page is read only if its summary is wanted.
    async fn segments_in(
        &self,
        location: Location,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Result<Vec<Entry>, StoreError> {
        Ok(match location {
            Location::Segment(segment) if is_wanted(&segment) => vec![segment],
            Location::Page(summary) if is_wanted(&summary) => {
                let page = self.page(&summary).await?;
                page.segments_from(self.manifest.start_offset)
                    .iter()
                    .copied()
                    .filter(is_wanted)
                    .collect()
            }
            Location::Segment(_) | Location::Page(_) => Vec::new(),
        })
    }
}

async fn decompress<T: Send + 'static>(
    chunk: Bytes,
    search: impl FnOnce(&[u8]) -> T + Send + 'static,
) -> T {
    blocking::spawn(move || search(&chunk)).await.expect("a timestamp search does not panic")
}
