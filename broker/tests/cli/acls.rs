//! `ottla acl`.

use crate::{
    node::Node,
    session::{Session, assert_golden},
};

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn acls_are_added_listed_explained_and_removed() {
    let node = Node::start_with(&[AUTHORIZER, "super.users=User:ANONYMOUS"]);
    let mut session = Session::with(&node);
    session
        .run("acl add --allow alice --producer --topic orders --transactional-id shop")
        .run("acl add --allow bob --consumer --topic ord --group billing --pattern prefixed")
        .run("acl add --deny-principal User:* --deny-host 10.0.0.0/8 --operation All --topic *")
        .run("acl list --topic orders")
        .run("acl list --principal bob --group billing -o json")
        .run("acl why alice --operation write,read --topic orders")
        .run("acl why bob --consumer --topic orders --group billing --host 10.1.2.3")
        .run("acl why --operation alter --cluster -o json")
        .run("cluster metadata /acls/User:bob")
        .run("acl remove --topic orders --pattern match --dry-run")
        .run("acl remove --allow alice --producer --topic orders")
        .run("acl remove --allow bob --topic ord")
        .run("acl remove --principal bob")
        .run("acl list");
    assert_golden!(session, "acls_are_added_listed_explained_and_removed");
}

#[test]
fn acls_that_would_have_no_effect_are_refused() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("acl add --allow alice --topic orders")
        .run("acl add --allow alice --operation write --group billing")
        .run("acl add --allow alice --operation read --topic orders*")
        .run("acl add --allow alice --producer --topic orders --group billing")
        .run("acl add --deny user:alice --operation read --topic orders")
        .run("acl add --deny alice --host example.com --operation read --topic orders")
        .run("acl remove --topic orders")
        .run("acl add --allow alice --producer --topic orders")
        .run("acl why alice --operation read --topic orders");
    assert_golden!(session, "acls_that_would_have_no_effect_are_refused");
}
