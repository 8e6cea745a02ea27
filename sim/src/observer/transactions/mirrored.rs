//! The transactions that a mirror has copied. No coordinator of this cluster knows them, and their producer ids
//! may be those of local producers.
//!
//! A copied marker must have the source's outcome. After the stop, local markers abort the open ones, before any
//! local record is committed.

use protocol::{Offset, TopicPartition};

use super::{Transactions, contents::Content};
use crate::{
    observer::log::BatchInfo,
    property::{Finding, MIRROR_MATCHES_SOURCE, MIRROR_STOPS_CLEANLY, Verdict, demand},
};

impl Transactions {
    /// Checks and applies a copied batch that has just been committed. `in_source` gives the outcome of a record.
    pub(crate) fn commit_mirrored(
        &mut self,
        at: &TopicPartition,
        batch: &BatchInfo,
        in_source: impl Fn(Offset) -> Option<bool>,
    ) -> Verdict {
        if self.is_void || !batch.is_transactional() && !batch.is_gap() {
            return Ok(());
        }
        let partition = self.partitions.entry(at.clone()).or_default();
        let ended: Vec<_> = if batch.is_gap() {
            std::mem::take(&mut partition.mirrored).into_values().flatten().collect()
        } else if batch.is_control() {
            partition.mirrored.remove(&batch.producer).unwrap_or_default()
        } else {
            partition.mirrored.entry(batch.producer).or_default().push(*batch);
            return Ok(());
        };
        let marker = match self.contents.get(at, batch).filter(|_| !batch.is_gap()) {
            Some(Content::Marker { committed }) => Some(*committed),
            _ => None,
        };
        for records in ended {
            let original = in_source(records.base);
            demand!(
                marker.zip(original).is_none_or(|(marker, original)| marker == original),
                MIRROR_MATCHES_SOURCE,
                "the marker at offset {} ends {records} with committed={marker:?}, unlike the source",
                batch.base
            );
            let outcome = marker.or(original).map(|committed| (records.base, (records, committed)));
            partition.ended.extend(outcome);
        }
        Ok(())
    }

    /// Checks and applies a local batch while copied transactions are open. Returns whether it has ended one.
    pub(super) fn abort_mirrored(
        &mut self,
        at: &TopicPartition,
        batch: &BatchInfo,
    ) -> Result<bool, Finding> {
        let Some(partition) = self.partitions.get_mut(at).filter(|it| !it.mirrored.is_empty())
        else {
            return Ok(false);
        };
        demand!(
            batch.is_control(),
            MIRROR_STOPS_CLEANLY,
            "the local {batch} is committed while the copied transactions of {:?} are open",
            partition.mirrored.keys()
        );
        let Some(ended) = partition.mirrored.remove(&batch.producer) else { return Ok(false) };
        demand!(
            matches!(self.contents.get(at, batch), Some(Content::Marker { committed: false })),
            MIRROR_STOPS_CLEANLY,
            "the local marker at offset {} commits the copied transaction of producer {}",
            batch.base,
            batch.producer
        );
        partition.ended.extend(ended.into_iter().map(|records| (records.base, (records, false))));
        Ok(true)
    }
}
