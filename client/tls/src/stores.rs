//! Loads a key store and a trust store. The format is told from the content, because Java also
//! reads PKCS12 under the default type JKS.

mod files;
pub(crate) mod jks;
mod pem;
mod pkcs12;

use std::{sync::Arc, time::Duration};

use protocol::Secret;
use rustls::{
    pki_types::{PrivateKeyDer, UnixTime},
    sign::CertifiedKey,
};

use self::files::ReadFiles;
use crate::{
    Certificate, ClientAuth, Error, Settings,
    certificate::Role,
    der, provider,
    settings::{
        KEY_PASSWORD, KEYSTORE_CHAIN, KEYSTORE_KEY, KEYSTORE_LOCATION, KEYSTORE_PASSWORD,
        KeySource, TRUSTSTORE_CERTIFICATES, TRUSTSTORE_LOCATION, TRUSTSTORE_PASSWORD, TrustSource,
    },
    trust::{Purpose, Trust},
};

/// A private key with its certificate chain, the own certificate first.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) chain: Vec<Certificate>,
    /// The decrypted key, which `key` cannot export. Its `Debug` hides the bytes.
    der: Arc<PrivateKeyDer<'static>>,
}

/// The content of a key store and a trust store.
#[derive(Clone, Debug)]
pub struct Stores {
    identities: Vec<Identity>,
    /// Empty if no trust store is configured.
    trusted: Vec<Certificate>,
    files: ReadFiles,
}

/// The reason why a store can't be read. It decides which key the error names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StoreError {
    Content(String),
    StorePassword,
    KeyPassword,
}

impl StoreError {
    fn content(reason: &str) -> Self {
        Self::Content(reason.to_owned())
    }

    fn of(self, store: &str, key: &'static str, password_key: &'static str) -> Error {
        match self {
            Self::Content(reason) => Error::new(key, format!("{store} {reason}")),
            Self::StorePassword => Error::new(
                password_key,
                format!("the password of {store} is missing or wrong, or the file is damaged"),
            ),
            Self::KeyPassword => Error::new(
                KEY_PASSWORD,
                format!("the password of the private key in {store} is missing or wrong"),
            ),
        }
    }
}

enum Format {
    Jks,
    Pkcs12,
    Pem,
}

impl Format {
    fn of(bytes: &[u8]) -> Result<Self, StoreError> {
        match bytes {
            [] => Err(StoreError::content("is empty")),
            [0xfe, 0xed, 0xfe, 0xed, ..] => Ok(Self::Jks),
            [0xce, 0xce, 0xce, 0xce, ..] => Err(StoreError::content(
                "is a JCEKS store; convert it with keytool -importkeystore -deststoretype PKCS12",
            )),
            // A long form of the length: in text, `0` is followed by ASCII.
            [der::SEQUENCE, 0x80..=0x84, ..] if Certificate::parse(bytes).is_some() => {
                Err(StoreError::content(
                    "is a DER certificate; convert it to PEM with openssl x509 -inform DER",
                ))
            }
            [der::SEQUENCE, 0x80..=0x84, ..] => Ok(Self::Pkcs12),
            _ if String::from_utf8_lossy(bytes).contains(pem::BEGIN) => Ok(Self::Pem),
            _ => Err(StoreError::content("is not in the format JKS, PKCS12 or PEM")),
        }
    }
}

impl Stores {
    /// Reads and decrypts the stores. It blocks.
    ///
    /// # Errors
    /// A store is unreadable, a password is wrong, or a key can't be used.
    pub fn load(settings: &Settings) -> Result<Self, Error> {
        let mut files = ReadFiles::default();
        let identities = identities(settings, &mut files)?;
        let trusted = trusted(settings, &mut files)?;
        Ok(Self { identities, trusted, files })
    }

    /// Whether a file is unreadable, or differs from the bytes that were loaded. It blocks.
    #[must_use]
    pub fn have_files_changed(&self) -> bool {
        self.files.have_changed()
    }

    /// The certificate of each private key.
    pub fn own_certificates(&self) -> impl Iterator<Item = &Certificate> {
        self.identities.iter().filter_map(|identity| identity.chain.first())
    }

    /// The CAs above the own certificates, from both stores.
    pub fn issuer_certificates(&self) -> impl Iterator<Item = &Certificate> {
        let chains = || self.identities.iter().flat_map(|identity| &identity.chain);
        chains().chain(&self.trusted).filter(move |candidate| {
            chains().any(|it| it.names_issuer(candidate))
                && !self.own_certificates().any(|own| own == *candidate)
        })
    }

    /// The certificates of the trust store. The system's roots are not listed.
    #[must_use]
    pub fn trusted_certificates(&self) -> &[Certificate] {
        &self.trusted
    }

