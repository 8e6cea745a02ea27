//! Discovery of a group or transaction coordinator (FindCoordinator), and requests to it.

use std::{fmt, pin::pin, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use protocol::{
    BrokerId, ErrorCode, GroupId, Request, TransactionalId,
    api::find_coordinator::{
        Coordinator as Found, FindCoordinatorRequest, KEY_GROUP, KEY_TRANSACTION,
    },
    sync::Mutex,
};

use tokio::time::sleep;

use crate::{
    cluster::{Cluster, Pool},
    connection::Connection,
    endpoint::Endpoint,
    error::Error,
    metadata_cache::Broker,
    warnings::Warnings,
};

/// The key by which a coordinator is found.
#[derive(Debug)]
enum Key {
    Group(GroupId),
    Transaction(TransactionalId),
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(id) => write!(f, "group {id}"),
            Self::Transaction(id) => write!(f, "transactional id {id}"),
        }
    }
}

/// A coordinator: the leader of one partition of `__consumer_offsets` or `__transaction_state`. Its
/// broker id is looked up on demand and cached until an error suggests that it has moved.
#[derive(Debug)]
pub(crate) struct Coordinator {
    cluster: Cluster,
    key: Key,
    cached_id: Mutex<Option<BrokerId>>,
    /// The result of the last lookup. Unlike `cached_id`, an error does not clear it.
    last_found_id: Mutex<Option<BrokerId>>,
    pool: Arc<Pool>,
    /// Limits the warnings about a missing coordinator.
    warnings: Mutex<Warnings>,
}

impl Coordinator {
    /// Creates a handle to a group's coordinator, which sends its requests through `pool`.
    pub(crate) fn new(cluster: Cluster, pool: Arc<Pool>, group_id: GroupId) -> Self {
        Self::of(cluster, pool, Key::Group(group_id))
    }

    /// Like [`Coordinator::new`], for the coordinator of a transactional id.
    pub(crate) fn of_transaction(cluster: Cluster, pool: Arc<Pool>, id: TransactionalId) -> Self {
        Self::of(cluster, pool, Key::Transaction(id))
    }

    fn of(cluster: Cluster, pool: Arc<Pool>, key: Key) -> Self {
        Self {
            cluster,
            key,
            cached_id: Mutex::default(),
            last_found_id: Mutex::default(),
            pool,
            warnings: Mutex::default(),
        }
    }

    /// Runs `send` on a connection to the coordinator. `send` must turn error codes into errors, so
    /// that the next call can rediscover a coordinator that has moved.
    pub(crate) async fn call<T, F>(&self, send: impl FnOnce(Connection) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let exchange = async {
            let connection = self.pool.connection(self.find().await?).await?;
            send(connection).await
        };
        let result = exchange.await;
        if let Err(error) = &result {
            self.handle_error(error);
        }
        result
    }

    /// Sends a request that the coordinator may delay for up to `at_most`. Meanwhile, repeats
    /// FindCoordinator periodically, because a coordinator that lost power never closes the
    /// connection.
    pub(crate) async fn call_delayed<R: Request>(
        &self,
        request: &R,
        at_most: Duration,
    ) -> Result<R::Response, Error> {
        let exchange = async {
            let id = self.find().await?;
            // Responses arrive in order, so a request that may take minutes needs its own
            // connection. Open a new one: a connection idle since the last rebalance may be dead
            // without notice.
            let connection = Pool::new(self.cluster.clone()).connection(id).await?;
            let (version, request_timeout) =
                (connection.version_of::<R>()?, connection.request_timeout());
            let timeout = at_most.saturating_add(request_timeout);
            let mut response =
                pin!(connection.send_at(request, version, timeout).await?.response());
            loop {
                let lookup = async {
                    sleep(request_timeout).await;
                    self.find_coordinator().await
                };
                tokio::select! {
                    biased;
                    response = &mut response => return response,
                    latest = lookup => if latest.is_ok_and(|(now, _)| now != id) {
                        return Err(Error::from_code(ErrorCode::NotCoordinator, &self.key, None));
                    }
                }
            }
        };
        let result = exchange.await;
        if let Err(error) = &result {
            self.handle_error(error);
        }
        result
    }

