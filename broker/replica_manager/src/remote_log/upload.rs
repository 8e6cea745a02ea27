//! The copy of one segment, a part at a time. A part whose write has failed is read and written again under the same
//! key, with the same bytes.

use std::ops::Range;

use base::{metrics::count, remote_storage::Turn};
use bytes::Bytes;
use protocol::{Offset, Timestamp, bug, sometimes};
use storage::SegmentSummary;
use tiering::{
    BatchDigest, CHUNKS_PER_PART, Directory, Entry, Manifest, ObjectId, SegmentIndex, seal,
};
use tokio::sync::SemaphorePermit;

use super::{Context, Failure};

/// A copy in progress.
#[derive(Debug)]
pub(super) struct Upload {
    offsets: Range<Offset>,
    retention_timestamp: Timestamp,
    /// Has the chunks of the parts that are stored.
    index: SegmentIndex,
    snapshot: Bytes,
    /// The size of the local segment.
    size: u64,
    /// The next part's turn under the copy quota.
    turn: Option<Turn>,
    /// Set with the last part.
    last_batch: Option<BatchDigest>,
}

impl Upload {
    /// Starts the copy of a segment's batches from the tiered offset on. An earlier leader has copied the rest.
    pub(super) async fn begin(
        context: &Context,
        segment: &SegmentSummary,
        from: Offset,
    ) -> Result<Self, Failure> {
        let offsets = from..segment.offsets.end;
        let (aborted, snapshot) =
            context.partition.read_transactions_for_copy(&context.term, offsets.clone()).await?;
        sometimes!("an upload starts");
        let index = SegmentIndex::new(context.next_id()?, &aborted);
        // The age is unknown after a repair, until the next round has read it.
        let retention_timestamp = match segment.retention_timestamp {
            Timestamp(i64::MAX) => context.manager.cluster.clock.stamp_time(),
            known => known.max(segment.arrived_at),
        };
        Ok(Self {
            offsets,
            retention_timestamp,
            index,
            snapshot,
            size: segment.size,
            turn: None,
            last_batch: None,
        })
    }

    pub(super) fn id(&self) -> ObjectId {
        self.index.id
    }

    pub(super) fn start_offset(&self) -> Offset {
        self.offsets.start
    }

    /// Stores the next part. After the last one it also stores the index, and returns the segment's entry.
    pub(super) async fn step(
        &mut self,
        context: &Context,
        directory: Directory<'_>,
    ) -> Result<Option<Entry>, Failure> {
        let _slot = self.admit(context).await?;
        let (index, chunks, is_last) = self.read_part(context).await?;
        let last_chunk = chunks.last().filter(|_| is_last);
        self.last_batch = last_chunk.and_then(|chunk| BatchDigest::of_each(chunk).last());

        let (start, id) = (self.offsets.start, index.id);
        let part = directory.part(start, id, self.index.chunks.len() / CHUNKS_PER_PART);
        let put_part =
            async { if chunks.is_empty() { Ok(()) } else { context.put(&part, chunks).await } };
        if !is_last {
            context.in_store(put_part).await?;
            self.index = index;
            sometimes!("an upload has stored a part of its segment");
            return Ok(None);
        }
        let (sealed, aux) = (seal(&index), directory.aux(start, id));
        let put_aux = context.put(&aux, vec![sealed.clone(), self.snapshot.clone()]);
        context.in_store(futures_util::future::try_join(put_part, put_aux)).await?;
        self.index = index;
        let chunks = self.index.chunks.iter();
        Ok(Some(Entry {
            id,
            start_offset: start,
            end_offset: self.offsets.end,
            size: chunks.clone().map(|chunk| chunk.size).sum(),
            segment_count: 1,
            max_timestamp: chunks.map(|chunk| chunk.max_timestamp).max().unwrap_or(Timestamp(-1)),
            retention_timestamp: self.retention_timestamp,
            index_size: count(sealed.len()),
            snapshot_size: count(self.snapshot.len()),
        }))
    }

    /// Applies the copy quota and the limit on concurrent copies. Neither keeps the leader from DeleteRecords.
    async fn admit<'a>(&mut self, context: &'a Context) -> Result<SemaphorePermit<'a>, Failure> {
        let (storage, manager) = (context.storage(), &context.manager);
        let settings = storage.settings();
        let left = self.size.saturating_sub(self.index.chunks.iter().map(|chunk| chunk.size).sum());
        let bytes = left.min(count(storage.config.chunk_bytes.saturating_mul(CHUNKS_PER_PART)));
        let rate = settings.copy_bytes_per_second_max;
        if let Some(pause) =
            self.turn.get_or_insert_with(|| manager.copy_pace.take_turn(bytes, rate)).pause(rate)
        {
            return Err(Failure::Wait(pause));
        }
        tokio::select! {
            biased;
            slot = manager.copiers.acquire(settings.copier_threads.min(storage.config.uploads_max)) => {
                self.turn = None;
                Ok(slot)
            }
            () = context.signals.wake.notified() => Err(Failure::TRANSIENT),
        }
    }

    /// Adds the stored segment to the manifest.
    pub(super) fn finish(self, entry: Entry, manifest: &mut Manifest) {
        let batches_end = self.index.chunks.last().map_or(Offset(0), |chunk| chunk.end_offset);
        manifest.append(entry, batches_end, &self.index.epochs);
        manifest.last_batch = self.last_batch;
        manifest.producer_id_max = manifest.producer_id_max.max(self.index.producer_id_max);
    }

    /// Reads the chunks of the next part. Returns the index with them, and whether they end the segment.
    async fn read_part(
        &self,
        context: &Context,
    ) -> Result<(SegmentIndex, Vec<Bytes>, bool), Failure> {
        let (mut index, mut chunks) = (self.index.clone(), Vec::new());
        let end = self.offsets.end.plus(-i64::from(bug!(CopyOmitsLastBatch)));
        let mut next = index.chunks.last().map_or(self.offsets.start, |chunk| chunk.end_offset);
        while next < end && chunks.len() < CHUNKS_PER_PART {
            let add = move |batches: Bytes| (index.add_chunk(&batches), index, batches);
            let bytes_max = context.storage().config.chunk_bytes;
            let (added, batches);
            (added, index, batches) =
                context.partition.read_for_copy(&context.term, next..end, bytes_max, add).await?;
            next = added.unwrap_or(end);
            chunks.extend(added.map(|_| batches));
        }
        Ok((index, chunks, next >= end))
    }
}
