//! SaslHandshake: selects the mechanism of a login or of a re-authentication.

use std::sync::Arc;

use protocol::{
    ErrorCode,
    api::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
};

use crate::api::{Broker, RequestContext, dispatch::Reply};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: SaslHandshakeRequest,
) -> Reply<SaslHandshakeResponse> {
    let Some(login) = &context.connection_state.login else {
        let error_code = ErrorCode::IllegalSaslState;
        return Reply::Now(SaslHandshakeResponse { error_code, mechanisms: Vec::new() });
    };
    let result = login.handshake(&broker, context.api_version, &request.mechanism).await;
    let mechanisms = login.mechanisms().iter().map(ToString::to_string).collect();
    let response = SaslHandshakeResponse { error_code: result.error_code, mechanisms };
    if result.is_last { Reply::Last(Some(response)) } else { Reply::Now(response) }
}
