//! One partition of `__share_group_state`, as a state machine of the coordinator runtime. The values
//! stay in the view, so loading reads nothing.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use coordinator::{Now, RequestId, share::StateRequest};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Versioned,
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use super::{SHARE_STATE_TOPIC, StateResult};
use crate::coordinators::runtime::{
    Effects, Keyspace, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate,
};

#[derive(Debug)]
pub(super) struct ShareShard {
    view: Arc<View>,
    /// The values that the view may lack, each with the end offset of its batch.
    appended: BTreeMap<Bytes, (Offset, Option<Bytes>)>,
}

#[derive(Debug)]
pub(super) struct StateWrite {
    record: Option<RawRecord>,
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
        let key = key.to_bytes(0);
        let current = match self.appended.get(&key) {
            Some((_, value)) => value.clone(),
            None => self.view.get(&key)?,
        };
        // A value of a later version must not be replaced as if it were missing.
        let Ok(current) = current.map(ShareSnapshotValue::from_bytes).transpose() else {
            return Ok(respond(request_id, Err(ErrorCode::UnsupportedVersion.into())));
        };
        Ok(match request.decide(current, now.timestamp) {
            Ok(value) => {
                let record = || (key, value.as_ref().map(|value| value.to_bytes(0)));
                let write =
                    StateWrite { record: request.is_appended().then(record), request_id, value };
                Effects { responses: Vec::new(), write: Some(write) }
            }
            Err(refusal) => respond(request_id, Err(refusal)),
        })
    }
}

fn respond(request_id: RequestId, response: StateResult) -> Effects<ShareShard> {
    Effects { responses: vec![(request_id, response)], write: None }
}

impl StateMachine for ShareShard {
    const TOPIC: &str = SHARE_STATE_TOPIC;
    const STORE_DIRECTORY: &str = "shares";
    const WRITES_WAIT_FOR_VIEW: bool = false;

    type Config = ();
    type Record = RawRecord;
    type Write = StateWrite;
    type Response = StateResult;

    fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), store::Error> {
        for entry in entries {
            if let LogEntry::Record { key, value, .. } = entry {
                view.set(Keyspace::Records, &key, value);
            }
        }
        Ok(())
    }

    fn load(
        (): &(),
        view: Arc<View>,
        _: LeaderEpoch,
        _: Weak<Shard<Self>>,
        _: Now,
    ) -> Result<Self, store::Error> {
        Ok(Self { view, appended: BTreeMap::new() })
    }

    fn encode(record: &RawRecord) -> RawRecord {
        record.clone()
    }

    fn records(write: &StateWrite) -> &[RawRecord] {
        write.record.as_slice()
    }

    fn is_divisible(_: &StateWrite) -> bool {
        false
    }

    fn refresh(&mut self) {}

    fn batch_appended(&mut self, _: &StateWrite, records: &[RawRecord], end: Offset) {
        self.appended.extend(records.iter().cloned().map(|(key, value)| (key, (end, value))));
    }

    fn appended(&mut self, _: &StateWrite) {}

    fn view_advanced(&mut self, applied: Offset, _: Now) -> Effects<Self> {
        self.appended.retain(|_, (end, _)| *end > applied);
        Effects::default()
    }

    fn refused(&mut self, write: StateWrite, error: ErrorCode, _: Now) -> Effects<Self> {
        respond(write.request_id, Err(coordinator::coordinator_error(error).into()))
    }

    fn committed(&mut self, write: StateWrite, _: Now) -> Effects<Self> {
        respond(write.request_id, Ok(write.value))
    }

    fn timed_out(&mut self, write: StateWrite, now: Now) -> Effects<Self> {
        self.refused(write, ErrorCode::RequestTimedOut, now)
    }

    fn deadline(&self) -> Duration {
        Duration::MAX
    }

    fn has_urgent_timer(&self, _: Now) -> bool {
        false
    }

    fn fire_timer(&mut self, _: Now) -> Result<Effects<Self>, store::Error> {
        Ok(Effects::default())
    }

    fn requests_were_refused(&mut self, _: Now) {}

    fn resign(self, pending: impl Iterator<Item = StateWrite>) -> Vec<(RequestId, StateResult)> {
        pending.map(|write| (write.request_id, Err(ErrorCode::NotCoordinator.into()))).collect()
    }
}
