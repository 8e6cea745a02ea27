//! Regression tests for the published vulnerabilities of Kafka and of its peers.
//!
//! The table covers Redpanda's unauthorized transaction APIs (CVE-2023-50976) and FindCoordinator,
//! `page` CVE-2026-41115, and `secrets` CVE-2026-33558.

use bytes::{BufMut as _, Bytes, BytesMut};
use controller::{
    VoterKey,
    message::{append::RaftAppendRequest, snapshot::RaftSnapshotRequest, vote::RaftVoteRequest},
    quorum_bootstrap::VoterIdentityRequest,
};
use protocol::{
    BrokerId, CorrelationId, ErrorCode, Offset, Request,
    acl::{
        Acl,
        Operation::{Read, Write},
        ResourceType,
    },
    api::{
        api_versions::ApiVersionsRequest,
        describe_configs::{RESOURCE_BROKER, RESOURCE_BROKER_LOGGER, RESOURCE_TOPIC},
        list_offsets::LATEST,
        metadata::MetadataRequest,
    },
    records::Compression,
};

use super::{
    requests,
    support::{errors, grant, on_topic, start},
};
use crate::{
    client::{Client, fetch_request, header, only_partition, produce_request},
    records::{batch, compressed},
    security_fixture::ADMIN,
};

/// CVE-2018-1288: a Fetch that claims to be a replica's needs ClusterAction, and Read is not enough.
/// CVE-2018-17196: a batch's flags decide which rights apply, and not the request's fields.
#[tokio::test]
async fn claims_in_a_request_do_not_replace_rights() {
    let node = start(&[]).await;
    let mut admin = node.connect().await;
    let topic = admin.create_topic("t", 1, &[]).await;
    admin.append(&topic, batch(&["value"])).await;
    let own_id = Acl::allow("User:alice", Write, ResourceType::TransactionalId, "own");
    grant(&mut admin, vec![on_topic("alice", Read, "t"), on_topic("alice", Write, "t"), own_id])
        .await;
    let mut alice = node.connect_as("alice").await;

    assert_eq!(errors(&mut alice, 17, &fetch_request(&topic, &[(0, 0)])).await, []);
    for version in [4, 14, 15, 18] {
        let data = only_partition(alice.call(version, &requests::follower_fetch(&topic)).await);
        assert_eq!(data.error_code, ErrorCode::TopicAuthorizationFailed);
        assert_eq!((data.high_watermark, data.records), (Offset(-1), Some(Bytes::new())));
    }

    let mut request = produce_request(-1, &topic, &[(0, requests::transactional_batch())]);
    for claimed in [None, Some("foreign".to_owned())] {
        request.transactional_id = claimed;
        let refused = errors(&mut alice, 11, &request).await;
        assert_eq!(refused, [ErrorCode::TransactionalIdAuthorizationFailed]);
    }
    assert_eq!(admin.list_offset(7, &topic, LATEST).await.offset, Offset(1));
}

/// CVE-2022-34917, CVE-2026-111108 and CVE-2026-111115: a count or a size in a request allocates
/// nothing that its bytes do not back, also before the login. The protocol crate's `bounded_decode`
/// measures the allocations.
#[tokio::test]
async fn huge_counts_close_only_their_connection() {
    fn starting<R: Request>(version: i16, body: &[&[u8]]) -> BytesMut {
        let mut frame = BytesMut::new();
        header::<R>(version, CorrelationId(1)).write::<R>(&mut frame);
        frame.put_slice(&body.concat());
        frame
    }
    const HUGE: &[u8] = &[0xff, 0xff, 0xff, 0xff, 0x07];
    let node = start(&["connection.failed.authentication.delay.ms=0"]).await;
    let frames = [
        // A string, a number of tagged fields, and the size of one.
        starting::<ApiVersionsRequest>(3, &[HUGE]),
        starting::<ApiVersionsRequest>(3, &[b"\x02a\x021", HUGE]),
        starting::<ApiVersionsRequest>(3, &[b"\x02a\x021\x01\x09", HUGE]),
        // An array, in both encodings.
        starting::<MetadataRequest>(1, &[&i32::MAX.to_be_bytes()]),
        starting::<MetadataRequest>(12, &[HUGE]),
    ];
    for frame in frames {
        let before_login = Client::connect(node.host().broker_port()).await;
        for mut client in [before_login, node.connect_as("alice").await] {
            client.send_frame(&frame).await;
            assert!(client.is_closed().await, "{frame:?}");
        }
    }
    node.connect().await.assert_served().await;
}

/// CVE-2023-34455 and CVE-2026-114349: decompression is bounded, with every codec.
#[tokio::test]
async fn decompression_stops_at_its_limit() {
    let node = start(&["max.decompressed.message.bytes=10000"]).await;
    let mut admin = node.connect().await;
    let topic = admin.create_topic("t", 1, &[]).await;
    let value = "x".repeat(200_000);
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let refused = admin.produce(&topic, compressed(&[&value], codec)).await;
        assert_eq!(refused.error_code, ErrorCode::InvalidRecord, "{codec:?}");
    }
    assert_eq!(admin.append(&topic, batch(&["value"])).await, Offset(0));
}

