//! Sends raw requests to a group's coordinator, once each, so that the caller knows their times.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Cluster, Connection};
use protocol::{
    ErrorCode, GroupId, Request,
    api::find_coordinator::{FindCoordinatorRequest, KEY_GROUP},
};
use tokio::time::sleep;

/// The pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A connection to a group's coordinator, which is looked up again after a failure.
#[derive(Debug)]
pub(crate) struct CoordinatorLink {
    cluster: Cluster,
    group: GroupId,
    connection: Option<Connection>,
}

impl CoordinatorLink {
    pub(crate) fn new(cluster: &Cluster, group: &str) -> Self {
        Self { cluster: cluster.clone(), group: group.into(), connection: None }
    }

    /// `None`, after a pause, if no coordinator has responded. The request may have taken effect.
    pub(crate) async fn call<R: Request>(
        &mut self,
        request: &R,
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Option<R::Response> {
        let error = match self.try_call(request, error_of).await {
            Ok(response) => return Some(response),
            Err(error) => error,
        };
        tracing::debug!(target: "sim", "{} for {} failed: {error:#}", R::NAME, self.group);
        sleep(RETRY_PAUSE).await;
        None
    }

    async fn try_call<R: Request>(
        &mut self,
        request: &R,
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response> {
        use ErrorCode::{CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator};

        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => Box::pin(self.connect()).await?,
        };
        let response = connection.call(request).await?;
        let error = error_of(&response);
        let retriable = [CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator];
        ensure!(!retriable.contains(&error), "{error}");
        self.connection = Some(connection);
        Ok(response)
    }

    async fn connect(&self) -> Result<Connection> {
        let coordinator_keys = vec![self.group.to_string()];
        let request =
            FindCoordinatorRequest { key_type: KEY_GROUP, coordinator_keys, ..Default::default() };
        let mut response = self.cluster.any().await?.call(&request).await?;
        let found = response.coordinators.pop().context("FindCoordinator has no result")?;
        ensure!(found.error_code.is_none(), "FindCoordinator: {}", found.error_code);
        let (net, options) = (&*self.cluster.env().net, &self.cluster.options().connection);
        Ok(Connection::open(net, &found.host, found.port.try_into()?, options).await?)
    }
}
