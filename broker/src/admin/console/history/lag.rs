//! Samples the lag of the groups that this broker coordinates, from the same sources as the lag
//! metrics. It sends requests only about those groups' partitions.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{
    metrics::history::{LagSample, TICK_MS},
    runtime::blocking,
};
use futures_util::future::join;
use metadata::health;
use protocol::{
    GroupId, Offset, PartitionIndex, TopicId, api::list_groups::ListedGroup,
    share_record::ShareSnapshotKey,
};

use super::next_tick;
use crate::{
    admin::collectors::{groups, shares},
    api::Broker,
    coordinators::group::OffsetsView,
};

/// How long a sample waits for leaders or share coordinators. The lag is unknown without them.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// The groups and committed offsets that one tick pays for. A larger sample stands for more ticks.
const READS_PER_TICK: usize = 500;

/// The cost of a share-partition in those reads: its start offset may take a request of its own.
const READS_PER_SHARE_PARTITION: usize = 10;

/// The limit on the ticks that one sample stands for.
const HELD_TICKS_MAX: i64 = 15;

/// The offsets that this broker has without a request.
#[derive(Default)]
struct Local {
    committed: Vec<Committed>,
    share_keys: Vec<ShareSnapshotKey>,
    is_limited: bool,
    reads: usize,
}

struct Committed {
    group: GroupId,
    at: (TopicId, PartitionIndex),
    offset: Offset,
    /// The high watermark, if this broker is the leader.
    end: Option<Offset>,
}

pub(super) async fn run(broker: &Arc<Broker>) {
    let clock = &*broker.env.clock;
    let (mut sample, mut valid_for) = (Arc::<LagSample>::default(), 0..0);
    loop {
        let tick = next_tick(clock).await;
        if broker.groups.shards().is_empty() {
            continue;
        }
        if !valid_for.contains(&tick) {
            let (collected, reads) = collect(broker).await;
            let held = i64::try_from(reads.div_ceil(READS_PER_TICK)).unwrap_or(i64::MAX);
            (sample, valid_for) = (collected.into(), tick..tick + held.clamp(1, HELD_TICKS_MAX));
        }
        // The sample also stands for the ticks that ended while it was collected.
        let last = clock.now().0.div_euclid(TICK_MS).clamp(tick, tick + HELD_TICKS_MAX);
        let (broker, sample) = (Arc::clone(broker), Arc::clone(&sample));
        let recording = blocking::spawn(move || {
            let image = broker.cluster.metadata.owned_image();
            let exists = |id| image.topics().by_id(id).is_some();
            (tick..=last).for_each(|tick| broker.metrics.history.record_lag(tick, &sample, exists));
        });
        let _cancelled = recording.await;
    }
}

/// Returns a sample, and its cost in reads.
async fn collect(broker: &Arc<Broker>) -> (LagSample, usize) {
    let shards = broker.groups.shards();
    groups::wait_for_views(&shards).await;
    let listed = groups::coordinated_groups(&shards).await;
    let image = broker.cluster.metadata.owned_image();
    let share_keys = match listed.is_empty() {
        true => Vec::new(),
        false => shares::coordinated_partitions(broker, &image).await,
    };

    let own = Arc::clone(broker);
    let reading = blocking::spawn(move || read_local(&own, listed, share_keys));
    let Local { committed, share_keys, is_limited, reads } = reading.await.unwrap_or_default();

    let remote: BTreeSet<_> =
        committed.iter().filter(|it| it.end.is_none()).map(|it| it.at).collect();
    let remote = Vec::from_iter(remote);
    let ends = broker.shares.high_watermarks(&remote, STEP_TIMEOUT);
    let (ends, progress) = join(ends, broker.shares.progress(&share_keys, STEP_TIMEOUT)).await;

    let mut sample = LagSample { is_limited, ..LagSample::default() };
    let mut add = |group, topic, lag: Option<i64>| {
        let sum = sample.groups.entry(group).or_default().entry(topic).or_insert(Some(0));
        *sum = sum.zip(lag).map(|(sum, lag)| sum.saturating_add(lag));
    };
    for Committed { group, at, offset, end } in committed {
        let end = end.or_else(|| ends.get(&at).copied());
        add(group, at.0, end.map(|end| health::lag(offset.0, end.0)));
    }
    for (key, progress) in share_keys.into_iter().zip(progress) {
        // A share-partition has no lag before it has a start offset.
        if let Some(progress) = progress.transpose() {
            add(key.group_id, key.topic_id, progress.ok().and_then(|it| it.lag));
        }
    }
    (sample, reads)
}

/// Blocks.
fn read_local(
    broker: &Broker,
    listed: Vec<(ListedGroup, OffsetsView)>,
    mut share_keys: Vec<ShareSnapshotKey>,
) -> Local {
    if listed.is_empty() {
        return Local::default();
    }
    let (image, group_count) = (broker.cluster.metadata.owned_image(), listed.len());
    let topic = |name: &protocol::TopicName| image.topics().get(name.as_str());
    let mut offsets = groups::read_offsets(listed, |at| {
        topic(&at.topic).is_some_and(|it| it.partition(at.partition).is_some())
    });
    let reads = group_count + offsets.len() + READS_PER_SHARE_PARTITION * share_keys.len();
    let is_limited = drop_cut_group(&mut offsets, groups::LAG_SERIES_MAX, |it| &it.0)
        | drop_cut_group(&mut share_keys, shares::SERIES_MAX, |it| &it.group_id);
    let committed = offsets.into_iter().filter(|(_, _, offset)| offset.0 >= 0);
    let committed = committed.filter_map(|(group, at, offset)| {
        let topic = topic(&at.topic)?;
        let is_leader = topic.partition(at.partition)?.leader == Some(broker.id());
        let own = broker.replicas.partitions.by_id(&image, topic.id, at.partition).ok();
        let end = own.filter(|_| is_leader).and_then(|it| it.describe(false).ok());
        let (at, end) = ((topic.id, at.partition), end.map(|it| it.high_watermark));
        Some(Committed { group, at, offset, end })
    });
    Local { committed: committed.collect(), share_keys, is_limited, reads }
}

/// Whether a list has reached its limit. Its last group may then lack partitions, and is removed.
fn drop_cut_group<T>(list: &mut Vec<T>, limit: usize, group: fn(&T) -> &GroupId) -> bool {
    let Some(cut) = list.get(limit - 1).map(|it| group(it).clone()) else { return false };
    list.retain(|it| *group(it) != cut);
    true
}
