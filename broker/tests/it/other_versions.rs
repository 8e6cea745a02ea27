//! Mixed-version clusters: nodes negotiate a common version, or report the incompatibility.

use std::{io, sync::Arc};

use broker::InitialControllers;
use bytes::{Bytes, BytesMut};
use client::net::{Listener, Net, Stream, Tcp};
use controller::metadata_poll::MetadataPollResponse;
use futures_util::future::BoxFuture;
use metadata::MetadataVersion;
use protocol::{
    ApiKey, BrokerId, ErrorCode, Message, Reader, Uuid,
    api::{
        api_versions::{ApiVersion, ApiVersionsResponse},
        broker_registration::{
            BrokerRegistrationRequest, BrokerRegistrationResponse, Feature, Listener as Listening,
        },
    },
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use crate::{
    client::{Client, Topic, frame},
    cluster::{
        self, CLUSTER_ID, active_controller, create_on, produce, produce_until_acknowledged,
        wait_for_brokers, wait_for_isr,
    },
    node::{Host, TestNode},
};

/// Rewrites a peer's ApiVersions response.
type VersionRewrite = fn(&mut ApiVersionsResponse);

/// A network on which one peer appears to run a different version.
#[derive(Clone, Copy, Debug)]
struct MixedVersionNet {
    /// The peer's broker port.
    port: u16,
    change: VersionRewrite,
}

impl Net for MixedVersionNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Tcp.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        if port != self.port {
            return Tcp.connect(host, port);
        }
        let (connecting, change) = (Tcp.connect(host, port), self.change);
        Box::pin(async move {
            let peer = connecting.await?;
            let (near, far) = tokio::io::duplex(1 << 16);
            tokio::spawn(relay(far, peer, change));
            Ok(Box::new(near) as Stream)
        })
    }
}

/// Proxies a connection, applying `change` to the first response, which is ApiVersions.
async fn relay(
    mut near: impl AsyncRead + AsyncWrite + Unpin,
    mut peer: impl AsyncRead + AsyncWrite + Unpin,
    change: VersionRewrite,
) -> io::Result<()> {
    let request = read_frame(&mut near).await?;
    let version = i16::from_be_bytes([request[2], request[3]]);
    peer.write_all(&frame(&request)).await?;
    let response = read_frame(&mut peer).await?;
    // An ApiVersions response header is only the correlation id, at every version.
    let (id, body) = (response.slice(..4), response.slice(4..));
    let mut versions = ApiVersionsResponse::read(&mut Reader::new(body), version).unwrap();
    change(&mut versions);
    near.write_all(&frame(&with_header(&id, version, &versions))).await?;
    tokio::io::copy_bidirectional(&mut near, &mut peer).await.map(drop)
}

async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let length = stream.read_i32().await?;
    let mut content = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut content).await?;
    Ok(content.into())
}

fn with_header(id: &[u8], version: i16, message: &impl Message) -> BytesMut {
    let mut content = BytesMut::from(id);
    message.write(version, &mut content);
    content
}

fn limit_fetch_version(versions: &mut ApiVersionsResponse, max_version: i16) {
    let fetch = versions.api_keys.iter_mut().find(|range| range.api_key == ApiKey::Fetch as i16);
    fetch.unwrap().max_version = max_version;
}

/// Starts three nodes. Nodes 1 and 3 see the API versions of node 2 rewritten by `change`.
async fn start_mixed_cluster(change: VersionRewrite) -> (Vec<TestNode>, Topic) {
    let mut hosts = cluster::formatted_hosts(&["replica.lag.time.max.ms=3000"]);
    let port = hosts[1].broker_port();
    for host in [0, 2] {
        let net = MixedVersionNet { port, change };
        hosts[host].override_env(move |env| env.net = Arc::new(net));
    }
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let replicas: [&[i32]; 2] = [&[1, 2, 3], &[2, 3, 1]];
    let topic = create_on(&nodes[0], "t", &replicas, &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "first").await;
    (nodes, topic)
}

#[tokio::test]
async fn leader_too_old_to_follow_is_logged_and_cannot_commit() {
    // Fetch v12 has neither topic ids nor the follower's broker epoch.
    let (nodes, topic) = start_mixed_cluster(|versions| limit_fetch_version(versions, 12)).await;
    let old = format!("127.0.0.1:{}", nodes[1].host().broker_port());
    let words = ["WARN", "replica fetch failed", "leader=2", &old, "serves no version of Fetch"];
    for follower in [&nodes[0], &nodes[2]] {
        follower.log().wait_for_line(&words).await;
    }
    wait_for_isr(&nodes[1], &topic, 1, &[2]).await;
    let time = std::time::Duration::from_secs(1);
    let response = produce(&nodes[1], &topic, 1, "alone", time).await;
    assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas);
    // Broker 2 still follows the other leaders, whose partitions are unaffected.
    produce_until_acknowledged(&nodes[0], &topic, 0, "served").await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 3]).await;
}

#[tokio::test]
async fn followers_negotiate_a_version_with_older_and_newer_leaders() {
    let older: VersionRewrite = |versions| limit_fetch_version(versions, 15);
    let newer: VersionRewrite = |versions| {
        versions.api_keys.iter_mut().for_each(|range| range.max_version += 10);
        versions.api_keys.push(ApiVersion { api_key: 999, min_version: 0, max_version: 7 });
    };
    for change in [older, newer] {
        let (nodes, topic) = start_mixed_cluster(change).await;
        for value in ["a", "b", "c"] {
            produce_until_acknowledged(&nodes[1], &topic, 1, value).await;
        }
        wait_for_isr(&nodes[0], &topic, 1, &[1, 2, 3]).await;
    }
}

