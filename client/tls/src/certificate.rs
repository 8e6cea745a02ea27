//! The fields of a certificate that principals, metrics and error messages need, and the defects
//! for which rustls refuses a certificate that Java accepts.

use std::{collections::BTreeSet, fmt, net::IpAddr};

use rustls::{
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_parser::{extensions::GeneralName, public_key::PublicKey, time::ASN1Time};

use crate::distinguished_name::rfc2253;

/// The size of the shortest RSA modulus that rustls accepts. Java accepts 1024 bits.
const RSA_MODULUS_BYTES_MIN: usize = 2048 / 8;

/// A parsed X.509 certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    pub(crate) der: CertificateDer<'static>,
    subject: String,
    pub(crate) issuer: String,
    pub(crate) subject_der: Vec<u8>,
    pub(crate) issuer_der: Vec<u8>,
    pub(crate) public_key: Vec<u8>,
    alternative_names: BTreeSet<String>,
    not_before: i64,
    not_after: i64,
    version: u32,
    has_short_key: bool,
    is_ca: bool,
    may_sign_certificates: bool,
    is_for_servers: bool,
    is_for_clients: bool,
}

/// The side of a handshake that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Server,
    Client,
}

impl Certificate {
    /// `None` if the bytes are not a certificate.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let (rest, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = parsed.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let purposes = parsed.extended_key_usage().ok()?.map(|purposes| purposes.value);
        let usage = parsed.key_usage().ok()?;
        Some(Self {
            der: CertificateDer::from(der.get(..der.len() - rest.len())?.to_vec()),
            subject: rfc2253(parsed.subject().as_raw())?,
            issuer: rfc2253(parsed.issuer().as_raw())?,
            subject_der: parsed.subject().as_raw().to_vec(),
            issuer_der: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().raw.to_vec(),
            alternative_names: names.map(alternative_name).collect(),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
            version: parsed.version().0.saturating_add(1),
            has_short_key: matches!(
                parsed.public_key().parsed(),
                Ok(PublicKey::RSA(key)) if key.modulus.len() < RSA_MODULUS_BYTES_MIN
            ),
            is_ca: parsed.is_ca(),
            may_sign_certificates: usage.is_none_or(|usage| usage.value.key_cert_sign()),
            is_for_servers: purposes.is_none_or(|purposes| purposes.server_auth),
            is_for_clients: purposes.is_none_or(|purposes| purposes.client_auth),
        })
    }

    /// The subject in Java's RFC 2253 form, such as `CN=alice,O=Example`.
    #[must_use]
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// The subject alternative names, such as `DNS:example.com` and `IP:127.0.0.1`.
    #[must_use]
    pub fn alternative_names(&self) -> &BTreeSet<String> {
        &self.alternative_names
    }

    /// The end of the validity period, in seconds since the Unix epoch.
    #[must_use]
    pub fn not_after(&self) -> i64 {
        self.not_after
    }

    /// [`Self::not_after`] as a date.
    #[must_use]
    pub fn expiry_text(&self) -> String {
        date(self.not_after)
    }

    /// Whether the certificate has any name that host name verification can match.
    #[must_use]
    pub fn has_host_names(&self) -> bool {
        self.alternative_names
            .iter()
            .any(|name| name.starts_with("DNS:") || name.starts_with("IP:"))
    }

    /// Checks that the certificate is valid for a host name or address.
    ///
    /// # Errors
    /// The names that it has, and how to reissue it.
    pub fn check_host(&self, host: &str) -> Result<(), String> {
        let name = ServerName::try_from(host).ok();
        let parsed = ParsedCertificate::try_from(&self.der).ok();
        if parsed.zip(name).is_some_and(|(own, name)| verify_server_name(&own, &name).is_ok()) {
            return Ok(());
        }
        let kind = if host.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
        let problem = if self.has_host_names() {
            let names: Vec<&str> = self.alternative_names.iter().map(String::as_str).collect();
            format!("is not valid for {host}, only for {:?}", names.join(", "))
        } else {
            format!(
                "is not valid for {host}: it has no subjectAltName, and unlike Java, rustls does \
                 not look for the host name in the CN"
            )
        };
        Err(format!(
            "{self} {problem}; reissue it with subjectAltName={kind}:{host} (openssl) or \
             -ext SAN={kind}:{host} (keytool), or set ssl.endpoint.identification.algorithm to an \
             empty value on the connecting side"
        ))
    }

    /// Checks the validity period against the system's clock.
    ///
    /// # Errors
    /// The date that has passed, or has yet to come.
    pub fn check_dates(&self) -> Result<(), String> {
        self.check_dates_at(UnixTime::now())
    }

    pub(crate) fn check_dates_at(&self, now: UnixTime) -> Result<(), String> {
        match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
            now if now > self.not_after => {
                Err(format!("{self} expired on {}; renew it", date(self.not_after)))
            }
            now if now < self.not_before => Err(format!(
                "{self} is not valid before {}; check the clocks",
                date(self.not_before)
            )),
            _ => Ok(()),
        }
    }

    pub(crate) fn check_version(&self) -> Result<(), String> {
        if self.version == 3 {
            return Ok(());
        }
        Err(format!(
            "{self} is X.509 v{}, which Java accepts and rustls does not; reissue it as v3 by \
             signing it with an extension, as in openssl x509 -req -extfile <(echo \
             subjectAltName=DNS:HOST), or with keytool -gencert",
            self.version
        ))
    }

    /// Checks that rustls accepts the certificate as a peer's own.
    pub(crate) fn check_end_entity(&self, role: Role) -> Result<(), String> {
        self.check_version()?;
        if self.is_ca {
            return Err(format!(
                "{self} is a CA certificate (basicConstraints CA:TRUE), which Java accepts as a \
                 peer's own and rustls does not; reissue it with basicConstraints=CA:FALSE, which \
                 openssl req -x509 takes as -addext basicConstraints=critical,CA:FALSE"
            ));
        }
        self.check_key()?;
        self.check_purpose(role)
    }

    /// Checks that rustls accepts the certificate between a peer's own and a trusted one.
    pub(crate) fn check_intermediate(&self, role: Role, now: UnixTime) -> Result<(), String> {
        self.check_dates_at(now)?;
        self.check_key()?;
        self.check_purpose(role)
    }

    fn check_key(&self) -> Result<(), String> {
        if !self.has_short_key {
            return Ok(());
        }
        Err(format!(
            "{self} has an RSA key below 2048 bits, which Java accepts and rustls does not; \
             reissue it with a new key (openssl: -newkey rsa:2048; keytool: -keysize 2048)"
        ))
    }

    fn check_purpose(&self, role: Role) -> Result<(), String> {
        let (is_allowed, purpose) = match role {
            Role::Server => (self.is_for_servers, "serverAuth"),
            Role::Client => (self.is_for_clients, "clientAuth"),
        };
        if !is_allowed {
            return Err(format!(
                "{self} lacks {purpose} in its extendedKeyUsage; reissue it with that purpose \
                 (a node's certificate needs serverAuth and clientAuth)"
            ));
        }
        Ok(())
    }

    /// Whether the certificate may vouch for others when it is in a trust store. As in Java, a v3
    /// certificate must say so.
    pub(crate) fn is_authority(&self) -> bool {
        self.version < 3 || (self.is_ca && self.may_sign_certificates)
    }
}

/// Names the certificate in a message. The subject is quoted, since a peer chooses it.
impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "certificate {:?}", self.subject)
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn alternative_name(name: &GeneralName<'_>) -> String {
    match name {
        GeneralName::DNSName(host) => format!("DNS:{}", host.to_ascii_lowercase()),
        GeneralName::IPAddress(octets) => {
            let v4 = <[u8; 4]>::try_from(*octets).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*octets).map(IpAddr::from));
            address.map_or_else(|_| name.to_string(), |address| format!("IP:{address}"))
        }
        GeneralName::URI(uri) => format!("URI:{uri}"),
        GeneralName::RFC822Name(address) => format!("email:{address}"),
        other => other.to_string(),
    }
}

fn date(seconds: i64) -> String {
    ASN1Time::from_timestamp(seconds).map_or_else(|_| seconds.to_string(), |at| at.to_string())
}
