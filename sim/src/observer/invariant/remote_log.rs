//! The invariants of a remote log, by its highest manifest, from which a restore would start.
//!
//! - `remote-log-complete`: its segments are contiguous and intact.
//! - `remote-log-committed`: they hold the committed batches, below the last stable offset, with the right
//!   leader epochs and aborted transactions. Every leader continues them.
//! - `tiers-cover-log`: no local log starts above the tiered offset. The tiered offset may fall, when a deposed
//!   leader's unconfirmed manifest is superseded, so this is checked for each new manifest too.
//! - `safe-retention`: the log start offset moves only as far as retention or DeleteRecords allow.

use protocol::{Offset, Timestamp};
use tiering::{Entry, Manifest};

use super::EventContext;
use crate::{
    observer::{
        bucket::{RemoteLog, Segment},
        model::Model,
        partition::PartitionId,
    },
    property::{
        REMOTE_LOG_COMMITTED, REMOTE_LOG_COMPLETE, SAFE_RETENTION, TIERS_COVER_LOG, Verdict, demand,
    },
};

/// Checks a manifest that is about to become the highest. `clock_max` is the majority's time.
pub(crate) fn check_manifest(
    model: &Model,
    id: PartitionId,
    log: &RemoteLog,
    clock_max: Timestamp,
) -> Verdict {
    let RemoteLog { manifest, segments } = log;
    let previous = model.remote_log(id).and_then(|(_, log)| log).map_or(&[][..], |it| &it.segments);
    let mut end = manifest.start_offset;
    for entry in segments {
        demand!(
            entry.start_offset <= end && end < entry.end_offset,
            REMOTE_LOG_COMPLETE,
            "manifest {} continues offset {end} with {entry:?}",
            manifest.id
        );
        end = entry.end_offset;
        if previous.get(previous.partition_point(|it| it.end_offset < end)) != Some(entry) {
            let segment = model.bucket.segment(manifest, entry)?;
            check_entry(manifest, entry, &segment)?;
            if manifest.directory_of(entry) == manifest.directory() {
                check_committed(model, id, entry, &segment)?;
            }
        }
    }
    demand!(
        end == manifest.end_offset,
        REMOTE_LOG_COMPLETE,
        "the segments of manifest {} end at {end}, but its tiered offset is {}",
        manifest.id,
        manifest.end_offset
    );
    check_log_start(model, id, manifest, clock_max)
}

/// Checks that the manifest describes a segment's batches.
fn check_entry(manifest: &Manifest, entry: &Entry, Segment { batches, .. }: &Segment) -> Verdict {
    demand!(
        batches
            .first()
            .is_some_and(|first| first.base <= entry.start_offset.max(manifest.start_offset))
            && batches.windows(2).all(|pair| pair[0].end == pair[1].base)
            && batches.last().is_some_and(|last| last.end == entry.end_offset)
            && batches.iter().map(|batch| batch.size as u64).sum::<u64>() == entry.size
            && batches.iter().map(|batch| batch.max_timestamp).max() == Some(entry.max_timestamp),
        REMOTE_LOG_COMPLETE,
        "{entry:?} has the batches {:?}",
        batches.iter().map(|batch| batch.base.0..batch.end.0).collect::<Vec<_>>()
    );
    for batch in batches.iter().filter(|batch| batch.end > manifest.start_offset) {
        let epoch = manifest.epoch_for_offset(batch.end.plus(-1));
        demand!(
            epoch == Some(batch.epoch),
            REMOTE_LOG_COMMITTED,
            "manifest {} has leader epoch {epoch:?} for {batch}",
            manifest.id
        );
    }
    Ok(())
}

