//! The records of a fetch, with the aborted transactions that a `read_committed` consumer needs to
//! filter them. Both are located under one hold of the partition lock, so that they match even if
//! compaction replaces the segments, and both are read outside it.

use std::{ops::Range, sync::Arc};

use base::{config::BrokerConfig, runtime::blocking};
use protocol::{ErrorCode, Offset, api::fetch::AbortedTransaction, bug, records::Batches};
use storage::{AbortedLookup, AbortedTxn, Fetched, Slice, ZeroCopy, ZeroCopyTerms};

use super::read_ahead::ReadAhead;
use crate::partition::{
    FetchIsolation, Partition, ReadSpec, RemoteRead, StateGuard, StoredBatches,
};

/// The ways in which a fetch may avoid copying and verifying batches again.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadShortcuts {
    /// The size from which batches stay in their file; `None` if they never do.
    zero_copy_bytes_min: Option<usize>,
    /// Whether a follower gets uncommitted batches from memory.
    uses_unreplicated: bool,
}

impl ReadShortcuts {
    pub fn new(config: &BrokerConfig, connection_sends_files: bool) -> Self {
        if config.fetch_verifies_every_read {
            return Self::default();
        }
        Self {
            zero_copy_bytes_min: connection_sends_files.then_some(config.fetch_zero_copy_bytes_min),
            uses_unreplicated: true,
        }
    }
}

/// Records that are located but not read yet.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "it lives briefly, and a box would cost each read")]
pub enum LocatedRecords {
    InLog(SliceRead),
    InMemory(StoredBatches),
    Remote(Box<RemoteRead>),
}

/// A read of the log.
#[derive(Debug)]
pub struct SliceRead {
    slice: Slice,
    /// Set for `read_committed`.
    aborted: Option<AbortedLookup>,
    is_for_follower: bool,
    /// The job that verifies these batches, if the previous fetch has started one.
    read_ahead: Option<Box<ReadAhead>>,
}

/// Batches as stored.
#[derive(Debug, Default)]
pub struct Records {
    pub batches: StoredBatches,
    /// For `read_committed`, the aborted transactions that overlap the batches.
    pub aborted: Vec<AbortedTransaction>,
}

impl Partition {
    /// Locates the records of `spec` within `offsets`.
    pub(crate) fn locate_records(
        &self,
        state: &mut StateGuard<'_>,
        spec: &ReadSpec,
        mut offsets: Range<Offset>,
    ) -> Result<LocatedRecords, ErrorCode> {
        let first = spec.first_batch;
        if let Some(read) = state.locate_remote(spec, &mut offsets, first)? {
            return Ok(LocatedRecords::Remote(read));
        }
        let is_for_follower = spec.isolation == FetchIsolation::LogEnd;
        if is_for_follower
            && spec.shortcuts.uses_unreplicated
            // That bug lets a damaged write reach the followers, so they must read the log.
            && !bug!(FollowerSkipsCrcCheck)
            && let Some(batches) = state.unreplicated.read(&offsets, spec.bytes_max, first)
        {
            return Ok(LocatedRecords::InMemory(batches));
        }
        let is_filtered = spec.isolation == FetchIsolation::ReadCommitted;
        if is_filtered {
            offsets.end = state
                .log
                .decided_end(&offsets)
                .map_err(|error| state.handle_storage_error(&error))?;
        }
        let located = state.log.locate(offsets.start, spec.bytes_max, offsets.end, first);
        let mut slice = located.map_err(|error| state.handle_storage_error(&error))?;

        let aborted = is_filtered.then(|| state.log.locate_aborted(&slice.offsets()));
        // Without a verified index, the batches' headers show whether the read needs one.
        if let Some(bytes_min) = spec.shortcuts.zero_copy_bytes_min
            && aborted.as_ref().is_none_or(AbortedLookup::is_verified)
        {
            let high_watermark = state.replica.high_watermark();
            let conditions = ZeroCopy { bytes_min, high_watermark, is_for_follower };
            state.log.allow_zero_copy(&mut slice, conditions);
        }
        let read_ahead =
            state.read_ahead.take_if(|it| it.from == offsets.start && !is_for_follower);
        Ok(LocatedRecords::InLog(SliceRead { slice, aborted, is_for_follower, read_ahead }))
    }

    /// Continues a consumer's read in `offsets`, which end at the bound of its first read.
    pub async fn read_more(
        self: &Arc<Self>,
        spec: &ReadSpec,
        offsets: Range<Offset>,
    ) -> Result<Records, ErrorCode> {
        let located = {
            let mut state = self.state();
            // The log may have been truncated or deleted from since the first read.
            let bounds = state.replica.read_bounds(spec.isolation);
            if bounds.check(offsets.start).is_err() {
                return Ok(Records::default());
            }
            self.locate_records(&mut state, spec, offsets.start..offsets.end.min(bounds.up_to))?
        };
        self.read_records(located).await
    }

