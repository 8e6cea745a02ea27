//! No secret appears in a response that is not meant for it, or in the log at any level.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use client::{Sasl, Scram};
use protocol::{
    Secret,
    api::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
        },
        create_delegation_token::CreateDelegationTokenRequest,
        describe_configs::RESOURCE_BROKER,
        describe_metadata::DescribeMetadataRequest,
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
    },
};
use sasl::scram::{Algorithm, Credential, salted_password};
use tls::generate::Authority;

use super::{
    admin_port::get,
    requests,
    support::{host, succeed},
};
use crate::{
    client::Client,
    node::{Host, free_port},
    operators::open_admin_port,
    security_fixture::{ADMIN, NODE, password_of},
};

const TOKEN_KEY: &str = "hidden-token-key";
const DYNAMIC_VALUE: &str = "hidden-dynamic-value";
const SCRAM_PASSWORD: &str = "hidden-scram-password";
const WRONG_PASSWORD: &str = "hidden-wrong-password";

/// The ways in which `Debug`, `Display` or an encoding would show the bytes.
fn spellings(secret: &[u8]) -> [String; 4] {
    let debug = format!("{:?}", Bytes::copy_from_slice(secret));
    let hex: Vec<_> = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    [
        debug[2..debug.len() - 1].to_owned(),
        format!("{secret:?}").replace(['[', ']'], ""),
        hex.concat(),
        STANDARD.encode(secret),
    ]
}

/// Adds a TLS listener with an inline private key. Returns a line of that key.
fn add_tls_listener(host: &mut Host) -> String {
    let authority = Authority::new("test").unwrap();
    let issued = authority.issue("CN=node", &["127.0.0.1"]).unwrap();
    let (broker, controller) = (host.broker_port(), host.controller_port());
    for setting in [
        format!(
            "listeners=BROKER://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller},\
             SSL://127.0.0.1:{}",
            free_port()
        ),
        "listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,SSL:SSL"
            .to_owned(),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
        format!("listener.name.ssl.ssl.keystore.key={}", issued.key_pem.expose()),
    ] {
        host.set(&setting);
    }
    issued.key_pem.expose().lines().nth(1).unwrap().to_owned()
}

/// CVE-2026-33558.
#[tokio::test]
async fn no_secret_is_in_descriptions_errors_or_the_trace_log() {
    let mut host = host(&[&format!("delegation.token.secret.key={TOKEN_KEY}")]);
    host.log().trace_everything();
    let (port, private_key) = (open_admin_port(&mut host), add_tls_listener(&mut host));
    let node = host.start().await;
    let (mut admin, mut shown) = (node.connect().await, Vec::new());

    let mut intruder = Client::connect(node.host().broker_port()).await;
    shown.push(format!("{:?}", intruder.try_log_in("alice", WRONG_PASSWORD).await));

    let (algorithm, salt) = (Algorithm::Sha256, Bytes::from_static(b"salt"));
    let salted = salted_password(algorithm, SCRAM_PASSWORD.as_bytes(), &salt, 4096);
    let credential =
        Credential::from_salted_password(algorithm, salted.expose(), salt.clone(), 4096);
    let upsertion = ScramCredentialUpsertion {
        name: "dave".to_owned(),
        mechanism: algorithm.code(),
        iterations: 4096,
        salt,
        salted_password: salted.clone(),
    };
    succeed(&mut admin, 0, &new!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] }))
        .await;
    let token = new!(CreateDelegationTokenRequest { max_lifetime_ms: -1 });
    let token = succeed(&mut admin, 3, &token).await;
    shown.push(format!("{token:?}"));
    let hmac = token.hmac;
    for (login, is_valid) in [
        (Sasl::scram_sha_256("dave", SCRAM_PASSWORD), true),
        (Sasl::scram_sha_256("dave", WRONG_PASSWORD), false),
        (
            Sasl::delegation_token(Scram::Sha256, token.token_id, STANDARD.encode(hmac.expose())),
            true,
        ),
    ] {
        let connected = node.cluster_with(login.clone()).await;
        assert_eq!(connected.is_ok(), is_valid, "{connected:?}");
        shown.push(format!("{login:?} {connected:?}"));
    }
    let renewal = RenewDelegationTokenRequest { hmac: hmac.clone(), renew_period_ms: 60_000 };
    shown.push(format!("{:?}", node.connect_as("alice").await.call(2, &renewal).await));

    // The first is stored, as Kafka stores any unknown key. The others are refused, or hidden.
    for key in [
        "plugin.password",
        "ssl.key.password",
        "listener.name.ssl.ssl.key.password",
        "listener.name.ssl.ssl.keystore.key",
        "sasl.jaas.config",
        "delegation.token.secret.key",
    ] {
        let request = requests::set_config(RESOURCE_BROKER, "1", (key, DYNAMIC_VALUE));
        shown.push(format!("{request:?} {:?}", admin.call(1, &request).await));
    }
    let configs = admin.call(4, &requests::describe_config(RESOURCE_BROKER, "1")).await;
    assert!(configs.results[0].configs.iter().any(|it| it.name == "plugin.password"));
    shown.push(format!("{configs:?}"));
    shown.push(format!("{:?}", admin.call(0, &DescribeMetadataRequest::default()).await));
    shown.push(format!(
        "{:?}",
        admin.call(0, &DescribeUserScramCredentialsRequest::default()).await
    ));
    for password in [SCRAM_PASSWORD, WRONG_PASSWORD] {
        shown.push(get(port, "/api/node", Some(("dave", password))).await.1);
    }
    shown.push(get(port, "/metrics", Some((ADMIN, &password_of(ADMIN)))).await.1);
    shown.push(format!("{:?}", node.node()));

    // A restart replays the records, and a shutdown has lines of its own.
    let log = node.restart().await.stop().await.log().to_string();
    assert!(log.contains("DEBUG") && log.contains("authentication failed"));
    shown.push(log);

    let texts = [TOKEN_KEY, DYNAMIC_VALUE, SCRAM_PASSWORD, WRONG_PASSWORD].map(str::to_owned);
    let texts = texts.into_iter().chain([ADMIN, NODE, "alice", "bob"].map(password_of));
    let texts = texts.chain([format!("dave:{SCRAM_PASSWORD}"), private_key]);
    let keys = [salted, hmac, credential.stored_key, credential.server_key];
    let secrets = texts.map(|text| Secret::new(Bytes::from(text))).chain(keys);
    let mut leaks = Vec::new();
    for spelling in secrets.flat_map(|secret| spellings(secret.expose())) {
        for (before, _) in shown.iter().filter_map(|text| text.split_once(&spelling)) {
            let context = &before.as_bytes()[before.len().saturating_sub(300)..];
            leaks.push(format!("{spelling} follows {}", String::from_utf8_lossy(context)));
        }
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
}
