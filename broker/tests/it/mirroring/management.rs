//! Creating, pausing, throttling and deleting a mirror, and the rights that this needs.

use ::client::Admin;
use protocol::{
    ErrorCode,
    acl::{
        Acl, CLUSTER_NAME,
        Operation::{Alter, Describe},
        ResourceType::Cluster,
    },
    api::manage_mirror::{
        ALTER, DELETE, DELETE_WITH_TOPICS, FAIL_OVER, ManageMirrorRequest, PAUSE, PROMOTE, RESUME,
    },
};

use super::{
    Log, Mirror, NAME, SETTINGS, append, assert_copied, assert_read_only, create_topic, creation,
    entry, let_mirror_run, request, start,
};
use crate::{
    cluster::{find_topic, wait_for},
    node::TestNode,
    records::{batch, batch_of_size},
    security_fixture::{ADMIN, AUTHORIZER, start_secured},
};

#[tokio::test]
async fn pause_outlasts_a_restart_and_deletion_needs_consent_for_the_topics() {
    let (source, destination) = start().await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    let again = mirror.0.manage_mirror(&creation(&source, &[])).await.unwrap_err();
    assert_eq!(again.code(), Some(ErrorCode::DuplicateResource), "{again}");

    mirror.act(PAUSE).await;
    let destination = destination.restart().await;
    append(&source, "orders", batch(&["c"])).await;
    create_topic(&source, "new", &["a"]).await;
    let_mirror_run().await;
    assert!(mirror.describe().await.is_paused);
    Log::wait_for(&destination, "orders", 0, (0, 2)).await;
    assert!(find_topic(&destination, "new").await.is_none());
    assert_read_only(&destination, "orders").await;
    mirror.act(RESUME).await;
    assert_copied(&source, &destination, "orders", (0, 3)).await;
    assert_copied(&source, &destination, "new", (0, 1)).await;

    let refusal = mirror.0.manage_mirror(&request(DELETE)).await.unwrap_err();
    assert!(refusal.to_string().contains("read-only"), "{refusal}");
    mirror.send(ManageMirrorRequest { topics: Some("new".to_owned()), ..request(FAIL_OVER) }).await;
    assert_eq!(mirror.act(DELETE_WITH_TOPICS).await.topics, ["orders".into()]);
    wait_for("the read-only topic is deleted", async || {
        find_topic(&destination, "orders").await.is_none().then_some(())
    })
    .await;
    assert_eq!(append(&destination, "new", batch(&["local"])).await, 1);
    let gone = mirror.0.describe_mirrors(Some(NAME)).await.unwrap_err();
    assert_eq!(gone.code(), Some(ErrorCode::ResourceNotFound));
    assert_eq!(Log::read(&source, "orders", 0).await.unwrap().end, 3);
}

#[tokio::test]
async fn throttle_holds_the_copy_back_until_it_is_removed() {
    const THROTTLE: &str = "mirror.throttle.bytes.per.second";
    let (source, destination) = start().await;
    // At this rate, one batch takes ten minutes.
    let mirror = Mirror::create(&source, &destination, &[(THROTTLE, "1000")]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    for _ in 0..4 {
        append(&source, "orders", batch_of_size(600_000)).await;
    }
    let_mirror_run().await;
    assert!(Log::read(&destination, "orders", 0).await.unwrap().end < 6);
    // The promotion must not take the throttled copy for complete.
    mirror.act(PROMOTE).await;
    mirror.wait_until_promotion_waits_for("orders-0").await;
    mirror
        .send(ManageMirrorRequest { configs: vec![entry(THROTTLE, None)], ..request(ALTER) })
        .await;
    mirror.wait_until_stopped().await;
    assert_copied(&source, &destination, "orders", (0, 6)).await;
}

#[tokio::test]
async fn management_needs_alter_and_status_needs_describe_on_the_cluster() {
    let settings = [SETTINGS, &[AUTHORIZER]].concat();
    let (source, destination) =
        tokio::join!(Box::pin(TestNode::start(SETTINGS)), Box::pin(start_secured(&settings)));
    create_topic(&source, "orders", &["a"]).await;
    let acls = [("User:alice", Alter), ("User:bob", Describe)]
        .map(|(user, operation)| Acl::allow(user, operation, Cluster, CLUSTER_NAME));
    let log_in = async |user| Admin::new(destination.cluster_as(user).await);
    log_in(ADMIN).await.create_acls(&acls).await.unwrap().into_iter().for_each(Result::unwrap);
    let (bob, carol) = (log_in("bob").await, log_in("carol").await);

    let refused = Some(ErrorCode::ClusterAuthorizationFailed);
    assert_eq!(bob.manage_mirror(&creation(&source, &[])).await.unwrap_err().code(), refused);
    assert_eq!(bob.describe_mirrors(None).await.unwrap(), []);
    let mirror = Mirror(log_in("alice").await);
    mirror.send(creation(&source, &[])).await;
    assert_copied(&source, &destination, "orders", (0, 1)).await;
    for action in [ALTER, PAUSE, PROMOTE, FAIL_OVER, DELETE_WITH_TOPICS] {
        assert_eq!(bob.manage_mirror(&request(action)).await.unwrap_err().code(), refused);
    }
    assert_eq!(carol.describe_mirrors(None).await.unwrap_err().code(), refused);
    assert_eq!(bob.describe_mirrors(None).await.unwrap()[0].name, NAME);
    mirror.act(PROMOTE).await;
    mirror.wait_until_stopped().await;
    assert_eq!(append(&destination, "orders", batch(&["local"])).await, 1);
}
