//! A JSON Web Key Set (RFC 7517): the public keys with which an identity provider signs.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::Value;

/// The sizes of an RSA modulus that are accepted: 2048 to 8192 bits.
const RSA_MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

/// The most skipped keys that are described, and the most characters of each one's id.
const SKIPPED_MAX: usize = 16;
const ID_CHARS_MAX: usize = 100;

/// The keys of a JWKS that can verify a signature.
#[derive(Clone, Debug, Default)]
pub struct KeySet {
    keys: Vec<Key>,
    skipped: Vec<String>,
}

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
        let mut set = Self::default();
        for key in keys {
            let id: String =
                key["kid"].as_str().unwrap_or_default().chars().take(ID_CHARS_MAX).collect();
            let key = match serde_json::from_value::<Jwk>(key) {
                Ok(jwk) if !jwk.is_for_signatures() => continue,
                Ok(jwk) => Key::new(jwk),
                Err(_) => Err("a member is missing or of the wrong type"),
            };
            match key {
                Ok(key) => set.keys.push(key),
                Err(_) if set.skipped.len() == SKIPPED_MAX => {}
                Err(reason) => set.skipped.push(format!("{id:?}: {reason}")),
            }
        }
        Ok(set)
    }

    /// The signing keys that cannot be used, each with its id and the reason.
    #[must_use]
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    /// The number of usable keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether no token can be valid.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The keys that may have signed a token with this key id and algorithm.
    pub(super) fn candidates<'a>(
        &'a self,
        id: Option<&'a str>,
        algorithm: Algorithm,
    ) -> impl Iterator<Item = &'a DecodingKey> {
        let keys = self.keys.iter().filter(move |key| id.is_none() || key.id.as_deref() == id);
        keys.filter(move |key| key.algorithms.contains(&algorithm)).map(|key| &key.key)
    }
}

impl Jwk {
    fn is_for_signatures(&self) -> bool {
        let verifies = |operations: &Vec<String>| operations.iter().any(|it| it == "verify");
        self.usage.as_ref().is_none_or(|usage| usage == "sig")
            && self.key_ops.as_ref().is_none_or(verifies)
    }
}

impl Key {
    /// The error is the reason why the key cannot be used.
    fn new(jwk: Jwk) -> Result<Self, &'static str> {
        const MALFORMED: &str = "a number is missing, too long or not base64";
        let part = |text: &Option<String>, bytes| {
            text.as_deref().and_then(|text| number(text, bytes)).ok_or(MALFORMED)
        };
        let point = |bytes| {
            let (x, y) = (part(&jwk.x, bytes)?, part(&jwk.y, bytes)?);
            Ok::<_, &str>(DecodingKey::from_ec_der(&[&[4][..], &x, &y].concat()))
        };
        let (key, mut algorithms) = match (jwk.kty.as_str(), jwk.crv.as_deref()) {
            ("RSA", _) => {
                let [n, e] = [&jwk.n, &jwk.e].map(|it| it.as_deref().and_then(unsigned));
                let (n, e) = n.zip(e).ok_or(MALFORMED)?;
                if !RSA_MODULUS_BYTES.contains(&n.len()) {
                    return Err("an RSA key needs 2048 to 8192 bits");
                }
                let key = DecodingKey::from_rsa_raw_components(&n, &e);
                (key, AlgorithmFamily::Rsa.algorithms().to_vec())
            }
            ("EC", Some("P-256")) => (point(32)?, vec![Algorithm::ES256]),
            ("EC", Some("P-384")) => (point(48)?, vec![Algorithm::ES384]),
            ("OKP", Some("Ed25519")) => {
                (DecodingKey::from_ed_der(&part(&jwk.x, 32)?), vec![Algorithm::EdDSA])
            }
            _ => return Err("its type is none of RSA, P-256, P-384 and Ed25519"),
        };
        // Some providers name the key's type or curve there, which restricts nothing.
        let names_key = |alg: &String| *alg == jwk.kty || Some(alg) == jwk.crv.as_ref();
        if let Some(only) = jwk.alg.as_ref().filter(|alg| !alg.is_empty() && !names_key(alg)) {
            algorithms.retain(|algorithm| public_key_algorithm(only) == Some(*algorithm));
        }
        if algorithms.is_empty() {
            return Err("its alg is no signature algorithm of its type");
        }
        Ok(Self { id: jwk.kid, algorithms, key })
    }
}

/// Looks up a signature algorithm. With an HMAC, anyone who has the public key could sign.
pub(super) fn public_key_algorithm(name: &str) -> Option<Algorithm> {
    name.parse::<Algorithm>().ok().filter(|it| it.family() != AlgorithmFamily::Hmac)
}

/// Decodes a number without its leading zeros. Some providers add one, or use standard Base64.
fn unsigned(text: &str) -> Option<Vec<u8>> {
    let text = text.replace('+', "-").replace('/', "_").replace(['=', '\r', '\n', ' '], "");
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}

/// Decodes a number into exactly `bytes` bytes.
fn number(text: &str, bytes: usize) -> Option<Vec<u8>> {
    let digits = unsigned(text)?;
    Some([vec![0; bytes.checked_sub(digits.len())?], digits].concat())
}
