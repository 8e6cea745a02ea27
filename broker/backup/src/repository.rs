//! Reads and writes the objects below one URL. Every byte that it returns is verified.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use archive::{
    Authenticity, BACKUPS, BackupId, Blob, CHECKPOINTS, FANOUT, Group, Groups, Index, Manifest,
    Partition, Root, SecretKey, Settings, Span, Topic, TopicPage, Users, open_manifest,
    seal_manifest, sha256,
};
use base::{
    config::remote_storage::OPTION_PREFIX,
    remote_storage::{Bucket, open_url},
    runtime::blocking,
};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use protocol::{Offset, Stored, Timestamp};
use tiering::{Damaged, ObjectStore, StoreError, StoreErrorKind, unseal};

use crate::Error;

/// The most manifests or pages that are read at once.
const READS_MAX: usize = 16;

/// From this size on, a blob is hashed on the blocking pool.
pub(crate) const LARGE_BLOB_BYTES: usize = 64 << 10;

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

impl BadObject {
    /// The pack of a blob.
    pub(crate) fn of_blob(blob: &Blob, reason: &impl ToString) -> Self {
        Self { key: blob.pack().key(), reason: reason.to_string() }
    }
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
    /// The one whose cut was last.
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
        let store = open_url(url, options).map_err(|reason| {
            let cause = reason.replace(OPTION_PREFIX, "--store-option ");
            Error::refused(cause, "correct the URL or the store's options")
        })?;
        Ok(Self::new(store, key))
    }

    /// Reads all manifests.
    ///
    /// # Errors
    /// The store has failed.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        let roots = self.list(BACKUPS, Root::parse).await?;
        let (backups, bad_objects) = self.read_roots(roots, |_, backup| backup).await?;
        Ok(Catalog { backups, bad_objects })
    }

    /// Reads one manifest. It never passes over an unreadable one that might be the choice.
    ///
    /// # Errors
    /// There is no such backup, it is damaged, or a key was given that has not signed it.
    pub async fn select(&self, selector: Selector) -> Result<Backup, Error> {
        let roots = match selector {
            Selector::Id(id) => vec![Root::Backup(id)],
            Selector::Latest => Box::pin(self.roots_until(Timestamp(i64::MAX))).await?,
            Selector::At(time) => Box::pin(self.roots_until(time)).await?,
        };

        for root in roots.into_iter().rev() {
            let Some(backup) = self.read_root(root).await? else { continue };

            if let Some(reason) = self.distrust(&backup) {
                return Err(Error::refused(
                    format!("cannot authenticate the backup {}: {reason}", root.id()),
                    "give the key that it was taken with, or choose another backup with --id",
                ));
            }
            return Ok(backup);
        }
        Err(no_such_backup(selector))
    }

    /// The backups up to a time, in the order of their cuts. Overlapping runs may have their ids in another order.
    async fn roots_until(&self, time: Timestamp) -> Result<Vec<Root>, Error> {
        let roots = self.list(BACKUPS, Root::parse).await?;
        let (mut cuts, mut bad_objects) =
            self.read_roots(roots, |root, backup| (backup.manifest.taken_at, root)).await?;
        cuts.retain(|(taken_at, _)| *taken_at <= time);
        cuts.sort_unstable();

        // An unreadable manifest has no time, so its id decides whether it might be the choice.
        let choice = cuts.last().map(|(_, root)| *root);
        match bad_objects.pop() {
            Some(bad) if Root::parse(&bad.key) > choice => Err(Error::Object(bad)),
            _ => Ok(cuts.into_iter().map(|(_, root)| root).collect()),
        }
    }

    /// The topics of a backup, sorted by name.
    ///
    /// # Errors
    /// An object cannot be read.
    pub async fn topics(&self, manifest: &Manifest) -> Result<Vec<Topic>, Error> {
        let pages: Vec<TopicPage> = self.read_records(manifest.topic_pages.clone()).await?;
        let mut topics: Vec<Topic> = pages.into_iter().flat_map(|page| page.topics).collect();
        topics.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(topics)
    }

    /// The groups of a backup, sorted by id.
    ///
    /// # Errors
    /// An object cannot be read.
    pub async fn groups(&self, manifest: &Manifest) -> Result<Vec<Group>, Error> {
        let pages: Vec<Groups> = self.read_records(manifest.group_pages.clone()).await?;
        let mut groups: Vec<Group> = pages.into_iter().flat_map(|page| page.groups).collect();
        groups.sort_by(|left, right| left.group_id.cmp(&right.group_id));
        Ok(groups)
    }

    /// Empty if the manifest has none.
    pub(crate) async fn settings(&self, manifest: &Manifest) -> Result<Settings, Error> {
        self.read_record(&manifest.settings).await
    }

    /// `None` if the backup has none, or no key was given.
    pub(crate) async fn users(&self, manifest: &Manifest) -> Result<Option<Users>, Error> {
        self.read_users(&manifest.users).await
    }

    /// `None` if the blob is none, or no key was given.
    pub(crate) async fn read_users(&self, blob: &Blob) -> Result<Option<Users>, Error> {
        let Some(key) = self.key.as_ref().filter(|_| !blob.is_none()) else { return Ok(None) };

        let bytes = self.read(blob).await?;
        key.decrypt(&bytes).map(Some).map_err(|damaged| damaged_blob(blob, &damaged))
    }

    /// The next spans of level 0 that end above `from`, in order: those of one node, so at most `FANOUT`. Empty at the
    /// end. A caller starts at or above the partition's start offset, and continues from the last span's end.
    pub(crate) async fn spans(
        &self,
        partition: &Partition,
        from: Offset,
    ) -> Result<Vec<Span>, Error> {
        let mut index = self.read_index(&partition.index, None).await?;
        loop {
            index.trim(from);
            match index.spans.first().filter(|first| first.level > 0).cloned() {
                Some(parent) => index = self.read_index(&parent.blob, Some(&parent)).await?,
                None => return Ok(index.spans.into_iter().take(FANOUT).collect()),
            }
        }
    }

    /// The node below `parent`, or a partition's root.
    pub(crate) async fn read_index(
        &self,
        blob: &Blob,
        parent: Option<&Span>,
    ) -> Result<Index, Error> {
        let index: Index = self.read_record(blob).await?;
        if !index.is_valid(parent) {
            return Err(damaged_blob(blob, &Damaged("an index in it is out of order".to_owned())));
        }
        Ok(index)
    }

    /// A blob's bytes. A missing or damaged pack is [`Error::Object`].
    pub(crate) async fn read(&self, blob: &Blob) -> Result<Bytes, Error> {
        let Some(range) = range_of(blob) else {
            let reason = "a backup refers to an invalid range of it";
            return Err(Error::Object(BadObject::of_blob(blob, &reason)));
        };
        let key = blob.pack().key();

        if usize::try_from(blob.length).is_ok_and(|length| length >= LARGE_BLOB_BYTES) {
            let read = self.bucket.get(&key, Some(range.clone()), Ok).await;
            let bytes = read.map_err(|error| failed_read(&key, error))?;
            let (bytes, digest) = off_worker(move || {
                let digest = sha256(&bytes);
                (bytes, digest)
            })
            .await?;
            if digest == blob.sha256 {
                return Ok(bytes);
            }
        }

        // The bucket reads again after a refusal, since the transfer may have damaged the bytes.
        let Range { start, end } = range;
        let check = |bytes: Bytes| {
            if sha256(&bytes) == blob.sha256 {
                return Ok(bytes);
            }
            Err(Damaged(format!("its bytes {start} to {end} fail their SHA-256")))
        };
        let read = self.bucket.get(&key, Some(start..end), check).await;
        read.map_err(|error| failed_read(&key, error))
    }

    /// The sealed record in a blob; the default if the blob is none.
    pub(crate) async fn read_record<T: Stored + Default>(&self, blob: &Blob) -> Result<T, Error> {
        if blob.is_none() {
            return Ok(T::default());
        }

        let bytes = self.read(blob).await?;
        unseal(&bytes).map_err(|damaged| damaged_blob(blob, &damaged))
    }

    async fn read_records<T: Stored + Default>(&self, blobs: Vec<Blob>) -> Result<Vec<T>, Error> {
        let read = |blob: Blob| async move { self.read_record::<T>(&blob).await };
        stream::iter(blobs).map(read).buffered(READS_MAX).try_collect().await
    }

    /// Lists the checkpoints, and then the manifests. The result is sorted.
    pub(crate) async fn roots(&self) -> Result<Vec<Root>, Error> {
        let mut roots = self.list(CHECKPOINTS, Root::parse).await?;
        roots.extend(self.list(BACKUPS, Root::parse).await?);
        Ok(roots)
    }

    /// The objects below a prefix whose keys `parse` knows, sorted.
    pub(crate) async fn list<T: Ord>(
        &self,
        prefix: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Vec<T>, Error> {
        let mut objects = Vec::new();
        self.bucket.visit_keys(prefix, |key| objects.extend(parse(key))).await?;
        objects.sort_unstable();
        Ok(objects)
    }

    /// `None` if the object does not exist.
    pub(crate) async fn read_root(&self, root: Root) -> Result<Option<Backup>, Error> {
        let decode = |bytes: Bytes| {
            let (manifest, authenticity) = open_manifest(&bytes, self.key.as_ref())?;
            if manifest.id() != root.id() {
                return Err(Damaged(format!("it is the manifest of {}", manifest.id())));
            }
            Ok(Backup { manifest, authenticity })
        };

        let key = root.key();
        match self.bucket.get(&key, None, decode).await {
            Ok(backup) => Ok(Some(backup)),
            Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed_read(&key, error)),
        }
    }

    /// The parts that `keep` takes from the roots that exist, in order, and the roots that cannot be read.
    pub(crate) async fn read_roots<T>(
        &self,
        roots: Vec<Root>,
        keep: fn(Root, Backup) -> T,
    ) -> Result<(Vec<T>, Vec<BadObject>), Error> {
        let read = |root: Root| async move { (root, self.read_root(root).await) };
        let mut reads = stream::iter(roots).map(read).buffered(READS_MAX);

        let (mut kept, mut bad_objects) = (Vec::new(), Vec::new());
        while let Some((root, result)) = reads.next().await {
            match result {
                Ok(backup) => kept.extend(backup.map(|backup| keep(root, backup))),
                Err(Error::Object(bad_object)) => bad_objects.push(bad_object),
                Err(error) => return Err(error),
            }
        }
        Ok((kept, bad_objects))
    }

    /// Whether the object exists, whatever its bytes.
    pub(crate) async fn has_root(&self, root: Root) -> Result<bool, Error> {
        self.has_object(&root.key()).await
    }

    /// The same for any key.
    pub(crate) async fn has_object(&self, key: &str) -> Result<bool, Error> {
        match self.bucket.get(key, None, |_| Ok(())).await {
            Ok(()) => Ok(true),
            Err(error) if error.kind == StoreErrorKind::NotFound => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Writes a manifest, which the key signs.
    pub(crate) async fn put_root(&self, root: Root, manifest: &Manifest) -> Result<(), Error> {
        assert_eq!(manifest.id(), root.id(), "a manifest has the id of its run");
        let bytes = seal_manifest(manifest, self.key.as_ref());
        Ok(self.bucket.put(&root.key(), vec![bytes]).await?)
    }

    /// If a key was given that has not signed the manifest: the reason for the operator.
    pub(crate) fn distrust(&self, backup: &Backup) -> Option<&'static str> {
        match backup.authenticity {
            _ if self.key.is_none() => None,
            Authenticity::Verified => None,
            Authenticity::Unsigned => Some("it is not signed"),
            Authenticity::Unchecked | Authenticity::OtherKey => Some("another key has signed it"),
        }
    }
}

