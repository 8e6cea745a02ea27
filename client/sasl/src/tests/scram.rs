//! SCRAM against its RFC, and against altered messages.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::prelude::*;

use super::*;
use crate::{
    Mechanism,
    scram::{client, salted_password, server},
};

/// The messages of an exchange up to the client's proof.
struct Proved {
    server: Server,
    client: Client,
    server_first: String,
    client_final: String,
}

fn prove(name: &str, accounts: &TestAccounts) -> Proved {
    // One login for each name that tests repeat, so that PBKDF2 runs once.
    static TIM: LazyLock<Login> =
        LazyLock::new(|| Login::scram(Algorithm::Sha256, "tim", PASSWORD));
    let other = Login::scram(Algorithm::Sha256, name, PASSWORD);
    let (mut client, first) =
        Client::start(if name == "tim" { &TIM } else { &other }, &CLIENT_NONCE);
    let mut server = Server::new(Mechanism::ScramSha256, SERVER_NONCE);
    let ServerStep::Challenge(challenge) = server.step(first.expose(), accounts) else {
        panic!("expected the server's first message");
    };
    let client_final = text(&sent(client.step(challenge.expose())));
    Proved { server, client, server_first: text(&challenge), client_final }
}

#[test]
fn both_sides_follow_the_example_of_rfc_7677() {
    let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let (client_nonce, server_nonce) = nonce.split_at(20);
    let mut accounts = accounts(&["user"]);
    let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap().into();
    accounts.credentials[0] = Credential::from_password(Algorithm::Sha256, b"pencil", salt, 4096);

    let user = client::User::new(Algorithm::Sha256, "user", "pencil", false);
    let (client, message) = client::SentFirst::new(user, client_nonce.to_owned());
    assert_eq!(message, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let (server, message) =
        server::SentFirst::new(Algorithm::Sha256, message.as_bytes(), server_nonce, &accounts)
            .unwrap();
    assert_eq!(message, format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"));
    let (client, message) = client.receive(message.as_bytes()).unwrap();
    assert_eq!(message, format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
    let (identity, message) = server.receive(message.as_bytes(), &accounts).unwrap();
    assert_eq!(message, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!((identity, client.receive(message.as_bytes())), (Identity::user("user"), Ok(())));
}

/// The expected value is from Python's `hashlib` and `hmac`.
#[test]
fn sha_512_derives_the_keys_of_another_implementation() {
    let credential = Credential::from_password(Algorithm::Sha512, b"pencil", "salt".into(), 4096);
    assert_eq!(
        BASE64_STANDARD.encode(credential.stored_key.expose()),
        "/0HobAjy5SWocoXto9Y01mm66KtsLls+Ca0AFKaR+rnrJlVwYv+XjuAR2bI+a4dDffNmz3zUyHR9+Sd9Bn/TMA=="
    );
}

/// CVE-2024-56128: the server did not compare the final nonce with its own. Each proof here is
/// valid for its message.
#[test]
fn the_final_nonce_equals_the_servers_whole() {
    let (accounts, algorithm) = (accounts(&["tim"]), Algorithm::Sha256);
    let Proved { server, server_first, .. } = prove("tim", &accounts);
    let credential = accounts.credential(algorithm);
    let salted = salted_password(algorithm, PASSWORD.as_bytes(), &credential.salt, 4096);
    let (own, theirs) = ("01".repeat(24), "02".repeat(24));
    for (nonce, expected) in [
        (format!("{own}{theirs}"), None),
        (own.clone(), Some(Reason::WrongNonce)),
        (theirs.clone(), Some(Reason::WrongNonce)),
        (format!("{own}{theirs}x"), Some(Reason::WrongNonce)),
        (format!("x{own}{theirs}"), Some(Reason::WrongNonce)),
        (format!("{own}{own}{theirs}"), Some(Reason::RepeatedNonce)),
    ] {
        let signed = format!("n=tim,r={own},{server_first},c=biws,r={nonce}");
        let signature = algorithm.hmac(credential.stored_key.expose(), signed.as_bytes());
        let key = algorithm.hmac(salted.expose(), b"Client Key");
        let proof: Vec<u8> =
            key.expose().iter().zip(signature.expose()).map(|(a, b)| a ^ b).collect();
        let message = format!("c=biws,r={nonce},p={}", BASE64_STANDARD.encode(proof));
        assert_eq!(
            reason(&server.clone().step(message.as_bytes(), &accounts)),
            expected,
            "{nonce}"
        );
    }
}

#[test]
fn an_unknown_user_gets_a_stable_salt_that_looks_real() {
    let accounts = accounts(&["tim"]);
    let [real, decoy, again, other] =
        ["tim", "tom", "tom", "tam"].map(|name| prove(name, &accounts).server_first);
    assert_eq!(decoy, again);
    assert_ne!(decoy, other);
    assert_eq!(decoy.len(), real.len());
}

#[test]
fn a_credential_that_is_deleted_during_the_exchange_fails_it() {
    let Proved { mut server, client_final, .. } = prove("tim", &accounts(&["tim"]));
    let step = server.step(client_final.as_bytes(), &accounts(&[]));
    assert_eq!(reason(&step), Some(Reason::UnknownUser));
}

#[test]
fn delegation_tokens_and_users_are_separate_names() {
    let (accounts, algorithm) = (accounts(&["tim"]), Algorithm::Sha256);
    let owner = Identity::token_owner("owner", TOKEN_EXPIRY);
    assert_eq!(log_in(&Login::delegation_token(algorithm, "id", PASSWORD), &accounts), Ok(owner));
    let failure = |login| log_in(&login, &accounts).unwrap_err().reason;
    assert_eq!(failure(Login::scram(algorithm, "id", PASSWORD)), Reason::UnknownUser);
    let user_as_token = Login::delegation_token(algorithm, "tim", PASSWORD);
    assert_eq!(failure(user_as_token), Reason::UnknownDelegationToken);
}

#[test]
fn malformed_first_messages_are_refused() {
    let long = format!("n,,n={},r=a", "x".repeat(5000));
    for message in [
        "n,,n=,r=a",
        "n,,n=a=2,r=a",
        "n,,n=a",
        "n,,m=x,n=a,r=a",
        "p=x,,n=a,r=a",
        "n,,n=a,r=",
        &long,
    ] {
        let mut server = Server::new(Mechanism::ScramSha512, SERVER_NONCE);
        let step = server.step(message.as_bytes(), &accounts(&["a"]));
        assert_eq!(reason(&step), Some(Reason::Malformed), "{message}");
    }
}

#[test]
fn a_client_refuses_a_server_without_its_credential() {
    let own = "01".repeat(24);
    for (message, expected) in [
        (format!("r={own},s=YQ==,i=4096"), ClientError::WrongNonce),
        ("r=other,s=YQ==,i=4096".to_owned(), ClientError::WrongNonce),
        (format!("r={own}x,s=YQ==,i=1"), ClientError::Iterations(1)),
        (format!("r={own}x,s=YQ==,i=4000000000"), ClientError::Iterations(4_000_000_000)),
    ] {
        let (mut client, _) =
            Client::start(&Login::scram(Algorithm::Sha256, "a", "b"), &CLIENT_NONCE);
        assert_eq!(client.step(message.as_bytes()), Err(expected));
    }
    for (message, expected) in
        [("v=", ClientError::WrongServerSignature), ("", ClientError::Malformed)]
    {
        assert_eq!(
            prove("tim", &accounts(&["tim"])).client.step(message.as_bytes()),
            Err(expected)
        );
    }
}

proptest! {
    #[test]
    fn any_changed_byte_of_the_final_message_fails(at: proptest::sample::Index, flip in 1_u8..) {
        let accounts = accounts(&["tim"]);
        let Proved { mut server, client_final, .. } = prove("tim", &accounts);
        let mut message = client_final.into_bytes();
        *at.get_mut(&mut message) ^= flip;
        prop_assert!(reason(&server.step(&message, &accounts)).is_some());
    }
}
