//! Properties of all mechanisms, and the messages of PLAIN and OAUTHBEARER.

use proptest::prelude::*;

use super::*;
use crate::{LoginError, Mechanism, oauthbearer::Extensions};

fn password_logins(name: &str, password: &str) -> [Login; 3] {
    let [sha256, sha512] = Algorithm::ALL.map(|it| Login::scram(it, name, password));
    [Login::plain(name, password), sha256, sha512]
}

fn first_step(mechanism: Mechanism, message: &str) -> ServerStep {
    Server::new(mechanism, SERVER_NONCE).step(message.as_bytes(), &accounts(&["tim", "root"]))
}

#[test]
fn names_with_separators_and_other_alphabets_log_in() {
    let name = "CN=jürgen,O==2C 東京";
    for login in password_logins(name, PASSWORD) {
        assert_eq!(log_in(&login, &accounts(&[name])), Ok(Identity::user(name)));
    }
}

#[test]
fn a_wrong_user_and_a_wrong_password_get_the_same_message() {
    let accounts = accounts(&["tim"]);
    let logins = password_logins("tom", PASSWORD).into_iter().zip(password_logins("tim", "pen"));
    for (user, password) in logins {
        let mechanism = user.mechanism();
        let [user, password] = [user, password].map(|it| log_in(&it, &accounts).unwrap_err());
        assert_eq!((user.reason, password.reason), (Reason::UnknownUser, Reason::WrongPassword));
        assert_eq!(user.client_message(mechanism), password.client_message(mechanism));
    }
}

#[test]
fn only_the_steps_of_token_logins_are_expensive() {
    let tokens = [
        Login::delegation_token(Algorithm::Sha256, "id", PASSWORD),
        Login::oauth_bearer("of.tim", &Extensions::new()).unwrap(),
    ];
    let passwords = password_logins("tim", PASSWORD).map(|login| (login, false));
    for (login, is_expensive) in passwords.into_iter().chain(tokens.map(|login| (login, true))) {
        let mut server = Server::new(login.mechanism(), SERVER_NONCE);
        let (_, first) = Client::start(&login, &CLIENT_NONCE);
        assert_eq!(server.is_expensive(first.expose()), is_expensive, "{login:?}");
        if let ServerStep::Challenge(_) = server.step(first.expose(), &accounts(&["tim"])) {
            assert_eq!(server.is_expensive(b"any proof"), is_expensive, "{login:?}");
        }
    }
}

/// CVE-2017-12610: a client could authenticate as one user, and act as another.
#[test]
fn an_authorization_id_is_empty_or_the_authenticated_name() {
    for (mechanism, message) in [
        (Mechanism::Plain, "ID\0tim\0pencil"),
        (Mechanism::ScramSha256, "n,a=ID,n=tim,r=abc"),
        (Mechanism::OAuthBearer, "n,a=ID,\x01auth=Bearer of.tim\x01\x01"),
    ] {
        let with = |id| reason(&first_step(mechanism, &message.replace("ID", id)));
        assert_eq!([with(""), with("tim")], [None, None], "{mechanism}");
        assert_eq!(with("root"), Some(Reason::OtherAuthorizationId), "{mechanism}");
    }
}

/// CVE-2021-38153: an early end of the comparison revealed how much of a guess was right. Only
/// hashes of one length are compared, as `Secret`s, whose `==` takes constant time.
#[test]
fn a_part_of_the_password_is_as_wrong_as_any_other() {
    let users: plain::Users = [("tim", PASSWORD), ("open", "")].into_iter().collect();
    for guess in ["", "p", "penci", "pencil ", "pencil\0", "Pencil"] {
        assert_eq!(users.verify("tim", guess), Err(Reason::WrongPassword), "{guess:?}");
    }
    assert_eq!(users.verify("open", ""), Err(Reason::WrongPassword));
    assert_eq!(users.verify("tim", PASSWORD), Ok(()));
}

/// CVE-2026-33558: credentials were logged with the objects that held them.
#[test]
fn debug_output_has_no_secret() {
    let bearer = Login::oauth_bearer(PASSWORD, &Extensions::new()).unwrap();
    for login in password_logins("tim", PASSWORD).into_iter().chain([bearer]) {
        let (client, token) = Client::start(&login, &CLIENT_NONCE);
        let mut server = Server::new(login.mechanism(), SERVER_NONCE);
        let step = server.step(token.expose(), &accounts(&["tim"]));
        let output = format!("{login:?} {client:?} {token:?} {server:?} {step:?}");
        assert!(!output.contains(PASSWORD), "{output}");
    }
}

