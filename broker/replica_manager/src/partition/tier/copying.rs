//! The local log's side of the leader's task: its segments, the reads for a copy, and local retention.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use metadata::config::TopicConfig;
use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp, bug};
use replica::{DropReason, Operation, Refusal, Term};
use storage::{AbortedTxn, FirstBatch, Log, SegmentSummary};

use crate::partition::{Partition, PartitionState, StateGuard};

/// The leader's local log at one moment.
#[derive(Debug)]
pub(crate) struct LocalState {
    pub(crate) segments: Vec<SegmentSummary>,
    pub(crate) last_stable_offset: Offset,
    /// The highest offset of a DeleteRecords request.
    pub(crate) requested_start: Offset,
    pub(crate) config: Arc<TopicConfig>,
}

impl Partition {
    /// Locks the state, if the replica may upload in `term`.
    fn uploading(&self, term: &Term) -> Result<StateGuard<'_>, Refusal> {
        let state = self.state();
        state.replica.tier_in(term)?;
        state.replica.admit(Operation::Upload).map(|()| state)
    }

    /// Errors: as for a produce request.
    pub(crate) async fn local_state(&self, term: &Term) -> Result<LocalState, ErrorCode> {
        if self.state().log.age_lookup_for_tiering().is_some() {
            let _maintenance = self.maintenance_lock.lock().await;
            // A segment whose age cannot be read counts as recent.
            let _logged = self.with_segment_ages(Log::age_lookup_for_tiering, |_| Ok(())).await;
        }
        let state = self.uploading(term)?;
        Ok(LocalState {
            requested_start: state.replica.tier_in(term)?.requested_start(),
            segments: state.log.segment_summaries(),
            last_stable_offset: state.replica.last_stable_offset(),
            config: Arc::clone(&state.config),
        })
    }

    /// See [`Log::is_retention_lowered`].
    pub(crate) fn is_retention_lowered(&self) -> bool {
        self.state().log.is_retention_lowered()
    }

    /// See [`Log::exclude_from_trash`].
    pub(crate) fn exclude_from_trash(&self, offset: Offset) {
        self.state().log.exclude_from_trash(offset);
    }

    /// See [`Log::keep_in_trash`].
    pub(crate) fn keep_in_trash(&self, offsets: Range<Offset>) {
        self.state().log.keep_in_trash(offsets);
    }

    /// The leader epoch of the local record before `offset`.
    pub(crate) fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.state().log.epoch_for_offset(offset.plus(-1))
    }

    /// Moves the local log's start offset towards `offset`. Followers follow, and retention deletes the files.
    pub(crate) fn advance_local_start(&self, term: &Term, offset: Offset) -> Result<(), ErrorCode> {
        Ok(self.state().drop_records(&DropReason::Uploaded(term.clone(), offset)).map(drop)?)
    }

    /// Closes the active segment if it still starts at `base_offset`, so that it can be copied.
    pub(crate) async fn roll_for_copy(
        self: &Arc<Self>,
        base_offset: Offset,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        let begin = move |state: &mut PartitionState| {
            let is_same = state.log.segment_base_offsets().last() == Some(base_offset);
            (is_same && state.replica.leader().is_ok()).then(|| state.begin_roll(now))?
        };
        Ok(self.roll(begin).await?)
    }

    /// The aborted transactions that overlap a closed segment's `offsets`, and the producer snapshot at its end.
    ///
    /// Errors: KAFKA_STORAGE_ERROR until a check has verified or rebuilt them.
    pub(crate) async fn read_transactions_for_copy(
        &self,
        term: &Term,
        offsets: Range<Offset>,
    ) -> Result<(Vec<AbortedTxn>, Bytes), ErrorCode> {
        let (lookup, snapshot) = {
            let mut state = self.uploading(term)?;
            let lookup = state.log.locate_aborted(&offsets);
            if !lookup.is_verified() {
                state.log.verify_for(&lookup);
                self.request_work();
                return Err(ErrorCode::KafkaStorageError);
            }
            (lookup, state.log.locate_snapshot(offsets.end))
        };
        let Range { start, end } = offsets;
        let read = move || Ok((lookup.find(&offsets)?, snapshot.run()?, lookup.is_outdated()));
        let read = self.on_pool(read).await?;
        match read.map_err(|error| self.handle_read_error(&error, start))? {
            (_, _, true) => Err(ErrorCode::ReplicaNotAvailable),
            (mut aborted, Some(snapshot), false) => {
                aborted
                    .retain(|it| it.last_offset < end || !bug!(RemoteAbortedListOmitsLaterMarkers));
                Ok((aborted, snapshot))
            }
            (_, None, false) => {
                self.state().log.rebuild_snapshot(end);
                self.request_work();
                Err(ErrorCode::KafkaStorageError)
            }
        }
    }

    /// Reads and verifies the first batches of `offsets`, and passes them to `digest` on the same thread of the
    /// blocking pool. There are none only if the rest of `offsets` is a gap.
    ///
    /// Errors: KAFKA_STORAGE_ERROR until damage in `offsets` is repaired.
    pub(crate) async fn read_for_copy<T: Send + 'static>(
        &self,
        term: &Term,
        offsets: Range<Offset>,
        bytes_max: usize,
        digest: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let slice = {
            let mut state = self.uploading(term)?;
            if state.holes().iter().any(|it| it.start < offsets.end && offsets.start < it.end) {
                return Err(ErrorCode::KafkaStorageError);
            }
            let located =
                state.log.locate(offsets.start, bytes_max, offsets.end, FirstBatch::Whole);
            located.map_err(|error| state.handle_storage_error(&error))?
        };
        let read =
            move || slice.read().map(|batches| (!slice.is_outdated()).then(|| digest(batches)));
        let read = self.on_pool(read).await?;
        read.map_err(|error| self.handle_read_error(&error, offsets.start))?
            .ok_or(ErrorCode::ReplicaNotAvailable)
    }
}
