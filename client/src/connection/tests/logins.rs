//! Tests of the SASL login and of re-authentication.

use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{
    api::{
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
    },
    sync::Mutex,
};

use super::*;
use crate::{Env, Sasl, Security, net::Listener};

/// A network with one connection.
struct Single(Mutex<Option<Stream>>);

impl fmt::Debug for Single {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Single")
    }
}

impl Net for Single {
    fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        unreachable!("a client does not listen")
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let stream = self.0.lock().take().expect("one connection");
        async move { Ok(stream) }.boxed()
    }
}

impl Broker {
    async fn offer_sasl(&mut self) {
        let (header, _) = self.request::<ApiVersionsRequest>().await;
        let api_keys = [(3, 8), (17, 1), (36, 2)].map(|(api_key, max_version)| ApiVersion {
            api_key,
            min_version: 0,
            max_version,
        });
        let response = ApiVersionsResponse { api_keys: api_keys.into(), ..Default::default() };
        self.respond(header.correlation_id, header.api_version, &response).await;
    }

    async fn answer_handshake(&mut self, error_code: ErrorCode) {
        let (header, _) = self.request::<SaslHandshakeRequest>().await;
        let response = SaslHandshakeResponse { error_code, mechanisms: vec!["GSSAPI".to_owned()] };
        self.respond(header.correlation_id, 1, &response).await;
    }

    /// Answers a SaslAuthenticate request with a session of ten seconds, and returns its token.
    async fn answer_token(&mut self, error_code: ErrorCode) -> Bytes {
        self.answer_token_with(error_code, 10_000).await
    }

    async fn answer_token_with(&mut self, error_code: ErrorCode, lifetime_ms: i64) -> Bytes {
        let (header, request) = self.request::<SaslAuthenticateRequest>().await;
        let response = SaslAuthenticateResponse {
            error_code,
            error_message: Some("wrong\npassword".to_owned()),
            session_lifetime_ms: lifetime_ms,
            ..Default::default()
        };
        self.respond(header.correlation_id, 2, &response).await;
        request.auth_bytes.expose().clone()
    }

    async fn accept_login(&mut self) -> Bytes {
        self.answer_handshake(ErrorCode::None).await;
        self.answer_token(ErrorCode::None).await
    }
}

/// Opens a connection while `script` plays the broker.
async fn open(
    sasl: Sasl,
    script: impl AsyncFnOnce(&mut Broker),
) -> (Result<Connection, Error>, Broker) {
    let (stream, mut broker) = pair();
    let env = Env { net: Arc::new(Single(Mutex::new(Some(stream)))), ..Env::system() };
    let (env, options) = (env.with_security(Security::plaintext().with_sasl(sasl)), options());
    let opening = Connection::open(&*env.net, "fake", 9092, &options);
    let (opened, ()) = tokio::join!(opening, script(&mut broker));
    (opened, broker)
}

async fn logged_in(sasl: Sasl) -> (Connection, Broker) {
    let (opened, broker) = open(sasl, async |broker| {
        broker.offer_sasl().await;
        broker.accept_login().await;
    })
    .await;
    (opened.unwrap(), broker)
}

#[tokio::test(start_paused = true)]
async fn refused_login_is_not_retriable_and_gives_the_reason() {
    let table = [
        (ErrorCode::None, "PLAIN login at fake:9092 failed: wrong?password"),
        (ErrorCode::UnsupportedSaslMechanism, "failed: the listener accepts only GSSAPI"),
        (ErrorCode::IllegalSaslState, "the listener does not use SASL, but this client does"),
    ];
    for (handshake, expected) in table {
        let (opened, _broker) = open(Sasl::plain("alice", "secret"), async |broker| {
            broker.offer_sasl().await;
            broker.answer_handshake(handshake).await;
            if handshake.is_none() {
                let token = broker.answer_token(ErrorCode::SaslAuthenticationFailed).await;
                assert_eq!(token, "\0alice\0secret");
            }
        })
        .await;
        let error = opened.unwrap_err();
        assert!(error.to_string().ends_with(expected), "{error}");
        assert!(error.is_security_failure() && !error.is_retriable() && !error.leaves_in_doubt());
    }
}

