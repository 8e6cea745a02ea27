//! Replaces a coordinator's upload in the object store.

use base::remote_storage::{Bucket, RemoteStorage};
use bytes::Bytes;
use protocol::LeaderEpoch;
use tiering::{Listing, ObjectId, StoreError, UploadDirectory};
use tokio::time::Instant;

use crate::api::Broker;

/// The state of one shard's objects, during one leadership.
#[derive(Debug, Default)]
pub(super) struct Uploaded {
    /// The digest of the latest upload. `None` at the start, and after a failed write.
    digest: Option<u64>,
    /// The objects before this id are obsolete.
    current: Option<ObjectId>,
    /// Whether obsolete objects may exist.
    is_sweep_due: bool,
    /// The time by which a failed write, or one of an earlier coordinator, has landed if it ever does.
    late_sweep_at: Option<Instant>,
}

impl Uploaded {
    /// Writes the object if its digest has changed, and deletes the earlier uploads.
    pub(super) async fn update(
        &mut self,
        broker: &Broker,
        remote: &RemoteStorage,
        (directory, leader_epoch): (UploadDirectory, LeaderEpoch),
        digest: u64,
        object: impl Future<Output = Option<Bytes>>,
    ) -> Result<(), StoreError> {
        let broker_epoch = broker.cluster.broker_epoch();
        if self.digest != Some(digest) && broker_epoch.0 >= 0 {
            let id = remote.bucket.next_id(leader_epoch, broker_epoch);
            let was_known = self.digest.take().is_some();
            if let Some(object) = object.await {
                let key = directory.key(id);
                remote
                    .in_store(
                        broker.cluster.store_identity(),
                        remote.bucket.put(&key, vec![object]),
                    )
                    .await?;
            }
            (self.digest, self.current, self.is_sweep_due) = (Some(digest), Some(id), true);
            if !was_known {
                self.late_sweep_at = Instant::now().checked_add(remote.config.orphan_grace);
            }
        }
        self.is_sweep_due |= self.late_sweep_at.take_if(|at| *at <= Instant::now()).is_some();
        let may_sweep = self.is_sweep_due && !broker.image().recovery().is_open;
        if let Some(current) = self.current.filter(|_| may_sweep) {
            delete_older(&remote.bucket, &directory, current).await?;
            self.is_sweep_due = false;
        }
        Ok(())
    }
}

async fn delete_older(
    bucket: &Bucket,
    directory: &UploadDirectory,
    current: ObjectId,
) -> Result<(), StoreError> {
    let (prefix, mut after) = (directory.prefix(), None);
    loop {
        let Listing { mut keys, is_truncated, .. } = bucket.list(&prefix, after.as_deref()).await?;
        after = keys.last().filter(|_| is_truncated).cloned();
        keys.retain(|key| directory.is_older(key, current));
        bucket.delete(&keys).await?;
        if after.is_none() {
            return Ok(());
        }
    }
}
