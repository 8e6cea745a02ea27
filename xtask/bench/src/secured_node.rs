//! A single node with a listener of each security protocol, and connections to them.

use crate::bench::TOPIC;
use crate::connection::Connection;
use crate::server::Server;
use crate::socket::Socket;
use anyhow::{Context, Result, ensure};
use protocol::Secret;
use protocol::api::sasl_authenticate::SaslAuthenticateRequest;
use protocol::api::sasl_handshake::SaslHandshakeRequest;
use rcgen::{CertificateParams, KeyPair, PKCS_RSA_SHA256};
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use testkit::{Node, Port};
use tls::generate::Authority;

pub(crate) const USER: &str = "bench";
pub(crate) const PASSWORD: &str = "bench-password";

/// The partitions of the node's only topic.
pub(crate) const PARTITIONS: i32 = 6;

const SASL_VERSION: i16 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Listener {
    Plaintext,
    /// With a P-256 certificate, which costs the node and the client about the same.
    Tls,
    MutualTls,
    /// With a certificate of 2048 bits, which costs the node much more than the client.
    RsaTls,
    /// PLAIN without TLS.
    Sasl,
    /// PLAIN over TLS, with the RSA certificate.
    SaslTls,
}

#[derive(Debug)]
pub(crate) struct SecuredNode {
    pub(crate) server: Server,
    /// Each listener's port, and its client's TLS settings.
    listeners: BTreeMap<Listener, (u16, Option<Arc<ClientConfig>>)>,
}

impl SecuredNode {
    /// Starts a node with new certificates and further `settings`, and creates the topic.
    pub(crate) fn start(program: &Path, directory: &Path, settings: &[&str]) -> Result<Self> {
        let mut node = Node::single(program, directory, [""; 0])?;
        let [port, controller] =
            [node.bootstrap(), node.address(testkit::Listener::Controller)].map(|it| it.port());
        let reserved = [
            Port::reserve()?,
            Port::reserve()?,
            Port::reserve()?,
            Port::reserve()?,
            Port::reserve()?,
        ];
        let [tls, mutual, rsa, sasl, sasl_tls] = reserved.each_ref().map(|it| it.address().port());
        let authority = Authority::new("bench")?;
        let [key_store, rsa_store, trust_store] =
            ["pem", "rsa", "crt"].map(|kind| directory.with_extension(kind));
        let own = authority.issue("CN=node", &["127.0.0.1"])?;
        std::fs::write(&key_store, own.keystore_pem()).context("writing a key store")?;
        let rsa_key = KeyPair::generate_for(&PKCS_RSA_SHA256)?;
        let rsa_certificate =
            CertificateParams::new(["127.0.0.1".to_owned()])?.self_signed(&rsa_key)?.pem();
        std::fs::write(&rsa_store, rsa_key.serialize_pem() + &rsa_certificate)
            .context("writing a key store")?;
        let trusted = authority.certificate_pem() + &rsa_certificate;
        std::fs::write(&trust_store, &trusted).context("writing the trust store")?;

        let listeners = [
            ("PLAINTEXT", "PLAINTEXT", port),
            ("CONTROLLER", "PLAINTEXT", controller),
            ("TLS", "SSL", tls),
            ("MUTUAL", "SSL", mutual),
            ("RSA", "SSL", rsa),
            ("SASL", "SASL_PLAINTEXT", sasl),
            ("SASL_TLS", "SASL_SSL", sasl_tls),
        ];
        let addresses = listeners.map(|(name, _, port)| format!("{name}://127.0.0.1:{port}"));
        let protocols = listeners.map(|(name, protocol, _)| format!("{name}:{protocol}"));
        let jaas = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required \
             user_{USER}=\"{PASSWORD}\";"
        );
        node.properties.extend([
            format!("listeners={}", addresses.join(",")),
            format!("listener.security.protocol.map={}", protocols.join(",")),
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={}", key_store.display()),
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={}", trust_store.display()),
            format!("listener.name.rsa.ssl.keystore.location={}", rsa_store.display()),
            format!("listener.name.sasl_tls.ssl.keystore.location={}", rsa_store.display()),
            "listener.name.mutual.ssl.client.auth=required".to_owned(),
            "sasl.enabled.mechanisms=PLAIN".to_owned(),
            format!("listener.name.sasl.plain.sasl.jaas.config={jaas}"),
            format!("listener.name.sasl_tls.plain.sasl.jaas.config={jaas}"),
        ]);
        node.properties.extend(settings);
        let mut server = Server::spawn(node)?;
        server.wait_until_ready(1)?;

        let [anonymous, identified] = client_configs(&authority, &trusted)?;
        let mut node = Self::with_topic(server)?;
        node.listeners.extend([
            (Listener::Tls, (tls, Some(Arc::clone(&anonymous)))),
            (Listener::MutualTls, (mutual, Some(identified))),
            (Listener::RsaTls, (rsa, Some(Arc::clone(&anonymous)))),
            (Listener::Sasl, (sasl, None)),
            (Listener::SaslTls, (sasl_tls, Some(anonymous))),
        ]);
        Ok(node)
    }

    /// Starts a node without any security setting, which an older build accepts too.
    pub(crate) fn plaintext_only(program: &Path, directory: &Path) -> Result<Self> {
        Self::with_topic(Server::ottla(program, directory)?)
    }

    fn with_topic(server: Server) -> Result<Self> {
        server.create_topic(&TOPIC.into(), PARTITIONS, &[])?;
        let listeners = BTreeMap::from([(Listener::Plaintext, (server.address.port(), None))]);
        Ok(Self { server, listeners })
    }

    /// Connects without logging in.
    pub(crate) fn open(&self, listener: Listener) -> Result<Connection> {
        let (port, tls) = self.listeners.get(&listener).context("the node lacks the listener")?;
        Connection::over(Socket::connect((Ipv4Addr::LOCALHOST, *port).into(), tls.as_ref())?)
    }

    /// Connects, and logs in if the listener needs it.
    pub(crate) fn connect(&self, listener: Listener) -> Result<Connection> {
        let mut connection = self.open(listener)?;
        if matches!(listener, Listener::Sasl | Listener::SaslTls) {
            ensure!(log_in(&mut connection, PASSWORD)?, "the node refused the login");
        }
        Ok(connection)
    }
}

/// Logs in as [`USER`] with PLAIN, and returns whether the node accepted the password.
pub(crate) fn log_in(connection: &mut Connection, password: &str) -> Result<bool> {
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    let code = connection.call(&handshake, SASL_VERSION)?.error_code;
    ensure!(code.is_none(), "SaslHandshake failed: {code:?}");
    let auth_bytes = Secret::new(format!("\0{USER}\0{password}").into());
    let response = connection.call(&SaslAuthenticateRequest { auth_bytes }, SASL_VERSION)?;
    Ok(response.error_code.is_none())
}

/// The settings of a client without a certificate, and of one with. Neither resumes sessions, so
/// every connection has a full handshake.
pub(crate) fn client_configs(
    authority: &Authority,
    trusted: &str,
) -> Result<[Arc<ClientConfig>; 2]> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(trusted.as_bytes()) {
        roots.add(certificate?)?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    let own = authority.issue(&format!("CN={USER}"), &[])?;
    let chain = vec![CertificateDer::from_pem_slice(own.certificate_pem.as_bytes())?];
    let key = PrivateKeyDer::from_pem_slice(own.key_pem.expose().as_bytes())?;
    let anonymous = builder.clone().with_no_client_auth();
    Ok([anonymous, builder.with_client_auth_cert(chain, key)?].map(|mut config| {
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }))
}
