//! An in-memory cluster for the tests of the workloads, with one optional defect.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use protocol::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::{Client, Consumed, Delivered, Failure, Reply, Request, Session, Settings, Severity};
use crate::{names::PARTITIONS, workload::CONFIG_BASE};

/// A defect strikes once in this many opportunities.
const PERIOD: u64 = 13;

/// The age of the cluster at which a lasting defect begins.
const DEATH: Duration = Duration::from_secs(1);

/// How far the described configurations lag behind.
const CONFIG_LAG: Duration = Duration::from_millis(60);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Defect {
    #[default]
    None,
    /// A request takes effect, but its response is lost. No anomaly.
    LostResponse,
    /// A request takes effect, but the client hangs. No anomaly.
    Hang,
    LostRecord,
    /// An abort commits.
    IgnoredAbort,
    /// Consumers read the records of open transactions, some of which are slow.
    DirtyRead,
    /// A commit succeeds without its offsets.
    LostTransactionOffsets,
    /// The group's position jumps ahead.
    SkippingGroup,
    LostOffset,
    LostConfig,
    /// Every send fails.
    ReadOnly,
    /// Every send lacks a permission.
    Unauthorized,
    /// Polls from the beginning of the last partition return nothing.
    StuckPartition,
    /// An accept is confirmed, but releases its record.
    LostAccept,
    /// A release finishes its record.
    LostRelease,
    /// From `DEATH` on, the polls of a group's members return nothing.
    StarvedGroup,
    /// From `DEATH` on, a group's commits succeed without an effect.
    IgnoredCommits,
    /// From `DEATH` on, all commits of offsets and changes of configurations fail.
    RefusedUpdates,
}

type Partition = (String, i32);

#[derive(Default)]
struct State {
    defect: Defect,
    opportunities: u64,
    dies_at: Option<Instant>,
    logs: BTreeMap<Partition, Vec<Entry>>,
    /// The session that has each transactional id.
    producers: BTreeMap<String, u64>,
    /// A group has one active member at a time, until that closes.
    owners: BTreeMap<String, u64>,
    positions: BTreeMap<Partition, usize>,
    offsets: BTreeMap<String, i64>,
    configs: Vec<(Instant, String, &'static str, String)>,
    sessions: u64,
}

struct Entry {
    value: String,
    status: Status,
    delivery_count: u16,
    share: ShareState,
}

#[derive(Clone, Copy, PartialEq)]
enum ShareState {
    Available,
    /// Held by this session.
    Acquired(u64),
    Finished,
}

#[derive(Clone, PartialEq)]
enum Status {
    Open(String),
    Visible,
    Hidden,
}

impl State {
    fn strikes(&mut self, defect: Defect) -> bool {
        self.opportunities += u64::from(self.defect == defect);
        self.defect == defect && self.opportunities.is_multiple_of(PERIOD)
    }

    fn has_died_of(&self, defect: Defect) -> bool {
        self.defect == defect && self.dies_at.is_some_and(|time| Instant::now() >= time)
    }

    fn refusal(&self, request: &Request) -> Option<Failure> {
        match request {
            Request::Send { .. } if self.defect == Defect::ReadOnly => {
                Some(Failure::definite("not enough replicas"))
            }
            Request::Send { .. } if self.defect == Defect::Unauthorized => {
                Some(Failure { severity: Severity::Refused, ..Failure::definite("denied") })
            }
            Request::CommitPositions
            | Request::CommitOffset { .. }
            | Request::AlterConfig { .. }
                if self.has_died_of(Defect::RefusedUpdates) =>
            {
                Some(Failure::definite("refused"))
            }
            _ => None,
        }
    }

