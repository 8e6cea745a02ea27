//! Tests of whole exchanges, and the accounts that they log in to.

mod jaas;
mod jwt;
mod mechanisms;
mod scram;
mod session;

use std::sync::LazyLock;

use bytes::Bytes;
use protocol::{Secret, Timestamp};

use crate::{
    Accounts, Client, ClientError, ClientStep, Failure, Identity, Login, Nonce, Reason, Server,
    ServerStep, plain,
    scram::{Algorithm, Credential, ITERATIONS_MIN, salt},
};

const CLIENT_NONCE: Nonce = [1; 24];
const SERVER_NONCE: Nonce = [2; 24];
const PASSWORD: &str = "pencil";
const TOKEN_EXPIRY: Timestamp = Timestamp(60_000);

/// The credentials of [`PASSWORD`], derived once.
static CREDENTIALS: LazyLock<[Credential; 2]> = LazyLock::new(|| {
    Algorithm::ALL
        .map(|it| Credential::from_password(it, PASSWORD.as_bytes(), salt(b"1"), ITERATIONS_MIN))
});

/// Users with [`PASSWORD`], the delegation token `id` of `owner`, and the bearer tokens `of.NAME`.
struct TestAccounts {
    plain: plain::Users,
    scram_users: Vec<String>,
    credentials: [Credential; 2],
}

fn accounts(users: &[&str]) -> TestAccounts {
    TestAccounts {
        plain: users.iter().map(|name| (*name, PASSWORD)).collect(),
        scram_users: users.iter().map(|name| (*name).to_owned()).collect(),
        credentials: CREDENTIALS.clone(),
    }
}

impl TestAccounts {
    fn credential(&self, algorithm: Algorithm) -> Credential {
        self.credentials[usize::from(algorithm == Algorithm::Sha512)].clone()
    }
}

impl Accounts for TestAccounts {
    fn plain_users(&self) -> &plain::Users {
        &self.plain
    }

    fn scram_credential(&self, algorithm: Algorithm, name: &str) -> Option<Credential> {
        self.scram_users.iter().any(|user| user == name).then(|| self.credential(algorithm))
    }

    fn delegation_token(&self, algorithm: Algorithm, id: &str) -> Option<(Credential, Identity)> {
        let owner = Identity::token_owner("owner", TOKEN_EXPIRY);
        (id == "id").then(|| (self.credential(algorithm), owner))
    }

    fn bearer_token(&self, token: &str) -> Result<Identity, Failure> {
        let name = token.strip_prefix("of.");
        let name = name.ok_or_else(|| Failure::new(None, Reason::InvalidToken("test")))?;
        Ok(Identity { expires_at: Some(TOKEN_EXPIRY), ..Identity::user(name) })
    }

    fn decoy_key(&self) -> &[u8] {
        b"decoy"
    }
}

/// Runs an exchange between our client and our server.
fn log_in(login: &Login, accounts: &TestAccounts) -> Result<Identity, Failure> {
    let mut server = Server::new(login.mechanism(), SERVER_NONCE);
    let (mut client, mut token) = Client::start(login, &CLIENT_NONCE);
    loop {
        match server.step(token.expose(), accounts) {
            ServerStep::Challenge(challenge) => token = sent(client.step(challenge.expose())),
            ServerStep::Success(identity, last) => {
                assert_eq!(client.step(last.expose()), Ok(ClientStep::Done));
                return Ok(identity);
            }
            ServerStep::Failure(failure, _) => return Err(failure),
        }
    }
}

fn sent(step: Result<ClientStep, ClientError>) -> Secret<Bytes> {
    match step {
        Ok(ClientStep::Send(token)) => token,
        other => panic!("expected a token, got {other:?}"),
    }
}

fn text(token: &Secret<Bytes>) -> String {
    String::from_utf8(token.expose().to_vec()).unwrap()
}

fn reason(step: &ServerStep) -> Option<Reason> {
    match step {
        ServerStep::Failure(failure, _) => Some(failure.reason),
        _ => None,
    }
}
