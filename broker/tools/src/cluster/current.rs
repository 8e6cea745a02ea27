//! Finds a broker whose view of the cluster is current.
//!
//! A broker that is partitioned from the controllers keeps serving its last metadata, and cannot
//! detect that it is stale. So a broker is used only after it has reached the active controller and
//! caught up with it.

use std::{future::pending, time::Duration};

use client::{Admin, Cluster};
use futures_util::{FutureExt as _, future::select_all};
use protocol::api::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use tokio::time::{sleep, timeout};

use super::liveness::Liveness;
use crate::{Error, diagnosis::connect_to};

/// The maximum time that the bootstrap broker gets before all other brokers are tried too.
const HEAD_START_MAX: Duration = Duration::from_millis(500);

/// The maximum time that a voter gets to catch up before it is reported as lagging.
const CATCH_UP_TIME_MAX: Duration = Duration::from_millis(500);

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The cluster, as an up-to-date broker describes it.
pub(super) struct Current {
    /// Connected to that broker.
    pub(super) cluster: Cluster,
    pub(super) described: DescribeClusterResponse,
    /// None for a cluster without a quorum: Kafka with ZooKeeper.
    pub(super) quorum: Option<Liveness>,
    /// The refusal of DescribeQuorum, if that is why `quorum` is missing.
    pub(super) denial: Option<client::Error>,
}

impl Current {
    /// None if no broker reaches an active controller within `limit`. A request may then be left hanging on the
    /// connection of `bootstrap`.
    pub(super) async fn find(bootstrap: Cluster, limit: Duration) -> Result<Option<Self>, Error> {
        match Self::find_for_any_user(bootstrap, limit).await? {
            Some(Self { denial: Some(denial), .. }) => Err(denial.into()),
            found => Ok(found),
        }
    }

    /// Like [`Self::find`], but goes on without the quorum if the user may not describe it.
    pub(super) async fn find_for_any_user(
        bootstrap: Cluster,
        limit: Duration,
    ) -> Result<Option<Self>, Error> {
        let env = bootstrap.env().clone();
        let others = bootstrap.brokers().into_iter().map(|broker| {
            let env = env.clone();
            let attempt = async move {
                sleep(HEAD_START_MAX.min(limit / 4)).await;
                match connect_to(&env, &broker.endpoint, limit).await {
                    Ok(cluster) => Self::wait_for(cluster).await,
                    Err(_) => pending().await,
                }
            };
            attempt.boxed()
        });
        let attempts = select_all([Self::wait_for(bootstrap).boxed()].into_iter().chain(others));
        let Ok((found, ..)) = timeout(limit, attempts).await else { return Ok(None) };
        let mut current = found?;
        if let Some(quorum) = current.quorum.as_mut().filter(|quorum| quorum.has_voter_behind()) {
            let pause = CATCH_UP_TIME_MAX.min(limit / 8);
            sleep(pause).await;
            let admin = Admin::new(current.cluster.clone());
            if let Ok(Ok(later)) = timeout(pause, admin.describe_quorum()).await {
                quorum.update(later);
            }
        }
        Ok(Some(current))
    }

    async fn wait_for(cluster: Cluster) -> Result<Self, client::Error> {
        loop {
            match Self::of(&cluster).await {
                Ok(current) if !current.described.is_stale => return Ok(current),
                Err(error) if !error.is_retriable() => return Err(error),
                _ => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn of(cluster: &Cluster) -> Result<Self, client::Error> {
        let (quorum, denial) = match Admin::new(cluster.clone()).describe_quorum().await {
            Ok(quorum) => (Some(Liveness::new(quorum)), None),
            Err(client::Error::UnsupportedVersion { .. }) => (None, None),
            Err(error) if error.is_authorization_failure() => (None, Some(error)),
            Err(error) => return Err(error),
        };
        let described = describe_cluster(cluster, true).await?;
        Ok(Self { cluster: cluster.clone(), described, quorum, denial })
    }
}

/// All registered brokers, fenced ones included.
pub(crate) async fn describe_cluster(
    cluster: &Cluster,
    catch_up: bool,
) -> Result<DescribeClusterResponse, client::Error> {
    let request =
        DescribeClusterRequest { include_fenced_brokers: true, catch_up, ..Default::default() };
    let response = cluster.any().await?.call(&request).await?;
    match response.error_code {
        code if code.is_none() => Ok(response),
        code => {
            Err(client::Error::Answer { subject: "DescribeCluster".into(), code, message: None })
        }
    }
}

/// The error of a command for which [`Current::find`] found nothing.
pub(super) fn no_active_controller() -> Error {
    Error::Cluster("no active controller: none of the reachable brokers gets a response from one".to_owned())
        .with_tip("a majority of the controllers must be running, and reachable from each other and from the brokers; if a majority is lost for good, see `ottla recover --help`")
}
