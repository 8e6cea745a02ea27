//! An object store in memory, which can refuse requests and stop a client before any of its own.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::sync::Mutex;
use tiering::{Listing, ObjectStore, StoreError, StoreErrorKind, StoreFuture};
use tokio::sync::{Notify, Semaphore};

/// Small, so that most listings have several pages.
const LISTING_KEYS_MAX: usize = 3;

/// A client. Its clones and [`Self::pausing_after`] share the objects.
#[derive(Clone, Debug, Default)]
pub(super) struct MemoryStore {
    pub(super) state: Arc<Mutex<State>>,
    pause: Option<Arc<Pause>>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Bytes>,
    /// Writes and deletions are denied for the keys that start with this.
    pub(super) denied: Option<&'static str>,
}

/// Stops a client after some requests.
#[derive(Debug)]
pub(super) struct Pause {
    /// It is closed when the pause ends.
    requests: Semaphore,
    reached: Notify,
}

impl Pause {
    pub(super) async fn reached(&self) {
        self.reached.notified().await;
    }

    pub(super) fn end(&self) {
        self.requests.close();
    }
}

impl MemoryStore {
    pub(super) fn pausing_after(&self, requests: usize) -> (Self, Arc<Pause>) {
        let pause = Arc::new(Pause { requests: Semaphore::new(requests), reached: Notify::new() });
        (Self { state: Arc::clone(&self.state), pause: Some(Arc::clone(&pause)) }, pause)
    }

    pub(super) fn keys(&self, prefix: &str) -> Vec<String> {
        self.state.lock().objects.keys().filter(|key| key.starts_with(prefix)).cloned().collect()
    }

    pub(super) fn damage(&self, key: &str) {
        let mut state = self.state.lock();
        let object = state.objects.get_mut(key).unwrap();
        *object = object.iter().map(|byte| byte ^ 1).collect();
    }

    async fn admit(&self) {
        let Some(pause) = &self.pause else { return };
        if pause.requests.available_permits() == 0 {
            pause.reached.notify_one();
        }
        if let Ok(permit) = pause.requests.acquire().await {
            permit.forget();
        }
    }
}

impl State {
    fn check_change(&self, key: &str) -> Result<(), StoreError> {
        if self.denied.is_some_and(|prefix| key.starts_with(prefix)) {
            return Err(StoreError::new(StoreErrorKind::Denied, "permission denied"));
        }
        Ok(())
    }
}

impl ObjectStore for MemoryStore {
    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            self.admit().await;
            let mut state = self.state.lock();
            state.check_change(key)?;

            let former = state.objects.insert(key.to_owned(), pieces.concat().into());
            assert!(former.is_none(), "{key} is overwritten");
            Ok(())
        })
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes> {
        Box::pin(async move {
            self.admit().await;
            let object = self.state.lock().objects.get(key).cloned();
            let missing = || StoreError::new(StoreErrorKind::NotFound, "the object does not exist");
            let object = object.ok_or_else(missing)?;

            let Range { start, end } = range.unwrap_or(0..u64::MAX);
            let position = |at: u64| usize::try_from(at).unwrap().min(object.len());
            Ok(object.slice(position(start)..position(end)))
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing> {
        Box::pin(async move {
            self.admit().await;
            let mut keys = self.keys(prefix);
            keys.retain(|key| Some(key.as_str()) > after);

            let is_truncated = keys.len() > LISTING_KEYS_MAX;
            keys.truncate(LISTING_KEYS_MAX);
            Ok(Listing::new(keys, is_truncated))
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            self.admit().await;
            let mut state = self.state.lock();
            for key in keys {
                state.check_change(key)?;
                state.objects.remove(key);
            }
            Ok(())
        })
    }
}
