//! The checks of a mirror that need clients: its convergence, its groups' offsets, and its state after the stop.
//! The observer checks every batch.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{Admin, Cluster, Isolation, OffsetSpec};
use metadata::config::TopicConfig;
use protocol::{
    ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, TopicName, TopicPartition,
    api::describe_mirrors::MirrorTopic, records::BatchOptions,
};
use tokio::time::{sleep, timeout};

use super::{
    checks::eventually,
    group_fixture::require,
    raw_producer::{call_leader, produce_error, produce_request},
};
use crate::{
    convergence,
    entity::{Rng, task_rng},
    env::true_time,
    observer::log::BatchInfo,
    property::{
        MIRROR_CONVERGES, MIRROR_SKIPS_NO_RECORD, MIRROR_STOPS_CLEANLY, PROMOTION_LOSES_NOTHING,
        READ_COMMITTED,
    },
    workload::{mirror::Mirror, transactions::readers::read_from},
    world::World,
};

/// The time limit for a mirror to catch up or to be promoted, in healed clusters.
const TIME_MAX: Duration = Duration::from_secs(90);

const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// A `delete.retention.ms` that no run outlasts, also with a clock jump.
const ENDLESS_RETENTION_MS: i64 = 3_600_000;

/// The last version of Produce in transaction protocol 1.
pub(super) const PRODUCE_VERSION: i16 = 11;

type Offsets = BTreeMap<TopicPartition, Offset>;

/// Waits until the mirror has everything that the source has now, or reports a justified problem. Producers may go
/// on.
pub(super) async fn wait_for_mirror(mirror: &Mirror) -> Result<()> {
    let (starts, ends) =
        (starts(&mirror.source_cluster, mirror.source_partitions()).await?, source_ends(mirror));
    let check = async || {
        sleep(POLL_INTERVAL).await;
        mirror.release().await?;
        check_converged(mirror, &starts, &ends).await
    };
    eventually(MIRROR_CONVERGES, TIME_MAX, check).await?;
    mirror.target.trace.note("the mirror has converged");
    Ok(())
}

/// The ends of the source's committed logs.
pub(super) fn source_ends(mirror: &Mirror) -> Offsets {
    let end = |at: TopicPartition| (at.clone(), mirror.source.observer.committed_end(&at));
    mirror.source_partitions().into_iter().map(end).collect()
}

async fn starts(cluster: &Cluster, partitions: Vec<TopicPartition>) -> Result<Offsets> {
    let specs = partitions.into_iter().map(|at| (at, OffsetSpec::Beginning)).collect();
    let found =
        Admin::new(cluster.clone()).list_offsets(&specs, Isolation::ReadUncommitted).await?;
    Ok(found.into_iter().filter_map(|(at, found)| Some((at, found.offset?))).collect())
}

/// Whether the source has deleted the topic that a mirror topic copies.
fn is_orphaned(mirror: &Mirror, name: &TopicName) -> bool {
    let image = mirror.target.view.image();
    let record = image.topics().get(name.as_str()).and_then(|it| image.mirrors().topic(it.id));
    record.is_some_and(|it| mirror.source.view.image().topics().by_id(it.source_topic_id).is_none())
}

