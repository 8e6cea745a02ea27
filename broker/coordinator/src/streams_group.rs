//! A Streams group (KIP-1071). Its members send the topology of a Kafka Streams application, and the
//! coordinator assigns its tasks with the epochs and the reconciliation of [`crate::membership`].
//!
//! ```text
//! topology + topic metadata ──> partition counts ──> tasks ──> target assignment ──> heartbeats
//!                               or a status
//! ```
//!
//! As in a consumer group, a request only produces records, which take effect once appended. The
//! timers and the contents of a [`Report`] are lost in a failover.

mod assignor;
mod configuration;
mod describe;
mod endpoints;
mod heartbeat;
mod reconciliation;
mod record;
mod report;
mod tasks;
#[cfg(test)]
mod tests;
mod topic_creation;
mod topology;
mod update;
mod validation;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use protocol::{
    ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex,
    Timestamp, TopicName,
    api::{
        offset_commit::OffsetCommitRequest,
        streams_group_topology_description_update::TopologyDescription,
        txn_offset_commit::TxnOffsetCommitRequest,
    },
    group_record::{StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue},
};

use crate::{
    GroupConfig,
    assignment_interval::GroupSize,
    effects::EffectsBuilder,
    membership::{self, MemberMetadata, Members, removal_events},
    offset_expiry::OffsetExpiry,
};
use configuration::Configuration;
pub use heartbeat::StreamsHeartbeat;
pub(crate) use record::streams_group_of;
pub(crate) use report::Report;
use report::TaskOffsets;
use tasks::{Role, Task, TaskId};
pub use topic_creation::TOPIC_CREATION_TIME_MAX;
use topic_creation::TopicCreation;
use topology::Topology;
pub use topology::topology_topics;
pub(crate) use validation::check_heartbeat;

/// One stream thread.
type Member = membership::Member<StreamsGroupMemberMetadataValue>;

impl MemberMetadata for StreamsGroupMemberMetadataValue {
    type Partition = Task;

    fn instance_id(&self) -> Option<&GroupInstanceId> {
        self.instance_id.as_ref()
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn session_timeout(&self, config: &GroupConfig) -> Duration {
        config.streams.session_timeout
    }
}

/// A group of the Streams protocol.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamsGroup {
    id: GroupId,
    /// The group epoch, with the topics' hash, the readiness and the settings at its start.
    metadata: StreamsGroupMetadataValue,
    /// The group epoch of the current target assignment.
    assignment_epoch: GroupEpoch,
    members: Members<StreamsGroupMemberMetadataValue>,
    /// The members that hold each task in any role, as assigned or pending revocation.
    holders: BTreeMap<TaskId, BTreeSet<MemberId>>,
    /// The members that have an endpoint.
    with_endpoint: BTreeSet<MemberId>,
    /// Kept while the group is empty.
    topology: Option<Arc<Topology>>,
    description: Option<Arc<TopologyDescription>>,

    /// The configuration of `topology`, and the latest topics version for which it is valid.
    configuration: Option<(i64, Arc<Configuration>)>,
    /// The endpoint information epoch, if it was computed since the last record.
    endpoint_epoch: Option<i32>,
    /// When this coordinator computed the target assignment. `None` if an earlier one did.
    assigned_at: Option<Duration>,
    /// The end of the initial rebalance delay.
    delayed_until: Duration,
    task_offsets: BTreeMap<MemberId, TaskOffsets>,
    /// The member that has requested the application's shutdown.
    shutdown_by: Option<MemberId>,
    /// Whether the running application has sent its description, even one that is too large.
    has_received_description: bool,
    topic_creation: TopicCreation,
}

impl StreamsGroup {
    /// An empty group whose epochs continue from `epoch`: 0, or a classic group's generation.
    pub(crate) fn new(id: GroupId, epoch: GroupEpoch) -> Self {
        let metadata = StreamsGroupMetadataValue { epoch, ..Default::default() };
        Self { id, metadata, ..Self::default() }
    }

    pub(crate) fn epoch(&self) -> GroupEpoch {
        self.metadata.epoch
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn size(&self) -> GroupSize {
        let partitions = self.members.target_size();
        GroupSize { members: self.members.len(), partitions, subscribed_names: 0 }
    }

    /// Starts all sessions after the group was loaded.
    pub(crate) fn on_loaded(&mut self, effects: &EffectsBuilder) {
        self.assigned_at = None;
        self.members.start_sessions(effects.now.elapsed, &effects.config);
    }

    /// The group's earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.members.deadline()
    }

    /// Removes the members whose session or rebalance timeout has expired.
    pub(crate) fn process_timeouts(&mut self, effects: &mut EffectsBuilder) {
        let now = effects.now.elapsed;
        let expired = self.members.expired(&self.id, now);
        if !expired.is_empty() {
            self.remove(&expired, |member_id| self.members.expiry_reason(member_id, now), effects);
            self.members.postpone_expired(now);
        }
    }

    /// Removes members. The next heartbeat of any other member reassigns their tasks.
    fn remove(
        &self,
        leaving: &BTreeSet<&MemberId>,
        reason: impl Fn(&MemberId) -> &'static str,
        effects: &mut EffectsBuilder,
    ) {
        effects.events.extend(removal_events("streams", &self.id, self.epoch(), leaving, reason));
        let tombstones = leaving.iter().flat_map(|member_id| self.member_tombstones(member_id));
        tombstones.for_each(|record| effects.append(record));
        let epoch = GroupEpoch(self.epoch().0 + 1);
        let becomes_empty = leaving.len() == self.members.len();
        let emptied_at = if becomes_empty { effects.now.timestamp } else { Timestamp(-1) };
        let metadata = StreamsGroupMetadataValue { epoch, emptied_at, ..self.metadata.clone() };
        effects.append(self.group_record(Some(metadata)));
        if becomes_empty {
            // KAFKA-20442: no heartbeat will compute the target assignment of an empty group.
            effects.append(self.assignment_epoch_record(Some(epoch)));
        }
    }

    /// The active task that reads a partition.
    fn reader_of(&self, topic: &TopicName, partition: PartitionIndex) -> Option<Task> {
        let subtopology = self.topology.as_ref()?.readers.get(topic)?;
        Some((Role::Active, (Arc::clone(subtopology), partition)))
    }

    pub(crate) fn check_offset_commit(
        &self,
        api_version: i16,
        request: &OffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        self.members
            .check_offset_commit(api_version, request, |topic, _, at| self.reader_of(topic, at))
    }

    pub(crate) fn check_txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        self.members.check_txn_offset_commit(request, |topic, _, at| self.reader_of(topic, at))
    }

    pub(crate) fn check_offset_fetch(
        &self,
        member_epoch: MemberEpoch,
        member_id: Option<&MemberId>,
    ) -> Result<(), ErrorCode> {
        self.members.check_offset_fetch(member_epoch, member_id)
    }

    /// The source and repartition topics. An empty group has none, so that its offsets can expire
    /// and be deleted (KAFKA-19372).
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let topology = self.topology.iter().filter(|_| !self.is_empty());
        topology.flat_map(|topology| topology.readers.keys().cloned()).collect()
    }

    /// The group's offset expiration rule.
    pub(crate) fn offset_expiry(&self) -> OffsetExpiry {
        if self.is_empty() {
            return OffsetExpiry::SinceEmpty(self.metadata.emptied_at);
        }
        OffsetExpiry::SinceCommit { except: self.subscribed_topics() }
    }
}
