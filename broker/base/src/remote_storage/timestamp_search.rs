//! Finding remote records by timestamp. The largest timestamps in the manifest, the pages and the indexes lead to
//! one chunk, so a search reads nothing of the segments that cannot match.

use protocol::{Offset, Timestamp, bug};
use storage::TimestampOffset;
use tiering::{Entry, Location, StoreError};

use super::{LoadedChunk, RemoteLogReader};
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
                for (part, chunk) in index.chunks_from(start) {
                    if chunk.max_timestamp < timestamp {
                        continue;
                    }
                    let chunk = self.chunk(&segment, &index, part, chunk).await?;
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
        let Some((part, chunk)) = chunks.next() else { return Ok(max) };
        max = chunks.map(|(_, chunk)| chunk.max_timestamp).fold(max, Timestamp::max);
        if chunk.max_timestamp > max {
            let chunk = self.chunk(first, &index, part, chunk).await?;
            max = max.max(
                decompress(chunk, move |batches| tiering::max_timestamp(batches, start)).await,
            );
        }
        Ok(max)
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
    chunk: LoadedChunk,
    search: impl FnOnce(&[u8]) -> T + Send + 'static,
) -> T {
    chunk.release();
    blocking::spawn(move || search(&chunk.batches))
        .await
        .expect("a timestamp search does not panic")
}
