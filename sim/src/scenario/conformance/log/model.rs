//! A reference model of a partition: a list of all its batches, from which everything is derived.

use std::collections::BTreeSet;

use protocol::{ErrorCode, ProducerId};

/// The number of a producer's batches whose retries a leader recognises.
const BATCHES_RETAINED: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    Transactional,
    Marker { committed: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    pub(super) producer: ProducerId,
    pub(super) epoch: i16,
    pub(super) sequence: i32,
    pub(super) records: i32,
    pub(super) kind: Kind,
}

impl Batch {
    pub(super) fn end(&self) -> i64 {
        self.offset + i64::from(self.records)
    }

    fn is_marker(&self) -> bool {
        matches!(self.kind, Kind::Marker { .. })
    }
}

#[derive(Debug, Default)]
pub(super) struct Model {
    /// Also the deleted ones.
    pub(super) batches: Vec<Batch>,
    /// The log start offset.
    pub(super) start: i64,
}

impl Model {
    pub(super) fn end(&self) -> i64 {
        self.batches.last().map_or(0, Batch::end)
    }

    pub(super) fn producers(&self) -> BTreeSet<ProducerId> {
        self.batches.iter().map(|batch| batch.producer).collect()
    }

    pub(super) fn batches_of(&self, id: ProducerId) -> impl DoubleEndedIterator<Item = Batch> {
        self.batches.iter().copied().filter(move |batch| batch.producer == id)
    }

    /// The last batches of records in a producer's current epoch, the newest first.
    fn retained(&self, id: ProducerId) -> impl Iterator<Item = Batch> {
        let epoch = self.batches_of(id).next_back().map(|last| last.epoch);
        let current = self.batches_of(id).rev().take_while(move |it| Some(it.epoch) == epoch);
        current.filter(|batch| !batch.is_marker()).take(BATCHES_RETAINED)
    }

    /// A producer's epoch and next sequence.
    pub(super) fn next_of(&self, id: ProducerId) -> (i16, i32) {
        let epoch = self.batches_of(id).next_back().map_or(0, |last| last.epoch);
        (epoch, self.retained(id).next().map_or(0, |last| last.sequence + last.records))
    }

    /// Decides on a batch as a leader must (KIP-98), and returns its offset.
    pub(super) fn append(&mut self, batch: Batch) -> Result<i64, ErrorCode> {
        let identity = |it: &Batch| (it.epoch, it.sequence, it.records);
        if let Some(first) =
            self.retained(batch.producer).find(|it| identity(it) == identity(&batch))
        {
            return Ok(first.offset);
        }
        let (epoch, sequence) = self.next_of(batch.producer);
        let is_known = self.batches_of(batch.producer).next().is_some();
        if batch.epoch < epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if is_known && batch.sequence != if batch.epoch == epoch { sequence } else { 0 } {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        self.batches.push(batch);
        Ok(batch.offset)
    }

    /// The first offset of a producer's open transaction.
    pub(super) fn open_since(&self, id: ProducerId) -> Option<i64> {
        let open = self.batches_of(id).rev().take_while(|batch| batch.kind == Kind::Transactional);
        open.last().map(|first| first.offset)
    }

    pub(super) fn last_stable_offset(&self) -> i64 {
        self.producers()
            .into_iter()
            .filter_map(|id| self.open_since(id))
            .min()
            .unwrap_or_else(|| self.end())
    }

    /// The leader epoch that ends last at or before `requested`, and its end offset (KIP-101).
    pub(super) fn end_of_epoch(&self, requested: i32) -> (i32, i64) {
        let kept = self.batches.iter().filter(|batch| batch.end() > self.start);
        let (older, newer): (Vec<&Batch>, Vec<_>) =
            kept.partition(|it| it.leader_epoch <= requested);
        let end = newer.first().map_or_else(|| self.end(), |next| next.offset.max(self.start));
        (older.last().map_or(requested, |last| last.leader_epoch), end)
    }

    /// The offsets up to which records can be deleted while the rest still determines the state of
    /// every producer and transaction.
    pub(super) fn deletable(&self) -> impl Iterator<Item = i64> {
        let oldest_needed =
            |id| self.retained(id).chain(self.batches_of(id).next_back()).map(|it| it.offset).min();
        let limit = self.producers().into_iter().filter_map(oldest_needed).min().unwrap_or(0);
        let mut open = BTreeSet::new();
        self.batches.iter().filter_map(move |batch| {
            let is_deletable = open.is_empty() && (self.start..=limit).contains(&batch.offset);
            match batch.kind {
                Kind::Transactional => open.insert(batch.producer),
                _ => open.remove(&batch.producer),
            };
            is_deletable.then_some(batch.offset)
        })
    }
}
