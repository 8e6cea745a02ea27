//! An example of an application that tests itself in the simulator: a billing service that charges
//! the orders of a topic. One version loses orders and the other does not, and
//! `tests/simulation.rs` tells them apart.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use client::{Cluster, ConsumerRecord, Error, GroupConsumer, GroupOptions, OffsetReset};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);
const PAYMENT_LATENCY: Duration = Duration::from_millis(50);

/// Stands for a payment provider. It outlives the service, and ignores a repeated charge.
#[derive(Clone, Debug, Default)]
pub struct Payments(Arc<Mutex<BTreeSet<Vec<u8>>>>);

impl Payments {
    /// The number of orders that have been charged.
    #[must_use]
    pub fn charged(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    async fn charge(&self, orders: Vec<ConsumerRecord>) {
        for order in orders.into_iter().filter_map(|order| order.value) {
            tokio::time::sleep(PAYMENT_LATENCY).await;
            self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(order.to_vec());
        }
    }
}

/// The faulty version: a crash after the commit loses the orders that are not yet charged.
///
/// # Errors
/// A poll or a commit fails.
pub async fn commit_then_charge(cluster: Cluster, payments: Payments) -> Result<(), Error> {
    let mut consumer = subscribe(cluster);
    loop {
        let orders = consumer.poll(POLL_TIMEOUT).await?;
        consumer.commit().await?;
        payments.charge(orders).await;
    }
}

/// The correct version: after a crash, the orders since the last commit are consumed again.
///
/// # Errors
/// A poll or a commit fails.
pub async fn charge_then_commit(cluster: Cluster, payments: Payments) -> Result<(), Error> {
    let mut consumer = subscribe(cluster);
    loop {
        let orders = consumer.poll(POLL_TIMEOUT).await?;
        payments.charge(orders).await;
        consumer.commit().await?;
    }
}

fn subscribe(cluster: Cluster) -> GroupConsumer {
    let mut options = GroupOptions {
        auto_commit: None,
        session_timeout: Duration::from_secs(2),
        heartbeat_interval: Duration::from_millis(500),
        ..GroupOptions::new("billing")
    };
    options.consumer.offset_reset = OffsetReset::Earliest;
    let mut consumer = GroupConsumer::new(cluster, options);
    consumer.subscribe(["orders"]);
    consumer
}
