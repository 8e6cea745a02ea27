//! Checks the batches of one partition in a Fetch response, and selects those of a range of offsets. No I/O.

use std::ops::Range;

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset,
    records::{BatchHeader, HEADER_SIZE, validate},
};
use replica::copied_batches::{OFFSET_MAX, Unusable, fill_in_epochs, parse};

use super::Fault;

/// Whole batches with valid CRCs and rising offsets.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) bytes: Bytes,
    pub(super) headers: Vec<BatchHeader>,
    /// Whether a batch beyond the range follows, which shows that the range has no further one.
    pub(super) is_exhaustive: bool,
}

impl Fetched {
    /// Selects the batches that overlap `offsets`.
    pub(super) fn select(records: &Bytes, offsets: Range<Offset>) -> Result<Self, Fault> {
        let invalid = |detail: String| {
            Fault::Transient(format!("the leader has returned an invalid batch: {detail}"))
        };
        let from = offsets.start;
        let all = parse(records).map_err(|unusable| match unusable {
            Unusable::OldFormat(magic) => Fault::Lasting(format!(
                "offset {from} is in message format v{magic}, and a backup holds only v2"
            )),
            Unusable::OffsetTooHigh => Fault::Lasting(format!("an offset exceeds {OFFSET_MAX}")),
            Unusable::Malformed(error) => invalid(format!("offset {from}: {error}")),
        })?;
        if let Some(pair) = all.windows(2).find(|pair| pair[1].base_offset < pair[0].next_offset())
        {
            return Err(invalid(format!("the offsets fall after {}", pair[0].last_offset())));
        }

        let skipped = all.partition_point(|header| header.next_offset() <= from);
        let end = all.partition_point(|header| header.base_offset < offsets.end).max(skipped);
        let headers = all[skipped..end].to_vec();
        let first_byte: usize = all[..skipped].iter().map(BatchHeader::size_in_bytes).sum();

        let mut position = first_byte;
        for header in &headers {
            let batch = &records[position..position + header.size_in_bytes()];
            validate(batch)
                .map_err(|error| invalid(format!("offset {}: {error}", header.base_offset)))?;
            position += batch.len();
        }
        Ok(Self {
            bytes: records.slice(first_byte..position),
            headers,
            is_exhaustive: end < all.len(),
        })
    }

    /// Whether the response says nothing about the range. A size limit, a quota or tiered storage can cause that, so
    /// it is no evidence of compaction.
    pub(super) fn is_silent(&self) -> bool {
        self.headers.is_empty() && !self.is_exhaustive
    }

    pub(super) fn record_count(&self) -> i64 {
        self.headers.iter().map(|header| i64::from(header.record_count)).sum()
    }

    pub(super) fn remove_first(&mut self) {
        self.bytes = self.bytes.slice(self.headers.remove(0).size_in_bytes()..);
    }

    /// Fills in missing leader epochs, and refuses falling ones, as a restore would.
    pub(super) fn check_epochs(&mut self, mut previous: LeaderEpoch) -> Result<(), Fault> {
        if let Some(patched) = fill_in_epochs(&self.bytes, &mut self.headers, previous) {
            self.bytes = patched.into();
        }

        for header in &self.headers {
            let (epoch, offset) = (header.partition_leader_epoch, header.base_offset);
            if epoch < previous {
                return Err(Fault::Lasting(format!(
                    "the leader epoch falls from {previous} to {epoch} at offset {offset}"
                )));
            }
            previous = epoch;
        }
        Ok(())
    }

    /// The bytes of the last batch's header. They are copied, so that they do not keep the response in memory.
    pub(super) fn last_header(&self) -> Bytes {
        self.headers.last().map_or_else(Bytes::new, |last| {
            let position = self.bytes.len() - last.size_in_bytes();
            Bytes::copy_from_slice(&self.bytes[position..position + HEADER_SIZE])
        })
    }
}
