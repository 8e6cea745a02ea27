//! The ACLs that a mirror copies and removes.

use protocol::{
    acl::{Acl, CLUSTER_NAME, Operation, ResourceType},
    api::{create_acls::CreateAclsRequest, delete_acls::DeleteAclsRequest},
};

use super::*;

/// An ACL on a topic, or with a final `+` on a prefix.
fn acl(name: &str) -> Acl {
    let allow = |name| Acl::allow("User:alice", Operation::Read, ResourceType::Topic, name);
    name.strip_suffix('+').map_or_else(|| allow(name), |prefix| allow(prefix).prefixed())
}

impl TestCluster {
    /// Returns the resource names of the cluster's ACLs.
    fn set_acls(&mut self, mirror: &str, names: &[&str]) -> String {
        let acls = Some(names.iter().map(|name| acl(name).into()).collect());
        let response = self.update(&UpdateMirrorRequest { acls, ..self.update_of(mirror) });
        assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
        Vec::from_iter(self.image.acls().iter().map(|acl| &*acl.resource_name)).join(" ")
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
    let mut cluster = mirroring(&[]);
    cluster.create_acl("a");
    assert_eq!(cluster.set_acls("m", &["a", "b", "c"]), "a b c");
    assert!(cluster.image.mirrors().copied_acls(cluster.mirror().id).eq(&[acl("b"), acl("c")]));
    cluster.delete_acl("b");
    cluster.delete_acl("c");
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
    assert_eq!(cluster.set_acls("m", &[]), "a1 b");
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
