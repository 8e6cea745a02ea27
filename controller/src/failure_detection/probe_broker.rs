//! ProbeBroker, the Ottla-specific API through which the active controller learns whether a broker
//! responds to another.
//!
//! A request whose target is its receiver gets an immediate response. That is the controller's own
//! probe.

use std::time::Duration;

use client::{Connection, ConnectionOptions, connection::api_versions_request, net::Net};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use metadata::record::BrokerEndpoint;
use protocol::{BrokerId, DirectoryId, ErrorCode, api::api_versions::ApiVersionsRequest};
use tokio::time::{Instant, sleep, timeout};

use crate::BrokerAccess;

/// The upper limit on a request's `timeout_ms`.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// The pause before another attempt, after one that failed at once.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A probe waits in steps of this length, so that it notices when its own process is not running.
const STEP: Duration = Duration::from_millis(100);

/// A step that takes longer than this voids the probe: the response may be waiting unread.
const STEP_TIME_MAX: Duration = Duration::from_millis(500);

protocol::api! {
    key ProbeBroker, versions 0..=0, flexible 0..;

    /// Requests that a broker probes another.
    request ProbeBrokerRequest {
        cluster_id: String { 0.. },
        /// The broker that this request is meant for. Its advertised address may lead to another.
        receiver_id: BrokerId { 0.. },
        /// The broker to probe, at its registered inter-broker listener.
        target_id: BrokerId { 0.. },
        /// How long the target has to respond, in milliseconds.
        timeout_ms: i32 { 0.. },
    }

    /// The result of the probe.
    response ProbeBrokerResponse {
        /// An error means that the receiver makes no statement about the target.
        error_code: ErrorCode { 0.. },
        has_responded: bool { 0.. },
    }
}

/// The first request of a connection, which only this broker of this cluster and quorum accepts.
/// Another node that has taken over the address of a dead broker must not count as its response.
#[must_use]
pub fn expecting(
    cluster_id: &str,
    initial_voters: Vec<DirectoryId>,
    node_id: BrokerId,
) -> ApiVersionsRequest {
    let cluster_id = Some(cluster_id.to_owned());
    ApiVersionsRequest { cluster_id, node_id, initial_voters, ..api_versions_request() }
}

/// Whether the broker at `endpoint` accepts the request `first` within `limit`. `None` if it does not,
/// but this process was paused or starved meanwhile.
pub async fn responds_within(
    net: &dyn Net,
    endpoint: &BrokerEndpoint,
    first: &ApiVersionsRequest,
    limit: Duration,
) -> Option<bool> {
    let options = options(limit);
    let responding = async {
        while !responds(net, endpoint, first, &options).await {
            sleep(RETRY_BACKOFF).await;
        }
    };
    tokio::select! {
        biased;
        () = responding => Some(true),
        was_running = sleep_and_check_running(limit) => was_running.then_some(false),
    }
}

/// Sends ApiVersions without a login, whose failure would say nothing about the broker. A broker that
/// refuses this node's certificate, or whose own is refused, has responded too.
async fn responds(
    net: &dyn Net,
    at: &BrokerEndpoint,
    first: &ApiVersionsRequest,
    options: &ConnectionOptions,
) -> bool {
    let connected =
        Connection::open_expecting_without_login(net, &at.host, at.port, options, first);
    connected.await.err().is_none_or(|error| error.is_security_failure())
}

/// Sleeps for `time`. Returns false, possibly sooner, if this process stopped running in between.
pub(super) async fn sleep_and_check_running(time: Duration) -> bool {
    let started_at = Instant::now();
    while started_at.elapsed() < time {
        let step_started_at = Instant::now();
        sleep(STEP.min(time.saturating_sub(started_at.elapsed()))).await;
        if step_started_at.elapsed() > STEP_TIME_MAX {
            return false;
        }
    }
    true
}

/// Sends the two requests to all of the receiver's usable endpoints.
/// Returns the first `has_responded`, or `None` if there is none within `limit`.
pub(super) async fn call(
    brokers: &BrokerAccess,
    endpoints: &[BrokerEndpoint],
    requests: (&ApiVersionsRequest, &ProbeBrokerRequest),
    limit: Duration,
) -> Option<bool> {
    let options = options(limit);
    let mut calls = FuturesUnordered::new();
    for endpoint in endpoints {
        if let Some(net) = brokers.net_for(endpoint) {
            calls.push(call_endpoint(net, endpoint, requests, &options));
        }
    }
    let first = async {
        while let Some(result) = calls.next().await {
            if result.is_some() {
                return result;
            }
        }
        None
    };
    timeout(limit, first).await.ok().flatten()
}

async fn call_endpoint(
    net: &dyn Net,
    at: &BrokerEndpoint,
    (first, request): (&ApiVersionsRequest, &ProbeBrokerRequest),
    options: &ConnectionOptions,
) -> Option<bool> {
    let connection =
        Connection::open_expecting(net, &at.host, at.port, options, first).await.ok()?;
    let response = connection.call(request).await.ok()?;
    response.error_code.is_none().then_some(response.has_responded)
}

fn options(limit: Duration) -> ConnectionOptions {
    ConnectionOptions {
        client_id: Some("ottla-probe".to_owned()),
        connect_timeout: limit,
        request_timeout: limit,
        ..ConnectionOptions::default()
    }
}
