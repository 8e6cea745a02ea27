//! Reads one partition's state from the images after a loss, and counts the records that only the
//! lost disks have.

use protocol::{BrokerId, Offset, bug};

use super::{Inputs, PartitionState, Prediction, RecordLoss, Row, Service, loss::Loss, numbers};
use crate::{ClusterImage, Partition};

/// The prediction if the controller decides nothing. [`add_order`] adds its decisions.
pub(super) fn without_quorum(inputs: &Inputs, loss: &Loss, row: &Row<'_>) -> Prediction {
    let before = row.partition;
    Prediction {
        topic: row.topic.name.as_str().to_owned(),
        partition: row.index.0,
        replicas: numbers(&before.replicas),
        before: state_of(before, row.service(before)),
        after: state_of(before, service_without_quorum(inputs, loss, row)),
        depends_on_order: false,
        is_unclean_election: false,
        records_lost: if loss.is_restart { None } else { record_loss(inputs, loss, row) },
    }
}

/// Takes in the image after one order of fencing. The state of the first order stays, unless a later
/// one serves less.
pub(super) fn add_order(
    prediction: &mut Prediction,
    row: &Row<'_>,
    image: &ClusterImage,
    is_first: bool,
) {
    let Some(partition) = image.topics().partition(row.topic.id, row.index) else { return };
    let service_max = if bug!(RehearsalOnlyWarns) { Service::NoAcksAll } else { Service::Works };
    let state = state_of(partition, row.service(partition).min(service_max));

    prediction.is_unclean_election |=
        partition.leader.is_some_and(|id| !row.partition.is_electable(id));
    prediction.depends_on_order |= !is_first && state != prediction.after;
    if is_first || state.service < prediction.after.service {
        prediction.after = state;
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
/// lost ISR member. A leader that also hears from none of its electable followers must assume that
/// one has succeeded it, and stops serving.
fn service_without_quorum(inputs: &Inputs, loss: &Loss, row: &Row<'_>) -> Service {
    let partition = row.partition;
    if is_cut_off(inputs, loss, partition)
        || partition.leader.is_none_or(|id| loss.takes(partition, id))
    {
        Service::Offline
    } else if partition.isr.iter().any(|id| loss.takes(partition, *id)) {
        Service::NoAcksAll
    } else {
        row.service(partition)
    }
}

/// Whether the partition has electable followers, and all of them are lost or down already.
pub(super) fn is_cut_off(inputs: &Inputs, loss: &Loss, partition: &Partition) -> bool {
    let electable = partition.isr.iter().chain(&partition.elr).copied();
    let mut followers = electable.filter(|id| Some(*id) != partition.leader).peekable();
    followers.peek().is_some()
        && followers.all(|id| loss.takes(partition, id) || !inputs.image.brokers().is_active(id))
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
    if complete.is_empty() || !complete.iter().all(|id| loss.destroys(partition, *id)) {
        return None;
    }

    let log_of = |id: &BrokerId| inputs.log(row.topic.id, row.index, *id);
    let Some(log) = partition.leader.iter().chain(&complete).find_map(log_of) else {
        return Some(RecordLoss { records: None, in_bucket: 0 });
    };
    let remote = log.remote_log.as_ref().filter(|remote| remote.tiered_offset >= Offset(0));

    // A follower's log may diverge above its high watermark, and a damaged one has holes below it.
    let intact = partition.replicas.iter().filter(|id| !partition.is_damaged(**id));
    let remaining = intact.filter(|id| !loss.destroys(partition, **id)).filter_map(log_of);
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