    /// Reads located records: inline from the page cache, otherwise on the blocking pool.
    pub async fn read_records(
        self: &Arc<Self>,
        located: LocatedRecords,
    ) -> Result<Records, ErrorCode> {
        match located {
            LocatedRecords::InMemory(batches) => Ok(Records { batches, aborted: Vec::new() }),
            LocatedRecords::Remote(read) => Box::pin(self.read_remote(&read)).await,
            LocatedRecords::InLog(read) => match self.read_log(read).await {
                // Local retention has deleted the segment meanwhile. The next read finds its copy.
                Err(ErrorCode::OffsetOutOfRange) if self.is_tiered() => Ok(Records::default()),
                read => read,
            },
        }
    }

    async fn read_log(&self, read: SliceRead) -> Result<Records, ErrorCode> {
        let SliceRead { slice, aborted, is_for_follower, read_ahead } = read;
        let from = slice.offsets().start;
        let batches = self.fetch_slice(slice, is_for_follower, read_ahead).await?;
        let aborted = match (aborted, &batches) {
            (Some(lookup), StoredBatches::Buffer(bytes)) if !lookup.is_verified() => {
                let mut batches = Batches::new(bytes).map_while(Result::ok);
                if batches.any(|(header, _)| header.attributes.is_transactional()) {
                    // The consumer fetches again, and gets the batches once the index is verified.
                    self.state().log.verify_for(&lookup);
                    self.request_work();
                    return Ok(Records::default());
                }
                None
            }
            (aborted, _) => aborted,
        };

        let Some(lookup) = aborted else { return Ok(Records { batches, aborted: Vec::new() }) };
        let Some(next_offset) = batches.next_offset() else {
            return Ok(Records { batches, aborted: Vec::new() });
        };
        let offsets = from..next_offset;
        let (found, lookup) = match lookup.find_cached(&offsets).transpose() {
            Some(found) => (found, lookup),
            None => {
                let finding = blocking::spawn(move || (lookup.find(&offsets), lookup));
                finding.await.expect("a transaction index lookup does not panic")
            }
        };

        if lookup.is_outdated() {
            return Ok(Records::default());
        }
        let found = found.map_err(|error| self.handle_read_error(&error, from))?;
        let describe = |AbortedTxn { producer_id, first_offset, .. }| AbortedTransaction {
            producer_id,
            first_offset,
        };
        Ok(Records { batches, aborted: found.into_iter().map(describe).collect() })
    }

    async fn fetch_slice(
        &self,
        slice: Slice,
        is_for_follower: bool,
        read_ahead: Option<Box<ReadAhead>>,
    ) -> Result<StoredBatches, ErrorCode> {
        let from = slice.offsets().start;
        let was_cold = match read_ahead {
            Some(read_ahead) => read_ahead.finish().await,
            None => false,
        };

        // If these batches had to come from the device, the next ones probably do too.
        // `next_terms` is then set for a consumer, to read them ahead.
        let (fetched, next_terms) = match slice.fetch_cached().transpose() {
            Some(fetched) => (fetched, was_cold.then(|| slice.zero_copy_terms()).flatten()),
            None => {
                let fetch = move || {
                    let fetched = slice.fetch();
                    let is_cold = was_cold || matches!(fetched, Ok(Fetched::Bytes(_)));
                    let terms = (is_cold && !is_for_follower).then(|| slice.zero_copy_terms());
                    (fetched, terms.flatten(), slice.compare_indexes())
                };

                // Producers wait for followers, so those never queue behind consumers.
                let fetching = if is_for_follower {
                    blocking::spawn(fetch)
                } else {
                    self.log_dir.consumer_reads.start(fetch).await
                };
                let (fetched, terms, compared) =
                    fetching.await.expect("reading a slice does not panic");

                // A damaged index calls for a rebuild, but does not invalidate these batches.
                if let Err(error) = compared {
                    self.state().handle_storage_error(&error);
                }
                (fetched, terms)
            }
        };
        let fetched = fetched.map_err(|error| self.handle_read_error(&error, from))?;
        let batches = StoredBatches::from(fetched);

        // Reading ahead pays only for reads that are large enough to be sent from the file.
        if let Some(ZeroCopyTerms { bytes_max, conditions }) = next_terms
            && batches.size_in_bytes() >= conditions.bytes_min
            && let Some(next_offset) = batches.next_offset()
        {
            self.read_ahead(next_offset, bytes_max, conditions);
        }
        Ok(batches)
    }
}
