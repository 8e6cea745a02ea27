//! The signing keys of an identity provider, kept fresh.
//!
//! The keys are fetched at start, on a timer, and when a token names an unknown key. After a failed
//! fetch the last keys stay, so that an outage of the provider does not stop valid logins. During an
//! outage at its start, the node serves everything but these logins.

mod fetch;

use std::{sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use client::backoff::Backoff;
use sasl::jwt::KeySet;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use self::fetch::FetchError;
use crate::{
    config::{JwksSource, OAuthSettings},
    metrics::Counter,
    runtime::{
        blocking,
        log::{info, warn},
    },
};

/// The shortest time between two fetches for unknown keys. Any client can cause such a fetch.
const UNKNOWN_KEY_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The longest time for which a login waits for the fetch of its key.
const UNKNOWN_KEY_WAIT_MAX: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub struct JwksCache {
    settings: OAuthSettings,
    /// `None` until a fetch has succeeded.
    keys: ArcSwapOption<KeySet>,
    /// When an unknown key last caused a fetch. Every fetch holds the lock, so that an older
    /// response cannot replace a newer one.
    fetching: Arc<Mutex<Option<Instant>>>,
    pub failed_fetches: Counter,
}

impl JwksCache {
    /// Tries once to fetch the first keys.
    ///
    /// # Errors
    /// The settings or the JWKS file are unusable, so that no later fetch could succeed.
    pub(super) async fn load(settings: &OAuthSettings) -> Result<Arc<Self>, String> {
        let cache = Arc::new(Self {
            settings: settings.clone(),
            keys: ArcSwapOption::empty(),
            fetching: Arc::default(),
            failed_fetches: Counter::default(),
        });
        let (key, own) = (&settings.jwks_key, settings.clone());
        let fetched = blocking::spawn(move || fetch::key_set(&own)).await;
        match fetched.expect("fetching doesn't panic") {
            Err(FetchError::Unusable(reason)) => {
                Err(format!("{key}: can't load the JWKS: {reason}"))
            }
            Ok(keys) if keys.is_empty() && matches!(settings.jwks, JwksSource::File(_)) => {
                Err(format!(
                    "{key}: the JWKS has no key that can verify a token; it needs a signing key of \
                     the type RSA (2048 bits or more), P-256, P-384 or Ed25519"
                ))
            }
            fetched => {
                cache.store(fetched);
                Ok(cache)
            }
        }
    }

    /// `None` while the identity provider has never responded.
    pub fn keys(&self) -> Option<Arc<KeySet>> {
        self.keys.load_full()
    }

    /// Refreshes the keys on a timer. Never returns.
    pub(super) async fn run(self: Arc<Self>) {
        let OAuthSettings { refresh_interval, retry_backoff, retry_backoff_max, .. } =
            self.settings;
        let backoff =
            Backoff { first: retry_backoff, max: retry_backoff_max.min(refresh_interval) };
        let mut failures = u32::from(self.keys().is_none());
        loop {
            sleep(if failures == 0 { refresh_interval } else { backoff.without_jitter(failures) })
                .await;
            let lock = Arc::clone(&self.fetching).lock_owned().await;
            failures = if self.refresh(lock).await { 0 } else { failures.saturating_add(1) };
        }
    }

    /// A token has named an unknown key, perhaps a new one. Waits briefly for a fetch, if one is
    /// running or allowed: clients do not retry a refused login.
    pub async fn refresh_for_unknown_key(self: &Arc<Self>) {
        let refreshing = async {
            let mut last = Arc::clone(&self.fetching).lock_owned().await;
            if last.is_none_or(|at| at.elapsed() >= UNKNOWN_KEY_INTERVAL_MIN) {
                *last = Some(Instant::now());
                self.refresh(last).await;
            }
        };
        // A fetch that takes longer continues, for later logins.
        let _finished = timeout(UNKNOWN_KEY_WAIT_MAX, refreshing).await;
    }

    /// Returns whether the fetch has succeeded. The job keeps `lock` even if the caller is dropped.
    async fn refresh(self: &Arc<Self>, lock: impl Send + 'static) -> bool {
        let cache = Arc::clone(self);
        let job = blocking::spawn(move || {
            let _lock = lock;
            cache.store(fetch::key_set(&cache.settings))
        });
        job.await.unwrap_or(false)
    }

    /// Returns whether the fetch has succeeded.
    fn store(&self, fetched: Result<KeySet, FetchError>) -> bool {
        let (key, before) = (self.settings.jwks_key.as_str(), self.keys());
        let keys = match fetched {
            Ok(keys) => keys,
            Err(FetchError::Unusable(reason) | FetchError::Unavailable(reason)) => {
                self.failed_fetches.increment();
                match before {
                    Some(_) => warn!(key, reason, "JWKS refresh failed; keeping the current keys"),
                    None => {
                        warn!(key, reason, "OAUTHBEARER logins are waiting for the JWKS; retrying")
                    }
                }
                return false;
            }
        };
        if before.as_ref().is_none_or(|before| before.skipped() != keys.skipped()) {
            for skipped in keys.skipped() {
                warn!(key, "tokens are refused for the JWKS key {skipped}");
            }
        }
        // The provider has withdrawn its keys, so none of the old ones may stay.
        if keys.is_empty() {
            warn!(key, "the JWKS has no usable key; refusing all OAUTHBEARER logins");
        } else if before.is_none() {
            info!(key, keys = keys.len(), "JWKS loaded");
        }
        self.keys.store(Some(Arc::new(keys)));
        true
    }
}
