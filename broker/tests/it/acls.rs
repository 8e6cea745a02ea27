//! ACLs on real nodes: their three APIs, their effect, and a controller that has not loaded them.

use client::Admin;
use protocol::{
    ErrorCode,
    acl::{
        Access, Acl, AclFilter, CLUSTER_NAME,
        Operation::{Alter, Describe, Read, Write},
        PatternFilter, Reason,
        ResourceType::{Cluster, Topic},
    },
    api::{
        create_acls::CreateAclsRequest,
        delete_acls::DeleteAclsRequest,
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_replicas::DescribeReplicasRequest,
        list_offsets::MAX_TIMESTAMP,
        metadata::MetadataRequest,
    },
};

use crate::{
    client::Client,
    cluster::{self, wait_for},
    node::TestNode,
    operators::{http, open_admin_port},
    records::batch,
    security_fixture::{ADMIN, AUTHORIZER, secure, start_secured, start_three_secured},
};

async fn admin(node: &TestNode) -> Admin {
    Admin::new(node.cluster_as(ADMIN).await)
}

async fn create(admin: &Admin, acls: &[Acl]) {
    admin.create_acls(acls).await.unwrap().into_iter().for_each(Result::unwrap);
}

async fn delete(admin: &Admin, filter: impl Into<AclFilter>) -> Vec<Acl> {
    admin.delete_acls(&[filter.into()]).await.unwrap().remove(0).unwrap()
}

fn describe_all() -> DescribeAclsRequest {
    AclFilter::default().into()
}

/// Includes CVE-2024-27309: the Deny must outlast the removal of the resource's other ACLs.
#[tokio::test]
async fn each_change_is_in_force_when_it_is_acknowledged_and_after_a_restart() {
    let node = start_secured(&[AUTHORIZER]).await;
    let topic = node.connect().await.create_topic("orders", 1, &[]).await;
    let (admin, mut alice) = (admin(&node).await, node.connect_as("alice").await);
    let mut may_write = async || match alice.produce(&topic, batch(&["a"])).await.error_code {
        ErrorCode::None => true,
        ErrorCode::TopicAuthorizationFailed => false,
        other => panic!("{other}"),
    };
    let by_prefix = Acl::allow("User:*", Write, Topic, "ord").prefixed();
    let own = Acl::allow("User:alice", Write, Topic, "orders");
    let deny = |host| Acl::deny("User:alice", Write, Topic, "orders").with_host(host);
    assert!(!may_write().await);
    create(&admin, &[by_prefix.clone(), own.clone(), deny("10.0.0.0/8")]).await;
    assert!(may_write().await);
    create(&admin, &[deny("127.0.0.0/8")]).await;
    assert!(!may_write().await);
    assert_eq!(delete(&admin, own.clone()).await, [own]);
    assert_eq!(delete(&admin, deny("10.0.0.0/8")).await.len(), 1);
    assert!(!may_write().await);
    let fields = ["principal=\"User:alice\"", "host=127.0.0.1", "operation=Write", "\"orders\""];
    node.log().wait_for_line(&fields).await;
    for change in ["ACL created", "ACL deleted"] {
        let fields = [change, " principal=\"User:admin\"", "acl_host=\"10.0.0.0/8\"", "=Deny"];
        node.log().wait_for_line(&fields).await;
    }

    let node = node.restart().await;
    let refused = node.connect_as("alice").await.produce(&topic, batch(&["b"])).await;
    assert_eq!(refused.error_code, ErrorCode::TopicAuthorizationFailed);
    let mut bob = node.connect_as("bob").await;
    bob.append(&topic, batch(&["c"])).await;
    let applying = AclFilter::resource(Topic, "orders", PatternFilter::Match);
    let admin = self::admin(&node).await;
    assert_eq!(delete(&admin, applying).await, [by_prefix, deny("127.0.0.0/8")]);
    let refused = bob.produce(&topic, batch(&["d"])).await;
    assert_eq!(refused.error_code, ErrorCode::TopicAuthorizationFailed);
}