#[test]
fn plain_has_the_message_of_rfc_4616() {
    let (_, token) = Client::start(&Login::plain("tim", "tanstaaftanstaaf"), &CLIENT_NONCE);
    assert_eq!(text(&token), "\0tim\0tanstaaftanstaaf");
    for message in ["", "tim\0pencil", "\0\0pencil", "\0tim\0", "\0tim\0pencil\0"] {
        let step = first_step(Mechanism::Plain, message);
        assert_eq!(reason(&step), Some(Reason::Malformed), "{message:?}");
    }
}

#[test]
fn oauthbearer_has_the_message_of_rfc_7628() {
    let message =
        "n,a=user@example.com,\x01host=server.example.com\x01port=143\x01auth=Bearer of.x\x01\x01";
    // The example is well-formed, and its token belongs to another user.
    let step = first_step(Mechanism::OAuthBearer, message);
    assert_eq!(reason(&step), Some(Reason::OtherAuthorizationId));

    let extensions = Extensions::from([("logicalCluster".to_owned(), "a=b c".to_owned())]);
    let login = Login::oauth_bearer("of.tim", &extensions).unwrap();
    let (_, token) = Client::start(&login, &CLIENT_NONCE);
    assert_eq!(text(&token), "n,,\x01auth=Bearer of.tim\x01logicalCluster=a=b c\x01\x01");
    assert_eq!(log_in(&login, &accounts(&[])).unwrap().name, "tim");

    for message in [
        "n,,\x01\x01",
        "n,,\x01auth=Basic of.tim\x01\x01",
        "n,,\x01auth=Bearer of.tim\x01",
        "n,,\x01auth=Bearer of.tim\x01auth=Bearer of.root\x01\x01",
        "p=tls-unique,,\x01auth=Bearer of.tim\x01\x01",
    ] {
        let step = first_step(Mechanism::OAuthBearer, message);
        assert_eq!(reason(&step), Some(Reason::Malformed), "{message:?}");
    }
}

#[test]
fn a_client_cannot_smuggle_a_field_into_its_bearer_message() {
    assert_eq!(Login::oauth_bearer("a\x01b=c", &Extensions::new()), Err(LoginError::InvalidToken));
    for (name, value) in [("auth", "x"), ("a1", "x"), ("a", "x\x01auth=y")] {
        let extensions = Extensions::from([(name.to_owned(), value.to_owned())]);
        let error = LoginError::InvalidExtension(name.to_owned());
        assert_eq!(Login::oauth_bearer("t", &extensions), Err(error));
    }
}

#[test]
fn a_refused_bearer_token_is_acknowledged_and_reported() {
    let login = Login::oauth_bearer("forged", &Extensions::new()).unwrap();
    let (mut client, token) = Client::start(&login, &CLIENT_NONCE);
    let ServerStep::Failure(_, Some(challenge)) = first_step(Mechanism::OAuthBearer, &text(&token))
    else {
        panic!("expected a refusal with a challenge");
    };
    assert_eq!(text(&sent(client.step(challenge.expose()))), "\x01");
    assert_eq!(client.step(b""), Err(ClientError::Refused(text(&challenge))));
}

proptest! {
    #[test]
    fn arbitrary_tokens_neither_panic_nor_log_in(
        mechanism in proptest::sample::select(&Mechanism::ALL[..]),
        tokens in proptest::collection::vec(
            "(n,,|n,a=|n=tim|,r=|c=biws|,p=|,s=|,i=|=2C|=|,|\\x00|\\x01|auth=Bearer |tim|é|[ -~]){0,12}",
            1..4,
        ),
    ) {
        let (accounts, mut server) = (accounts(&["tim"]), Server::new(mechanism, SERVER_NONCE));
        let (mut client, _) = Client::start(&Login::scram(Algorithm::Sha256, "a", "b"), &CLIENT_NONCE);
        for token in &tokens {
            let is_success = matches!(server.step(token.as_bytes(), &accounts), ServerStep::Success(..));
            prop_assert!(!is_success);
            prop_assert!(client.step(token.as_bytes()).is_err());
        }
    }
}
