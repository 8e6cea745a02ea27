//! Broker metrics: replica counts, follower lag, log directories and traffic.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use base::metrics::{Counter, Traffic, count};
use metadata::{DamagedLog, record::DamageKind};
use protocol::BrokerId;
use replica_manager::{
    log_dirs::DiskSpaceState,
    partition::{Partition, ReplicaStatus},
};

use crate::{
    admin::{
        catalog,
        exposition::{Exposition, Metric},
    },
    api::Broker,
};

/// The limit on per-partition lag series. The largest lags are reported.
const LAG_SERIES_MAX: usize = 20;

/// The limit on topics with traffic series, taken in name order. The totals cover every topic.
const TOPIC_SERIES_MAX: usize = 1000;

/// Counts and lags over all of this broker's replicas.
#[derive(Debug, Default)]
struct ReplicaStats {
    partitions: u64,
    leaders: u64,
    under_replicated: u64,
    under_min_isr: u64,
    at_min_isr: u64,
    offline: u64,
    /// Replicas whose compaction has failed.
    uncleanable: u64,
    /// The largest lag of a local follower replica behind its leader's high watermark.
    max_lag: u64,
    /// Each follower's largest lag over the partitions that this broker leads.
    follower_lags: BTreeMap<BrokerId, u64>,
    /// The lag of each lagging follower, per partition that this broker leads.
    lags: Vec<(u64, BrokerId, Arc<Partition>)>,
}

impl ReplicaStats {
    fn collect(broker: &Broker) -> Self {
        let mut stats = Self::default();
        let uncleanable = &broker.metrics.uncleanable;
        let uncleanable = uncleanable.lock().clone();
        for partition in broker.replicas.partitions.all() {
            stats.add(&partition);
            stats.uncleanable += u64::from(uncleanable.contains(&partition.key()));
        }
        let missing = count(broker.replicas.partitions.missing_count());
        stats.partitions += missing;
        stats.offline += missing;
        stats.lags.sort_by_key(|(lag, follower, partition)| {
            (Reverse(*lag), partition.name().clone(), *follower)
        });
        stats.lags.truncate(LAG_SERIES_MAX);
        stats
    }

    fn add(&mut self, partition: &Arc<Partition>) {
        self.partitions += 1;
        match partition.status() {
            ReplicaStatus::Leader {
                replicas,
                isr_size: in_sync,
                min_insync_replicas: min_in_sync,
                lags,
            } => {
                self.leaders += 1;
                self.under_replicated += u64::from(in_sync < replicas);
                self.under_min_isr += u64::from(in_sync < min_in_sync);
                self.at_min_isr += u64::from(in_sync == min_in_sync);
                for (follower, lag) in lags {
                    let largest = self.follower_lags.entry(follower).or_default();
                    *largest = lag.max(*largest);
                    if lag > 0 {
                        self.lags.push((lag, follower, Arc::clone(partition)));
                    }
                }
            }
            ReplicaStatus::Follower { lag } => self.max_lag = self.max_lag.max(lag),
            ReplicaStatus::Offline => self.offline += 1,
        }
    }
}

/// Writes all broker metrics except those of groups.
pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    let stats = ReplicaStats::collect(broker);
    write_counts(&stats, page);
    page.family(&catalog::REASSIGNING).value(count(reassigning_leaders(broker)));
    write_lags(&stats, page);
    page.family(&catalog::ISR_SHRINKS).value(broker.metrics.isr_shrinks.get());
    page.family(&catalog::ISR_EXPANDS).value(broker.metrics.isr_expands.get());

    let (applied, controller_applied) =
        (broker.cluster.metadata.index(), broker.cluster.metadata.controller_index());
    page.family(&catalog::BROKER_APPLIED_OFFSET).value(applied);
    page.family(&catalog::METADATA_LAG).value(controller_applied.saturating_sub(applied).max(0));
    write_damage(broker, page);
    write_directories(broker, page);
    write_traffic(broker, page);
    write_throttles(broker, page);
}

fn write_damage(broker: &Broker, page: &mut Exposition) {
    let mut damaged = broker.replicas.damage_report();
    damaged.retain(|log| !log.ranges.is_empty());
    let has_no_copy = |log: &&DamagedLog| log.ranges.iter().any(|it| it.kind == DamageKind::NoCopy);
    let without_copy = damaged.iter().filter(has_no_copy).count();
    let mut family = page.family(&catalog::DAMAGED_REPLICAS);
    family.sample(&["possible"], count(damaged.len() - without_copy));
    family.sample(&["none"], count(without_copy));
    let metrics = &broker.metrics;
    for (metric, counter) in [
        (catalog::DAMAGE_FOUND, &metrics.damage_found),
        (catalog::REPAIRS, &metrics.repairs),
        (catalog::REBUILT_FILES, &metrics.rebuilt_files),
        (catalog::SCRUBBED_BYTES, &metrics.scrubbed_bytes),
    ] {
        page.family(&metric).value(counter.get());
    }
}

