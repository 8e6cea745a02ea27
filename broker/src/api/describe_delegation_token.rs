//! DescribeDelegationToken: lists the tokens that the requester may see, with their HMACs (KIP-48,
//! KIP-373).

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::record::DelegationTokenRecord;
use base::security::{Operation, Resource, TokenSigner};
use protocol::{
    ErrorCode,
    api::describe_delegation_token::{
        DescribeDelegationTokenOwner, DescribeDelegationTokenRequest,
        DescribeDelegationTokenResponse, DescribedDelegationToken, DescribedDelegationTokenRenewer,
    },
};
use tokio::time::Instant;

use super::shared::token_access::{check_login, signer};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    match visible_tokens(&broker, &context, request).await {
        Ok(tokens) => DescribeDelegationTokenResponse { tokens, ..Default::default() },
        Err(error_code) => DescribeDelegationTokenResponse { error_code, ..Default::default() },
    }
}

async fn visible_tokens(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeDelegationTokenRequest,
) -> Result<Vec<DescribedDelegationToken>, ErrorCode> {
    check_login(context)?;
    let signer = signer(broker)?;
    // Includes every acknowledged change. Without an active controller, the local image must do.
    let _ = broker.read_barrier.wait(Instant::now()).await;

    let spell = |it: DescribeDelegationTokenOwner| [it.principal_type, it.principal_name].join(":");
    let filter: Option<BTreeSet<_>> = request.owners.map(|it| it.into_iter().map(spell).collect());
    let is_requested = |token: &DelegationTokenRecord| {
        let mut principals = [&token.owner, &token.requester].into_iter().chain(&token.renewers);
        filter.as_ref().is_none_or(|filter| principals.any(|it| filter.contains(it)))
    };
    let may_see = |token: &DelegationTokenRecord| {
        token.involves(context.principal.as_str())
            || context.may_see(broker, Operation::DescribeTokens, Resource::User(&token.owner))
            || context.may_see(
                broker,
                Operation::Describe,
                Resource::DelegationToken(&token.token_id),
            )
    };
    let image = broker.cluster.metadata.owned_image();
    let visible = image.delegation_tokens().filter(|token| is_requested(token) && may_see(token));
    Ok(visible.map(|token| describe(token, signer)).collect())
}

fn describe(token: &DelegationTokenRecord, signer: &TokenSigner) -> DescribedDelegationToken {
    let (principal_type, principal_name) = type_and_name(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) =
        type_and_name(&token.requester);
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = type_and_name(renewer);
        DescribedDelegationTokenRenewer { principal_type, principal_name }
    });
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiry_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: token.token_id.clone(),
        hmac: signer.hmac(&token.token_id),
        renewers: renewers.collect(),
    }
}

/// Splits a stored principal into its type and its name.
fn type_and_name(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    (kind.to_owned(), name.to_owned())
}
