//! One run's writes: its packs, its checkpoints and its manifest, in an order that is safe beside `prune`.

mod uploads;

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use archive::{
    BackupId, Blob, Group, Manifest, PackId, Root, Topic, group_pages, live_roots, sha256,
    topic_pages,
};
use bytes::Bytes;
use client::Env;
use protocol::TopicName;
use tiering::seal;
use uploads::Uploads;

use crate::{
    Error, Repository,
    repository::{LARGE_BLOB_BYTES, off_worker},
};

/// How often a run chooses a parent, if each is deleted meanwhile.
const BEGIN_ATTEMPTS_MAX: usize = 8;

/// The writer of one run. Its methods take `&self`, so the fetchers of all brokers share it.
#[derive(Debug)]
pub(crate) struct RunWriter {
    repository: Repository,
    id: BackupId,
    uploads: Uploads,
    /// The sequence number of the next checkpoint.
    next_checkpoint: AtomicI64,
}

/// The result of looking for a parent.
enum Parent {
    Found(Root, Box<Manifest>),
    Absent,
    /// The listing is out of date.
    Vanished,
}

impl RunWriter {
    /// Chooses the parent, and protects its packs with checkpoint 0. The parent is the newest readable root; with a key,
    /// only one that the key has signed. A backup is returned without its notes. Refuses a repository of another cluster.
    pub(crate) async fn begin(
        repository: &Repository,
        env: &Env,
        cluster_id: &str,
    ) -> Result<(Self, Option<Manifest>), Error> {
        for _ in 0..BEGIN_ATTEMPTS_MAX {
            let roots = repository.roots().await?;
            let (parent_root, parent) = match find_parent(repository, &roots, cluster_id).await? {
                Parent::Found(root, manifest) => (Some(root), Some(*manifest)),
                Parent::Absent => (None, None),
                Parent::Vanished => continue,
            };

            let highest = roots.iter().map(|root| root.id().number).max().unwrap_or(0);
            let id = BackupId { number: highest.saturating_add(1), run: env.entropy.uuid() };
            let first = Manifest {
                number: id.number,
                run: id.run,
                cluster_id: cluster_id.to_owned(),
                taken_at: env.clock.now(),
                has_cut: false,
                hold_ms: 0,
                new_bytes: 0,
                ..parent.clone().unwrap_or_default()
            };
            repository.put_root(Root::Checkpoint(id, 0), &first).await?;

            // A prune that deletes the parent from now on also sees the checkpoint.
            let writer = Self {
                repository: repository.clone(),
                id,
                uploads: Uploads::new(Arc::clone(&repository.bucket), id.run),
                next_checkpoint: AtomicI64::new(1),
            };
            if let Some(root) = parent_root
                && !is_live(repository, root).await?
            {
                writer.delete_checkpoints().await;
                continue;
            }
            return Ok((writer, parent));
        }

        Err(Error::Unfinished(format!(
            "the previous backup was deleted while this one started, {BEGIN_ATTEMPTS_MAX} times in a row"
        )))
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
        self.make_room().await?;

        // The batches are a slice of a Fetch response, which must not stay in memory with them.
        let is_large = batches.len() >= LARGE_BLOB_BYTES;
        let detach = move || (Bytes::copy_from_slice(&batches), sha256(&batches));
        let (bytes, digest) = if is_large { off_worker(detach).await? } else { detach() };

        Ok(self.uploads.add(Some(topic.clone()), bytes, digest))
    }

    /// Adds other bytes, such as a sealed index, to a pack without batches. It never waits, so the caller calls
    /// [`Self::make_room`] between partitions.
    pub(crate) fn add_record(&self, bytes: Bytes) -> Blob {
        self.add_or_reuse(bytes, &[])
    }

    /// Waits as [`Self::add_batches`] does.
    pub(crate) async fn make_room(&self) -> Result<(), Error> {
        self.uploads.make_room().await
    }

    /// Like [`Self::add_record`], but returns one of `earlier` if it has the same bytes.
    pub(crate) fn add_or_reuse(&self, bytes: Bytes, earlier: &[Blob]) -> Blob {
        let digest = sha256(&bytes);
        match earlier.iter().find(|blob| blob.sha256 == digest) {
            Some(blob) => blob.clone(),
            None => self.uploads.add(None, bytes, digest),
        }
    }

    /// Divides topics into pages, and adds those that `earlier` lacks.
    pub(crate) fn add_topics(&self, topics: Vec<Topic>, earlier: &[Blob]) -> Vec<Blob> {
        topic_pages(topics).iter().map(|page| self.add_or_reuse(seal(page), earlier)).collect()
    }

