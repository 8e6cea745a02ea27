//! The groups of one `__consumer_offsets` partition, as a state machine of the coordinator runtime.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use arc_swap::ArcSwap;
use coordinator::{GroupConfig, Groups, Now, RequestId, Response, Write};
use protocol::{ErrorCode, LeaderEpoch, Offset, group_record::GroupRecord};

use super::{
    AppendedOffsets, KnownTopics, OFFSETS_TOPIC, OffsetsView, uncommitted::UncommittedOffsets,
};
use crate::coordinators::runtime::{
    Effects, Keyspace, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate,
};

#[derive(Clone, Debug)]
pub(crate) struct GroupShardConfig {
    pub(super) groups: GroupConfig,
    pub(super) topics: Arc<ArcSwap<KnownTopics>>,
}

/// The groups are in memory. Their offsets stay in the view, under an overlay of uncommitted ones.
#[derive(Debug)]
pub(crate) struct GroupShard {
    groups: Groups,
    view: OffsetsView,
    uncommitted: UncommittedOffsets,
    topics: Arc<ArcSwap<KnownTopics>>,
}

impl GroupShard {
    /// The groups, for calls that write no records.
    pub(crate) fn groups(&mut self) -> &mut Groups {
        &mut self.groups
    }

    /// The committed offsets, without those above the high watermark.
    pub(crate) fn view(&self) -> &OffsetsView {
        &self.view
    }

    /// Calls the groups with all appended offsets. Fails if one of their reads from the view failed.
    pub(crate) fn decide(
        &mut self,
        call: impl FnOnce(&mut Groups, &AppendedOffsets<'_>) -> coordinator::Effects,
    ) -> Result<Effects<Self>, store::Error> {
        let offsets = AppendedOffsets::new(&self.view, &self.uncommitted);
        let effects = call(&mut self.groups, &offsets);
        offsets.finish().map(|()| effects.into())
    }
}

impl StateMachine for GroupShard {
    const TOPIC: &str = OFFSETS_TOPIC;
    const STORE_DIRECTORY: &str = "groups";

    type Config = GroupShardConfig;
    type Record = GroupRecord;
    type Write = Write;
    type Response = Response;

    fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), store::Error> {
        for entry in entries {
            if let LogEntry::Record { key, value, .. } = entry {
                view.set(Keyspace::Records, &key, value);
            }
        }
        Ok(())
    }

    fn load(
        config: &GroupShardConfig,
        view: Arc<View>,
        _: LeaderEpoch,
        _: Weak<Shard<Self>>,
        now: Now,
    ) -> Result<Self, store::Error> {
        let view = OffsetsView(view);
        let mut groups = view.groups(config.groups)?;
        groups.topics_changed(config.topics.load_full());
        groups.on_loaded(now);
        Ok(Self {
            groups,
            view,
            uncommitted: UncommittedOffsets::default(),
            topics: Arc::clone(&config.topics),
        })
    }

    fn encode(record: &GroupRecord) -> RawRecord {
        record.to_bytes()
    }

    fn records(write: &Write) -> &[GroupRecord] {
        &write.records
    }

    fn is_divisible(write: &Write) -> bool {
        write.is_divisible
    }

    fn refresh(&mut self) {
        self.groups.topics_changed(self.topics.load_full());
    }

    fn batch_appended(&mut self, _: &Write, records: &[GroupRecord], end: Offset) {
        self.uncommitted.appended(records, end);
    }

    fn appended(&mut self, write: &Write) {
        self.groups.appended(write);
    }

    fn view_advanced(&mut self, end: Offset, _: Now) -> Effects<Self> {
        self.uncommitted.applied(end);
        Effects::default()
    }

    fn refused(&mut self, write: Write, error: ErrorCode, now: Now) -> Effects<Self> {
        self.groups.append_failed(write, error, now).into()
    }

    fn committed(&mut self, write: Write, now: Now) -> Effects<Self> {
        self.groups.committed(write, now).into()
    }

    fn timed_out(&mut self, write: Write, now: Now) -> Effects<Self> {
        self.groups.timed_out(write, now).into()
    }

    fn deadline(&self) -> Duration {
        self.groups.deadline()
    }

    /// Members' timeouts are urgent; the search for expired offsets is not.
    fn has_urgent_timer(&self, now: Now) -> bool {
        self.groups.is_group_timer_due(now.elapsed)
    }

    fn fire_timer(&mut self, now: Now) -> Result<Effects<Self>, store::Error> {
        self.decide(|groups, offsets| groups.process_timeouts(offsets, now))
    }

    fn requests_were_refused(&mut self, now: Now) {
        self.groups.reset_sessions(now);
    }

    fn resign(self, pending: impl Iterator<Item = Write>) -> Vec<(RequestId, Response)> {
        responses(self.groups.resign(pending))
    }
}

impl From<coordinator::Effects> for Effects<GroupShard> {
    fn from(effects: coordinator::Effects) -> Self {
        Self { responses: responses(effects.responses), write: effects.write }
    }
}

fn responses(responses: Vec<coordinator::AddressedResponse>) -> Vec<(RequestId, Response)> {
    responses.into_iter().map(|pending| (pending.request_id, pending.response)).collect()
}
