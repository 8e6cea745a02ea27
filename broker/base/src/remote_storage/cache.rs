//! A cache of immutable objects or ranges of them, with a size limit that includes the loads in progress.
//!
//! A load runs on its own task, so it outlives the fetch that started it, and all readers of a range share it.
//!
//! An entry is *held* until its reader has finished it, because evicting it earlier means a second download. It yields
//! only to a reader whose previous request did not use it, so a slow consumer never evicts its own entries.
//!
//! A load that finds a large batch at the end of its range *grows*: it waits for the space before it reads the rest.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use protocol::sync::Mutex;
use tiering::{StoreError, StoreErrorKind};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::metrics::{Metrics, count};

/// The size that each entry counts as, on top of its own, which also bounds their number.
const ENTRY_OVERHEAD_BYTES: u64 = 256;

/// How long readers get the error of a failed load, before one of them starts another.
const ERROR_AGE_MAX: Duration = Duration::from_millis(500);

/// The time without a use after which a held entry yields to a read, and to a prefetch.
const HOLD: Duration = Duration::from_millis(500);
const HOLD_AGAINST_PREFETCH: Duration = Duration::from_secs(3);

/// The time without a use after which a finished entry is dropped, and a held one.
const IDLE_MAX: Duration = Duration::from_secs(30);
pub(super) const HELD_IDLE_MAX: Duration = Duration::from_secs(3600);

/// The pause of a reader that finds the cache full.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Prefetching leaves this fraction of the size and of the loads to the readers that wait.
const RESERVE_DIVISOR: u64 = 3;

/// How far a load may read beyond its range without waiting for space.
const UNRESERVED_BYTES_MAX: u64 = 128 << 10;

/// A range of an object. For a page or an index, `end` is its size in memory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CacheKey {
    pub(super) object: String,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// One reader's request to the cache.
#[derive(Clone, Debug)]
pub(super) struct Lookup {
    /// The range to load, unless an entry has the bytes from its start to `needed_end`.
    pub(super) key: CacheKey,
    pub(super) needed_end: u64,
    /// The time since the reader last asked, and so used its other entries. `None` for a new reader.
    pub(super) pause: Option<Duration>,
}

impl Lookup {
    pub(super) fn of_object(object: String, size: u64) -> Self {
        Self { key: CacheKey { object, start: 0, end: size }, needed_end: size, pause: None }
    }
}

pub(super) trait Value: Clone + Send + Sync + 'static {
    /// The length of batches, which end at a batch's boundary and not where requested. Only they are held.
    fn batch_bytes(&self) -> Option<u64> {
        None
    }
}

impl<T: Send + Sync + 'static> Value for Arc<T> {}

impl Value for Bytes {
    fn batch_bytes(&self) -> Option<u64> {
        Some(count(self.len()))
    }
}

/// A load, with its result once it has ended.
#[derive(Debug)]
struct Load<V> {
    key: CacheKey,
    is_prefetch: bool,
    /// Replaces the end of `key`, once the load has grown.
    grown_end: OnceLock<u64>,
    result: OnceLock<Result<V, StoreError>>,
    ended: Notify,
}

impl<V: Value> Load<V> {
    fn value(&self) -> Option<&V> {
        self.result.get()?.as_ref().ok()
    }

    fn has_failed(&self) -> bool {
        matches!(self.result.get(), Some(Err(_)))
    }

    fn end(&self) -> u64 {
        let expected = self.grown_end.get().copied().unwrap_or(self.key.end);
        self.value()
            .and_then(V::batch_bytes)
            .map_or(expected, |len| self.key.start.saturating_add(len))
    }

