//! Compares a recovered log with the batches that its replica has written, and its leader epochs, segment
//! ages, producers and aborted transactions with its own batches.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    LeaderEpoch, Offset, ProducerId, ProducerStateEntry, Timestamp, records::BatchHeader,
};
use replica::NUM_BATCHES_TO_RETAIN;

use super::fork::Recovered;
use crate::{
    observer::log::{BatchInfo, Log},
    property::{INDEX_MATCHES_LOG, RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE, Verdict, demand},
};

/// The log has the batches before `synced_end`, except those that compaction may have removed.
pub(super) fn check_synced(
    recovered: &Recovered,
    written: &Log,
    synced_end: Offset,
    is_compacted: bool,
) -> Verdict {
    let Recovered { offsets, batches, .. } = recovered;
    for batch in written.batches().take_while(|batch| batch.end <= synced_end) {
        let is_covered =
            offsets.start <= batch.base.max(written.start()) && batch.end <= offsets.end;
        let found = batches.binary_search_by_key(&batch.base, |(header, _)| header.base_offset);
        demand!(
            is_covered && (is_compacted || found.is_ok()),
            SYNCED_DATA_DURABLE,
            "it had synced up to offset {synced_end}, but recovers {offsets:?} without {batch}"
        );
    }
    Ok(())
}

/// Up to `known_end`, the log has no batch that was truncated, or was never appended.
pub(super) fn check_written(
    recovered: &Recovered,
    written: &Log,
    known_end: Offset,
    is_compacted: bool,
) -> Verdict {
    let identity = |batch: BatchInfo| if is_compacted { batch.compacted() } else { batch };
    let batches = recovered.batches.iter().map(|(header, _)| BatchInfo::from(header));

    for batch in batches.take_while(|batch| batch.end <= known_end) {
        let expected = written.before(batch.end).copied();
        demand!(
            expected.map(identity) == Some(identity(batch)),
            RECOVERED_LOG_VALID,
            "it recovers {batch}, where its log had {expected:?}"
        );
    }
    Ok(())
}

/// The leader epoch cache has the epoch of every batch.
pub(super) fn check_epochs(recovered: &Recovered) -> Verdict {
    for (header, _) in &recovered.batches {
        let (offset, epoch) = (header.last_offset(), header.partition_leader_epoch);
        let cached = recovered.epochs.epoch_for_offset(offset);
        demand!(
            cached == Some(epoch) || epoch < LeaderEpoch(0),
            RECOVERED_LOG_VALID,
            "offset {offset} has leader epoch {epoch}, but the recovered cache has {cached:?}"
        );
    }
    Ok(())
}

/// No segment counts as older than one of its records, which retention would then delete early.
pub(super) fn check_ages(recovered: &Recovered) -> Verdict {
    let Recovered { batches, segments, .. } = recovered;
    for (header, _) in batches.iter().filter(|(header, _)| header.record_count > 0) {
        let index = segments.partition_point(|segment| segment.offsets.end <= header.base_offset);
        let age = segments.get(index).map(|segment| segment.retention_timestamp);
        demand!(
            age.is_none_or(|age| age >= header.max_timestamp),
            INDEX_MATCHES_LOG,
            "{} has timestamp {}, but its recovered segment ages from {age:?}",
            BatchInfo::from(header),
            header.max_timestamp
        );
    }
    Ok(())
}

/// The facts that a log's batches show of one producer. Deleted batches may have added others.
#[derive(Debug, Default)]
struct Producer<'a> {
    /// The batches of its last epoch, since it last may have expired.
    batches: Vec<&'a BatchHeader>,
    open_from: Option<Offset>,
}

