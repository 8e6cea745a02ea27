//! Reads one partition's state from the images after a loss, and counts the records that only the
//! lost disks have.

use protocol::{BrokerId, Offset};

use super::{Inputs, PartitionState, Prediction, RecordLoss, Row, Service, loss::Loss, numbers};
use crate::{ClusterImage, Partition};

/// `images` has one image for each order of fencing, and none if the quorum is lost.
pub(super) fn predict(
    inputs: &Inputs,
    loss: &Loss,
    row: &Row<'_>,
    images: &[ClusterImage],
) -> Prediction {
    let before = row.partition;
    let states = || {
        let topics = images.iter().filter_map(|image| image.topics().get(row.topic.name.as_str()));
        topics.filter_map(|topic| topic.partition(row.index))
    };

    let worst = states().min_by_key(|state| row.service(state));
    let after = match worst {
        Some(worst) => state_of(worst, row.service(worst)),
        None => state_of(before, service_without_quorum(loss, row)),
    };
    let depends_on_order = worst.is_some_and(|worst| {
        states().any(|other| {
            other.leader != worst.leader || other.isr != worst.isr || other.elr != worst.elr
        })
    });
    let elects_incomplete =
        |state: &Partition| state.leader.is_some_and(|id| !before.is_electable(id));

    Prediction {
        topic: row.topic.name.as_str().to_owned(),
        partition: row.index.0,
        replicas: numbers(&before.replicas),
        before: state_of(before, row.service(before)),
        after,
        depends_on_order,
        is_unclean_election: states().any(elects_incomplete),
        records_lost: if loss.is_restart { None } else { record_loss(inputs, loss, row) },
    }
}

fn state_of(partition: &Partition, service: Service) -> PartitionState {
    PartitionState {
        leader: partition.leader.map(|id| id.0),
        isr: numbers(&partition.isr),
        elr: numbers(&partition.elr),
        service,
    }
}

/// Without a quorum, no leader is elected and no ISR shrinks. The high watermark then waits for a
/// lost ISR member.
fn service_without_quorum(loss: &Loss, row: &Row<'_>) -> Service {
    let partition = row.partition;
    if partition.leader.is_none_or(|id| loss.takes(partition, id)) {
        Service::Offline
    } else if partition.isr.iter().any(|id| loss.takes(partition, *id)) {
        Service::NoAcksAll
    } else {
        row.service(partition)
    }
}

/// The replicas with the best claim to have all committed records.
fn complete_replicas(partition: &Partition) -> Vec<BrokerId> {
    let mut complete = [partition.isr.as_slice(), partition.elr.as_slice()].concat();
    if complete.is_empty() {
        complete.extend(partition.formerly_complete());
    }
    if complete.iter().any(|id| !partition.is_damaged(*id)) {
        complete.retain(|id| !partition.is_damaged(*id));
    }
    complete
}

/// `None` if a complete replica remains.
fn record_loss(inputs: &Inputs, loss: &Loss, row: &Row<'_>) -> Option<RecordLoss> {
    let partition = row.partition;
    let complete = complete_replicas(partition);
    if complete.is_empty() || !complete.iter().all(|id| loss.takes(partition, *id)) {
        return None;
    }

    let log_of = |id: &BrokerId| inputs.log(row.topic.id, row.index, *id);
    let Some(log) = partition.leader.iter().chain(&complete).find_map(log_of) else {
        return Some(RecordLoss { records: None, in_bucket: 0 });
    };
    let remote = log.remote_log.as_ref().filter(|remote| remote.tiered_offset >= Offset(0));

    // A follower's log may diverge above its high watermark, and a damaged one has holes below it.
    let intact = partition.replicas.iter().filter(|id| !partition.is_damaged(**id));
    let remaining = intact.filter(|id| !loss.takes(partition, **id)).filter_map(log_of);
    let kept_ends = remaining.map(|other| other.high_watermark);
    let kept_end = kept_ends
        .chain(remote.map(|remote| remote.tiered_offset))
        .fold(log.log_start_offset, Offset::max);

    Some(RecordLoss {
        records: Some(distance(kept_end, log.high_watermark)),
        in_bucket: remote
            .map_or(0, |remote| distance(remote.log_start_offset, remote.tiered_offset)),
    })
}

fn distance(from: Offset, to: Offset) -> u64 {
    crate::health::lag(from.0, to.0).unsigned_abs()
}
