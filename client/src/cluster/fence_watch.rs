//! Notices that a broker which does not respond has been fenced.
//!
//! A frozen or unreachable broker closes no connection, so a request to it would wait for its whole
//! timeout, although its partitions have had new leaders for most of that time. While a request is
//! overdue, the client asks another broker for the list of brokers, which omits the fenced ones.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use protocol::{BrokerId, api::metadata::MetadataRequest};
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, spawn_detached};
use crate::{connection::Connection, endpoint::Endpoint};

/// A request is overdue after this long, beyond the time for which it asks the broker to wait.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);

/// The interval between checks: short while a fencing is likely, and then long, because the broker
/// may just be overloaded.
const FAST_INTERVAL: Duration = Duration::from_millis(100);
const FAST_CHECKS: u32 = 25;
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The time limit of one check. The broker that is asked may be unresponsive too.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of brokers to which a check connects at once. The first connection is kept.
const CANDIDATES_MAX: usize = 2;

/// The state that all overdue requests of a client share.
#[derive(Default)]
pub(super) struct FenceWatch {
    connection: Option<Connection>,
    /// The time of the last check, and the brokers that it listed. It is empty after a failure.
    last_check: Option<(Instant, BTreeSet<BrokerId>)>,
}

impl Cluster {
    /// Completes once a request to broker `id` is overdue and another broker reports `id` as fenced.
    /// `requested_wait` is the time for which the request asks the broker to wait.
    pub(super) async fn wait_until_fenced(&self, id: BrokerId, requested_wait: Duration) {
        sleep(requested_wait.saturating_add(OVERDUE_AFTER)).await;
        let address = self.cache().brokers().get(&id).map(|broker| broker.endpoint.clone());
        let mut checks = 0_u32;
        loop {
            let interval = if checks < FAST_CHECKS { FAST_INTERVAL } else { SLOW_INTERVAL };
            let (cluster, address) = (self.clone(), address.clone());
            if spawn_detached(async move { cluster.is_fenced(id, address, interval).await }).await {
                return;
            }
            checks = checks.saturating_add(1);
            sleep(interval).await;
        }
    }

    fn is_fenced(
        &self,
        id: BrokerId,
        address: Option<Endpoint>,
        age_max: Duration,
    ) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut watch = self.shared.fence_watch.lock().await;
            if watch.last_check.as_ref().is_none_or(|(at, _)| at.elapsed() >= age_max) {
                let connection = watch.connection.take().filter(|open| {
                    open.ended().is_none() && !address.as_ref().is_some_and(|at| leads_to(open, at))
                });
                let listed = timeout(CHECK_TIMEOUT, self.list_brokers(connection, id)).await;
                let (connection, brokers) = listed.ok().flatten().unzip();
                watch.connection = connection;
                watch.last_check = Some((Instant::now(), brokers.unwrap_or_default()));
            }
            let is_omitted =
                |(_, brokers): &(_, BTreeSet<_>)| !brokers.is_empty() && !brokers.contains(&id);
            if !watch.last_check.as_ref().is_some_and(is_omitted) {
                return false;
            }
            // The next lookup of a leader must go to a broker that knows of the fencing. The next check
            // picks another broker, in case this one has stale metadata.
            if let Some(connection) = watch.connection.take()
                && let Ok(mut metadata) = self.shared.metadata_connection.try_lock()
            {
                metadata.connection = Some(connection);
            }
            true
        })
    }

    /// Fetches the unfenced brokers from one other than `suspect`. Returns its connection too.
    async fn list_brokers(
        &self,
        connection: Option<Connection>,
        suspect: BrokerId,
    ) -> Option<(Connection, BTreeSet<BrokerId>)> {
        let connection = match connection {
            Some(connection) => connection,
            None => self.connect_to_another(suspect).await?,
        };
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        let response = connection.call(&request).await.ok()?;
        let brokers = response.brokers.iter().map(|broker| broker.node_id).collect();
        response.error_code.is_none().then_some((connection, brokers))
    }

    async fn connect_to_another(&self, suspect: BrokerId) -> Option<Connection> {
        let others = self.brokers().into_iter().filter(|broker| broker.id != suspect);
        let others: Vec<_> = others.map(|broker| broker.endpoint).collect();
        let mut candidates = self.candidates();
        candidates.retain(|endpoint| others.contains(endpoint));
        let mut attempts = FuturesUnordered::new();
        for endpoint in candidates.iter().take(CANDIDATES_MAX) {
            attempts.push(self.open(endpoint));
        }
        while let Some(attempt) = attempts.next().await {
            if let Ok(connection) = attempt {
                return Some(connection);
            }
        }
        None
    }
}

fn leads_to(connection: &Connection, Endpoint { host, port }: &Endpoint) -> bool {
    connection.address() == format!("{host}:{port}")
}