/// The producer state has each producer's last five batches and its open transaction, and no batch that the
/// log lacks. A producer may have expired after a batch whose timestamp is not above `kept_after`.
pub(super) fn check_producers(recovered: &Recovered, kept_after: Timestamp) -> Verdict {
    let Some(entries) = &recovered.producers else { return Ok(()) };
    let headers = || recovered.batches.iter().map(|(header, _)| header);

    for (id, producer) in producers_of(headers(), kept_after) {
        let own = || entries.iter().filter(|entry| entry.producer_id == id);
        for header in producer.batches.iter().rev().take(NUM_BATCHES_TO_RETAIN) {
            demand!(
                own().any(|entry| describes(entry, header)),
                RECOVERED_LOG_VALID,
                "the recovered state of producer {id} lacks its {}, so a retry would not be \
                 recognized",
                BatchInfo::from(*header)
            );
        }

        let found = own().next_back().and_then(|entry| entry.current_txn_first_offset);
        demand!(
            found.is_some() == producer.open_from.is_some() && found <= producer.open_from,
            RECOVERED_LOG_VALID,
            "the log has a transaction of producer {id} open from {:?}, but the recovered state \
             from {found:?}",
            producer.open_from
        );
    }

    for entry in entries.iter().filter(|entry| entry.last_offset >= recovered.offsets.start) {
        demand!(
            headers().rev().any(|header| describes(entry, header)),
            RECOVERED_LOG_VALID,
            "the recovered producer state has {entry:?}, but the log has no such batch"
        );
    }
    Ok(())
}

fn producers_of<'a>(
    headers: impl Iterator<Item = &'a BatchHeader>,
    kept_after: Timestamp,
) -> BTreeMap<ProducerId, Producer<'a>> {
    let mut producers = BTreeMap::<ProducerId, Producer<'a>>::new();
    for header in headers.filter(|header| header.has_producer_id()) {
        let Producer { batches, open_from } = producers.entry(header.producer_id).or_default();
        if batches.last().is_some_and(|last| last.producer_epoch != header.producer_epoch) {
            batches.clear();
        }

        if header.attributes.is_control() {
            *open_from = None;
        } else {
            batches.push(header);
            if header.attributes.is_transactional() {
                open_from.get_or_insert(header.base_offset);
            }
        }

        if header.max_timestamp <= kept_after {
            batches.clear();
        }
    }
    producers
}

fn describes(entry: &ProducerStateEntry, header: &BatchHeader) -> bool {
    entry.last_offset == header.last_offset()
        && entry.offset_delta == header.last_offset_delta
        && entry.producer_id == header.producer_id
        && entry.producer_epoch == header.producer_epoch
        && entry.last_sequence == header.last_sequence()
}