    /// Divides groups into pages, and adds those that `earlier` lacks.
    pub(crate) fn add_groups(&self, groups: Vec<Group>, earlier: &[Blob]) -> Vec<Blob> {
        group_pages(groups).iter().map(|page| self.add_or_reuse(seal(page), earlier)).collect()
    }

    /// The digest of the packs that hold all that was added so far.
    pub(crate) fn packs_digest(&self) -> i64 {
        PackId::digest(self.uploads.packs())
    }

    /// Uploads all that was added before the call. Only then can those blobs be read.
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        self.uploads.flush().await
    }

    /// Flushes, and writes the next checkpoint. The manifest has this run's id.
    pub(crate) async fn checkpoint(&self, manifest: &Manifest) -> Result<(), Error> {
        self.flush().await?;
        self.confirm().await?;

        let sequence = self.next_checkpoint.fetch_add(1, Ordering::Relaxed);
        self.repository.put_root(Root::Checkpoint(self.id, sequence), manifest).await
    }

    /// Flushes, writes the manifest, confirms that `prune` has not given up this run, and deletes its checkpoints.
    pub(crate) async fn commit(self, manifest: &Manifest) -> Result<(), Error> {
        self.flush().await?;
        self.confirm().await?;

        let root = Root::Backup(self.id);
        self.repository.put_root(root, manifest).await?;

        // A prune that gives up the run from now on also sees the manifest.
        if !self.repository.has_root(Root::Checkpoint(self.id, 0)).await? {
            let key = root.key();
            return Err(match self.repository.bucket.delete(std::slice::from_ref(&key)).await {
                Ok(()) => self.given_up(),
                Err(error) => Error::refused(
                    format!("{}, and its manifest remains: {error}", self.given_up()),
                    format!("delete the object {key} before the next backup"),
                ),
            });
        }

        self.delete_checkpoints().await;
        Ok(())
    }

    /// Fails if `prune` has given up this run, and so may have deleted its packs.
    async fn confirm(&self) -> Result<(), Error> {
        let is_protected = self.repository.has_root(Root::Checkpoint(self.id, 0)).await?;
        if is_protected { Ok(()) } else { Err(self.given_up()) }
    }

    fn given_up(&self) -> Error {
        Error::Unfinished(format!("a prune has deleted the checkpoints of the backup {}", self.id))
    }

    /// A failure leaves them to `prune`, so a run needs no right to delete.
    async fn delete_checkpoints(&self) {
        let sequences = 0..self.next_checkpoint.load(Ordering::Relaxed);
        let keys: Vec<String> =
            sequences.map(|sequence| Root::Checkpoint(self.id, sequence).key()).collect();

        if let Err(error) = self.repository.bucket.delete(&keys).await {
            tracing::debug!(backup = %self.id, %error, "failed to delete checkpoints");
        }
    }
}

/// Reads the roots from the newest on, until one can be the parent.
async fn find_parent(
    repository: &Repository,
    roots: &[Root],
    cluster_id: &str,
) -> Result<Parent, Error> {
    let mut candidates = live_roots(roots);
    candidates.sort_by_key(|root| match *root {
        Root::Checkpoint(id, sequence) => (id.number, false, sequence),
        Root::Backup(id) => (id.number, true, 0),
    });

    while let Some(root) = candidates.pop() {
        // Checkpoint 0 is written before its own parent is confirmed, so its packs may be gone.
        let is_eligible = !matches!(root, Root::Checkpoint(_, 0));
        let mut backup = match repository.read_root(root).await {
            Ok(Some(backup)) => backup,
            Ok(None) if is_eligible => return Ok(Parent::Vanished),
            Ok(None) => continue,
            Err(Error::Object(bad)) => {
                tracing::warn!(key = %bad.key, reason = %bad.reason, "skipping an unreadable manifest");
                continue;
            }
            Err(error) => return Err(error),
        };

        if backup.manifest.cluster_id != cluster_id {
            return Err(Error::refused(
                format!(
                    "this URL has the backups of the cluster {:?}, but this is the cluster {cluster_id:?}",
                    backup.manifest.cluster_id
                ),
                "use a new prefix for this cluster",
            ));
        }

        if is_eligible && repository.distrust(&backup).is_none() {
            if matches!(root, Root::Backup(_)) {
                backup.manifest.notes.clear();
            }
            return Ok(Parent::Found(root, Box::new(backup.manifest)));
        }
    }
    Ok(Parent::Absent)
}

/// Whether a root exists, and counts by the rule of [`live_roots`].
async fn is_live(repository: &Repository, root: Root) -> Result<bool, Error> {
    let exists = repository.has_root(root).await?;
    match root {
        Root::Checkpoint(id, _) if exists => repository.has_root(Root::Checkpoint(id, 0)).await,
        _ => Ok(exists),
    }
}