#[tokio::test]
async fn explanations_include_the_configuration_and_need_describe_for_reasons() {
    let node = start_secured(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]).await;
    let (admin, alice) = (admin(&node).await, Admin::new(node.cluster_as("alice").await));
    let read = Acl::allow("User:alice", Read, Topic, "t").with_host("127.0.0.1");
    create(&admin, &[read.clone(), Acl::allow("User:bob", Alter, Cluster, CLUSTER_NAME)]).await;
    let local = Some([127, 0, 0, 1].into());
    for (principal, name, host, expected) in [
        ("User:admin", "t", None, (true, Reason::SuperUser, vec![])),
        ("User:alice", "t", local, (true, Reason::AllowAcl, vec![read.clone()])),
        ("User:alice", "t", None, (false, Reason::NoMatchingAcl, vec![read.clone()])),
        ("User:alice", "other", None, (true, Reason::NoAclOnResource, vec![])),
    ] {
        let access = Access::new(principal, Describe, Topic, name).with_host(host);
        let it = admin.explain_authorization(&access).await.unwrap();
        assert_eq!((it.is_allowed, it.reason, it.acls), expected, "{access:?}");
    }
    let own = alice.explain_authorization(&Access::new("", Read, Topic, "t")).await.unwrap();
    assert_eq!((own.access.principal.as_str(), own.access.host), ("User:alice", local));
    assert_eq!((own.is_allowed, own.reason, own.acls), (true, Reason::Withheld, vec![]));
    for access in [
        Access::new("User:bob", Read, Topic, "t"),
        Access::new("", Read, Topic, "t").with_host(local),
    ] {
        let refused = alice.explain_authorization(&access).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::ClusterAuthorizationFailed));
    }
}

#[tokio::test]
async fn the_acl_apis_are_disabled_without_an_authorizer() {
    let node = TestNode::start(&[]).await;
    let (mut client, acl) = (node.connect().await, Acl::allow("User:a", Read, Topic, "t"));
    let created = client.call(3, &CreateAclsRequest { creations: vec![acl.into()] }).await;
    let filters = vec![AclFilter::default().into()];
    let deleted = client.call(3, &DeleteAclsRequest { filters }).await;
    let described = client.call(3, &describe_all()).await;
    let codes =
        [created.results[0].error_code, deleted.filter_results[0].error_code, described.error_code];
    assert_eq!(codes, [ErrorCode::SecurityDisabled; 3]);
}

#[tokio::test]
async fn a_restarted_controller_serves_only_super_users_until_it_has_caught_up() {
    let mut nodes = start_three_secured(&[AUTHORIZER]).await;
    let granted = Acl::allow("User:alice", Describe, Cluster, CLUSTER_NAME);
    let port = nodes[2].host().controller_port();
    let alices_result = async || {
        let mut alice = Client::connect_as(port, "alice").await;
        let id = alice.send(3, &describe_all()).await;
        let mut frame = protocol::Reader::new(alice.receive_frame().await?);
        let header = protocol::ResponseHeader::read::<DescribeAclsResponse>(&mut frame, 3).unwrap();
        assert_eq!(header.correlation_id, id);
        Some(<DescribeAclsResponse as protocol::Message>::read(&mut frame, 3).unwrap().error_code)
    };
    create(&admin(&nodes[0]).await, std::slice::from_ref(&granted)).await;
    wait_for("the ACL to apply", async || alices_result().await.filter(|it| it.is_none())).await;
    let stale = nodes.remove(2).stop().await;
    assert_eq!(delete(&admin(&nodes[0]).await, granted).await.len(), 1);
    let mut others = Vec::new();
    for node in nodes {
        others.push(node.kill().await);
    }

    let starting = tokio::spawn(stale.start());
    let is_listening = async || tokio::net::TcpStream::connect(("127.0.0.1", port)).await.ok();
    wait_for("the controller listener", is_listening).await;
    let described = Client::connect_as(port, ADMIN).await.call(3, &describe_all()).await;
    assert_eq!(described.error_code, ErrorCode::NotController);
    assert_eq!(alices_result().await, None);

    let _others = cluster::start(others).await;
    let _stale = starting.await.unwrap();
    let first = wait_for("the ACLs to load", alices_result).await;
    assert_eq!(first, ErrorCode::ClusterAuthorizationFailed);
}

