//! The group coordinator's state machine for one partition of `__consumer_offsets`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use protocol::{ErrorCode, GroupId, Offset, Timestamp, group_record::CoordinatorRecord};

use crate::{
    AddressedResponse, Effects, GroupConfig, GroupConfigs, Now, PendingOffsets, Topics, Write,
    classic_group::{ClassicGroup, PendingChange},
    committed_offsets::CommittedOffsets,
    config::NoOverrides,
    consumer_group::{ConsumerGroup, consumer_group_of},
    effects::EffectsBuilder,
    group::Group,
    parked_topic_id,
    share_group::share_group_of,
    streams_group::streams_group_of,
    topics::NoTopics,
};

mod classic;
mod consumer;
mod delete_groups;
mod deleted_topics;
mod describe_groups;
mod expiry;
mod list_groups;
mod offset_commit;
mod offset_copy;
mod offset_delete;
mod offset_index;
mod share;
mod streams;
#[cfg(test)]
mod tests;
mod txn_offset_commit;
mod wakeups;

use deleted_topics::OffsetMoves;
use expiry::ExpiryRound;
pub use offset_copy::{CopyConflict, SourceOffset};
use offset_index::{OffsetIndex, StoredTopic};
pub use share::{ShareStateChanges, ShareStateStep};
use wakeups::Wakeups;

/// All groups of one partition of `__consumer_offsets`, like Kafka's `GroupCoordinatorShard`. See
/// the crate documentation.
#[derive(Debug)]
pub struct Groups {
    config: GroupConfig,
    configs: Arc<dyn GroupConfigs>,
    topics: Arc<dyn Topics>,
    groups: BTreeMap<GroupId, Group>,
    wakeups: Wakeups,
    expiry_round: ExpiryRound,
    index: OffsetIndex,
    moves: OffsetMoves,
    /// The sequence of a share group's next state change.
    log_end_offset: Offset,
}

impl Groups {
    /// Creates an empty state. Load it with [`Groups::replay`], then call [`Groups::on_loaded`].
    #[must_use]
    pub fn new(config: GroupConfig) -> Self {
        Self {
            config,
            configs: Arc::new(NoOverrides),
            topics: Arc::new(NoTopics),
            groups: BTreeMap::new(),
            wakeups: Wakeups::default(),
            expiry_round: ExpiryRound::default(),
            index: OffsetIndex::default(),
            moves: OffsetMoves::default(),
            log_end_offset: Offset(0),
        }
    }

    /// Applies a record during loading. The latest record of each key is enough, and any one of a
    /// group's offsets, which shows that the group exists. The same holds for the parked
    /// offsets of each group and topic.
    pub fn replay(&mut self, record: &CoordinatorRecord) {
        match record {
            CoordinatorRecord::GroupMetadata(key, Some(value)) => {
                let group = ClassicGroup::from_record(key.group.clone(), value);
                self.groups.insert(key.group.clone(), Group::Classic(group));
            }
            CoordinatorRecord::ParkedOffset(key, Some(_)) => {
                self.index.add(&key.group, StoredTopic::parked(key.topic_id));
                self.moves.schedule(&key.group);
            }
            _ => self.replay_appended(record, Now::default()),
        }
    }

    /// Creates the groups that have nothing but pending offsets, during loading.
    pub fn replay_pending(&mut self, pending: &PendingOffsets) {
        for group_id in pending.groups() {
            // The creation time is unused: such a group's offsets expire by their own timestamps.
            let create = || Group::Classic(ClassicGroup::new(group_id.clone(), Timestamp(-1)));
            self.groups.entry(group_id.clone()).or_insert_with(create);

            let parked = pending.partitions(group_id).filter_map(|at| parked_topic_id(&at.topic));
            parked.for_each(|topic_id| self.index.add(group_id, StoredTopic::parked(topic_id)));
        }
    }

    /// Finishes loading and starts the members' sessions.
    pub fn on_loaded(&mut self, now: Now) {
        for (group_id, group) in &mut self.groups {
            group.on_loaded(&mut EffectsBuilder::new(now, self.configs.of(group_id, self.config)));
            self.wakeups.set(group_id, group.deadline());
        }
        self.expiry_round.schedule(now.elapsed + self.config.offsets_retention_check_interval);

        self.index.on_loaded(self.groups.keys());
        self.index.topics_changed(&self.topics);
    }

