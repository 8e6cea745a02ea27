//! The ACLs that a mirror copies and removes.

use std::collections::BTreeSet;

use protocol::{
    acl::{Acl, CLUSTER_NAME, Operation, Permission, ResourceType},
    api::{create_acls::CreateAclsRequest, delete_acls::DeleteAclsRequest},
};

use super::*;

/// An ACL on a topic, or with a final `+` on a prefix.
fn acl(name: &str) -> Acl {
    let allow = |name| Acl::allow("User:alice", Operation::Read, ResourceType::Topic, name);
    name.strip_suffix('+').map_or_else(|| allow(name), |prefix| allow(prefix).prefixed())
}

fn deny(name: &str) -> Acl {
    let mut acl = acl(name);
    acl.permission = Permission::Deny;
    acl
}

impl TestCluster {
    /// Returns the resource names of the cluster's ACLs.
    fn set_acls(&mut self, mirror: &str, names: &[&str]) -> String {
        let acls = Some(names.iter().map(|name| acl(name).into()).collect());
        let response = self.update(&UpdateMirrorRequest { acls, ..self.update_of(mirror) });
        assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
        Vec::from_iter(self.image.acls().iter().map(|acl| &*acl.resource_name)).join(" ")
    }

    /// Plans and copies a source's ACLs. Returns the plan.
    fn follow(&mut self, source: &[Acl]) -> crate::MirrorAclPlan {
        let plan = self.image.plan_mirror_acls(self.mirror(), &source.iter().cloned().collect());
        let acls = Some(plan.wanted.iter().cloned().map(Into::into).collect());
        assert_eq!(
            self.update(&UpdateMirrorRequest { acls, ..self.update_of("m") }).error_code,
            ErrorCode::None
        );
        plan
    }

    fn may_read(&self, of: ResourceType, name: &str) -> bool {
        let access = protocol::acl::Access::new("User:alice", Operation::Read, of, name);
        let has = |permission| {
            self.image.acls().iter().any(|it| it.applies_to(&access) && it.permission == permission)
        };
        has(Permission::Allow) && !has(Permission::Deny)
    }

    fn create_acl(&mut self, name: &str) {
        let creations = vec![acl(name).into()];
        self.decide(|image, _| image.create_acls(CreateAclsRequest { creations }));
    }

    fn delete_acl(&mut self, name: &str) {
        let filters = vec![protocol::acl::AclFilter::from(acl(name)).into()];
        self.decide(|image, _| image.delete_acls(DeleteAclsRequest { filters }));
    }
}

#[test]
fn mirror_removes_only_the_acls_that_it_has_created() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.succeed(&creation(&[("mirror.acls.enable", "true")]));
    cluster.create_acl("a");
    assert_eq!(cluster.set_acls("m", &["a", "b", "c"]), "a b c");
    assert!(cluster.image.mirrors().copied_acls(cluster.mirror().id).eq(&[acl("b"), acl("c")]));
    cluster.delete_acl("b");
    assert!(cluster.image.acls().contains(&acl("b")), "the mirror would undo the deletion");
    cluster.create_acl("c");
    assert_eq!(cluster.set_acls("m", &["a", "b", "c"]), "a b c");
    assert_eq!(cluster.set_acls("m", &[]), "a c");
}

#[test]
fn shared_acl_goes_with_its_last_copy_and_stays_after_a_deletion() {
    let mut cluster = mirroring(&[]);
    cluster.succeed(&ManageMirrorRequest { name: "n".to_owned(), ..creation(&[]) });
    cluster.set_acls("m", &["a", "b"]);
    cluster.set_acls("n", &["a", "b"]);
    assert_eq!(cluster.set_acls("m", &["b"]), "a b");
    assert_eq!(cluster.set_acls("n", &["b"]), "b");
    cluster.succeed(&action(DELETE, None));
    assert_eq!(cluster.set_acls("n", &[]), "b");
}

#[test]
fn acls_of_only_stopped_topics_stay() {
    let mut cluster = mirroring(&["a1", "a2", "b1"]);
    cluster.set_acls("m", &["*", "a+", "a1", "a2", "b+"]);
    cluster.succeed(&action(FAIL_OVER, Some(".1")));
    assert_eq!(cluster.set_acls("m", &[]), "a1 b b1");
}

