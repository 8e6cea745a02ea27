//! SaslAuthenticate: one token of a SASL exchange. After a SaslHandshake of version 0, the tokens
//! are bare frames instead.

use std::sync::Arc;

use base::{
    metrics::{RequestKind, RequestSummary, Waiting},
    network::{EncodedResponse, Frame, Handled, Outcome, StartedRequest},
};
use protocol::{
    ApiKey, CorrelationId, Secret,
    api::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
};
use sasl::session::Response;
use tokio::time::Instant;

use crate::api::{Broker, RequestContext, dispatch::Reply, request_context::ConnectionState};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: SaslAuthenticateRequest,
) -> Reply<SaslAuthenticateResponse> {
    let result = match &context.connection_state.login {
        Some(login) => login.step(&broker, request.auth_bytes).await,
        None => Some(Response::unexpected()),
    };
    let Some(result) = result else { return Reply::Last(None) };
    let lifetime_ms = result.lifetime.unwrap_or_default().as_millis();
    let response = SaslAuthenticateResponse {
        error_code: result.error_code,
        error_message: result.error_message,
        auth_bytes: result.token,
        session_lifetime_ms: i64::try_from(lifetime_ms).unwrap_or(i64::MAX),
    };
    if result.is_last { Reply::Last(Some(response)) } else { Reply::Now(response) }
}

/// Starts a bare token. Its response has no error code, so a failure only closes the connection.
pub(super) fn start_bare(
    broker: Arc<Broker>,
    state: Arc<ConnectionState>,
    frame: Frame,
) -> StartedRequest {
    let (key, waiting) = (ApiKey::SaslAuthenticate, Waiting::Requested);
    broker.metrics.requests.record(key);
    let (kind, correlation_id) = (RequestKind::Api(key), CorrelationId(-1));
    let summary = RequestSummary { kind, version: 0, correlation_id, client_id: None, waiting };
    let handling = async move {
        let (Frame { bytes, permit: _request_memory }, started) = (frame, Instant::now());
        let result = match &state.login {
            Some(login) => login.step(&broker, Secret::new(bytes)).await,
            None => None,
        };
        let outcome = match result.filter(|result| !result.is_last) {
            Some(result) => Outcome::Response(EncodedResponse::bare(result.token.expose().clone())),
            None => Outcome::Last(None),
        };
        Handled { outcome, waits: waiting.waits(started.elapsed()) }
    };
    StartedRequest { summary, handling: Box::pin(handling), outlives_connection: false }
}
