//! The groups of one `__consumer_offsets` partition, as a state machine of the coordinator runtime.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use arc_swap::ArcSwap;
use base::runtime::offload;
use coordinator::{GroupConfig, Groups, Now, RequestId, Response, ShareStateStep, Write};
use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition,
    TransactionProtocol, api::offset_commit::OffsetCommitRequest, group_record::CoordinatorRecord,
};

use super::{
    AppendedOffsets, KnownGroupConfigs, KnownTopics, OFFSETS_TOPIC, OffsetsView, STORE_DIRECTORY,
    ShareStateSender,
    commit_order::{self, CommitOrder, CommitTimes},
    event_log, pending_view,
    uncommitted::UncommittedOffsets,
};
use crate::coordinators::runtime::{
    BatchKind, Effects, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate,
};

#[derive(Clone, Debug)]
pub(crate) struct GroupShardConfig {
    pub(super) groups: GroupConfig,
    pub(super) topics: Arc<ArcSwap<KnownTopics>>,
    pub(super) configs: Arc<ArcSwap<KnownGroupConfigs>>,
    pub(super) share_state: Arc<ShareStateSender>,
    pub(super) rebalances: Arc<event_log::Rebalances>,
}

/// A write of the groups, and the kind of batch that it is appended as.
#[derive(Debug)]
pub(crate) struct GroupWrite {
    write: Write,
    kind: BatchKind,
}

/// The groups are in memory. Their offsets stay in the view, under an overlay of the latest ones.
#[derive(Debug)]
pub(crate) struct GroupShard {
    groups: Groups,
    view: OffsetsView,
    uncommitted: UncommittedOffsets,
    commit_order: CommitOrder,
    /// The groups with returned offsets that the view lacks, and the end offset of the last batch.
    returns: BTreeMap<GroupId, Offset>,
    topics: Arc<ArcSwap<KnownTopics>>,
    configs: Arc<ArcSwap<KnownGroupConfigs>>,
    rebalances: Arc<event_log::Rebalances>,
    share_state: Arc<ShareStateSender>,
    shard: Weak<Shard<Self>>,
}

impl GroupShard {
    /// The groups, for calls that write no records.
    pub(crate) fn groups(&mut self) -> &mut Groups {
        &mut self.groups
    }

    /// The committed offsets. The latest ones are there only after [`Shard::wait_for_view`].
    pub(crate) fn view(&self) -> &OffsetsView {
        &self.view
    }

    /// The partitions whose offsets OffsetFetch with `require_stable` must not return. For all
    /// others, a later read of the view reflects every transactional commit that is in the log now.
    pub(crate) fn unstable_partitions(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        self.uncommitted.unstable_partitions(group)
    }

    /// Whether offsets have returned to an undeleted topic, but are not in the view yet.
    pub(super) fn has_unapplied_returns(&self, group: &GroupId) -> bool {
        self.returns.contains_key(group)
    }

