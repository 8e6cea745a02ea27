//! Brings schemas back from the object store's snapshot, after `_schemas` has lost them. The uploader finds the
//! snapshot, and a leader for whose log no replica vouches briefly holds changes back until it has looked.

use std::{pin::pin, time::Duration};

use base::runtime::blocking;
use metadata::SCHEMAS_TOPIC;
use protocol::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, sync::Mutex};
use registry::Registry;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use super::SchemaRegistry;

/// How long after its election a leader holds changes back for a store that does not respond.
pub(crate) const STORE_WAIT_MAX: Duration = Duration::from_secs(2);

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
    /// The last leadership whose changes need not wait.
    ended_in: Mutex<Option<(TopicId, LeaderEpoch)>>,
    ended: Notify,
}

impl SchemaRegistry {
    /// Lets the changes of a leader epoch proceed: the uploader has looked at the store, or has given up waiting.
    pub(crate) fn end_store_wait(&self, term: (TopicId, LeaderEpoch)) {
        if let Some(wait) = &self.store_wait {
            *wait.ended_in.lock() = Some(term);
            wait.ended.notify_waiters();
        }
    }

    /// Delays a change that might give out an id of a snapshot which is about to be loaded.
    pub(super) async fn wait_for_store(&self) {
        let Some(wait) = &self.store_wait else { return };
        let Some(term) = self.unvouched_term() else { return };

        let mut ended = pin!(wait.ended.notified());
        ended.as_mut().enable();
        let has_ended = *wait.ended_in.lock() == Some(term);
        if !has_ended {
            let _elapsed = timeout(STORE_WAIT_MAX, ended).await;
        }
    }

    /// This broker's leadership, unless its log has records and other in-sync replicas.
    fn unvouched_term(&self) -> Option<(TopicId, LeaderEpoch)> {
        let image = self.cluster.metadata.image();
        let topic = image.topics().get(SCHEMAS_TOPIC)?;
        let partition = topic.partition(PartitionIndex(0))?;

        let is_empty = self.replayed().is_none_or(|state| state.position.offset == Offset(0));
        let leads = partition.leader == Some(self.cluster.node_id);
        (leads && (is_empty || partition.isr.len() == 1))
            .then_some((topic.id, partition.leader_epoch))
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
        let comparing = blocking::spawn(move || match snapshot.conflict_with(&current) {
            Some(taken) => Err(format!("{taken} now names another schema")),
            None => {
                let missing = snapshot.records_missing_from(&current);
                Ok((missing.is_empty(), current.with_margin(missing, &takeover)))
            }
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
