//! The order of a connection's requests, and the session's lifetime.

use std::time::Duration;

use proptest::prelude::*;
use protocol::{ApiKey, ErrorCode};

use super::*;
use crate::{
    Mechanism,
    session::{Now, Response, Session, Violation},
};

const TIM: &str = "\0tim\0pencil";
const SECOND: Duration = Duration::from_secs(1);

/// A session with a clock, on a listener with PLAIN and OAUTHBEARER.
#[derive(Default)]
struct Connection {
    session: Session,
    lifetime_max: Option<Duration>,
    now: Duration,
}

impl Connection {
    fn logged_in(lifetime_max: Option<Duration>) -> Self {
        let mut connection = Self { lifetime_max, ..Self::default() };
        assert_eq!(connection.log_in("PLAIN", TIM).lifetime, lifetime_max);
        connection
    }

    fn admit(&mut self, api: ApiKey) -> Result<(), Violation> {
        self.session.admit(api, self.now)
    }

    fn handshake(&mut self, version: i16, mechanism: &str) -> Response {
        let enabled = [Mechanism::Plain, Mechanism::OAuthBearer];
        self.session.handshake(version, mechanism, &enabled, SERVER_NONCE)
    }

    fn token(&mut self, token: &str) -> Response {
        let mut server = match self.session.begin_step() {
            Ok(server) => server,
            Err(response) => return *response,
        };
        let step = server.step(token.as_bytes(), &accounts(&["tim", "root"]));
        let wall = Timestamp(i64::try_from(self.now.as_millis()).unwrap());
        self.session.finish_step(server, step, self.lifetime_max, Now { monotonic: self.now, wall })
    }

    fn log_in(&mut self, mechanism: &str, token: &str) -> Response {
        assert_eq!(self.admit(ApiKey::SaslHandshake), Ok(()));
        assert_eq!(self.handshake(1, mechanism).error_code, ErrorCode::None);
        assert_eq!(self.admit(ApiKey::SaslAuthenticate), Ok(()));
        self.token(token)
    }
}

#[track_caller]
fn assert_closes(response: &Response, error_code: ErrorCode) {
    assert_eq!((response.error_code, response.is_last), (error_code, true));
}

#[test]
fn only_three_apis_are_admitted_before_a_login() {
    let is_admitted = |api: &&ApiKey| Connection::default().admit(**api).is_ok();
    assert_eq!(
        ApiKey::ALL.iter().filter(is_admitted).collect::<Vec<_>>(),
        [&ApiKey::SaslHandshake, &ApiKey::ApiVersions, &ApiKey::SaslAuthenticate]
    );
    let mut connection = Connection::default();
    assert_eq!((0..300).filter(|_| connection.admit(ApiKey::ApiVersions).is_ok()).count(), 4);
}

#[test]
fn requests_out_of_order_get_kafkas_error_codes() {
    assert_closes(&Connection::default().token(TIM), ErrorCode::IllegalSaslState);
    for mechanism in ["GSSAPI", "SCRAM-SHA-256", "plain"] {
        let response = Connection::default().handshake(1, mechanism);
        assert_closes(&response, ErrorCode::UnsupportedSaslMechanism);
    }
    let mut connection = Connection::default();
    connection.handshake(1, "PLAIN");
    assert_closes(&connection.handshake(1, "PLAIN"), ErrorCode::IllegalSaslState);

    let mut connection = Connection::logged_in(None);
    assert_eq!(connection.handshake(1, "PLAIN"), Response::unexpected());
    assert_eq!(connection.token(TIM), Response::unexpected());
    assert_eq!(connection.admit(ApiKey::Produce), Ok(()));
}

#[test]
fn tokens_are_bare_only_during_an_exchange_of_version_0() {
    let mut connection = Connection::default();
    connection.handshake(0, "PLAIN");
    assert!(connection.session.expects_bare_token());
    assert!(connection.token(TIM).identity.is_some());
    assert!(!connection.session.expects_bare_token());
}

#[test]
fn an_expired_session_admits_only_a_reauthentication() {
    let mut connection = Connection::logged_in(Some(SECOND));
    connection.now = SECOND - Duration::from_nanos(1);
    assert_eq!(connection.admit(ApiKey::Produce), Ok(()));
    connection.now = SECOND;
    for api in [ApiKey::Produce, ApiKey::ApiVersions, ApiKey::SaslAuthenticate] {
        assert_eq!(connection.admit(api), Err(Violation::Expired(api)));
    }
    assert_eq!(connection.log_in("PLAIN", TIM).lifetime, Some(SECOND));
    assert_eq!(connection.admit(ApiKey::Produce), Ok(()));
}

#[test]
fn a_reauthentication_keeps_the_principal_and_the_mechanism() {
    let bearer = "n,,\x01auth=Bearer of.tim\x01\x01";
    for (mechanism, token) in [("PLAIN", "\0root\0pencil"), ("OAUTHBEARER", bearer)] {
        let mut connection = Connection::logged_in(Some(SECOND));
        assert_closes(&connection.log_in(mechanism, token), ErrorCode::SaslAuthenticationFailed);
        assert!(connection.admit(ApiKey::Produce).is_err());
    }
}

#[test]
fn the_lifetime_is_the_lesser_of_the_limit_and_the_tokens_and_never_zero() {
    for (limit, now, expected) in
        [(None, 10, 50_000), (Some(20), 10, 20_000), (Some(20), 55, 5000), (None, 61, 1)]
    {
        let lifetime_max = limit.map(Duration::from_secs);
        let mut connection =
            Connection { lifetime_max, now: SECOND * now, ..Connection::default() };
        let response = connection.log_in("OAUTHBEARER", "n,,\x01auth=Bearer of.tim\x01\x01");
        assert_eq!(response.lifetime, Some(Duration::from_millis(expected)));
    }
}

#[test]
fn a_refused_bearer_token_is_reported_once_and_cannot_be_replaced() {
    let mut connection = Connection::default();
    let challenge = connection.log_in("OAUTHBEARER", "n,,\x01auth=Bearer forged\x01\x01");
    assert!(challenge.failure.is_some() && challenge.error_code.is_none() && !challenge.is_last);
    let response = connection.token("n,,\x01auth=Bearer of.tim\x01\x01");
    assert_closes(&response, ErrorCode::SaslAuthenticationFailed);
    assert_eq!((response.failure, response.error_message), (None, Some(text(&challenge.token))));
}

proptest! {
    /// In any order of requests, Produce needs a successful login within the lifetime, and no
    /// failure before it.
    #[test]
    fn produce_is_admitted_only_in_a_valid_session(
        actions in proptest::collection::vec(0..8_u8, 0..16),
    ) {
        let mut connection = Connection { lifetime_max: Some(2 * SECOND), ..Connection::default() };
        let (mut valid_until, mut has_failed) = (Duration::ZERO, false);
        for action in actions {
            let response = match action {
                0 | 1 => connection.handshake(1, "PLAIN"),
                2 => connection.handshake(0, "OAUTHBEARER"),
                3 | 4 => connection.token(TIM),
                5 => connection.token("\0tim\0wrong"),
                _ => {
                    connection.now += SECOND;
                    Response::default()
                }
            };
            has_failed |= response.failure.is_some();
            if response.identity.is_some() {
                prop_assert!(matches!(action, 3 | 4) && !has_failed);
                valid_until = connection.now + 2 * SECOND;
            }
            let is_valid = connection.now < valid_until && !has_failed;
            prop_assert!(is_valid || connection.admit(ApiKey::Produce).is_err());
        }
    }
}
