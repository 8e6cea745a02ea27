//! A pool with one lazily opened connection per broker.

use std::{collections::BTreeMap, fmt, time::Duration};

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use protocol::{BrokerId, ErrorCode, sync::Mutex};

use super::{Cluster, spawn_detached, unavailable};
use crate::{
    connection::{Connection, api_versions_request},
    endpoint::Endpoint,
    error::Error,
};

/// Connections by broker id. The pool reconnects on the next call after a connection has closed or
/// a broker's address has changed.
///
/// ```no_run
/// use client::{cluster::Pool, protocol::{BrokerId, api::metadata::MetadataRequest}};
///
/// # async fn example(cluster: client::Cluster) -> Result<(), client::Error> {
/// let pool = Pool::new(cluster);
/// let connection = pool.connection(BrokerId(1)).await?;
/// let metadata = connection.call(&MetadataRequest::default()).await?;
/// println!("the cluster has {} topics", metadata.topics.len());
/// # Ok(())
/// # }
/// ```
pub struct Pool {
    cluster: Cluster,
    last_attempts: Mutex<BTreeMap<BrokerId, Attempt>>,
}

/// The latest connection attempt to a broker, pending or finished. Concurrent callers share it.
struct Attempt {
    endpoint: Endpoint,
    result: Shared<BoxFuture<'static, Result<Connection, Error>>>,
}

impl Attempt {
    /// Whether the attempt is pending or its connection is still open.
    fn is_usable(&self) -> bool {
        match self.result.peek() {
            None => true,
            Some(Ok(connection)) => connection.ended().is_none(),
            Some(Err(_)) => false,
        }
    }

    fn has_succeeded(&self) -> bool {
        matches!(self.result.peek(), Some(Ok(_)))
    }
}

impl Pool {
    /// Creates an empty pool.
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, last_attempts: Mutex::default() }
    }

    /// Returns the connection to a broker, connecting if necessary.
    ///
    /// # Errors
    /// If the broker is unknown or unreachable. Its partitions' cached leaders are then cleared.
    pub async fn connection(&self, id: BrokerId) -> Result<Connection, Error> {
        let known = self.cluster.cache().brokers().get(&id).map(|broker| broker.endpoint.clone());
        let endpoint = known.ok_or_else(|| {
            self.cluster.invalidate_broker(id);
            unavailable(format!("broker {id}"))
        })?;
        let result = {
            let mut last_attempts = self.last_attempts.lock();
            let last = last_attempts.get(&id);
            match last.filter(|last| last.endpoint == endpoint && last.is_usable()) {
                Some(last) => last.result.clone(),
                None => {
                    if last.is_some_and(|last| last.endpoint == endpoint && last.has_succeeded()) {
                        // The broker may have closed the connection because it lost leadership:
                        // with acks=0, that is its only way to report an error.
                        self.cluster.invalidate_broker(id);
                    }
                    let result = self.open(id, endpoint.clone());
                    last_attempts.insert(id, Attempt { endpoint, result: result.clone() });
                    result
                }
            }
        };
        result.await
    }

    /// Forgets the connection to a broker. It closes once its pending requests have ended.
    pub(crate) fn release(&self, id: BrokerId) {
        self.last_attempts.lock().remove(&id);
    }

    /// Runs `exchange`, a request to broker `id`, and gives up if the broker is fenced before it
    /// responds. `requested_wait` is the time for which the request asks the broker to wait.
    ///
    /// # Errors
    /// The error of `exchange`, or REQUEST_TIMED_OUT. The request may have taken effect.
    pub(crate) async fn unless_fenced<T>(
        &self,
        id: BrokerId,
        requested_wait: Duration,
        exchange: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            result = exchange => return result,
            () = self.cluster.wait_until_fenced(id, requested_wait) => {}
        }
        // The later requests on the connection fail too, so that their retries keep their order.
        let last = self.last_attempts.lock().remove(&id);
        if let Some(Ok(connection)) = last.as_ref().and_then(|last| last.result.peek()) {
            connection.abandon();
        }
        self.cluster.invalidate_broker(id);
        let message = "the broker was fenced before it responded";
        Err(Error::from_code(ErrorCode::RequestTimedOut, format!("broker {id}"), Some(message)))
    }

    fn open(
        &self,
        id: BrokerId,
        endpoint: Endpoint,
    ) -> Shared<BoxFuture<'static, Result<Connection, Error>>> {
        let cluster = self.cluster.clone();
        let opening = spawn_detached(async move {
            let opened = open_broker(&cluster, id, &endpoint).await;
            let warnings = || cluster.shared.warnings.lock();
            match &opened {
                Ok(_) => drop(warnings().remove(&id)),
                Err(error) => {
                    cluster.invalidate_broker(id);
                    let is_due = warnings().entry(id).or_default().are_due();
                    if is_due {
                        // Log the endpoint: an advertised listener may be unreachable from here.
                        tracing::warn!(broker = %id, %endpoint, %error, "cannot connect to broker; retrying");
                    }
                }
            }
            opened
        });
        opening.boxed().shared()
    }
}

/// Connects to a broker. The node at its address refuses, if it is another broker or belongs to
/// another cluster (KIP-1242).
async fn open_broker(
    cluster: &Cluster,
    id: BrokerId,
    Endpoint { host, port }: &Endpoint,
) -> Result<Connection, Error> {
    let mut first = api_versions_request();
    if let Some(cluster_id) = cluster.cluster_id() {
        (first.cluster_id, first.node_id) = (Some(cluster_id), id);
    }
    let (net, options) = (&*cluster.shared.env.net, &cluster.options().connection);
    Connection::open_expecting(net, host, *port, options, &first).await
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}
