//! One partition's batches from a Fetch response, decoded lazily as records are returned.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use protocol::{
    LeaderEpoch, Offset, TopicPartition,
    fetching::AbortedTransactions,
    records::{Batch, BatchError, BatchHeader, Batches, HEADER_SIZE, RecordRef, Records, validate},
};

use super::{read_ahead::Reservation, record::ConsumerRecord};

/// A position between two records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FetchPosition {
    /// The offset of the next record.
    pub(super) offset: Offset,
    /// The leader epoch of the preceding record, or -1 if unknown.
    pub(super) epoch: LeaderEpoch,
}

impl FetchPosition {
    /// A position with an unknown leader epoch.
    pub(super) fn at(offset: Offset) -> Self {
        Self { offset, epoch: LeaderEpoch::default() }
    }
}

/// Fetched batches that have not been fully returned, like Kafka's `CompletedFetch`.
#[derive(Debug)]
pub(super) struct CompletedFetch {
    open: Option<OpenBatch>,
    /// The complete batches that are not yet decoded.
    rest: Bytes,
    aborted: AbortedTransactions,
    /// The position after the last batch, where the next fetch starts.
    end: FetchPosition,
    epochs: Vec<(LeaderEpoch, Offset)>,
    /// Counts the response against the read-ahead limit until dropped.
    _reservation: Arc<Reservation>,
}

impl CompletedFetch {
    /// Wraps the batches fetched at `from`. The first may start before it, and the last may be
    /// partial. Parses only the headers and does not verify checksums.
    ///
    /// # Errors
    /// If no complete batch extends past `from`.
    pub(super) fn new(
        from: FetchPosition,
        mut bytes: Bytes,
        aborted: AbortedTransactions,
        reservation: Arc<Reservation>,
    ) -> Result<Self, BatchError> {
        let (mut end, mut whole, mut failure) = (from, 0, None);
        let (mut batches, mut epochs) = (Batches::new(&bytes), Vec::new());
        while let Some(batch) = batches.next() {
            match batch {
                Ok((header, _)) => {
                    if header.next_offset() > end.offset {
                        if epochs.is_empty() || header.partition_leader_epoch != end.epoch {
                            epochs.push((header.partition_leader_epoch, end.offset));
                        }
                        end = end_of(&header);
                    }
                    whole = bytes.len() - batches.rest().len();
                }
                // After valid batches, ignore the error: the next fetch starts here and reports it.
                Err(error) => failure = Some(error),
            }
        }
        // A broker returns at least one complete batch, however large (KIP-74). Otherwise the
        // consumer could never make progress.
        if end == from {
            let missing = BatchError::Truncated { needed: HEADER_SIZE, left: bytes.len() - whole };
            return Err(failure.unwrap_or(missing));
        }
        bytes.truncate(whole);
        Ok(Self { open: None, rest: bytes, aborted, end, epochs, _reservation: reservation })
    }

    pub(super) fn end(&self) -> FetchPosition {
        self.end
    }

    /// The start of each run of batches with one leader epoch.
    pub(super) fn epochs(&self) -> &[(LeaderEpoch, Offset)] {
        &self.epochs
    }

    /// The size of the batches that are not yet decoded.
    pub(super) fn bytes(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.open.is_none() && self.rest.is_empty()
    }

