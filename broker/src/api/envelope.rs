//! Envelope (KIP-590): a request that a broker forwards on behalf of its client.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use protocol::{
    ErrorCode, RequestHeader,
    api::envelope::{EnvelopeRequest, EnvelopeResponse},
};
use tracing::debug;

use super::shared::active_controller::controller_for_cluster_action;
use crate::{
    api::{Broker, RequestContext, dispatch::Call, table::Api},
    network::{Frame, ListenerKind, MemoryPermit, Outcome},
    security::Principal,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    envelope: EnvelopeRequest,
) -> EnvelopeResponse {
    match dispatch_inner(broker, context, envelope).await {
        Ok(data) => EnvelopeResponse { response_data: Some(data), ..EnvelopeResponse::default() },
        Err(error_code) => EnvelopeResponse { error_code, ..EnvelopeResponse::default() },
    }
}

/// Dispatches the enclosed request as the enclosed principal and host. Returns the encoded response.
async fn dispatch_inner(
    broker: Arc<Broker>,
    outer: RequestContext,
    envelope: EnvelopeRequest,
) -> Result<Bytes, ErrorCode> {
    let controller = controller_for_cluster_action(&broker, &outer)?;
    // A standby's ACLs may be behind, and its denial would be final for the client.
    if broker.controller_authorizer.is_enabled() && !controller.is_active() {
        return Err(ErrorCode::NotController);
    }
    let principal = envelope.request_principal.and_then(Principal::from_bytes);
    let principal = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    // ACLs apply to the client's host, and not to the forwarding broker's.
    let client_address = address(&envelope.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let misdirected = Arc::<AtomicBool>::default();
    let context = |header: &RequestHeader| RequestContext {
        principal,
        client_address,
        misdirected: Some(Arc::clone(&misdirected)),
        ..RequestContext::new(outer.connection, outer.connection_state, header)
    };
    // The Envelope's own memory permit covers these bytes.
    let frame = Frame { bytes: envelope.request_data, permit: MemoryPermit::default() };
    let call = Call::new(broker, frame, context).map_err(|_| ErrorCode::InvalidRequest)?;
    let api = Api::find(ListenerKind::Controller, call.header.api_key);
    let api = api.filter(|api| api.is_forwardable).ok_or(ErrorCode::InvalidRequest)?;
    if !api.versions.contains(&call.header.api_version) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    // The enclosed request is timed as part of the Envelope. The forwarding broker counts its errors.
    let outcome = match call.dispatch() {
        Ok((_, handling)) => handling.await.0,
        Err(reason) => Outcome::Close(reason),
    };
    match outcome {
        // As in Kafka, the error goes on the Envelope, so that the broker retries and not its
        // client.
        Outcome::Response(_) if misdirected.load(Ordering::SeqCst) => Err(ErrorCode::NotController),
        Outcome::Response(response) => Ok(response.into_bytes()),
        // The connection stays open: it carries other clients' requests too.
        Outcome::Close(reason) => {
            debug!(reason, "forwarded request refused");
            Err(ErrorCode::InvalidRequest)
        }
        // No forwardable API defers or omits its response.
        Outcome::Later(_) | Outcome::Nothing | Outcome::Last(_) => {
            Err(ErrorCode::UnknownServerError)
        }
    }
}

/// An IPv4 or IPv6 address in network byte order.
fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
