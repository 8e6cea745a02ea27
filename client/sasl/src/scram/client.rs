//! The client's side of a SCRAM exchange.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use protocol::{Secret, sync::Mutex};

use super::{
    Algorithm, Credential, ITERATIONS_MIN,
    credential::{client_key, salted_password, xor},
    message::{PLAIN_HEADER, ServerFinal, ServerFirst, escape_name},
};
use crate::ClientError;

/// The most iterations that a client computes. The server chooses them before it has proved its
/// identity.
const CLIENT_ITERATIONS_MAX: u32 = 100_000;

/// A user's name and password.
#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) algorithm: Algorithm,
    pub(crate) name: String,
    password: Secret<String>,
    is_token: bool,
    /// The last salted password. The clones share it, so that only the first connection pays for
    /// PBKDF2.
    salted: Arc<Mutex<Option<Salted>>>,
}

#[derive(Clone, Debug)]
struct Salted {
    salt: Vec<u8>,
    iterations: u32,
    password: Secret<Bytes>,
}

impl PartialEq for User {
    fn eq(&self, other: &Self) -> bool {
        (self.algorithm, &self.name, &self.password, self.is_token)
            == (other.algorithm, &other.name, &other.password, other.is_token)
    }
}

impl Eq for User {}

impl User {
    pub(crate) fn new(algorithm: Algorithm, name: &str, password: &str, is_token: bool) -> Self {
        let (name, password) = (name.to_owned(), Secret::new(password.to_owned()));
        Self { algorithm, name, password, is_token, salted: Arc::default() }
    }

    fn salted_password(&self, salt: &[u8], iterations: u32) -> Secret<Bytes> {
        let cache = || self.salted.lock();
        let cached = cache().clone();
        if let Some(salted) = cached.filter(|own| own.salt == salt && own.iterations == iterations)
        {
            return salted.password;
        }
        let password = self.password.expose().as_bytes();
        let password = salted_password(self.algorithm, password, salt, iterations);
        *cache() = Some(Salted { salt: salt.to_vec(), iterations, password: password.clone() });
        password
    }
}

/// A client that has sent its first message.
#[derive(Debug)]
pub(crate) struct SentFirst {
    user: User,
    nonce: String,
    bare: String,
}

/// A client that has sent its proof.
#[derive(Debug)]
pub(crate) struct SentFinal {
    server_signature: Secret<Bytes>,
}

impl SentFirst {
    pub(crate) fn new(user: User, nonce: String) -> (Self, String) {
        let extension = if user.is_token { ",tokenauth=true" } else { "" };
        let bare = format!("n={},r={nonce}{extension}", escape_name(&user.name));
        let message = format!("{PLAIN_HEADER}{bare}");
        (Self { user, nonce, bare }, message)
    }

    pub(crate) fn receive(self, bytes: &[u8]) -> Result<(SentFinal, String), ClientError> {
        let ServerFirst { text, nonce, salt, iterations } =
            ServerFirst::parse(bytes).ok_or(ClientError::Malformed)?;
        if nonce.strip_prefix(self.nonce.as_str()).is_none_or(str::is_empty) {
            return Err(ClientError::WrongNonce);
        }
        if !(ITERATIONS_MIN..=CLIENT_ITERATIONS_MAX).contains(&iterations) {
            return Err(ClientError::Iterations(iterations));
        }
        let algorithm = self.user.algorithm;
        let salted = self.user.salted_password(&salt, iterations);
        let Credential { stored_key, server_key, .. } =
            Credential::from_salted_password(algorithm, salted.expose(), salt.into(), iterations);
        let without_proof = format!("c={},r={nonce}", BASE64_STANDARD.encode(PLAIN_HEADER));
        let signed = format!("{},{text},{without_proof}", self.bare);
        let signature = algorithm.hmac(stored_key.expose(), signed.as_bytes());
        let proof = xor(client_key(algorithm, salted.expose()).expose(), signature.expose());
        let server_signature = algorithm.hmac(server_key.expose(), signed.as_bytes());
        let message = format!("{without_proof},p={}", BASE64_STANDARD.encode(proof));
        Ok((SentFinal { server_signature }, message))
    }
}

impl SentFinal {
    pub(crate) fn receive(self, bytes: &[u8]) -> Result<(), ClientError> {
        match ServerFinal::parse(bytes).ok_or(ClientError::Malformed)? {
            ServerFinal::Error(error) => Err(ClientError::refused(error.as_bytes())),
            ServerFinal::Signature(signature) => {
                let is_valid = Secret::new(Bytes::from(signature)) == self.server_signature;
                is_valid.then_some(()).ok_or(ClientError::WrongServerSignature)
            }
        }
    }
}