    /// The error of a prefetch may lie in a later chunk than the reader needs.
    fn serves(&self, Lookup { key, needed_end, .. }: &Lookup) -> bool {
        self.key == *key
            || if self.has_failed() {
                self.key.start == key.start && !self.is_prefetch
            } else {
                self.end() >= *needed_end
            }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Loading,
    Held,
    Finished,
}

#[derive(Debug)]
struct Slot<V> {
    load: Arc<Load<V>>,
    size: u64,
    has_grown: bool,
    stage: Stage,
    used_at: Instant,
}

/// The entries in one stage.
#[derive(Debug, Default)]
struct Queue {
    by_use: BTreeSet<(Instant, CacheKey)>,
    bytes: u64,
    grown_entries: usize,
}

#[derive(Debug)]
struct State<V> {
    slots: BTreeMap<CacheKey, Slot<V>>,
    /// By stage.
    queues: [Queue; 3],
    metrics: Arc<Metrics>,
}

impl<V: Value> State<V> {
    fn queue(&self, stage: Stage) -> &Queue {
        &self.queues[stage as usize]
    }

    fn unfinished_bytes(&self) -> u64 {
        self.queue(Stage::Loading).bytes + self.queue(Stage::Held).bytes
    }

    fn has_unfinished_grown_entry(&self) -> bool {
        self.queue(Stage::Loading).grown_entries + self.queue(Stage::Held).grown_entries > 0
    }

    /// Adds an entry, or moves it to the end of a queue.
    fn set(&mut self, load: &Arc<Load<V>>, stage: Stage) {
        self.remove(&load.key);
        let (size, used_at) = (size_of_range(load.key.start, load.end()), Instant::now());
        let has_grown = load.grown_end.get().is_some();

        let queue = &mut self.queues[stage as usize];
        queue.by_use.insert((used_at, load.key.clone()));
        queue.bytes += size;
        queue.grown_entries += usize::from(has_grown);

        self.metrics.remote.cached_bytes.fetch_add(size, Ordering::Relaxed);
        self.slots.insert(
            load.key.clone(),
            Slot { load: Arc::clone(load), size, has_grown, stage, used_at },
        );
    }

    fn set_used(&mut self, load: &Arc<Load<V>>) {
        self.set(
            load,
            if load.value().and_then(V::batch_bytes).is_some() {
                Stage::Held
            } else {
                Stage::Finished
            },
        );
    }

    fn remove(&mut self, key: &CacheKey) {
        let Some((key, Slot { size, has_grown, stage, used_at, .. })) =
            self.slots.remove_entry(key)
        else {
            return;
        };
        let queue = &mut self.queues[stage as usize];
        queue.by_use.remove(&(used_at, key));
        queue.bytes -= size;
        queue.grown_entries -= usize::from(has_grown);
        self.metrics.remote.cached_bytes.fetch_sub(size, Ordering::Relaxed);
    }

    /// Returns false unless the stage has an entry that has been unused for `idle`.
    fn evict_oldest(&mut self, stage: Stage, idle: Duration) -> bool {
        let oldest =
            self.queue(stage).by_use.first().filter(|(at, _)| at.elapsed() >= idle).cloned();
        oldest.map(|(_, key)| self.remove(&key)).is_some()
    }