async fn check_converged(mirror: &Mirror, source_starts: &Offsets, ends: &Offsets) -> Result<()> {
    let Mirror { source, target, .. } = mirror;
    let (described, partitions) = (mirror.describe().await?, mirror.partitions());
    for problem in &described.problems {
        let is_justified = problem.topic.as_ref().is_some_and(|name| {
            is_orphaned(mirror, name)
                || problem.cause.contains("missed tombstones")
                    && source.topic_config(name).delete_retention_ms < ENDLESS_RETENTION_MS
        });
        ensure!(is_justified, "the mirror reports {problem:?}");
    }
    for at in mirror.source_partitions() {
        ensure!(partitions.contains(&at) || is_orphaned(mirror, &at.topic), "{at} is missing");
    }
    // The source's start and end fall back if it has elected another leader meanwhile.
    let current_starts = starts(&mirror.source_cluster, mirror.source_partitions()).await?;
    let own_starts = starts(&mirror.target_cluster, partitions.clone()).await?;
    for at in &partitions {
        let topic = described.topics.iter().find(|topic| topic.name == at.topic);
        let MirrorTopic { partitions, .. } =
            topic.with_context(|| format!("{at} is not described"))?;
        let found = partitions.iter().find(|it| it.partition_index == at.partition);
        let found =
            found.filter(|it| it.leader_id.0 >= 0).with_context(|| format!("{at}: {topic:?}"))?;
        let (original, copy) = (source.topic_config(&at.topic), target.topic_config(&at.topic));
        let is_compacted = original.cleanup_policy.compact;
        if is_orphaned(mirror, &at.topic) || target.observer.has_diverged_from_source(at) {
            ensure!(found.problem.is_some(), "{at} has left its source silently: {found:?}");
            continue;
        }
        let settings = |it: &TopicConfig| {
            (
                it.cleanup_policy,
                it.retention_ms,
                it.retention_bytes,
                it.delete_retention_ms,
                it.max_message_bytes,
            )
        };
        ensure!(settings(&copy) == settings(&original), "{at} has {copy:?}, not {original:?}");
        if let Some(problem) = &found.problem {
            let may_miss_marker = is_compacted
                && problem.cause.contains("transaction")
                && original.delete_retention_ms < ENDLESS_RETENTION_MS;
            ensure!(may_miss_marker, "{at} reports {problem:?}");
            continue;
        }
        let end = ends.get(at).copied().min(Some(source.observer.committed_end(at)));
        let copied = target.observer.committed_end(at);
        ensure!(Some(copied) >= end, "{at} ends at {copied}, its source at {end:?}: {found:?}");
        let (own, start) = (own_starts.get(at), source_starts.get(at).min(current_starts.get(at)));
        ensure!(is_compacted || own >= start, "{at} starts at {own:?}, its source at {start:?}");
    }
    Ok(())
}

pub(super) async fn offsets_of(cluster: &Cluster, group: &str) -> Result<Offsets> {
    let offsets = Admin::new(cluster.clone()).list_consumer_group_offsets(&group.into()).await?;
    Ok(offsets.into_iter().map(|(at, committed)| (at, committed.offset)).collect())
}

/// Reads the groups' offsets in the target again and again. Returns only if one is beyond the mirror's records.
pub(super) async fn watch_offsets(mirror: &Mirror, groups: &[&str]) -> anyhow::Error {
    loop {
        for group in groups {
            sleep(POLL_INTERVAL.mul_f64(task_rng().gen_range(0.0..1.0))).await;
            let found =
                timeout(10 * POLL_INTERVAL, offsets_of(&mirror.target_cluster, group)).await;
            for (at, offset) in found.into_iter().flatten().flatten() {
                let end = mirror.target.observer.committed_end(&at);
                let details = format!("{group} is at {offset} of {at}, which ends at {end}");
                if let Err(error) = require(offset <= end, MIRROR_SKIPS_NO_RECORD, &details) {
                    return error;
                }
            }
        }
    }
}

/// Checks that no offset of a group in the target is beyond `highest`, or else beyond its offset in the source.
pub(super) async fn check_no_skips(
    mirror: &Mirror,
    group: &str,
    highest: Option<Offsets>,
) -> Result<()> {
    let copied = offsets_of(&mirror.target_cluster, group).await?;
    let highest = match highest {
        Some(highest) => highest,
        None => offsets_of(&mirror.source_cluster, group).await?,
    };
    let holds = copied.iter().all(|(at, offset)| {
        Some(offset) <= highest.get(at) && *offset <= mirror.target.observer.mirrored_end(at)
    });
    require(
        holds,
        MIRROR_SKIPS_NO_RECORD,
        &format!("{group} is at {copied:?}, but reached {highest:?}"),
    )
}

/// Waits for the promotion in progress. The promoted partitions must have reached `ends`, which the source had when
/// its applications stopped, and every record of the source. The groups must be where they are in the source.
pub(super) async fn wait_for_promotion(
    mirror: &Mirror,
    ends: &Offsets,
    groups: &[&str],
) -> Result<()> {
    let is_complete = async || {
        sleep(POLL_INTERVAL).await;
        mirror.release().await?;
        let described = mirror.describe().await?;
        ensure!(mirror.record().promotion.is_none(), "the promotion waits: {described:?}");
        Ok(())
    };
    eventually(PROMOTION_LOSES_NOTHING, TIME_MAX, is_complete).await?;
    let Mirror { source, target, .. } = mirror;
    // A transaction that was open or prepared has ended by then, with its offsets.
    convergence::wait_for_transactions(source, &mirror.source_cluster).await?;
    let image = target.view.image();
    for (at, end) in ends {
        let topic = image.topics().get(at.topic.as_str());
        let is_writable = topic.is_some_and(|topic| !image.mirrors().is_read_only(topic.id));
        require(is_writable, PROMOTION_LOSES_NOTHING, &format!("{at} is not promoted"))?;
        // The source may still write a marker that ends no records.
        let log = source.observer.committed_log(at);
        let last = log.batches().rfind(|batch| !batch.is_control());
        let (end, copied) =
            (last.map_or(*end, |last| last.end.max(*end)), target.observer.mirrored_end(at));
        let details = format!("{at} is promoted at offset {copied}, but its source ends at {end}");
        require((end..=log.end()).contains(&copied), PROMOTION_LOSES_NOTHING, &details)?;
    }
    for group in groups {
        let original = offsets_of(&mirror.source_cluster, group).await?;
        let copied = offsets_of(&mirror.target_cluster, group).await?;
        let details = format!("{group} is at {copied:?}, but in the source at {original:?}");
        require(copied == original, PROMOTION_LOSES_NOTHING, &details)?;
    }
    Ok(())
}