    /// A client's stores as the `ssl.*` properties that hold PEM text. The key is not encrypted.
    ///
    /// # Errors
    /// The key store has client keys from several issuers, of which PEM could hold only one.
    pub fn to_client_properties(&self) -> Result<Vec<(&'static str, Secret<String>)>, Error> {
        let mut properties = Vec::new();
        if !self.trusted.is_empty() {
            properties.push(("ssl.truststore.type", "PEM".to_owned()));
            properties.push((TRUSTSTORE_CERTIFICATES, pem::write_certificates(&self.trusted)));
        }
        if let Some((own, others)) = self.identities_for(Role::Client).split_first() {
            if others.iter().any(|other| other.chain[0].issuer_der != own.chain[0].issuer_der) {
                let reason = "the store holds keys from several issuers; copy the one to use into \
                              a new store with keytool -importkeystore -srcalias";
                return Err(Error::new(KEYSTORE_LOCATION, reason));
            }
            properties.push(("ssl.keystore.type", "PEM".to_owned()));
            properties.push((KEYSTORE_CHAIN, pem::write_certificates(&own.chain)));
            properties.push((KEYSTORE_KEY, pem::write_private_key(&own.der)));
        }
        Ok(properties.into_iter().map(|(key, value)| (key, Secret::new(value))).collect())
    }

    /// The certificate that a listener presents to a client that supports every type of key.
    #[must_use]
    pub fn server_certificate(&self) -> Option<Certificate> {
        self.identities_for(Role::Server).into_iter().next()?.chain.into_iter().next()
    }

    /// The keys for one side of a handshake, as Java's PKIX key manager orders them: those whose
    /// certificate is valid now come first. If none has the purpose, all are returned, so that the
    /// peer's log says why it refuses the certificate.
    pub(crate) fn identities_for(&self, role: Role) -> Vec<Identity> {
        let fits =
            |own: &&Identity| own.chain.iter().take(1).all(|it| it.check_end_entity(role).is_ok());
        let mut chosen: Vec<_> = self.identities.iter().filter(fits).cloned().collect();
        if chosen.is_empty() {
            chosen.clone_from(&self.identities);
        }
        chosen.sort_by_key(|own| own.chain.first().is_some_and(|it| it.check_dates().is_err()));
        chosen
    }

    /// Checks that a listener has a certificate that its clients may accept.
    ///
    /// # Errors
    /// The defect, and how to reissue the certificate.
    pub fn check_as_server(&self) -> Result<(), String> {
        self.server_certificate().map_or(Ok(()), |own| own.check_end_entity(Role::Server))
    }

    /// Checks that two nodes with these stores would accept each other, apart from host names. A
    /// certificate that is not valid yet is checked as of the time when it will be.
    ///
    /// # Errors
    /// The reason why the handshake would fail.
    pub fn check_between_peers(&self, settings: &Settings) -> Result<(), Error> {
        let trust = self.trust()?;
        let verify = |own: &Identity, role| {
            let Some((peer, sent)) = own.chain.split_first() else { return Ok(()) };
            let issued = own.chain.iter().filter(|it| !it.names_issuer(it) || *it == peer);
            let start = issued.filter_map(|it| u64::try_from(it.not_before).ok()).max();
            let start = start.unwrap_or_default().max(UnixTime::now().as_secs());
            let now = UnixTime::since_unix_epoch(Duration::from_secs(start));
            let verify_at = |now| trust.verify(peer, sent, Purpose { role, now, host: None });
            verify_at(UnixTime::now()).or_else(|reason| verify_at(now).map_err(|_| reason))
        };
        let check = |role| {
            let identities = self.identities_for(role);
            let mut results = identities.iter().map(|own| verify(own, role));
            let first = results.next().unwrap_or(Ok(()));
            first.or_else(|reason| results.find(Result::is_ok).unwrap_or(Err(reason)))
        };
        check(Role::Server)
            .and_then(|()| match settings.client_auth() {
                ClientAuth::None => Ok(()),
                _ => check(Role::Client),
            })
            .map_err(|reason| Error::new(settings.certificate_key(), reason))
    }

    pub(crate) fn trust(&self) -> Result<Trust, Error> {
        match self.trusted.is_empty() {
            true => system_roots().map(Trust::new),
            false => Ok(Trust::new(self.trusted.clone())),
        }
    }

    /// Also trusts the certificates that `other` trusts, which may be the system's roots.
    #[must_use]
    pub fn trusting_also(mut self, other: &Self) -> Self {
        self.trusted.extend(other.trust().into_iter().flat_map(|trust| trust.certificates));
        self
    }
}

fn system_roots() -> Result<Vec<Certificate>, Error> {
    let found = rustls_native_certs::load_native_certs().certs;
    let roots: Vec<_> = found.iter().filter_map(|der| Certificate::parse(der)).collect();
    if roots.is_empty() {
        let reason = "not set, and this system has no root certificates; name a trust store";
        return Err(Error::new(TRUSTSTORE_LOCATION, reason));
    }
    Ok(roots)
}

fn exposed(password: Option<&Secret<String>>) -> Option<&str> {
    password.map(|password| password.expose().as_str())
}

