//! One partition of `__share_group_state`, as a state machine of the coordinator runtime. The values
//! stay in the view.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use coordinator::{
    Now, RequestId,
    share::{Refusal, StateRequest, StoredState, pending_dead_letters},
};
use protocol::{
    DecodeError, ErrorCode, LeaderEpoch, Offset, TopicId, Versioned,
    api::list_share_starts::ShareStart,
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use super::{
    SHARE_STATE_TOPIC,
    dead_letters::{Leaders, RESUME_INTERVAL},
};
use crate::coordinators::runtime::{
    Effects, Keyspace, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate,
};

const SCAN_PAGE_SIZE: usize = 1000;

type Response = Result<Option<ShareSnapshotValue>, Refusal>;

#[derive(Debug)]
pub(super) struct ShareShard {
    view: Arc<View>,
    /// The values that the view may lack, each with the end offset of its batch.
    appended: BTreeMap<Bytes, (Offset, Option<Bytes>)>,
    leaders: Leaders,
    /// The keys of the share-partitions with pending dead letters.
    archiving: BTreeSet<Bytes>,
    resumed_at: Duration,
}

#[derive(Debug)]
pub(super) struct ShardWrite {
    key: Bytes,
    records: Vec<RawRecord>,
    request_id: RequestId,
    value: Option<ShareSnapshotValue>,
}

impl ShareShard {
    pub(super) fn decide(
        &self,
        request_id: RequestId,
        key: &ShareSnapshotKey,
        request: &StateRequest,
        now: Now,
    ) -> Result<Effects<Self>, store::Error> {
        if !(1..=i16::MAX as usize).contains(&key.group_id.as_str().len()) {
            return Ok(respond(request_id, Err(ErrorCode::InvalidGroupId.into())));
        }
        // A value of a later version must not be replaced as if it were missing.
        let Ok(stored) = self.read(key)? else {
            return Ok(respond(request_id, Err(ErrorCode::UnsupportedVersion.into())));
        };

        let image = self.leaders.cluster.metadata.image();
        let partition =
            image.topics().by_id(key.topic_id).and_then(|it| it.partition(key.partition));
        let log_epoch = partition.map_or(LeaderEpoch(-1), |it| it.leader_epoch);

        // The log may have lost records since the last load. Only a load corrects the lag, and no consumer may come.
        let is_unchecked = |it: &ShareSnapshotValue| {
            it.start_offset > Offset(0)
                && it.log_epochs.iter().fold(it.leader_epoch, |latest, it| latest.max(it.epoch))
                    < log_epoch
        };
        if !request.is_appended() && stored.value.as_ref().is_some_and(is_unchecked) {
            self.leaders.resume(std::iter::once(key.clone()));
        }

        let value = match request.decide(stored.value.clone(), log_epoch, now.timestamp) {
            Ok(value) => value,
            Err(refusal) => return Ok(respond(request_id, Err(refusal))),
        };
        let records = match request.is_appended() {
            true => stored.records_for(value.as_ref()),
            false => Vec::new(),
        };
        let write = ShardWrite { key: key.to_bytes(0), records, request_id, value };
        Ok(Effects { responses: Vec::new(), write: Some(write) })
    }

    /// Adds the start offsets that this shard's groups have in `topic_ids`.
    pub(super) fn add_starts(
        &self,
        topic_ids: &BTreeSet<TopicId>,
        starts: &mut Vec<ShareStart>,
    ) -> Result<(), store::Error> {
        let in_view =
            self.view.scan(&[], None, SCAN_PAGE_SIZE).map(|entry| entry.map(|(key, _)| key));
        let in_view_only =
            in_view.filter(|key| !key.as_ref().is_ok_and(|key| self.appended.contains_key(key)));

        for bytes in in_view_only.chain(self.appended.keys().cloned().map(Ok)) {
            if let Ok(key) = ShareSnapshotKey::from_bytes(bytes?)
                && topic_ids.contains(&key.topic_id)
                && let Ok(StoredState { value: Some(value), .. }) = self.read(&key)?
            {
                let ShareSnapshotKey { topic_id, partition, .. } = key;
                starts.push(ShareStart { topic_id, partition, start_offset: value.start_offset });
            }
        }
        Ok(())
    }

    fn read<'a>(
        &self,
        key: &'a ShareSnapshotKey,
    ) -> Result<Result<StoredState<'a>, DecodeError>, store::Error> {
        StoredState::read(key, |key| match self.appended.get(key) {
            Some((_, value)) => Ok(value.clone()),
            None => self.view.get(key),
        })
    }
}

