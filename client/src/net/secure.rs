//! The [`Net`] that adds TLS and a SASL login to the connections of another.

use std::{io, sync::Arc, time::Duration};

use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::time::timeout;

use super::{Listener, Net, Stream};
use crate::{Connection, ConnectionOptions, Env, Sasl, Tls, env::Entropy};

/// The time limit for finding out why a server has closed a TLS handshake.
const DIAGNOSIS_TIME_MAX: Duration = Duration::from_secs(1);

/// The SASL login of a network's connections: see [`Net::login`].
#[derive(Clone, Debug)]
pub struct Login {
    pub(crate) sasl: Sasl,
    pub(crate) entropy: Arc<dyn Entropy>,
    /// The network without TLS, on which an identity provider is reached.
    pub(crate) net: Arc<dyn Net>,
}

/// Why a login has no credentials to send.
#[derive(Clone, Debug)]
pub(crate) enum CredentialError {
    /// A later attempt may get a token.
    Unavailable(String),
    /// The settings are wrong.
    Invalid(String),
}

/// The source of the I/O error of a TLS handshake with a listener that has no TLS.
#[derive(Debug, thiserror::Error)]
#[error("the listener does not use TLS, but this client does")]
pub(crate) struct NoTls;

#[derive(Debug)]
pub(crate) struct SecureNet {
    inner: Arc<dyn Net>,
    tls: Option<Tls>,
    login: Option<Login>,
}

impl SecureNet {
    pub(crate) fn new(env: &Env, tls: Option<Tls>, sasl: Option<Sasl>) -> Self {
        let login = |sasl| Login { sasl, entropy: env.entropy.clone(), net: env.net.clone() };
        Self { inner: env.net.clone(), tls, login: sasl.map(login) }
    }
}

impl Net for SecureNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.inner.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let connecting = self.inner.connect(host, port);
        let Some(Tls(connector)) = self.tls.clone() else { return connecting };
        let (net, host) = (self.inner.clone(), host.to_owned());
        async move {
            let error = match Box::pin(connector.connect(&host, connecting.await?)).await {
                Ok(stream) => return Ok(Box::new(stream) as Stream),
                Err(error) => error,
            };
            // A plaintext listener takes the ClientHello for an oversized frame, and just closes.
            // So does a broker that stops or has too many connections, which is retriable.
            use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
            let is_closed = matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof);
            if is_closed && speaks_plaintext(&*net, &host, port).await {
                return Err(io::Error::other(NoTls));
            }
            Err(error)
        }
        .boxed()
    }

    fn login(&self, host: &str, port: u16) -> Option<Login> {
        self.login.clone().or_else(|| self.inner.login(host, port))
    }
}

/// Whether a server answers ApiVersions without TLS. Nothing else is sent, not even a client id.
async fn speaks_plaintext(net: &dyn Net, host: &str, port: u16) -> bool {
    let options = ConnectionOptions { client_id: None, ..ConnectionOptions::default() };
    let handshake = async {
        let stream = net.connect(host, port).await.ok()?;
        Connection::handshake(stream, host, &options).await.ok()
    };
    matches!(timeout(DIAGNOSIS_TIME_MAX, handshake).await, Ok(Some(_)))
}
