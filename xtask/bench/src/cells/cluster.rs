//! Cells for a three-node cluster with replication factor 3. The ceiling is three stubs: the leader
//! writes each batch and pushes it to two followers, which write it too.

mod failover;
mod groups;
mod latency;
mod many_topics;
mod produce;
mod rebalance;
mod simulation;
mod transaction_failover;
mod transactions;

use crate::bench::{Bench, Setup, Side, TOPIC};
use crate::cell::Cell;
use crate::cluster::{Cluster, NODES};
use crate::topics::{TopicLayout, create_topic, wait_for_full_isr};
use crate::{coordinators, transactional_ids};
use anyhow::Result;
use protocol::TopicName;
use testkit::Layout;

pub(super) fn cells() -> Vec<Cell> {
    [
        produce::cells(),
        latency::cells(),
        failover::cells(),
        groups::cells(),
        rebalance::cells(),
        transactions::cells(),
        transaction_failover::cells(),
        many_topics::cells(),
        simulation::cells(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Starts a cluster with one topic and waits for a full ISR. Dropping the cluster removes its
/// directories.
fn start(bench: &Bench, side: Side, partitions: i32) -> Result<Cluster> {
    let directory = bench.cluster_directory();
    if side == Side::Ceiling {
        return Cluster::stubs(&directory, NODES, Setup::partitions(partitions));
    }
    let cluster =
        Cluster::start(Layout::new(&bench.ottla, &directory, NODES.unsigned_abs()), |_| ())?;
    let topic = TopicName::from(TOPIC);
    let (_, address) = cluster.addresses()[0];
    create_topic(address, &topic, layout(partitions), &[])?;
    wait_for_full_isr(&mut cluster.connect()?, &[topic], layout(partitions))?;
    Ok(cluster)
}

/// Creates `__transaction_state` unless it exists, and waits for its full ISR.
fn wait_for_transaction_log(cluster: &Cluster) -> Result<()> {
    transactional_ids::coordinator(cluster, "any")?;
    let topic = TopicName::from("__transaction_state");
    wait_for_full_isr(&mut cluster.connect()?, &[topic], layout(coordinators::PARTITIONS.into()))
}

fn layout(partitions: i32) -> TopicLayout {
    TopicLayout { partitions, replicas: NODES }
}