fn is_archiving(value: Option<&ShareSnapshotValue>) -> bool {
    value.is_some_and(|it| pending_dead_letters(&it.state_batches) > 0)
}

fn respond(request_id: RequestId, response: Response) -> Effects<ShareShard> {
    Effects { responses: vec![(request_id, response)], write: None }
}

impl StateMachine for ShareShard {
    const TOPIC: &str = SHARE_STATE_TOPIC;
    const STORE_DIRECTORY: &str = "shares";
    const WRITES_WAIT_FOR_VIEW: bool = false;

    type Config = Leaders;
    type Record = RawRecord;
    type Write = ShardWrite;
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
        leaders: &Leaders,
        view: Arc<View>,
        _: LeaderEpoch,
        _: Weak<Shard<Self>>,
        now: Now,
    ) -> Result<Self, store::Error> {
        let mut shard = Self {
            view: Arc::clone(&view),
            appended: BTreeMap::new(),
            leaders: leaders.clone(),
            archiving: BTreeSet::new(),
            resumed_at: now.elapsed,
        };
        for entry in view.scan(&[], None, SCAN_PAGE_SIZE) {
            let (bytes, _) = entry?;
            if let Ok(key) = ShareSnapshotKey::from_bytes(bytes.clone())
                && shard.read(&key)?.is_ok_and(|it| is_archiving(it.value.as_ref()))
            {
                shard.archiving.insert(bytes);
            }
        }
        Ok(shard)
    }

    fn encode(record: &RawRecord) -> RawRecord {
        record.clone()
    }

    fn records(write: &ShardWrite) -> &[RawRecord] {
        &write.records
    }

    fn owner(write: &ShardWrite) -> Option<String> {
        let (key, _) = write.records.first()?;
        Some(ShareSnapshotKey::from_bytes(key.clone()).ok()?.group_id.to_string())
    }

    fn is_divisible(_: &ShardWrite) -> bool {
        false
    }

    fn refresh(&mut self) {}

    fn batch_appended(&mut self, _: &ShardWrite, records: &[RawRecord], end: Offset) {
        self.appended.extend(records.iter().cloned().map(|(key, value)| (key, (end, value))));
    }

    fn appended(&mut self, write: &ShardWrite) {
        match is_archiving(write.value.as_ref()) {
            true => self.archiving.insert(write.key.clone()),
            false => self.archiving.remove(&write.key),
        };
    }

    fn view_advanced(&mut self, applied: Offset, _: Now) -> Effects<Self> {
        self.appended.retain(|_, (end, _)| *end > applied);
        Effects::default()
    }

    fn refused(&mut self, write: ShardWrite, error: ErrorCode, _: Now) -> Effects<Self> {
        respond(write.request_id, Err(coordinator::coordinator_error(error).into()))
    }

    fn committed(&mut self, write: ShardWrite, _: Now) -> Effects<Self> {
        respond(write.request_id, Ok(write.value))
    }

    fn timed_out(&mut self, write: ShardWrite, now: Now) -> Effects<Self> {
        self.refused(write, ErrorCode::RequestTimedOut, now)
    }

    fn deadline(&self) -> Duration {
        if self.archiving.is_empty() { Duration::MAX } else { self.resumed_at + RESUME_INTERVAL }
    }

    fn has_urgent_timer(&self, _: Now) -> bool {
        false
    }

    fn fire_timer(&mut self, now: Now) -> Result<Effects<Self>, store::Error> {
        self.resumed_at = now.elapsed;
        self.leaders.resume(self.archiving.iter().cloned().flat_map(ShareSnapshotKey::from_bytes));
        Ok(Effects::default())
    }

    fn requests_were_refused(&mut self, _: Now) {}

    fn resign(self, pending: impl Iterator<Item = ShardWrite>) -> Vec<(RequestId, Response)> {
        pending.map(|write| (write.request_id, Err(ErrorCode::NotCoordinator.into()))).collect()
    }
}
