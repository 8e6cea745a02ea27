//! PKCS12 stores, and encrypted PKCS#8 keys, which use the same encryption schemes.

use p12_keystore::{Pkcs12Archive, Pkcs12Limits, error::Error as Pkcs12Error};
use rustls::pki_types::PrivateKeyDer;

use super::{StoreError, parse};
use crate::{Certificate, der};

/// 1.2.840.113549.1.7.1.
const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];

/// 1.2.840.113549.1.12.10.1.2.
const SHROUDED_KEY_BAG: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];

pub(super) struct Store {
    pub(super) keys: Vec<PrivateKeyDer<'static>>,
    pub(super) certificates: Vec<Certificate>,
    /// The certificates that count if this is a trust store.
    pub(super) trusted: Vec<Certificate>,
}

/// Like Java, this refuses scrypt: an inline key from AlterConfigs could make it allocate 1 GiB.
fn open(bytes: &[u8], password: &str) -> Result<Pkcs12Archive, Pkcs12Error> {
    let limits = Pkcs12Limits::default().allow_scrypt(false);
    Pkcs12Archive::from_pkcs12_with_limits(bytes, password, &limits)
}

/// Reads a store whose keys have the store's password, as keytool and openssl write it.
pub(super) fn read(bytes: &[u8], password: &str) -> Result<Store, StoreError> {
    let archive = open(bytes, password).map_err(|error| match error {
        Pkcs12Error::MacError(_) => StoreError::StorePassword,
        Pkcs12Error::UnpadError | Pkcs12Error::Pkcs5Error(_) => {
            StoreError::content("can't be decrypted; its keys must have the password of the store")
        }
        other => StoreError::Content(format!(
            "is damaged, or a kind of PKCS12 that is not supported ({other}); rewrite it with \
             keytool -importkeystore -deststoretype PKCS12"
        )),
    })?;
    // `openssl pkcs12 -export -nokeys` does not mark certificates as trusted.
    let trusts_all = archive.keys.is_empty() && !archive.certs.iter().any(|bag| bag.trusted);
    let mut store = Store { keys: Vec::new(), certificates: Vec::new(), trusted: Vec::new() };
    for bag in &archive.certs {
        let certificate = parse(bag.cert.as_der())?;
        if trusts_all || bag.trusted || bag.local_key_id.is_some() {
            store.trusted.push(certificate.clone());
        }
        store.certificates.push(certificate);
    }
    let keys = archive.keys.iter().map(|bag| bag.key.as_der().to_vec());
    store.keys.extend(keys.map(|key| PrivateKeyDer::Pkcs8(key.into())));
    Ok(store)
}

/// Decrypts an `EncryptedPrivateKeyInfo` as the only bag of a PKCS12 store. The PKCS#8 libraries
/// lack PBE-SHA1-3DES, which is the scheme that Kafka's users choose for older versions of Java.
pub(super) fn decrypt_pkcs8(
    encrypted: &[u8],
    password: &str,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    let typed = |oid: &[u8], content: &[u8]| {
        let content = der::encode(der::EXPLICIT_0, &[content]);
        der::encode(der::SEQUENCE, &[&der::encode(der::OID, &[oid]), &content])
    };
    let data_with = |element: &[u8]| {
        typed(DATA, &der::encode(der::OCTET_STRING, &[&der::encode(der::SEQUENCE, &[element])]))
    };
    let safes = data_with(&data_with(&typed(SHROUDED_KEY_BAG, encrypted)));
    let store = der::encode(der::SEQUENCE, &[&der::encode(der::INTEGER, &[&[3]]), &safes]);
    let archive = open(&store, password).map_err(|error| match error {
        Pkcs12Error::UnsupportedEncryptionScheme | Pkcs12Error::InvalidParameters => {
            StoreError::content(
                "holds a private key whose encryption is not supported; convert it with openssl \
                 pkcs8 -topk8 -v2 aes-256-cbc",
            )
        }
        _ => StoreError::KeyPassword,
    })?;
    let bag = archive.keys.first().ok_or(StoreError::KeyPassword)?;
    Ok(PrivateKeyDer::Pkcs8(bag.key.as_der().to_vec().into()))
}
