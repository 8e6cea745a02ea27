//! SASL on the wire: the order of requests, failed logins, sessions, and the limits before a login.

use bytes::Bytes;
use protocol::{
    CorrelationId, ErrorCode, Secret,
    api::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
        },
        api_versions::ApiVersionsRequest,
        describe_configs::RESOURCE_BROKER,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        metadata::MetadataRequest,
        produce::ProduceRequest,
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::SaslHandshakeRequest,
    },
};
use sasl::{
    ClientStep, Login,
    scram::{Algorithm, salted_password},
};

use crate::{
    client::{Client, encode, frame, produce_request},
    cluster::wait_for,
    node::TestNode,
    operators::{http, open_admin_port},
    records::{batch, batch_of_size},
    security_fixture::{password_of, secured_host, start_secured},
};

const NO_DELAY: &str = "connection.failed.authentication.delay.ms=0";
const NO_TIMEOUT: &str = "ottla.sasl.login.timeout.ms=600000";

/// A connection that has not logged in.
pub(crate) async fn stranger(node: &TestNode) -> Client {
    Client::connect(node.host().broker_port()).await
}

/// Runs a whole exchange, and returns its last response.
pub(crate) async fn log_in(client: &mut Client, login: &Login) -> SaslAuthenticateResponse {
    let response = client.call(1, &handshake(login.mechanism().name())).await;
    assert_eq!(response.error_code, ErrorCode::None);
    let (mut exchange, mut auth_bytes) = sasl::Client::start(login, &[7; 24]);
    loop {
        let response = client.call(2, &SaslAuthenticateRequest { auth_bytes }).await;
        if response.error_code != ErrorCode::None {
            return response;
        }
        match exchange.step(response.auth_bytes.expose()).unwrap() {
            ClientStep::Send(token) => auth_bytes = token,
            ClientStep::Done => return response,
        }
    }
}

pub(crate) fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.to_owned() }
}

fn plain(user: &str, password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: Secret::new(format!("\0{user}\0{password}").into()) }
}

/// Sets or deletes the SCRAM-SHA-256 password of `dave`.
async fn alter_dave(node: &TestNode, password: Option<&str>) {
    let (name, mechanism, salt) = ("dave".to_owned(), 1, Bytes::from_static(b"a salt for dave"));
    let mut request = AlterUserScramCredentialsRequest::default();
    match password {
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
        Some(password) => request.upsertions.push(ScramCredentialUpsertion {
            salted_password: salted_password(Algorithm::Sha256, password.as_bytes(), &salt, 4096),
            name,
            mechanism,
            iterations: 4096,
            salt,
        }),
    }
    let response = node.connect().await.call(0, &request).await;
    assert_eq!(response.results[0].error_code, ErrorCode::None);
}

async fn wait_for_login(node: &TestNode, login: &Login, expected: ErrorCode) -> Client {
    wait_for("the login has the expected result", async || {
        let mut client = stranger(node).await;
        (log_in(&mut client, login).await.error_code == expected).then_some(client)
    })
    .await
}

