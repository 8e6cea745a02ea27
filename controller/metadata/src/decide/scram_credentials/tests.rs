use protocol::api::describe_user_scram_credentials::UserName;

use super::*;
use crate::{MetadataVersion, RecordBatch, test_cluster::TestCluster};

const SHA_256: i8 = ScramMechanism::Sha256.code();
const SHA_512: i8 = ScramMechanism::Sha512.code();

fn derive(_: ScramMechanism, salted_password: &Secret<Bytes>) -> ScramKeys {
    let key = |prefix: &[u8]| Secret::new([prefix, &salted_password.expose()[..]].concat().into());
    ScramKeys { stored_key: key(b"stored "), server_key: key(b"server ") }
}

fn upsertion(name: &str, mechanism: i8, password: &'static str) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations: 4096,
        salt: Bytes::from_static(b"pepper"),
        salted_password: Secret::new(password.into()),
    }
}

fn deletion(name: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion { name: name.to_owned(), mechanism }
}

/// The error of each user, in the order of their names.
fn alter(
    cluster: &mut TestCluster,
    deletions: &[ScramCredentialDeletion],
    upsertions: &[ScramCredentialUpsertion],
) -> Vec<ErrorCode> {
    let (deletions, upsertions) = (deletions.to_vec(), upsertions.to_vec());
    let request = AlterUserScramCredentialsRequest { deletions, upsertions };
    let response = cluster.decide(|image, _| image.alter_user_scram_credentials(&request, derive));
    response.results.iter().map(|result| result.error_code).collect()
}

fn describe(cluster: &TestCluster, names: &[&str]) -> Vec<(String, ErrorCode, Vec<i8>)> {
    let users = names.iter().map(|name| UserName { name: (*name).to_owned() }).collect();
    let request = DescribeUserScramCredentialsRequest { users: Some(users), ..Default::default() };
    let results = cluster.image.describe_user_scram_credentials(&request).results.into_iter();
    let mechanisms = |infos: &[CredentialInfo]| infos.iter().map(|it| it.mechanism).collect();
    results.map(|it| (it.user, it.error_code, mechanisms(&it.credential_infos))).collect()
}

#[test]
fn credential_is_replaced_and_deleted_for_one_mechanism() {
    let mut cluster = TestCluster::empty();
    for (mechanism, password) in [(SHA_256, "old"), (SHA_512, "other"), (SHA_256, "new")] {
        let results = alter(&mut cluster, &[], &[upsertion("alice", mechanism, password)]);
        assert_eq!(results, [ErrorCode::None]);
    }
    let stored = cluster.image.scram_credential("alice", ScramMechanism::Sha256).unwrap();
    assert_eq!(stored.stored_key.expose(), "stored new");
    assert_eq!(stored.server_key.expose(), "server new");

    assert_eq!(alter(&mut cluster, &[deletion("alice", SHA_256)], &[]), [ErrorCode::None]);
    assert_eq!(describe(&cluster, &[]), [("alice".to_owned(), ErrorCode::None, vec![SHA_512])]);
    assert_eq!(alter(&mut cluster, &[deletion("alice", SHA_512)], &[]), [ErrorCode::None]);
    assert_eq!(cluster.image, TestCluster::empty().image);
}

#[test]
fn invalid_change_fails_alone() {
    let mut cluster = TestCluster::empty();
    let iterations =
        |name, iterations| ScramCredentialUpsertion { iterations, ..upsertion(name, SHA_256, "p") };
    let salt = vec![0; SALT_BYTES_MAX + 1].into();
    let upsertions = [
        upsertion("", SHA_256, "p"),
        upsertion("a", 3, "p"),
        iterations("b", 4095),
        iterations("c", 16_385),
        upsertion("d", SHA_256, ""),
        ScramCredentialUpsertion { salt, ..upsertion("e", SHA_256, "p") },
        iterations("f", 16_384),
    ];
    let results = alter(&mut cluster, &[deletion("g", SHA_256), deletion("h", 0)], &upsertions);
    let (unacceptable, unknown) =
        (ErrorCode::UnacceptableCredential, ErrorCode::UnsupportedSaslMechanism);
    let mut expected = vec![unacceptable, unknown];
    expected.extend([unacceptable; 4]);
    expected.extend([ErrorCode::None, ErrorCode::ResourceNotFound, unknown]);
    assert_eq!(results, expected);
    assert_eq!(cluster.image.scram_users().collect::<Vec<_>>(), ["f"]);
}

