//! Verifies a peer's certificate chain, and explains a refusal.
//!
//! rustls lets every certificate of a trust store vouch for others. Java does not, and trust stores
//! that list each client's self-signed certificate rely on that: here too, a certificate that is
//! not an authority is trusted only as itself.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use crate::{
    Certificate, Error, certificate::Role, handshake_error::refuse_certificate, provider,
    settings::TRUSTSTORE_LOCATION,
};

/// The size limit of the issuers' names in a CertificateRequest. Beyond it none is sent, which lets
/// a client choose any certificate: Java refuses handshake messages above 32 KB.
const HINT_BYTES_MAX: usize = 16 << 10;

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct Trust {
    authorities: Arc<RootCertStore>,
    /// `None` if there is no authority.
    client_chains: Option<Arc<dyn ClientCertVerifier>>,
    /// The certificates that are trusted only as themselves.
    pinned: Vec<Certificate>,
    hints: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(crate) fn new(trusted: &[Certificate]) -> Result<Self, Error> {
        let (authorities, pinned): (Vec<_>, Vec<_>) =
            trusted.iter().cloned().partition(Certificate::is_authority);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().map(|it| it.der.clone()));
        if roots.is_empty() && pinned.is_empty() {
            return Err(Error::new(TRUSTSTORE_LOCATION, "rustls can use none of the certificates"));
        }
        let subjects = authorities.iter().map(|it| &it.subject_der);
        let mut hints: Vec<_> = subjects.chain(pinned.iter().map(|it| &it.issuer_der)).collect();
        if hints.iter().map(|name| name.len()).sum::<usize>() > HINT_BYTES_MAX {
            hints.clear();
        }
        let (roots, provider) = (Arc::new(roots), provider());
        Ok(Self {
            hints: hints.into_iter().cloned().map(DistinguishedName::from).collect(),
            algorithms: provider.signature_verification_algorithms,
            client_chains: WebPkiClientVerifier::builder_with_provider(
                Arc::clone(&roots),
                provider,
            )
            .build()
            .ok(),
            authorities: roots,
            pinned,
        })
    }

    /// Verifies one of this side's own chains, as a peer with the same trust store would.
    pub(crate) fn verify_own(&self, chain: &[Certificate], role: Role) -> Result<(), String> {
        let Some((own, issuers)) = chain.split_first() else { return Ok(()) };
        let issuers: Vec<_> = issuers.iter().map(|it| it.der.clone()).collect();
        self.verify(&own.der, &issuers, role, UnixTime::now()).map(drop)
    }

    fn verify(
        &self,
        presented: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<Certificate, String> {
        let peer = Certificate::parse(presented).ok_or("certificate is malformed")?;
        peer.check_end_entity(role)?;
        peer.check_dates_at(now)?;
        let verified = ParsedCertificate::try_from(presented).and_then(|parsed| {
            match (role, &self.client_chains) {
                _ if self.pinned.iter().any(|pinned| pinned.der[..] == presented[..]) => Ok(()),
                (_, None) => Err(CertificateError::UnknownIssuer.into()),
                (Role::Client, Some(chains)) => {
                    chains.verify_client_cert(presented, issuers, now).map(drop)
                }
                (Role::Server, Some(_)) => verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &self.authorities,
                    issuers,
                    now,
                    self.algorithms.all,
                ),
            }
        });
        match verified {
            Ok(()) => Ok(peer),
            Err(error) => Err(self.explain(&peer, issuers, role, &error, now)),
        }
    }

    fn explain(
        &self,
        peer: &Certificate,
        issuers: &[CertificateDer<'_>],
        role: Role,
        error: &rustls::Error,
        now: UnixTime,
    ) -> String {
        let rustls::Error::InvalidCertificate(error) = error else {
            return format!("{peer} is refused: {error}");
        };
        let issuer = &peer.issuer;
        match error {
            CertificateError::UnknownIssuer
                if self.pinned.iter().any(|it| it.subject_der == peer.issuer_der) =>
            {
                format!(
                    "{peer} is not in the trust store, and its issuer {issuer:?} is there without \
                     being a CA; trust the certificate itself, or reissue the issuer's with \
                     basicConstraints=CA:TRUE (keytool: -ext bc:c)"
                )
            }
            CertificateError::UnknownIssuer => format!(
                "{peer} is issued by {issuer:?}, which is not trusted; add its CA to the trust \
                 store, and any intermediate certificate to the key store"
            ),
            CertificateError::BadSignature => format!(
                "{peer} has no valid signature of the trusted {issuer:?}; it comes from another \
                 CA of that name, or from a CA whose RSA key is below 2048 bits, which rustls does \
                 not accept; reissue it from a trusted CA with a longer key"
            ),
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
                "{peer} or an issuer is signed with an algorithm that rustls does not accept, such \
                 as SHA-1 or DSA; reissue it with SHA-256 and an RSA or EC key"
            ),
            other => issuers
                .iter()
                .filter_map(|issuer| Certificate::parse(issuer))
                .find_map(|issuer| issuer.check_intermediate(role, now).err())
                .unwrap_or_else(|| {
                    format!(
                        "{peer} is refused: {other}; rustls is stricter than Java, so reissue it \
                         with only subjectAltName, keyUsage and extendedKeyUsage as extensions"
                    )
                }),
        }
    }
}

/// Verifies the peers of one acceptor or connector.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) trust: Trust,
    /// For a server: whether a client must present a certificate.
    pub(crate) requires_certificate: bool,
    /// For a client: whether the server's certificate must name the host.
    pub(crate) verifies_host_names: bool,
}

/// The methods that the two verifier traits have in common.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            verify_tls12_signature(message, certificate, signature, &self.trust.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            verify_tls13_signature(message, certificate, signature, &self.trust.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.trust.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let peer =
            self.trust.verify(presented, issuers, Role::Server, now).map_err(refuse_certificate)?;
        if self.verifies_host_names {
            peer.check_host(&host.to_str()).map_err(refuse_certificate)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.hints
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.trust.verify(presented, issuers, Role::Client, now).map_err(refuse_certificate)?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!();
}
