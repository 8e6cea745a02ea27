//! Handshakes and streams between an acceptor and a connector, over pipes.

use std::{
    io::{self, IoSlice},
    sync::Arc,
};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    sign::{CertifiedKey, SingleCertAndKey},
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

use super::{assert_contains, settings};
use crate::{
    Accepted, Acceptor, Connector, HandshakeError, Stores, Stream, generate::Authority, is_refusal,
    provider,
};

const NODE: &str = "keystore.location=pkcs8.pem";
const TRUST: &str = "truststore.location=ca.pem";
const REQUIRED: &str = "client.auth=required";

type Server = Result<Accepted<DuplexStream>, HandshakeError>;

fn acceptor(pairs: &[&str]) -> Acceptor {
    Acceptor::new(&settings(&[&[NODE, TRUST][..], pairs].concat())).unwrap()
}

fn connector(pairs: &[&str]) -> Connector {
    Connector::new(&settings(&[&[TRUST][..], pairs].concat())).unwrap()
}

/// A handshake, and the client's read of one byte: only then does it see a refusal in TLS 1.3.
async fn connect(
    acceptor: &Acceptor,
    connector: &Connector,
    host: &str,
) -> (Server, io::Result<Stream<DuplexStream>>) {
    let (near, far) = duplex(1 << 16);
    let server = async {
        let mut accepted = acceptor.accept(far).await?;
        accepted.stream.write_u8(7).await.unwrap();
        accepted.stream.flush().await.unwrap();
        Ok(accepted)
    };
    let client = async {
        let mut stream = connector.connect(host, near).await?;
        assert_eq!(stream.read_u8().await?, 7);
        Ok(stream)
    };
    tokio::join!(server, client)
}

/// The subject of the client as the server sees it.
async fn subject(server: &[&str], client: &[&str]) -> Option<String> {
    let (accepted, _stream) = connect(&acceptor(server), &connector(client), "localhost").await;
    accepted.unwrap().certificate.map(|it| it.subject().to_owned())
}

/// The reasons that the server and the client give.
async fn refusal(server: &[&str], client: &[&str], host: &str) -> (String, String) {
    let (accepted, connected) = connect(&acceptor(server), &connector(client), host).await;
    let error = connected.unwrap_err();
    assert!(is_refusal(&error), "{error}");
    (accepted.unwrap_err().to_string(), error.to_string())
}

#[tokio::test]
async fn client_auth_has_kafkas_three_modes_in_both_versions() {
    for version in ["enabled.protocols=TLSv1.2", "enabled.protocols=TLSv1.3"] {
        let node = Some("CN=node,O=Example".to_owned());
        assert_eq!(subject(&[version], &[NODE]).await, None);
        assert_eq!(subject(&[version, "client.auth=requested"], &[]).await, None);
        assert_eq!(subject(&[version, "client.auth=requested"], &[NODE]).await, node);
        assert_eq!(subject(&[version, REQUIRED], &[NODE]).await, node);
        let (server, client) = refusal(&[version, REQUIRED], &[], "localhost").await;
        assert_contains(server, "presented no certificate");
        assert_contains(client, "certificate");
        let stranger = ["keystore.location=self-signed.pem"];
        let (server, _) =
            refusal(&[version, "client.auth=requested"], &stranger, "localhost").await;
        assert_contains(server, "which is not trusted");
    }
}

#[tokio::test]
async fn host_name_is_verified_unless_turned_off() {
    let (server, client) = refusal(&[], &[], "other.example.com").await;
    assert_contains(client, "not valid for other.example.com, only for \"DNS:localhost, IP:127");
    assert_contains(server, "refused this side's certificate");
    assert!(connect(&acceptor(&[]), &connector(&[]), "127.0.0.1").await.1.is_ok());
    let off = "endpoint.identification.algorithm=";
    for host in ["other.example.com", "not a name"] {
        assert!(connect(&acceptor(&[]), &connector(&[off]), host).await.1.is_ok());
    }
    // The chain is still verified.
    let (_, client) = refusal(&["keystore.location=self-signed.pem"], &[off], "localhost").await;
    assert_contains(client, "not trusted");
}