/// The transaction indexes cover every aborted record, and have no entry without an abort marker.
pub(super) fn check_aborted(recovered: &Recovered) -> Verdict {
    let Some(aborted) = &recovered.aborted else { return Ok(()) };
    let (mut open, mut markers) = (BTreeMap::new(), BTreeSet::new());

    for (header, bytes) in &recovered.batches {
        let (id, offset) = (header.producer_id, header.base_offset);
        if !header.attributes.is_control() {
            if header.attributes.is_transactional() && header.record_count > 0 {
                open.entry(id).or_insert(offset);
            }
            continue;
        }

        let first = open.remove(&id);
        let marker = storage::read_marker(header, bytes).ok().flatten();
        if marker.is_none_or(|marker| marker.committed) {
            continue;
        }

        markers.insert((id, offset));
        let entry = aborted.iter().find(|entry| entry.last_offset == offset);
        demand!(
            first.is_none_or(|first| entry.is_some_and(|entry| entry.first_offset <= first)),
            RECOVERED_LOG_VALID,
            "the marker at offset {offset} aborts the records of producer {id} from {first:?}, but \
             the recovered index has {entry:?}"
        );
    }

    for entry in aborted {
        demand!(
            markers.contains(&(entry.producer_id, entry.last_offset)),
            RECOVERED_LOG_VALID,
            "the recovered index has {entry:?}, but the log has no such abort marker"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::{
        ProducerEpoch, Sequence,
        records::{BatchBuilder, BatchOptions, ControlRecord, EndTransactionMarker, validate},
    };
    use replica::ProducerStates;
    use storage::{AbortedTxn, SegmentSummary};

    use super::*;

    const ALL: Offset = Offset(i64::MAX);

    fn options(offset: i32) -> BatchOptions {
        BatchOptions {
            base_offset: Offset(offset.into()),
            partition_leader_epoch: LeaderEpoch(0),
            producer_id: ProducerId(1),
            producer_epoch: ProducerEpoch(0),
            transactional: true,
            ..BatchOptions::default()
        }
    }

    fn with_header(bytes: Bytes) -> (BatchHeader, Bytes) {
        (validate(&bytes).unwrap(), bytes)
    }

    /// A log with one open transaction of this many batches.
    fn recovered(count: i32) -> Recovered {
        let batch = |offset| {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(10), None, Some(b"v"), &[]);
            let options = BatchOptions { base_sequence: Sequence(offset), ..options(offset) };
            with_header(builder.finish(&options))
        };

        let (offsets, batches) = (Offset(0)..Offset(count.into()), (0..count).map(batch).collect());
        Recovered { offsets, batches, ..Recovered::default() }
    }

    fn written(count: i32) -> Log {
        let mut log = Log::empty_at(Offset(0));
        for (header, _) in &recovered(count).batches {
            log.append(BatchInfo::from(header));
        }
        log
    }

    fn entries(count: i32) -> Vec<ProducerStateEntry> {
        let mut states = ProducerStates::new();
        for (header, _) in &recovered(count).batches {
            states.replay(header, None);
        }
        states.entries().collect()
    }

    #[test]
    fn only_unsynced_batches_may_be_lost() {
        assert!(check_synced(&recovered(2), &written(3), Offset(2), false).is_ok());
        assert!(check_synced(&recovered(2), &written(3), Offset(3), false).is_err());
        assert!(check_synced(&Recovered::default(), &written(3), Offset(1), true).is_err());
    }

    #[test]
    fn only_compaction_may_remove_a_synced_batch_from_the_middle() {
        let mut log = recovered(3);
        log.batches.remove(1);

        assert!(check_synced(&log, &written(3), ALL, true).is_ok());
        assert!(check_synced(&log, &written(3), ALL, false).is_err());
    }

    #[test]
    fn truncated_batch_may_not_return() {
        assert!(check_written(&recovered(3), &written(2), ALL, false).is_err());
        assert!(check_written(&recovered(3), &written(2), Offset(2), false).is_ok());
    }

    #[test]
    fn epoch_cache_must_cover_the_batches() {
        let mut log = recovered(2);
        assert!(check_epochs(&log).is_err());

        log.epochs.assign(LeaderEpoch(0), Offset(0));
        assert!(check_epochs(&log).is_ok());
    }

    #[test]
    fn segment_may_not_be_older_than_its_records() {
        let passes = |timestamp| {
            let segment = SegmentSummary {
                offsets: Offset(0)..Offset(2),
                size: 1,
                retention_timestamp: Timestamp(timestamp),
                arrived_at: Timestamp(-1),
                created: Timestamp(0),
                is_active: false,
                is_durable: true,
            };
            check_ages(&Recovered { segments: vec![segment], ..recovered(2) }).is_ok()
        };

        assert!(passes(10) && !passes(9));
    }

    #[test]
    fn producer_state_must_have_the_last_five_batches_and_no_lost_one() {
        let passes = |entries: &[ProducerStateEntry], kept_after| {
            let log = Recovered { producers: Some(entries.to_vec()), ..recovered(7) };
            check_producers(&log, Timestamp(kept_after)).is_ok()
        };

        assert!(passes(&entries(7), 0));
        assert!(!passes(&entries(7)[1..], 0), "the oldest batch is forgotten");
        assert!(passes(&entries(7)[1..], 10), "the producer may have expired");
        assert!(!passes(&entries(8), 10), "the last batch is not in the log");
        assert!(!passes(&[], 10), "the open transaction is forgotten");
    }

    #[test]
    fn index_must_have_exactly_the_aborted_transactions() {
        let passes = |committed, first_offset: Option<i64>| {
            let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
            let options = BatchOptions { control: true, ..options(2) };
            let batch = ControlRecord::EndTransaction(marker).to_batch(Timestamp(10), options);
            let entry = first_offset.map(|first_offset| AbortedTxn {
                producer_id: ProducerId(1),
                first_offset: Offset(first_offset),
                last_offset: Offset(2),
                last_stable_offset: Offset(3),
            });

            let mut log = Recovered { aborted: Some(Vec::from_iter(entry)), ..recovered(2) };
            log.batches.push(with_header(batch));
            check_aborted(&log).is_ok()
        };

        assert!(passes(false, Some(0)) && passes(true, None));
        assert!(!passes(false, None) && !passes(false, Some(1)) && !passes(true, Some(0)));
    }
}
