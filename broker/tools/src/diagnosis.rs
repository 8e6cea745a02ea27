//! Why a cluster does not respond: the cause that a timeout's error message names.
//!
//! A hanging request does not reveal its cause, so each layer is probed on separate connections:
//! DNS, the bootstrap brokers, the other brokers, the active controller.

use std::{net::ToSocketAddrs as _, time::Duration};

use client::{Admin, Cluster, ClusterOptions, Endpoint, Env};
use controller::blocking;
use controller::join::join_all;
use futures_util::{FutureExt as _, future::join};
use protocol::ErrorCode;
use tokio::time::{Instant, timeout};

/// How many unreachable brokers a message names.
const BROKERS_NAMED_MAX: usize = 3;

/// The result of probing a cluster.
#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub(crate) cause: String,
    /// No broker responds, or no controller is active. Otherwise the cluster may only be slow.
    pub(crate) is_outage: bool,
}

/// Probes the cluster for at most `limit`.
pub(crate) async fn diagnose(env: &Env, bootstrap: &[Endpoint], limit: Duration) -> Diagnosis {
    let deadline = Instant::now() + limit;
    let probes =
        join_all(bootstrap.iter().map(|endpoint| connect_to(env, endpoint, limit / 2))).await;
    let Some(cluster) = probes.iter().flatten().next() else {
        let causes: Vec<_> = probes.into_iter().filter_map(Result::err).collect();
        return Diagnosis { cause: causes.join("; "), is_outage: true };
    };
    let left = deadline.saturating_duration_since(Instant::now());
    let brokers = join_all(cluster.brokers().into_iter().map(|broker| async move {
        let cause = connect_to(env, &broker.endpoint, left).await.err()?;
        Some(format!("broker {}: {cause}", broker.id))
    }));
    let (is_outage, brokers) = join(lacks_controller(cluster, left), brokers).await;
    let mut causes = Vec::from_iter(is_outage.then(|| "no active controller".to_owned()));
    causes.extend(brokers.into_iter().flatten().take(BROKERS_NAMED_MAX));
    if causes.is_empty() {
        causes.push("the brokers are reachable, but have not completed the request".to_owned());
    }
    Diagnosis { cause: causes.join("; "), is_outage }
}

/// A broker holds DescribeQuorum for as long as it finds no active controller to forward it to.
async fn lacks_controller(cluster: &Cluster, limit: Duration) -> bool {
    use ErrorCode::{LeaderNotAvailable, NotController, NotLeaderOrFollower, RequestTimedOut};
    match timeout(limit, Admin::new(cluster.clone()).describe_quorum()).await {
        Ok(described) => matches!(
            described.err().and_then(|error| error.code()),
            Some(LeaderNotAvailable | NotController | NotLeaderOrFollower | RequestTimedOut)
        ),
        Err(_) => true,
    }
}

/// Connects to one broker, in one attempt. The client sends its requests to that broker, and retries none.
///
/// # Errors
/// The cause, for a message.
pub(crate) async fn connect_to(
    env: &Env,
    endpoint: &Endpoint,
    limit: Duration,
) -> Result<Cluster, String> {
    // This separate lookup only distinguishes a hanging resolver from a hanging broker.
    let name = (endpoint.host.clone(), endpoint.port);
    let lookup = blocking::spawn(move || name.to_socket_addrs().is_ok());
    let options = ClusterOptions {
        retry_for: Duration::ZERO,
        allow_auto_topic_creation: false,
        ..ClusterOptions::default()
    };
    match timeout(limit, Cluster::connect(env.clone(), vec![endpoint.clone()], options)).await {
        Ok(Ok(cluster)) => Ok(cluster),
        Ok(Err(error)) if is_dns_failure(&error) => Err(format!("DNS error: {error}")),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) if lookup.now_or_never().is_none() => {
            Err(format!("no response to the DNS lookup of {}", endpoint.host))
        }
        Err(_) => Err(format!("no response from {endpoint}")),
    }
}

/// Whether a host name could not be resolved. The standard library has no error kind for that, only this text.
pub(crate) fn is_dns_failure(error: &client::Error) -> bool {
    matches!(error, client::Error::Connect { source, .. }
        if source.to_string().starts_with("failed to lookup address"))
}