#[tokio::test(start_paused = true)]
async fn session_is_renewed_between_pipelined_requests_with_a_fresh_token() {
    let calls = AtomicI32::new(0);
    let sasl = Sasl::oauth_callback(move || {
        let token = format!("token{}", calls.fetch_add(1, Ordering::Relaxed));
        async move { Ok::<_, io::Error>(token) }
    });
    let (connection, mut broker) = logged_in(sasl).await;
    sleep(Duration::from_secs(7)).await;
    let mut responses = vec![connection.send(&numbered(0)).await.unwrap()];
    let parked = broker.metadata().await;
    sleep(Duration::from_secs(1)).await;
    // These take all remaining permits.
    for number in 1..5 {
        responses.push(connection.send(&numbered(number)).await.unwrap());
    }
    sleep(Duration::from_secs(1)).await;
    broker.respond_with_number(parked).await;
    assert_eq!(broker.accept_login().await, "n,,\x01auth=Bearer token1\x01\x01");
    for _ in 1..5 {
        let request = broker.metadata().await;
        broker.respond_with_number(request).await;
    }
    for (number, response) in (0..).zip(responses) {
        assert_eq!(response.response().await.unwrap().throttle_time_ms, number);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_renewal_closes_the_connection_and_sends_no_request() {
    let (connection, mut broker) = logged_in(Sasl::plain("alice", "secret")).await;
    sleep(Duration::from_secs(60)).await;
    let response = connection.send(&numbered(1)).await.unwrap();
    broker.answer_handshake(ErrorCode::None).await;
    broker.answer_token(ErrorCode::SaslAuthenticationFailed).await;
    let error = response.response().await.unwrap_err();
    assert!(error.is_retriable());
    assert!(matches!(reason(error), Disconnect::Reauthentication(_)));
    assert!(broker.frames.next(&mut broker.stream).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn request_after_a_very_short_session_waits_until_a_renewal_is_allowed() {
    let started_at = Instant::now();
    let (opened, mut broker) = open(Sasl::plain("alice", "secret"), async |broker| {
        broker.offer_sasl().await;
        broker.answer_handshake(ErrorCode::None).await;
        broker.answer_token_with(ErrorCode::None, 300).await;
    })
    .await;
    let connection = opened.unwrap();
    sleep(Duration::from_millis(400)).await;
    let response = connection.send(&numbered(1)).await.unwrap();
    broker.accept_login().await;
    assert!(started_at.elapsed() >= Duration::from_secs(1));
    let request = broker.metadata().await;
    broker.respond_with_number(request).await;
    assert_eq!(response.response().await.unwrap().throttle_time_ms, 1);
}

#[tokio::test(start_paused = true)]
async fn unanswered_renewal_ends_at_the_deadline_of_the_waiting_request() {
    let (connection, _broker) = logged_in(Sasl::plain("alice", "secret")).await;
    sleep(Duration::from_secs(9)).await;
    let error = connection.call(&numbered(1)).await.unwrap_err();
    assert!(matches!(reason(error), Disconnect::TimedOut { api: ApiKey::Metadata, .. }));
}

#[tokio::test(start_paused = true)]
async fn tls_alert_of_kafka_or_ottla_is_a_protocol_mismatch() {
    let alert = [0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x50];
    for (reply, is_alert) in [(&alert[..], true), (&alert[..3], true), (&[0, 0, 0][..], false)] {
        let ((stream, mut broker), options) = (pair(), options());
        let (opened, ()) = tokio::join!(Connection::handshake(stream, "broker", &options), async {
            broker.receive().await;
            broker.stream.write_all(reply).await.unwrap();
            broker.stream.shutdown().await.unwrap();
        });
        let error = opened.unwrap_err();
        assert_eq!(matches!(error, Error::ProtocolMismatch { .. }), is_alert, "{error}");
        assert_eq!(error.is_retriable(), !is_alert);
    }
}