#[tokio::test]
async fn refused_certificate_comes_with_the_remedy() {
    let (_, client) = refusal(&["keystore.location=cn-only.pem"], &[], "127.0.0.1").await;
    assert_contains(client, "no subjectAltName; reissue it with subjectAltName=IP:127.0.0.1");
    let (_, client) = refusal(&["keystore.location=sha1.pem"], &[], "localhost").await;
    assert_contains(client, "reissue it with SHA-256");
    for (file, words) in [
        ("server-only.pem", "lacks clientAuth"),
        ("below-server-ca.pem", "\"CN=server-ca\" lacks clientAuth"),
    ] {
        let client = format!("keystore.location={file}");
        assert_contains(refusal(&[REQUIRED], &[&client], "localhost").await.0, words);
    }
}

/// Connects with rustls itself, which presents any certificate with any key.
async fn present(certificate: &[u8], key: &[u8], server: &[&str]) -> Server {
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_slice(include_bytes!("../../testdata/ca.pem")).unwrap())
        .unwrap();
    let key = PrivateKeyDer::from_pem_slice(key).unwrap();
    let key = provider().key_provider.load_private_key(key).unwrap();
    let own = CertifiedKey::new(vec![CertificateDer::from_pem_slice(certificate).unwrap()], key);
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    let (near, far) = duplex(1 << 16);
    let client = tokio_rustls::TlsConnector::from(Arc::new(config));
    let client = async {
        let mut stream = client.connect("localhost".try_into().unwrap(), near).await?;
        stream.shutdown().await.map(|()| stream)
    };
    let acceptor = acceptor(&[&[REQUIRED][..], server].concat());
    tokio::join!(acceptor.accept(far), client).0
}

#[tokio::test]
async fn certificate_that_only_other_clients_can_present_is_explained() {
    let v1 = include_bytes!("../../testdata/v1.pem");
    let short = include_bytes!("../../testdata/short-key.pem");
    assert_contains(present(short, v1, &[]).await.unwrap_err(), "below 2048 bits");
}

#[tokio::test]
async fn certificates_of_the_usual_tutorials_work_on_both_sides() {
    for version in ["enabled.protocols=TLSv1.2", "enabled.protocols=TLSv1.3"] {
        for (file, trusted) in [("v1", "ca"), ("cn-only", "ca"), ("own-ca", "own-ca")] {
            let own = format!("keystore.location={file}.pem");
            let trust = format!("truststore.location={trusted}.pem");
            let found = subject(&[version, REQUIRED, &own, &trust], &[&own, &trust]).await;
            assert_eq!(found.as_deref(), Some("CN=localhost"), "{file}");
        }
        // The certificate is worthless without its key.
        let other_key = include_bytes!("../../testdata/cn-only.pem");
        let accepted =
            present(include_bytes!("../../testdata/v1.pem"), other_key, &[version]).await;
        assert_contains(accepted.unwrap_err(), "BadSignature");
    }
}

#[tokio::test]
async fn each_side_presents_the_certificate_of_its_purpose() {
    for file in ["server-first", "client-first"] {
        let own = format!("keystore.location={file}.p12");
        let trust = "truststore.location=two-purposes-ca.pem";
        let both = [&own, "keystore.password=store-secret", trust, REQUIRED];
        assert_eq!(subject(&both, &both).await.as_deref(), Some("CN=client"), "{file}");
        let stores = Stores::load(&settings(&both)).unwrap();
        assert_eq!(stores.check_between_peers(&settings(&both)), Ok(()));
        assert_eq!(stores.check_as_server(), Ok(()));
    }
}

#[tokio::test]
async fn trusted_certificate_that_is_no_ca_vouches_only_for_itself() {
    let server = [REQUIRED, "truststore.location=self-signed.pem"];
    let own = subject(&server, &["keystore.location=self-signed.pem"]).await;
    assert_eq!(own.as_deref(), Some("CN=alice"));
    let (reason, _) =
        refusal(&server, &["keystore.location=signed-by-peer.pem"], "localhost").await;
    assert_contains(reason, "without being a CA");
    // The certificate is worthless without its key.
    let certificate = include_bytes!("../../testdata/self-signed.pem");
    let other_key = include_bytes!("../../testdata/cn-only.pem");
    assert!(present(certificate, certificate, &server).await.is_ok());
    assert_contains(present(certificate, other_key, &server).await.unwrap_err(), "BadSignature");
}

