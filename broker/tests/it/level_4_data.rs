//! Data written at `metadata.version` 4 is read back in full, and its revocations stay in force.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use client::{Admin, Sasl, Scram, admin::NewScramCredential};
use protocol::{
    ErrorCode,
    ScramMechanism::{Sha256, Sha512},
    Timestamp,
    acl::{Acl, AclFilter, Operation, ResourceType},
    quota::{EntityName, QuotaEntity, QuotaKey},
};

use crate::{
    cluster::{self, wait_for},
    data_set::DataSet,
    node::TestNode,
    records::values,
    scram_users::accepts,
    security_fixture::{ADMIN, AUTHORIZER, password_of, secure},
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-4.tar.gz",
    ended_at: Timestamp(1_798_422_826_000),
};

const SETTINGS: &[&str] = &[
    AUTHORIZER,
    "delegation.token.secret.key=key",
    // A broker with a new port can register only when its stored session has expired.
    "broker.session.timeout.ms=2000",
    "broker.heartbeat.interval.ms=200",
];

/// The owner, the id and the HMAC of each token. The last one was deleted.
const TOKENS: [(&str, &str, &str); 3] = [
    (
        "User:before",
        "wQ2iMgdZTBiKxXIbJ5Vw3A",
        "f7Iyso4mn5juWnBQeJSEpKl4PtHDupp+s8T5KORaGSlH+060r9Z7FGCMO2U+vROW0hda2dHOE4LrVtfOUV7lsg==",
    ),
    (
        "User:after",
        "ZZ7T46nPSrG0XBH3oVYRog",
        "NMkCpsQKzIUSfkkAbnChdjZ+i+aduMXDYIulbiIfHhx1MO1P8WRCPGrKqEwRVi38NY43E6+nWYthr3PSgrM0Nw==",
    ),
    (
        "User:alice",
        "jZK9CBonT9W4PjKzKIGzwg",
        "Tr3L5hWYHiXeBk3WFa4NQEx24fnIS1aNBTAOHCyys0FbISMwKQrUhSyyw74DdSzo0yyr8r9ROJzo+lLXtY/+nA==",
    ),
];

#[tokio::test]
async fn level_4_data_is_read_back_with_its_revocations() {
    let mut hosts = DATA_SET.unpack(&[]);
    for host in &mut hosts {
        secure(host, SETTINGS);
    }
    let mut nodes = cluster::start(hosts).await;
    let admin = Admin::new(nodes[0].cluster_as(ADMIN).await);
    assert_metadata(&admin).await;
    assert_logins(&nodes[1]).await;
    assert_records(&nodes).await;
    let changed = NewScramCredential::new("after", Sha512, "changed").iterations(8192);
    admin.set_scram_credential(&changed).await.unwrap();

    // The files now mix the writes of both builds.
    let restarted = nodes.remove(2).restart().await;
    assert_metadata(&Admin::new(restarted.cluster_as(ADMIN).await)).await;
    assert!(accepts(&restarted, Sasl::scram_sha_512("after", "changed")).await);
}

async fn assert_metadata(admin: &Admin) {
    let users = [
        ("after".to_owned(), [(Sha256, 8192), (Sha512, 8192)].into()),
        ("before".to_owned(), [(Sha256, 4096), (Sha512, 4096)].into()),
        ("initial".to_owned(), [(Sha512, 4096)].into()),
    ];
    assert_eq!(admin.describe_scram_users(&[]).await.unwrap(), users.into());

    let mut acls = admin.describe_acls(&AclFilter::default()).await.unwrap();
    acls.sort();
    let read = |user: &str| Acl::allow(user, Operation::Read, ResourceType::Topic, "orders");
    let denial = Acl::deny("User:*", Operation::All, ResourceType::Topic, "ord").prefixed();
    let mut expected = [denial.with_host("10.9.0.0/16"), read("User:after"), read("User:before")];
    expected.sort();
    assert_eq!(acls, expected);

    let quotas = [
        (QuotaEntity::user("before"), [(QuotaKey::ProducerByteRate, 1e6)].into()),
        (QuotaEntity::user("after"), [(QuotaKey::ProducerByteRate, 2e6)].into()),
        (QuotaEntity::ip(EntityName::Default), [(QuotaKey::ConnectionCreationRate, 1e3)].into()),
    ];
    assert_eq!(admin.describe_client_quotas(&QuotaEntity::default()).await.unwrap(), quotas.into());

    let tokens = admin.describe_delegation_tokens(&[]).await.unwrap();
    assert_eq!(tokens.len(), 2);
    for (owner, id, hmac) in &TOKENS[..2] {
        let token = tokens.iter().find(|token| token.id == *id).unwrap();
        assert_eq!((token.owner.as_str(), token.hmac.expose().as_str()), (*owner, *hmac));
        assert_eq!(token.requester, "User:admin");
        assert_eq!(token.renewers, ["User:bob"]);
    }
}

async fn assert_logins(node: &TestNode) {
    for user in ["before", "after"] {
        assert!(accepts(node, Sasl::scram_sha_256(user, password_of(user))).await, "{user}");
    }
    for (user, exists) in [("initial", true), ("deleted", false)] {
        let login = Sasl::scram_sha_512(user, password_of(user));
        assert_eq!(accepts(node, login).await, exists, "{user}");
    }
    for ((owner, id, hmac), exists) in TOKENS.into_iter().zip([true, true, false]) {
        let login = Sasl::delegation_token(Scram::Sha256, id, hmac);
        assert_eq!(accepts(node, login).await, exists, "the token of {owner}");
    }
}

/// The topic has its twenty records, and Alice may no longer read them.
async fn assert_records(nodes: &[TestNode]) {
    let topic = cluster::find_topic(&nodes[0], "orders").await.unwrap();
    let fetched = wait_for("a leader serves all records", async || {
        for node in nodes {
            let fetched = values(node.connect().await.fetch(&topic, 0).await.records.as_ref());
            if fetched.len() >= 20 {
                return Some(fetched);
            }
        }
        None
    })
    .await;
    let expected = (0..20).map(|offset| format!("orders-{offset}"));
    assert_eq!(Vec::from_iter(fetched.into_iter().map(|it| it.1)), Vec::from_iter(expected));
    let refused = nodes[0].connect_as("alice").await.fetch(&topic, 0).await;
    assert_eq!(refused.error_code, ErrorCode::TopicAuthorizationFailed);
}
