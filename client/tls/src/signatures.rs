//! Verifies the signatures of certificates and handshakes with the algorithms of rustls, whose own
//! functions cannot read an X.509 v1 certificate. They exclude SHA-1, DSA and short RSA keys.

use rustls::{
    CertificateError, DigitallySignedStruct,
    client::danger::HandshakeSignatureValid,
    crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::SignatureVerificationAlgorithm,
};

use crate::{Certificate, der};

/// The reason why a signature does not count.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SignatureError {
    Unsupported,
    Wrong,
}

/// Checks that `issuer`'s key has signed `certificate`.
pub(crate) fn verify_certificate(
    certificate: &Certificate,
    issuer: &Certificate,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), SignatureError> {
    let (signed, algorithm, signature) = parts(&certificate.der).ok_or(SignatureError::Wrong)?;
    let named: Vec<_> =
        algorithms.all.iter().copied().filter(|it| *it.signature_alg_id() == *algorithm).collect();
    verify(&named, issuer, signed, signature)
}

/// Checks the signature of a handshake against the peer's certificate.
pub(crate) fn verify_handshake(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
    is_tls13: bool,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let peer = Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    if is_tls13 {
        let key = peer.public_key[..].into();
        return verify_tls13_signature_with_raw_key(message, &key, signed, algorithms);
    }
    let named = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    verify(named.map_or(&[], |(_, named)| named), &peer, message, signed.signature())
        .map(|()| HandshakeSignatureValid::assertion())
        .map_err(|_| CertificateError::BadSignature.into())
}

/// `named` has the variants of one signature algorithm for different keys.
fn verify(
    named: &[&dyn SignatureVerificationAlgorithm],
    signer: &Certificate,
    message: &[u8],
    signature: &[u8],
) -> Result<(), SignatureError> {
    let (kind, key) = key_parts(&signer.public_key).ok_or(SignatureError::Unsupported)?;
    let algorithm = named.iter().find(|it| *it.public_key_alg_id() == *kind);
    let algorithm = algorithm.ok_or(SignatureError::Unsupported)?;
    algorithm.verify_signature(key, message, signature).map_err(|_| SignatureError::Wrong)
}

/// The signed part of a certificate, the signature's algorithm, and the signature.
fn parts(mut certificate: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let all = der::take(&mut certificate, der::SEQUENCE)?;
    let mut rest = all;
    der::take(&mut rest, der::SEQUENCE)?;
    let signed = all.get(..all.len() - rest.len())?;
    Some((signed, der::take(&mut rest, der::SEQUENCE)?, bits(rest)?))
}

/// The algorithm and the key of a SubjectPublicKeyInfo.
fn key_parts(mut info: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = der::take(&mut info, der::SEQUENCE)?;
    Some((der::take(&mut rest, der::SEQUENCE)?, bits(rest)?))
}

fn bits(mut element: &[u8]) -> Option<&[u8]> {
    der::take(&mut element, der::BIT_STRING)?.strip_prefix(&[0])
}
