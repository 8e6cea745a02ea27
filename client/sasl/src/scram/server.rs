//! The server's side of a SCRAM exchange.
//!
//! An unknown user gets a decoy credential, and fails at the proof like a wrong password. The
//! messages therefore do not reveal which users exist.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use protocol::Secret;

use super::{
    Algorithm, Credential, ITERATIONS_DEFAULT,
    credential::{salt, xor},
    message::{ClientFinal, ClientFirst, PLAIN_HEADER},
};
use crate::{Accounts, Failure, Identity, Reason};

/// A server that has sent its first message.
#[derive(Clone, Debug)]
pub(crate) struct SentFirst {
    algorithm: Algorithm,
    name: String,
    pub(crate) is_token: bool,
    header: String,
    client_nonce: String,
    /// The client's nonce, followed by the server's.
    nonce: String,
    /// Both first messages, which the proof signs.
    transcript: String,
}

impl SentFirst {
    pub(crate) fn new(
        algorithm: Algorithm,
        bytes: &[u8],
        server_nonce: &str,
        accounts: &impl Accounts,
    ) -> Result<(Self, String), Failure> {
        let ClientFirst { header, authorization_id, bare, name, nonce: client_nonce, is_token } =
            ClientFirst::parse(bytes).ok_or_else(|| Failure::new(None, Reason::Malformed))?;
        if authorization_id.is_some_and(|id| id != name) {
            return Err(Failure::new(Some(&name), Reason::OtherAuthorizationId));
        }
        let (Credential { salt, iterations, .. }, _) =
            look_up(algorithm, &name, is_token, accounts);
        let nonce = format!("{client_nonce}{server_nonce}");
        let message = format!("r={nonce},s={},i={iterations}", BASE64_STANDARD.encode(salt));
        let (header, client_nonce) = (header.to_owned(), client_nonce.to_owned());
        let transcript = format!("{bare},{message}");
        Ok((Self { algorithm, name, is_token, header, client_nonce, nonce, transcript }, message))
    }

    pub(crate) fn receive(
        self,
        bytes: &[u8],
        accounts: &impl Accounts,
    ) -> Result<(Identity, String), Failure> {
        let fail = |reason| Failure::new(Some(&self.name), reason);
        let algorithm = self.algorithm;
        let ClientFinal { without_proof, header, nonce, proof } =
            ClientFinal::parse(bytes).ok_or_else(|| fail(Reason::Malformed))?;
        // franz-go repeats the plain header even if it has sent an authorization id.
        let is_same_header = header == self.header.as_bytes() || header == PLAIN_HEADER.as_bytes();
        if !is_same_header || proof.len() != algorithm.key_bytes() {
            return Err(fail(Reason::Malformed));
        }
        if nonce != self.nonce {
            let is_repeated = nonce.strip_prefix(self.client_nonce.as_str()) == Some(&self.nonce);
            return Err(fail(if is_repeated { Reason::RepeatedNonce } else { Reason::WrongNonce }));
        }
        // Looked up again, so that an exchange that is held open does not outlive a deletion.
        let (credential, identity) = look_up(algorithm, &self.name, self.is_token, accounts);
        let signed = format!("{},{without_proof}", self.transcript);
        let signature = algorithm.hmac(credential.stored_key.expose(), signed.as_bytes());
        let is_proved = algorithm.hash(&xor(&proof, signature.expose())) == credential.stored_key;
        match identity {
            Some(identity) if is_proved => {
                let signature = algorithm.hmac(credential.server_key.expose(), signed.as_bytes());
                Ok((identity, format!("v={}", BASE64_STANDARD.encode(signature.expose()))))
            }
            Some(_) => Err(fail(Reason::WrongPassword)),
            None if self.is_token => Err(fail(Reason::UnknownDelegationToken)),
            None => Err(fail(Reason::UnknownUser)),
        }
    }
}

/// The credential and identity of a name, or else a decoy. The decoy is computed in both cases, so
/// that they take the same time.
fn look_up(
    algorithm: Algorithm,
    name: &str,
    is_token: bool,
    accounts: &impl Accounts,
) -> (Credential, Option<Identity>) {
    let seed = algorithm.hmac(accounts.decoy_key(), format!("{is_token},{name}").as_bytes());
    let key = Secret::new(Bytes::from(vec![0; algorithm.key_bytes()]));
    let decoy = Credential::new(salt(seed.expose()), key.clone(), key, ITERATIONS_DEFAULT);
    let found = match is_token {
        true => accounts.delegation_token(algorithm, name),
        false => accounts.scram_credential(algorithm, name).map(|own| (own, Identity::user(name))),
    };
    found.map_or((decoy, None), |(credential, identity)| (credential, Some(identity)))
}