#[test]
fn user_that_is_named_twice_is_not_changed() {
    let mut cluster = TestCluster::empty();
    alter(&mut cluster, &[], &[upsertion("a", SHA_256, "p")]);
    let before = cluster.image.clone();
    let (delete, set) = (deletion("a", SHA_256), upsertion("a", SHA_512, "p"));
    let duplicate = [ErrorCode::DuplicateResource];
    assert_eq!(alter(&mut cluster, &[delete.clone(), delete.clone()], &[]), duplicate);
    assert_eq!(alter(&mut cluster, &[], &[set.clone(), set.clone(), set.clone()]), duplicate);
    assert_eq!(alter(&mut cluster, &[delete], &[set]), duplicate);
    assert_eq!(cluster.image, before);
}

#[test]
fn oversized_request_changes_nothing() {
    let mut cluster = TestCluster::empty();
    let user = |number: usize| upsertion(&number.to_string(), SHA_256, "p");
    let upsertions: Vec<_> = (0..=CHANGES_PER_REQUEST_MAX).map(user).collect();
    let results = alter(&mut cluster, &[], &upsertions);
    assert!(results.iter().all(|error| *error == ErrorCode::PolicyViolation));
    assert_eq!(cluster.image.scram_users().len(), 0);
}

#[test]
fn describe_reports_unknown_and_duplicate_users() {
    let mut cluster = TestCluster::empty();
    alter(&mut cluster, &[], &[upsertion("a", SHA_256, "p"), upsertion("b", SHA_256, "p")]);
    let expected = [
        ("a".to_owned(), ErrorCode::None, vec![SHA_256]),
        ("b".to_owned(), ErrorCode::DuplicateResource, vec![]),
        ("c".to_owned(), ErrorCode::ResourceNotFound, vec![]),
    ];
    assert_eq!(describe(&cluster, &["c", "b", "a", "b"]), expected);
}

#[test]
fn snapshot_has_the_credentials_and_nothing_prints_them() {
    let mut cluster = TestCluster::empty();
    alter(&mut cluster, &[], &[upsertion("alice", SHA_512, "hunter2")]);
    let batch = RecordBatch::pack(&cluster.image.to_records(), MetadataVersion::CURRENT);
    let mut rebuilt = ClusterImage::default();
    batch.unpack().unwrap().iter().for_each(|record| rebuilt.replay(record));
    assert_eq!(rebuilt, cluster.image);

    let served = cluster.image.redacted_cluster_records(|_| None);
    assert!(served.iter().any(|record| matches!(record, MetadataRecord::ScramCredential(_))));
    let served = RecordBatch::pack(&served, MetadataVersion::CURRENT).records.concat();
    for text in [format!("{rebuilt:?} {batch:?}"), String::from_utf8_lossy(&served).into_owned()] {
        assert!(!text.contains("hunter2") && !text.contains("pepper"), "{text}");
    }
}

#[test]
fn last_credential_takes_the_tokens_that_its_user_owns_or_requested() {
    let mut cluster = TestCluster::with_brokers(1);
    alter(&mut cluster, &[], &[upsertion("alice", SHA_256, "a"), upsertion("bob", SHA_256, "b")]);
    alter(&mut cluster, &[], &[upsertion("alice", SHA_512, "a")]);
    for (id, owner, requester) in [
        ("both", "alice", "bob"),
        ("other", "carol", "carol"),
        ("own", "alice", "carol"),
        ("requested", "carol", "alice"),
    ] {
        let token = crate::record::DelegationTokenRecord {
            token_id: id.to_owned(),
            owner: format!("User:{owner}"),
            requester: format!("User:{requester}"),
            renewers: vec!["User:alice".to_owned()],
            ..Default::default()
        };
        cluster.decide(|_, _| Decision { records: vec![token.into()], response: () });
    }

    alter(&mut cluster, &[deletion("alice", SHA_256)], &[]);
    assert_eq!(cluster.image.delegation_tokens().len(), 4);

    alter(&mut cluster, &[deletion("alice", SHA_512), deletion("bob", SHA_256)], &[]);
    let left: Vec<_> = cluster.image.delegation_tokens().map(|token| &token.token_id).collect();
    assert_eq!(left, ["other"]);
}