fn check_committed(model: &Model, id: PartitionId, entry: &Entry, segment: &Segment) -> Verdict {
    let (partition, name) = (&model.partitions[&id], model.transactional_name(id));
    // A leader that an unclean election has deposed commits by itself. Its successor adopts these records.
    if !partition.is_epoch_valid(entry.id.leader_epoch) {
        return Ok(());
    }
    let unstable = model.first_unstable_offset(id);
    demand!(
        unstable.is_none_or(|unstable| entry.end_offset <= unstable),
        REMOTE_LOG_COMMITTED,
        "{entry:?} is tiered, but a transaction is open from {unstable:?}"
    );

    for batch in segment.batches.iter().filter(|batch| batch.end > partition.committed.start()) {
        demand!(
            partition.committed.has(batch),
            REMOTE_LOG_COMMITTED,
            "{batch} is tiered, but the committed log has {:?}",
            partition.committed.before(batch.end)
        );
        let is_listed = segment.index.aborted.iter().any(|it| {
            it.producer_id == batch.producer
                && (it.first_offset..it.last_offset).contains(&batch.base)
        });
        let is_committed =
            name.as_ref().and_then(|name| model.transactions.outcome(name, batch.base));
        demand!(
            is_committed != Some(is_listed),
            REMOTE_LOG_COMMITTED,
            "{batch} is {}, but its remote segment has the aborted list {:?}",
            if is_listed { "committed" } else { "aborted" },
            segment.index.aborted
        );
    }
    Ok(())
}

fn check_log_start(
    model: &Model,
    id: PartitionId,
    manifest: &Manifest,
    clock_max: Timestamp,
) -> Verdict {
    let (partition, retention) = (&model.partitions[&id], model.topics[&id.topic].retention);
    let start = manifest.start_offset;
    let requested = partition.deletion_requested.max(model.deleted_in_source(id));
    let allowed = partition.log_start_max.max(requested);
    let was_untiered = model.remote_log(id).is_some_and(|(record, _)| !record.is_since_creation);
    if start <= allowed
        || was_untiered && start <= manifest.untiered_end
        || !partition.is_epoch_valid(manifest.id.leader_epoch)
    {
        return Ok(());
    }
    let deleted: Vec<_> =
        partition.committed.beyond(allowed).take_while(|it| it.end <= start).collect();
    // The leader also counts records that are not committed.
    let mut kept = partition.batches.size_from(start);
    for batch in deleted.into_iter().rev() {
        demand!(
            retention.bytes.is_some_and(|bytes| kept >= bytes)
                || retention.ms.is_some_and(|ms| clock_max.0 - batch.max_timestamp.0 > ms),
            SAFE_RETENTION,
            "manifest {} starts at {start}, but {batch} is within {retention:?}: {kept} bytes follow it",
            manifest.id
        );
        kept += batch.size as u64;
    }
    Ok(())
}

/// Checks that the bucket has every record below the start of a local log.
pub(crate) fn check_local_starts(model: &Model, id: PartitionId) -> Verdict {
    let tiered = match model.remote_log(id) {
        Some((record, Some(log))) if record.is_since_creation => log.manifest.end_offset,
        // Before tiering began, replicas deleted records by themselves.
        Some((_, Some(log))) => log.manifest.end_offset.max(log.manifest.untiered_end),
        Some((record, None)) if record.is_since_creation && record.source.is_none() => Offset(0),
        _ => return Ok(()),
    };
    for (broker, replica) in model.partitions.get(&id).into_iter().flat_map(|it| &it.replicas) {
        demand!(
            replica.log.start() <= tiered,
            TIERS_COVER_LOG,
            "the log of broker {broker} starts at {}, but the highest manifest ends at {tiered}",
            replica.log.start()
        );
    }
    Ok(())
}

/// Checks that a new leader's log continues the remote log, even after an unclean election.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, partition_id, broker, replica, .. } = context;
    let remote = context.begins_to_lead().then(|| model.remote_log(*partition_id)).flatten();
    let Some((_, Some(RemoteLog { manifest, .. }))) = remote else { return Ok(()) };
    let (end, last) = (manifest.end_offset, replica.log.before(manifest.end_offset));
    let epochs = last.map(|last| last.epoch).zip(manifest.epoch_for_offset(end.plus(-1)));
    demand!(
        replica.log.end() >= end && epochs.is_none_or(|(own, tiered)| own == tiered),
        REMOTE_LOG_COMMITTED,
        "broker {broker} leads with a log that ends at {}, and has {last:?} before the tiered offset {end}",
        replica.log.end()
    );
    Ok(())
}
