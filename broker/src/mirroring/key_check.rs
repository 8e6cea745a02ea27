//! Finds the tombstones that the copy of a compacted partition has missed.
//!
//! A tombstone can be missed only if the source's cleaner has overtaken the copy, which the fetcher sees and stores. No
//! clock takes part. The leader then reads both logs: a record that the source lacks must have a successor in the copy,
//! or else the source has deleted its key. The copy goes on meanwhile, and a promotion waits.

mod readers;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
    sync::Arc,
    time::Duration,
};

use client::warnings::Warnings;
use futures_util::{StreamExt as _, stream};
use metadata::config::marker_retention_ms;
use protocol::{Offset, api::describe_mirrors::MirrorFindings, limit, sometimes, variation::Limit};
use readers::{LocalReader, SourceReader};
use replica_manager::partition::{FetchIsolation, MirrorLog};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{
    Mirror, PartitionCopy, Problem,
    partition_copy::{SourceLog, millis},
    problem,
    response::COPY_AGAIN,
    source::UNREACHABLE,
};

/// The `unverified_end` of a partition whose keys were compared.
const VERIFIED: Offset = Offset(-1);

/// How often the partitions are looked at, unless the mirror's refresh interval is shorter.
const INTERVAL: Duration = Duration::from_secs(1);

/// Outside of a promotion, the pause after some checks is this many times as long as they took.
const PAUSE_FACTOR: u32 = 4;

/// The partitions that are checked at once.
const CHECKS_MAX: Limit = limit!(4, 1..=2);

/// The keys that one pass keeps in memory. With more, it is divided into two, each for half of the keys.
const KEYS_MAX: Limit = limit!(500_000, 4..=64);

/// The wait for the copy to catch up, and how often that is checked.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(30);
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);

/// Whether a partition's keys have yet to be compared.
pub(super) fn is_due(findings: &MirrorFindings, log: &MirrorLog) -> bool {
    findings.unverified_end > Offset(0)
        || findings.unverified_end != VERIFIED
            && log.tombstone_retention_ms.is_some()
            && log.has_records
}

/// Notes that compacted offsets below `end` are about to be appended. One change covers the appends up to `source_end`.
pub(super) fn suspect(
    findings: &mut MirrorFindings,
    log: &MirrorLog,
    end: Offset,
    source_end: Offset,
) {
    // A topic that was never compared becomes due with its cleanup policy.
    let may_be_compacted =
        log.tombstone_retention_ms.is_some() || findings.unverified_end != Offset(0);
    if may_be_compacted && findings.unverified_end < end {
        findings.unverified_end = source_end.max(end);
    }
}

/// Refuses compacted offsets that may have had the marker of an open transaction. The producer's next marker would end
/// that transaction, and consumers could get aborted records before any keys are compared. The source removes a marker
/// [`marker_retention_ms`] after the transaction's batches at the earliest.
pub(super) async fn check_markers(
    mirror: &Mirror,
    copy: &PartitionCopy,
    log: &MirrorLog,
) -> Result<(), Problem> {
    let behind_ms = millis(copy.behind(mirror.context.env.clock.now()));
    let retention_ms = log.tombstone_retention_ms.map(marker_retention_ms);
    if log.open_transactions == 0
        || retention_ms.is_none_or(|retention_ms| behind_ms <= retention_ms)
    {
        return Ok(());
    }
    let source = SourceReader::open(mirror, copy).await?;
    for first_offset in copy.partition.mirrored_transaction_starts() {
        if !source.has_batch(first_offset).await? {
            return Err(missed_marker());
        }
    }
    Ok(())
}

pub(super) fn missed_marker() -> Problem {
    problem(
        "the copy may have missed the end of a transaction: the source has compacted it away",
        COPY_AGAIN,
    )
}

/// Runs until it is aborted.
pub(super) async fn run(mirror: Arc<Mirror>) {
    let (mut warnings, mut pauses) = (Warnings::default(), BTreeMap::new());
    loop {
        sleep(INTERVAL.min(mirror.config.refresh_interval)).await;
        let image = mirror.context.cluster.metadata.owned_image();
        let mut due: Vec<_> = mirror.context.copies.lock().values().cloned().collect();
        pauses.retain(|_, until| mirror.record.promotion.is_none() && Instant::now() < *until);
        due.retain(|copy| {
            let key = copy.partition.key();
            mirror.read_only_topic(&image, key.0).is_some()
                && !pauses.contains_key(&key)
                && copy.is_complete()
                && copy.log().is_some_and(|log| is_due(&copy.findings(&image), &log))
        });
        let checks: Vec<_> = due.iter().map(|copy| Check { mirror: &mirror, copy }.run()).collect();
        let results: Vec<_> = stream::iter(checks).buffered(CHECKS_MAX.get()).collect().await;
        let mut failure = None;
        for (copy, result) in due.iter().zip(results) {
            match result {
                Ok(duration) => {
                    _ = pauses
                        .insert(copy.partition.key(), Instant::now() + duration * PAUSE_FACTOR)
                }
                Err(problem) => failure = Some((copy.partition.name(), problem)),
            }
        }
        if failure.is_none() {
            warnings.end();
        } else if !warnings.are_due() {
            continue;
        }
        *mirror.key_check_problem.lock() = failure.map(|(partition, Problem { cause, remedy, .. })| {
            warn!(%partition, cause, "cannot compare a mirror's keys with its source's; retrying");
            let cause = format!("the keys of {partition} cannot be compared with the source's: {cause}");
            Problem { topic: Some(partition.topic.clone()), cause, remedy }
        });
    }
}

