//! A reader for Java's JKS key stores.
//!
//! A store is a magic number, a version, a count and that many entries, followed by a SHA-1 digest
//! of the password and all earlier bytes. Numbers are big-endian, and passwords are UTF-16BE.

use aws_lc_rs::{constant_time::verify_slices_are_equal, digest};

use super::StoreError;
use crate::der;

const MAGIC: u32 = 0xfeed_feed;
const KEY_ENTRY: u32 = 1;
const TRUSTED_ENTRY: u32 = 2;
const DIGEST_BYTES: usize = 20;

/// The constant that the format mixes into the store's digest.
const DIGEST_PHRASE: &[u8] = b"Mighty Aphrodite";

/// 1.3.6.1.4.1.42.2.17.1.1, the only key protection of JKS.
const KEY_PROTECTOR: &[u8] = &[0x2b, 6, 1, 4, 1, 0x2a, 2, 0x11, 1, 1];

/// An entry. Certificates are DER.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Entry<'a> {
    Key { protected_key: &'a [u8], chain: Vec<&'a [u8]> },
    Trusted(&'a [u8]),
}

/// Reads all entries. As in Java, the store's integrity is checked only if a password is given.
pub(crate) fn read<'a>(
    bytes: &'a [u8],
    password: Option<&str>,
) -> Result<Vec<Entry<'a>>, StoreError> {
    let mut reader = Reader { rest: bytes };
    let (Some(entries), Some(stored)) = (reader.entries(), reader.rest.get(..DIGEST_BYTES)) else {
        return Err(StoreError::content("is a truncated or damaged JKS store"));
    };
    if let Some(password) = password {
        let content = &bytes[..bytes.len() - reader.rest.len()];
        let computed = sha1(&[&utf16(password), DIGEST_PHRASE, content]);
        verify_slices_are_equal(&computed, stored).map_err(|_| StoreError::StorePassword)?;
    }
    Ok(entries)
}

/// Decrypts a key to PKCS#8. The protected form is a salt, the key XORed with a chain of digests,
/// and a digest of the plain key.
pub(crate) fn decrypt_key(protected_key: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let parts = |mut outer: &'_ [u8]| {
        let mut info = der::take(&mut outer, der::SEQUENCE)?;
        let mut algorithm = der::take(&mut info, der::SEQUENCE)?;
        der::take(&mut algorithm, der::OID).filter(|oid| *oid == KEY_PROTECTOR)?;
        let data = der::take(&mut info, der::OCTET_STRING)?;
        let (salt, data) = data.split_first_chunk::<DIGEST_BYTES>()?;
        let (encrypted, check) = data.split_last_chunk::<DIGEST_BYTES>()?;
        Some((*salt, encrypted.to_vec(), *check))
    };
    let (salt, mut key, check) =
        parts(protected_key).ok_or_else(|| StoreError::content("holds a malformed private key"))?;
    let password = utf16(password);
    apply_key_stream(&mut key, &password, salt);
    verify_slices_are_equal(&sha1(&[&password, &key]), &check)
        .map_err(|_| StoreError::KeyPassword)?;
    Ok(key)
}

fn apply_key_stream(data: &mut [u8], password: &[u8], salt: [u8; DIGEST_BYTES]) {
    let mut block = salt;
    for chunk in data.chunks_mut(DIGEST_BYTES) {
        block = sha1(&[password, &block]);
        for (byte, mask) in chunk.iter_mut().zip(block) {
            *byte ^= mask;
        }
    }
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut context = digest::Context::new(&digest::SHA1_FOR_LEGACY_USE_ONLY);
    for part in parts {
        context.update(part);
    }
    context.finish().as_ref().try_into().expect("a SHA-1 digest has 20 bytes")
}

/// No count sizes an allocation: every element consumes input.
struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn entries(&mut self) -> Option<Vec<Entry<'a>>> {
        let (MAGIC, version @ (1 | 2)) = (self.number()?, self.number()?) else { return None };
        (0..self.number()?).map(|_| self.entry(version)).collect()
    }

    fn entry(&mut self, version: u32) -> Option<Entry<'a>> {
        let (tag, _alias, _created_at) = (self.number()?, self.text()?, self.take(8)?);
        match tag {
            KEY_ENTRY => {
                let protected_key = self.sized()?;
                let chain = (0..self.number()?).map(|_| self.certificate(version));
                Some(Entry::Key { protected_key, chain: chain.collect::<Option<_>>()? })
            }
            TRUSTED_ENTRY => self.certificate(version).map(Entry::Trusted),
            _ => None,
        }
    }

    fn certificate(&mut self, version: u32) -> Option<&'a [u8]> {
        if version == 2 {
            let _certificate_type = self.text()?;
        }
        self.sized()
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn sized(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.take(length)
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::Index};

    use super::*;

    fn sized(bytes: &[u8]) -> Vec<u8> {
        [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], bytes].concat()
    }

    /// A store of version 2 with one key entry and one trusted entry.
    fn store(key: &[u8], certificate: &[u8], password: &str) -> Vec<u8> {
        let (password, salt, mut encrypted) = (utf16(password), [7; DIGEST_BYTES], key.to_vec());
        apply_key_stream(&mut encrypted, &password, salt);
        let algorithm = der::encode(der::SEQUENCE, &[&der::encode(der::OID, &[KEY_PROTECTOR])]);
        let data = der::encode(der::OCTET_STRING, &[&salt, &encrypted, &sha1(&[&password, key])]);
        let certificate = [&b"\0\x05X.509"[..], &sized(certificate)].concat();
        let content = [
            &b"\xfe\xed\xfe\xed\0\0\0\x02\0\0\0\x02"[..],
            b"\0\0\0\x01\0\x01a\0\0\0\0\0\0\0\0",
            &sized(&der::encode(der::SEQUENCE, &[&algorithm, &data])),
            b"\0\0\0\x01",
            &certificate,
            b"\0\0\0\x02\0\x01b\0\0\0\0\0\0\0\0",
            &certificate,
        ]
        .concat();
        [&content[..], &sha1(&[&password, DIGEST_PHRASE, &content])].concat()
    }

    proptest! {
        #[test]
        fn entries_round_trip_only_with_their_password(
            key in vec(any::<u8>(), 0..300),
            certificate: Vec<u8>,
            password: String,
        ) {
            let (bytes, wrong) = (store(&key, &certificate, &password), format!("{password}x"));
            let entries = read(&bytes, Some(&password)).unwrap();
            let [Entry::Key { protected_key, chain }, Entry::Trusted(trusted)] = &entries[..] else {
                panic!("{entries:?}");
            };
            prop_assert_eq!(chain, &[&certificate[..]]);
            prop_assert_eq!(*trusted, &certificate[..]);
            prop_assert_eq!(decrypt_key(protected_key, &password), Ok(key));
            prop_assert_eq!(decrypt_key(protected_key, &wrong), Err(StoreError::KeyPassword));
            prop_assert_eq!(read(&bytes, Some(&wrong)), Err(StoreError::StorePassword));
        }

        #[test]
        fn any_change_or_truncation_is_noticed(at: Index, mask in 1..=u8::MAX) {
            let mut bytes = store(&[1; 50], &[2; 20], "secret");
            let at = at.index(bytes.len());
            prop_assert!(read(&bytes[..at], None).is_err());
            bytes[at] ^= mask;
            prop_assert!(read(&bytes, Some("secret")).is_err());
            crate::fuzz_jks(&bytes, "secret");
        }
    }
}
