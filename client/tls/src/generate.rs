//! Creates a certificate authority and certificates, for development clusters and tests. Keys are
//! ECDSA P-256.

use std::time::Duration;

use protocol::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::UnixTime;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The lifetime of a certificate. Apple's systems refuse one of more than 825 days.
const LIFETIME_DAYS: i32 = 820;

/// The reason why a certificate can't be created.
#[derive(Debug, thiserror::Error)]
#[error("can't create a certificate: {0}")]
pub struct Error(String);

impl From<rcgen::Error> for Error {
    fn from(error: rcgen::Error) -> Self {
        Self(error.to_string())
    }
}

/// A self-signed certificate authority. Its key exists only in memory.
#[derive(Debug)]
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate for both servers and clients, and its key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Issued {
    /// The certificate, as `ssl.keystore.certificate.chain` takes it.
    pub certificate_pem: String,
    /// The unencrypted PKCS#8 key, as `ssl.keystore.key` takes it.
    pub key_pem: Secret<String>,
}

impl Issued {
    /// The key and the certificate: the content of a PEM file for `ssl.keystore.location`.
    #[must_use]
    pub fn keystore_pem(&self) -> String {
        format!("{}{}", self.key_pem.expose(), self.certificate_pem)
    }
}

impl Authority {
    /// Creates an authority with the subject `CN=name`.
    ///
    /// # Errors
    /// The system has no source of randomness.
    pub fn new(name: &str) -> Result<Self, Error> {
        let mut params = params(&[], 2 * LIFETIME_DAYS)?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate()?)? })
    }

    /// The authority's certificate: the content of a PEM trust store.
    #[must_use]
    pub fn certificate_pem(&self) -> String {
        self.issuer.pem()
    }

    /// Issues a certificate for some host names and addresses. The subject has the form
    /// `CN=alice,OU=eng`, with each of `CN`, `OU`, `O`, `L`, `ST` and `C` at most once.
    ///
    /// # Errors
    /// The subject or a host name is invalid.
    pub fn issue(&self, subject: &str, hosts: &[&str]) -> Result<Issued, Error> {
        self.issue_expiring(subject, hosts, LIFETIME_DAYS)
    }

    /// Like [`Self::issue`], for a certificate that expires in `days`. With a negative number it
    /// has expired.
    ///
    /// # Errors
    /// The subject or a host name is invalid.
    pub fn issue_expiring(
        &self,
        subject: &str,
        hosts: &[&str],
        days: i32,
    ) -> Result<Issued, Error> {
        self.sign(subject, params(hosts, days)?)
    }

    /// Like [`Self::issue`], for a certificate that is valid only after `delay`.
    ///
    /// # Errors
    /// The subject or a host name is invalid.
    pub fn issue_postdated(
        &self,
        subject: &str,
        hosts: &[&str],
        delay: Duration,
    ) -> Result<Issued, Error> {
        let mut params = params(hosts, LIFETIME_DAYS)?;
        params.not_before += DAY + delay;
        self.sign(subject, params)
    }

    fn sign(&self, subject: &str, mut params: CertificateParams) -> Result<Issued, Error> {
        // RFC 2253 writes the attributes in reverse.
        for attribute in subject.rsplit(',') {
            let (kind, value) = match attribute.split_once('=') {
                Some(("CN", value)) => (DnType::CommonName, value),
                Some(("OU", value)) => (DnType::OrganizationalUnitName, value),
                Some(("O", value)) => (DnType::OrganizationName, value),
                Some(("L", value)) => (DnType::LocalityName, value),
                Some(("ST", value)) => (DnType::StateOrProvinceName, value),
                Some(("C", value)) => (DnType::CountryName, value),
                _ => return Err(Error(format!("{subject:?} is not of the form CN=name,O=name"))),
            };
            params.distinguished_name.push(kind, value);
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(Issued { certificate_pem: certificate.pem(), key_pem: Secret::new(key.serialize_pem()) })
    }
}

/// Parameters without a subject. Validity starts a day early, for clocks that differ.
fn params(hosts: &[&str], days: i32) -> Result<CertificateParams, Error> {
    let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(UnixTime::now().as_secs());
    let distance = DAY * days.unsigned_abs().min(36_500);
    params.not_after = if days < 0 { now - distance } else { now + distance };
    params.not_before = params.not_after.min(now) - DAY;
    Ok(params)
}
