//! The client side of TLS.

use std::{
    fmt, io,
    net::Ipv4Addr,
    sync::{Arc, PoisonError, RwLock},
};

use rustls::{
    ClientConfig, ClientConnection, SignatureScheme, StreamOwned,
    client::{ResolvesClientCert, Resumption},
    pki_types::ServerName,
    sign::CertifiedKey,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::{
    Error, HandshakeError, Settings, Stores, Stream, certificate::Role, stores::Identity,
    stream::ReadAhead, verifier::Verifier,
};

/// A TLS connection over a blocking socket, which is its field `sock`.
pub type BlockingStream<IO> = StreamOwned<ClientConnection, IO>;

/// Opens TLS connections. Clones share their configuration.
#[derive(Clone)]
pub struct Connector {
    loaded: Arc<RwLock<Loaded>>,
}

#[derive(Clone)]
struct Loaded {
    config: Arc<ClientConfig>,
    verifies_host_names: bool,
}

impl Connector {
    /// Loads the stores that the settings name, or the system's roots. It blocks.
    ///
    /// # Errors
    /// The setting that cannot be honoured.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        Self::with_stores(settings, &Stores::load(settings)?)
    }

    /// Like [`Self::new`], with stores that are already loaded.
    ///
    /// # Errors
    /// There is no trusted certificate.
    pub fn with_stores(settings: &Settings, stores: &Stores) -> Result<Self, Error> {
        let verifies_host_names = settings.verifies_host_names();
        let verifier = Verifier::of_servers(stores.trust()?, verifies_host_names);
        let mut config = ClientConfig::builder_with_provider(settings.client_suites.provider())
            .with_protocol_versions(&settings.client_suites.versions())
            .map_err(|error| Error::new("ssl.cipher.suites", error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(Keys(stores.identities_for(Role::Client))));
        // Connections are long-lived, and each should verify the server's current certificate.
        config.resumption = Resumption::disabled();

        let loaded = Loaded { config: Arc::new(config), verifies_host_names };
        Ok(Self { loaded: Arc::new(RwLock::new(loaded)) })
    }

    /// Gives later handshakes of this connector and its clones the configuration of `newer`.
    /// Established connections are not affected.
    pub fn replace(&self, newer: &Self) {
        let loaded = newer.loaded();
        *self.loaded.write().unwrap_or_else(PoisonError::into_inner) = loaded;
    }

    /// Whether a server's certificate must name its host. Otherwise any trusted certificate passes.
    #[must_use]
    pub fn verifies_host_names(&self) -> bool {
        self.loaded().verifies_host_names
    }

    fn loaded(&self) -> Loaded {
        self.loaded.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn config(&self) -> Arc<ClientConfig> {
        self.loaded().config
    }

    /// Performs the handshake with the server `host`, a name or an address. There is no timeout:
    /// the caller must add one.
    ///
    /// # Errors
    /// A message for the user. [`is_refusal`](crate::is_refusal) tells whether a retry is futile.
    pub async fn connect<IO>(&self, host: &str, io: IO) -> io::Result<Stream<IO>>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let io = ReadAhead::new(io, Vec::new());
        let handshake = Box::pin(TlsConnector::from(self.config()).connect(server_name(host), io));
        handshake.await.map(Stream::new).map_err(|error| match HandshakeError::from_io(error) {
            HandshakeError::Io(error) => io::Error::new(
                error.kind(),
                format!(
                    "the connection ended during the TLS handshake ({error}); check that the \
                     listener uses SSL or SASL_SSL"
                ),
            ),
            refusal => io::Error::new(io::ErrorKind::InvalidData, refusal),
        })
    }

    /// Like [`Self::connect`], over a blocking socket.
    ///
    /// # Errors
    /// A message for the user.
    pub fn connect_blocking<IO>(&self, host: &str, mut io: IO) -> io::Result<BlockingStream<IO>>
    where
        IO: io::Read + io::Write,
    {
        let session = ClientConnection::new(self.config(), server_name(host));
        let mut session = session.map_err(io::Error::other)?;
        session.complete_io(&mut io).map_err(|error| match HandshakeError::from_io(error) {
            HandshakeError::Io(error) => error,
            refusal => io::Error::new(io::ErrorKind::InvalidData, refusal),
        })?;
        Ok(StreamOwned::new(session, io))
    }
}

/// No certificate names the placeholder for an invalid host, so it passes only with verification off.
fn server_name(host: &str) -> ServerName<'static> {
    ServerName::try_from(host.to_owned())
        .unwrap_or_else(|_| ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into()))
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

/// Chooses a key whose issuer the server names. Unlike Java it otherwise presents the first key,
/// so that the server's log says why the certificate is refused.
#[derive(Debug)]
struct Keys(Vec<Identity>);

impl ResolvesClientCert for Keys {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let usable = || self.0.iter().filter(|own| own.key.key.choose_scheme(schemes).is_some());
        let is_named =
            |own: &&Identity| own.chain.iter().any(|it| issuers.contains(&&it.issuer_der[..]));
        usable().find(is_named).or_else(|| usable().next()).map(|own| Arc::clone(&own.key))
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}
