//! Creating and deleting ACLs, their limits, and their effect on snapshots.

use bytes::BytesMut;
use protocol::{
    DecodeError,
    acl::{Operation::Read, PatternFilter, ResourceType::Topic},
};

use super::*;
use crate::{MetadataRecord, MetadataVersion, test_cluster::TestCluster};

fn read(name: &str) -> Acl {
    Acl::allow("User:a", Read, Topic, name)
}

fn create(cluster: &mut TestCluster, acls: impl IntoIterator<Item = Acl>) -> Vec<ErrorCode> {
    let request = CreateAclsRequest { creations: acls.into_iter().map(Into::into).collect() };
    let response = cluster.decide(|image, _| image.create_acls(request));
    response.results.iter().map(|result| result.error_code).collect()
}

/// The number of matches of each filter.
fn delete(cluster: &mut TestCluster, filters: Vec<AclFilter>) -> Vec<Result<usize, ErrorCode>> {
    let request = DeleteAclsRequest { filters: filters.into_iter().map(Into::into).collect() };
    let response = cluster.decide(|image, _| image.delete_acls(request));
    let result = |it: &DeleteAclsFilterResult| match it.error_code {
        ErrorCode::None => Ok(it.matching_acls.len()),
        error => Err(error),
    };
    response.filter_results.iter().map(result).collect()
}

#[test]
fn an_invalid_acl_fails_alone_and_a_duplicate_adds_nothing() {
    let mut cluster = TestCluster::empty();
    let invalid = [
        read(""),
        read(&"t".repeat(ACL_TEXT_BYTES_MAX + 1)),
        Acl::allow("alice", Read, Topic, "t"),
        Acl::allow("User:a", Read, ResourceType::Cluster, "*"),
        read("t").with_host(""),
        read("t").with_host("10.0.0.0/33"),
    ];
    let valid = [read("t"), read("t"), read("t").with_host("broker.example.com")];
    let results = create(&mut cluster, invalid.into_iter().chain(valid));
    assert_eq!(results[..6], [ErrorCode::InvalidRequest; 6]);
    assert_eq!(results[6..], [ErrorCode::None; 3]);
    assert_eq!(cluster.image.acls().len(), 2);
    let again = cluster.image.create_acls(CreateAclsRequest { creations: vec![read("t").into()] });
    assert_eq!((again.records, again.response.results[0].error_code), (vec![], ErrorCode::None));
}

#[test]
fn overlapping_filters_each_list_their_matches_and_snapshots_have_the_rest() {
    let mut cluster = TestCluster::empty();
    create(&mut cluster, [read("*"), read("or").prefixed(), read("orders"), read("other")]);
    let filter = |pattern| AclFilter::resource(Topic, "orders", pattern);
    let filters = [PatternFilter::Match, PatternFilter::Literal, PatternFilter::Prefixed];
    assert_eq!(delete(&mut cluster, filters.map(filter).into()), [Ok(3), Ok(1), Ok(0)]);
    let mut restored = ClusterImage::default();
    cluster.image.to_records().iter().for_each(|record| restored.replay(record));
    assert_eq!(Vec::from_iter(restored.acls().iter()), [&read("other")]);
    assert_eq!(restored, cluster.image);
}

#[test]
fn a_request_changes_at_most_ten_thousand_acls() {
    let mut cluster = TestCluster::empty();
    let numbered = |number: usize| read(&number.to_string());
    let results = create(&mut cluster, (0..=ACLS_PER_REQUEST_MAX).map(numbered));
    assert_eq!(results[ACLS_PER_REQUEST_MAX - 1..], [ErrorCode::None, ErrorCode::PolicyViolation]);
    assert_eq!(create(&mut cluster, [read("last")]), [ErrorCode::None]);
    // The filter that fails deletes nothing.
    let results = delete(&mut cluster, vec![AclFilter::default(), read("last").into()]);
    assert_eq!(results, [Err(ErrorCode::InvalidRequest), Ok(1)]);
    assert_eq!(cluster.image.acls().len(), ACLS_PER_REQUEST_MAX);
    let results = delete(&mut cluster, vec![AclFilter::default(); 6]);
    assert_eq!(results[4..], [Ok(ACLS_PER_REQUEST_MAX), Err(ErrorCode::InvalidRequest)]);
    assert!(cluster.image.acls().is_empty());
}

#[test]
fn a_full_cluster_refuses_new_acls_until_one_is_deleted() {
    let mut cluster = TestCluster::empty();
    let large = |number: usize| {
        Acl::allow(format!("User:{number:01019}"), Read, Topic, "t".repeat(ACL_TEXT_BYTES_MAX - 1))
    };
    let fitting = ALL_TEXT_BYTES_MAX / text_bytes(&large(0));
    (0..fitting).for_each(|number| cluster.image.replay(&AclRecord(large(number)).into()));
    let results = create(&mut cluster, [large(0), large(fitting)]);
    assert_eq!(results, [ErrorCode::None, ErrorCode::PolicyViolation]);
    assert_eq!(delete(&mut cluster, vec![large(0).into()]), [Ok(1)]);
    assert_eq!(create(&mut cluster, [large(fitting)]), [ErrorCode::None]);
}

#[test]
fn a_record_with_an_unknown_code_does_not_decode() {
    let mut bytes = BytesMut::new();
    MetadataRecord::from(AclRecord(read("t"))).write(MetadataVersion::PREVIOUS, &mut bytes);
    assert_eq!(&bytes[..], b"\x4b\0\x02\x02t\x03\x07User:a\x02*\x03\x03\0");
    let operation = bytes.len() - 3;
    bytes[operation] = 16;
    assert!(matches!(MetadataRecord::read(bytes.freeze()), Err(DecodeError::Invalid(_))));
}
