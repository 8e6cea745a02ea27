//! Compares the store at this broker's URL with the one that the controller has recorded.
//!
//! A mount, a DNS name or a bucket can also change under a running broker. So a write counts only if the store is still
//! the right one afterwards.

use protocol::Uuid;
use tiering::{StoreError, StoreErrorKind, StoreIdentity};

use super::RemoteStorage;
use crate::metrics::StoreOperation;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Checks {
    /// The id that the latest check has found.
    found: Option<Uuid>,
    mismatches: u64,
}

impl RemoteStorage {
    /// Fails with [`StoreErrorKind::NotFound`] if the store responds, and is another one. Any store matches `None`.
    pub async fn check_store(&self, expected: Option<StoreIdentity<'_>>) -> Result<(), StoreError> {
        let Some(expected) = expected else { return Ok(()) };
        let read = self.bucket.get(&expected.key(), None, |_| Ok(())).await;
        let (mut checks, writes) =
            (self.checks.lock(), self.metrics.remote.of(StoreOperation::Put));
        match read {
            Ok(()) if checks.found.replace(expected.store_id).is_none() => writes.set_failure(None),
            Err(error) if error.kind == StoreErrorKind::NotFound => {
                *checks = Checks { found: None, mismatches: checks.mismatches + 1 };
                let message = format!(
                    "{} is not this cluster's object store, because it lacks {}; correct ottla.remote.storage.url, or \
                     run `ottla cluster forget-store` if the store is gone for good",
                    self.config.url,
                    expected.key()
                );
                writes.set_failure(Some(message.clone()));
                return Err(StoreError::new(error.kind, message));
            }
            read => read?,
        }
        Ok(())
    }

    /// Runs requests whose result counts only in the `expected` store.
    pub async fn in_store<T, E: From<StoreError>>(
        &self,
        expected: Option<StoreIdentity<'_>>,
        requests: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let before = *self.checks.lock();
        self.check_store(expected.filter(|it| Some(it.store_id) != before.found)).await?;
        let result = requests.await?;
        self.check_store(expected).await?;
        if self.checks.lock().mismatches != before.mismatches {
            return Err(StoreError::new(
                StoreErrorKind::Unavailable,
                "the object store was replaced during a request",
            )
            .into());
        }
        Ok(result)
    }
}