    fn end_transaction(&mut self, id: &str, status: &Status) {
        let open = Status::Open(id.to_owned());
        for entry in self.logs.values_mut().flatten().filter(|entry| entry.status == open) {
            entry.status = status.clone();
        }
    }
}

pub(crate) struct FakeClient(Arc<Mutex<State>>);

impl FakeClient {
    pub(crate) fn new(defect: Defect) -> Self {
        let dies_at = Some(Instant::now() + DEATH);
        Self(Arc::new(Mutex::new(State { defect, dies_at, ..State::default() })))
    }
}

impl Client for FakeClient {
    fn session(&self) -> Box<dyn Session> {
        let mut state = self.0.lock();
        state.sessions += 1;
        Box::new(FakeSession { id: state.sessions, state: self.0.clone(), ..Default::default() })
    }
}

#[derive(Default)]
struct FakeSession {
    id: u64,
    state: Arc<Mutex<State>>,
    settings: Settings,
    positions: BTreeMap<i32, usize>,
}

impl Session for FakeSession {
    fn call(&mut self, request: Request) -> BoxFuture<'_, Result<Reply, Failure>> {
        Box::pin(async move {
            sleep(Duration::from_millis(1)).await;
            let is_write = matches!(
                request,
                Request::Send { .. }
                    | Request::Acknowledge { .. }
                    | Request::Commit
                    | Request::CommitOffset { .. }
                    | Request::AlterConfig { .. }
            );
            let shared = self.state.clone();
            let result = self.perform(&mut shared.lock(), request);
            let is_lost = is_write && shared.lock().strikes(Defect::LostResponse);
            let hangs = is_write && shared.lock().strikes(Defect::Hang);
            let is_slow = is_write && shared.lock().strikes(Defect::DirtyRead);
            sleep(Duration::from_millis(if hangs {
                60_000
            } else if is_slow {
                100
            } else {
                1
            }))
            .await;
            if is_lost { Err(Failure::indeterminate("lost")) } else { result }
        })
    }
}

impl FakeSession {
    fn perform(&mut self, state: &mut State, request: Request) -> Result<Reply, Failure> {
        let mut reply = Reply::default();
        let transaction = self.settings.transactional_id.clone();
        if !matches!(request, Request::Close)
            && transaction.as_ref().is_some_and(|id| state.producers[id] != self.id)
        {
            return Err(Failure::indeterminate("fenced"));
        }
        if let Some(failure) = state.refusal(&request) {
            return Err(failure);
        }
        match request {
            Request::Open(settings) => {
                if let Some(id) = &settings.transactional_id {
                    state.end_transaction(id, &Status::Hidden);
                    state.producers.insert(id.clone(), self.id);
                }
                self.settings = settings;
            }
            Request::Close => {
                state.owners.retain(|_, owner| *owner != self.id);
                let entries = state.logs.values_mut().flatten();
                for entry in entries.filter(|entry| entry.share == ShareState::Acquired(self.id)) {
                    entry.share = ShareState::Available;
                }
                // Stands in for the transaction timeout.
                if let Some(id) = transaction.filter(|id| state.producers[id] == self.id) {
                    state.end_transaction(&id, &Status::Hidden);
                }
            }
            Request::Assign { partitions } => {
                let kept: BTreeSet<_> = partitions.iter().map(|it| it.partition).collect();
                self.positions.retain(|partition, _| kept.contains(partition));
                let starts = partitions.iter().filter_map(|it| Some((it.partition, it.offset?)));
                self.positions.extend(starts.map(|(at, offset)| (at, offset.try_into().unwrap())));
            }
            Request::Send { partition, value } => {
                let status = match transaction {
                    Some(id) => Status::Open(id),
                    None if state.strikes(Defect::LostRecord) => Status::Hidden,
                    None => Status::Visible,
                };
                let log = state.logs.entry(self.partition(partition)).or_default();
                reply.offset = Some(log.len().try_into().unwrap());
                log.push(Entry { value, status, delivery_count: 0, share: ShareState::Available });
            }
            Request::Poll { .. } if self.settings.share_group.is_some() => {
                reply.deliveries = self.acquire(state);
            }
            Request::Acknowledge { partition, accepts } => {
                for (offset, is_accept) in accepts {
                    let defect = if is_accept { Defect::LostAccept } else { Defect::LostRelease };
                    let is_finished = is_accept != state.strikes(defect);
                    let log = state.logs.get_mut(&self.partition(partition)).unwrap();
                    log[usize::try_from(offset).unwrap()].share =
                        if is_finished { ShareState::Finished } else { ShareState::Available };
                }
            }
            Request::Poll { .. } => reply.records = self.poll(state),
            Request::CommitPositions => self.commit_positions(state),
            Request::Begin => {}
            Request::Commit => {
                state.end_transaction(&transaction.unwrap(), &Status::Visible);
                if !state.strikes(Defect::LostTransactionOffsets) {
                    self.commit_positions(state);
                }
                self.positions.clear();
            }
            Request::Abort => {
                let is_ignored = state.defect == Defect::IgnoredAbort;
                let status = if is_ignored { Status::Visible } else { Status::Hidden };
                state.end_transaction(&transaction.unwrap(), &status);
                self.positions.clear();
            }
            Request::CommitOffset { group, offset } => {
                if !state.strikes(Defect::LostOffset) {
                    state.offsets.insert(group, offset);
                }
            }
            Request::FetchOffset { group } => reply.offset = self.committed_offset(state, &group),
            Request::AlterConfig { topic, key, value } => {
                if !state.strikes(Defect::LostConfig) {
                    state.configs.push((Instant::now(), topic, key, value));
                }
            }
            Request::DescribeConfigs { topic, keys } => {
                let initial = keys.iter().map(|key| ((*key).to_owned(), CONFIG_BASE.to_string()));
                reply.configs = initial.collect();
                for (at, of, key, value) in &state.configs {
                    if *of == topic && at.elapsed() >= CONFIG_LAG {
                        reply.configs.insert((*key).to_owned(), value.clone());
                    }
                }
            }
        }
        Ok(reply)
    }

