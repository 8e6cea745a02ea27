//! GSSAPI with Kerberos (RFC 4752). The caller supplies the tickets and the cryptography.
//!
//! | client sends | server responds |
//! |---|---|
//! | its ticket | a proof of its own identity, if the client has requested one; otherwise the offer |
//! | nothing, after a proof | the offer of security layers, wrapped |
//! | its choice, wrapped | nothing |
//!
//! As in Kafka, later traffic is not wrapped, and the authorization id in the choice is ignored.

use std::{fmt::Debug, sync::Arc};

use bytes::Bytes;
use protocol::Secret;

use crate::{ClientError, Failure, Identity, Reason, ServerStep};

/// The bit of "no security layer", and a maximum message size of zero.
const NO_LAYER: [u8; 4] = [1, 0, 0, 0];

/// An established GSS-API context.
pub trait Context: Debug + Send + Sync {
    /// Signs a message with the session key.
    fn wrap(&self, message: &[u8]) -> Option<Vec<u8>>;
    /// The message in a peer's token, if its signature is valid.
    fn unwrap(&self, token: &[u8]) -> Option<Vec<u8>>;
}

/// The first token of a client or a server, with the context of this one exchange.
#[derive(Clone, Debug)]
pub struct Token {
    pub(crate) bytes: Secret<Bytes>,
    context: Arc<dyn Context>,
}

impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Token {}

impl Token {
    /// A server's `bytes` may be empty. A client requests no proof, like Java's: only the right
    /// server can sign the offer.
    pub fn new(bytes: Vec<u8>, context: Arc<dyn Context>) -> Self {
        Self { bytes: Secret::new(bytes.into()), context }
    }

    /// The client's response to the server's offer.
    pub(crate) fn choose_layer(&self, offer: &[u8]) -> Result<Secret<Bytes>, ClientError> {
        let offer = self
            .context
            .unwrap(offer)
            .filter(|it| it.len() == NO_LAYER.len() && it[0] & NO_LAYER[0] != 0);
        offer.and_then(|_| self.wrapped_layer()).ok_or(ClientError::Malformed)
    }

    fn wrapped_layer(&self) -> Option<Secret<Bytes>> {
        self.context.wrap(&NO_LAYER).map(|it| Secret::new(it.into()))
    }
}

/// The server's side, after a valid ticket.
#[derive(Clone, Debug)]
pub(crate) struct Accepted {
    identity: Identity,
    token: Token,
    has_offered: bool,
}

impl Accepted {
    pub(crate) fn new(identity: Identity, token: Token) -> Self {
        Self { identity, token, has_offered: false }
    }

    /// Only the response to the offer has a meaning.
    pub(crate) fn step(&mut self, received: &[u8]) -> Result<ServerStep, Failure> {
        let malformed = || Failure::new(Some(&self.identity.name), Reason::Malformed);
        if !self.token.bytes.expose().is_empty() {
            return Ok(ServerStep::Challenge(std::mem::take(&mut self.token.bytes)));
        }
        if !std::mem::replace(&mut self.has_offered, true) {
            return self.token.wrapped_layer().map(ServerStep::Challenge).ok_or_else(malformed);
        }
        let choice = self.token.context.unwrap(received);
        choice
            .filter(|it| it.len() >= NO_LAYER.len() && it[0] == NO_LAYER[0])
            .ok_or_else(malformed)?;
        Ok(ServerStep::Success(self.identity.clone(), Secret::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Signs by a prefix.
    #[derive(Debug)]
    struct Key(&'static [u8]);

    impl Context for Key {
        fn wrap(&self, message: &[u8]) -> Option<Vec<u8>> {
            Some([self.0, message].concat())
        }

        fn unwrap(&self, token: &[u8]) -> Option<Vec<u8>> {
            token.strip_prefix(self.0).map(<[u8]>::to_vec)
        }
    }

    fn token(bytes: &[u8]) -> Token {
        Token::new(bytes.to_vec(), Arc::new(Key(b"key")))
    }

    fn challenge(bytes: &'static [u8]) -> Result<ServerStep, Failure> {
        Ok(ServerStep::Challenge(Secret::new(bytes.into())))
    }

    #[test]
    fn only_a_signed_choice_of_no_layer_logs_in_and_its_authorization_id_is_ignored() {
        for proof in [&b""[..], b"proof"] {
            let mut server = Accepted::new(Identity::user("alice"), token(proof));
            if !proof.is_empty() {
                assert_eq!(server.step(b"ticket"), challenge(proof));
            }
            assert_eq!(server.step(b""), challenge(b"key\x01\0\0\0"));
            for choice in [&b""[..], b"\x01\0\0\0", b"key\x01", b"key\x04\0\0\0"] {
                assert_eq!(server.clone().step(choice).unwrap_err().reason, Reason::Malformed);
            }
            let success = ServerStep::Success(Identity::user("alice"), Secret::default());
            assert_eq!(server.step(b"key\x01\x01\0\0admin"), Ok(success));
        }
    }

    #[test]
    fn client_requires_a_signed_offer_that_allows_no_layer() {
        assert_eq!(
            token(b"ticket").choose_layer(b"key\x07\x01\0\0").unwrap().expose(),
            &b"key\x01\0\0\0"[..]
        );
        for offer in [&b""[..], b"\x01\0\0\0", b"key\x04\0\0\0"] {
            assert_eq!(token(b"ticket").choose_layer(offer), Err(ClientError::Malformed));
        }
    }
}
