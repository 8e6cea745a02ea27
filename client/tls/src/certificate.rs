//! The fields of a certificate that verification, principals, metrics and error messages need, and
//! the checks of a single certificate.

use std::{collections::BTreeSet, fmt, net::IpAddr};

use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::{
    extensions::{GeneralName, ParsedExtension},
    public_key::PublicKey,
    time::ASN1Time,
};

use crate::{
    distinguished_name::{self, rfc2253},
    host_names::{self, HostConstraints},
};

/// The size of the shortest RSA modulus that is accepted. Java accepts 1024 bits.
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
    /// The most specific common name of the subject.
    pub(crate) common_name: Option<String>,
    alternative_names: BTreeSet<String>,
    /// Present if the certificate has name constraints of any type.
    pub(crate) host_constraints: Option<HostConstraints>,
    pub(crate) not_before: i64,
    not_after: i64,
    version: u32,
    has_short_key: bool,
    is_ca: bool,
    may_sign_certificates: bool,
    may_sign_handshakes: bool,
    is_for_servers: bool,
    is_for_clients: bool,
    /// Whether the Netscape certificate type, which Java enforces, allows a server and a client.
    netscape_type: Option<(bool, bool)>,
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
        let usage = parsed.key_usage().ok()?.map(|usage| usage.value);
        let constraints = parsed.name_constraints().ok()?;
        let common_name = parsed.subject().iter_common_name().last().and_then(|name| {
            let value = name.attr_value();
            distinguished_name::text(u8::try_from(value.tag().0).ok()?, value.data)
        });
        let netscape_type = parsed.extensions().iter().find_map(|it| match it.parsed_extension() {
            ParsedExtension::NSCertType(kind) => Some((kind.ssl_server(), kind.ssl_client())),
            _ => None,
        });
        Some(Self {
            der: CertificateDer::from(der.get(..der.len() - rest.len())?.to_vec()),
            subject: rfc2253(parsed.subject().as_raw())?,
            issuer: rfc2253(parsed.issuer().as_raw())?,
            subject_der: parsed.subject().as_raw().to_vec(),
            issuer_der: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().raw.to_vec(),
            common_name,
            alternative_names: names.map(alternative_name).collect(),
            host_constraints: constraints.map(|it| HostConstraints::new(it.value)),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
            version: parsed.version().0.saturating_add(1),
            has_short_key: matches!(
                parsed.public_key().parsed(),
                Ok(PublicKey::RSA(key)) if key.modulus.len() < RSA_MODULUS_BYTES_MIN
            ),
            is_ca: parsed.is_ca(),
            may_sign_certificates: usage.is_none_or(|usage| usage.key_cert_sign()),
            may_sign_handshakes: usage.is_none_or(|usage| usage.digital_signature()),
            is_for_servers: purposes.is_none_or(|it| it.server_auth || it.any),
            is_for_clients: purposes.is_none_or(|it| it.client_auth || it.any),
            netscape_type,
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

    /// Whether the certificate has an alternative name that host name verification can match.
    #[must_use]
    pub fn has_host_names(&self) -> bool {
        self.has_names_of("DNS:") || self.has_names_of("IP:")
    }

    /// `kind` is the prefix of a type of alternative name.
    pub(crate) fn has_names_of(&self, kind: &str) -> bool {
        self.alternative_names.iter().any(|name| name.starts_with(kind))
    }

    /// Checks that the certificate is valid for a host name or address. As in Java, the common name
    /// counts as a host name if there is no DNS name, and never as an address.
    ///
    /// # Errors
    /// The names that it has, and how to reissue it.
    pub fn check_host(&self, host: &str) -> Result<(), String> {
        let common_name = self.common_name.as_deref().filter(|_| !self.has_names_of("DNS:"));
        let (kind, is_named) = match host.parse::<IpAddr>() {
            Ok(address) => ("IP", self.alternative_names.contains(&format!("IP:{address}"))),
            Err(_) => {
                let names = self.alternative_names.iter().filter_map(|it| it.strip_prefix("DNS:"));
                ("DNS", names.chain(common_name).any(|name| host_names::covers(name, host)))
            }
        };
        if is_named {
            return Ok(());
        }
        let problem = if self.has_host_names() {
            let names: Vec<&str> = self.alternative_names.iter().map(String::as_str).collect();
            format!("is not valid for {host}, only for {:?}", names.join(", "))
        } else {
            format!("is not valid for {host}: it has no subjectAltName")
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

    /// Whether the validity period has yet to begin, by the system's clock.
    #[must_use]
    pub fn is_not_valid_yet(&self) -> bool {
        u64::try_from(self.not_before).is_ok_and(|start| UnixTime::now().as_secs() < start)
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

    /// Checks that the certificate may be a peer's own.
    pub(crate) fn check_end_entity(&self, role: Role) -> Result<(), String> {
        self.check_key()?;
        if !self.may_sign_handshakes {
            return Err(format!(
                "{self} lacks digitalSignature in its keyUsage; reissue it with that usage"
            ));
        }
        let is_allowed = |(server, client)| if role == Role::Server { server } else { client };
        if !self.netscape_type.is_none_or(is_allowed) {
            return Err(format!(
                "{self} has the nsCertType of another use; reissue it without one"
            ));
        }
        self.check_purpose(role)
    }

    /// Checks that the certificate may be between a peer's own and a trusted one. An X.509 v1
    /// certificate never may, because it cannot say that it is a CA.
    pub(crate) fn check_intermediate(&self, role: Role, now: UnixTime) -> Result<(), String> {
        if self.version < 3 || !self.is_authority() {
            return Err(format!(
                "{self} may not issue certificates: it needs basicConstraints=CA:TRUE, and \
                 keyCertSign if it has a keyUsage"
            ));
        }
        self.check_dates_at(now)?;
        self.check_purpose(role)
    }

    pub(crate) fn check_key(&self) -> Result<(), String> {
        if !self.has_short_key {
            return Ok(());
        }
        Err(format!(
            "{self} has an RSA key below 2048 bits; reissue it with a new key (openssl: -newkey \
             rsa:2048; keytool: -keysize 2048)"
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
                 (a node needs serverAuth and clientAuth, in one certificate or in two)"
            ));
        }
        Ok(())
    }

    /// Whether the certificate may vouch for others when it is in a trust store. A v3 certificate must
    /// say so, and an older one must be a root.
    pub(crate) fn is_authority(&self) -> bool {
        match self.version {
            ..3 => self.names_issuer(self),
            _ => self.is_ca && self.may_sign_certificates,
        }
    }

    /// Whether the issuer's name is that of `other`. The case and the encoding of a name do not count.
    pub(crate) fn names_issuer(&self, other: &Self) -> bool {
        self.issuer.eq_ignore_ascii_case(&other.subject)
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
