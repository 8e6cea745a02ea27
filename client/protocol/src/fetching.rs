//! The rules that all senders of Fetch share: consumers, replicas, and a broker's own readers. Not public API.

use std::{collections::BTreeSet, iter::Peekable};

use crate::{ErrorCode, ProducerId, api::fetch::AbortedTransaction, records::BatchHeader};

/// The id and epoch of a fetch session's next request (KIP-227). Kafka's `FetchMetadata`.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchMetadata {
    /// 0 if there is no session.
    pub id: i32,
    /// 0 requests a new session, and closes the one with `id`.
    pub epoch: i32,
}

impl FetchMetadata {
    /// Whether the next request must list all partitions.
    pub fn is_full(self) -> bool {
        self.epoch == 0
    }

    /// Replaces the session, after a lost request or response has left the broker's cache unknown.
    pub fn reset(&mut self) {
        self.epoch = 0;
    }

    /// Takes in a response. Returns false, and resets the session, if it has an error or is of another session.
    pub fn advance(&mut self, error: ErrorCode, id: i32) -> bool {
        let is_valid = error.is_none() && (self.is_full() || [0, self.id].contains(&id));
        match is_valid {
            true if id != 0 => *self = Self { id, epoch: self.epoch.checked_add(1).unwrap_or(1) },
            false if error != ErrorCode::FetchSessionIdNotFound => self.reset(),
            // The broker has created no session, or has closed or evicted it.
            _ => *self = Self::default(),
        }
        is_valid
    }
}

/// The aborted transactions of a Fetch response, sorted by first offset. Each lasts until its
/// producer's next marker.
#[derive(Debug)]
pub struct AbortedTransactions {
    upcoming: Peekable<std::vec::IntoIter<AbortedTransaction>>,
    open: BTreeSet<ProducerId>,
}

impl AbortedTransactions {
    pub fn new(mut transactions: Vec<AbortedTransaction>) -> Self {
        transactions.sort_by_key(|transaction| transaction.first_offset);
        Self { upcoming: transactions.into_iter().peekable(), open: BTreeSet::new() }
    }

    /// Whether a batch belongs to an aborted transaction. Must be called for every batch, in order.
    pub fn covers(&mut self, batch: &BatchHeader) -> bool {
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
