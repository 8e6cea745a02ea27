//! Share groups on a partition's leader (KIP-932): share sessions, the loaded share-partitions, and
//! their dead letters. Kafka's `SharePartitionManager`.
//!
//! This layer performs the I/O, and `coordinator::share` has the rules. Locks are taken in this order:
//! the sessions, one session, the loaded share-partitions, one share-partition.

mod dead_letter_batch;
mod dead_letter_topic;
mod dead_letters;
mod fetch;
mod handle;
mod lag;
mod log_bounds;
mod read;
mod sessions;
mod task;

use std::{collections::BTreeMap, sync::Arc};

use base::{
    cluster::{BrokerChannel, ClusterView, Forwarder},
    config::{BrokerConfig, group_layers},
    metrics::Counter,
    runtime::{Env, Shutdown},
};
use client::env::{Clock, Entropy};
use coordinator::share::{AcknowledgeType, Acknowledgements, DeliveryConfig, Refusal};
pub(crate) use fetch::FetchLimits;
pub(crate) use handle::PendingWrite;
use handle::{Attachment, SharePartitionHandle};
use metadata::config::ShareDelivery;
use protocol::{
    ErrorCode, GroupId, MemberId, PartitionIndex, TopicId,
    api::resume_dead_letters::ResumedPartition, sync::Mutex,
};
pub(crate) use read::LogRead;
use replica_manager::Partitions;
use sessions::ShareSessions;
pub(crate) use sessions::{SessionRequest, ShareSession};
use tokio::time::Instant;

use crate::coordinators::share::ShareCoordinator;

/// A partition, identified by its topic's id.
pub(crate) type PartitionKey = (TopicId, PartitionIndex);

/// The counts of this broker's share-partitions, in offsets.
#[derive(Debug, Default)]
pub(crate) struct ShareCounters {
    pub(crate) acquired: Counter,
    pub(crate) accepted: Counter,
    pub(crate) released: Counter,
    pub(crate) rejected: Counter,
    pub(crate) renewed: Counter,
    pub(crate) lock_timeouts: Counter,
    /// The offsets that retention or DeleteRecords removed while they awaited a delivery.
    pub(crate) deleted_unfinished: Counter,
    pub(crate) dead_letters: Counter,
    /// The attempts to write dead letters that have failed.
    pub(crate) dead_letter_failures: Counter,
}

/// A group's settings at the time of a request.
#[derive(Clone, Debug)]
pub(crate) struct GroupSettings {
    pub(crate) delivery: DeliveryConfig,
    all: ShareDelivery,
}

#[derive(Debug)]
pub(crate) struct SharePartitionManager {
    config: Arc<BrokerConfig>,
    cluster: Arc<ClusterView>,
    partitions: Arc<Partitions>,
    coordinator: Arc<ShareCoordinator>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    /// For dead letters and the bounds of other brokers' logs.
    channel: BrokerChannel,
    forwarder: Forwarder,
    shutdown: Shutdown,
    sessions: Mutex<ShareSessions>,
    loaded: Mutex<BTreeMap<(GroupId, PartitionKey), Arc<SharePartitionHandle>>>,
    pub(crate) counters: ShareCounters,
}

