//! A cache of immutable objects or ranges of them, with a size limit that includes the loads in progress.
//!
//! A load runs on its own task, so it outlives the fetch that started it, and all readers of a range share it.
//! An entry that its reader has yet to finish is held for a while: under overload further readers wait, rather
//! than evict each other's downloads. A prefetched entry yields to a reader, since its own may never come.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock, atomic::Ordering},
    time::Duration,
};

use protocol::sync::Mutex;
use tiering::{StoreError, StoreErrorKind};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::metrics::{Metrics, count};

/// The size that each entry counts as, on top of its own, which also bounds their number.
const ENTRY_OVERHEAD_BYTES: usize = 512;

/// How long readers get the error of a failed load, before one of them starts another.
const ERROR_AGE_MAX: Duration = Duration::from_millis(500);

/// How long an entry stays after it could have been evicted.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// The pause of a reader that finds no room.
const ROOM_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Prefetching leaves this fraction of the size and of the loads to the readers that wait.
const RESERVE_DIVISOR: usize = 4;

/// An object's key, and the position of the range.
pub(super) type CacheKey = (String, u64);

/// The result of a load, once it has ended.
#[derive(Debug)]
struct Loaded<V> {
    result: OnceLock<Result<V, StoreError>>,
    ended: Notify,
}

#[derive(Debug)]
pub(super) struct Cache<V> {
    bytes_max: usize,
    loads_max: usize,
    hold: Duration,
    metrics: Arc<Metrics>,
    state: Mutex<State<V>>,
}

#[derive(Debug)]
struct State<V> {
    slots: BTreeMap<CacheKey, Slot<V>>,
    /// The loaded entries, by the time from which they may be evicted.
    evictable: BTreeSet<(Instant, CacheKey)>,
    bytes: usize,
}

#[derive(Debug)]
struct Slot<V> {
    loaded: Arc<Loaded<V>>,
    size: usize,
    /// `None` during the load.
    evictable_at: Option<Instant>,
    /// Whether only a prefetch has asked for it.
    is_unread: bool,
}

/// Fails a load whose task has panicked or was dropped, so that its slot can go.
struct Loading<V: Clone + Send + Sync + 'static> {
    cache: Arc<Cache<V>>,
    key: CacheKey,
    loaded: Arc<Loaded<V>>,
    result: Result<V, StoreError>,
}

impl<V: Clone + Send + Sync + 'static> Drop for Loading<V> {
    fn drop(&mut self) {
        let mut state = self.cache.state.lock();
        let hold = if self.result.is_ok() { self.cache.hold } else { ERROR_AGE_MAX };
        state.set_evictable_at(&self.key, Instant::now() + hold);
        self.loaded.result.get_or_init(|| self.result.clone());
        self.loaded.ended.notify_waiters();
    }
}

impl<V> State<V> {
    fn set_evictable_at(&mut self, key: &CacheKey, at: Instant) {
        let Some(slot) = self.slots.get_mut(key) else { return };
        if let Some(before) = slot.evictable_at.replace(at) {
            self.evictable.remove(&(before, key.clone()));
        }
        self.evictable.insert((at, key.clone()));
    }
}

