//! Looks up the host names of the other nodes ahead of need.
//!
//! Many connections are first opened at a failover. If DNS is down by then, they need an address to
//! fall back on.

use std::{sync::Arc, time::Duration};

use base::runtime::Supervisor;
use client::net::Resolver;
use tokio::{task::JoinHandle, time::sleep};

use crate::api::Broker;

/// How soon a new name is looked up, and a failed lookup repeated.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the task, if the node's network remembers addresses.
pub(super) fn start(broker: &Arc<Broker>, supervisor: &Supervisor) -> Option<JoinHandle<()>> {
    let resolver = broker.env.net.resolver()?.clone();
    let broker = Arc::clone(broker);
    Some(supervisor.spawn("host name refresh", move || run(Arc::clone(&broker), resolver.clone())))
}

async fn run(broker: Arc<Broker>, resolver: Resolver) {
    loop {
        for host in broker.peer_hosts() {
            resolver.refresh(&host);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
