//! Delegation tokens: who may create, see, renew and expire one, and its login.

use std::time::Duration;

use client::{
    Admin, Sasl, Scram,
    admin::{DelegationToken, NewDelegationToken},
};
use protocol::{
    ErrorCode, Secret,
    acl::{Acl, Operation, ResourceType},
    api::{
        create_delegation_token::CreateDelegationTokenRequest,
        describe_delegation_token::DescribeDelegationTokenRequest,
        expire_delegation_token::ExpireDelegationTokenRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
    },
};

use crate::{
    client::Client,
    cluster::wait_for,
    node::TestNode,
    scram_users::accepts,
    security_fixture::{ADMIN, AUTHORIZER, start_secured},
};

const SECRET_KEY: &str = "delegation.token.secret.key=key";

async fn admin(node: &TestNode, user: &str) -> Admin {
    Admin::new(node.cluster_as(user).await)
}

fn login(token: &DelegationToken) -> Sasl {
    Sasl::delegation_token(Scram::Sha256, &token.id, token.hmac.expose())
}

fn code<T: std::fmt::Debug>(result: Result<T, client::Error>) -> ErrorCode {
    result.unwrap_err().code().unwrap()
}

/// The error codes of all four APIs.
async fn errors(client: &mut Client) -> [ErrorCode; 4] {
    [
        client.call(3, &CreateDelegationTokenRequest::default()).await.error_code,
        client.call(2, &RenewDelegationTokenRequest::default()).await.error_code,
        client.call(2, &ExpireDelegationTokenRequest::default()).await.error_code,
        client.call(3, &DescribeDelegationTokenRequest::default()).await.error_code,
    ]
}

#[tokio::test]
async fn token_logs_in_as_its_owner_until_it_is_deleted() {
    let node = start_secured(&[SECRET_KEY, AUTHORIZER]).await;
    let mut new = NewDelegationToken::default();
    new.renewers.push("User:bob".to_owned());
    let token = admin(&node, ADMIN).await.create_delegation_token(&new).await.unwrap();
    assert_eq!(token.expires_at.0 - token.issued_at.0, 86_400_000);

    // The login has the rights of a super user, except for the token APIs.
    let holder = Admin::new(node.cluster_with(login(&token)).await.unwrap());
    holder.describe_scram_users(&[]).await.unwrap();
    let refusals = [
        code(holder.create_delegation_token(&new).await),
        code(holder.renew_delegation_token(&token.hmac, None).await),
        code(holder.expire_delegation_token(&token.hmac, None).await),
        code(holder.describe_delegation_tokens(&[]).await),
    ];
    assert_eq!(refusals, [ErrorCode::DelegationTokenRequestNotAllowed; 4]);

    let (bob, carol) = (admin(&node, "bob").await, admin(&node, "carol").await);
    assert_eq!(bob.describe_delegation_tokens(&[]).await.unwrap(), std::slice::from_ref(&token));
    let mismatch = code(carol.expire_delegation_token(&token.hmac, None).await);
    assert_eq!(mismatch, ErrorCode::DelegationTokenOwnerMismatch);
    let unknown = code(bob.renew_delegation_token(&Secret::new("AAAA".to_owned()), None).await);
    assert_eq!(unknown, ErrorCode::DelegationTokenNotFound);
    let hour = Some(Duration::from_secs(3600));
    assert!(bob.renew_delegation_token(&token.hmac, hour).await.unwrap() < token.expires_at);
    bob.expire_delegation_token(&token.hmac, None).await.unwrap();
    assert!(!accepts(&node, login(&token)).await);
}

#[tokio::test]
async fn tokens_of_other_owners_need_acls() {
    let node = start_secured(&[SECRET_KEY, AUTHORIZER]).await;
    let (root, bob, carol) =
        (admin(&node, ADMIN).await, admin(&node, "bob").await, admin(&node, "carol").await);
    let allow = async |user: &str, operation, kind, name: &str| {
        let acl = Acl::allow(format!("User:{user}"), operation, kind, name);
        root.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
    };
    let mut new = NewDelegationToken::default();
    new.owner = Some("User:alice".to_owned());
    let refusal = code(bob.create_delegation_token(&new).await);
    assert_eq!(refusal, ErrorCode::DelegationTokenAuthorizationFailed);
    allow("bob", Operation::CreateTokens, ResourceType::User, "User:alice").await;
    let first = bob.create_delegation_token(&new).await.unwrap();
    assert_eq!((first.owner.as_str(), first.requester.as_str()), ("User:alice", "User:bob"));
    bob.create_delegation_token(&new).await.unwrap();

    assert_eq!(carol.describe_delegation_tokens(&[]).await.unwrap(), []);
    allow("carol", Operation::Describe, ResourceType::DelegationToken, &first.id).await;
    assert_eq!(carol.describe_delegation_tokens(&[]).await.unwrap(), [first]);
    allow("carol", Operation::DescribeTokens, ResourceType::User, "User:alice").await;
    assert_eq!(carol.describe_delegation_tokens(&["User:bob"]).await.unwrap().len(), 2);
    assert_eq!(carol.describe_delegation_tokens(&["User:carol"]).await.unwrap(), []);

    new.renewers.push("Group:ops".to_owned());
    assert_eq!(code(bob.create_delegation_token(&new).await), ErrorCode::InvalidPrincipalType);
}

#[tokio::test]
async fn active_controller_deletes_expired_tokens() {
    let node = start_secured(&[SECRET_KEY, "delegation.token.expiry.check.interval.ms=10"]).await;
    let alice = admin(&node, "alice").await;
    let mut new = NewDelegationToken::default();
    let lasting = alice.create_delegation_token(&new).await.unwrap();
    new.max_lifetime = Some(Duration::from_millis(50));
    alice.create_delegation_token(&new).await.unwrap();
    let left = wait_for("one token is left", async || {
        alice.describe_delegation_tokens(&[]).await.ok().filter(|tokens| tokens.len() < 2)
    });
    assert_eq!(left.await, [lasting]);
}

#[tokio::test]
async fn tokens_need_a_login_and_a_secret_key() {
    let (plaintext, keyless) = tokio::join!(TestNode::start(&[SECRET_KEY]), start_secured(&[]));
    let refused = errors(&mut plaintext.connect().await).await;
    assert_eq!(refused, [ErrorCode::DelegationTokenRequestNotAllowed; 4]);
    let disabled = errors(&mut keyless.connect().await).await;
    assert_eq!(disabled, [ErrorCode::DelegationTokenAuthDisabled; 4]);
}