impl<V: Clone + Send + Sync + 'static> Cache<V> {
    pub(super) fn new(
        bytes_max: usize,
        loads_max: usize,
        hold: Duration,
        metrics: &Arc<Metrics>,
    ) -> Arc<Self> {
        let state = State { slots: BTreeMap::new(), evictable: BTreeSet::new(), bytes: 0 };
        Arc::new(Self {
            bytes_max,
            loads_max,
            hold,
            metrics: Arc::clone(metrics),
            state: Mutex::new(state),
        })
    }

    /// The value, from the cache or from `load`. It is ready at the first poll if it is cached.
    pub(super) async fn get<Load>(
        self: &Arc<Self>,
        key: &CacheKey,
        size: u64,
        load: impl Fn() -> Load,
    ) -> Result<V, StoreError>
    where
        Load: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        let loaded = loop {
            match self.find_or_start(key, size, false, &load) {
                Some(loaded) => break loaded,
                None => sleep(ROOM_POLL_INTERVAL).await,
            }
        };
        loop {
            // Created before the check, so that an end between the two is not missed.
            let ended = loaded.ended.notified();
            if let Some(result) = loaded.result.get() {
                return result.clone();
            }
            ended.await;
        }
    }

    /// Starts a load if there is room to spare. Returns the value if it is cached.
    pub(super) fn prefetch<Load>(
        self: &Arc<Self>,
        key: &CacheKey,
        size: u64,
        load: impl Fn() -> Load,
    ) -> Option<V>
    where
        Load: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        let loaded = self.find_or_start(key, size, true, &load)?;
        loaded.result.get()?.as_ref().ok().cloned()
    }

    /// Ends the hold of an entry, which its reader has finished.
    pub(super) fn release(&self, key: &CacheKey) {
        let mut state = self.state.lock();
        if state.slots.get(key).is_some_and(|slot| slot.evictable_at.is_some()) {
            state.set_evictable_at(key, Instant::now());
        }
    }

    /// Drops the entries that have been idle for [`IDLE_MAX`].
    pub(super) fn expire(&self) {
        let mut state = self.state.lock();
        while let Some((_, key)) =
            state.evictable.first().filter(|(at, _)| at.elapsed() >= IDLE_MAX).cloned()
        {
            self.remove(&mut state, &key);
        }
    }

    /// `None` if the entry is not there, and there is no room for it.
    fn find_or_start<Load>(
        self: &Arc<Self>,
        key: &CacheKey,
        size: u64,
        is_prefetch: bool,
        load: &impl Fn() -> Load,
    ) -> Option<Arc<Loaded<V>>>
    where
        Load: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if let Some(Slot { loaded, evictable_at, is_unread, .. }) = state.slots.get_mut(key) {
            *is_unread &= is_prefetch;
            let (loaded, evictable_at) = (Arc::clone(loaded), *evictable_at);
            let has_failed = matches!(loaded.result.get(), Some(Err(_)));
            match evictable_at {
                _ if is_prefetch => return Some(loaded),
                Some(at) if has_failed && at <= now => self.remove(&mut state, key),
                Some(_) if !has_failed => {
                    state.set_evictable_at(key, now + self.hold);
                    return Some(loaded);
                }
                _ => return Some(loaded),
            }
        }
        let size =
            usize::try_from(size).unwrap_or(usize::MAX / 2).saturating_add(ENTRY_OVERHEAD_BYTES);
        let less_reserve =
            |limit: usize| limit - if is_prefetch { limit / RESERVE_DIVISOR } else { 0 };
        if state.slots.len() - state.evictable.len() >= less_reserve(self.loads_max) {
            return None;
        }
        // A reader gets an entry that is larger than the whole cache, once that is empty.
        while state.bytes.saturating_add(size) > less_reserve(self.bytes_max)
            && (is_prefetch || state.bytes > 0)
        {
            let mut candidates = state.evictable.iter();
            let is_free = |(at, key): &&(Instant, CacheKey)| {
                *at <= now || (!is_prefetch && state.slots[key].is_unread)
            };
            let (_, oldest) = candidates.find(is_free).cloned()?;
            self.remove(&mut state, &oldest);
        }
        let loaded = Arc::new(Loaded { result: OnceLock::new(), ended: Notify::new() });
        state.slots.insert(
            key.clone(),
            Slot { loaded: Arc::clone(&loaded), size, evictable_at: None, is_unread: is_prefetch },
        );
        state.bytes += size;
        self.metrics.remote.cached_bytes.fetch_add(count(size), Ordering::Relaxed);
        drop(state);
        let result = Err(StoreError::new(StoreErrorKind::Unavailable, "the read was interrupted"));
        let (mut loading, load) = (
            Loading {
                cache: Arc::clone(self),
                key: key.clone(),
                loaded: Arc::clone(&loaded),
                result,
            },
            load(),
        );
        tokio::spawn(async move {
            loading.result = load.await;
            drop(loading);
        });
        Some(loaded)
    }

    fn remove(&self, state: &mut State<V>, key: &CacheKey) {
        let Some(Slot { size, evictable_at, .. }) = state.slots.remove(key) else { return };
        if let Some(at) = evictable_at {
            state.evictable.remove(&(at, key.clone()));
        }
        state.bytes -= size;
        self.metrics.remote.cached_bytes.fetch_sub(count(size), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt as _;

    use super::*;

    const HOLD: Duration = Duration::from_secs(10);
    const SIZE: u64 = 1000 - ENTRY_OVERHEAD_BYTES as u64;

    /// A cache for four entries of [`SIZE`].
    fn cache() -> Arc<Cache<u64>> {
        Cache::new(4000, 100, HOLD, &Arc::default())
    }

    fn key(position: u64) -> CacheKey {
        (String::new(), position)
    }

    #[tokio::test(start_paused = true)]
    async fn load_outlives_its_reader() {
        let (cache, key) = (cache(), key(0));
        let slow = || sleep(Duration::from_secs(1)).map(|()| Ok(7));
        assert_eq!(cache.get(&key, SIZE, slow).now_or_never(), None);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(cache.get(&key, SIZE, || ready(Ok(8))).now_or_never(), Some(Ok(7)));
    }

    #[tokio::test(start_paused = true)]
    async fn reader_waits_until_an_entry_is_released_or_its_hold_ends() {
        let (cache, start) = (cache(), Instant::now());
        let get =
            async |position| cache.get(&key(position), SIZE, || ready(Ok(position))).await.unwrap();
        for position in 0..4 {
            get(position).await;
        }
        cache.release(&key(2));
        get(4).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        get(5).await;
        assert_eq!(start.elapsed(), HOLD);
        sleep(HOLD + IDLE_MAX).await;
        cache.expire();
        assert_eq!(cache.metrics.remote.cached_bytes.load(Ordering::Relaxed), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn prefetching_leaves_room_for_readers() {
        let cache = cache();
        for position in 0..9 {
            cache.prefetch(&key(position), SIZE, || ready(Ok(position)));
        }
        assert_eq!(cache.state.lock().slots.len(), 3);
        let start = Instant::now();
        for position in 10..14 {
            cache.get(&key(position), SIZE, || ready(Ok(position))).await.unwrap();
        }
        assert_eq!(start.elapsed(), Duration::ZERO, "the prefetched entries have yielded");
    }

    #[tokio::test(start_paused = true)]
    async fn error_is_shared_only_briefly() {
        let (cache, key) = (cache(), key(0));
        let error = StoreError::new(StoreErrorKind::Unavailable, "503");
        assert!(cache.get(&key, SIZE, || ready(Err(error.clone()))).await.is_err());
        assert_eq!(cache.get(&key, SIZE, || ready(Ok(1))).await, Err(error));
        sleep(ERROR_AGE_MAX).await;
        assert_eq!(cache.get(&key, SIZE, || ready(Ok(1))).await, Ok(1));
    }
}
