//! RenewDelegationToken and ExpireDelegationToken: change the expiry time of the token with a given
//! HMAC (KIP-48). Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::{ClusterImage, TokenChange};
use base::network::ListenerKind;
use bytes::Bytes;
use controller::Controller;
use protocol::{
    ErrorCode, Secret, Timestamp,
    api::{
        expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse},
        renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse},
    },
};
use tracing::info;

use super::shared::{
    active_controller::decide_or_forward,
    token_access::{check_login, signer},
};
use crate::api::{Broker, RequestContext};

pub(super) async fn renew(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    let renewed = async {
        let local_id = admit(&broker, &context, &request.hmac).await?;
        let decide = async |controller: &Controller, request: RenewDelegationTokenRequest| {
            let RenewDelegationTokenRequest { hmac, renew_period_ms } = request;
            let change = change(&broker, &context, controller, &hmac, renew_period_ms).await?;
            let (lifetimes, now) = (signer(&broker)?.lifetimes, broker.env.clock.now());
            let expiry = controller.renew_delegation_token(change, lifetimes, now).await?;
            Ok(RenewDelegationTokenResponse { expiry_timestamp_ms: expiry, ..Default::default() })
        };
        let is_visible = |image: &ClusterImage, response: &RenewDelegationTokenResponse| {
            !response.error_code.is_none()
                || expiry(image, local_id.as_deref())
                    .is_none_or(|expiry| expiry == response.expiry_timestamp_ms)
        };
        decide_or_forward(&broker, &context, request, decide, is_visible).await
    };
    let refusal = |error_code| RenewDelegationTokenResponse { error_code, ..Default::default() };
    renewed.await.unwrap_or_else(refusal)
}

pub(super) async fn expire(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    let expired = async {
        let local_id = admit(&broker, &context, &request.hmac).await?;
        let period_ms = request.expiry_time_period_ms;
        let decide = async |controller: &Controller, request: ExpireDelegationTokenRequest| {
            let change = change(&broker, &context, controller, &request.hmac, period_ms).await?;
            let token_id = change.token_id.clone();
            let expiry = controller.expire_delegation_token(change, broker.env.clock.now()).await?;
            let (principal, host) = (&context.principal, context.client_address);
            info!(token_id, period_ms, ?principal, %host, "delegation token set to expire");
            Ok(ExpireDelegationTokenResponse { expiry_timestamp_ms: expiry, ..Default::default() })
        };
        let is_visible = |image: &ClusterImage, response: &ExpireDelegationTokenResponse| {
            !response.error_code.is_none()
                || expiry(image, local_id.as_deref())
                    .is_none_or(|expiry| period_ms >= 0 && expiry == response.expiry_timestamp_ms)
        };
        decide_or_forward(&broker, &context, request, decide, is_visible).await
    };
    let refusal = |error_code| ExpireDelegationTokenResponse { error_code, ..Default::default() };
    expired.await.unwrap_or_else(refusal)
}

/// Checks that the client may use the token APIs. A broker that is about to forward also gets the
/// token's id from its own image, so that it can wait for the change.
async fn admit(
    broker: &Broker,
    context: &RequestContext,
    hmac: &Secret<Bytes>,
) -> Result<Option<String>, ErrorCode> {
    check_login(context)?;
    let signer = signer(broker)?;
    Ok(match context.connection.kind {
        ListenerKind::Broker => signer.find(broker.cluster.metadata.owned_image(), hmac).await,
        ListenerKind::Controller => None,
    })
}

/// Finds the token on the active controller.
async fn change(
    broker: &Broker,
    context: &RequestContext,
    controller: &Controller,
    hmac: &Secret<Bytes>,
    period_ms: i64,
) -> Result<TokenChange, ErrorCode> {
    let image = controller.latest_image().await?;
    let found = signer(broker)?.find(image, hmac).await;
    let token_id = found.ok_or(ErrorCode::DelegationTokenNotFound)?;
    Ok(TokenChange { token_id, requester: context.principal.to_string(), period_ms })
}

fn expiry(image: &ClusterImage, token_id: Option<&str>) -> Option<Timestamp> {
    Some(image.delegation_token(token_id?)?.expiry_timestamp)
}
