//! Brings schemas back from the object store's snapshot, after `_schemas` has lost them. The uploader finds the
//! snapshot. Disks that were rolled back look intact, so each new leader briefly holds changes back until it has looked.
//! If the store is out of reach, the changes proceed after a margin of ids.

use std::{pin::pin, time::Duration};

use base::runtime::blocking;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{ErrorCode, LeaderEpoch, PartitionIndex, TopicId, sync::Mutex};
use registry::Registry;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use super::SchemaRegistry;

/// How long a leader's first change waits for the store.
const STORE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The outcome of [`SchemaRegistry::load`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Loading {
    /// The registry has the whole snapshot. It has lacked this many schema versions.
    Complete { versions: usize },
    /// The snapshot cannot be loaded, for this reason.
    Refused(String),
}

#[derive(Debug, Default)]
pub(super) struct StoreWait {
    /// The last leadership in which the store's snapshots were read.
    read_in: Mutex<Option<(TopicId, LeaderEpoch)>>,
    read: Notify,
    /// Hastens the uploader's next attempt.
    awaited: Notify,
}

impl SchemaRegistry {
    /// Lets the changes of a leader epoch proceed without a margin: the uploader has read the store.
    pub(crate) fn end_store_wait(&self, term: (TopicId, LeaderEpoch)) {
        if let Some(wait) = &self.store_wait {
            *wait.read_in.lock() = Some(term);
            wait.read.notify_waiters();
        }
    }

    /// Returns once a change waits for the store.
    pub(crate) async fn store_awaited(&self) {
        match &self.store_wait {
            Some(wait) => wait.awaited.notified().await,
            None => std::future::pending().await,
        }
    }

    /// Delays a change that would skip ids because the store's snapshot is unread. Returns false if this broker
    /// cannot decide a change yet.
    pub(super) async fn wait_for_store(&self) -> bool {
        let Some(wait) = &self.store_wait else { return true };
        let mut read = pin!(wait.read.notified());
        read.as_mut().enable();

        let Some(gap) = self.unread_snapshot(&self.cluster.metadata.image()) else { return true };
        // The uploader starts only once the state is current, and the time until then is not the store's.
        if !self.catch_up(Instant::now()).await {
            return false;
        }
        if self.replayed().is_none_or(|state| !state.registry.has_skipped_ids(&gap)) {
            wait.awaited.notify_one();
            let _elapsed = timeout(STORE_WAIT_MAX, read).await;
        }
        true
    }

    /// The name of a gap, if this broker leads and has not read the store's snapshot since its election.
    pub(super) fn unread_snapshot(&self, image: &ClusterImage) -> Option<String> {
        let wait = self.store_wait.as_ref()?;
        let topic = image.topics().get(SCHEMAS_TOPIC)?;
        let partition = topic.partition(PartitionIndex(0))?;

        let leads = partition.leader == Some(self.cluster.node_id);
        let is_read = *wait.read_in.lock() == Some((topic.id, partition.leader_epoch));
        (leads && !is_read)
            .then(|| format!("unread-snapshot.{}.{}", topic.id, partition.leader_epoch))
    }

    /// Appends the records of `snapshot` that the registry lacks, unless the two contradict each other. The lost log may
    /// have had newer ids, so it also skips a margin, whose length the random `takeover` decides.
    ///
    /// # Errors
    /// NOT_COORDINATOR, and those of a commit. Another call completes a partial load.
    pub(crate) async fn load(
        &self,
        snapshot: Registry,
        takeover: String,
    ) -> Result<Loading, ErrorCode> {
        let _changing = self.changing.lock().await;
        let shard = self.runtime.shard(PartitionIndex(0)).ok_or(ErrorCode::NotCoordinator)?;
        let is_current = self.catch_up(Instant::now()).await;
        let state = self.replayed().filter(|_| is_current).ok_or(ErrorCode::NotCoordinator)?;

        let current = state.registry.clone();
        let comparing = blocking::spawn(move || {
            let snapshot = snapshot.renumbered_for(&current);
            if let Some(taken) = snapshot.conflict_with(&current) {
                return Err(format!("{taken} now names another schema"));
            }
            let missing = snapshot.records_missing_from(&current);
            Ok((missing.is_empty(), current.with_margin(missing, &takeover)))
        });
        let (has_snapshot, records) =
            match comparing.await.expect("comparing registries does not panic") {
                Ok(compared) => compared,
                Err(conflict) => return Ok(Loading::Refused(conflict)),
            };
        let defect = self.cluster.metadata.image().schemas_topic_defect();
        match defect {
            Some(_) if has_snapshot => return Ok(Loading::Complete { versions: 0 }),
            Some(defect) => return Ok(Loading::Refused(defect)),
            None => {}
        }

        super::leader::append(&shard, &state.position, records, &mut false).await?;

        // The caller's next upload replaces the snapshot, so it must see these records.
        let is_current = self.catch_up(Instant::now()).await;
        let after = self.replayed().filter(|_| is_current).ok_or(ErrorCode::NotCoordinator)?;
        let before = state.registry.version_count();
        Ok(Loading::Complete { versions: after.registry.version_count().saturating_sub(before) })
    }
}
