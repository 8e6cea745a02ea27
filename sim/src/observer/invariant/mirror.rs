//! The invariants of a mirror topic, on its leader and its followers. A topic from a backup is one too.
//!
//! - `mirror-matches-source`: a copied batch is the one that the source has committed at its offset, and continues
//!   the replica's log there. Gap batches and the log start offset cover only offsets that the source has deleted.
//! - `mirror-read-only`: no record or marker of this cluster is appended before the mirror has stopped.
//!
//! Planted bugs `MirrorIgnoresDivergence` and `MirrorAcceptsLocalMarkers`.

use broker::observer::Event;

use super::EventContext;
use crate::{
    observer::{log::BatchInfo, partition::Partition},
    property::{MIRROR_MATCHES_SOURCE, MIRROR_READ_ONLY, Verdict, demand},
};

/// Checks an append, and a new log start offset.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, partition_id, broker, partition, .. } = context;
    let topic = model.topics.get(&partition_id.topic);
    let Some(mirror) = topic.and_then(|topic| topic.mirror.as_ref()) else { return Ok(()) };
    match *context.event {
        Event::Appended { header, .. } => {
            let batch = context.batch_info(header);
            if model.is_mirrored(*partition_id, &batch) {
                // A restore ends a compacted log with an empty batch of its own, if the last offsets are gone.
                let is_filler = mirror.is_restore()
                    && context.is_compacted()
                    && header.record_count == 0
                    && batch.producer.0 < 0
                    && !batch.is_control();
                return if is_filler { Ok(()) } else { check_copy(context, &batch) };
            }
            demand!(
                mirror.is_stopped,
                MIRROR_READ_ONLY,
                "broker {broker} appends the local {batch} to a read-only topic"
            );
        }
        // Compaction, and the local retention of a tiered topic, delete segments too.
        Event::LogStartMoved { log_start_offset }
            if !mirror.is_stopped && !context.is_compacted() =>
        {
            let deleted = model.deleted_in_source(*partition_id);
            demand!(
                log_start_offset <= deleted.max(partition.tiered_end_max),
                MIRROR_MATCHES_SOURCE,
                "broker {broker} deletes offsets before {log_start_offset}, but the source only \
                 those before {deleted}"
            );
        }
        _ => {}
    }
    Ok(())
}

fn check_copy(context: &EventContext<'_>, batch: &BatchInfo) -> Verdict {
    let EventContext { model, partition_id, broker, replica, .. } = context;
    let deleted = model.deleted_in_source(*partition_id);
    if batch.is_gap() && batch.end <= deleted {
        return Ok(());
    }
    let compare = |original: &Partition| {
        // After an unsafe election, the batch may be one that the source has lost since.
        let may_be_lost =
            original.losses.had_unsafe_election() || original.losses.is_election_pending();
        demand!(
            original.committed.has(batch)
                || may_be_lost && original.batches.get(batch).is_some_and(|it| it.batch == *batch),
            MIRROR_MATCHES_SOURCE,
            "broker {broker} appends {batch}, but the source has {:?}, and starts at {deleted} at most",
            original.committed.before(batch.end).map(ToString::to_string)
        );
        // A mirror cannot compare a batch that the source has deleted, and deletes it too.
        let Some(last) = replica.log.last().filter(|last| last.end > deleted) else {
            return Ok(());
        };
        let expected = original.batches.ancestor_before(batch, last.end);
        demand!(
            expected.is_none_or(|expected| expected == last),
            MIRROR_MATCHES_SOURCE,
            "broker {broker} appends {batch} after {last}, but in the source it follows {expected:?}"
        );
        Ok(())
    };
    let verdict = model.source_of(*partition_id, |_, _, original| compare(original));
    demand!(
        verdict.is_some(),
        MIRROR_MATCHES_SOURCE,
        "broker {broker} appends {batch}, but the source has no such partition"
    );
    verdict.unwrap_or(Ok(()))
}
