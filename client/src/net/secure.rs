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
        let connecting = connect_for(&*self.inner, self.tls.as_ref(), host, port);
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

/// Opens the connection that `tls`, if any, will secure. An earlier address of the host is used only if
/// the handshake proves the server's name. A login cannot: a stranger could keep or relay it.
pub(crate) fn connect_for(
    net: &dyn Net,
    tls: Option<&Tls>,
    host: &str,
    port: u16,
) -> BoxFuture<'static, io::Result<Stream>> {
    if tls.is_some_and(|Tls(connector)| connector.verifies_host_names()) {
        net.connect_with_fallback(host, port)
    } else {
        net.connect(host, port)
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

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;
    use crate::{
        Security,
        env::{SystemClock, SystemEntropy},
        security::TlsBuilder,
    };

    /// Each connection fails, with the name of the method that was called.
    #[derive(Debug)]
    struct NamingNet;

    impl Net for NamingNet {
        fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
            unreachable!("a client does not listen")
        }

        fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
            ready(Err(io::Error::other("connect"))).boxed()
        }

        fn connect_with_fallback(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
            ready(Err(io::Error::other("connect_with_fallback"))).boxed()
        }
    }

    async fn falls_back(security: Security) -> bool {
        let env = Env {
            net: Arc::new(NamingNet),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(SystemEntropy),
        };
        let net = env.with_security(security).net;
        let error = net.connect("broker.test", 9092).await.map(drop).unwrap_err();
        error.to_string() == "connect_with_fallback"
    }

    #[tokio::test]
    async fn only_tls_that_verifies_the_host_name_falls_back() {
        let authority = concat!(env!("CARGO_MANIFEST_DIR"), "/tls/testdata/ca.pem");
        let builder = Tls::builder().trust_file(authority);
        let login = || Security::plaintext().with_sasl(Sasl::scram_sha_256("user", "password"));
        let with_tls = |builder: TlsBuilder| login().with_tls(builder.build().unwrap());

        assert!(falls_back(with_tls(builder.clone())).await);
        assert!(!falls_back(with_tls(builder.without_host_name_verification())).await);
        assert!(!falls_back(login()).await);
        assert!(!falls_back(Security::plaintext()).await);
    }
}