/// Waits until no transaction is open in the target. A `read_committed` consumer must then get exactly the committed
/// records of each mirror partition, unless they are deleted or compacted.
pub(super) async fn check_visible_records(mirror: &Mirror) -> Result<()> {
    let (world, cluster) = (&mirror.target, &mirror.target.client().await?);
    convergence::wait_for_transactions(world, cluster).await?;
    for at in mirror.partitions() {
        let read = read_from(cluster, &at, OffsetSpec::Beginning).await?;
        let read: BTreeSet<_> = read.iter().map(|record| record.offset).collect();
        let is_visible = |batch: &&BatchInfo| {
            let is_committed =
                || world.observer.transactions(|all| all.is_committed(&at, batch.base));
            !batch.is_control() && (!batch.is_transactional() || is_committed())
        };
        let log = world.observer.committed_log(&at);
        let visible = log.batches().filter(is_visible).flat_map(|batch| batch.base.0..batch.end.0);
        let visible: BTreeSet<_> = visible.map(Offset).collect();
        let start = world.observer.log_start_max(&at);
        let is_compacted = world.topic_config(&at.topic).cleanup_policy.compact;
        let missing = visible.range(start..).find(|offset| !is_compacted && !read.contains(offset));
        let aborted = read.difference(&visible).next();
        let details =
            format!("a consumer of {at} misses {missing:?}, and gets the aborted {aborted:?}");
        require(missing.or(aborted).is_none(), READ_COMMITTED, &details)?;
    }
    Ok(())
}

/// Writes the first batch of a new producer with the id of each copied one. It must be appended at the end. Returns
/// how many there were. No other producer may write any more.
pub(super) async fn check_colliding_producers(mirror: &Mirror) -> Result<usize> {
    let (world, cluster, mut count) = (&mirror.target, &mirror.target.client().await?, 0);
    for at in mirror.partitions() {
        for producer_id in copied_producers(world, &at) {
            let (producer_epoch, base_sequence) = (ProducerEpoch(0), Sequence(0));
            let options =
                BatchOptions { producer_id, producer_epoch, base_sequence, ..Default::default() };
            let request = produce_request(&at, true_time(), Some(b"key"), "colliding", &options);
            let end = world.observer.committed_end(&at);
            let (code, response) =
                call_leader((world, cluster), &at, &request, PRODUCE_VERSION, produce_error)
                    .await?;
            let offset = response.responses[0].partition_responses[0].base_offset;
            let details = format!(
                "a new producer {producer_id} gets {code:?} and offset {offset} in {at}, which ends at {end}"
            );
            require(code == ErrorCode::None && offset == end, MIRROR_STOPS_CLEANLY, &details)?;
            count += 1;
        }
    }
    Ok(count)
}

/// The ids of copied producers that no local producer has used in the partition.
fn copied_producers(world: &World, at: &TopicPartition) -> BTreeSet<ProducerId> {
    let (log, end) = (world.observer.committed_log(at), world.observer.mirrored_end(at));
    let (mut copied, mut open) = (BTreeSet::new(), BTreeSet::new());
    for batch in log.batches() {
        let id = batch.producer;
        let aborts_copy = batch.is_control() && open.remove(&id);
        if batch.is_gap() {
            open.clear();
        } else if batch.base >= end && !aborts_copy {
            copied.remove(&id);
        } else if batch.has_sequence() {
            copied.insert(id);
            open.extend(batch.is_transactional().then_some(id));
        }
    }
    copied
}
