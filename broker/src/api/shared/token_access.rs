//! The checks that the four delegation token APIs share.

use std::sync::Arc;

use base::security::{Principal, TokenSigner};
use protocol::ErrorCode;

use crate::api::{Broker, RequestContext};

/// Refuses a client that has not proved an identity of its own: one on a PLAINTEXT listener, one
/// without a TLS certificate, and one that could otherwise prolong its token for ever.
///
/// The broker checks this before it forwards, and the controller again. It depends on the principal
/// and not on the listener, since a forwarded request arrives on the controller's.
pub(in crate::api) fn check_login(context: &RequestContext) -> Result<(), ErrorCode> {
    match context.is_token_login || context.principal == Principal::anonymous() {
        true => Err(ErrorCode::DelegationTokenRequestNotAllowed),
        false => Ok(()),
    }
}

/// The node's signer, if `delegation.token.secret.key` is set.
pub(in crate::api) fn signer(broker: &Broker) -> Result<&Arc<TokenSigner>, ErrorCode> {
    broker.token_signer.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled)
}
