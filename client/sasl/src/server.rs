//! The server's side of every mechanism.

use bytes::Bytes;
use protocol::{Secret, Timestamp};

use crate::{
    Mechanism, Nonce, gssapi, oauthbearer, plain,
    scram::{
        Algorithm, Credential,
        message::{ClientFirst, nonce_text},
        server::SentFirst,
    },
};

/// The most characters of a claimed name that a [`Failure`] keeps for the log.
const CLAIMED_NAME_CHARS_MAX: usize = 256;
const DETAIL_CHARS_MAX: usize = 512;

/// The credentials that a server accepts, as of now.
pub trait Accounts {
    /// The users of PLAIN.
    fn plain_users(&self) -> &plain::Users;

    /// A user's SCRAM credential.
    fn scram_credential(&self, algorithm: Algorithm, name: &str) -> Option<Credential>;

    /// The SCRAM credential and the owner of a delegation token that has not expired. It may run
    /// PBKDF2.
    fn delegation_token(&self, algorithm: Algorithm, id: &str) -> Option<(Credential, Identity)>;

    /// Validates a bearer token.
    ///
    /// # Errors
    /// If the token is not valid.
    fn bearer_token(&self, token: &str) -> Result<Identity, Failure>;

    /// Validates a Kerberos ticket, and returns the server's first token. It may read files.
    ///
    /// # Errors
    /// If the ticket is not valid.
    fn kerberos_ticket(&self, _token: &[u8]) -> Result<(Identity, gssapi::Token), Failure> {
        Err(Failure::new(None, Reason::UnsupportedMechanism))
    }

    /// The key from which the salts of unknown users are derived. It must be unknown to a client
    /// that has not logged in, and the same on every server: a real salt is.
    fn decoy_key(&self) -> &[u8];
}

/// The result of a login.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Identity {
    /// The user's name. For a delegation token, its owner's.
    pub name: String,
    /// Whether the client has logged in with a delegation token.
    pub is_delegation_token: bool,
    /// When the token expires. A password does not.
    pub expires_at: Option<Timestamp>,
}

impl Identity {
    /// A user with a password.
    #[must_use]
    pub fn user(name: &str) -> Self {
        Self { name: name.to_owned(), is_delegation_token: false, expires_at: None }
    }

    /// The owner of a delegation token.
    #[must_use]
    pub fn token_owner(name: &str, expires_at: Timestamp) -> Self {
        Self { is_delegation_token: true, expires_at: Some(expires_at), ..Self::user(name) }
    }
}

/// A failed login.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The start of the name that the client has claimed. It is untrusted text.
    pub name: Option<String>,
    /// The cause, for the server's log. The client gets [`Failure::client_message`].
    pub reason: Reason,
    /// The message of the Kerberos library, for the log.
    pub detail: Option<String>,
}

/// The cause of a failed login. It quotes nothing that the client has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant's message describes it")]
pub enum Reason {
    #[error("malformed SASL message")]
    Malformed,
    #[error("unknown user")]
    UnknownUser,
    #[error("wrong password")]
    WrongPassword,
    #[error("unknown or expired delegation token")]
    UnknownDelegationToken,
    #[error("the authorization id is not the authenticated name")]
    OtherAuthorizationId,
    #[error("the final SCRAM nonce is not the server's")]
    WrongNonce,
    #[error(
        "the final SCRAM nonce repeats the client's part, as librdkafka before 2.6.1 does; \
         upgrade the client"
    )]
    RepeatedNonce,
    #[error("invalid bearer token: {0}")]
    InvalidToken(&'static str),
    #[error("invalid bearer token: the JWKS has no key for its key id and algorithm")]
    UnknownSigningKey,
    #[error("invalid Kerberos ticket")]
    InvalidTicket,
    /// As in Kafka, the connection closes without an error, so that the client tries again.
    #[error("the Kerberos ticket cannot be accepted now")]
    RetriableTicket,
    #[error("no rule of sasl.kerberos.principal.to.local.rules gives a user name")]
    NoPrincipalRule,
    #[error("the listener has not enabled this mechanism")]
    UnsupportedMechanism,
    #[error("SaslHandshake and SaslAuthenticate are out of order")]
    OutOfOrder,
    #[error("a re-authentication cannot change the mechanism")]
    OtherMechanism,
    #[error("a re-authentication cannot change the principal")]
    OtherPrincipal,
}

impl Failure {
    /// A failure of a client that has claimed `name`.
    #[must_use]
    pub fn new(name: Option<&str>, reason: Reason) -> Self {
        Self {
            name: name.map(|name| name.chars().take(CLAIMED_NAME_CHARS_MAX).collect()),
            reason,
            detail: None,
        }
    }

    /// Adds a library's message.
    #[must_use]
    pub fn with_detail(self, detail: String) -> Self {
        Self { detail: Some(detail.chars().take(DETAIL_CHARS_MAX).collect()), ..self }
    }

