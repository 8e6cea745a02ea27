//! One run's writes: its packs, its checkpoints and its manifest, in an order that is safe beside `prune`.

use archive::{BackupId, Blob, Group, Manifest, Topic};
use bytes::Bytes;
use client::Env;
use protocol::TopicName;

use crate::{Error, Repository};

/// The writer of one run. Its methods take `&self`, so the fetchers of all brokers share it.
#[derive(Debug)]
pub(crate) struct RunWriter {
    repository: Repository,
    id: BackupId,
}

impl RunWriter {
    /// Chooses the parent, and protects its packs with checkpoint 0. The parent is the newest readable root; with a key,
    /// only one that the key has signed. Refuses a repository of another cluster.
    pub(crate) async fn begin(
        repository: &Repository,
        env: &Env,
        cluster_id: &str,
    ) -> Result<(Self, Option<Manifest>), Error> {
        todo!("package store")
    }

    pub(crate) fn id(&self) -> BackupId {
        self.id
    }

    /// Adds batches to the topic's open pack. It waits while too many bytes are not uploaded, and returns the failure
    /// of any earlier upload.
    pub(crate) async fn add_batches(
        &self,
        topic: &TopicName,
        batches: Bytes,
    ) -> Result<Blob, Error> {
        todo!("package store")
    }

    /// Adds other bytes, such as a sealed index, to a pack without batches. It never waits, so the caller calls
    /// [`Self::make_room`] between partitions.
    pub(crate) fn add_record(&self, bytes: Bytes) -> Blob {
        todo!("package store")
    }

    /// Waits as [`Self::add_batches`] does.
    pub(crate) async fn make_room(&self) -> Result<(), Error> {
        todo!("package store")
    }

    /// Like [`Self::add_record`], but returns one of `earlier` if it has the same bytes.
    pub(crate) fn add_or_reuse(&self, bytes: Bytes, earlier: &[Blob]) -> Blob {
        todo!("package store")
    }

    /// Divides topics into pages, and adds those that `earlier` lacks.
    pub(crate) fn add_topics(&self, topics: Vec<Topic>, earlier: &[Blob]) -> Vec<Blob> {
        todo!("package store")
    }

    /// Divides groups into pages, and adds those that `earlier` lacks.
    pub(crate) fn add_groups(&self, groups: Vec<Group>, earlier: &[Blob]) -> Vec<Blob> {
        todo!("package store")
    }

    /// Uploads all that was added before the call. Only then can those blobs be read.
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        todo!("package store")
    }

    /// Flushes, and writes the next checkpoint. The manifest has this run's id.
    pub(crate) async fn checkpoint(&self, manifest: &Manifest) -> Result<(), Error> {
        todo!("package store")
    }

    /// Flushes, writes the manifest, confirms that `prune` has not given up this run, and deletes its checkpoints.
    pub(crate) async fn commit(self, manifest: &Manifest) -> Result<(), Error> {
        todo!("package store")
    }
}
