//! ProbeBroker (an Ottla extension): tells the active controller whether another broker responds to
//! this one.

use std::{sync::Arc, time::Duration};

use base::security::{Operation, Resource};
use controller::failure_detection::probe_broker::{
    ProbeBrokerRequest, ProbeBrokerResponse, TIMEOUT_MAX, responds_within,
};
use protocol::ErrorCode;

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ProbeBrokerRequest,
) -> ProbeBrokerResponse {
    match probe(&broker, &context, &request).await {
        Ok(has_responded) => ProbeBrokerResponse { error_code: ErrorCode::None, has_responded },
        Err(error_code) => ProbeBrokerResponse { error_code, has_responded: false },
    }
}

async fn probe(
    broker: &Broker,
    context: &RequestContext,
    request: &ProbeBrokerRequest,
) -> Result<bool, ErrorCode> {
    if !context.allows(broker, Operation::ClusterAction, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    if request.cluster_id != broker.cluster.cluster_id {
        return Err(ErrorCode::InconsistentClusterId);
    }
    let limit = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    if request.receiver_id != broker.id() || limit.is_zero() || limit > TIMEOUT_MAX {
        return Err(ErrorCode::InvalidRequest);
    }
    if request.target_id == broker.id() {
        return Ok(true);
    }
    // The address comes from the image, so a request cannot direct the probe anywhere else.
    let image = broker.cluster.metadata.owned_image();
    let target = image.brokers().get(request.target_id).ok_or(ErrorCode::BrokerIdNotRegistered)?;
    let endpoint = target.endpoint(&broker.config.inter_broker_listener_name);
    let endpoint = endpoint.ok_or(ErrorCode::BrokerNotAvailable)?;
    let first = broker.cluster.expecting(target.id);
    let has_responded = responds_within(&*broker.peers.brokers, endpoint, &first, limit).await;
    has_responded.ok_or(ErrorCode::RequestTimedOut)
}
