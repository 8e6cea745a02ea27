//! Filtering of aborted transactions for `read_committed` consumers.

use std::{collections::BTreeSet, iter::Peekable};

use protocol::{ProducerId, api::fetch::AbortedTransaction, records::BatchHeader};

use crate::offsets::Isolation;

/// The aborted transactions of a Fetch response, sorted by first offset. Each lasts until its
/// producer's next marker.
#[derive(Debug)]
pub(super) struct AbortedTransactions {
    isolation: Isolation,
    upcoming: Peekable<std::vec::IntoIter<AbortedTransaction>>,
    open: BTreeSet<ProducerId>,
}

impl AbortedTransactions {
    pub(super) fn new(isolation: Isolation, mut transactions: Vec<AbortedTransaction>) -> Self {
        transactions.sort_by_key(|transaction| transaction.first_offset);
        Self { isolation, upcoming: transactions.into_iter().peekable(), open: BTreeSet::new() }
    }

    /// Whether a batch belongs to an aborted transaction. Must be called for every batch, in order.
    pub(super) fn covers(&mut self, batch: &BatchHeader) -> bool {
        if self.isolation == Isolation::ReadUncommitted {
            return false;
        }
        let last_offset = batch.last_offset();
        while let Some(started) = self.upcoming.next_if(|next| next.first_offset <= last_offset) {
            self.open.insert(started.producer_id);
        }
        if !batch.attributes.is_transactional() {
            return false;
        }
        if batch.attributes.is_control() {
            // A producer has one open transaction at a time, so its next marker ends this one.
            return self.open.remove(&batch.producer_id);
        }
        self.open.contains(&batch.producer_id)
    }
}
