//! A JSON Web Key Set (RFC 7517): the public keys with which an identity provider signs.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::Value;

/// The sizes of an RSA modulus that are accepted: 2048 to 8192 bits.
const RSA_MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

/// The keys of a JWKS that can verify a signature.
#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<Key>);

/// A document is not a JWKS.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(r#"it is not a JSON object with an array "keys""#)]
#[non_exhaustive]
pub struct KeySetError;

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    key_ops: Option<Vec<String>>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeySet {
    /// Parses a JWKS. It skips keys for encryption, symmetric keys, weak keys and unknown types, as
    /// a provider may publish those beside its signing keys.
    ///
    /// # Errors
    /// If the document is not a JWKS at all.
    pub fn parse(json: &[u8]) -> Result<Self, KeySetError> {
        let Document { keys } = serde_json::from_slice(json).map_err(|_| KeySetError)?;
        let keys = keys.into_iter().filter_map(|key| Key::new(serde_json::from_value(key).ok()?));
        Ok(Self(keys.collect()))
    }

    /// The number of usable keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no token can be valid.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The keys that may have signed a token with this key id and algorithm.
    pub(super) fn candidates<'a>(
        &'a self,
        id: Option<&'a str>,
        algorithm: Algorithm,
    ) -> impl Iterator<Item = &'a DecodingKey> {
        let keys = self.0.iter().filter(move |key| id.is_none() || key.id.as_deref() == id);
        keys.filter(move |key| key.algorithms.contains(&algorithm)).map(|key| &key.key)
    }
}

impl Key {
    fn new(jwk: Jwk) -> Option<Self> {
        if jwk.usage.is_some_and(|usage| usage != "sig")
            || jwk.key_ops.is_some_and(|operations| !operations.iter().any(|it| it == "verify"))
        {
            return None;
        }
        let point = |bytes| {
            let (x, y) = (number(jwk.x.as_deref()?, bytes)?, number(jwk.y.as_deref()?, bytes)?);
            Some(DecodingKey::from_ec_der(&[&[4][..], &x, &y].concat()))
        };
        let (key, mut algorithms) = match (jwk.kty.as_str(), jwk.crv.as_deref()) {
            ("RSA", _) => {
                let (n, e) = (unsigned(jwk.n.as_deref()?)?, unsigned(jwk.e.as_deref()?)?);
                RSA_MODULUS_BYTES.contains(&n.len()).then_some(())?;
                let key = DecodingKey::from_rsa_raw_components(&n, &e);
                (key, AlgorithmFamily::Rsa.algorithms().to_vec())
            }
            ("EC", Some("P-256")) => (point(32)?, vec![Algorithm::ES256]),
            ("EC", Some("P-384")) => (point(48)?, vec![Algorithm::ES384]),
            ("OKP", Some("Ed25519")) => {
                let key = DecodingKey::from_ed_der(&number(jwk.x.as_deref()?, 32)?);
                (key, vec![Algorithm::EdDSA])
            }
            _ => return None,
        };
        if let Some(only) = &jwk.alg {
            algorithms.retain(|algorithm| public_key_algorithm(only) == Some(*algorithm));
        }
        (!algorithms.is_empty()).then_some(Self { id: jwk.kid, algorithms, key })
    }
}

/// Looks up a signature algorithm. With an HMAC, anyone who has the public key could sign.
pub(super) fn public_key_algorithm(name: &str) -> Option<Algorithm> {
    name.parse::<Algorithm>().ok().filter(|it| it.family() != AlgorithmFamily::Hmac)
}

/// Decodes a number without its leading zeros. Some providers add one, or Base64 padding.
fn unsigned(text: &str) -> Option<Vec<u8>> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}

/// Decodes a number into exactly `bytes` bytes.
fn number(text: &str, bytes: usize) -> Option<Vec<u8>> {
    let digits = unsigned(text)?;
    Some([vec![0; bytes.checked_sub(digits.len())?], digits].concat())
}