    fn find(&mut self, lookup: &Lookup) -> Option<Arc<Load<V>>> {
        let last = CacheKey { end: u64::MAX, ..lookup.key.clone() };
        let mut before =
            self.slots.range(..=&last).rev().take_while(|(key, _)| key.object == last.object);
        let is_current =
            |slot: &Slot<V>| !slot.load.has_failed() || slot.used_at.elapsed() < ERROR_AGE_MAX;
        let load = Arc::clone(
            &before.find(|(_, slot)| slot.load.serves(lookup) && is_current(slot))?.1.load,
        );
        if load.value().is_some() {
            self.set_used(&load);
        }
        Some(load)
    }
}

fn size_of_range(start: u64, end: u64) -> u64 {
    end.saturating_sub(start).min(u32::MAX.into()) + ENTRY_OVERHEAD_BYTES
}

/// Ends a load, also if its task has panicked or was dropped.
struct Loading<V: Value> {
    cache: Arc<Cache<V>>,
    load: Arc<Load<V>>,
    result: Result<V, StoreError>,
}

impl<V: Value> Drop for Loading<V> {
    fn drop(&mut self) {
        let mut state = self.cache.state.lock();
        self.load.result.get_or_init(|| self.result.clone());
        state.set_used(&self.load);
        self.load.ended.notify_waiters();
    }
}

#[derive(Debug)]
pub(super) struct Cache<V> {
    bytes_max: u64,
    loads_max: u64,
    state: Mutex<State<V>>,
}

impl<V: Value> Cache<V> {
    pub(super) fn new(bytes_max: usize, loads_max: usize, metrics: &Arc<Metrics>) -> Arc<Self> {
        let state = State {
            slots: BTreeMap::new(),
            queues: Default::default(),
            metrics: Arc::clone(metrics),
        };
        Arc::new(Self {
            bytes_max: count(bytes_max),
            loads_max: count(loads_max),
            state: Mutex::new(state),
        })
    }

    /// The value and its key, from the cache or from `start`. It is ready at the first poll if it is cached.
    pub(super) async fn get<Started>(
        self: &Arc<Self>,
        mut lookup: Lookup,
        start: impl Fn(&CacheKey) -> Started,
    ) -> Result<(CacheKey, V), StoreError>
    where
        Started: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        loop {
            let Some(load) = self.find_or_start(&lookup, false, &start) else {
                sleep(SPACE_POLL_INTERVAL).await;
                lookup.pause = Some(Duration::ZERO);
                continue;
            };
            // Created before the check, so that an end between the two is not missed.
            let ended = load.ended.notified();
            if load.result.get().is_none() {
                ended.await;
            }
            if let Some(result) = load.result.get().filter(|_| load.serves(&lookup)) {
                return Ok((load.key.clone(), result.clone()?));
            }
        }
    }