#[tokio::test]
async fn node_that_would_ignore_the_acls_starts_only_if_a_key_allows_it() {
    let node = start_secured(&[AUTHORIZER]).await;
    create(&admin(&node).await, &[Acl::deny("User:alice", Read, Topic, "t")]).await;
    let mut host = node.stop().await;

    host.set("authorizer.class.name=");
    let Err((mut host, error)) = host.try_start().await else { panic!("the node has started") };
    assert!(error.to_string().contains("ottla.acls.ignore=true"), "{error}");

    host.set("ottla.acls.ignore=true");
    host.start().await.connect_as("alice").await.create_topic("t", 1, &[]).await;
}

/// Node 3 is the last of a rolling restart that turns ACLs on, and the first ACL comes too early.
#[tokio::test]
async fn running_node_without_an_authorizer_withdraws_while_there_are_acls() {
    let mut hosts = cluster::three_hosts(&[]);
    for (host, authorizer) in
        hosts.iter_mut().zip([AUTHORIZER, AUTHORIZER, "authorizer.class.name="])
    {
        secure(host, &[authorizer]);
    }
    let admin_port = open_admin_port(&mut hosts[2]);
    cluster::format(&hosts);
    let mut nodes = cluster::start(hosts).await;
    if cluster::active_controller(&nodes[0]).await == 3 {
        let restarted = nodes.remove(2).restart().await;
        nodes.push(restarted);
    }
    cluster::wait_for_brokers(&nodes[0], &[1, 2, 3]).await;

    // Node 3 would refuse the ACL APIs, so they go to node 1.
    let acl = Acl::deny("User:alice", Read, Topic, "t");
    let mut root = nodes[0].connect().await;
    let created = root.call(3, &CreateAclsRequest { creations: vec![acl.clone().into()] }).await;
    assert_eq!(created.results[0].error_code, ErrorCode::None);
    cluster::wait_for_brokers(&nodes[0], &[1, 2]).await;

    let mut alice = nodes[2].connect_as("alice").await;
    alice.send(12, &MetadataRequest::default()).await;
    assert!(alice.is_closed().await);
    let mut alice = Client::connect_as(nodes[2].host().controller_port(), "alice").await;
    nodes[2].log().wait_for_line(&["this controller refuses administration"]).await;
    alice.send(3, &describe_all()).await;
    assert!(alice.is_closed().await);
    for path in ["/readyz", "/api/topics"] {
        let response =
            http(admin_port, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")).await;
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("ACLs"), "{response}");
    }

    root.call(3, &DeleteAclsRequest { filters: vec![AclFilter::from(acl).into()] }).await;
    cluster::wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    nodes[2].connect().await.create_topic("t", 1, &[]).await;
}

#[tokio::test]
async fn describe_shows_the_log_end_and_the_newest_timestamp_of_a_replica() {
    let node = start_secured(&[AUTHORIZER]).await;
    let mut root = node.connect().await;
    let topic = root.create_topic("t", 1, &[]).await;
    root.append(&topic, batch(&["a", "b"])).await;
    create(&admin(&node).await, &[Acl::allow("User:alice", Describe, Topic, "t")]).await;

    let request = DescribeReplicasRequest {
        topic_id: topic.id,
        partitions: vec![protocol::PartitionIndex(0)],
        include_max_timestamp: true,
        ..Default::default()
    };
    let replica = node.connect_as("alice").await.call(0, &request).await.replicas.remove(0);

    let newest = root.list_offset(11, &topic, MAX_TIMESTAMP).await.timestamp;
    assert!(newest.0 >= 0);
    assert_eq!((replica.log_end_offset.0, replica.max_timestamp), (2, newest));
}
