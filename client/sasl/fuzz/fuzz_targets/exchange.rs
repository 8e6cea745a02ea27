//! Sends arbitrary tokens to the server of each mechanism, and to a SCRAM client. Nothing may
//! panic, and no login may succeed: the server's users have no known password.
//!
//! The byte 0xff, which no valid token has, separates the tokens.

#![no_main]

use libfuzzer_sys::fuzz_target;
use protocol::Secret;
use sasl::{
    Accounts, Client, ClientStep, Failure, Identity, Login, Mechanism, Reason, Server, ServerStep,
    plain,
    scram::{Algorithm, Credential},
};

struct Locked(plain::Users);

impl Accounts for Locked {
    fn plain_users(&self) -> &plain::Users {
        &self.0
    }

    fn scram_credential(&self, algorithm: Algorithm, name: &str) -> Option<Credential> {
        let key = Secret::new(vec![1; algorithm.key_bytes()].into());
        (name == "a").then(|| Credential::new("salt".into(), key.clone(), key, 4096))
    }

    fn delegation_token(&self, algorithm: Algorithm, id: &str) -> Option<(Credential, Identity)> {
        Some((self.scram_credential(algorithm, id)?, Identity::user("owner")))
    }

    fn bearer_token(&self, _: &str) -> Result<Identity, Failure> {
        Err(Failure::new(None, Reason::UnknownSigningKey))
    }

    fn decoy_key(&self) -> &[u8] {
        b"decoy"
    }
}

fuzz_target!(|bytes: &[u8]| {
    // No PLAIN message can carry this password.
    let accounts = Locked([("a", "\0")].into_iter().collect());
    let mut servers = Mechanism::ALL.map(|mechanism| Server::new(mechanism, [0; 24]));
    let (mut client, _) = Client::start(&Login::scram(Algorithm::Sha256, "a", "b"), &[0; 24]);
    for token in bytes.split(|byte| *byte == 0xff).take(4) {
        for server in &mut servers {
            assert!(!matches!(server.step(token, &accounts), ServerStep::Success(..)));
        }
        assert_ne!(client.step(token), Ok(ClientStep::Done));
    }
});