    /// Appends records from `next` to `records` until it has `count_max` or none are left, and
    /// advances `next`. `batch_bytes_max` limits the decompressed size of a batch.
    ///
    /// # Errors
    /// If a batch is corrupt. `next` then points before the corrupt data.
    pub(super) fn take(
        &mut self,
        of: &TopicPartition,
        next: &mut FetchPosition,
        count_max: usize,
        batch_bytes_max: usize,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<(), BatchError> {
        while records.len() < count_max {
            if self.open.is_none() {
                if self.rest.is_empty() {
                    return Ok(());
                }
                self.open = self.open_next(next, batch_bytes_max)?;
            }
            if let Some(open) = &mut self.open
                && open.take(of, next, count_max, records)?
            {
                self.open = None;
            }
        }
        Ok(())
    }

    /// Decodes the next batch. Returns `None` for a control, aborted or already consumed batch.
    fn open_next(
        &mut self,
        next: &mut FetchPosition,
        limit: usize,
    ) -> Result<Option<OpenBatch>, BatchError> {
        let (header, batch) =
            Batches::new(&self.rest).next().expect("only complete batches are kept")?;
        let batch = self.rest.slice_ref(batch);
        self.rest.advance(batch.len());
        let is_aborted = self.aborted.covers(&header);
        if header.next_offset() <= next.offset {
            return Ok(None);
        }
        validate(&batch)?;
        if is_aborted || header.attributes.is_control() {
            *next = end_of(&header);
            return Ok(None);
        }
        let batch = Batch::decode_validated(header, &batch, limit)?;
        let records = batch.bytes().clone();
        Ok(Some(OpenBatch { header, records, left: header.record_count }))
    }
}

/// The records of one whole batch, or none for a control batch. `bytes_max` limits its decompressed
/// size.
pub(crate) fn decode_batch(
    of: &TopicPartition,
    header: BatchHeader,
    batch: &Bytes,
    bytes_max: usize,
) -> Result<Vec<ConsumerRecord>, BatchError> {
    validate(batch)?;
    let mut decoded = Vec::new();
    if !header.attributes.is_control() {
        let records = Batch::decode_validated(header, batch, bytes_max)?.bytes().clone();
        let mut open = OpenBatch { header, records, left: header.record_count };
        open.take(of, &mut FetchPosition::at(header.base_offset), usize::MAX, &mut decoded)?;
    }
    Ok(decoded)
}

fn end_of(header: &BatchHeader) -> FetchPosition {
    FetchPosition { offset: header.next_offset(), epoch: header.partition_leader_epoch }
}

/// A decoded batch whose records are being returned.
#[derive(Debug)]
struct OpenBatch {
    header: BatchHeader,
    /// The decompressed records that remain.
    records: Bytes,
    left: i32,
}

impl OpenBatch {
    /// Like [`CompletedFetch::take`]. Returns whether the batch is exhausted.
    fn take(
        &mut self,
        of: &TopicPartition,
        next: &mut FetchPosition,
        count_max: usize,
        to: &mut Vec<ConsumerRecord>,
    ) -> Result<bool, BatchError> {
        let Self { header, records, left } = self;
        let mut refs = Records::new(records, *left);
        while to.len() < count_max {
            let Some(record) = refs.next() else {
                *next = end_of(header);
                return Ok(true);
            };
            let record = record?;
            *left -= 1;
            let delta = record.offset_delta;
            if !(0..=header.last_offset_delta).contains(&delta) {
                return Err(BatchError::Record("its offset is outside of its batch"));
            }
            let offset = header.base_offset.plus(i64::from(delta));
            if offset >= next.offset {
                to.push(to_consumer_record(of, header, offset, records, &record));
                *next =
                    FetchPosition { offset: offset.plus(1), epoch: header.partition_leader_epoch };
            }
        }
        let read = records.len() - refs.rest().len();
        records.advance(read);
        Ok(false)
    }
}

/// Builds a record that shares its batch's memory.
fn to_consumer_record(
    of: &TopicPartition,
    header: &BatchHeader,
    offset: Offset,
    records: &Bytes,
    record: &RecordRef<'_>,
) -> ConsumerRecord {
    let share = |bytes: &[u8]| records.slice_ref(bytes);
    let headers = record.headers();
    ConsumerRecord {
        partition: of.clone(),
        offset,
        leader_epoch: header.partition_leader_epoch,
        timestamp: header.timestamp(record.timestamp_delta),
        timestamp_type: header.attributes.timestamp_type(),
        key: record.key.map(share),
        value: record.value.map(share),
        headers: headers
            .map(|(key, value)| (String::from_utf8_lossy(key).into_owned(), value.map(share)))
            .collect(),
    }
}

#[cfg(test)]
mod tests;
