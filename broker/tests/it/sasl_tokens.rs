//! OAUTHBEARER against an identity provider's JWKS, from a file or from a server on loopback.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};

use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use protocol::{
    ErrorCode,
    api::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
};
use sasl::{Login, oauthbearer::Extensions};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use crate::{
    cluster::wait_for,
    node::{Host, TestNode},
    records::now,
    sasl_logins::{handshake, log_in, stranger},
    security_fixture::secured_host,
};

const REFUSED: ErrorCode = ErrorCode::SaslAuthenticationFailed;

/// An Ed25519 key: the PKCS#8 prefix of RFC 8410, and a seed.
fn key(seed: u8) -> EncodingKey {
    let prefix = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    EncodingKey::from_ed_der(&[&prefix[..], &[seed; 32]].concat())
}

fn jwks(seeds: &[u8]) -> String {
    let keys = seeds.iter().map(|seed| {
        let mut jwk = Jwk::from_encoding_key(&key(*seed), Algorithm::EdDSA).unwrap();
        jwk.common.key_id = Some(seed.to_string());
        jwk
    });
    json!({"keys": keys.collect::<Vec<_>>()}).to_string()
}

/// A token that is valid for an hour.
fn token(seed: u8, audience: &str) -> String {
    let mut header = Header::new(Algorithm::EdDSA);
    header.kid = Some(seed.to_string());
    let claims =
        json!({"sub": "erin", "iss": "idp", "aud": audience, "exp": now().0 / 1000 + 3600});
    jsonwebtoken::encode(&header, &claims, &key(seed)).unwrap()
}

fn host(url: &str) -> Host {
    secured_host(&[
        "listener.name.broker.sasl.enabled.mechanisms=PLAIN,OAUTHBEARER",
        &format!("listener.name.broker.oauthbearer.sasl.oauthbearer.jwks.endpoint.url={url}"),
        "sasl.oauthbearer.expected.issuer=idp",
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=10",
        "connection.failed.authentication.delay.ms=0",
    ])
}

async fn present(node: &TestNode, token: &str) -> SaslAuthenticateResponse {
    let login = Login::oauth_bearer(token, &Extensions::new()).unwrap();
    log_in(&mut stranger(node).await, &login).await
}

/// Clients retry a closed connection, but not a refused login.
async fn assert_login_is_dropped(node: &TestNode, token: &str) {
    let login = Login::oauth_bearer(token, &Extensions::new()).unwrap();
    let (mut client, (_, auth_bytes)) =
        (stranger(node).await, sasl::Client::start(&login, &[7; 24]));
    client.call(1, &handshake("OAUTHBEARER")).await;
    client.send(2, &SaslAuthenticateRequest { auth_bytes }).await;
    assert!(client.is_closed().await);
}

/// An identity provider. Its task ends with the test's runtime.
#[derive(Default)]
struct Provider {
    document: Mutex<String>,
    requests: AtomicUsize,
}

impl Provider {
    /// Returns the provider and the URL of its JWKS.
    async fn start(document: String, acceptor: Option<tls::Acceptor>) -> (Arc<Self>, String) {
        let provider = Arc::new(Self { document: Mutex::new(document), ..Self::default() });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if acceptor.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/jwks", listener.local_addr().unwrap());
        let serving = Arc::clone(&provider);
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let Some(acceptor) = &acceptor else {
                    serving.respond(stream).await;
                    continue;
                };
                if let Ok(accepted) = acceptor.accept(stream).await {
                    serving.respond(accepted.stream).await;
                }
            }
        });
        (provider, url)
    }

    async fn respond(&self, stream: impl AsyncRead + AsyncWrite + Unpin) {
        let mut lines = BufReader::new(stream).lines();
        while lines.next_line().await.is_ok_and(|line| line.is_some_and(|it| !it.is_empty())) {}
        self.requests.fetch_add(1, Ordering::SeqCst);
        let body = self.document.lock().unwrap().clone();
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        // The node closes the connection early if the response is too large.
        let _ = lines.get_mut().write_all(response.as_bytes()).await;
        let _ = lines.get_mut().shutdown().await;
    }

    fn publish(&self, document: String) {
        *self.document.lock().unwrap() = document;
    }
}

