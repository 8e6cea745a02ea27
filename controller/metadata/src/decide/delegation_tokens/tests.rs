use super::*;
use crate::test_cluster::TestCluster;

const LIFETIMES: TokenLifetimes =
    TokenLifetimes { max: Duration::from_millis(700), renewal: Duration::from_millis(100) };

/// A token that `User:scheduler` requests for `User:alice`.
fn new_token(max_lifetime_ms: i64) -> NewToken {
    NewToken {
        owner: "User:alice".to_owned(),
        requester: "User:scheduler".to_owned(),
        renewers: vec!["User:bob".to_owned()],
        max_lifetime_ms,
    }
}

fn create(
    cluster: &mut TestCluster,
    token: NewToken,
    now: i64,
) -> Result<DelegationTokenRecord, ErrorCode> {
    cluster.decide(|image, context| {
        image.create_delegation_token(token, LIFETIMES, Timestamp(now), context)
    })
}

/// A cluster with one token, which was issued at time 0.
fn with_token() -> (TestCluster, String) {
    let mut cluster = TestCluster::empty();
    let id = create(&mut cluster, new_token(-1), 0).unwrap().token_id;
    (cluster, id)
}

fn change(id: &str, user: &str, period_ms: i64) -> TokenChange {
    TokenChange { token_id: id.to_owned(), requester: format!("User:{user}"), period_ms }
}

fn renew(cluster: &mut TestCluster, change: &TokenChange, now: i64) -> Result<i64, ErrorCode> {
    let now = Timestamp(now);
    cluster.decide(|image, _| image.renew_delegation_token(change, LIFETIMES, now)).map(|at| at.0)
}

fn expire(cluster: &mut TestCluster, change: &TokenChange, now: i64) -> Result<i64, ErrorCode> {
    cluster.decide(|image, _| image.expire_delegation_token(change, Timestamp(now))).map(|at| at.0)
}

#[test]
fn lifetime_is_the_lesser_of_the_request_and_the_limit() {
    let mut cluster = TestCluster::empty();
    for (requested, expiry, max) in
        [(-1, 110, 710), (0, 110, 710), (50, 60, 60), (300, 110, 310), (i64::MAX, 110, 710)]
    {
        let token = create(&mut cluster, new_token(requested), 10).unwrap();
        assert_eq!((token.expiry_timestamp.0, token.max_timestamp.0), (expiry, max));
        assert_eq!(cluster.image.delegation_token(&token.token_id), Some(&token));
    }
}

#[test]
fn renewal_stops_at_the_maximum_lifetime() {
    let (mut cluster, id) = with_token();
    assert_eq!(renew(&mut cluster, &change(&id, "alice", 30), 90), Ok(120));
    for now in [100, 200, 300, 400, 500, 600] {
        assert_eq!(renew(&mut cluster, &change(&id, "bob", i64::MAX), now), Ok(now + 100));
    }
    assert_eq!(renew(&mut cluster, &change(&id, "bob", -1), 650), Ok(700));
    assert_eq!(expire(&mut cluster, &change(&id, "bob", i64::MAX), 650), Ok(700));
}

#[test]
fn only_the_owner_and_the_renewers_change_a_token() {
    let (mut cluster, id) = with_token();
    let mismatch = Err(ErrorCode::DelegationTokenOwnerMismatch);
    for user in ["mallory", "scheduler"] {
        assert_eq!(renew(&mut cluster, &change(&id, user, -1), 1), mismatch);
        assert_eq!(expire(&mut cluster, &change(&id, user, -1), 1), mismatch);
    }
    assert_eq!(expire(&mut cluster, &change(&id, "bob", -1), 1), Ok(1));
    let not_found = Err(ErrorCode::DelegationTokenNotFound);
    assert_eq!(renew(&mut cluster, &change(&id, "alice", -1), 1), not_found);
    assert_eq!(expire(&mut cluster, &change(&id, "alice", -1), 1), not_found);
}

#[test]
fn expired_token_can_only_be_deleted() {
    let (mut cluster, id) = with_token();
    assert_eq!(expire(&mut cluster, &change(&id, "alice", 5), 10), Ok(15));
    let expired = Err(ErrorCode::DelegationTokenExpired);
    assert_eq!(renew(&mut cluster, &change(&id, "alice", -1), 16), expired);
    assert_eq!(expire(&mut cluster, &change(&id, "alice", 50), 16), expired);
    assert_eq!(expire(&mut cluster, &change(&id, "alice", -1), 16), Ok(16));
    assert_eq!(cluster.image, TestCluster::empty().image);
}

#[test]
fn sweep_deletes_only_expired_tokens() {
    let (mut cluster, _) = with_token();
    let later = create(&mut cluster, new_token(-1), 1).unwrap();
    let mut sweep =
        |now| cluster.decide(|image, _| image.remove_expired_delegation_tokens(Timestamp(now)));
    assert_eq!([sweep(100), sweep(101)], [0, 1]);
    let mut rebuilt = ClusterImage::default();
    cluster.image.to_records().iter().for_each(|record| rebuilt.replay(record));
    assert_eq!(rebuilt.delegation_tokens().collect::<Vec<_>>(), [&later]);
}

#[test]
fn requester_has_a_limited_number_of_tokens() {
    let (mut cluster, id) = with_token();
    let first = cluster.image.delegation_token(&id).unwrap().clone();
    for number in 1..TOKENS_PER_REQUESTER_MAX {
        let token = DelegationTokenRecord { token_id: number.to_string(), ..first.clone() };
        cluster.image.replay(&token.into());
    }
    assert_eq!(create(&mut cluster, new_token(-1), 100), Err(ErrorCode::PolicyViolation));
    // Now they have expired, and each new token replaces one.
    create(&mut cluster, new_token(-1), 101).unwrap();
    assert_eq!(cluster.image.delegation_tokens().len(), TOKENS_PER_REQUESTER_MAX);
    let other = NewToken { requester: "User:alice".to_owned(), ..new_token(-1) };
    create(&mut cluster, other, 100).unwrap();
}

#[test]
fn principals_of_a_token_have_a_size_limit() {
    let token = NewToken { renewers: vec!["User:bob".to_owned(); 1000], ..new_token(-1) };
    assert_eq!(create(&mut TestCluster::empty(), token, 0), Err(ErrorCode::InvalidRequest));
}
