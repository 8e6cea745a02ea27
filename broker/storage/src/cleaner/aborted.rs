//! Tells the cleaner which batches of a chunk belong to aborted transactions.

use std::collections::BTreeMap;

use protocol::{Offset, ProducerId, records::BatchHeader};

use super::segment_reader::StoredBatch;
use crate::{AbortedLookup, AbortedTxn, Error};

/// The aborted transactions that overlap a chunk of batches, by producer and marker offset.
#[derive(Debug, Default)]
pub(super) struct AbortedInChunk(BTreeMap<(ProducerId, Offset), AbortedTxn>);

impl AbortedInChunk {
    /// Reads the transaction indexes, unless no batch is transactional. Blocks.
    pub(super) fn load(lookup: &AbortedLookup, batches: &[StoredBatch]) -> Result<Self, Error> {
        let headers = batches.iter().map(|batch| &batch.header);
        let mut transactional = headers.filter(|header| header.attributes.is_transactional());
        let Some(first) = transactional.next() else { return Ok(Self::default()) };
        let last = transactional.next_back().unwrap_or(first);
        let found = lookup.find(&(first.base_offset..last.next_offset()))?;
        Ok(Self(found.into_iter().map(|txn| ((txn.producer_id, txn.last_offset), txn)).collect()))
    }

    /// The aborted transaction that a batch or marker belongs to.
    pub(super) fn transaction_of(&self, header: &BatchHeader) -> Option<AbortedTxn> {
        let (_, next) = self.0.range((header.producer_id, header.base_offset)..).next()?;
        let is_member = header.attributes.is_transactional()
            && next.producer_id == header.producer_id
            && next.first_offset <= header.base_offset;
        is_member.then_some(*next)
    }
}
