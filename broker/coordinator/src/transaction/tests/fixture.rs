//! A coordinator with a log, a store and a clock that a test controls.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    ops::Bound,
    rc::Rc,
    time::Duration,
};

pub(super) use protocol::{
    ErrorCode::{
        self, ConcurrentTransactions, CoordinatorNotAvailable, InvalidProducerIdMapping,
        InvalidTxnState, NotCoordinator, ProducerFenced,
    },
    TransactionProtocol::{self, V1, V2},
};
use protocol::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionalId,
};

pub(super) use crate::transaction::{TransactionState::*, *};
use crate::{Now, RequestId};

/// The id of all tests that need only one.
pub(super) const ID: &str = "id";
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const TIMEOUT_MS: i32 = 60_000;
pub(super) const COMMIT: bool = true;
pub(super) const ABORT: bool = false;
pub(super) const INCLUDED: Response = Response::INCLUDED;

pub(super) fn producer(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

pub(super) fn granted(id: i64, epoch: i16) -> Response {
    Response::Producer(producer(id, epoch))
}

pub(super) fn error(error: ErrorCode) -> Response {
    Response::Error(error)
}

pub(super) fn partitions(indexes: &[i32]) -> BTreeSet<TopicPartition> {
    let partition =
        |index: &i32| TopicPartition { topic: "topic".into(), partition: PartitionIndex(*index) };
    indexes.iter().map(partition).collect()
}

pub(super) fn init(expected: Option<ProducerIdAndEpoch>) -> Request {
    Request::InitProducerId { timeout_ms: TIMEOUT_MS, expected, unused_producer_id: None }
}

/// An add from the producer's first connection in protocol 1, and from a leader in protocol 2.
pub(super) fn add(
    protocol: TransactionProtocol,
    producer: ProducerIdAndEpoch,
    indexes: &[i32],
) -> Request {
    let connection = (protocol == V1).then_some(ConnectionId(1));
    Request::AddPartitions { producer, partitions: partitions(indexes), protocol, connection }
}

pub(super) fn verify(producer: ProducerIdAndEpoch, indexes: &[i32]) -> Request {
    Request::VerifyPartitions { producer, partitions: partitions(indexes) }
}

pub(super) fn end(
    protocol: TransactionProtocol,
    producer: ProducerIdAndEpoch,
    committed: bool,
) -> Request {
    let connection = ConnectionId(1);
    Request::EndTxn { producer, committed, protocol, connection, unused_producer_id: None }
}

/// The same request on another connection.
pub(super) fn on_connection(number: u64, mut request: Request) -> Request {
    match &mut request {
        Request::AddPartitions { connection, .. } => *connection = Some(ConnectionId(number)),
        Request::EndTxn { connection, .. } => *connection = ConnectionId(number),
        other => panic!("{other:?} has no connection"),
    }
    request
}

/// The committed records.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) records: Rc<RefCell<BTreeMap<TransactionalId, TransactionMetadata>>>,
    /// How many idle records scans have returned.
    pub(super) idle_scanned: Rc<Cell<usize>>,
}

type Stored = Result<(TransactionalId, TransactionMetadata), Infallible>;

impl Store {
    fn scan(
        &self,
        after: Option<&TransactionalId>,
        is_wanted: fn(&TransactionMetadata) -> bool,
    ) -> impl Iterator<Item = Stored> {
        let mut from = after.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        std::iter::from_fn(move || {
            let records = self.records.borrow();
            let mut rest = records.range((from.clone(), Bound::Unbounded));
            let (id, metadata) = rest.find(|(_, metadata)| is_wanted(metadata))?;
            self.idle_scanned.update(|count| count + usize::from(!metadata.state.is_open()));
            from = Bound::Excluded(id.clone());
            Some(Ok((id.clone(), metadata.clone())))
        })
    }
}

impl StoredTransactions for Store {
    type Error = Infallible;

    fn get(&self, id: &TransactionalId) -> Result<Option<TransactionMetadata>, Infallible> {
        Ok(self.records.borrow().get(id).cloned())
    }

    fn all(&self, after: Option<&TransactionalId>) -> impl Iterator<Item = Stored> {
        self.scan(after, |_| true)
    }

    fn open(&self, after: Option<&TransactionalId>) -> impl Iterator<Item = Stored> {
        self.scan(after, |metadata| metadata.state.is_open())
    }
}

