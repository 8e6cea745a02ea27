//! The server side of TLS.

use std::{
    fmt,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use rustls::{
    ServerConfig,
    server::{ClientHello, NoServerSessionStorage, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    Certificate, ClientAuth, Error, HandshakeError, Settings, Stores, Stream, certificate::Role,
    pacing::Pacer, settings::KEYSTORE_LOCATION, stores::Identity, stream::ReadAhead,
    verifier::Verifier,
};

/// The first byte of a TLS handshake. As a Kafka request's size it would mean 369 MB.
const HANDSHAKE_RECORD: u8 = 0x16;

/// The time for which a refused client's input is discarded. Closing with unread input resets the
/// connection, and the client might never see the alert.
const LINGER: Duration = Duration::from_millis(250);

/// The start of a TLS alert, from which Ottla's client learns the reason. With a fourth byte, Java's
/// would take it for the size of a response, and allocate 352 MB.
const KAFKA_REFUSAL: &[u8] = &[0x15, 0x03, 0x03];

const HTTP_REFUSAL: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 32\r\n\r\n\
      This port uses TLS: use https.\r\n";

/// Accepts TLS connections. Clones share their configuration, and their limit on the handshakes
/// that compute at one time.
#[derive(Clone)]
pub struct Acceptor {
    config: Arc<RwLock<Arc<ServerConfig>>>,
    pacer: Arc<Pacer>,
}

/// A connection whose handshake is complete.
#[derive(Debug)]
#[non_exhaustive]
pub struct Accepted<IO: AsyncRead + AsyncWrite + Unpin> {
    /// The connection.
    pub stream: Stream<IO>,
    /// The client's verified certificate, if it presented one.
    pub certificate: Option<Certificate>,
}

impl Acceptor {
    /// Loads the stores that the settings name. It blocks.
    ///
    /// # Errors
    /// The setting that cannot be honoured.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        Self::with_stores(settings, &Stores::load(settings)?)
    }

    /// Like [`Self::new`], with stores that are already loaded.
    ///
    /// # Errors
    /// There is no private key, or no trusted certificate for `ssl.client.auth`.
    pub fn with_stores(settings: &Settings, stores: &Stores) -> Result<Self, Error> {
        let identities = stores.identities_for(Role::Server);
        if identities.is_empty() {
            return Err(Error::new(
                KEYSTORE_LOCATION,
                "a TLS listener needs a private key; set this key, or ssl.keystore.key and \
                 ssl.keystore.certificate.chain",
            ));
        }
        let builder = ServerConfig::builder_with_provider(settings.server_suites.provider())
            .with_protocol_versions(&settings.server_suites.versions())
            .map_err(|error| Error::new("ssl.cipher.suites", error.to_string()))?;
        let builder = match settings.client_auth() {
            ClientAuth::None => builder.with_no_client_auth(),
            client_auth => builder.with_client_cert_verifier(Arc::new(Verifier::of_clients(
                stores.trust()?,
                client_auth == ClientAuth::Required,
            ))),
        };
        let mut config = builder.with_cert_resolver(Arc::new(Keys(identities)));
        config.ignore_client_order = true;
        if settings.client_auth() != ClientAuth::None {
            // A resumed session skips verification, and would outlive the client's certificate.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok(Self { config: Arc::new(RwLock::new(Arc::new(config))), pacer: Arc::default() })
    }

    /// Gives later handshakes of this acceptor and its clones the configuration of `newer`.
    /// Established connections are not affected.
    pub fn replace(&self, newer: &Self) {
        let config = newer.config();
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = config;
    }

    fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Performs the handshake. There is no timeout: the caller must add one.
    ///
    /// # Errors
    /// The reason, for the log.
    pub async fn accept<IO>(&self, mut io: IO) -> Result<Accepted<IO>, HandshakeError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let first = io.read_u8().await.map_err(|_| HandshakeError::Unused)?;
        if first != HANDSHAKE_RECORD {
            linger(io, if first.is_ascii_uppercase() { HTTP_REFUSAL } else { KAFKA_REFUSAL }).await;
            return Err(HandshakeError::Plaintext);
        }
        let handshake = async {
            let io = ReadAhead::new(io, vec![first]);
            Box::pin(TlsAcceptor::from(self.config()).accept(io).into_fallible()).await
        };
        let stream = match Box::pin(self.pacer.run(handshake)).await.map(Stream::new) {
            Ok(stream) => stream,
            Err((error, io)) => {
                linger(io, b"").await;
                return Err(HandshakeError::from_io(error));
            }
        };
        let malformed = || HandshakeError::Refused("the certificate is malformed".to_owned());
        let certificate = stream.peer_certificate().map(Certificate::parse);
        let certificate = certificate.map(|parsed| parsed.ok_or_else(malformed)).transpose()?;
        Ok(Accepted { stream, certificate })
    }
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptor").finish_non_exhaustive()
    }
}

/// Sends `reply`, closes this side, and waits briefly for the peer to close its own.
async fn linger(mut io: impl AsyncRead + AsyncWrite + Unpin, reply: &[u8]) {
    let drain = async {
        io.write_all(reply).await?;
        io.shutdown().await?;
        tokio::io::copy(&mut (&mut io).take(1 << 16), &mut tokio::io::sink()).await
    };
    let _closed = timeout(LINGER, drain).await;
}

/// Chooses the first key of a type that the client supports, as Java's key manager does.
#[derive(Debug)]
struct Keys(Vec<Identity>);

impl ResolvesServerCert for Keys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let keys = || self.0.iter().map(|identity| &identity.key);
        let usable = keys().find(|it| it.key.choose_scheme(hello.signature_schemes()).is_some());
        // With an unusable key, rustls reports the mismatch rather than a missing certificate.
        usable.or_else(|| keys().next()).cloned()
    }
}
