//! The data of the charts. Each broker samples its own traffic and the lag of the groups that it
//! coordinates, whether or not a page is open. Any console collects and merges those samples.

mod lag;
mod merge;
mod node;
mod routes;
mod traffic;

use std::{sync::Arc, time::Duration};

use base::{
    metrics::history::TICK_MS,
    runtime::{offload, watchdog},
};
use client::env::Clock;
use tokio::time::sleep;

pub(super) use self::{
    node::History,
    routes::{group_lag, traffic},
};
use crate::api::Broker;

/// Starts the samplers, unless the console is off. Returns the samples of this node's latencies.
pub(super) fn start(broker: &Arc<Broker>) -> Arc<History> {
    let history = Arc::<History>::default();
    if !broker.config.console.is_enabled {
        return history;
    }
    let (metrics, clock) = (Arc::clone(&broker.metrics), Arc::clone(&broker.env.clock));
    tokio::spawn(Arc::clone(&history).run(metrics, clock, broker.shutdown.closing.clone()));
    if broker.config.roles.broker {
        let broker = Arc::clone(broker);
        let sampling = offload::movable(Box::pin(async move {
            tokio::select! {
                biased;
                () = broker.shutdown.closing.requested() => {}
                () = traffic::run(&broker) => {}
                () = Box::pin(lag::run(&broker)) => {}
            }
        }));
        tokio::spawn(watchdog::watched("console history", Box::pin(sampling)));
    }
    history
}

/// Sleeps until the end of a tick, and returns the tick whose end is then nearest.
async fn next_tick(clock: &dyn Clock) -> i64 {
    let left = TICK_MS - clock.now().0.rem_euclid(TICK_MS);
    sleep(Duration::from_millis(left.unsigned_abs())).await;
    (clock.now().0 + TICK_MS / 2).div_euclid(TICK_MS)
}