struct Check<'a> {
    mirror: &'a Mirror,
    copy: &'a PartitionCopy,
}

impl Check<'_> {
    /// Compares the keys, and stores the result. Returns the time that it took.
    async fn run(self) -> Result<Duration, Problem> {
        let (Self { mirror, copy }, started_at) = (&self, Instant::now());
        let before = copy.findings(&mirror.context.cluster.metadata.image());
        // A source that has lost its tail never reaches `unverified_end`. Only a later response shows that.
        let is_short = copy.last_complete().is_none_or(|(_, log)| log.end < before.unverified_end);
        let (stable, source) = self.catch_up(is_short.then_some(started_at)).await?;
        let lacks_marker = stable.end < source.stable_end.min(source.end);
        if lacks_marker || source.end < before.unverified_end {
            let change = |it: &mut MirrorFindings| {
                it.lacks_marker = lacks_marker;
                if it.unverified_end == before.unverified_end {
                    it.unverified_end = it.unverified_end.min(source.end);
                }
            };
            return mirror.change_findings(copy, change).await.map(|()| Duration::ZERO);
        }
        let (mut passes, mut count, mut digest) = (vec![0..=u64::MAX], 0, 0);
        while let Some(keys) = passes.pop() {
            if let Some(deleted) = Box::pin(self.deleted_keys(stable.clone(), &keys)).await? {
                deleted
                    .iter()
                    .for_each(|key| (count, digest) = (count + 1, digest ^ key.cast_signed()));
            } else {
                let middle = keys.start().midpoint(*keys.end());
                passes.extend([*keys.start()..=middle, middle + 1..=*keys.end()]);
            }
        }
        let change = |it: &mut MirrorFindings| {
            it.lacks_marker = false;
            if it.unverified_end == before.unverified_end {
                it.unverified_end = VERIFIED;
            }
            if count > 0 && digest != it.keys_digest {
                sometimes!("a mirror has missed a tombstone");
                warn!(partition = %copy.partition.name(), keys = count, "mirror has keys that its source has deleted");
                (it.deleted_keys, it.keys_digest) = (count, digest);
            }
        };
        mirror.change_findings(copy, change).await.map(|()| started_at.elapsed())
    }

    /// The hashes among `keys` whose last record is within `offsets`, and missing in the source. `None` if too many
    /// records are missing there.
    async fn deleted_keys(
        &self,
        offsets: Range<Offset>,
        keys: &RangeInclusive<u64>,
    ) -> Result<Option<BTreeSet<u64>>, Problem> {
        let (mut local, mut missing) =
            (LocalReader::new(self.copy, offsets.start), BTreeMap::new());
        let mut source = SourceReader::open(self.mirror, self.copy).await?;
        while let Some(record) = local.next_before(offsets.end).await? {
            missing.remove(&record.key);
            if record.has_value && keys.contains(&record.key) && !source.has(record.offset).await? {
                missing.insert(record.key, record.offset);
                if missing.len() > KEYS_MAX.get() {
                    return Ok(None);
                }
            }
        }
        if !missing.is_empty() {
            // Their successors may have been written during this pass.
            let (stable, source) = self.catch_up(Some(Instant::now())).await?;
            if stable.end < source.stable_end.min(source.end) {
                return Err(missed_marker());
            }
            while let Some(record) = local.next_before(stable.end).await? {
                missing.remove(&record.key);
            }
        }
        // This cluster's cleaner may have removed a record behind the reader, and its tombstone ahead of it.
        let first = missing.values().min().copied().unwrap_or(offsets.end);
        let (mut local, mut deleted) = (LocalReader::new(self.copy, first), BTreeSet::new());
        while let Some(record) = local.next_before(offsets.end).await? {
            deleted
                .extend((missing.get(&record.key) == Some(&record.offset)).then_some(record.key));
        }
        Ok(Some(deleted))
    }

    /// Waits until the copy has committed all that the source had at some time, which is not before `since`. Returns
    /// the stable offsets that the source has not deleted, and the source's log then.
    async fn catch_up(
        &self,
        since: Option<Instant>,
    ) -> Result<(Range<Offset>, SourceLog), Problem> {
        let (deadline, mut target) = (Instant::now() + CATCH_UP_TIME_MAX, None);
        let readable =
            |isolation| self.copy.partition.readable_offsets(self.copy.leader_epoch, isolation);
        while Instant::now() < deadline
            && let (Ok(committed), Ok(stable)) =
                (readable(FetchIsolation::ReadUncommitted), readable(FetchIsolation::ReadCommitted))
        {
            target =
                target.or_else(|| self.copy.last_complete().filter(|(at, _)| Some(*at) >= since));
            if let Some((_, source)) = target
                && committed.end >= source.end
                && stable.end >= source.start
            {
                return Ok((stable.start.max(source.start)..stable.end, source));
            }
            sleep(CATCH_UP_INTERVAL).await;
        }
        Err(problem("the copy has not caught up", UNREACHABLE))
    }
}
