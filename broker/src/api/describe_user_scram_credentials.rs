//! DescribeUserScramCredentials: lists users' mechanisms and iteration counts (KIP-554).

use std::sync::Arc;

use base::{
    config::BrokerConfig,
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::describe_user_scram_credentials::{
        DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        DescribeUserScramCredentialsResult, OtherLogin, UserName,
    },
};
use sasl::Mechanism;
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        let result = |UserName { name }| DescribeUserScramCredentialsResult {
            user: name,
            error_code,
            ..Default::default()
        };
        let results = request.users.into_iter().flatten().map(result).collect();
        return DescribeUserScramCredentialsResponse { error_code, results, ..Default::default() };
    }
    // Includes every acknowledged change. Without an active controller, the local image must do.
    let _ = broker.read_barrier.wait(Instant::now()).await;

    offload::leave_worker(Lane::Listings).await;
    let mut response = broker.image().describe_user_scram_credentials(&request);
    if request.lists_other_logins {
        // Only for stored users, so that a request cannot multiply its own size.
        for result in response.results.iter_mut().filter(|result| result.error_code.is_none()) {
            result.other_logins = other_logins(&broker.config, &result.user);
        }
    }
    response
}

/// The logins of this node's listeners that admit a name, or may, without a SCRAM credential.
fn other_logins(config: &BrokerConfig, user: &str) -> Vec<OtherLogin> {
    let mut logins = Vec::new();
    for (name, listener) in &config.sasl.listeners {
        for &mechanism in listener.mechanisms.keys() {
            let is_certain = mechanism == Mechanism::Plain;
            let admits = match is_certain {
                true => listener.plain_users.contains(user),
                false => mechanism.scram().is_none(),
            };
            if admits {
                let mechanism = mechanism.name().to_owned();
                logins.push(OtherLogin { listener: name.clone(), mechanism, is_certain });
            }
        }
    }

    let by_certificate = config.tls.listeners.values().filter(|tls| tls.logs_in_by_certificate());
    logins.extend(
        by_certificate.map(|tls| OtherLogin { listener: tls.name.clone(), ..Default::default() }),
    );
    logins
}