#[tokio::test]
async fn requests_before_a_login_get_kafkas_errors() {
    let node = start_secured(&[NO_DELAY]).await;
    for port in [node.host().broker_port(), node.host().controller_port()] {
        let mut client = Client::connect(port).await;
        let response = client.call(1, &handshake("GSSAPI")).await;
        assert_eq!(response.error_code, ErrorCode::UnsupportedSaslMechanism);
        assert_eq!(response.mechanisms[0], "PLAIN");
        assert!(client.is_closed().await);
    }

    let mut client = stranger(&node).await;
    let response = client.call(2, &plain("alice", &password_of("alice"))).await;
    assert_eq!(response.error_code, ErrorCode::IllegalSaslState);
    assert!(client.is_closed().await);

    for is_selected in [false, true] {
        let mut client = stranger(&node).await;
        if is_selected {
            client.call(1, &handshake("PLAIN")).await;
        }
        client.send(12, &MetadataRequest::default()).await;
        assert!(client.is_closed().await);
    }
    node.log().wait_for_line(&["authentication failed", "Metadata request before SASL"]).await;

    // A client that is newer than the node repeats ApiVersions with a lower version.
    let mut client = stranger(&node).await;
    client.send_frame(&[0, 18, 0, 99, 0, 0, 0, 1, 255, 255, 0]).await;
    client.receive::<ApiVersionsRequest>(0, CorrelationId(1)).await;
    client.call(0, &ApiVersionsRequest::default()).await;
    assert_eq!(client.try_log_in("alice", &password_of("alice")).await.session_lifetime_ms, 0);
    let again = client.call(1, &handshake("PLAIN")).await;
    assert_eq!(again.error_code, ErrorCode::IllegalSaslState);
    client.assert_served().await;
}

#[tokio::test]
async fn a_plaintext_listener_refuses_sasl_and_stays_open() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    for version in 0..=1 {
        let response = client.call(version, &handshake("PLAIN")).await;
        assert_eq!(response.error_code, ErrorCode::IllegalSaslState);
    }
    for version in 0..=2 {
        let response = client.call(version, &plain("a", "b")).await;
        assert_eq!(response.error_code, ErrorCode::IllegalSaslState);
    }
    client.assert_served().await;
}

