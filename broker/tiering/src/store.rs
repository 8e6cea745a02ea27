//! The interface to an object store. Timeouts and retries are the caller's, so that the simulator runs
//! them too.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use std::{fmt::Debug, ops::Range, pin::Pin};

use bytes::Bytes;

/// The most keys in one [`ObjectStore::delete`], which is S3's limit.
pub const DELETE_KEYS_MAX: usize = 1000;

/// The result of a request. A write or a deletion that fails or is dropped may still take effect, even
/// much later.
pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// A bucket, or the part of one below a prefix. Reads and listings see every completed write and
/// deletion. Keys are relative, and have `/` between their names.
pub trait ObjectStore: Debug + Send + Sync {
    /// Creates an object from the concatenation of `pieces`, atomically and durably.
    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()>;

    /// Reads a range of an object, or all of it. The caller verifies the bytes.
    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes>;

    /// Lists the first keys below `prefix`, which ends with `/` or is empty, that sort after `after`.
    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing>;

    /// Deletes at most [`DELETE_KEYS_MAX`] objects, in any order. A missing one is no error. After an
    /// error, any of them may be deleted.
    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()>;

    /// A handle to the same store for one request, which does not time out as long as it reports progress.
    fn reporting_to(&self, _progress: &Progress) -> Option<Box<dyn ObjectStore>> {
        None
    }
}

/// Whether a request has advanced, by bytes of a body or a page of a listing. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicBool>);

impl Progress {
    /// Notes an advance.
    pub fn report(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether there was one since the last call.
    #[must_use]
    pub fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// One page of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// Whole keys, ascending.
    pub keys: Vec<String>,
    /// Whether further keys may follow. If so, `keys` is not empty.
    pub is_truncated: bool,
}

impl Listing {
    /// A page with these keys.
    #[must_use]
    pub fn new(keys: Vec<String>, is_truncated: bool) -> Self {
        Self { keys, is_truncated }
    }
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct StoreError {
    /// The class of the failure.
    pub kind: StoreErrorKind,
    /// The text for the operator. It holds no secret.
    pub message: String,
}

impl StoreError {
    /// An error of this kind.
    #[must_use]
    pub fn new(kind: StoreErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Whether the store has responded, but the object is missing, damaged or archived.
    #[must_use]
    pub fn is_about_object(&self) -> bool {
        matches!(
            self.kind,
            StoreErrorKind::NotFound | StoreErrorKind::Damaged | StoreErrorKind::Archived
        )
    }
}

/// The classes of failures that callers tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreErrorKind {
    /// The object does not exist.
    NotFound,
    /// The credentials are wrong, or lack a permission.
    Denied,
    /// The bytes fail their checksum, or are in an unknown format.
    Damaged,
    /// Any other failure, such as a timeout.
    Unavailable,
    /// The store wants fewer requests.
    Throttled,
    /// The store takes no write until objects are deleted.
    Full,
    /// The object is in a storage class from which it cannot be read.
    Archived,
}