    /// The error message for the client, in Kafka's words. It is the same for an unknown user and a
    /// wrong password.
    #[must_use]
    pub fn client_message(&self, mechanism: Mechanism) -> String {
        match (self.reason, mechanism) {
            (Reason::InvalidToken(_) | Reason::UnknownSigningKey, _) => {
                oauthbearer::REFUSAL.to_owned()
            }
            (Reason::UnknownUser | Reason::WrongPassword, Mechanism::Plain) => {
                "Authentication failed: Invalid username or password".to_owned()
            }
            (
                Reason::UnknownUser
                | Reason::WrongPassword
                | Reason::UnknownDelegationToken
                | Reason::InvalidTicket
                | Reason::NoPrincipalRule,
                _,
            ) => {
                format!(
                    "Authentication failed during authentication due to invalid credentials with \
                     SASL mechanism {mechanism}"
                )
            }
            (reason, _) => format!("Authentication failed: {reason}"),
        }
    }
}

/// The server's side of one exchange.
#[derive(Clone, Debug)]
pub struct Server {
    mechanism: Mechanism,
    state: State,
}

#[derive(Clone, Debug)]
enum State {
    Started(Nonce),
    SentScramFirst(Box<SentFirst>),
    AcceptedTicket(Box<gssapi::Accepted>),
    Ended,
}

/// The server's next action. The list is complete, so callers need no wildcard.
#[derive(Debug, PartialEq, Eq)]
pub enum ServerStep {
    /// Send this token, and pass the client's next one to [`Server::step`].
    Challenge(Secret<Bytes>),
    /// The client has logged in. Send this last token, which may be empty.
    Success(Identity, Secret<Bytes>),
    /// The login has failed. If there is a token, the mechanism sends it first, and reports the
    /// failure in response to the client's next one.
    Failure(Failure, Option<Secret<Bytes>>),
}

impl Server {
    /// Starts an exchange. In every mechanism, the client sends the first token.
    #[must_use]
    pub fn new(mechanism: Mechanism, nonce: Nonce) -> Self {
        Self { mechanism, state: State::Started(nonce) }
    }

    /// The mechanism of the exchange.
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Whether [`Self::step`] may take milliseconds for this token, because it calls
    /// [`Accounts::bearer_token`], [`Accounts::delegation_token`] or [`Accounts::kerberos_ticket`].
    /// Any other step takes a few hashes.
    #[must_use]
    pub fn is_expensive(&self, token: &[u8]) -> bool {
        match &self.state {
            State::Started(_) if self.mechanism.scram().is_some() => {
                ClientFirst::parse(token).is_some_and(|first| first.is_token)
            }
            State::Started(_) => self.mechanism != Mechanism::Plain,
            State::SentScramFirst(sent) => sent.is_token,
            State::AcceptedTicket(_) | State::Ended => false,
        }
    }

    /// Takes the client's next token. After a success or a failure, every token fails.
    pub fn step(&mut self, token: &[u8], accounts: &impl Accounts) -> ServerStep {
        self.try_step(token, accounts).unwrap_or_else(|failure| {
            let is_token =
                matches!(failure.reason, Reason::InvalidToken(_) | Reason::UnknownSigningKey);
            ServerStep::Failure(failure, is_token.then(|| Secret::new(oauthbearer::REFUSAL.into())))
        })
    }

    fn try_step(&mut self, token: &[u8], accounts: &impl Accounts) -> Result<ServerStep, Failure> {
        let state = std::mem::replace(&mut self.state, State::Ended);
        let (identity, last) = match (state, self.mechanism.scram()) {
            (State::Started(nonce), Some(algorithm)) => {
                let (sent, first) =
                    SentFirst::new(algorithm, token, &nonce_text(&nonce), accounts)?;
                self.state = State::SentScramFirst(Box::new(sent));
                return Ok(ServerStep::Challenge(Secret::new(first.into())));
            }
            (State::Started(_), None) if self.mechanism == Mechanism::Plain => {
                (accounts.plain_users().authenticate(token)?, String::new())
            }
            (State::Started(_), None) if self.mechanism == Mechanism::Gssapi => {
                let (identity, own) = accounts.kerberos_ticket(token)?;
                self.state = State::AcceptedTicket(Box::new(gssapi::Accepted::new(identity, own)));
                return self.try_step(token, accounts);
            }
            (State::AcceptedTicket(mut accepted), _) => {
                let step = accepted.step(token)?;
                if matches!(step, ServerStep::Challenge(_)) {
                    self.state = State::AcceptedTicket(accepted);
                }
                return Ok(step);
            }
            (State::Started(_), None) => {
                (oauthbearer::authenticate(token, accounts)?, String::new())
            }
            (State::SentScramFirst(sent), _) => sent.receive(token, accounts)?,
            (State::Ended, _) => return Err(Failure::new(None, Reason::Malformed)),
        };
        Ok(ServerStep::Success(identity, Secret::new(last.into())))
    }
}
