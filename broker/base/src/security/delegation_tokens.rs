//! The secrets of delegation tokens (KIP-48). The metadata holds none: each node computes a token's
//! HMAC from its id and `delegation.token.secret.key`, and its SCRAM credential from that HMAC.

use std::{collections::BTreeMap, fmt, sync::Arc};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use metadata::{ClusterImage, TokenLifetimes};
use protocol::{Secret, Timestamp, sync::Mutex};
use sasl::{
    Identity,
    scram::{self, Algorithm, Credential},
};
use tokio::sync::Semaphore;

use super::Principal;
use crate::{config::DelegationTokenSettings, runtime::blocking};

type Credentials = BTreeMap<(String, Algorithm), Credential>;

/// Computes the HMACs and SCRAM credentials of tokens.
pub struct TokenSigner {
    key: Secret<String>,
    pub lifetimes: TokenLifetimes,
    /// The credentials of tokens that were named in a login. Each takes milliseconds to derive, so
    /// none is evicted while its token exists: repeating a login attempt must be cheap.
    credentials: Mutex<Credentials>,
    /// One search for an HMAC at a time. Any user can start one, and syncs share the blocking pool.
    searches: Arc<Semaphore>,
}

impl TokenSigner {
    /// `None` if tokens are disabled.
    pub fn new(settings: &DelegationTokenSettings) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            key: settings.secret_key.clone()?,
            lifetimes: TokenLifetimes { max: settings.lifetime_max, renewal: settings.expiry_time },
            credentials: Mutex::default(),
            searches: Arc::new(Semaphore::new(1)),
        }))
    }

    /// The HMAC-SHA-512 of a token's id, as in Kafka.
    pub fn hmac(&self, token_id: &str) -> Secret<Bytes> {
        Algorithm::Sha512.hmac(self.key.expose().as_bytes(), token_id.as_bytes())
    }

    /// The id of the token with this HMAC. The search computes the HMAC of every token, so it runs
    /// on the blocking pool.
    pub async fn find(
        self: &Arc<Self>,
        image: Arc<ClusterImage>,
        hmac: &Secret<Bytes>,
    ) -> Option<String> {
        let (signer, hmac) = (Arc::clone(self), hmac.clone());
        let permit = Arc::clone(&self.searches).acquire_owned().await.expect("never closed");
        let search = blocking::spawn(move || {
            let _permit = permit;
            let mut ids = image.delegation_tokens().map(|token| &token.token_id);
            ids.find(|id| signer.hmac(id) == hmac).cloned()
        });
        search.await.ok().flatten()
    }

    /// The SCRAM credential and the owner of a token, unless it is unknown or has expired.
    pub fn login(
        &self,
        image: &ClusterImage,
        algorithm: Algorithm,
        token_id: &str,
        now: Timestamp,
    ) -> Option<(Credential, Identity)> {
        let token = image.delegation_token(token_id).filter(|token| !token.is_expired(now))?;
        let owner = Principal::parse(&token.owner).filter(|it| it.kind() == Principal::USER)?;
        let identity = Identity::token_owner(owner.name(), token.expiry_timestamp);
        Some((self.credential(image, algorithm, token_id), identity))
    }

    fn credential(&self, image: &ClusterImage, algorithm: Algorithm, token_id: &str) -> Credential {
        let key = (token_id.to_owned(), algorithm);
        if let Some(known) = self.credentials.lock().get(&key) {
            return known.clone();
        }
        // The salt is the same on every node, so a client can keep its salted password.
        let (password, salt) = (
            BASE64_STANDARD.encode(self.hmac(token_id).expose()),
            scram::salt(token_id.as_bytes()),
        );
        let credential =
            Credential::from_password(algorithm, password.as_bytes(), salt, scram::ITERATIONS_MIN);
        let mut credentials = self.credentials.lock();
        if credentials.len() >= 2 * Algorithm::ALL.len() * image.delegation_tokens().len() {
            credentials.retain(|(id, _), _| image.delegation_token(id).is_some());
        }
        credentials.insert(key, credential.clone());
        credential
    }
}

impl fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenSigner").field("lifetimes", &self.lifetimes).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use metadata::record::DelegationTokenRecord;

    use super::*;

    fn signer() -> Arc<TokenSigner> {
        let day = Duration::from_secs(86_400);
        let settings = DelegationTokenSettings {
            secret_key: Some(Secret::new("Jefe".to_owned())),
            lifetime_max: day,
            expiry_time: day,
            expiry_check_interval: day,
        };
        TokenSigner::new(&settings).unwrap()
    }

    fn image_with(token_id: &str) -> ClusterImage {
        let token = DelegationTokenRecord {
            token_id: token_id.to_owned(),
            owner: "User:alice".to_owned(),
            expiry_timestamp: Timestamp(100),
            ..Default::default()
        };
        let mut image = ClusterImage::default();
        image.replay(&token.into());
        image
    }

    /// Test case 2 of RFC 4231.
    #[test]
    fn hmac_is_sha_512_of_the_id() {
        let hmac = signer().hmac("what do ya want for nothing?");
        assert_eq!(hmac.expose().len(), 64);
        assert!(hmac.expose().starts_with(&[0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8, 0x19, 0xe2]));
    }

    #[test]
    fn cached_credential_does_not_outlive_its_token() {
        let (signer, image) = (signer(), image_with("a"));
        let login = |image, now| signer.login(image, Algorithm::Sha256, "a", Timestamp(now));
        let (_, identity) = login(&image, 100).unwrap();
        assert_eq!(identity, Identity::token_owner("alice", Timestamp(100)));
        assert_eq!(login(&image, 101), None);
        let without = ClusterImage::default();
        assert_eq!(login(&without, 100), None);
    }

    #[test]
    fn credentials_of_deleted_tokens_are_evicted() {
        let signer = signer();
        for id in ["a", "b", "c", "d", "e"] {
            signer.login(&image_with(id), Algorithm::Sha256, id, Timestamp(0)).unwrap();
        }
        assert_eq!(signer.credentials.lock().len(), 1);
    }
}