    /// Calls the groups with all appended offsets. Fails if one of their reads from the view failed.
    pub(crate) fn decide(
        &mut self,
        call: impl FnOnce(&mut Groups, &AppendedOffsets<'_>) -> coordinator::Effects,
    ) -> Result<Effects<Self>, store::Error> {
        let mut effects = self.with_offsets(call)?;
        if let Some((group, shard)) = effects.share_state_due.take().zip(self.shard.upgrade()) {
            let sender = Arc::clone(&self.share_state);
            // After a failure, the group's timer starts another attempt.
            let applying = async move { sender.apply(&shard, &group, ShareStateStep::List).await };
            tokio::spawn(offload::movable(Box::pin(applying)));
        }

        let producer_id = effects.write.as_ref().and_then(|write| write.moved_transaction);
        let kind = producer_id.map_or(BatchKind::Plain, |id| self.open_transaction(id));
        Ok(self.effects(effects, kind))
    }

    /// OffsetCommit. It is refused if one on a later connection has overtaken it.
    pub(crate) fn offset_commit(
        &mut self,
        request_id: RequestId,
        api_version: i16,
        request: OffsetCommitRequest,
        times: CommitTimes,
        now: Now,
    ) -> Result<Effects<Self>, store::Error> {
        let keys = commit_order::keys(&request);
        if self.commit_order.is_overtaken(&keys, times.arrived_at) {
            let response = Response::OffsetCommit(commit_order::refusal(&request));
            return Ok(Effects { responses: vec![(request_id, response)], write: None });
        }

        let effects = self.decide(|groups, offsets| {
            groups.offset_commit(request_id, api_version, request, offsets, now)
        })?;
        if effects.write.is_some() {
            self.commit_order.record(&keys, times.connected_at, now.elapsed);
        }
        Ok(effects)
    }

    /// The kind of a batch that joins a producer's open transaction. If the log does not have that
    /// transaction's first batch yet, it refuses the unknown epoch, and the write is retried.
    fn open_transaction(&self, producer_id: ProducerId) -> BatchKind {
        let open = self.shard.upgrade().map(|shard| shard.partition().open_transactions());
        let producer = open.into_iter().flatten().find(|open| open.producer_id == producer_id);

        BatchKind::Transactional {
            producer_id,
            producer_epoch: producer.map_or(ProducerEpoch(-1), |open| open.producer_epoch),
            protocol: TransactionProtocol::V1,
            verification: None,
        }
    }

    /// The groups' effects, with their write appended as a batch of this kind. It logs their events.
    pub(super) fn effects(&self, effects: coordinator::Effects, kind: BatchKind) -> Effects<Self> {
        effects.events.into_iter().for_each(|event| event_log::write(event, &self.rebalances));
        let write = effects.write.map(|write| GroupWrite { write, kind });
        Effects { responses: responses(effects.responses), write }
    }

    /// Fails if a read of the offsets has failed during `call`.
    pub(super) fn with_offsets<T>(
        &mut self,
        call: impl FnOnce(&mut Groups, &AppendedOffsets<'_>) -> T,
    ) -> Result<T, store::Error> {
        let offsets = AppendedOffsets::new(&self.view, &self.uncommitted);
        let result = call(&mut self.groups, &offsets);
        offsets.finish().map(|()| result)
    }
}

impl StateMachine for GroupShard {
    const TOPIC: &str = OFFSETS_TOPIC;
    const STORE_DIRECTORY: &str = STORE_DIRECTORY;
    const WRITES_WAIT_FOR_VIEW: bool = false;

    type Config = GroupShardConfig;
    type Record = CoordinatorRecord;
    type Write = GroupWrite;
    type Response = Response;

    fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), store::Error> {
        pending_view::materialize(entries, view)
    }

    fn load(
        config: &GroupShardConfig,
        view: Arc<View>,
        _: LeaderEpoch,
        shard: Weak<Shard<Self>>,
        now: Now,
    ) -> Result<Self, store::Error> {
        let pending = pending_view::load(&view)?;
        let end_offset = view.end_offset()?;
        let view = OffsetsView(view);
        let mut groups = view.groups(config.groups)?;
        groups.replay_pending(&pending);
        groups.set_log_end_offset(end_offset);
        groups.topics_changed(config.topics.load_full());
        groups.configs_changed(config.configs.load_full());
        groups.on_loaded(now);
        Ok(Self {
            groups,
            view,
            uncommitted: UncommittedOffsets::new(pending),
            commit_order: CommitOrder::default(),
            returns: BTreeMap::new(),
            topics: Arc::clone(&config.topics),
            configs: Arc::clone(&config.configs),
            share_state: Arc::clone(&config.share_state),
            rebalances: Arc::clone(&config.rebalances),
            shard,
        })
    }

    fn encode(record: &CoordinatorRecord) -> RawRecord {
        record.to_bytes()
    }

    fn records(write: &GroupWrite) -> &[CoordinatorRecord] {
        &write.write.records
    }

    fn owner(write: &GroupWrite) -> Option<String> {
        write.write.group_id().map(GroupId::to_string)
    }

    fn is_divisible(write: &GroupWrite) -> bool {
        write.write.is_divisible
    }

    fn batch_kind(write: &GroupWrite) -> BatchKind {
        write.kind
    }

    fn refresh(&mut self) {
        self.groups.topics_changed(self.topics.load_full());
        self.groups.configs_changed(self.configs.load_full());
    }

    fn batch_appended(&mut self, write: &GroupWrite, records: &[CoordinatorRecord], end: Offset) {
        self.groups.set_log_end_offset(end);
        if write.write.is_move
            && let Some(CoordinatorRecord::OffsetCommit(key, Some(_))) = records.first()
        {
            self.returns.insert(key.group.clone(), end);
        }

        match write.kind {
            BatchKind::Plain => self.uncommitted.appended(records, None, end),
            BatchKind::Transactional { producer_id, .. } => {
                self.uncommitted.appended(records, Some(producer_id), end);
            }
            BatchKind::Marker(marker) => {
                self.uncommitted.marker_appended(marker.producer_id, marker.committed, end);
            }
        }
    }

    fn appended(&mut self, write: &GroupWrite) {
        self.groups.appended(&write.write);
    }

    fn view_advanced(&mut self, end: Offset, _: Now) -> Effects<Self> {
        self.uncommitted.applied(end);
        self.returns.retain(|_, appended| *appended > end);
        Effects::default()
    }

    fn refused(&mut self, write: GroupWrite, error: ErrorCode, now: Now) -> Effects<Self> {
        // The errors of a producer's transaction mean nothing to the client that waits for a move.
        let is_moved = write.write.moved_transaction.is_some();
        let error = if is_moved { ErrorCode::CoordinatorNotAvailable } else { error };
        let effects = self.groups.append_failed(write.write, error, now);
        self.effects(effects, BatchKind::Plain)
    }

    fn committed(&mut self, write: GroupWrite, now: Now) -> Effects<Self> {
        let effects = self.groups.committed(write.write, now);
        self.effects(effects, BatchKind::Plain)
    }

    fn timed_out(&mut self, write: GroupWrite, now: Now) -> Effects<Self> {
        let effects = self.groups.timed_out(write.write, now);
        self.effects(effects, BatchKind::Plain)
    }

    fn deadline(&self) -> Duration {
        self.groups.deadline()
    }

    /// Members' timeouts are urgent; the work on expired and parked offsets is not.
    fn has_urgent_timer(&self, now: Now) -> bool {
        self.groups.is_group_timer_due(now.elapsed)
    }

    fn fire_timer(&mut self, now: Now) -> Result<Effects<Self>, store::Error> {
        self.decide(|groups, offsets| groups.process_timeouts(offsets, now))
    }

    fn requests_were_refused(&mut self, now: Now) {
        self.groups.reset_sessions(now);
    }

    fn resign(self, pending: impl Iterator<Item = GroupWrite>) -> Vec<(RequestId, Response)> {
        responses(self.groups.resign(pending.map(|pending| pending.write)))
    }
}

fn responses(responses: Vec<coordinator::AddressedResponse>) -> Vec<(RequestId, Response)> {
    responses.into_iter().map(|pending| (pending.request_id, pending.response)).collect()
}