    /// Starts a load if there is space to spare. Returns the end of the entry, and its value if it is loaded.
    pub(super) fn prefetch<Started>(
        self: &Arc<Self>,
        lookup: &Lookup,
        start: impl Fn(&CacheKey) -> Started,
    ) -> Option<(u64, Option<V>)>
    where
        Started: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        self.find_or_start(lookup, true, &start).map(|load| (load.end(), load.value().cloned()))
    }

    /// Waits until the running load of `key` may read up to `end`.
    pub(super) async fn grow(&self, key: &CacheKey, end: u64) {
        while end.saturating_sub(key.end) > UNRESERVED_BYTES_MAX && !self.try_grow(key, end) {
            sleep(SPACE_POLL_INTERVAL).await;
        }
    }

    /// One grown entry at a time may exceed the cache. So no batch is too large, and neither other
    /// waiting loads nor readers of small batches can stop it.
    fn try_grow(&self, key: &CacheKey, end: u64) -> bool {
        let mut state = self.state.lock();
        // A load grows only once, since it could otherwise wait for itself.
        let slot = state.slots.get(key).filter(|slot| !slot.has_grown);
        let Some(load) = slot.map(|slot| Arc::clone(&slot.load)) else { return true };

        let others_max = self.bytes_max.saturating_sub(end - key.end);
        while state.unfinished_bytes() > others_max && state.has_unfinished_grown_entry() {
            if !state.evict_oldest(Stage::Held, HOLD) {
                return false;
            }
        }

        load.grown_end.get_or_init(|| end);
        state.set(&load, Stage::Loading);
        while state.unfinished_bytes() + state.queue(Stage::Finished).bytes > self.bytes_max
            && state.evict_oldest(Stage::Finished, Duration::ZERO)
        {}
        true
    }

    /// Whether an entry serves the lookup, or will once it is loaded.
    pub(super) fn has(&self, lookup: &Lookup) -> bool {
        self.state.lock().find(lookup).is_some()
    }

    /// The value and its key, if it is loaded.
    pub(super) fn cached(&self, lookup: &Lookup) -> Option<(CacheKey, V)> {
        let load = self.state.lock().find(lookup)?;
        Some((load.key.clone(), load.value()?.clone()))
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.state.lock().queues.iter().map(|it| it.bytes).sum()
    }

    /// The size that no reader has yet to finish.
    pub(super) fn free_bytes(&self) -> u64 {
        self.bytes_max.saturating_sub(self.state.lock().unfinished_bytes())
    }

    /// Ends the hold of an entry, which its reader has finished.
    pub(super) fn release(&self, key: &CacheKey) {
        let mut state = self.state.lock();
        if let Some(load) =
            state.slots.get(key).filter(|it| it.stage == Stage::Held).map(|it| Arc::clone(&it.load))
        {
            state.set(&load, Stage::Finished);
        }
    }

    /// Drops the idle entries.
    pub(super) fn expire(&self) {
        let mut state = self.state.lock();
        while state.evict_oldest(Stage::Finished, IDLE_MAX)
            || state.evict_oldest(Stage::Held, HELD_IDLE_MAX)
        {}
    }

    /// `None` if the entry is not there, and there is no space for it.
    fn find_or_start<Started>(
        self: &Arc<Self>,
        lookup: &Lookup,
        is_prefetch: bool,
        start: &impl Fn(&CacheKey) -> Started,
    ) -> Option<Arc<Load<V>>>
    where
        Started: Future<Output = Result<V, StoreError>> + Send + 'static,
    {
        let mut state = self.state.lock();
        if let found @ Some(_) = state.find(lookup) {
            return found;
        }

        let less_reserve =
            |limit: u64| limit - if is_prefetch { limit / RESERVE_DIVISOR } else { 0 };
        if count(state.queue(Stage::Loading).by_use.len()) >= less_reserve(self.loads_max) {
            return None;
        }

        // A reader gets an entry that is larger than the whole cache, once that is empty.
        let size = size_of_range(lookup.key.start, lookup.key.end).min(self.bytes_max);
        let others_max = less_reserve(self.bytes_max).checked_sub(size)?;
        let hold = if is_prefetch { HOLD_AGAINST_PREFETCH } else { HOLD };
        while state.unfinished_bytes() > others_max {
            state.evict_oldest(Stage::Held, lookup.pause? + hold).then_some(())?;
        }
        while state.unfinished_bytes() + state.queue(Stage::Finished).bytes + size > self.bytes_max
        {
            state.evict_oldest(Stage::Finished, Duration::ZERO);
        }

        let load = Arc::new(Load {
            key: lookup.key.clone(),
            is_prefetch,
            grown_end: OnceLock::new(),
            result: OnceLock::new(),
            ended: Notify::new(),
        });
        state.set(&load, Stage::Loading);
        drop(state);

        let result = Err(StoreError::new(StoreErrorKind::Unavailable, "the read was interrupted"));
        let (mut loading, started) = (
            Loading { cache: Arc::clone(self), load: Arc::clone(&load), result },
            start(&load.key),
        );
        tokio::spawn(async move {
            loading.result = started.await;
            drop(loading);
        });
        Some(load)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, ready};

    use futures_util::FutureExt as _;

    use super::*;

    const SIZE: u64 = 1000 - ENTRY_OVERHEAD_BYTES;

    /// A cache for four entries of [`SIZE`].
    fn cache() -> Arc<Cache<Bytes>> {
        Cache::new(4000, 100, &Arc::default())
    }

    fn object(name: u8) -> Lookup {
        Lookup::of_object(name.to_string(), SIZE)
    }

    fn load(key: &CacheKey) -> Ready<Result<Bytes, StoreError>> {
        ready(Ok((key.start..key.end).map(|_| 0).collect()))
    }

    #[tokio::test(start_paused = true)]
    async fn load_outlives_its_reader_and_serves_the_ranges_within_it() {
        let cache = cache();
        let slow = |key: &CacheKey| load(key).then(|loaded| sleep(HOLD).map(|()| loaded));
        assert_eq!(cache.get(object(0), slow).now_or_never(), None);
        sleep(2 * HOLD).await;
        let from_5 = |needed_end| Lookup {
            key: CacheKey { start: 5, end: 2000, ..object(0).key },
            needed_end,
            pause: None,
        };
        assert_eq!([SIZE, SIZE + 1].map(|end| cache.cached(&from_5(end)).is_some()), [true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn reader_waits_until_an_entry_is_released_or_its_hold_ends() {
        let (cache, start) = (cache(), Instant::now());
        let get = async |name| cache.get(object(name), load).await.unwrap();
        for name in 0..4 {
            get(name).await;
        }
        cache.release(&object(2).key);
        get(4).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        get(5).await;
        assert_eq!(start.elapsed(), HOLD);
        sleep(HELD_IDLE_MAX).await;
        cache.expire();
        assert_eq!(cache.state.lock().metrics.remote.cached_bytes.load(Ordering::Relaxed), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn prefetching_leaves_space_and_a_returning_reader_evicts_none_of_its_entries() {
        let cache = cache();
        assert_eq!((0..9).filter_map(|name| cache.prefetch(&object(name), load)).count(), 2);
        for _pass in 0..3 {
            (0..9).rev().for_each(|name| {
                drop(
                    cache
                        .get(Lookup { pause: Some(2 * IDLE_MAX), ..object(name) }, load)
                        .now_or_never(),
                )
            });
            sleep(2 * IDLE_MAX).await;
            cache.expire();
        }
        assert!((0..9).filter(|name| cache.cached(&object(*name)).is_some()).eq([0, 1, 7, 8]));
    }

    #[tokio::test(start_paused = true)]
    async fn loads_that_grow_beyond_the_cache_take_turns() {
        const BATCH_BYTES: u64 = 2 * UNRESERVED_BYTES_MAX;
        let cache = cache();
        let growing = |key: &CacheKey| {
            let (cache, key) = (Arc::clone(&cache), key.clone());
            async move {
                cache.grow(&key, BATCH_BYTES).await;
                load(&CacheKey { end: BATCH_BYTES, ..key }).await
            }
        };
        for name in 0..3 {
            assert_eq!(cache.get(object(name), growing).now_or_never(), None);
        }

        for _turn in 0..2 {
            sleep(HOLD / 2).await;
            let names: Vec<_> =
                (0..3).filter(|name| cache.cached(&object(*name)).is_some()).collect();
            assert_eq!(names.len(), 1);
            assert!(cache.used_bytes() < 2 * BATCH_BYTES);
            cache.release(&object(names[0]).key);
        }
        sleep(HOLD / 2).await;
        assert_eq!(cache.used_bytes(), BATCH_BYTES + ENTRY_OVERHEAD_BYTES, "no load still waits");
    }

    #[tokio::test(start_paused = true)]
    async fn read_has_an_entry_only_once_it_has_space() {
        let cache = cache();
        for name in 0..5 {
            assert_eq!(cache.get(object(name), load).now_or_never(), None);
        }

        assert!((0..5).filter(|name| cache.has(&object(*name))).eq(0..4));
    }

    #[tokio::test(start_paused = true)]
    async fn error_is_shared_only_briefly() {
        let (cache, error) = (cache(), StoreError::new(StoreErrorKind::Unavailable, "503"));
        assert!(cache.get(object(0), |_| ready(Err(error.clone()))).await.is_err());
        assert_eq!(cache.get(object(0), load).await, Err(error));
        sleep(ERROR_AGE_MAX).await;
        assert!(cache.get(object(0), load).await.is_ok());
    }
}
