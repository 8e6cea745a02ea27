//! The client's side of every mechanism.
//!
//! [`Client::start`] gives the first token. The caller sends each token, and passes each response
//! to [`Client::step`] until that returns [`ClientStep::Done`].

use bytes::Bytes;
use protocol::Secret;

use crate::{
    Mechanism, Nonce, gssapi, jaas,
    oauthbearer::{self, Extensions},
    plain,
    scram::{
        Algorithm,
        client::{SentFinal, SentFirst, User},
        message::nonce_text,
    },
};

/// The most bytes of a server's text that an error quotes.
const QUOTED_BYTES_MAX: usize = 256;

/// A mechanism with the credentials for it. Clones share SCRAM's salted password, so keep one
/// `Login` for all connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login(Credentials);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Credentials {
    Plain { name: String, password: Secret<String> },
    Scram(User),
    OAuthBearer { message: Secret<String> },
    Kerberos(gssapi::Token),
}

/// The reason why credentials are unusable. It quotes no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LoginError {
    /// The JAAS entry is for another mechanism.
    #[error("the mechanism {0} needs the login module {module}", module = .0.login_module())]
    WrongModule(Mechanism),
    /// The JAAS entry lacks an option.
    #[error("the login module has no {0}=\"..\"")]
    MissingOption(&'static str),
    /// OAUTHBEARER's token does not come from a JAAS entry.
    #[error("OAUTHBEARER logs in with a token, not with a name and a password")]
    NeedsToken,
    /// The token has characters that RFC 6750 does not allow.
    #[error("the bearer token is empty, or has characters other than letters, digits and -._~+/=")]
    InvalidToken,
    /// An extension cannot be sent.
    #[error(
        "invalid extension {0:?}: its name must be letters other than auth, and its value \
         printable ASCII"
    )]
    InvalidExtension(String),
}

impl Login {
    /// PLAIN.
    #[must_use]
    pub fn plain(name: &str, password: &str) -> Self {
        let password = Secret::new(password.to_owned());
        Self(Credentials::Plain { name: name.to_owned(), password })
    }

    /// SCRAM with a user's password.
    #[must_use]
    pub fn scram(algorithm: Algorithm, name: &str, password: &str) -> Self {
        Self(Credentials::Scram(User::new(algorithm, name, password, false)))
    }

    /// SCRAM with a delegation token: its id, and its HMAC in Base64.
    #[must_use]
    pub fn delegation_token(algorithm: Algorithm, id: &str, hmac: &str) -> Self {
        Self(Credentials::Scram(User::new(algorithm, id, hmac, true)))
    }

    /// OAUTHBEARER. A client whose token expires builds a new `Login` for the next one.
    ///
    /// # Errors
    /// If the token or an extension has characters that the message cannot carry.
    pub fn oauth_bearer(token: &str, extensions: &Extensions) -> Result<Self, LoginError> {
        if !oauthbearer::is_token(token) {
            return Err(LoginError::InvalidToken);
        }
        match extensions.iter().find(|(name, value)| !oauthbearer::is_extension(name, value)) {
            Some((name, _)) => Err(LoginError::InvalidExtension(name.clone())),
            None => {
                let message = Secret::new(oauthbearer::message(token, extensions));
                Ok(Self(Credentials::OAuthBearer { message }))
            }
        }
    }

    /// GSSAPI. A token is valid for one exchange with one server.
    #[must_use]
    pub fn kerberos(token: gssapi::Token) -> Self {
        Self(Credentials::Kerberos(token))
    }

    /// PLAIN or SCRAM with a JAAS entry's `username`, `password` and `tokenauth`. As in Kafka, both
    /// of their login modules serve for both.
    ///
    /// # Errors
    /// If the entry is for another mechanism or lacks an option, and for OAUTHBEARER.
    pub fn from_jaas(mechanism: Mechanism, entry: &jaas::Entry) -> Result<Self, LoginError> {
        if mechanism == Mechanism::OAuthBearer {
            return Err(LoginError::NeedsToken);
        }
        let modules = [Mechanism::Plain, Mechanism::ScramSha256].map(Mechanism::login_module);
        if mechanism == Mechanism::Gssapi || !modules.contains(&entry.module.as_str()) {
            return Err(LoginError::WrongModule(mechanism));
        }
        let required = |key: &'static str| {
            let value = entry.option(key).filter(|value| !value.is_empty());
            value.ok_or(LoginError::MissingOption(key))
        };
        let (name, password) = (required("username")?, required("password")?);
        let is_token = entry.option("tokenauth").is_some_and(|on| on.eq_ignore_ascii_case("true"));
        Ok(match mechanism.scram() {
            Some(algorithm) if is_token => Self::delegation_token(algorithm, name, password),
            Some(algorithm) => Self::scram(algorithm, name, password),
            None => Self::plain(name, password),
        })
    }

    /// The mechanism to name in the SaslHandshake request.
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        match &self.0 {
            Credentials::Plain { .. } => Mechanism::Plain,
            Credentials::Scram(user) => user.algorithm.mechanism(),
            Credentials::OAuthBearer { .. } => Mechanism::OAuthBearer,
            Credentials::Kerberos(_) => Mechanism::Gssapi,
        }
    }

    /// The user's name or the delegation token's id. `None` for a bearer token or a ticket.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match &self.0 {
            Credentials::Plain { name, .. } | Credentials::Scram(User { name, .. }) => Some(name),
            Credentials::OAuthBearer { .. } | Credentials::Kerberos(_) => None,
        }
    }
}

