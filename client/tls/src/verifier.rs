//! The adapter through which rustls verifies a peer with a [`Trust`].

use rustls::{
    DigitallySignedStruct, DistinguishedName, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};

use crate::{
    Certificate,
    certificate::Role,
    handshake_error::refuse_certificate,
    signatures::verify_handshake,
    trust::{Purpose, Trust},
};

/// The size limit of the issuers' names in a CertificateRequest. Beyond it none is sent, which lets
/// a client choose any certificate: Java refuses handshake messages above 32 KB.
const HINT_BYTES_MAX: usize = 16 << 10;

/// Verifies the peers of one acceptor or connector.
#[derive(Debug)]
pub(crate) struct Verifier {
    trust: Trust,
    hints: Vec<DistinguishedName>,
    requires_certificate: bool,
    verifies_host_names: bool,
}

impl Verifier {
    pub(crate) fn of_clients(trust: Trust, requires_certificate: bool) -> Self {
        let issuer_name = |trusted: &Certificate| match trusted.is_authority() {
            true => trusted.subject_der.clone(),
            false => trusted.issuer_der.clone(),
        };
        let mut hints: Vec<_> = trust.certificates.iter().map(issuer_name).collect();
        if hints.iter().map(Vec::len).sum::<usize>() > HINT_BYTES_MAX {
            hints.clear();
        }
        let hints = hints.into_iter().map(DistinguishedName::from).collect();
        Self { trust, hints, requires_certificate, verifies_host_names: false }
    }

    pub(crate) fn of_servers(trust: Trust, verifies_host_names: bool) -> Self {
        Self { trust, hints: Vec::new(), requires_certificate: true, verifies_host_names }
    }

    fn verify(
        &self,
        presented: &[u8],
        issuers: &[CertificateDer<'_>],
        purpose: Purpose<'_>,
    ) -> Result<(), rustls::Error> {
        let peer = Certificate::parse(presented).ok_or_else(|| "certificate is malformed".into());
        let sent: Vec<_> = issuers.iter().filter_map(|der| Certificate::parse(der)).collect();
        peer.and_then(|peer| self.trust.verify(&peer, &sent, purpose)).map_err(refuse_certificate)
    }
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
            verify_handshake(message, certificate, signature, &self.trust.algorithms, false)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            verify_handshake(message, certificate, signature, &self.trust.algorithms, true)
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
        let host = self.verifies_host_names.then(|| host.to_str());
        self.verify(
            presented,
            issuers,
            Purpose { role: Role::Server, now, host: host.as_deref() },
        )?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.verify(presented, issuers, Purpose { role: Role::Client, now, host: None })?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!();
}