impl SharePartitionManager {
    /// `env` has the network for connections to other brokers.
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        env: &Env,
        cluster: Arc<ClusterView>,
        partitions: Arc<Partitions>,
        coordinator: Arc<ShareCoordinator>,
        shutdown: Shutdown,
    ) -> Self {
        let net = Arc::clone(&env.net);
        Self {
            channel: BrokerChannel::new(&config, Arc::clone(&cluster), net, "share-partitions"),
            forwarder: Forwarder::new(
                Arc::clone(&cluster),
                config.request_timeout,
                shutdown.clone(),
            ),
            sessions: Mutex::new(ShareSessions::new(config.share.sessions_max)),
            config,
            cluster,
            partitions,
            coordinator,
            clock: Arc::clone(&env.clock),
            entropy: Arc::clone(&env.entropy),
            shutdown,
            loaded: Mutex::default(),
            counters: ShareCounters::default(),
        }
    }

    pub(crate) fn settings(&self, group: &GroupId) -> GroupSettings {
        let image = self.cluster.metadata.image();
        let layers = group_layers(&self.config, &image, group.as_str());
        let all = ShareDelivery::resolve(&layers).within_levels(&image);
        let delivery = DeliveryConfig {
            lock_duration: all.lock_duration,
            delivery_count_limit: all.delivery_count_limit,
            unfinished_max: all.record_locks_max,
            allows_renewal: all.allows_renewal,
            has_dead_letter_topic: all.dead_letter_topic.is_some(),
            backoff: all.backoff,
            backoff_max: all.backoff_max,
        };
        GroupSettings { delivery, all }
    }

    /// Opens, continues or removes the request's session. See [`ShareSessions::begin`].
    pub(crate) fn begin_request(
        &self,
        request: &SessionRequest<'_>,
    ) -> Result<Arc<ShareSession>, Refusal> {
        self.sessions.lock().begin(request)
    }

    pub(crate) fn session_count(&self) -> usize {
        self.sessions.lock().len()
    }

    /// Ends the sessions that a connection was the last to use.
    pub(crate) fn connection_closed(&self, connection: u64) {
        let ended = self.sessions.lock().remove_connection(connection);
        ended.iter().for_each(|session| self.release_all(session));
    }

    /// Releases the records of a session that has ended.
    pub(crate) fn release_all(&self, session: &ShareSession) {
        let config = self.settings(&session.group).delivery;
        for handle in
            session.partitions().into_iter().filter_map(|key| self.find(&session.group, key))
        {
            let _closed =
                handle.update(&config, |it, now| it.release_all(&session.member, &config, now));
        }
    }

    /// Applies a member's acknowledgements for one partition. They are confirmed by the returned write.
    pub(crate) fn acknowledge(
        &self,
        (group, member): (&GroupId, &MemberId),
        key: PartitionKey,
        acknowledgements: &Acknowledgements,
        config: &DeliveryConfig,
    ) -> Result<PendingWrite, Refusal> {
        let Some(handle) = self.find(group, key) else {
            let partition = self.partitions.by_id(&self.cluster.metadata.image(), key.0, key.1)?;
            return Err(match partition.is_leader() {
                true => ErrorCode::UnknownTopicOrPartition.into(),
                false => ErrorCode::NotLeaderOrFollower.into(),
            });
        };
        let version = handle.update(config, |it, now| {
            it.acknowledge(member, acknowledgements, config, now).map(|()| it.version())
        })?;
        let version = version.ok_or(ErrorCode::InvalidRecordState)??;
        for (kind, offsets) in acknowledgements.counts() {
            let counter = match kind {
                AcknowledgeType::Gap => continue,
                AcknowledgeType::Accept => &self.counters.accepted,
                AcknowledgeType::Release => &self.counters.released,
                AcknowledgeType::Reject => &self.counters.rejected,
                AcknowledgeType::Renew => &self.counters.renewed,
            };
            counter.add(offsets.unsigned_abs());
        }
        Ok(PendingWrite { handle, version })
    }

    /// The offsets that were handed out and are not finished, for each loaded share-partition.
    pub(crate) fn unfinished(&self) -> Vec<(GroupId, protocol::TopicPartition, i64)> {
        let loaded: Vec<_> = self.loaded.lock().values().cloned().collect();
        let count = |it: &Arc<SharePartitionHandle>| {
            let count = it.inspect(|machine| machine.unfinished()).ok()??;
            Some((it.key.group_id.clone(), it.partition.name().clone(), count))
        };
        loaded.iter().filter_map(count).collect()
    }

    /// Loads share-partitions. Each then stays loaded until its dead letters are written.
    pub(crate) fn resume_dead_letters(self: &Arc<Self>, partitions: &[ResumedPartition]) {
        let keys = partitions.iter().map(|it| (&it.group_id, (it.topic_id, it.partition)));
        let unloaded = keys.filter(|(group, key)| self.find(group, *key).is_none());
        let attached: Vec<_> = unloaded.flat_map(|(group, key)| self.attach(group, key)).collect();
        let deadline = Instant::now() + self.config.share.write_timeout;
        tokio::spawn(async move {
            for attachment in attached {
                let _failed = PendingWrite {
                    handle: Arc::clone(&attachment.handle),
                    version: attachment.version,
                }
                .wait(deadline)
                .await;
            }
        });
    }

    fn find(&self, group: &GroupId, key: PartitionKey) -> Option<Arc<SharePartitionHandle>> {
        self.loaded.lock().get(&(group.clone(), key)).cloned()
    }

    /// Attaches a session to a share-partition, and starts to load that if necessary.
    fn attach(
        self: &Arc<Self>,
        group: &GroupId,
        key: PartitionKey,
    ) -> Result<Attachment, ErrorCode> {
        let partition = self.partitions.by_id(&self.cluster.metadata.image(), key.0, key.1)?;
        let mut loaded = self.loaded.lock();
        if let Some(attachment) = loaded.get(&(group.clone(), key)).and_then(Attachment::new) {
            return Ok(attachment);
        }
        let handle = Arc::new(SharePartitionHandle::new(self, group.clone(), partition)?);
        let attachment = Attachment::new(&handle).ok_or(ErrorCode::NotLeaderOrFollower)?;
        loaded.insert((group.clone(), key), Arc::clone(&handle));
        tokio::spawn(task::run(Arc::clone(self), handle));
        Ok(attachment)
    }
}
