//! Replays a backup's `_schemas`, and merges the result into the cluster's topic.

use archive::Topic;
use bytes::Bytes;
use protocol::{
    Offset,
    records::{Batch, BatchError, Batches},
};
use registry::{RawRecord, Registry};

use super::{batches::damaged, target::Target};
use crate::{Error, Repository, restore_schemas};

/// The replication factor of a new `_schemas`, if there are enough brokers.
const REPLICAS: i16 = 3;

/// The most bytes of one decompressed batch.
const BATCH_BYTES_MAX: usize = 128 << 20;

/// The registry of a backup.
pub(super) struct Schemas {
    snapshot: Registry,
    records: Vec<RawRecord>,
    replication_factor: i16,
}

impl Schemas {
    /// `None` if the topic has no schemas or settings.
    pub(super) async fn read(
        repository: &Repository,
        topic: &Topic,
        replication_factor: Option<i16>,
        target: &Target,
    ) -> Result<Option<Self>, Error> {
        // A registry reads only this partition.
        let Some(partition) = topic.partitions.first() else { return Ok(None) };
        let (start, end) = (partition.start_offset, partition.end_offset);

        let (mut snapshot, mut from) = (Registry::default(), start);
        while from < end {
            let spans = repository.spans(partition, from).await?;
            from = spans.last().map_or(end, |last| last.end_offset);
            for span in spans {
                let batches = repository.read(&span.blob).await?;
                replay(&mut snapshot, &batches, start, end)
                    .map_err(|error| damaged(&span, error.to_string()))?;
            }
        }

        let records = snapshot.snapshot();
        let replication_factor =
            replication_factor.unwrap_or_else(|| target.broker_count.min(REPLICAS));
        Ok((!records.is_empty()).then_some(Self { snapshot, records, replication_factor }))
    }

    /// Returns whether the cluster lacked any schemas.
    pub(super) async fn restore(&self, target: &Target, is_dry_run: bool) -> Result<bool, Error> {
        let Self { snapshot, records, replication_factor } = self;
        let restoring =
            restore_schemas(&target.cluster, records, snapshot, *replication_factor, is_dry_run);

        Box::pin(restoring).await.map_err(|error| match error {
            Error::Refused { cause, remedy } => Error::refused(
                format!("consumers would read restored records by the wrong schemas: {cause}"),
                format!("{remedy}; or restore with --no-schemas"),
            ),
            Error::Unfinished(message) => Error::Unfinished(format!(
                "{message}; the registry is read-only until the command runs again"
            )),
            other => other,
        })
    }
}

/// Replays the records from `start` up to `end`. Like a registry, it skips those that it does not understand.
fn replay(
    snapshot: &mut Registry,
    batches: &Bytes,
    start: Offset,
    end: Offset,
) -> Result<(), BatchError> {
    for entry in Batches::new(batches) {
        let (header, bytes) = entry?;
        if header.attributes.is_control() {
            continue;
        }

        let batch = Batch::decode(&batches.slice_ref(bytes), BATCH_BYTES_MAX)?;
        for record in batch.owned_records() {
            let record = record?;
            if (start..end).contains(&record.offset) {
                snapshot.replay(record.offset.0, &(record.key.unwrap_or_default(), record.value));
            }
        }
    }
    Ok(())
}