/// CVE-2026-33558: the log has the user and the reason of a failure, and no password.
#[tokio::test]
async fn failed_logins_look_alike_to_the_client_and_are_audited() {
    let mut host = secured_host(&[NO_DELAY]);
    let admin_port = open_admin_port(&mut host);
    let node = host.start().await;
    let mut responses = Vec::new();
    for user in ["alice", "mallory"] {
        let mut client = stranger(&node).await;
        responses.push(client.try_log_in(user, "hunter2").await);
        assert!(client.is_closed().await);
    }
    assert_eq!(responses[0].error_code, ErrorCode::SaslAuthenticationFailed);
    assert_eq!(responses[0], responses[1]);
    node.log().wait_for_line(&["User:alice", "127.0.0.1", "PLAIN", "wrong password"]).await;
    node.log().wait_for_line(&["User:mallory", "unknown user"]).await;
    assert_eq!(node.log().find_line(&["hunter2"]), None);
    assert_eq!(node.log().find_line(&["-secret"]), None);
    let metrics = http(admin_port, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert!(metrics.contains("_failed_authentication_total{listener=\"BROKER\"} 2"), "{metrics}");
}

#[tokio::test]
async fn tokens_are_bare_after_a_handshake_of_version_0() {
    let node = start_secured(&[NO_DELAY]).await;
    for (password, expected) in [("wrong", None), (&*password_of("bob"), Some(Bytes::new()))] {
        let mut client = stranger(&node).await;
        assert_eq!(client.call(0, &handshake("PLAIN")).await.error_code, ErrorCode::None);
        client.send_frame(plain("bob", password).auth_bytes.expose()).await;
        assert_eq!(client.receive_frame().await, expected);
        if expected.is_some() {
            client.assert_served().await;
        }
    }
}

#[tokio::test]
async fn a_new_password_fails_the_next_reauthentication_but_ends_no_session() {
    let node = start_secured(&[NO_DELAY, "connections.max.reauth.ms=600000"]).await;
    let dave = Login::scram(Algorithm::Sha256, "dave", "pencil");
    alter_dave(&node, Some("pencil")).await;
    let mut session = wait_for_login(&node, &dave, ErrorCode::None).await;
    assert_eq!(log_in(&mut session, &dave).await.session_lifetime_ms, 600_000);

    alter_dave(&node, Some("pen")).await;
    wait_for_login(&node, &dave, ErrorCode::SaslAuthenticationFailed).await;
    session.assert_served().await;
    assert_eq!(log_in(&mut session, &dave).await.error_code, ErrorCode::SaslAuthenticationFailed);
    assert!(session.is_closed().await);
}

#[tokio::test]
async fn deleting_a_user_ends_its_parked_fetch_its_tokens_and_their_sessions() {
    let node = start_secured(&[NO_DELAY, "delegation.token.secret.key=key"]).await;
    let topic = node.connect().await.create_topic("t", 1, &[]).await;
    let dave = Login::scram(Algorithm::Sha256, "dave", "pencil");
    alter_dave(&node, Some("pencil")).await;

    let mut parked = wait_for_login(&node, &dave, ErrorCode::None).await;
    let fetch = crate::client::fetch_request(&topic, &[(0, 0)]);
    let fetch = protocol::api::fetch::FetchRequest { min_bytes: 1, max_wait_ms: 600_000, ..fetch };
    parked.send(12, &fetch).await;

    let cluster = node.cluster_with(client::Sasl::scram_sha_256("dave", "pencil")).await.unwrap();
    let admin = client::Admin::new(cluster);
    let new_token = client::admin::NewDelegationToken::default();
    let token = admin.create_delegation_token(&new_token).await.unwrap();
    let by_token =
        client::Sasl::delegation_token(client::Scram::Sha256, &token.id, token.hmac.expose());
    let holder = node.cluster_with(by_token.clone()).await.unwrap().any().await.unwrap();
    let mut bystander = node.connect_as("alice").await;

    // A user that deletes itself still gets that response.
    admin.delete_scram_credential("dave", protocol::ScramMechanism::Sha256).await.unwrap();

    assert!(parked.is_closed().await);
    let request = MetadataRequest::default();
    assert!(holder.call(&request).await.is_err());
    assert!(!crate::scram_users::accepts(&node, by_token).await);
    bystander.assert_served().await;
}

#[tokio::test]
async fn a_reauthentication_keeps_the_order_of_responses_and_the_principal() {
    let node = start_secured(&[NO_DELAY, "connections.max.reauth.ms=600000"]).await;
    let mut client = node.connect_as("alice").await;
    let topic = client.create_topic("t", 1, &[("flush.messages", "1")]).await;
    let produce = produce_request(-1, &topic, &[(0, batch(&["a"]))]);
    for (user, expected) in
        [("alice", ErrorCode::None), ("bob", ErrorCode::SaslAuthenticationFailed)]
    {
        let produced = client.send(13, &produce).await;
        let selected = client.send(1, &handshake("PLAIN")).await;
        let renewed = client.send(2, &plain(user, &password_of(user))).await;
        let response = client.receive::<ProduceRequest>(13, produced).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
        client.receive::<SaslHandshakeRequest>(1, selected).await;
        assert_eq!(
            client.receive::<SaslAuthenticateRequest>(2, renewed).await.error_code,
            expected
        );
    }
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn an_expired_session_and_a_missing_login_close_their_connections() {
    let node = start_secured(&[
        "listener.name.broker.connections.max.reauth.ms=100",
        "ottla.sasl.login.timeout.ms=1000",
    ])
    .await;
    let mut silent = stranger(&node).await;
    let mut client = node.connect_as("alice").await;
    wait_for("the session has expired", async || {
        client.send(12, &MetadataRequest::default()).await;
        client.is_closed().await.then_some(())
    })
    .await;
    node.log().wait_for_line(&["Metadata request after the SASL session expired"]).await;
    assert!(silent.is_closed().await);
    node.log().wait_for_line(&["authentication failed", "ottla.sasl.login.timeout.ms"]).await;
}

/// A frame that is sent behind a login gets the large limit only if the login succeeds.
#[tokio::test]
async fn pipelined_frames_do_not_bypass_the_limit_before_a_login() {
    let node = start_secured(&[NO_DELAY, "sasl.server.max.receive.size=1000"]).await;
    let topic = node.connect().await.create_topic("t", 1, &[]).await;
    let id = CorrelationId(1);
    let selection = frame(&encode(1, id, &handshake("PLAIN")));
    let login = |password: &str| frame(&encode(2, id, &plain("alice", password)));
    let produce = frame(&encode(13, id, &produce_request(1, &topic, &[(0, batch_of_size(2000))])));

    // Only the length is sent: the node must refuse it without waiting for the body.
    let mut client = stranger(&node).await;
    client.send_bytes(&[&selection, &produce[..4]].concat()).await;
    client.receive::<SaslHandshakeRequest>(1, id).await;
    assert!(client.is_closed().await);
    node.log().wait_for_line(&["authentication failed", "sasl.server.max.receive.size"]).await;

    let mut client = stranger(&node).await;
    client.send_bytes(&[&selection[..], &login("wrong"), &produce].concat()).await;
    while !client.is_closed().await {}

    let mut client = stranger(&node).await;
    client.send_bytes(&[selection, login(&password_of("alice")), produce].concat()).await;
    client.receive::<SaslHandshakeRequest>(1, id).await;
    client.receive::<SaslAuthenticateRequest>(2, id).await;
    let response = client.receive::<ProduceRequest>(13, id).await;
    assert_eq!(response.responses[0].partition_responses[0].base_offset.0, 0);
}

/// CVE-2022-34917, CVE-2026-111108, CVE-2026-111115: a client that had not logged in could make the
/// broker allocate without limit.
#[tokio::test]
async fn connections_without_a_login_take_no_memory_from_the_others() {
    let memory = ["queued.max.request.bytes=1048576", "socket.request.max.bytes=1048576"];
    let node = start_secured(&[NO_TIMEOUT, memory[0], memory[1]]).await;
    // Together they exceed both the request memory and the memory for logins.
    let mut stalled = Vec::new();
    for _ in 0..300 {
        let mut client = stranger(&node).await;
        client.send_bytes(&(500_i32 << 10).to_be_bytes()).await;
        stalled.push(client);
    }
    // A token of 2 GiB and 2^32 - 1 tagged fields, each in a frame of a few bytes.
    for request in [
        &[0, 36, 0, 0, 0, 0, 0, 1, 255, 255, 127, 255, 255, 255][..],
        &[0, 18, 0, 3, 0, 0, 0, 1, 255, 255, 255, 255, 255, 255, 15],
    ] {
        let mut client = stranger(&node).await;
        client.send_frame(request).await;
        assert!(client.is_closed().await);
    }
    let mut client = node.connect_as("alice").await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch_of_size(900 << 10)).await;
}

/// CVE-2024-31141, CVE-2025-27817, CVE-2025-27818, CVE-2025-27819: a request could make a broker
/// read a file, call a URL or load a login module.
#[tokio::test]
async fn no_sasl_key_can_be_set_over_the_wire() {
    let node = start_secured(&[]).await;
    let mut client = node.connect().await;
    for (name, value) in [
        ("sasl.jaas.config", "com.example.Module required password=hunter2;"),
        ("listener.name.broker.plain.sasl.jaas.config", "com.example.Module required p=hunter2;"),
        ("listener.name.broker.sasl.oauthbearer.jwks.endpoint.url", "file:/hunter2"),
        ("listener.name.broker.sasl.enabled.mechanisms", "PLAIN"),
    ] {
        for broker in ["", "1"] {
            let (name, value) = (name.to_owned(), Some(value.to_owned()));
            let resources = vec![AlterConfigsResource {
                resource_type: RESOURCE_BROKER,
                resource_name: broker.to_owned(),
                configs: vec![AlterableConfig { name, config_operation: SET, value }],
            }];
            let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
            let result = client.call(1, &request).await.responses.remove(0);
            assert_eq!(result.error_code, ErrorCode::InvalidConfig, "{request:?}");
            assert!(!result.error_message.unwrap().contains("hunter2"));
        }
    }
}
