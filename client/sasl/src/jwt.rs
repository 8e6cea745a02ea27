//! Validation of a JSON Web Token (RFC 7519) against the keys of an identity provider.
//!
//! No claim is read before the signature is verified, and only a key of the [`KeySet`] verifies it.
//! A token cannot choose `none` or an HMAC as its algorithm, or bring its own key.

mod key_set;

use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use protocol::Timestamp;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Map, Value};

use crate::{Failure, Identity, Reason};
pub use key_set::{KeySet, KeySetError};

/// The size limit of a token. Its header is parsed for a client that has not logged in.
const TOKEN_BYTES_MAX: usize = 64 << 10;

/// The size limit of a subject, which becomes the principal of every request.
const SUBJECT_BYTES_MAX: usize = 1024;

/// The most keys that are tried on one token, which may have no key id.
const CANDIDATE_KEYS_MAX: usize = 4;

/// The claims that a token must have.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rules {
    /// The value of `iss`. `None` accepts any.
    pub issuer: Option<String>,
    /// `aud` must have one of these. `None` accepts any.
    pub audiences: Option<Vec<String>>,
    /// The claim that holds the user's name.
    pub subject_claim: String,
    /// The tolerance for `exp` and `nbf`.
    pub clock_skew: Duration,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

impl Rules {
    /// Rules with the subject in `sub`, and no tolerance.
    #[must_use]
    pub fn new(issuer: Option<String>, audiences: Option<Vec<String>>) -> Self {
        Self { issuer, audiences, subject_claim: "sub".to_owned(), clock_skew: Duration::ZERO }
    }

    /// Validates a token. A signature takes up to a millisecond of CPU time.
    ///
    /// # Errors
    /// The first check that fails. It names the subject only if the signature is valid.
    pub fn validate(
        &self,
        token: &str,
        keys: &KeySet,
        now: Timestamp,
    ) -> Result<Identity, Failure> {
        let claims = verified_claims(token, keys).map_err(|reason| Failure::new(None, reason))?;
        let subject = claims.get(&self.subject_claim).and_then(Value::as_str);
        let invalid = |problem| Failure::new(subject, Reason::InvalidToken(problem));
        let expires_at = self.check_claims(&claims, now).map_err(invalid)?;
        let name = subject
            .filter(|name| !name.trim().is_empty() && name.len() <= SUBJECT_BYTES_MAX)
            .ok_or_else(|| invalid("its subject claim is missing, empty or too long"))?;
        Ok(Identity { expires_at: Some(expires_at), ..Identity::user(name) })
    }

    /// Returns the time at which a session with the token ends.
    fn check_claims(
        &self,
        claims: &Map<String, Value>,
        Timestamp(now): Timestamp,
    ) -> Result<Timestamp, &'static str> {
        let issuer = claims.get("iss").and_then(Value::as_str);
        if self.issuer.as_deref().is_some_and(|expected| issuer != Some(expected)) {
            return Err("its issuer is not sasl.oauthbearer.expected.issuer");
        }
        let audiences = claims.get("aud").map_or(&[][..], |claim| match claim {
            Value::Array(all) => all.as_slice(),
            one => std::slice::from_ref(one),
        });
        let is_named = |own: &String| audiences.iter().any(|it| it.as_str() == Some(own.as_str()));
        if self.audiences.as_ref().is_some_and(|expected| !expected.iter().any(is_named)) {
            return Err("its audience is not in sasl.oauthbearer.expected.audience");
        }
        let skew = i64::try_from(self.clock_skew.as_millis()).unwrap_or(i64::MAX);
        if let Some(not_before) = claims.get("nbf")
            && millis(not_before).is_none_or(|start| start > now.saturating_add(skew))
        {
            return Err("it is not valid yet (nbf)");
        }
        let expiry = claims.get("exp").and_then(millis).ok_or("it has no expiry time (exp)")?;
        // The tolerance extends only a session that would otherwise have no time at all.
        let ends = [expiry, expiry.saturating_add(skew)].into_iter().find(|end| now < *end);
        ends.map(Timestamp).ok_or("it has expired (exp)")
    }
}

fn verified_claims(token: &str, keys: &KeySet) -> Result<Map<String, Value>, Reason> {
    const MALFORMED: Reason = Reason::InvalidToken("it is not a signed JWT");
    if token.len() > TOKEN_BYTES_MAX {
        return Err(Reason::InvalidToken("it is larger than 64 KiB"));
    }
    let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
    let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
    let Header { alg, kid, crit } = decode(header).ok_or(MALFORMED)?;
    if crit.is_some() {
        return Err(Reason::InvalidToken("its header has critical extensions"));
    }
    let algorithm = key_set::public_key_algorithm(&alg).ok_or(Reason::InvalidToken(
        "its algorithm is not one of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA",
    ))?;
    let mut keys = keys.candidates(kid.as_deref(), algorithm).take(CANDIDATE_KEYS_MAX).peekable();
    if keys.peek().is_none() {
        return Err(Reason::UnknownSigningKey);
    }
    let verify = |key| jsonwebtoken::crypto::verify(signature, signed.as_bytes(), key, algorithm);
    if !keys.any(|key| matches!(verify(key), Ok(true))) {
        return Err(Reason::InvalidToken("its signature is wrong"));
    }
    decode(claims).ok_or(MALFORMED)
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Converts a time in seconds, which may have a fraction.
#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn millis(seconds: &Value) -> Option<i64> {
    seconds.as_f64().map(|seconds| (seconds * 1000.0) as i64)
}
