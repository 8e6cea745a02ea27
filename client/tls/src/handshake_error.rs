//! The reasons why a handshake fails, in words that name the setting or certificate to change.

use std::{io, sync::Arc};

use rustls::{AlertDescription, CertificateError, InvalidMessage, OtherError, PeerIncompatible};

/// A failed handshake.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// The peer closed the connection before its first byte, as a TCP health check does.
    #[error("the peer closed the connection without sending anything")]
    Unused,
    /// The client's first bytes are not TLS.
    #[error(
        "the client sent plaintext to a TLS listener; it needs security.protocol=SSL or SASL_SSL, \
         or an https:// URL"
    )]
    Plaintext,
    /// One side refused the other's certificate or parameters. A retry would fail too.
    #[error("{0}")]
    Refused(String),
    /// The connection failed.
    #[error("the connection ended during the TLS handshake: {0}")]
    Io(io::Error),
}

impl HandshakeError {
    /// Classifies an error of tokio-rustls.
    pub(crate) fn from_io(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(inner) => Self::Refused(explain(inner)),
            None => Self::Io(error),
        }
    }
}

/// Whether an error of [`Connector::connect`](crate::Connector::connect) or of a
/// [`Stream`](crate::Stream) is a refusal, which a retry would not cure. In TLS 1.3, a client
/// learns only at its first read that the server has refused its certificate.
#[must_use]
pub fn is_refusal(error: &io::Error) -> bool {
    matches!(error.get_ref().and_then(|it| it.downcast_ref()), Some(HandshakeError::Refused(_)))
}

/// Turns the error of a read into a refusal, if it is the server's alert about the handshake.
pub(crate) fn explain_late_refusal(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(inner @ rustls::Error::AlertReceived(alert)) if is_about_certificate(*alert) => {
            io::Error::new(error.kind(), HandshakeError::Refused(explain(inner)))
        }
        _ => error,
    }
}

/// The error with which a verifier passes its explanation through rustls.
pub(crate) fn refuse_certificate(reason: String) -> rustls::Error {
    CertificateError::Other(OtherError(Arc::new(HandshakeError::Refused(reason)))).into()
}

fn is_about_certificate(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::CertificateRequired
            | AlertDescription::UnknownCA
            | AlertDescription::AccessDenied
    )
}

fn explain(error: &rustls::Error) -> String {
    use rustls::Error as Tls;
    match error {
        Tls::InvalidCertificate(CertificateError::Other(OtherError(reason))) => {
            format!("the peer's {reason}")
        }
        Tls::NoCertificatesPresented => {
            "the client presented no certificate, and ssl.client.auth is required; a Java client \
             presents none unless its issuer is in this listener's trust store"
                .to_owned()
        }
        Tls::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server requires a client certificate; set ssl.keystore.location".to_owned()
        }
        Tls::AlertReceived(alert) if is_about_certificate(*alert) => format!(
            "the peer refused this side's certificate (alert {alert:?}) and has the reason in its \
             log; check its trust store, and the certificate's names and dates"
        ),
        Tls::AlertReceived(AlertDescription::ProtocolVersion)
        | Tls::PeerIncompatible(
            PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled,
        ) => {
            "the two sides have no TLS version in common; compare ssl.enabled.protocols".to_owned()
        }
        Tls::AlertReceived(AlertDescription::HandshakeFailure) | Tls::PeerIncompatible(_) => {
            format!(
                "the two sides can't agree ({error}); compare ssl.cipher.suites, \
                 ssl.enabled.protocols, ssl.client.auth and the type of the server's key"
            )
        }
        Tls::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the peer does not speak TLS; check the port and security.protocol".to_owned(),
        other => other.to_string(),
    }
}