/// CVE-2026-112375: a change is authorized before it is validated.
/// CVE-2024-31141 and CVE-2025-27817 to CVE-2025-27819: a configuration from a client cannot name a
/// provider, a URL or a login module.
#[tokio::test]
async fn configuration_from_a_client_reveals_and_loads_nothing() {
    const CONTENT: &str = "content-of-the-file";
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secrets.properties");
    std::fs::write(&file, format!("key={CONTENT}")).unwrap();
    let provider = "org.apache.kafka.common.config.provider.FileConfigProvider";
    let node =
        start(&["config.providers=file", &format!("config.providers.file.class={provider}")]).await;
    let (mut admin, mut alice) = (node.connect().await, node.connect_as("alice").await);
    admin.create_topic("t", 1, &[]).await;

    let (reference, url) =
        (format!("${{file:{}:key}}", file.display()), format!("file://{}", file.display()));
    let module = "com.sun.security.auth.module.JndiLoginModule required;";
    // As in Kafka these are stored. Only the static configuration has providers, and the listener
    // has no TLS, so nothing reads them.
    let stored = [
        (RESOURCE_BROKER, "1", "config.providers", "file"),
        (RESOURCE_BROKER, "1", "config.providers.file.class", provider),
        (RESOURCE_BROKER, "1", "listener.name.broker.ssl.keystore.location", &url[7..]),
    ];
    let refused = [
        (RESOURCE_TOPIC, "t", "retention.ms", reference.as_str()),
        (RESOURCE_BROKER, "1", "log.retention.ms", reference.as_str()),
        (RESOURCE_BROKER, "1", "cordoned.log.dirs", "/no/such/directory"),
        (RESOURCE_BROKER, "1", "sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
        (RESOURCE_BROKER, "1", "listener.name.broker.plain.sasl.jaas.config", module),
        (RESOURCE_BROKER_LOGGER, "1", "root", reference.as_str()),
    ];
    for change @ (kind, name, key, value) in stored.into_iter().chain(refused) {
        let request = requests::set_config(kind, name, (key, value));
        let denied = alice.call(1, &request).await.responses.remove(0);
        let expected = match kind {
            RESOURCE_TOPIC => ErrorCode::TopicAuthorizationFailed,
            _ => ErrorCode::ClusterAuthorizationFailed,
        };
        assert_eq!((denied.error_code, denied.error_message), (expected, None), "{key}");

        let result = admin.call(1, &request).await.responses.remove(0);
        assert_eq!(result.error_code.is_none(), stored.contains(&change), "{key}: {result:?}");
        assert!(!format!("{result:?}").contains(CONTENT), "{result:?}");
    }
    let described = admin.call(4, &requests::describe_config(RESOURCE_BROKER, "1")).await;
    assert!(!format!("{described:?}").contains(CONTENT));
    assert_eq!(node.log().find_line(&[CONTENT]), None);
}

/// CVE-2026-83525: a bad snapshot, or any other bad Raft request, cannot end a controller.
#[tokio::test]
async fn impossible_raft_requests_leave_the_controller_active() {
    let node = start(&[]).await;
    let mut peer = Client::connect_as(node.host().controller_port(), ADMIN).await;
    let own = peer.call(0, &VoterIdentityRequest::default()).await;
    let (cluster_id, target) = (own.cluster_id, own.key);
    let other = VoterKey { node_id: BrokerId(2), ..target };

    let mut append = new!(RaftAppendRequest { cluster_id: cluster_id.clone(), target });
    (append.ballot.term, append.ballot.voter) = (1000, other);
    assert_eq!(errors(&mut peer, 0, &append).await, [ErrorCode::InvalidRequest], "not elected");
    append.ballot.committed = true;
    // A blank entry at term 1000 and index 1000, without the entries before it.
    let position = 1000_u64.to_be_bytes();
    let blank = [&[3, 0][..], &position, &position, &[0, 0]].concat();
    for (entry, expected) in [
        (Bytes::from(blank), ErrorCode::InvalidRequest),
        (Bytes::from_static(b"no entry"), ErrorCode::UnsupportedVersion),
    ] {
        append.entries = vec![entry];
        assert_eq!(errors(&mut peer, 0, &append).await, [expected]);
    }

    let vote =
        new!(RaftVoteRequest { cluster_id: cluster_id.clone(), target, ballot: append.ballot });
    assert_eq!(errors(&mut peer, 0, &vote).await, [ErrorCode::InvalidRequest]);

    let bytes = Bytes::from_static(b"no snapshot");
    let mut snapshot =
        new!(RaftSnapshotRequest { cluster_id, target, ballot: append.ballot, bytes, last: true });
    assert_eq!(errors(&mut peer, 0, &snapshot).await, [ErrorCode::InvalidRequest], "no position");
    let description = &mut snapshot.description;
    let last = description.last.insert(Default::default());
    (last.term, last.index) = (1000, 1000);
    description.members_since = description.last;
    description.members.configs.push(Default::default());
    description.members.configs[0].voters.push(other);
    description.members.nodes.push(Default::default());
    description.members.nodes[0].key = other;
    assert_eq!(errors(&mut peer, 0, &snapshot).await, [ErrorCode::UnsupportedVersion]);

    node.connect().await.create_topic("after", 1, &[]).await;
    node.restart().await.connect().await.create_topic("restarted", 1, &[]).await;
}
