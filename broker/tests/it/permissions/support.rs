//! Steps that the permission tests share.

use protocol::{
    ErrorCode, Request,
    acl::{Acl, CLUSTER_NAME, Operation, ResourceType},
    api::{create_acls::CreateAclsRequest, describe_acls::DescribeAclsRequest},
};

use super::row::errors_in;
use crate::{
    client::Client,
    cluster::wait_for,
    node::{Host, TestNode},
    security_fixture::{AUTHORIZER, secured_host},
};

/// A single node with an authorizer, and small internal topics.
pub(super) fn host(settings: &[&str]) -> Host {
    let small = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    secured_host(&[&[AUTHORIZER][..], &small, settings].concat())
}

pub(super) async fn start(settings: &[&str]) -> TestNode {
    host(settings).start().await
}

pub(super) fn on_topic(user: &str, operation: Operation, topic: &str) -> Acl {
    Acl::allow(format!("User:{user}"), operation, ResourceType::Topic, topic)
}

pub(super) fn on_group(user: &str, operation: Operation, group: &str) -> Acl {
    Acl::allow(format!("User:{user}"), operation, ResourceType::Group, group)
}

pub(super) fn on_cluster(user: &str, operation: Operation) -> Acl {
    Acl::allow(format!("User:{user}"), operation, ResourceType::Cluster, CLUSTER_NAME)
}

/// Creates new ACLs, and waits until the broker has them.
pub(super) async fn grant(admin: &mut Client, acls: Vec<Acl>) {
    let expected = acl_count(admin).await + acls.len();
    let request = CreateAclsRequest { creations: acls.into_iter().map(Into::into).collect() };
    assert_eq!(errors(admin, 3, &request).await, []);
    wait_for("the broker has the ACLs", async || {
        (acl_count(admin).await == expected).then_some(())
    })
    .await;
}

pub(super) fn all_acls() -> DescribeAclsRequest {
    const ANY: i8 = 1;
    new!(DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY
    })
}

pub(super) async fn acl_count(admin: &mut Client) -> usize {
    admin.call(3, &all_acls()).await.resources.iter().map(|it| it.acls.len()).sum()
}

/// Sends a request, and returns the distinct errors of its response.
pub(super) async fn errors<R: Request>(
    client: &mut Client,
    version: i16,
    request: &R,
) -> Vec<ErrorCode> {
    errors_in(&client.call(version, request).await, version)
}

/// Repeats a request until it has no error, since a new leader or coordinator needs a moment.
pub(super) async fn succeed<R: Request>(
    client: &mut Client,
    version: i16,
    request: &R,
) -> R::Response {
    wait_for(&format!("{} succeeds", R::NAME), async || {
        let response = client.call(version, request).await;
        let errors = errors_in(&response, version);
        let may_pass = |error: &ErrorCode| error.is_retriable();
        assert!(errors.iter().all(may_pass), "{}: {errors:?}", R::NAME);
        errors.is_empty().then_some(response)
    })
    .await
}

pub(super) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}
