//! Reads and writes the objects below one URL. Every byte that it returns is verified.

use std::{collections::BTreeMap, sync::Arc};

use archive::{
    Authenticity, BackupId, Blob, Group, Manifest, Partition, Root, SecretKey, Settings, Span,
    Topic, Users,
};
use base::remote_storage::Bucket;
use bytes::Bytes;
use protocol::{Offset, Stored, Timestamp};
use tiering::ObjectStore;

use crate::Error;

/// The backups of one cluster.
#[derive(Clone, Debug)]
pub struct Repository {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) key: Option<SecretKey>,
}

/// A manifest that was read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Backup {
    /// Its id is that of its object's key.
    pub manifest: Manifest,
    /// The result of checking its signature.
    pub authenticity: Authenticity,
}

/// An object that is missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct BadObject {
    /// Relative to the URL.
    pub key: String,
    /// For the operator.
    pub reason: String,
}

/// All manifests.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Catalog {
    /// Sorted by id.
    pub backups: Vec<Backup>,
    /// The manifests that cannot be read.
    pub bad_objects: Vec<BadObject>,
}

/// Chooses a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Selector {
    /// The one with the highest id.
    #[default]
    Latest,
    /// The last one whose cut was at or before this time.
    At(Timestamp),
    /// This one.
    Id(BackupId),
}

impl Repository {
    /// Uses this store, with a command's timeouts and retries.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, key: Option<SecretKey>) -> Self {
        Self { bucket: Arc::new(Bucket::for_command(store)), key }
    }

    /// Uses the store of a URL, with the options of `ottla.remote.storage.option.NAME` by name. It sends no request.
    ///
    /// # Errors
    /// The URL or an option is invalid.
    pub fn open(
        url: &str,
        options: BTreeMap<String, String>,
        key: Option<SecretKey>,
    ) -> Result<Self, Error> {
        todo!("package store")
    }

    /// Reads all manifests.
    ///
    /// # Errors
    /// The store has failed.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        todo!("package store")
    }

    /// Reads one manifest. It never passes over an unreadable one that might be the choice.
    ///
    /// # Errors
    /// There is no such backup, it is damaged, or a key was given that has not signed it.
    pub async fn select(&self, selector: Selector) -> Result<Backup, Error> {
        todo!("package store")
    }

    /// The topics of a backup, sorted by name.
    ///
    /// # Errors
    /// An object cannot be read.
    pub async fn topics(&self, manifest: &Manifest) -> Result<Vec<Topic>, Error> {
        todo!("package store")
    }

    /// The groups of a backup, sorted by id.
    ///
    /// # Errors
    /// An object cannot be read.
    pub async fn groups(&self, manifest: &Manifest) -> Result<Vec<Group>, Error> {
        todo!("package store")
    }

    /// Empty if the manifest has none.
    pub(crate) async fn settings(&self, manifest: &Manifest) -> Result<Settings, Error> {
        todo!("package store")
    }

    /// `None` if the backup has none, or no key was given.
    pub(crate) async fn users(&self, manifest: &Manifest) -> Result<Option<Users>, Error> {
        todo!("package store")
    }

    /// The next spans of level 0 that end above `from`, in order: those of one node, so at most `FANOUT`. Empty at the
    /// end. A caller starts at or above the partition's start offset, and continues from the last span's end.
    pub(crate) async fn spans(
        &self,
        partition: &Partition,
        from: Offset,
    ) -> Result<Vec<Span>, Error> {
        todo!("package store")
    }

    /// A blob's bytes. A missing or damaged pack is [`Error::Object`].
    pub(crate) async fn read(&self, blob: &Blob) -> Result<Bytes, Error> {
        todo!("package store")
    }

    /// The sealed record in a blob; the default if the blob is none.
    pub(crate) async fn read_record<T: Stored + Default>(&self, blob: &Blob) -> Result<T, Error> {
        todo!("package store")
    }

    /// Lists the checkpoints, and then the manifests.
    pub(crate) async fn roots(&self) -> Result<Vec<Root>, Error> {
        todo!("package store")
    }

    /// `None` if the object does not exist.
    pub(crate) async fn read_root(&self, root: Root) -> Result<Option<Backup>, Error> {
        todo!("package store")
    }
}