#[test]
fn one_refused_acl_refuses_all_but_no_topic() {
    let mut cluster = mirroring(&[]);
    cluster.set_acls("m", &["a"]);
    let on_cluster = Acl::allow("User:alice", Operation::All, ResourceType::Cluster, CLUSTER_NAME);
    for refused in [on_cluster, acl("")] {
        let (acls, topics) = (Some(vec![acl("b").into(), refused.into()]), vec![source("t", 1, 0)]);
        let request = UpdateMirrorRequest { acls, topics, ..cluster.update_of("m") };
        assert_eq!(cluster.update(&request).error_code, ErrorCode::InvalidRequest);
        assert!(cluster.image.acls().iter().eq(&[acl("a")]) && cluster.image.topics().len() == 1);
    }
}

#[test]
fn deny_of_an_excluded_name_comes_and_stays_with_its_allow() {
    let mut cluster = mirroring(&["a1", "b1"]);
    cluster.follow(&[acl("*"), deny("__x+"), acl("a+"), deny("a-secret")]);
    assert!(!cluster.may_read(ResourceType::Topic, "__x1"));
    cluster.succeed(&action(FAIL_OVER, Some("a1")));
    cluster.follow(&[]);
    let topics = ["a1", "a2", "a-secret", "b1"];
    assert_eq!(
        topics.map(|it| cluster.may_read(ResourceType::Topic, it)),
        [true, true, false, false]
    );
}

#[test]
fn moved_application_keeps_its_group_and_is_not_fenced() {
    let mut cluster = mirroring(&["a", "b"]);
    let on_group =
        |permission, user| Acl::new(permission, user, Operation::Read, ResourceType::Group, "g");
    let bobs = on_group(Permission::Allow, "User:bob");
    cluster.follow(&[acl("a"), on_group(Permission::Allow, "User:alice"), bobs.clone()]);
    cluster.succeed(&action(FAIL_OVER, Some("a")));
    cluster.follow(&[deny("a"), on_group(Permission::Deny, "User:alice")]);
    assert!(
        cluster.may_read(ResourceType::Topic, "a") && cluster.may_read(ResourceType::Group, "g")
    );
    assert!(!cluster.image.acls().contains(&bobs));
}

#[test]
fn later_wildcard_deny_spares_the_moved_topic_and_is_named() {
    let mut cluster = mirroring(&["a", "b"]);
    cluster.follow(&[acl("*")]);
    cluster.succeed(&action(FAIL_OVER, Some("a")));
    assert_eq!(cluster.follow(&[acl("*"), deny("*")]).missing_denies, [deny("*")]);
    assert_eq!(["a", "b"].map(|it| cluster.may_read(ResourceType::Topic, it)), [true, false]);
}

#[test]
fn fence_after_one_stage_reaches_no_topic_of_the_next() {
    let mut cluster = mirroring(&["a", "b"]);
    let writes = Acl::allow("User:alice", Operation::Write, ResourceType::Topic, "*");
    let fence = Acl::deny("User:*", Operation::Write, ResourceType::Topic, "*");
    cluster.follow(std::slice::from_ref(&writes));
    cluster.succeed(&action(FAIL_OVER, Some("a")));

    let plan = cluster.follow(&[writes.clone(), fence.clone()]);
    assert_eq!((plan.fences, plan.missing_denies), (vec![fence], vec![]));
    assert!(cluster.image.acls().iter().eq(&[writes]));
}

#[test]
fn allows_and_denies_that_only_this_cluster_has_are_named() {
    let mut cluster = mirroring(&["a", "b"]);
    let fence = Acl::deny("User:*", Operation::Write, ResourceType::Topic, "*");
    let on_id = Acl::allow("User:bob", Operation::Write, ResourceType::TransactionalId, "t");
    let on_cluster = Acl::allow("User:bob", Operation::All, ResourceType::Cluster, CLUSTER_NAME);
    let own = [acl("a"), acl("b"), fence.clone(), on_id.clone(), on_cluster];
    let creations = own.into_iter().map(Into::into).collect();
    cluster.decide(|image, _| image.create_acls(CreateAclsRequest { creations }));

    let plan = cluster.follow(&[acl("a")]);
    assert_eq!(plan.extra_denies, [fence]);
    assert_eq!(BTreeSet::from_iter(plan.extra_allows), BTreeSet::from([acl("b"), on_id]));
}

#[test]
fn acls_that_stay_for_a_moved_application_are_no_extra_ones() {
    let mut cluster = mirroring(&["a1", "b1"]);
    cluster.follow(&[acl("a+"), deny("a-secret"), acl("b1")]);
    cluster.succeed(&action(FAIL_OVER, Some("a1")));
    cluster.follow(&[acl("b1")]);

    let plan = cluster.follow(&[acl("b1")]);
    assert_eq!((plan.extra_allows, plan.extra_denies), (vec![], vec![]));
    assert_eq!(plan.kept, [deny("a-secret")]);
}