fn write_throttles(broker: &Broker, page: &mut Exposition) {
    let throttles = broker.replicas.throttles.all();
    let mut bytes = page.family(&catalog::THROTTLED_BYTES);
    for throttle in throttles {
        bytes.sample(&[throttle.side.name(), throttle.kind.name()], throttle.charged_bytes());
    }
    let mut rates = page.family(&catalog::THROTTLE_RATE);
    for throttle in throttles {
        if let Some(rate) = throttle.rate() {
            rates.sample(&[throttle.side.name(), throttle.kind.name()], rate);
        }
    }
}

fn reassigning_leaders(broker: &Broker) -> usize {
    let image = broker.cluster.metadata.owned_image();
    image.reassigning_partitions().filter(|(.., it)| it.leader == Some(broker.id())).count()
}

fn write_directories(broker: &Broker, page: &mut Exposition) {
    let all = broker.replicas.log_dirs.all();
    let offline = all.iter().filter(|dir| dir.is_offline()).count();
    page.family(&catalog::OFFLINE_LOG_DIRS).value(count(offline));
    let full = all.iter().filter(|dir| dir.disk_space_state() < DiskSpaceState::Normal).count();
    page.family(&catalog::FULL_LOG_DIRS).value(count(full));
    let mut free = page.family(&catalog::LOG_DIR_FREE_BYTES);
    for dir in all {
        if let Some(space) = dir.space() {
            free.sample(&[&dir.path().display().to_string()], space.free);
        }
    }
}

fn write_counts(stats: &ReplicaStats, page: &mut Exposition) {
    for (metric, value) in [
        (catalog::UNCLEANABLE, stats.uncleanable),
        (catalog::PARTITIONS, stats.partitions),
        (catalog::LEADERS, stats.leaders),
        (catalog::UNDER_REPLICATED, stats.under_replicated),
        (catalog::UNDER_MIN_ISR, stats.under_min_isr),
        (catalog::AT_MIN_ISR, stats.at_min_isr),
        (catalog::OFFLINE_REPLICAS, stats.offline),
    ] {
        page.family(&metric).value(value);
    }
}

fn write_lags(stats: &ReplicaStats, page: &mut Exposition) {
    page.family(&catalog::FETCHER_MAX_LAG).sample(&["Replica"], stats.max_lag);
    let mut lags = page.family(&catalog::REPLICA_LAG_MAX);
    for (follower, lag) in &stats.follower_lags {
        lags.sample(&[&follower.to_string()], *lag);
    }
    let mut lags = page.family(&catalog::REPLICA_LAG);
    for (lag, follower, partition) in &stats.lags {
        let name = partition.name();
        lags.sample(
            &[name.topic.as_str(), &name.partition.to_string(), &follower.to_string()],
            *lag,
        );
    }
}

/// A traffic metric, and the accessor of its counter.
type TrafficMetric = (Metric, fn(&Traffic) -> &Counter);

const TRAFFIC: [TrafficMetric; 5] = [
    (catalog::MESSAGES_IN, |traffic| &traffic.messages_in),
    (catalog::BYTES_IN, |traffic| &traffic.bytes_in),
    (catalog::BYTES_OUT, |traffic| &traffic.bytes_out),
    (catalog::REPLICATION_BYTES_IN, |traffic| &traffic.replication_bytes_in),
    (catalog::REPLICATION_BYTES_OUT, |traffic| &traffic.replication_bytes_out),
];

/// As in Kafka, the total has no `topic` label, and replication traffic has only a total.
fn write_traffic(broker: &Broker, page: &mut Exposition) {
    let hosted = broker.replicas.partitions.all();
    let mut topics: BTreeMap<&str, Vec<&Traffic>> = BTreeMap::new();
    for partition in &hosted {
        topics.entry(partition.topic().as_str()).or_default().push(partition.traffic());
    }
    for (metric, counter) in TRAFFIC {
        let mut family = page.family(&metric);
        family.value(counter(&broker.metrics.traffic).get());
        if metric.labels.is_empty() {
            continue;
        }
        for (topic, partitions) in topics.iter().take(TOPIC_SERIES_MAX) {
            let sum: u64 = partitions.iter().map(|traffic| counter(traffic).get()).sum();
            family.sample(&[topic], sum);
        }
    }
}