fn identities(settings: &Settings, files: &mut ReadFiles) -> Result<Vec<Identity>, Error> {
    let store_password = exposed(settings.keystore_password.as_ref());
    let key_password = exposed(settings.key_password.as_ref()).or(store_password);
    match &settings.key_source {
        None => Ok(Vec::new()),
        Some(KeySource::Inline { key, chain }) => {
            let of = |key| move |error: StoreError| error.of("the value", key, KEY_PASSWORD);
            let key = pem::private_key(key.expose(), key_password).map_err(of(KEYSTORE_KEY))?;
            let chain = pem::certificates(chain.expose()).map_err(of(KEYSTORE_CHAIN))?;
            Ok(vec![identity(key, &chain).map_err(of(KEYSTORE_KEY))?])
        }
        Some(KeySource::File(path)) => files
            .read(path)
            .and_then(|bytes| file_identities(&bytes, store_password, key_password))
            .map_err(|error| {
                error.of(&path.display().to_string(), KEYSTORE_LOCATION, KEYSTORE_PASSWORD)
            }),
    }
}

fn file_identities(
    bytes: &[u8],
    store_password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Vec<Identity>, StoreError> {
    let mut identities = Vec::new();
    match Format::of(bytes)? {
        Format::Pem => {
            let text = String::from_utf8_lossy(bytes);
            let key = pem::private_key(&text, key_password)?;
            identities.push(identity(key, &pem::certificates(&text)?)?);
        }
        Format::Pkcs12 => {
            let store = pkcs12::read(bytes, store_password.or(key_password).unwrap_or_default())?;
            for key in store.keys {
                identities.push(identity(key, &store.certificates)?);
            }
        }
        Format::Jks => {
            for entry in jks::read(bytes, store_password)? {
                let jks::Entry::Key { protected_key, chain } = entry else { continue };
                let key = jks::decrypt_key(protected_key, key_password.unwrap_or_default())?;
                let chain = chain.into_iter().map(parse).collect::<Result<Vec<_>, _>>()?;
                identities.push(identity(PrivateKeyDer::Pkcs8(key.into()), &chain)?);
            }
        }
    }
    if identities.is_empty() {
        return Err(StoreError::content("holds no private key; is it the trust store?"));
    }
    Ok(identities)
}

/// Finds a key's certificate among `certificates`, and then the issuers, in any order.
fn identity(
    key: PrivateKeyDer<'static>,
    certificates: &[Certificate],
) -> Result<Identity, StoreError> {
    let der = Arc::new(key);
    let key = provider().key_provider.load_private_key(der.clone_key()).map_err(|_| {
        StoreError::content(
            "holds a private key that rustls can't use; create one of type RSA (2048 to 8192 \
             bits), EC (P-256, P-384 or P-521) or Ed25519. Older versions of keytool create DSA \
             keys unless given -keyalg",
        )
    })?;
    let public_key = key.public_key().map(|public_key| public_key.as_ref().to_vec());
    let own = certificates.iter().find(|it| Some(&it.public_key) == public_key.as_ref());
    let own = own.ok_or_else(|| {
        StoreError::content("holds a private key that matches none of the certificates")
    })?;
    // Several certificates may have the issuer's name, if it was renewed or cross-signed.
    let mut chain = vec![own.clone()];
    while let Some(issuer) = certificates.iter().find(|candidate| {
        chain.iter().any(|it| it.names_issuer(candidate)) && !chain.contains(candidate)
    }) {
        chain.push(issuer.clone());
    }
    let encoded = chain.iter().map(|certificate| certificate.der.clone()).collect();
    Ok(Identity { key: Arc::new(CertifiedKey::new(encoded, key)), chain, der })
}

fn trusted(settings: &Settings, files: &mut ReadFiles) -> Result<Vec<Certificate>, Error> {
    let password = exposed(settings.truststore_password.as_ref());
    match &settings.trust_source {
        TrustSource::System => Ok(Vec::new()),
        TrustSource::Inline(text) => pem::certificates(text.expose())
            .map_err(|error| error.of("the value", TRUSTSTORE_CERTIFICATES, TRUSTSTORE_PASSWORD)),
        TrustSource::File(path) => {
            files.read(path).and_then(|bytes| file_trusted(&bytes, password)).map_err(|error| {
                error.of(&path.display().to_string(), TRUSTSTORE_LOCATION, TRUSTSTORE_PASSWORD)
            })
        }
    }
}

/// As in Java, a key entry contributes its own certificate, but not those of its issuers.
fn file_trusted(bytes: &[u8], password: Option<&str>) -> Result<Vec<Certificate>, StoreError> {
    let trusted = match Format::of(bytes)? {
        Format::Pem => pem::certificates(&String::from_utf8_lossy(bytes))?,
        Format::Pkcs12 => pkcs12::read(bytes, password.unwrap_or_default())?.trusted,
        Format::Jks => jks::read(bytes, password)?
            .into_iter()
            .filter_map(|entry| match entry {
                jks::Entry::Trusted(certificate) => Some(certificate),
                jks::Entry::Key { chain, .. } => chain.first().copied(),
            })
            .map(parse)
            .collect::<Result<_, _>>()?,
    };
    if trusted.is_empty() {
        return Err(StoreError::content("holds no trusted certificate"));
    }
    Ok(trusted)
}

fn parse(der: &[u8]) -> Result<Certificate, StoreError> {
    Certificate::parse(der).ok_or_else(|| StoreError::content("holds a malformed certificate"))
}