#[tokio::test]
async fn expired_certificate_is_refused() {
    let authority = Authority::new("ca").unwrap();
    let expired = authority.issue_expiring("CN=alice", &[], -1).unwrap();
    let trust = format!("truststore.certificates={}", authority.certificate_pem());
    let (certificate, key) = (expired.certificate_pem.as_bytes(), expired.key_pem.expose());
    let accepted = present(certificate, key.as_bytes(), &["truststore.location=", &trust]).await;
    assert_contains(accepted.unwrap_err(), "certificate \"CN=alice\" expired on");
}

#[tokio::test]
async fn versions_and_suites_restrict_the_handshake() {
    let (only_12, only_13) = ("enabled.protocols=TLSv1.2", "enabled.protocols=TLSv1.3");
    for (server, client) in [(only_12, only_13), (only_13, only_12), (only_13, "protocol=TLSv1.2")]
    {
        let (server, client) = refusal(&[server], &[client], "localhost").await;
        assert_contains(server, "ssl.enabled.protocols");
        assert_contains(client, "ssl.enabled.protocols");
    }
    let chacha = "cipher.suites=TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
    let (_, stream) = connect(&acceptor(&[chacha]), &connector(&[]), "localhost").await;
    assert_contains(format!("{:?}", stream.unwrap()), "ECDSA_WITH_CHACHA20");
    let aes = "cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    assert_contains(refusal(&[chacha], &[aes], "localhost").await.0, "ssl.cipher.suites");
}

#[tokio::test]
async fn plaintext_and_silence_are_told_apart() {
    for (sent, reply) in
        [(&b""[..], ""), (b"\0\0\0\x0a", "\x15\x03\x03"), (b"GET / HTTP/1.1\r\n\r\n", "https")]
    {
        let (mut near, far) = duplex(1024);
        near.write_all(sent).await.unwrap();
        near.shutdown().await.unwrap();
        match acceptor(&[]).accept(far).await {
            Err(HandshakeError::Unused) => assert!(sent.is_empty()),
            Err(HandshakeError::Plaintext) => assert!(!sent.is_empty()),
            other => panic!("{other:?}"),
        }
        let mut received = String::new();
        near.read_to_string(&mut received).await.unwrap();
        assert_eq!(received.is_empty(), reply.is_empty());
        assert_contains(received, reply);
    }
}

#[tokio::test]
async fn replaced_configuration_spares_established_connections() {
    let (server, client) = (acceptor(&[]), connector(&[]));
    let (accepted, connected) = connect(&server, &client, "localhost").await;
    server.replace(&acceptor(&[REQUIRED]));
    assert!(connect(&server, &client, "localhost").await.0.is_err());
    client.replace(&connector(&[NODE]));
    assert!(connect(&server, &client, "localhost").await.0.is_ok());
    let (mut accepted, mut connected) = (accepted.unwrap(), connected.unwrap());
    connected.write_u8(9).await.unwrap();
    connected.flush().await.unwrap();
    assert_eq!(accepted.stream.read_u8().await.unwrap(), 9);
}

#[tokio::test]
async fn vectored_write_takes_all_slices_and_an_unclean_close_is_the_end() {
    let (accepted, connected) = connect(&acceptor(&[]), &connector(&[]), "localhost").await;
    let (mut server, mut client) = (accepted.unwrap().stream, connected.unwrap());
    let slices = [IoSlice::new(b"ab"); 100];
    assert_eq!(client.write_vectored(&slices).await.unwrap(), 200);
    // The pipe is then full, so the dropped stream can't send its close_notify.
    let large = vec![1; 1 << 20];
    assert!(client.write(&large).await.unwrap() < large.len());
    drop(client);
    let mut received = Vec::new();
    server.read_to_end(&mut received).await.unwrap();
    assert!(received.starts_with(&b"ab".repeat(100)));
}
