//! The metadata cache: the latest cluster image that this broker has applied. Each request is served
//! from one immutable image.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use arc_swap::{ArcSwap, Guard};
use controller::failure_detection::METADATA_LAG_MAX;
use metadata::ClusterImage;
use protocol::sync::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

/// How long the response to a forwarded change waits for the change to appear in the image, so that a
/// client can use the topic that it created. Time spent applying metadata does not count: on a slow
/// disk that takes longer.
const IMAGE_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct MetadataCache {
    image: ArcSwap<ClusterImage>,
    index: AtomicI64,
    changed: Notify,
    controller_index: AtomicI64,
    /// Since when the next image is being applied.
    applying_since: Mutex<Option<Instant>>,
    /// The overall limit of [`Self::wait_until`].
    request_timeout: Duration,
}

impl MetadataCache {
    pub(super) fn new(request_timeout: Duration) -> Self {
        Self {
            image: ArcSwap::default(),
            index: AtomicI64::new(-1),
            changed: Notify::new(),
            controller_index: AtomicI64::new(0),
            applying_since: Mutex::default(),
            request_timeout,
        }
    }

    /// The current image, for brief use.
    pub fn image(&self) -> Guard<Arc<ClusterImage>> {
        self.image.load()
    }

    /// The current image, to keep across an `await`.
    pub fn owned_image(&self) -> Arc<ClusterImage> {
        self.image.load_full()
    }

    /// The image's index in the metadata log; -1 before the first image.
    pub fn index(&self) -> i64 {
        self.index.load(Ordering::SeqCst)
    }

    /// The applied index that a controller reported last.
    pub fn controller_index(&self) -> i64 {
        self.controller_index.load(Ordering::Relaxed)
    }

    pub(super) fn set_controller_index(&self, index: i64) {
        self.controller_index.store(index, Ordering::Relaxed);
    }

    /// Records that the broker has begun to apply the next image.
    pub(super) fn begin_applying(&self) {
        *self.applying_since.lock() = Some(Instant::now());
    }

    /// Whether the next image has been waiting for longer than [`METADATA_LAG_MAX`].
    pub fn is_lagging(&self) -> bool {
        self.applying_since.lock().is_some_and(|since| since.elapsed() >= METADATA_LAG_MAX)
    }

    /// Makes an image visible to requests. The broker's replicas must already reflect it.
    pub fn publish(&self, image: Arc<ClusterImage>, index: i64) {
        *self.applying_since.lock() = None;
        self.image.store(image);
        self.index.store(index, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    /// Waits until the image's index exceeds `index`.
    pub async fn wait_beyond(&self, index: i64) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if self.index() > index {
                return;
            }
            changed.await;
        }
    }

    /// Waits until the image satisfies a condition, or [`IMAGE_WAIT_MAX`] has passed.
    pub async fn wait_until(&self, condition: impl Fn(&ClusterImage) -> bool) {
        let started_at = Instant::now();
        let mut deadline = started_at + IMAGE_WAIT_MAX;
        let mut was_applying = false;
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if condition(&self.image.load()) {
                return;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let is_late = timeout(left, changed).await.is_err();
            let is_applying = is_late && self.index() < self.controller_index();
            if is_late && !is_applying || started_at.elapsed() >= self.request_timeout {
                return;
            }
            if std::mem::replace(&mut was_applying, is_applying) || is_applying {
                deadline = Instant::now() + IMAGE_WAIT_MAX;
            }
        }
    }

    /// Like [`Self::wait_until`], without a timeout, for a background task.
    pub async fn watch_until(&self, condition: impl Fn(&ClusterImage) -> bool) {
        loop {
            let index = self.index();
            if condition(&self.image()) {
                return;
            }
            self.wait_beyond(index).await;
        }
    }
}
