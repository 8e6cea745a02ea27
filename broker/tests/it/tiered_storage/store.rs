//! An object store in memory, with faults that a test switches on and off.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Mutex, MutexGuard},
};

use broker::object_store::{Listing, ObjectStore, StoreError, StoreErrorKind, StoreFuture};
use bytes::Bytes;
use tokio::sync::Notify;

use crate::client::Topic;

/// Small, so that most listings have several pages.
const LISTING_KEYS_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Put,
    Get,
    List,
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Every request fails.
    Fail,
    /// Every request waits until the fault ends.
    Hang,
    /// The operation is denied for the keys that contain the text.
    Deny(Operation, &'static str),
    /// Writes fail while the store has more than this many objects.
    Full(usize),
}

#[derive(Debug, Default)]
pub(super) struct MemoryStore {
    state: Mutex<State>,
    fault_changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    objects: BTreeMap<String, Bytes>,
    /// The key or prefix of each request so far, also of the failed ones.
    requests: Vec<String>,
    fault: Option<Fault>,
}

impl MemoryStore {
    pub(super) fn set_fault(&self, fault: Option<Fault>) {
        self.state().fault = fault;
        self.fault_changed.notify_waiters();
    }

    /// The number of requests so far whose key contains `text`.
    pub(super) fn requests(&self, text: &str) -> usize {
        self.state().requests.iter().filter(|key| key.contains(text)).count()
    }

    /// A topic's objects whose keys contain `text`.
    pub(super) fn objects(&self, topic: &Topic, text: &str) -> BTreeMap<String, Bytes> {
        let (mut objects, id) = (self.state().objects.clone(), topic.id.to_string());
        objects.retain(|key, _| key.contains(&id) && key.contains(text));
        objects
    }

    /// Replaces all objects, as if the URL led to another store. Returns the former ones.
    pub(super) fn swap(&self, objects: BTreeMap<String, Bytes>) -> BTreeMap<String, Bytes> {
        std::mem::replace(&mut self.state().objects, objects)
    }

    /// Replaces or removes an object, without a request.
    pub(super) fn set_object(&self, key: &str, content: Option<Bytes>) {
        match content {
            Some(content) => self.state().objects.insert(key.to_owned(), content),
            None => self.state().objects.remove(key),
        };
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Counts a request, and applies the fault to it.
    async fn admit(&self, operation: Operation, key: &str) -> Result<(), StoreError> {
        self.state().requests.push(key.to_owned());
        loop {
            let changed = self.fault_changed.notified();
            let fault = self.state().fault;
            match fault {
                Some(Fault::Hang) => changed.await,
                Some(Fault::Fail) => {
                    return Err(StoreError::new(StoreErrorKind::Unavailable, "503 Slow Down"));
                }
                Some(Fault::Deny(denied, text)) if denied == operation && key.contains(text) => {
                    return Err(StoreError::new(StoreErrorKind::Denied, "403 Access Denied"));
                }
                Some(Fault::Full(limit))
                    if operation == Operation::Put && self.state().objects.len() > limit =>
                {
                    return Err(StoreError::new(StoreErrorKind::Full, "403 Quota Exceeded"));
                }
                Some(Fault::Deny(..) | Fault::Full(_)) | None => return Ok(()),
            }
        }
    }
}

impl ObjectStore for MemoryStore {
    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            self.admit(Operation::Put, key).await?;
            self.set_object(key, Some(pieces.concat().into()));
            Ok(())
        })
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes> {
        Box::pin(async move {
            self.admit(Operation::Get, key).await?;
            let object = self.state().objects.get(key).cloned();
            let object =
                object.ok_or_else(|| StoreError::new(StoreErrorKind::NotFound, "404 Not Found"))?;
            let Range { start, end } = range.unwrap_or(0..u64::MAX);
            let position = |at| usize::try_from(at).unwrap().min(object.len());
            Ok(object.slice(position(start)..position(end)))
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing> {
        Box::pin(async move {
            self.admit(Operation::List, prefix).await?;
            let state = self.state();
            let is_listed = |key: &&String| key.starts_with(prefix) && Some(key.as_str()) > after;
            let mut keys = state.objects.keys().filter(is_listed);
            let page = keys.by_ref().take(LISTING_KEYS_MAX).cloned().collect();
            Ok(Listing::new(page, keys.next().is_some()))
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            for key in keys {
                self.admit(Operation::Delete, key).await?;
                self.set_object(key, None);
            }
            Ok(())
        })
    }
}