#[derive(Debug)]
pub(super) struct Coordinator {
    pub(super) machine: Transactions<Store>,
    pub(super) store: Store,
    pub(super) now: Now,
    config: TransactionConfig,
    level: TransactionProtocol,
    /// The error with which the log refuses appends.
    pub(super) refusal: Option<ErrorCode>,
    /// Every appended batch.
    pub(super) log: Vec<Vec<TransactionRecord>>,
    /// How many batches of the log are committed.
    pub(super) committed: usize,
    /// The writes in flight, each with the length of the log at which it is committed.
    pending: VecDeque<(Write, usize)>,
    /// The markers that are being sent.
    pub(super) markers: Vec<Markers>,
    pub(super) outcomes: Vec<Outcome>,
    pub(super) responses: BTreeMap<RequestId, Response>,
    pub(super) unanswered: BTreeSet<RequestId>,
    last_request_id: u64,
    last_producer_id: i64,
}

impl Coordinator {
    /// A coordinator in a cluster whose `transaction.version` is that of `level`. Its producer ids
    /// count from 1.
    pub(super) fn new(level: TransactionProtocol) -> Self {
        Self::with_config(level, TransactionConfig::default())
    }

    pub(super) fn with_config(level: TransactionProtocol, config: TransactionConfig) -> Self {
        let store = Store::default();
        let timestamp = Timestamp(1_000);
        let now = Now { timestamp, expiry_time: timestamp, ..Now::default() };
        let mut machine = Transactions::load(config, store.clone(), now).unwrap();
        machine.configure(level, usize::MAX);
        Self {
            machine,
            store,
            now,
            config,
            level,
            refusal: None,
            log: Vec::new(),
            committed: 0,
            pending: VecDeque::new(),
            markers: Vec::new(),
            outcomes: Vec::new(),
            responses: BTreeMap::new(),
            unanswered: BTreeSet::new(),
            last_request_id: 0,
            last_producer_id: 0,
        }
    }

    /// Producer (1, 0) has been initialized.
    pub(super) fn empty(level: TransactionProtocol) -> Self {
        let mut coordinator = Self::new(level);
        assert_eq!(coordinator.call(init(None)), granted(1, 0));
        coordinator
    }

    /// Producer (1, 0) has added partition 0.
    pub(super) fn ongoing(protocol: TransactionProtocol) -> Self {
        let mut coordinator = Self::empty(protocol);
        assert_eq!(coordinator.call(add(protocol, producer(1, 0), &[0])), INCLUDED);
        coordinator
    }

    /// Producer (1, 0) has ended its transaction, whose markers are being sent.
    pub(super) fn prepared(protocol: TransactionProtocol, committed: bool) -> Self {
        let mut coordinator = Self::ongoing(protocol);
        let response = coordinator.call(end(protocol, producer(1, 0), committed));
        assert_eq!(response, granted(1, protocol.is_v2().into()));
        coordinator
    }

    pub(super) fn complete(protocol: TransactionProtocol, committed: bool) -> Self {
        let mut coordinator = Self::prepared(protocol, committed);
        coordinator.write_markers();
        coordinator
    }

    pub(super) fn send(&mut self, request: Request) -> RequestId {
        self.send_for(ID, request)
    }

    pub(super) fn send_for(&mut self, id: &str, request: Request) -> RequestId {
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        self.unanswered.insert(request_id);
        let effects = self.machine.handle(request_id, id.into(), request, self.now).unwrap();
        self.perform(effects);
        request_id
    }

    pub(super) fn response(&mut self, request_id: RequestId) -> Option<Response> {
        self.responses.remove(&request_id)
    }

    /// Runs a request to its end while the log commits everything and no marker is acknowledged.
    pub(super) fn call(&mut self, request: Request) -> Response {
        self.call_for(ID, request)
    }

    pub(super) fn call_for(&mut self, id: &str, request: Request) -> Response {
        let request_id = self.send_for(id, request.clone());
        self.commit();
        if self.unanswered.contains(&request_id) {
            self.pass(self.config.transition_wait_max);
        }
        match self.response(request_id).expect("a request does not wait for longer") {
            Response::NeedsProducerId => {
                let request = self.with_producer_id(request);
                self.call_for(id, request)
            }
            response => response,
        }
    }

    pub(super) fn with_producer_id(&mut self, mut request: Request) -> Request {
        let (Request::InitProducerId { unused_producer_id, .. }
        | Request::EndTxn { unused_producer_id, .. }) = &mut request
        else {
            panic!("{request:?} cannot need a producer id");
        };
        self.last_producer_id += 1;
        assert_eq!(unused_producer_id.replace(ProducerId(self.last_producer_id)), None);
        request
    }

