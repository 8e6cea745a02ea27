//! Nodes whose listeners all use mutual TLS, and raw clients that reach them.
//!
//! The listeners are `SSL` and `CONTROLLER`. The stores are PEM files that a test can replace.

use std::{fs, io, path::PathBuf};

use protocol::{CorrelationId, api::metadata::MetadataRequest};
use tempfile::TempDir;
use tls::generate::{Authority, Issued};
use tokio::net::{TcpListener, TcpStream};

use crate::{
    client::{Client, encode},
    node::Host,
};

pub(crate) const NODE: &str = "CN=node";
pub(crate) const LOOPBACK: &str = "127.0.0.1";

/// A CA, and a directory with the nodes' `node.pem` and `ca.pem`.
pub(crate) struct Pki {
    pub(crate) authority: Authority,
    directory: TempDir,
}

impl Pki {
    pub(crate) fn new() -> Self {
        let authority = Authority::new("test-ca").unwrap();
        let pki = Self { authority, directory: tempfile::tempdir().unwrap() };
        pki.write("ca.pem", &pki.authority.certificate_pem());
        pki.write("node.pem", &pki.issue(NODE).keystore_pem());
        pki
    }

    pub(crate) fn issue(&self, subject: &str) -> Issued {
        self.authority.issue(subject, &[LOOPBACK]).unwrap()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Replaces a file atomically.
    pub(crate) fn write(&self, name: &str, content: &str) {
        fs::write(self.path("next"), content).unwrap();
        fs::rename(self.path("next"), self.path(name)).unwrap();
    }

    /// Secures both listeners of a host, whose test client then has a node's subject. `settings`
    /// override the fixture's.
    pub(crate) fn secure(&self, host: &mut Host, settings: &[&str]) {
        let (broker, controller) = (host.broker_port(), host.controller_port());
        for setting in [
            &format!("listeners=SSL://{LOOPBACK}:{broker},CONTROLLER://{LOOPBACK}:{controller}"),
            "listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL",
            "inter.broker.listener.name=SSL",
            "ssl.client.auth=required",
            &format!("ssl.keystore.location={}", self.path("node.pem").display()),
            &format!("ssl.truststore.location={}", self.path("ca.pem").display()),
        ] {
            host.set(setting);
        }
        settings.iter().for_each(|setting| host.set(setting));
        host.set_connector(self.connector(Some(&self.issue(NODE))));
    }

    pub(crate) fn host(&self, settings: &[&str]) -> Host {
        let mut host = Host::new(&[]);
        self.secure(&mut host, settings);
        host
    }

    /// A connector that trusts this CA, and presents `own` if asked.
    pub(crate) fn connector(&self, own: Option<&Issued>) -> tls::Connector {
        let settings = tls::Settings::from_lookup(|key| match key {
            "ssl.truststore.certificates" => Some(self.authority.certificate_pem()),
            "ssl.keystore.key" => own.map(|own| own.key_pem.expose().clone()),
            "ssl.keystore.certificate.chain" => own.map(|own| own.certificate_pem.clone()),
            _ => None,
        });
        tls::Connector::new(&settings.unwrap()).unwrap()
    }

    /// A raw client with a new certificate for `subject`.
    pub(crate) async fn connect_as(&self, port: u16, subject: &str) -> Client {
        connect(&self.connector(Some(&self.issue(subject))), port).await.unwrap()
    }
}

pub(crate) async fn handshake(
    connector: &tls::Connector,
    port: u16,
) -> io::Result<tls::Stream<TcpStream>> {
    let socket = TcpStream::connect((LOOPBACK, port)).await?;
    socket.set_nodelay(true)?;
    connector.connect(LOOPBACK, socket).await
}

/// A raw client whose bytes pass through one TLS connection.
pub(crate) async fn connect(connector: &tls::Connector, port: u16) -> io::Result<Client> {
    let mut encrypted = handshake(connector, port).await?;
    let tunnel = TcpListener::bind((LOOPBACK, 0)).await?;
    let client = Client::connect(tunnel.local_addr()?.port()).await;
    let (mut plain, _) = tunnel.accept().await?;
    plain.set_nodelay(true)?;
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut plain, &mut encrypted).await });
    Ok(client)
}

/// Whether a new connection gets a response.
pub(crate) async fn is_admitted(connector: &tls::Connector, port: u16) -> bool {
    let Ok(mut client) = connect(connector, port).await else { return false };
    client.send_frame(&encode(13, CorrelationId(1), &MetadataRequest::default())).await;
    client.receive_frame().await.is_some()
}