/// CVE-2026-33557, CVE-2026-110952: signature and audience are checked on a running node.
#[tokio::test]
async fn only_a_signed_token_for_this_cluster_logs_in() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("jwks.json");
    std::fs::write(&path, jwks(&[1])).unwrap();
    let node = host(&format!("file:{}", path.display())).start().await;
    let valid = token(1, "kafka");
    let response = present(&node, &valid).await;
    assert_eq!(response.error_code, ErrorCode::None);
    assert!((1..=3_600_000).contains(&response.session_lifetime_ms));

    let claims = valid.split('.').nth(1).unwrap();
    // The header is {"alg":"none"}.
    for invalid in [format!("eyJhbGciOiJub25lIn0.{claims}."), token(2, "kafka"), token(1, "other")]
    {
        let response = present(&node, &invalid).await;
        assert_eq!(response.error_code, REFUSED);
        assert_eq!(response.error_message.unwrap(), r#"{"status":"invalid_token"}"#);
    }
    node.log().wait_for_line(&["User:erin", "OAUTHBEARER", "expected.audience"]).await;
    assert_eq!(node.log().find_line(&["eyJ"]), None);
}

/// CVE-2026-110985: no keys, no login.
#[tokio::test]
async fn node_starts_during_an_outage_and_refuses_tokens_until_it_has_keys() {
    let (provider, url) = Provider::start(" ".repeat(2 << 20) + &jwks(&[1]), None).await;
    let (node, token) = (host(&url).start().await, token(1, "kafka"));
    node.log().wait_for_line(&["waiting for the JWKS", "limit"]).await;
    assert_login_is_dropped(&node, &token).await;
    provider.publish("<html>".to_owned());
    node.log().wait_for_line(&["waiting for the JWKS", "not a JSON object"]).await;
    provider.publish(jwks(&[1]));
    node.log().wait_for_line(&["JWKS loaded"]).await;
    assert_eq!(present(&node, &token).await.error_code, ErrorCode::None);
    node.kill().await;
}

#[tokio::test]
async fn jwks_file_without_signing_keys_stops_the_start() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, jwks(&[])).unwrap();
    let error = host(&format!("file:{}", file.path().display())).start_error().await;
    assert!(error.contains("jwks.endpoint.url: the JWKS has no key that can verify"), "{error}");
    assert!(host("file:/no/such/file").start_error().await.contains("/no/such/file"));
}

#[tokio::test]
async fn an_unknown_key_causes_one_fetch_and_a_new_key_works_at_once() {
    let (provider, url) = Provider::start(jwks(&[1]), None).await;
    let node = host(&url).start().await;
    provider.publish(jwks(&[1, 2]));
    assert_eq!(present(&node, &token(2, "kafka")).await.error_code, ErrorCode::None);
    for seed in 10..30 {
        assert_eq!(present(&node, &token(seed, "kafka")).await.error_code, REFUSED);
    }
    // The start and the new key make two. On a slow machine, the interval may pass a few times.
    assert!(provider.requests.load(Ordering::SeqCst) < 10);
}

#[tokio::test]
async fn the_timer_keeps_keys_through_an_outage_and_drops_withdrawn_ones() {
    let (provider, url) = Provider::start(jwks(&[1]), None).await;
    let mut host = host(&url);
    host.set("sasl.oauthbearer.jwks.endpoint.refresh.ms=20");
    let (node, token) = (host.start().await, token(1, "kafka"));
    provider.publish("unavailable".to_owned());
    node.log().wait_for_line(&["JWKS refresh failed"]).await;
    assert_eq!(present(&node, &token).await.error_code, ErrorCode::None);
    provider.publish(jwks(&[]));
    let is_refused = async || (present(&node, &token).await.error_code == REFUSED).then_some(());
    wait_for("the withdrawn key is refused", is_refused).await;
    // A drop would block this thread, which the provider needs to finish a running fetch.
    node.kill().await;
}

#[tokio::test]
async fn an_https_provider_is_verified_with_the_listeners_trust_store() {
    let authority = tls::generate::Authority::new("provider").unwrap();
    let issued = authority.issue("CN=idp", &["127.0.0.1"]).unwrap();
    let settings = tls::Settings::from_lookup(|key| match key {
        "ssl.keystore.type" => Some("PEM".to_owned()),
        "ssl.keystore.key" => Some(issued.key_pem.expose().clone()),
        "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
        _ => None,
    });
    let acceptor = tls::Acceptor::new(&settings.unwrap()).unwrap();
    let (_provider, url) = Provider::start(jwks(&[1]), Some(acceptor)).await;
    let trusting = |authority: &tls::generate::Authority| {
        let (mut host, pem) = (host(&url), authority.certificate_pem());
        host.set("listener.name.broker.ssl.truststore.type=PEM");
        host.set(&format!("listener.name.broker.ssl.truststore.certificates={pem}"));
        host
    };
    let node = trusting(&tls::generate::Authority::new("other").unwrap()).start().await;
    node.log().wait_for_line(&["waiting for the JWKS", "certificate"]).await;
    node.kill().await;
    let node = trusting(&authority).start().await;
    assert_eq!(present(&node, &token(1, "kafka")).await.error_code, ErrorCode::None);
}
