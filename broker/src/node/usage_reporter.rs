//! Reports this broker's free space, and the sizes of the partitions that it leads, to the active
//! controller. Balancing and the check of a reassignment's targets depend on them.
//!
//! The reports have their own connection, so that a large one delays no heartbeat. An idle broker leaves the
//! sizes out, and the controller keeps the last ones.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::runtime::blocking;
use protocol::{
    TopicId,
    api::report_disk_usage::{PartitionUsage, ReportDiskUsageRequest, TopicUsage},
    limit,
    variation::Limit,
};
use tokio::time::timeout;
use tracing::debug;

use crate::api::Broker;

/// The interval between reports, in heartbeat intervals: 10 s by default.
const HEARTBEATS_PER_REPORT: u32 = 5;

/// The maximum number of partitions in a report, which is then about 1 MB.
const PARTITIONS_PER_REPORT_MAX: Limit = limit!(50_000, 1..=8);

/// The timeout of a report. The next one replaces it anyway.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports until the task is aborted: periodically, and at once to a new active controller.
pub(super) async fn run(broker: Arc<Broker>) {
    let channel = broker.cluster.channels.open(REQUEST_TIMEOUT);
    // The metadata index of the last report with sizes. Each election of a controller or a leader raises it.
    let mut reported_at = None;
    loop {
        let index = Some(broker.cluster.metadata.index());
        let has_sizes =
            (reported_at.take() != index) | broker.replicas.log_dirs.signals.take_log_change();
        let mut interval = broker.config.broker_heartbeat_interval;
        let measured = Arc::clone(&broker);
        // Each size takes a partition's lock.
        if let Ok(Some(report)) = blocking::spawn(move || measure(&measured, has_sizes)).await {
            match channel.call(&report, |response| response.error_code).await {
                Ok(response) if response.error_code.is_none() => {
                    reported_at = index;
                    interval = interval.saturating_mul(HEARTBEATS_PER_REPORT);
                }
                Ok(response) => debug!(error = ?response.error_code, "disk usage report refused"),
                Err(error) => debug!(%error, "disk usage report failed"),
            }
        }
        if timeout(interval, broker.cluster.active_controller.wait_for_change()).await.is_ok() {
            reported_at = None;
        }
    }
}

/// `None` while this broker is not registered, or has no metadata.
fn measure(broker: &Broker, has_sizes: bool) -> Option<ReportDiskUsageRequest> {
    let image = Arc::clone(&*broker.image());
    let (broker_id, broker_epoch) = (broker.id(), broker.cluster.broker_epoch());
    if broker.cluster.metadata.index() < 0 || broker_epoch.0 < 0 {
        return None;
    }
    let partitions =
        if has_sizes { broker.replicas.partitions.led_by(broker_id, &image) } else { Vec::new() };
    let mut topics: BTreeMap<TopicId, Vec<PartitionUsage>> = BTreeMap::new();
    for partition in partitions.iter().take(PARTITIONS_PER_REPORT_MAX.get()) {
        let (topic_id, partition_index) = partition.key();
        let bytes = i64::try_from(partition.size_in_bytes()).unwrap_or(i64::MAX);
        topics.entry(topic_id).or_default().push(PartitionUsage { partition_index, bytes });
    }
    let topics =
        topics.into_iter().map(|(topic_id, partitions)| TopicUsage { topic_id, partitions });
    Some(ReportDiskUsageRequest {
        broker_id,
        broker_epoch,
        free_bytes: i64::try_from(free_bytes(broker)?).unwrap_or(i64::MAX),
        topics: topics.collect(),
    })
}

/// The space left in the directories that take new replicas, with the part of their trash that can
/// yield. `None` before the first measurement.
fn free_bytes(broker: &Broker) -> Option<u64> {
    let mut dirs: Vec<_> = broker.replicas.log_dirs.all().iter().collect();
    dirs.retain(|dir| !dir.is_offline());
    // A fully cordoned broker takes nothing anyway. With 0, it would look full when it is uncordoned.
    if !dirs.iter().all(|dir| dir.is_cordoned()) {
        dirs.retain(|dir| !dir.is_cordoned());
    }
    dirs.iter().try_fold(0_u64, |sum, dir| Some(sum.saturating_add(dir.bytes_until_low()?)))
}
