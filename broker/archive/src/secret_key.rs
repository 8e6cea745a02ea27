//! The operator's key, which signs manifests and encrypts secrets.

use bytes::Bytes;
use protocol::Secret;
use tiering::Damaged;

use crate::{Manifest, Users};

/// The operator's key. HKDF-SHA256 derives its id, and a key each for HMAC-SHA256 and AES-256-GCM.
#[derive(Clone, Debug)]
pub struct SecretKey(Secret<Bytes>);

impl SecretKey {
    /// The least length of a key.
    pub const BYTES_MIN: usize = 32;

    /// Takes the content of a key file, without the white space at its ends. `None` if that is too short.
    #[must_use]
    pub fn new(content: &[u8]) -> Option<Self> {
        todo!("package store")
    }

    /// The nonce, which must be random, followed by the encrypted record.
    #[must_use]
    pub fn encrypt(&self, users: &Users, nonce: [u8; 12]) -> Bytes {
        todo!("package store")
    }

    /// Reverses [`Self::encrypt`].
    ///
    /// # Errors
    /// The bytes are changed, or are for another key.
    pub fn decrypt(&self, bytes: &[u8]) -> Result<Users, Damaged> {
        todo!("package store")
    }
}

/// The result of checking a manifest's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authenticity {
    /// The given key has signed it.
    Verified,
    /// It is signed, and no key was given.
    Unchecked,
    /// It has no signature.
    Unsigned,
    /// It names another key than the given one.
    OtherKey,
}

/// The bytes of a manifest's object.
#[must_use]
pub fn seal_manifest(manifest: &Manifest, key: Option<&SecretKey>) -> Bytes {
    todo!("package store")
}

/// Decodes the output of [`seal_manifest`].
///
/// # Errors
/// The object is damaged, or names this key and has a wrong signature.
pub fn open_manifest(
    bytes: &Bytes,
    key: Option<&SecretKey>,
) -> Result<(Manifest, Authenticity), Damaged> {
    todo!("package store")
}

/// The digest for a [`Blob`](crate::Blob).
#[must_use]
pub fn sha256(bytes: &[u8]) -> Bytes {
    todo!("package store")
}
