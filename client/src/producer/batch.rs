//! A producer batch: records for one partition that are sent together.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::{
    ProducerEpoch, ProducerId, Sequence, Timestamp,
    records::{Batch as Decoded, BatchBuilder, BatchOptions, Compression, Record},
};
use tokio::time::Instant;

use super::ProducerRecord;
use crate::error::Error;

/// The id and epoch of an idempotent producer. The default is -1 for both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ProducerIdAndEpoch {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

/// The producer id, epoch and base sequence by which a broker detects a duplicate batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchSequence {
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) base_sequence: Sequence,
    /// The number of earlier batches sent to this partition in this epoch.
    pub(super) batches_before: u64,
}

/// A batch, from its first record until its result is reported.
#[derive(Debug)]
pub(super) struct Batch<T> {
    pub(super) created_at: Instant,
    /// Set on the first send. From then on, the broker may have the batch.
    pub(super) sequence: Option<BatchSequence>,
    /// The number of failed attempts.
    pub(super) failures: u32,
    /// Whether the batch was sent before, so that later batches may have overtaken it.
    pub(super) is_retry: bool,
    /// The error of the last failed attempt.
    pub(super) last_error: Option<Error>,
    /// Set by an error after which the broker may or may not have the batch.
    pub(super) in_doubt: Option<Error>,
    /// `None` once the result has been reported.
    pub(super) completion: Option<Completion<T>>,
    content: Content,
}

/// The handle for reporting the result of a range of records.
#[derive(Debug)]
pub(super) struct Completion<T> {
    pub(super) token: Arc<T>,
    /// The records' indexes in the batch that they were originally appended to.
    pub(super) records: Range<i32>,
}

impl<T> Completion<T> {
    /// Splits off the records after the first `record_count`.
    fn split_off(&mut self, record_count: i32) -> Self {
        let end = self.records.end;
        self.records.end = self.records.start + record_count;
        Self { token: self.token.clone(), records: self.records.end..end }
    }
}

#[derive(Debug)]
enum Content {
    Filling(BatchBuilder),
    Sealed { bytes: Bytes, sequence: Option<BatchSequence>, uncompressed_bytes: usize },
}

/// The compression codec and level.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Codec {
    pub(super) compression: Compression,
    pub(super) level: Option<i32>,
}

impl<T> Batch<T> {
    /// Creates an empty batch with `bytes` of capacity.
    pub(super) fn new(created_at: Instant, token: T, bytes: usize) -> Self {
        Self {
            created_at,
            sequence: None,
            failures: 0,
            is_retry: false,
            last_error: None,
            in_doubt: None,
            completion: Some(Completion { token: Arc::new(token), records: 0..0 }),
            content: Content::Filling(BatchBuilder::with_capacity(bytes)),
        }
    }

    /// The size before compression, in bytes.
    pub(super) fn size_in_bytes(&self) -> usize {
        match &self.content {
            Content::Filling(builder) => builder.size_in_bytes(),
            Content::Sealed { uncompressed_bytes, .. } => *uncompressed_bytes,
        }
    }

    /// The number of records whose result is not yet reported.
    pub(super) fn record_count(&self) -> i32 {
        self.completion.as_ref().map_or(0, |Completion { records, .. }| records.end - records.start)
    }

    /// Appends a record. Returns its index and the batch's token.
    ///
    /// # Panics
    /// If the batch is sealed or its result was reported.
    pub(super) fn append(
        &mut self,
        record: &ProducerRecord,
        timestamp: Timestamp,
    ) -> (i32, Arc<T>) {
        let (Content::Filling(builder), Some(completion)) =
            (&mut self.content, &mut self.completion)
        else {
            panic!("cannot append to a sealed batch")
        };
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        builder.append(timestamp, key, value, &record.headers);
        let index = completion.records.end;
        completion.records.end += 1;
        (index, completion.token.clone())
    }

    /// Encodes the batch with its current producer id, epoch and sequence.
    pub(super) fn seal(&mut self, codec: Codec, transactional: bool) -> Bytes {
        let uncompressed_bytes = self.size_in_bytes();
        let builder = match &mut self.content {
            Content::Filling(builder) => std::mem::take(builder),
            Content::Sealed { bytes, sequence, .. } if *sequence == self.sequence => {
                return bytes.clone();
            }
            // Rare: the batch is resent with a new epoch and sequence, so encode it again.
            Content::Sealed { bytes, .. } => builder(&records(bytes, uncompressed_bytes)),
        };
        let mut options = BatchOptions {
            compression: codec.compression,
            compression_level: codec.level,
            transactional,
            ..Default::default()
        };
        if let Some(BatchSequence { producer, base_sequence, .. }) = self.sequence {
            options.producer_id = producer.id;
            options.producer_epoch = producer.epoch;
            options.base_sequence = base_sequence;
        }
        let bytes = builder.finish(&options);
        let sequence = self.sequence;
        self.content = Content::Sealed { bytes: bytes.clone(), sequence, uncompressed_bytes };
        bytes
    }

    /// Moves the second half of the records into a new batch. Each record keeps its sequence
    /// number.
    ///
    /// # Panics
    /// If the batch has not been sent or has fewer than two records.
    pub(super) fn split(&mut self) -> Self {
        let Content::Sealed { bytes, uncompressed_bytes, .. } = &self.content else {
            panic!("cannot split a batch that was never sent")
        };
        let record_count = self.record_count() / 2;
        assert!(record_count > 0, "cannot split a batch of one record");
        let records = records(bytes, *uncompressed_bytes);
        let (first, second) = records.split_at(records.len() / 2);
        let completion =
            self.completion.as_mut().map(|completion| completion.split_off(record_count));
        self.content = Content::Filling(builder(first));
        let base_sequence = |sequence: BatchSequence| sequence.base_sequence.plus(record_count);
        Self {
            created_at: self.created_at,
            sequence: self.sequence.map(|sequence| BatchSequence {
                base_sequence: base_sequence(sequence),
                ..sequence
            }),
            failures: self.failures,
            is_retry: self.is_retry,
            last_error: self.last_error.clone(),
            in_doubt: self.in_doubt.clone(),
            completion,
            content: Content::Filling(builder(second)),
        }
    }
}

/// Decodes the records of a batch that this producer encoded.
fn records(bytes: &Bytes, uncompressed_bytes: usize) -> Vec<Record> {
    const OWN: &str = "this client built the batch itself";
    let batch = Decoded::decode(bytes, uncompressed_bytes).expect(OWN);
    batch.owned_records().collect::<Result<_, _>>().expect(OWN)
}

/// A builder filled with `records`.
fn builder(records: &[Record]) -> BatchBuilder {
    let mut builder = BatchBuilder::new();
    for record in records {
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        builder.append(record.timestamp, key, value, &record.headers);
    }
    builder
}