/// The client's side of one exchange.
#[derive(Debug)]
pub struct Client(State);

#[derive(Debug)]
enum State {
    SentPassword,
    SentScramFirst(SentFirst),
    SentScramFinal(SentFinal),
    SentToken,
    SentTicket(gssapi::Token),
    SentLayer,
    /// The server has refused the token with this error.
    SentAcknowledgement(ClientError),
    Ended,
}

/// The client's next action. The list is complete, so callers need no wildcard.
#[derive(Debug, PartialEq, Eq)]
pub enum ClientStep {
    /// Send this token, and pass the response to [`Client::step`].
    Send(Secret<Bytes>),
    /// The login has succeeded.
    Done,
}

/// The reason why a client ends an exchange.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The server's message has the wrong syntax, or comes after the end.
    #[error("malformed SASL message from the server")]
    Malformed,
    /// The server's SCRAM nonce does not extend the client's.
    #[error("the server's SCRAM nonce does not extend the client's")]
    WrongNonce,
    /// The iterations are too few to protect the password, or too many to compute.
    #[error("the server requests {0} SCRAM iterations, outside the range from 4096 to 100000")]
    Iterations(u32),
    /// The server does not have the user's credential.
    #[error("the server's SCRAM signature is wrong: it does not have this user's credential")]
    WrongServerSignature,
    /// The server has refused the login inside the mechanism. Its text is escaped.
    #[error("the server refused the login: {0}")]
    Refused(String),
}

impl ClientError {
    pub(crate) fn refused(text: &[u8]) -> Self {
        let printable = |c: &u8| if matches!(c, b' '..=b'~') { char::from(*c) } else { '?' };
        Self::Refused(text.iter().take(QUOTED_BYTES_MAX).map(printable).collect())
    }
}

impl Client {
    /// Starts an exchange, and returns the first token to send.
    #[must_use]
    pub fn start(login: &Login, nonce: &Nonce) -> (Self, Secret<Bytes>) {
        let (state, message) = match &login.0 {
            Credentials::Plain { name, password } => {
                (State::SentPassword, plain::message(name, password.expose()))
            }
            Credentials::Scram(user) => {
                let (state, message) = SentFirst::new(user.clone(), nonce_text(nonce));
                (State::SentScramFirst(state), message)
            }
            Credentials::OAuthBearer { message } => (State::SentToken, message.expose().clone()),
            Credentials::Kerberos(token) => {
                return (Self(State::SentTicket(token.clone())), token.bytes.clone());
            }
        };
        (Self(state), Secret::new(message.into()))
    }

    /// Takes the server's response to the last token. The first SCRAM exchange of a [`Login`] takes
    /// milliseconds of CPU time here.
    ///
    /// # Errors
    /// If the server refuses the login, or fails to prove its own identity.
    pub fn step(&mut self, response: &[u8]) -> Result<ClientStep, ClientError> {
        let (state, message) = match std::mem::replace(&mut self.0, State::Ended) {
            State::SentPassword | State::SentToken | State::SentLayer if response.is_empty() => {
                return Ok(ClientStep::Done);
            }
            State::SentScramFirst(state) => {
                let (state, message) = state.receive(response)?;
                (State::SentScramFinal(state), message)
            }
            State::SentScramFinal(state) => {
                return state.receive(response).map(|()| ClientStep::Done);
            }
            State::SentToken => {
                let error = ClientError::refused(response);
                (State::SentAcknowledgement(error), oauthbearer::SEPARATOR.to_owned())
            }
            State::SentAcknowledgement(error) => return Err(error),
            State::SentTicket(token) => {
                let choice = token.choose_layer(response)?;
                self.0 = State::SentLayer;
                return Ok(ClientStep::Send(choice));
            }
            State::SentPassword | State::SentLayer | State::Ended => {
                return Err(ClientError::Malformed);
            }
        };
        self.0 = state;
        Ok(ClientStep::Send(Secret::new(message.into())))
    }
}
