//! A broker's copy of the registry, and the task that keeps it up to date.

use std::{pin::pin, sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use base::runtime::blocking;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{
    ErrorCode, LeaderEpoch, TopicId,
    api::read_schemas::{ReadSchemasRequest, ReadSchemasResponse},
    records::BatchError,
};
use registry::Registry;
use tokio::{
    sync::{Mutex, Notify},
    time::{Instant, sleep, timeout},
};
use tracing::{error, warn};

use super::{RETRY_BACKOFF, SchemaRegistry};
use crate::coordinators::runtime::{LogChunk, LogEntry};

/// How long the leader holds a read that finds no record.
pub(super) const POLL_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request waits for the latest changes.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// How many records with a conflicting id one warning names.
const LOGGED_CONFLICTS_MAX: usize = 10;

/// The state after the committed records up to a position.
#[derive(Clone, Debug)]
pub(crate) struct Replayed {
    pub(crate) registry: Registry,
    /// Its topic id is zero while the cluster has no such topic.
    pub(crate) position: ReadSchemasRequest,
    /// Whether the offset before the position has no record. Compaction never removes the checkpoint that ends a change.
    pub(super) ends_in_gap: bool,
}

#[derive(Debug, Default)]
pub(super) struct Follower {
    /// Only a state that has reached the high watermark: a part of a compacted log is no state that ever held.
    published: ArcSwapOption<Replayed>,
    changed: Notify,
    /// All changes that were acknowledged before this time are published. Requests share one barrier through the lock.
    caught_up_at: Mutex<Option<Instant>>,
}

impl Replayed {
    pub(crate) fn empty(topic_id: TopicId) -> Self {
        Self {
            registry: Registry::default(),
            position: ReadSchemasRequest {
                topic_id,
                last_epoch: LeaderEpoch(-1),
                ..Default::default()
            },
            ends_in_gap: false,
        }
    }

    pub(crate) fn apply(mut self, response: &ReadSchemasResponse) -> Result<Self, BatchError> {
        let (LogChunk { entries, end }, position) =
            (LogChunk::read(&response.batches, self.position.offset)?, &mut self.position);
        let start = position.offset;
        let entries_end = match entries.last() {
            Some(LogEntry::Record { offset, .. }) => Some(offset.plus(1)),
            Some(LogEntry::Marker { .. }) => end.as_ref().map(|end| end.offset),
            None => None,
        };

        let (mut malformed, conflicts_before) = (Vec::new(), self.registry.id_conflict_count());
        for entry in entries {
            if let LogEntry::Record { key, value, offset, .. } = entry
                && !self.registry.replay(offset.0, &(key, value))
            {
                malformed.push(offset);
            }
        }
        if let Some(first_offset) = malformed.first() {
            warn!(topic = SCHEMAS_TOPIC, count = malformed.len(), %first_offset, "skipping malformed records");
        }
        let count = self.registry.id_conflict_count();
        if count > conflicts_before {
            let records: Vec<_> = self.registry.id_conflicts().take(LOGGED_CONFLICTS_MAX).collect();
            warn!(
                topic = SCHEMAS_TOPIC,
                count,
                ?records,
                "ignoring records that give a known id another schema"
            );
        }

        position.tombstones_removed_before = response.tombstones_removed_before;
        if let Some(end) = end {
            (position.last_epoch, position.offset) = (end.leader_epoch, end.offset);
        } else if position.offset < response.high_watermark {
            // Compaction has left no batch there.
            (position.last_epoch, position.offset) = (LeaderEpoch(-1), response.high_watermark);
        }
        if position.offset > start {
            self.ends_in_gap = entries_end != Some(position.offset);
        }
        Ok(self)
    }
}

/// `None` while the registry is off.
fn topic_id(image: &ClusterImage) -> Option<TopicId> {
    image
        .has_registry()
        .then(|| image.topics().get(SCHEMAS_TOPIC).map_or(TopicId::ZERO, |it| it.id))
}

impl SchemaRegistry {
    /// `None` while the registry is off, or loading.
    pub(crate) fn replayed(&self) -> Option<Arc<Replayed>> {
        self.follower.published.load_full()
    }

    /// Waits for a state that meets the condition.
    pub(crate) async fn replayed_when(
        &self,
        condition: impl Fn(&Replayed) -> bool,
    ) -> Arc<Replayed> {
        loop {
            let mut changed = pin!(self.follower.changed.notified());
            changed.as_mut().enable();
            match self.replayed().filter(|it| condition(it)) {
                Some(state) => return state,
                None => changed.await,
            }
        }
    }

    /// Follows the topic while the registry is on. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let id = topic_id(&self.cluster.metadata.image());
            self.publish(id.filter(|id| *id == TopicId::ZERO).map(Replayed::empty));
            tokio::select! {
                biased;
                () = self.cluster.metadata.watch_until(|image| topic_id(image) != id) => {}
                () = Box::pin(self.follow(id.unwrap_or_default())), if id.is_some_and(|id| id != TopicId::ZERO) => {}
                () = Box::pin(self.close_urgent_gaps()), if id.is_some() => {}
            }
        }
    }

    fn publish(&self, state: Option<Replayed>) {
        self.follower.published.store(state.map(Arc::new));
        self.follower.changed.notify_waiters();
    }

    async fn follow(&self, topic_id: TopicId) {
        let (mut state, mut max_wait_ms) = (Replayed::empty(topic_id), 0);
        loop {
            match self
                .read_from_leader(ReadSchemasRequest { max_wait_ms, ..state.position.clone() })
                .await
            {
                Ok(response) => {
                    let (end, before) = (response.high_watermark, state.clone());
                    match blocking::spawn(move || before.apply(&response))
                        .await
                        .expect("replaying does not panic")
                    {
                        Ok(after) => state = after,
                        Err(error) => {
                            error!(topic = SCHEMAS_TOPIC, offset = %state.position.offset, %error, "the registry cannot read a batch");
                            sleep(POLL_TIMEOUT).await;
                        }
                    }
                    if state.position.offset >= end {
                        self.publish(Some(state.clone()));
                        max_wait_ms = self.poll_wait.as_millis().try_into().unwrap_or(i32::MAX);
                    }
                }
                Err(error) => {
                    if error == ErrorCode::OffsetOutOfRange {
                        (state, max_wait_ms) = (Replayed::empty(topic_id), 0);
                    }
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    async fn read_from_leader(
        &self,
        request: ReadSchemasRequest,
    ) -> Result<ReadSchemasResponse, ErrorCode> {
        let leader = self.leader().ok_or(ErrorCode::NotCoordinator)?;
        if leader == self.cluster.node_id {
            return self.read_log(&request).await;
        }
        let response = tokio::select! {
            biased;
            response = timeout(POLL_TIMEOUT, self.read_channel.call(leader, &request)) => response.ok().and_then(Result::ok),
            () = self.cluster.metadata.watch_until(|_| self.leader() != Some(leader)) => None,
        };
        let response = response.ok_or(ErrorCode::NotCoordinator)?;
        if response.error_code.is_none() { Ok(response) } else { Err(response.error_code) }
    }

    /// Waits until the state has every change that was acknowledged before `instant`. Returns false on a timeout.
    pub(crate) async fn catch_up(&self, instant: Instant) -> bool {
        let waiting = async {
            let mut caught_up_at = self.follower.caught_up_at.lock().await;
            while caught_up_at.is_none_or(|at| at < instant) {
                let started_at = Instant::now();
                match self.pass_barrier(started_at).await {
                    Some(()) => *caught_up_at = Some(started_at),
                    None => sleep(RETRY_BACKOFF).await,
                }
            }
        };
        timeout(CATCH_UP_TIMEOUT, Box::pin(waiting)).await.is_ok()
    }

    async fn pass_barrier(&self, started_at: Instant) -> Option<()> {
        let position = self.replayed_when(|_| true).await.position.clone();
        let id = position.topic_id;
        if id == TopicId::ZERO {
            self.read_barrier.wait(started_at).await.ok()?;
            return (topic_id(&self.cluster.metadata.image()) == Some(id)).then_some(());
        }
        let end = self
            .read_from_leader(ReadSchemasRequest { is_barrier: true, ..position })
            .await
            .ok()?
            .high_watermark;
        self.replayed_when(|it| it.position.topic_id == id && it.position.offset >= end).await;
        Some(())
    }
}
