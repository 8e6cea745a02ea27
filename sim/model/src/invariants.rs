//! The properties that hold in every state.

use crate::{broker::Broker, cluster::Cluster, message::MIN_INSYNC_REPLICAS};

type Invariant = fn(&Cluster, &Broker) -> bool;

/// These hold even if a replica has lost records unknowingly.
const ALWAYS: [(&str, Invariant); 2] = [
    ("committed-kept", |cluster, _| !cluster.has_dropped_committed),
    ("log-matching", matches_other_logs),
];

const INVARIANTS: [(&str, Invariant); 5] = [
    ("committed-prefix", |cluster, broker| cluster.committed.starts_with(broker.committed())),
    ("acknowledged-committed", |cluster, broker| {
        broker
            .acknowledged
            .is_none_or(|(offset, record)| cluster.committed.get(offset) == Some(&record))
    }),
    ("electable-complete", is_complete_if_electable),
    ("committed-synced", |cluster, _| {
        let copies =
            cluster.brokers.iter().filter(|it| it.synced().starts_with(&cluster.committed));
        !cluster.remaining.syncs || copies.count() >= MIN_INSYNC_REPLICAS
    }),
    ("election-safety", |cluster, broker| {
        let led_epoch = |it: &Broker| it.replica.leader().ok().map(|_| it.replica.leader_epoch());
        let mut others = cluster.brokers.iter().filter(|other| other.id != broker.id);
        led_epoch(broker).is_none() || others.all(|other| led_epoch(other) != led_epoch(broker))
    }),
];

/// The name of an invariant that the state violates.
pub(crate) fn violated(cluster: &Cluster) -> Option<&'static str> {
    let holds =
        |invariant: Invariant| cluster.brokers.iter().all(|broker| invariant(cluster, broker));
    INVARIANTS
        .into_iter()
        .filter(|_| !cluster.remaining.hides_losses)
        .chain(ALWAYS)
        .find(|(_, invariant)| !holds(*invariant))
        .map(|(name, _)| name)
}

/// A member of the ISR or the ELR has every committed record. A crashed broker is exempt until it
/// registers, which tells the controller of the crash. So is a replica that takes no role before it reports its loss.
fn is_complete_if_electable(cluster: &Cluster, broker: &Broker) -> bool {
    let partition = cluster.controller.partition();
    let is_electable = partition.isr.contains(&broker.id) || partition.elr.contains(&broker.id);
    let takes_roles = broker.is_running && !broker.replica.damage().is_unreported();
    !is_electable || !takes_roles || broker.log.starts_with(&cluster.committed)
}

/// Two logs with the same leader epoch at an offset are equal up to that offset.
fn matches_other_logs(cluster: &Cluster, broker: &Broker) -> bool {
    cluster.brokers.iter().all(|other| {
        let shared = broker.log.iter().zip(&other.log).rposition(|(a, b)| a.epoch == b.epoch);
        shared.is_none_or(|last| broker.log[..=last] == other.log[..=last])
    })
}
