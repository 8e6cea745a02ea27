//! Applies a loss to copies of the image, through the decisions that the controller would make.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, DirectoryId,
    api::{broker_heartbeat::BrokerHeartbeatRequest, describe_replicas::DescribedReplica},
};

use super::{Inputs, Row, loss::Loss};
use crate::{
    ClusterImage, MetadataRecord,
    generation::{LogPosition, LogReports, ReportedLog, reports::ELECTIONS_PER_DECISION_MAX},
    record::FenceReason,
};

/// Up to this many failures, every order is tried. The orders of ten would be millions.
const EXHAUSTIVE_FAILURES_MAX: usize = 4;

/// The rotations of a longer order that are tried, each also in reverse.
const SAMPLED_ROTATIONS: usize = 4;

/// An event that the controller learns of.
#[derive(Clone, Copy)]
pub(super) enum Event {
    SessionExpired,
    DirectoryFailed(DirectoryId),
    ShutdownRequested,
}

/// The orders in which the controller may learn of a loss, starting with the given one. The order
/// decides which replicas leave an ISR last, and so stay eligible.
pub(super) fn orders(loss: &Loss, touched: &[&Row<'_>]) -> Vec<Vec<(BrokerId, Event)>> {
    let mut events: Vec<(BrokerId, Event)> = Vec::new();
    for &id in &loss.nodes {
        if loss.is_restart {
            // The first heartbeat moves the leadership, and the second fences the broker.
            events.extend([(id, Event::ShutdownRequested); 2]);
        } else {
            events.push((id, Event::SessionExpired));
        }
    }
    events.extend(loss.disks.iter().map(|&(id, dir)| (id, Event::DirectoryFailed(dir))));

    // Only the failures of its own replicas change a partition.
    let loses_several = |row: &&Row<'_>| {
        let replicas = row.partition.replicas.iter();
        replicas.filter(|id| loss.takes(row.partition, **id)).count() > 1
    };
    if touched.iter().any(loses_several) { orders_of(&events) } else { vec![events] }
}

/// Every order of a few items, and a sample of those of more. The first is the given order.
pub(super) fn orders_of<T: Copy>(items: &[T]) -> Vec<Vec<T>> {
    let mut orders = Vec::new();

    if items.len() > EXHAUSTIVE_FAILURES_MAX {
        for rotation in 0..SAMPLED_ROTATIONS {
            let mut order = items.to_vec();
            order.rotate_left(rotation * items.len() / SAMPLED_ROTATIONS);
            let reversed: Vec<T> = order.iter().rev().copied().collect();
            orders.extend([order, reversed]);
        }
    } else if let Some((&first, rest)) = items.split_first() {
        for order_of_rest in orders_of(rest) {
            for position in 0..items.len() {
                let mut order = order_of_rest.clone();
                order.insert(position, first);
                orders.push(order);
            }
        }
    } else {
        orders.push(Vec::new());
    }
    orders
}

/// The image after the controller has learned of the events in this order.
pub(super) fn image_after(
    inputs: &Inputs,
    events: &[(BrokerId, Event)],
    touched: &[&Row<'_>],
) -> ClusterImage {
    let mut image = inputs.image.clone();
    for &(id, event) in events {
        for record in decide(inputs, &image, id, event) {
            image.replay(&record);
        }
    }

    // An unclean election among several replicas waits for their log reports.
    let (reports, record_count) = log_reports(inputs, &image, touched);
    for _ in 0..record_count.div_ceil(ELECTIONS_PER_DECISION_MAX) {
        let decision = image.elect_from_reports(&reports, &BTreeSet::new(), &inputs.settings);
        for record in &decision.records {
            image.replay(record);
        }
    }
    image
}

fn decide(
    inputs: &Inputs,
    image: &ClusterImage,
    id: BrokerId,
    event: Event,
) -> Vec<MetadataRecord> {
    // A dedicated controller has no registration.
    let Some(broker) = image.brokers().get(id) else { return Vec::new() };
    let mut heartbeat =
        BrokerHeartbeatRequest { broker_id: id, broker_epoch: broker.epoch, ..Default::default() };

    match event {
        Event::SessionExpired => {
            let reason = FenceReason::Silent;
            return image.fence_broker(id, broker.epoch, reason, &inputs.settings).records;
        }
        Event::DirectoryFailed(directory) => {
            heartbeat.offline_log_dirs = vec![directory];
            heartbeat.want_fence = broker.fenced;
        }
        Event::ShutdownRequested => heartbeat.want_shut_down = true,
    }
    image.heartbeat(&heartbeat, &inputs.settings).records
}

/// The reports that the remaining replicas would send for unclean elections, and an upper bound on
/// the records of those elections.
fn log_reports(inputs: &Inputs, image: &ClusterImage, touched: &[&Row<'_>]) -> (LogReports, usize) {
    let mut by_broker: BTreeMap<BrokerId, Vec<ReportedLog>> = BTreeMap::new();
    let mut record_count = 0;

    for row in touched.iter().filter(|row| row.allows_unclean_election) {
        let partition = image.topics().partition(row.topic.id, row.index);
        let Some(partition) = partition.filter(|state| state.leader.is_none()) else { continue };
        // An election may also complete a reassignment.
        record_count += 2;

        for &id in partition.replicas.iter().filter(|id| image.may_lead(partition, **id)) {
            let log = inputs.log(row.topic.id, row.index, id);
            by_broker.entry(id).or_default().push(ReportedLog {
                topic: row.topic.name.clone(),
                topic_id: row.topic.id,
                partition: row.index,
                position: Some(log.map(position).unwrap_or_default()),
                leader_epoch: partition.leader_epoch,
                epochs: log.map(|log| log.epochs.clone()).unwrap_or_default(),
                ..ReportedLog::default()
            });
        }
    }

    let mut reports = LogReports::default();
    for broker in image.brokers().iter() {
        if let Some(logs) = by_broker.remove(&broker.id) {
            reports.insert(broker.id, broker.epoch, logs);
        }
    }
    (reports, record_count)
}

fn position(log: &DescribedReplica) -> LogPosition {
    let last = log.epochs.last();
    LogPosition {
        last_epoch: last.map(|start| start.epoch).unwrap_or_default(),
        last_epoch_start: last.map(|start| start.start_offset).unwrap_or_default(),
        log_end_offset: log.log_end_offset,
        high_watermark: log.high_watermark,
        ..LogPosition::default()
    }
}
