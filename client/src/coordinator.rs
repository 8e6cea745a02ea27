//! Discovery of a group's coordinator (FindCoordinator), and requests to it.

use std::{
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use protocol::{
    BrokerId, ErrorCode, GroupId, Request,
    api::find_coordinator::{Coordinator as Found, FindCoordinatorRequest, KEY_GROUP},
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

/// A group's coordinator: the leader of one partition of `__consumer_offsets`. Its broker id is
/// looked up on demand and cached until an error suggests that it has moved.
#[derive(Debug)]
pub(crate) struct Coordinator {
    cluster: Cluster,
    group_id: GroupId,
    known: Mutex<Option<BrokerId>>,
    questions: Arc<Pool>,
    /// Limits the warnings about a missing coordinator.
    warnings: Mutex<Warnings>,
}

impl Coordinator {
    /// Creates a handle that sends its requests through `pool`.
    pub(crate) fn new(cluster: Cluster, questions: Arc<Pool>, group_id: GroupId) -> Self {
        Self { questions, known: Mutex::default(), warnings: Mutex::default(), cluster, group_id }
    }

    /// Runs `send` on a connection to the coordinator. `send` must turn error codes into errors, so
    /// that the next call can rediscover a coordinator that has moved.
    pub(crate) async fn ask<T, F>(&self, question: impl FnOnce(Connection) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let asking = async {
            let connection = self.questions.connection(self.find().await?).await?;
            question(connection).await
        };
        let result = asking.await;
        if let Err(error) = &result {
            self.learn_from(error);
        }
        result
    }

    /// Sends a request that the coordinator may delay for up to `at_most`. Meanwhile, repeats
    /// FindCoordinator periodically, because a coordinator that lost power never closes the
    /// connection.
    pub(crate) async fn wait_for<R: Request>(
        &self,
        request: &R,
        at_most: Duration,
    ) -> Result<R::Response, Error> {
        let asking = async {
            let id = self.find().await?;
            // Responses arrive in order, so a request that may take minutes needs its own
            // connection. Open a new one: a connection idle since the last rebalance may be dead
            // without notice.
            let connection = Pool::new(self.cluster.clone()).connection(id).await?;
            let (version, patience) = (connection.version_of::<R>()?, connection.request_timeout());
            let timeout = at_most.saturating_add(patience);
            let mut answer = pin!(connection.send_at(request, version, timeout).await?.response());
            loop {
                let asking_who = async {
                    sleep(patience).await;
                    self.ask_who().await
                };
                tokio::select! {
                    biased;
                    answer = &mut answer => return answer,
                    who = asking_who => if who.is_ok_and(|(now, _)| now != id) {
                        let group = format_args!("group {}", self.group_id);
                        return Err(Error::answer(ErrorCode::NotCoordinator, group, None));
                    }
                }
            }
        };
        let result = asking.await;
        if let Err(error) = &result {
            self.learn_from(error);
        }
        result
    }

    /// Clears the cached coordinator if `error` suggests that it has moved or is unreachable.
    pub(crate) fn learn_from(&self, error: &Error) {
        use ErrorCode::{
            CoordinatorNotAvailable, LeaderNotAvailable, NotCoordinator, RequestTimedOut,
        };
        let is_elsewhere = match error {
            Error::Connect { .. } | Error::Disconnected { .. } => true,
            _ => matches!(
                error.code(),
                // The pool reports LEADER_NOT_AVAILABLE for a broker that left the cluster.
                Some(
                    CoordinatorNotAvailable | LeaderNotAvailable | NotCoordinator | RequestTimedOut
                )
            ),
        };
        if is_elsewhere {
            *self.known() = None;
            // The broker that named this coordinator may have stale metadata.
            self.cluster.doubt();
        }
    }

    async fn find(&self) -> Result<BrokerId, Error> {
        if let Some(known) = *self.known() {
            return Ok(known);
        }
        let asked = self.ask_who().await;
        self.tell_whether_found(asked.as_ref().err());
        let (id, endpoint) = asked?;
        // The broker may have restarted with another address.
        let is_there = |broker: &Broker| {
            broker.id == id && endpoint.as_ref().is_none_or(|at| *at == broker.endpoint)
        };
        if !self.cluster.brokers().iter().any(is_there) {
            self.cluster.refresh(&[]).await?;
        }
        *self.known() = Some(id);
        Ok(id)
    }

    /// Logs a rate-limited warning, because a group retries the lookup indefinitely.
    fn tell_whether_found(&self, failure: Option<&Error>) {
        let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        match failure {
            None => warnings.end(),
            Some(error) if warnings.are_due() => {
                tracing::warn!(group = %self.group_id, %error, "cannot find the group coordinator; retrying");
            }
            Some(_) => {}
        }
    }

    /// Sends FindCoordinator to any broker. Returns the coordinator's id and endpoint.
    async fn ask_who(&self) -> Result<(BrokerId, Option<Endpoint>), Error> {
        let key = self.group_id.as_str().to_owned();
        let request = FindCoordinatorRequest {
            coordinator_keys: vec![key.clone()],
            key,
            key_type: KEY_GROUP,
        };
        let response = self.cluster.any().await?.call(&request).await?;
        let found = response.coordinators.into_iter().next().unwrap_or_else(|| Found {
            node_id: response.node_id,
            host: response.host,
            port: response.port,
            error_code: response.error_code,
            error_message: response.error_message,
            ..Found::default()
        });
        let group = format_args!("group {}", self.group_id);
        Error::check(found.error_code, group, found.error_message.as_deref())?;
        let port = u16::try_from(found.port).ok().filter(|_| !found.host.is_empty());
        Ok((found.node_id, port.map(|port| Endpoint { host: found.host, port })))
    }

    fn known(&self) -> MutexGuard<'_, Option<BrokerId>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
