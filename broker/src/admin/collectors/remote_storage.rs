//! Metrics of tiered storage: the requests to the object store, and the remote logs that this broker leads.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use base::metrics::{RemoteMetrics, StoreOperation, count};
use protocol::TopicName;
use replica_manager::partition::TierStatus;

use crate::{
    admin::{
        catalog,
        exposition::{Exposition, Metric},
    },
    api::Broker,
};

/// The limit on topics with series, taken in name order. The totals cover every topic.
const TOPIC_SERIES_MAX: usize = 1000;

type Topics = BTreeMap<TopicName, Vec<TierStatus>>;

/// A metric by topic, and the accessor of one partition's value.
type TopicMetric = (Metric, fn(&TierStatus) -> u64);

const BY_TOPIC: [TopicMetric; 4] = [
    (catalog::REMOTE_COPY_LAG_BYTES, |status| status.lag_bytes),
    (catalog::REMOTE_COPY_LAG_SEGMENTS, |status| status.lag_segments),
    (catalog::REMOTE_SIZE, |status| status.remote_bytes),
    (catalog::REMOTE_SEGMENTS, |status| status.remote_segments),
];

/// A broker without a store has no series, unless it has tiered replicas, each of which is a problem.
pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    let hosted = broker.replicas.partitions.all();
    if broker.replicas.remote.is_none() {
        if let tiered @ 1.. = hosted.iter().filter(|partition| partition.is_tiered()).count() {
            page.family(&catalog::REMOTE_PROBLEM_PARTITIONS).value(count(tiered));
        }
        return;
    }
    let mut topics = Topics::new();
    for partition in hosted {
        if let Some(status) = partition.tier_status() {
            topics.entry(partition.topic().clone()).or_default().push(status);
        }
    }
    write_store(&broker.metrics.remote, page);
    write_logs(&topics, page);
}

fn write_store(metrics: &RemoteMetrics, page: &mut Exposition) {
    let mut by_operation = |metric: Metric, value: &dyn Fn(StoreOperation) -> u64| {
        let mut family = page.family(&metric);
        for operation in StoreOperation::ALL {
            family.sample(&[operation.name()], value(operation));
        }
    };
    by_operation(catalog::REMOTE_REQUESTS, &|it| metrics.of(it).requests.get());
    by_operation(catalog::REMOTE_ERRORS, &|it| metrics.of(it).errors.get());
    by_operation(catalog::REMOTE_STORE_FAILING, &|it| metrics.of(it).failure().is_some().into());
    page.family(&catalog::REMOTE_BYTES_WRITTEN).value(metrics.bytes_written.get());
    page.family(&catalog::REMOTE_BYTES_READ).value(metrics.bytes_read.get());
    page.family(&catalog::REMOTE_UNREADABLE_OBJECTS).value(metrics.unreadable_objects.get());
    page.family(&catalog::REMOTE_CACHE_SIZE).value(metrics.cached_bytes.load(Ordering::Relaxed));
    page.family(&catalog::REMOTE_LOST_OFFSETS_GROUPS)
        .value(metrics.groups_with_lost_offsets.load(Ordering::Relaxed));
    page.family(&catalog::REMOTE_KEPT_SCHEMA_SNAPSHOTS)
        .value(metrics.kept_schema_snapshots.load(Ordering::Relaxed));
}

fn write_logs(topics: &Topics, page: &mut Exposition) {
    let all = || topics.values().flatten();
    for (metric, value) in BY_TOPIC {
        let mut family = page.family(&metric);
        family.value(all().map(value).sum::<u64>());
        for (topic, partitions) in topics.iter().take(TOPIC_SERIES_MAX) {
            family.sample(&[topic.as_str()], partitions.iter().map(value).sum::<u64>());
        }
    }
    let problems = all().filter(|status| status.problem.is_some()).count();
    page.family(&catalog::REMOTE_PROBLEM_PARTITIONS).value(count(problems));
    let diverged = all().filter(|status| status.has_other_history).count();
    page.family(&catalog::REMOTE_DIVERGED_PARTITIONS).value(count(diverged));
}
