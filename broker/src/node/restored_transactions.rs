//! Ends the transactions that are open in the restored logs that this broker leads.
//!
//! One with a recorded outcome gets it. One without is left to its coordinator while it runs, and is
//! aborted once it is known to be over.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use base::runtime::YieldBudget;
use coordinator::transaction::RunningTransaction;
use protocol::{Offset, PartitionIndex, ProducerId, TopicId};
use replica_manager::partition::Partition;
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::{api::Broker, coordinators::markers::OpenTransaction};

/// The pause between two passes. A replica can become the leader without a metadata change.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Identifies an open transaction across passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TransactionKey {
    partition: (TopicId, PartitionIndex),
    producer_id: ProducerId,
    first_offset: Option<Offset>,
}

struct Found {
    partition: Arc<Partition>,
    open: OpenTransaction,
}

/// Never returns. Without a restored topic, it only follows the metadata.
pub(super) async fn write_outcomes(broker: Arc<Broker>) {
    loop {
        wait_for_next_pass(&broker).await;
        for found in find(&broker).await.into_values() {
            if found.open.ending.is_some() {
                end(&broker, &found).await;
            }
        }
    }
}

/// Never returns. It is a task of its own, so that a silent coordinator delays no recorded outcome.
pub(super) async fn abort_unknown(broker: Arc<Broker>) {
    let mut watched = BTreeMap::<TransactionKey, RunningTransaction>::new();
    loop {
        wait_for_next_pass(&broker).await;
        let mut unknown = find(&broker).await;
        unknown.retain(|_, found| found.open.ending.is_none());
        watched.retain(|key, _| unknown.contains_key(key));
        if unknown.is_empty() {
            continue;
        }

        let producer_ids: BTreeSet<_> = unknown.keys().map(|key| key.producer_id).collect();
        let Some(running) = broker.verifier.running_transactions(&producer_ids).await else {
            debug!(
                ?producer_ids,
                "a transaction coordinator is unavailable; restored transactions stay open"
            );
            continue;
        };
        unknown.retain(|key, _| {
            watched.entry(*key).or_default().is_over(running.get(&key.producer_id).copied())
        });

        // A coordinator records an outcome before it completes the transaction. So after the barrier,
        // the metadata has the outcome if there is one.
        if unknown.is_empty() || broker.read_barrier.wait(Instant::now()).await.is_err() {
            continue;
        }
        for (key, found) in find(&broker).await {
            if unknown.get(&key).is_some_and(|over| over.open.producer == found.open.producer) {
                end(&broker, &found).await;
            }
        }
    }
}

async fn wait_for_next_pass(broker: &Broker) {
    loop {
        let index = broker.cluster.metadata.index();
        if broker.image().restorations().iter().next().is_some() {
            break;
        }
        broker.cluster.metadata.wait_beyond(index).await;
    }
    sleep(POLL_INTERVAL).await;
}

async fn find(broker: &Broker) -> BTreeMap<TransactionKey, Found> {
    let image = broker.cluster.metadata.owned_image();

    let mut found = BTreeMap::new();
    let mut budget = YieldBudget::start();
    for partition in OpenTransaction::candidates(&image, &broker.replicas.partitions, broker.id()) {
        budget.maybe_yield().await;
        for open in OpenTransaction::all(&image, &partition) {
            let key = TransactionKey {
                partition: partition.key(),
                producer_id: open.producer.producer_id,
                first_offset: open.producer.transaction_first_offset,
            };
            found.insert(key, Found { partition: Arc::clone(&partition), open });
        }
    }
    found
}

/// After a failure, the next pass or the next leader finds the transaction again.
async fn end(broker: &Broker, Found { partition, open }: &Found) {
    if let Err(error) = open.end(partition, broker.env.clock.now()).await {
        debug!(partition = %partition.name(), %error, "marker of a restored transaction failed");
    }
}
