//! The operator's key, which signs manifests and encrypts secrets.

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    digest, hkdf, hmac,
};
use bytes::Bytes;
use protocol::Secret;
use tiering::{Damaged, seal, unseal};

use crate::{Envelope, Manifest, Users};

/// HKDF's salt, and its info for each derived value. They are part of the format.
const SALT: &[u8] = b"ottla backup";
const ID_INFO: &[u8] = b"key id";
const SIGNING_INFO: &[u8] = b"manifest signature";
const ENCRYPTION_INFO: &[u8] = b"users encryption";

/// The operator's key. HKDF-SHA256 derives its id, and a key each for HMAC-SHA256 and AES-256-GCM.
#[derive(Clone, Debug)]
pub struct SecretKey(Secret<Bytes>);

impl SecretKey {
    /// The least length of a key.
    pub const BYTES_MIN: usize = 32;

    /// Takes the content of a key file, without the white space at its ends. `None` if that is too short.
    #[must_use]
    pub fn new(content: &[u8]) -> Option<Self> {
        let content = content.trim_ascii();
        (content.len() >= Self::BYTES_MIN)
            .then(|| Self(Secret::new(Bytes::copy_from_slice(content))))
    }

    /// The nonce, which must be random, followed by the encrypted record.
    #[must_use]
    pub fn encrypt(&self, users: &Users, nonce: [u8; 12]) -> Bytes {
        let mut text = seal(users).to_vec();
        self.cipher()
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text)
            .expect("a record is far below the size limit of AES-GCM");

        [nonce.as_slice(), text.as_slice()].concat().into()
    }

    /// Reverses [`Self::encrypt`].
    ///
    /// # Errors
    /// The bytes are changed, or are for another key.
    pub fn decrypt(&self, bytes: &[u8]) -> Result<Users, Damaged> {
        let refused = || Damaged("its users cannot be decrypted with this key".to_owned());
        let (nonce, text) = bytes.split_first_chunk::<NONCE_LEN>().ok_or_else(refused)?;

        let mut text = text.to_vec();
        let record = self
            .cipher()
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut text)
            .map_err(|_| refused())?;
        unseal(&Bytes::copy_from_slice(record))
    }

    fn id(&self) -> Bytes {
        Bytes::copy_from_slice(&self.derive(ID_INFO))
    }

    fn signer(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.derive(SIGNING_INFO))
    }

    fn cipher(&self) -> LessSafeKey {
        let key = UnboundKey::new(&AES_256_GCM, &self.derive(ENCRYPTION_INFO));
        LessSafeKey::new(key.expect("AES-256 takes 32 bytes"))
    }

    fn derive(&self, info: &[u8]) -> [u8; 32] {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, SALT).extract(self.0.expose());
        let (info, mut derived) = ([info], [0; 32]);
        secret
            .expand(&info, hkdf::HKDF_SHA256)
            .and_then(|output| output.fill(&mut derived))
            .expect("HKDF-SHA256 gives 32 bytes");
        derived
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
    let mut envelope = Envelope { body: seal(manifest), ..Envelope::default() };
    if let Some(key) = key {
        envelope.key_id = key.id();
        envelope.signature =
            Bytes::copy_from_slice(hmac::sign(&key.signer(), &envelope.body).as_ref());
    }
    seal(&envelope)
}

/// Decodes the output of [`seal_manifest`].
///
/// # Errors
/// The object is damaged, or names this key and has a wrong signature.
pub fn open_manifest(
    bytes: &Bytes,
    key: Option<&SecretKey>,
) -> Result<(Manifest, Authenticity), Damaged> {
    let envelope: Envelope = unseal(bytes)?;
    let authenticity = match key {
        _ if envelope.key_id.is_empty() => Authenticity::Unsigned,
        None => Authenticity::Unchecked,
        Some(key) if key.id() != envelope.key_id => Authenticity::OtherKey,
        Some(key) => {
            hmac::verify(&key.signer(), &envelope.body, &envelope.signature)
                .map_err(|_| Damaged("its signature is wrong".to_owned()))?;
            Authenticity::Verified
        }
    };

    Ok((unseal(&envelope.body)?, authenticity))
}

/// The digest for a [`Blob`](crate::Blob).
#[must_use]
pub fn sha256(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref())
}