fn registration(id: i32, features: Vec<Feature>) -> BrokerRegistrationRequest {
    let listener =
        Listening { name: "PLAINTEXT".into(), host: "127.0.0.1".into(), ..Default::default() };
    BrokerRegistrationRequest {
        broker_id: BrokerId(id),
        cluster_id: CLUSTER_ID.into(),
        incarnation_id: Uuid([9; 16]),
        listeners: vec![listener],
        features,
        log_dirs: vec![Uuid([8; 16])],
        ..BrokerRegistrationRequest::default()
    }
}

#[tokio::test]
async fn broker_without_the_finalized_metadata_version_is_rejected() {
    let nodes = cluster::start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap() - 1;
    let latest = MetadataVersion::CURRENT.level();
    let up_to = |name: &str, max_supported_version| Feature {
        name: name.to_owned(),
        min_supported_version: 0,
        max_supported_version,
    };
    let range = |min_supported_version, max_supported_version| Feature {
        name: MetadataVersion::FEATURE.to_owned(),
        min_supported_version,
        max_supported_version,
    };
    let mut controller = Client::connect(nodes[active].host().controller_port()).await;
    // A broker that is too old, one that is too new, one without transactions, and one that reports
    // no features.
    let with_others = |range| {
        vec![
            up_to("group.version", 1),
            range,
            up_to("share.version", 2),
            up_to("streams.version", 1),
            up_to("transaction.version", 2),
        ]
    };
    for features in [
        with_others(range(1, latest - 1)),
        with_others(range(latest + 1, latest + 5)),
        vec![up_to("group.version", 1), range(1, latest)],
        vec![],
    ] {
        let response = controller.call(4, &registration(42, features)).await;
        assert_eq!(response.error_code, ErrorCode::UnsupportedVersion);
    }
    let finalized = format!(
        "finalized=\"group.version=1, metadata.version={latest}, share.version=2, \
             streams.version=1, transaction.version=2\""
    );
    let words = ["WARN", "broker=42", "broker registration rejected", &finalized];
    nodes[active].log().wait_for_line(&words).await;
    // A newer broker that still supports the finalized level is accepted.
    let response = controller.call(4, &registration(42, with_others(range(1, latest + 5)))).await;
    assert_eq!(response.error_code, ErrorCode::None);
    wait_for_brokers(&nodes[1], &[1, 2, 3]).await;
}

/// Returns a fake controller's response for an API key and version, without the correlation id.
type Responder = fn(ApiKey, i16) -> Option<BytesMut>;

/// Runs a controller that serves ApiVersions itself and passes other requests to `responder`.
async fn fake_controller(listener: TcpListener, responder: Responder) -> io::Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            loop {
                let request = read_frame(&mut stream).await?;
                respond(&mut stream, &request, responder).await?;
            }
            #[allow(unreachable_code)] // Fixes the return type of the async block.
            io::Result::Ok(())
        });
    }
}

async fn respond(stream: &mut TcpStream, request: &[u8], responder: Responder) -> io::Result<()> {
    let key = i16::from_be_bytes([request[0], request[1]]);
    let version = i16::from_be_bytes([request[2], request[3]]);
    let id = &request[4..8];
    let served = [(ApiKey::BrokerRegistration, 4), (ApiKey::MetadataPoll, 1)];
    let response = match served.into_iter().find(|(served, _)| *served as i16 == key) {
        Some((key, _)) => responder(key, version),
        None => {
            let range = |(key, max_version)| ApiVersion {
                api_key: key as i16,
                min_version: 0,
                max_version,
            };
            let versions =
                ApiVersionsResponse { api_keys: served.map(range).into(), ..Default::default() };
            Some(with_header(&[], version, &versions))
        }
    };
    let Some(response) = response else { return Ok(()) };
    stream.write_all(&frame(&[id, &response].concat())).await
}

/// The empty tagged fields that follow the correlation id in a flexible header.
const NO_TAGS: &[u8] = &[0];

/// Starts a broker against a fake controller, and returns its start error.
async fn start_error_with(responder: Responder) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let controller = listener.local_addr().unwrap();
    let serving = tokio::spawn(fake_controller(listener, responder));
    let mut host = Host::new(&["process.roles=broker", "node.id=11"]);
    host.set(&format!("controller.quorum.bootstrap.servers={controller}"));
    host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
    host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    let line = host.start_error().await;
    serving.abort();
    line
}

#[tokio::test]
async fn broker_rejected_for_its_version_reports_its_feature_ranges() {
    let line = start_error_with(|key, version| {
        let error_code = ErrorCode::UnsupportedVersion;
        let refusal = BrokerRegistrationResponse { error_code, ..Default::default() };
        (key == ApiKey::BrokerRegistration).then(|| with_header(NO_TAGS, version, &refusal))
    })
    .await;
    let (min, latest) = (MetadataVersion::PREVIOUS, MetadataVersion::CURRENT);
    let expected = format!(
        "the controller refuses to register this broker: the cluster has finalized features that \
         this version of ottla lacks: it supports group.version 0 to 1, metadata.version {min} to \
         {latest}, share.version 0 to 2, streams.version 0 to 1, transaction.version 0 to 2"
    );
    assert!(line.starts_with(&expected), "{line}");
}

#[tokio::test]
async fn broker_that_cannot_decode_the_metadata_does_not_start() {
    let line = start_error_with(|key, version| {
        // A record of an unknown type.
        let snapshot = Some(Bytes::from_static(&[0x7f; 8]));
        let poll_response = MetadataPollResponse { index: 7, snapshot, ..Default::default() };
        (key == ApiKey::MetadataPoll).then(|| with_header(NO_TAGS, version, &poll_response))
    })
    .await;
    assert!(
        line.starts_with("this version of ottla can't read the cluster's metadata: "),
        "{line}"
    );
}