pub(crate) fn no_such_backup(selector: Selector) -> Error {
    let cause = match selector {
        Selector::Latest => "there is no backup at this URL".to_owned(),
        Selector::At(_) => "there is no backup from that time or before".to_owned(),
        Selector::Id(id) => format!("there is no backup {id}"),
    };
    Error::refused(cause, "check the URL, and see its backups with `ottla backup list`")
}

/// Runs a computation on the blocking pool.
pub(crate) async fn off_worker<T: Send + 'static>(
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let result = blocking::spawn(job).await;
    result.map_err(|error| Error::Unfinished(format!("failed to compute a checksum: {error}")))
}

/// `None` if it is empty or invalid.
fn range_of(blob: &Blob) -> Option<Range<u64>> {
    let (start, length) = (u64::try_from(blob.position).ok()?, u64::try_from(blob.length).ok()?);
    (length > 0).then_some(start..start + length)
}

fn damaged_blob(blob: &Blob, damaged: &Damaged) -> Error {
    Error::Object(BadObject::of_blob(blob, damaged))
}

fn failed_read(key: &str, error: StoreError) -> Error {
    if !error.is_about_object() {
        return Error::Store(error);
    }

    // The bucket's message starts with the operation and the key.
    let start = format!("{key}: ");
    let reason = error.message.split_once(&start).map_or(error.message.as_str(), |(_, rest)| rest);
    Error::Object(BadObject { key: key.to_owned(), reason: reason.to_owned() })
}