    /// Commits all writes, including those that follow from them.
    pub(super) fn commit(&mut self) {
        while self.committed < self.log.len() {
            self.commit_one();
        }
    }

    /// Commits the oldest uncommitted batch, if there is one.
    pub(super) fn commit_one(&mut self) {
        self.store_batches(1);
        self.perform(Effects::default());
        self.fire_timers();
    }

    fn store_batches(&mut self, count: usize) {
        for batch in self.log.iter().skip(self.committed).take(count) {
            for record in batch {
                let (key, value) = record.to_bytes();
                let decoded = TransactionRecord::from_bytes(key, value).unwrap();
                assert_eq!(decoded, *record);
                let mut records = self.store.records.borrow_mut();
                match decoded.metadata {
                    Some(metadata) => records.insert(decoded.id, metadata),
                    None => records.remove(&decoded.id),
                };
            }
            self.committed += 1;
        }
    }

    /// Times out the oldest write in flight, if there is one.
    pub(super) fn time_out_write(&mut self) {
        if let Some((write, _)) = self.pending.pop_front() {
            let effects = self.machine.timed_out(write);
            self.perform(effects);
        }
    }

    /// Acknowledges all markers, and commits what follows. Returns the markers.
    pub(super) fn write_markers(&mut self) -> Vec<Markers> {
        let written = std::mem::take(&mut self.markers);
        written.iter().for_each(|markers| self.acknowledge(markers));
        self.commit();
        written
    }

    pub(super) fn acknowledge(&mut self, markers: &Markers) {
        let effects = self.machine.markers_written(&markers.id, self.now);
        self.perform(effects);
    }

    /// Moves the clocks, and fires the timers that are then due.
    pub(super) fn pass(&mut self, time: Duration) {
        let time_ms = i64::try_from(time.as_millis()).unwrap();
        self.now.elapsed += time;
        self.now.timestamp.0 += time_ms;
        self.now.expiry_time.0 += time_ms;

        self.fire_timers();
    }

    /// Lets the ongoing transaction time out, and commits its abort.
    pub(super) fn time_out_transaction(&mut self) {
        self.pass(TIMEOUT + self.config.timeout_check_interval);
        self.commit();
    }

    fn fire_timers(&mut self) {
        while self.machine.deadline() <= self.now.elapsed {
            let effects = self.machine.fire_timer(self.now).unwrap();
            self.perform(effects);
        }
    }

    /// Replaces the coordinator. The new one has the first `surviving` uncommitted batches.
    pub(super) fn fail_over(&mut self, surviving: usize) {
        self.store_batches(surviving);
        self.log.truncate(self.committed);
        self.markers.clear();
        let next = Transactions::load(self.config, self.store.clone(), self.now).unwrap();
        let previous = std::mem::replace(&mut self.machine, next);
        let responses = previous.resign(self.pending.drain(..).map(|(write, _)| write));
        self.machine.configure(self.level, usize::MAX);
        self.perform(Effects { responses, ..Effects::default() });
        assert!(self.unanswered.is_empty());
        self.fire_timers();
    }

    fn perform(&mut self, effects: Effects) {
        for (request_id, response) in effects.responses {
            assert!(self.unanswered.remove(&request_id), "a second response");
            self.responses.insert(request_id, response);
        }
        self.markers.extend(effects.markers);
        self.outcomes.extend(effects.ended.map(|(_, outcome)| outcome));
        if let Some(write) = effects.write {
            if !write.records().is_empty() {
                if let Some(error) = self.refusal {
                    let effects = self.machine.refused(write, error, self.now);
                    return self.perform(effects);
                }
                self.log.push(write.records().to_vec());
            }
            self.pending.push_back((write, self.log.len()));
        }
        if self.pending.front().is_some_and(|(_, end)| *end <= self.committed) {
            let (write, _) = self.pending.pop_front().unwrap();
            let effects = self.machine.committed(write, self.now);
            self.perform(effects);
        }
    }

    /// The committed record of [`ID`].
    pub(super) fn stored(&self) -> TransactionMetadata {
        self.store.records.borrow()[ID].clone()
    }

    pub(super) fn state(&self) -> (TransactionState, ProducerIdAndEpoch) {
        (self.stored().state, self.stored().producer)
    }

    /// The states in the last batch of the log.
    pub(super) fn last_batch(&self) -> Vec<TransactionState> {
        let batch = self.log.last().unwrap().iter();
        batch.map(|record| record.metadata.as_ref().unwrap().state).collect()
    }
}
