//! Reads a partition's log for a share-partition, and finds the batches that can be delivered.

use std::ops::Range;

use bytes::Bytes;
use coordinator::share::LogBatch;
use protocol::{
    ErrorCode, Offset, api::fetch::AbortedTransaction, fetching::AbortedTransactions,
    records::Batches,
};
use replica_manager::partition::{FetchIsolation, OwnRead};

use super::SharePartitionHandle;

/// Whole batches, from the one that contains the requested offset.
#[derive(Debug, Default)]
pub(crate) struct LogRead {
    pub(super) bytes: Bytes,
    pub(super) batches: Vec<LogBatch>,
    /// The position of each batch in `bytes`.
    pub(super) positions: Vec<Range<usize>>,
}

impl LogRead {
    /// A ShareFetch response has no list of aborted transactions, so the broker filters their batches,
    /// as a consumer would.
    pub(crate) fn new(bytes: Bytes, aborted: Vec<AbortedTransaction>) -> Self {
        let mut aborted = AbortedTransactions::new(aborted);
        let (mut batches, mut positions, mut position) = (Vec::new(), Vec::new(), 0);
        for (header, batch) in Batches::new(&bytes).map_while(Result::ok) {
            let (is_control, is_aborted) =
                (header.attributes.is_control(), aborted.covers(&header));
            batches.push(LogBatch {
                offsets: header.base_offset..header.next_offset(),
                is_deliverable: !is_control && !is_aborted && header.record_count > 0,
            });
            positions.push(position..position + batch.len());
            position += batch.len();
        }
        Self { bytes, batches, positions }
    }

    /// The bytes of each deliverable batch.
    pub(crate) fn deliverable(&self) -> impl Iterator<Item = &[u8]> {
        let batches = self.batches.iter().zip(&self.positions);
        batches.filter(|(batch, _)| batch.is_deliverable).map(|(_, at)| &self.bytes[at.clone()])
    }

    /// The offset after the last batch.
    pub(crate) fn end_offset(&self) -> Option<Offset> {
        self.batches.last().map(|batch| batch.offsets.end)
    }

    /// The batches from the one that contains `first` to the one that contains `last`.
    pub(super) fn slice(&self, first: Offset, last: Offset) -> Bytes {
        let position_of = |offset| {
            &self.positions[self.batches.partition_point(|batch| batch.offsets.end <= offset)]
        };
        self.bytes.slice(position_of(first).start..position_of(last).end)
    }
}

impl SharePartitionHandle {
    /// Reads at least one batch, if there is any. An offset outside of the log gives none.
    pub(super) async fn read(
        &self,
        offset: Offset,
        bytes_max: usize,
        isolation: FetchIsolation,
    ) -> Result<LogRead, ErrorCode> {
        let (bytes, aborted) = self
            .partition
            .read_batches(self.current_epoch()?, offset, bytes_max, isolation)
            .await?;
        Ok(LogRead::new(bytes, aborted))
    }

    /// Like [`Self::read`], without waiting for the object store, and without a first batch above both
    /// size limits.
    pub(super) async fn try_read(
        &self,
        offset: Offset,
        bytes_max: usize,
        first_bytes_max: usize,
        isolation: FetchIsolation,
    ) -> Result<OwnRead, ErrorCode> {
        let epoch = self.current_epoch()?;
        self.partition.try_read_batches(epoch, offset, bytes_max, first_bytes_max, isolation).await
    }
}
