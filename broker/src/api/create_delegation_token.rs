//! CreateDelegationToken: issues a token for the requester, or for another owner (KIP-48, KIP-373).
//! Forwarded to the active controller.

use std::sync::Arc;

use ::metadata::{ClusterImage, NewToken};
use base::security::{Operation, Principal, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse},
};
use tracing::{info, warn};

use super::shared::{
    active_controller::decide_or_forward,
    token_access::{check_login, signer},
};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let owner = match (&request.owner_principal_type, &request.owner_principal_name) {
        (kind, Some(name)) if !name.is_empty() => {
            Principal::new(kind.as_deref().unwrap_or_default(), name)
        }
        _ => context.principal.clone(),
    };
    let created = create(&broker, &context, &owner, request).await;
    created.unwrap_or_else(|error_code| CreateDelegationTokenResponse {
        error_code,
        ..response_for(&owner, &context.principal)
    })
}

async fn create(
    broker: &Broker,
    context: &RequestContext,
    owner: &Principal,
    request: CreateDelegationTokenRequest,
) -> Result<CreateDelegationTokenResponse, ErrorCode> {
    check_login(context)?;
    if *owner != context.principal
        && !context.allows(broker, Operation::CreateTokens, Resource::User(owner.as_str()))
    {
        return Err(ErrorCode::DelegationTokenAuthorizationFailed);
    }
    let renewer_types = request.renewers.iter().map(|renewer| renewer.principal_type.as_str());
    if renewer_types.chain([owner.kind()]).any(|kind| kind != Principal::USER) {
        return Err(ErrorCode::InvalidPrincipalType);
    }
    let signer = signer(broker)?;

    let decide = async |controller: &Controller, request: CreateDelegationTokenRequest| {
        let renewers = request.renewers.iter().map(|it| Principal::user(&it.principal_name));
        let token = NewToken {
            owner: owner.to_string(),
            requester: context.principal.to_string(),
            renewers: renewers.map(|renewer| renewer.to_string()).collect(),
            max_lifetime_ms: request.max_lifetime_ms,
        };
        let now = broker.env.clock.now();
        let token = controller.create_delegation_token(token, signer.lifetimes, now).await?;
        let (principal, host) = (&context.principal, context.client_address);
        info!(token_id = token.token_id, ?owner, ?principal, %host, "delegation token created");
        Ok(CreateDelegationTokenResponse {
            issue_timestamp_ms: token.issue_timestamp,
            expiry_timestamp_ms: token.expiry_timestamp,
            max_timestamp_ms: token.max_timestamp,
            hmac: signer.hmac(&token.token_id),
            token_id: token.token_id,
            ..response_for(owner, &context.principal)
        })
    };
    let is_visible = |image: &ClusterImage, response: &CreateDelegationTokenResponse| {
        !response.error_code.is_none() || image.delegation_token(&response.token_id).is_some()
    };
    let response = decide_or_forward(broker, context, request, decide, is_visible).await?;
    if response.error_code.is_none() && response.hmac != signer.hmac(&response.token_id) {
        warn!(
            token_id = response.token_id,
            "this broker will refuse the new delegation token: the active controller has another \
             delegation.token.secret.key; set the same key on all nodes"
        );
    }
    Ok(response)
}

/// Even a refusal names the owner and the requester, as in Kafka.
fn response_for(owner: &Principal, requester: &Principal) -> CreateDelegationTokenResponse {
    CreateDelegationTokenResponse {
        principal_type: owner.kind().to_owned(),
        principal_name: owner.name().to_owned(),
        token_requester_principal_type: requester.kind().to_owned(),
        token_requester_principal_name: requester.name().to_owned(),
        ..Default::default()
    }
}