    /// Restarts all sessions, after a period in which the coordinator could not receive heartbeats.
    pub fn reset_sessions(&mut self, now: Now) {
        for (group_id, group) in &mut self.groups {
            group.reset_sessions(&EffectsBuilder::new(now, self.configs.of(group_id, self.config)));
            self.wakeups.set(group_id, group.deadline());
        }
    }

    /// Applies records that were appended but are not committed yet.
    pub fn appended(&mut self, write: &Write) {
        for record in &write.records {
            self.replay_appended(record, write.created_at);
            self.index.add_record(record, &*self.topics);
        }
        if let Some(report) = &write.report
            && let Some(Group::Streams(group)) = self.groups.get_mut(&report.group_id)
        {
            group.apply_report((**report).clone());
        }
        let changed: BTreeSet<&GroupId> = write
            .records
            .iter()
            .filter_map(|record| match record {
                CoordinatorRecord::GroupMetadata(key, None) => Some(&key.group),
                _ => consumer_group_of(record)
                    .or_else(|| share_group_of(record))
                    .or_else(|| Some(streams_group_of(record)?.0)),
            })
            .collect();
        for group_id in changed {
            self.reschedule(group_id);
            if !self.groups.contains_key(group_id) {
                self.index.remove_group(group_id);
                self.moves.remove_group(group_id);
            }
        }
    }

    /// Applies an appended record. A consumer group changes only through its records. A classic
    /// group has already changed when it writes one, and offsets are stored by the caller.
    fn replay_appended(&mut self, record: &CoordinatorRecord, now: Now) {
        match record {
            CoordinatorRecord::GroupMetadata(key, None) => {
                if self.is_classic(&key.group) {
                    self.groups.remove(&key.group);
                    self.reschedule(&key.group);
                }
            }
            CoordinatorRecord::GroupMetadata(key, Some(value)) if !self.is_classic(&key.group) => {
                let mut effects = EffectsBuilder::new(now, self.config);
                let group = ClassicGroup::downgraded(key.group.clone(), value, &mut effects);
                self.groups.insert(key.group.clone(), Group::Classic(group));
            }
            // A commit from a non-member creates a group that only stores offsets.
            CoordinatorRecord::OffsetCommit(key, Some(value))
                if !self.groups.contains_key(&key.group) =>
            {
                let group = ClassicGroup::new(key.group.clone(), value.commit_timestamp);
                self.groups.insert(key.group.clone(), Group::Classic(group));
            }
            _ => {
                if let Some(group_id) = consumer_group_of(record) {
                    self.replay_consumer_group(group_id, record, now);
                } else if let Some(group_id) = share_group_of(record) {
                    self.replay_share_group(group_id, record, now);
                } else if let Some(owner) = streams_group_of(record) {
                    self.replay_streams_group(owner, record, now);
                }
            }
        }
    }

    /// Whether the group exists and is a classic group.
    fn is_classic(&self, group_id: &GroupId) -> bool {
        matches!(self.groups.get(group_id), Some(Group::Classic(_)))
    }

    fn replay_consumer_group(&mut self, group_id: &GroupId, record: &CoordinatorRecord, now: Now) {
        let config = self.configs.of(group_id, self.config);
        match (self.groups.get_mut(group_id), record) {
            (Some(Group::Consumer(_)), CoordinatorRecord::ConsumerGroupMetadata(_, None)) => {
                self.groups.remove(group_id);
            }
            (Some(Group::Consumer(group)), _) => group.replay(record, now.elapsed, &config),
            // A classic group has replaced the consumer group.
            (
                _,
                CoordinatorRecord::ConsumerGroupMetadata(_, None)
                | CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(_, None),
            ) => {}
            _ => {
                let mut group = ConsumerGroup::new(group_id.clone());
                group.replay(record, now.elapsed, &config);
                self.groups.insert(group_id.clone(), Group::Consumer(group));
            }
        }
    }

    /// Updates a group's timer, or cancels it if the group no longer exists.
    fn reschedule(&mut self, group_id: &GroupId) {
        let deadline = self.groups.get(group_id).and_then(Group::deadline);
        self.wakeups.set(group_id, deadline);
    }

