//! Routing of requests that only the active controller can decide. A broker forwards them; a
//! standby controller responds with NOT_CONTROLLER.
//!
//! Authorization happens once, on the controller: a forwarded request carries its principal.

use std::sync::atomic::Ordering;

use ::metadata::ClusterImage;
use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use controller::Controller;
use protocol::{ErrorCode, Request};

use crate::api::{Broker, RequestContext};

/// Runs `decide` on a controller listener, and forwards the request on a broker listener.
///
/// `decide` authorizes the request and calls the controller in this process. After forwarding, a
/// broker waits a limited time until `is_visible` holds for its own image, so that the client can
/// use the change at once.
pub(in crate::api) async fn decide_or_forward<R: Request + Sync>(
    broker: &Broker,
    context: &RequestContext,
    request: R,
    decide: impl AsyncFnOnce(&Controller, R) -> Result<R::Response, ErrorCode>,
    is_visible: impl Fn(&ClusterImage, &R::Response) -> bool,
) -> Result<R::Response, ErrorCode> {
    match context.connection.kind {
        ListenerKind::Controller => {
            let decided = decide(broker.controller()?, request).await;
            if let (Err(ErrorCode::NotController), Some(misdirected)) =
                (&decided, &context.misdirected)
            {
                misdirected.store(true, Ordering::SeqCst);
            }
            decided
        }
        ListenerKind::Broker => {
            let response = broker
                .forwarder
                .forward(context.requester(), &request, context.api_version)
                .await?;
            broker.cluster.metadata.wait_until(|image| is_visible(image, &response)).await;
            Ok(response)
        }
    }
}

/// The controller in this process, for requests that require CLUSTER_ACTION.
///
/// # Errors
/// CLUSTER_AUTHORIZATION_FAILED, NOT_CONTROLLER.
pub(in crate::api) fn controller_for_cluster_action<'a>(
    broker: &'a Broker,
    context: &RequestContext,
) -> Result<&'a Controller, ErrorCode> {
    if !context.allows(broker, Operation::ClusterAction, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    broker.controller()
}