    /// Clears the cached coordinator if `error` suggests that it has moved or is unreachable.
    pub(crate) fn handle_error(&self, error: &Error) {
        use ErrorCode::{
            CoordinatorNotAvailable, LeaderNotAvailable, NotCoordinator, RequestTimedOut,
        };
        let has_moved = match error {
            Error::Connect { .. } | Error::Disconnected { .. } => true,
            _ if error.is_security_failure() => true,
            _ => matches!(
                error.code(),
                // The pool reports LEADER_NOT_AVAILABLE for a broker that left the cluster.
                Some(
                    CoordinatorNotAvailable | LeaderNotAvailable | NotCoordinator | RequestTimedOut
                )
            ),
        };
        if has_moved {
            *self.cached_id.lock() = None;
            // The broker that named this coordinator may have stale metadata.
            self.cluster.maybe_switch_broker();
        }
    }

    fn find(&self) -> BoxFuture<'_, Result<BrokerId, Error>> {
        Box::pin(async move {
            if let Some(cached_id) = *self.cached_id.lock() {
                return Ok(cached_id);
            }
            let found = self.find_coordinator().await;
            self.log_lookup_result(found.as_ref().err());
            let (id, endpoint) = found?;
            // The broker may have restarted with another address.
            let is_cached = |broker: &Broker| {
                broker.id == id && endpoint.as_ref().is_none_or(|at| *at == broker.endpoint)
            };
            if !self.cluster.brokers().iter().any(is_cached) {
                self.cluster.refresh(&[]).await?;
            }
            self.cache(id);
            Ok(id)
        })
    }

    /// Caches the coordinator's id, and closes the connection to a former coordinator, as Java does.
    /// Each member of a group would otherwise hold one there until `connections.max.idle.ms`.
    fn cache(&self, id: BrokerId) {
        *self.cached_id.lock() = Some(id);

        let former = self.last_found_id.lock().replace(id);
        if let Some(former) = former.filter(|former| *former != id) {
            self.pool.release(former);
        }
    }

    /// Logs a rate-limited warning, because the lookup may be retried indefinitely.
    fn log_lookup_result(&self, failure: Option<&Error>) {
        let mut warnings = self.warnings.lock();
        match failure {
            None => warnings.end(),
            Some(error) if warnings.are_due() => match &self.key {
                Key::Group(group) => {
                    tracing::warn!(%group, %error, "cannot find the group coordinator; retrying");
                }
                Key::Transaction(transactional_id) => {
                    tracing::warn!(%transactional_id, %error, "cannot find the transaction coordinator; retrying");
                }
            },
            Some(_) => {}
        }
    }

    /// Sends FindCoordinator to any broker. Returns the coordinator's id and endpoint.
    async fn find_coordinator(&self) -> Result<(BrokerId, Option<Endpoint>), Error> {
        let (key, key_type) = match &self.key {
            Key::Group(id) => (id.to_string(), KEY_GROUP),
            Key::Transaction(id) => (id.to_string(), KEY_TRANSACTION),
        };
        let request = FindCoordinatorRequest { coordinator_keys: vec![key.clone()], key, key_type };
        let response = self.cluster.any().await?.call(&request).await?;
        let found = response.coordinators.into_iter().next().unwrap_or_else(|| Found {
            node_id: response.node_id,
            host: response.host,
            port: response.port,
            error_code: response.error_code,
            error_message: response.error_message,
            ..Found::default()
        });
        // An Ottla broker's message may only repeat the code.
        let message = found.error_message.filter(|text| *text != found.error_code.to_string());
        Error::check(found.error_code, &self.key, message.as_deref())?;
        let port = u16::try_from(found.port).ok().filter(|_| !found.host.is_empty());
        Ok((found.node_id, port.map(|port| Endpoint { host: found.host, port })))
    }
}