    /// Completes a write whose records, and all before them, are below the high watermark.
    pub fn committed(&mut self, write: Write, now: Now) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Some((group_id, change)) = write.pending_change
            && let Some(Group::Classic(group)) = self.groups.get_mut(&group_id)
        {
            group.committed(change, &mut effects);
            self.reschedule(&group_id);
        }
        for AddressedResponse { request_id, response } in write.responses {
            effects.respond(request_id, response);
        }
        effects.build()
    }

    /// Fails a write whose append was rejected. `error` is the error code that a producer would
    /// get.
    pub fn append_failed(&mut self, write: Write, error: ErrorCode, now: Now) -> Effects {
        let error = coordinator_error(error);
        if write.is_expiry {
            // An immediate retry would fail again, so wait for the next check interval.
            let interval = self.config.offsets_retention_check_interval;
            self.expiry_round.schedule(now.elapsed + interval);
        }
        if write.is_move {
            self.moves.back_off(now);
        }
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Some((group_id, mut change)) = write.pending_change
            && let Some(Group::Classic(group)) = self.groups.get_mut(&group_id)
        {
            let replaced = match &mut change {
                PendingChange::Creation { before } => Some(before.take()),
                _ => None,
            };
            group.append_failed(change, error, &mut effects);
            match replaced {
                Some(Some(before)) => drop(self.groups.insert(group_id.clone(), *before)),
                Some(None) => drop(self.groups.remove(&group_id)),
                None => {}
            }
            self.reschedule(&group_id);
        }
        effects.fail_responses(write.responses, error);
        effects.build()
    }

    /// Fails a write that wasn't committed within `offsets.commit.timeout.ms`. The caller must not
    /// report its outcome again.
    pub fn timed_out(&mut self, write: Write, now: Now) -> Effects {
        let error = coordinator_error(ErrorCode::RequestTimedOut);
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Some((group_id, change)) = write.pending_change
            && let Some(Group::Classic(group)) = self.groups.get_mut(&group_id)
        {
            group.timed_out(change, error, &mut effects);
            self.reschedule(&group_id);
        }
        effects.fail_responses(write.responses, error);
        effects.build()
    }

    /// Gives up the partition after a leadership loss. Returns NOT_COORDINATOR responses for the
    /// uncommitted `writes` and for all pending JoinGroup and SyncGroup requests.
    #[must_use]
    pub fn resign(mut self, writes: impl IntoIterator<Item = Write>) -> Vec<AddressedResponse> {
        let mut effects = EffectsBuilder::new(Now::default(), self.config);
        for write in writes {
            effects.fail_responses(write.responses, ErrorCode::NotCoordinator);
        }
        for group in self.groups.values_mut() {
            group.fail_pending_requests(ErrorCode::NotCoordinator, &mut effects);
        }
        effects.build().responses
    }

    /// When to call [`Groups::process_timeouts`] next.
    #[must_use]
    pub fn deadline(&self) -> Duration {
        let background = self.expiry_round.next_at().min(self.moves.next_at());
        self.wakeups.first().map_or(background, |first| first.min(background))
    }

    /// Whether a group's timer is due, as opposed to only background work on offsets.
    #[must_use]
    pub fn is_group_timer_due(&self, now: Duration) -> bool {
        self.wakeups.due(now).is_some()
    }

    /// Handles one due timer. Call it repeatedly while [`Groups::deadline`] is in the past.
    pub fn process_timeouts(&mut self, offsets: &impl CommittedOffsets, now: Now) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Some(group_id) = self.wakeups.due(now.elapsed).cloned() {
            if let Some(group) = self.groups.get_mut(&group_id) {
                group.process_timeouts(&*self.topics, &mut effects);
            }
            self.reschedule(&group_id);
        } else if self.moves.next_at() <= now.elapsed {
            self.settle_due_group(offsets, &mut effects);
        } else if self.expiry_round.next_at() <= now.elapsed {
            self.expire_offsets(offsets, &mut effects);
        }
        effects.build()
    }
}

/// Maps the error of an append to the error code for a coordinator's client.
#[must_use]
pub fn coordinator_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}
