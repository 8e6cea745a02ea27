//! SCRAM users: their APIs, the users of a new cluster, and that nothing serves their keys.

use bytes::Bytes;
use client::{Admin, Sasl, admin::NewScramCredential};
use controller::events::ClusterEventsRequest;
use protocol::{
    ErrorCode, Message as _, ScramMechanism, Secret,
    api::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
        },
        describe_metadata::DescribeMetadataRequest,
    },
};

use crate::{
    cluster,
    node::TestNode,
    security_fixture::{ADMIN, secure, start_secured},
};

const SHA_512: ScramMechanism = ScramMechanism::Sha512;

/// Whether a node accepts a login.
pub(crate) async fn accepts(node: &TestNode, login: Sasl) -> bool {
    match node.cluster_with(login).await {
        Ok(_) => true,
        Err(client::Error::Authentication { .. }) => false,
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn password_is_set_changed_and_deleted() {
    let node =
        start_secured(&["ottla.scram.initial.users=SCRAM-SHA-512=[name=erin,password=e]"]).await;
    let admin = Admin::new(node.cluster_as(ADMIN).await);
    for password in ["first", "second"] {
        let credential = NewScramCredential::new("dave", SHA_512, password).iterations(5000);
        admin.set_scram_credential(&credential).await.unwrap();
        assert!(accepts(&node, Sasl::scram_sha_512("dave", password)).await);
    }
    assert!(accepts(&node, Sasl::scram_sha_512("erin", "e")).await);
    admin.delete_scram_credential("erin", SHA_512).await.unwrap();
    let again = admin.delete_scram_credential("erin", SHA_512).await.unwrap_err();
    assert_eq!(again.code(), Some(ErrorCode::ResourceNotFound));

    // The initial user is still in the configuration.
    let node = node.restart().await;
    let users = Admin::new(node.cluster_as(ADMIN).await).describe_scram_users(&[]).await.unwrap();
    assert_eq!(users, [("dave".to_owned(), [(SHA_512, 5000)].into())].into());
    assert!(accepts(&node, Sasl::scram_sha_512("dave", "second")).await);
    assert!(!accepts(&node, Sasl::scram_sha_512("dave", "first")).await);
    assert!(!accepts(&node, Sasl::scram_sha_512("erin", "e")).await);
}

#[tokio::test]
async fn brokers_of_a_new_cluster_log_in_to_each_other_with_scram() {
    let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                username=\"node\" password=\"n\";";
    let mut hosts = cluster::three_hosts(&[]);
    for host in &mut hosts {
        let settings = [
            "ottla.scram.initial.users=SCRAM-SHA-512=[name=node,password=n]",
            "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
            &format!("listener.name.broker.scram-sha-512.sasl.jaas.config={jaas}"),
        ];
        secure(host, &settings);
    }
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    let topic =
        cluster::create_on(&nodes[0], "t", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]).await;
    cluster::produce_until_acknowledged(&nodes[0], &topic, 0, "replicated").await;
}

#[tokio::test]
async fn credential_is_neither_served_nor_logged() {
    const SALT: &str = "a-salt-to-search-for";
    let node = start_secured(&[]).await;
    let mut client = node.connect().await;
    let upsertion = ScramCredentialUpsertion {
        name: "dave".to_owned(),
        mechanism: SHA_512.code(),
        iterations: 4096,
        salt: SALT.into(),
        salted_password: Secret::new(Bytes::from_static(&[7; 64])),
    };
    let request =
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion], deletions: vec![] };
    assert_eq!(client.call(0, &request).await.results[0].error_code, ErrorCode::None);
    node.log().wait_for_line(&["SCRAM credential set", "dave", "User:admin"]).await;
    assert_eq!(node.log().find_line(&[SALT]), None);
    assert!(!format!("{:?}", node.node()).contains(SALT));

    let mut served = bytes::BytesMut::new();
    let metadata = client.call(0, &DescribeMetadataRequest::default()).await;
    assert_eq!(metadata.error_code, ErrorCode::None);
    metadata.write(0, &mut served);
    client.call(0, &ClusterEventsRequest::default()).await.write(0, &mut served);
    assert!(!String::from_utf8_lossy(&served).contains(SALT));
}
