//! The position of a read in one partition, and the batches that were fetched for it.
//!
//! A fetch only reads forwards. To read backwards, a reader fetches a window of offsets that ends at
//! its position, and takes the batches from the back. It sizes each window by the previous one, so
//! that it fits into one fetch.

use std::{collections::VecDeque, ops::Range};

use bytes::Bytes;
use protocol::{
    api::fetch::AbortedTransaction,
    fetching::AbortedTransactions,
    records::{BatchHeader, Batches},
};

use super::row::Kind;

/// The number of offsets in the first window.
const FIRST_WINDOW: i64 = 128;

/// The factor by which a window without a batch grows, to cross a compacted range.
const GAP_GROWTH: i64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Forwards,
    Backwards,
}

#[derive(Clone, Debug)]
pub(super) struct FetchedBatch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
    pub(super) kind: Kind,
}

#[derive(Debug)]
pub(super) struct Reader {
    pub(super) partition: i32,
    /// The readable offsets when the request began.
    pub(super) log: Range<i64>,
    stable_end: i64,
    direction: Direction,
    range: Range<i64>,
    /// The part of the range that has not been examined.
    pub(super) unread: Range<i64>,
    window: i64,
    pub(super) has_failed: bool,
    /// In the order in which they are read. Each overlaps `unread`.
    batches: VecDeque<FetchedBatch>,
    /// The size of the response that the batches share.
    pub(super) held_bytes: usize,
}

impl Reader {
    pub(super) fn new(
        partition: i32,
        log: Range<i64>,
        stable_end: i64,
        range: Range<i64>,
        direction: Direction,
    ) -> Self {
        Self {
            partition,
            log,
            stable_end,
            direction,
            unread: range.clone(),
            range,
            window: FIRST_WINDOW,
            has_failed: false,
            batches: VecDeque::new(),
            held_bytes: 0,
        }
    }

    pub(super) fn examined(&self) -> Range<i64> {
        match self.direction {
            Direction::Forwards => self.range.start..self.unread.start,
            Direction::Backwards => self.unread.end..self.range.end,
        }
    }

    pub(super) fn end(&self) -> i64 {
        self.range.end
    }

    pub(super) fn is_finished(&self) -> bool {
        self.has_failed || self.unread.is_empty()
    }

    pub(super) fn needs_fetch(&self) -> bool {
        !self.is_finished() && self.batches.is_empty()
    }

    pub(super) fn next_batch(&self) -> Option<&FetchedBatch> {
        self.batches.front()
    }

    /// No window spans the last stable offset, because the two sides need different fetches.
    pub(super) fn fetch_offset(&self) -> i64 {
        let Range { start, end } = self.unread;
        match self.direction {
            Direction::Forwards => start,
            Direction::Backwards if end > self.stable_end => {
                start.max(end.saturating_sub(self.window)).max(self.stable_end)
            }
            Direction::Backwards => start.max(end.saturating_sub(self.window)),
        }
    }

    /// Whether the next fetch starts below the last stable offset.
    pub(super) fn is_stable(&self) -> bool {
        self.fetch_offset() < self.stable_end
    }

    /// Marks the offsets as examined, together with all that come before them in this direction.
    pub(super) fn pass(&mut self, offsets: &Range<i64>) {
        let Range { start, end } = self.unread;
        match self.direction {
            Direction::Forwards => self.unread.start = offsets.end.max(start).min(end),
            Direction::Backwards => self.unread.end = offsets.start.min(end).max(start),
        }
        while self.batches.front().is_some_and(|it| self.unread_in(&it.header).is_empty()) {
            self.batches.pop_front();
        }
        if self.batches.is_empty() {
            self.held_bytes = 0;
        }
    }

    pub(super) fn unread_in(&self, batch: &BatchHeader) -> Range<i64> {
        self.unread.start.max(batch.base_offset.0)..self.unread.end.min(batch.next_offset().0)
    }

    /// Takes an empty fetch result. Below the leader's readable end, compaction has removed the
    /// offsets. At that end, a new leader has not reached the end of the range yet.
    pub(super) fn skip_gap(&mut self, high_watermark: i64, last_stable_offset: i64) {
        let readable_end = if self.is_stable() { last_stable_offset } else { high_watermark };
        self.has_failed = match self.direction {
            Direction::Forwards => readable_end <= self.unread.start,
            Direction::Backwards => readable_end < self.unread.end,
        };
        if !self.has_failed {
            self.cross_gap(readable_end);
        }
    }

    fn cross_gap(&mut self, end: i64) {
        self.pass(&(self.fetch_offset()..end));
        self.window = self.window.saturating_mul(GAP_GROWTH);
    }

    /// Takes the result of a fetch of at most `bytes_max` from [`Self::fetch_offset`], which was
    /// `read_committed` if [`Self::is_stable`].
    pub(super) fn fill(
        &mut self,
        records: &Bytes,
        aborted: Vec<AbortedTransaction>,
        bytes_max: usize,
    ) {
        let mut batches = label(records, aborted, self.is_stable());
        let Some(reached) = batches.last().map(|it| it.header.next_offset().0) else {
            // The batches before a corrupt header are read first. The next fetch starts at it.
            self.has_failed = Batches::new(records).next().is_some();
            return;
        };
        let from = self.fetch_offset();
        batches.retain(|it| !self.unread_in(&it.header).is_empty());
        if batches.is_empty() {
            self.has_failed = reached <= from;
            return self.cross_gap(reached);
        }
        if self.direction == Direction::Backwards {
            self.window = window_for(&batches, from, bytes_max);
            if reached < self.unread.end {
                // The next fetch starts later than this one, so one of them reaches the position.
                self.window = self.window.min(self.unread.end - reached);
                return;
            }
            batches.reverse();
        }
        (self.batches, self.held_bytes) = (batches.into(), records.len());
    }
}

/// The number of offsets that fit into a fetch, if they are as dense as those of these batches.
fn window_for(batches: &[FetchedBatch], from: i64, bytes_max: usize) -> i64 {
    let [first, last] = [&batches[0], &batches[batches.len() - 1]].map(|it| &it.header);
    let offsets = i128::from(last.next_offset().0) - i128::from(from.min(first.base_offset.0));
    let bytes: usize = batches.iter().map(|it| it.bytes.len()).sum();
    // A fetch returns the batch of its first offset whole.
    let usable = (bytes_max - bytes_max / 8).saturating_sub(bytes / batches.len());
    i64::try_from(offsets * usable as i128 / bytes as i128).unwrap_or(i64::MAX).max(1)
}

/// Splits a fetch result into batches, each with the outcome of its transaction.
fn label(records: &Bytes, aborted: Vec<AbortedTransaction>, is_stable: bool) -> Vec<FetchedBatch> {
    let mut aborted = AbortedTransactions::new(aborted);
    let batches = Batches::new(records).map_while(Result::ok).map(|(header, bytes)| {
        let is_aborted = aborted.covers(&header);
        let kind = if !header.attributes.is_transactional() {
            Kind::Plain
        } else if !is_stable {
            Kind::Unstable
        } else if is_aborted {
            Kind::Aborted
        } else {
            Kind::Committed
        };
        FetchedBatch { header, bytes: records.slice_ref(bytes), kind }
    });
    batches.collect()
}