    fn partition(&self, index: i32) -> Partition {
        (self.settings.topic.clone(), index)
    }

    fn committed_offset(&self, state: &State, group: &str) -> Option<i64> {
        if self.settings.group.as_deref() != Some(group) {
            return state.offsets.get(group).copied();
        }
        state.positions.get(&self.partition(0)).map(|position| i64::try_from(*position).unwrap())
    }

    fn poll(&mut self, state: &mut State) -> Vec<Consumed> {
        if let Some(group) = &self.settings.group {
            let is_owner = *state.owners.entry(group.clone()).or_insert(self.id) == self.id;
            if !is_owner || state.has_died_of(Defect::StarvedGroup) {
                return Vec::new();
            }
            for index in 0..PARTITIONS {
                let committed = state.positions.get(&self.partition(index)).copied().unwrap_or(0);
                let position = self.positions.entry(index).or_insert(committed);
                *position += usize::from(state.strikes(Defect::SkippingGroup));
            }
        }
        let mut records = Vec::new();
        for (&partition, position) in &mut self.positions {
            let is_stuck = state.defect == Defect::StuckPartition && partition == PARTITIONS - 1;
            let log = state.logs.get(&(self.settings.topic.clone(), partition));
            while let Some(entry) = log.filter(|_| !is_stuck).and_then(|log| log.get(*position))
                && (state.defect == Defect::DirtyRead || !matches!(entry.status, Status::Open(_)))
            {
                if entry.status != Status::Hidden {
                    let (offset, value) = ((*position).try_into().unwrap(), entry.value.clone());
                    records.push(Consumed { partition, offset, value });
                }
                *position += 1;
            }
        }
        records
    }

    fn acquire(&self, state: &mut State) -> Vec<Delivered> {
        let mut deliveries = Vec::new();
        for partition in 0..PARTITIONS {
            let log = state.logs.get_mut(&self.partition(partition));
            for (offset, entry) in (0..).zip(log.into_iter().flatten()) {
                if entry.status == Status::Visible && entry.share == ShareState::Available {
                    entry.share = ShareState::Acquired(self.id);
                    entry.delivery_count += 1;
                    let record = Consumed { partition, offset, value: entry.value.clone() };
                    let (count, fetched_at) = (entry.delivery_count, Instant::now());
                    deliveries.push(Delivered { record, count, fetched_at });
                }
            }
        }
        deliveries
    }

    fn commit_positions(&self, state: &mut State) {
        if state.has_died_of(Defect::IgnoredCommits) {
            return;
        }
        for (index, position) in &self.positions {
            state.positions.insert(self.partition(*index), *position);
        }
    }
}
